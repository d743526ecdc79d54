"""`penncloud kv`: read and write the key-value store.

Values are bytes, from an argument, a file or stdin. `get` writes a value without a newline. With --encoded,
all arguments are percent-encoded, so that they can contain any bytes.
"""

from __future__ import annotations

import argparse
import os
import sys
from collections.abc import AsyncIterator, Awaitable, Callable
from pathlib import Path
from typing import Any, BinaryIO, Final
from urllib.parse import unquote_to_bytes

from attrs import frozen

from penncloud.cli._cluster import add_cluster_options, with_table
from penncloud.cli._command import (
    DONE,
    FAILED,
    UNAVAILABLE,
    USAGE,
    ArgumentParser,
    add_command,
    add_group,
    add_json_option,
    format_json,
)
from penncloud.cli.diagnosis._kv_shell import add_shell
from penncloud.cli.diagnosis._kv_trace import add_trace
from penncloud.platform.environment import Environment
from penncloud.platform.errors import ConfigurationError
from penncloud.store.table import (
    AddToCell,
    Cell,
    Conflict,
    InvalidRequest,
    LimitExceeded,
    StorageFailed,
    Table,
    after,
    prefix_stop,
)
from penncloud.store.wire.fields import quote
from penncloud.store.wire.limits import MAX_COUNTER, MAX_VALUE_BYTES

_PAGE_CELLS: Final = 500


@frozen
class Streams:
    """Standard streams, in binary mode."""

    stdin: BinaryIO
    stdout: BinaryIO
    stderr: BinaryIO

    def print_error(self, text: str) -> None:
        self.stderr.write(f"penncloud: {text}\n".encode())


KvCommand = Callable[[Table, argparse.Namespace, Streams], Awaitable[int]]


class IntermixedParser(ArgumentParser):
    """Accepts options between positional arguments: `put ROW COL --data DIR VALUE`.

    argparse supports this with `parse_intermixed_args`, but not for subcommands. Unlike the base class,
    it also accepts arguments such as `-5` in front of a `--`.
    """

    _parsing = False

    def parse_known_args(self, args: Any = None, namespace: Any = None) -> Any:
        # parse_known_intermixed_args calls this method again.
        if self._parsing:
            return argparse.ArgumentParser.parse_known_args(self, args, namespace)
        self._parsing = True
        try:
            return self.parse_known_intermixed_args(args, namespace)
        finally:
            self._parsing = False


def add_to(commands: Any) -> None:
    actions = add_group(
        commands, "kv", "read and write the key-value store", parser_class=IntermixedParser
    )

    def add(name: str, summary: str, command: KvCommand, **texts: str) -> argparse.ArgumentParser:
        parser = add_command(
            actions, name, summary, lambda arguments: _run(arguments, command), **texts
        )
        parser.add_argument("row", metavar="ROW")
        if command is not scan_row:
            parser.add_argument("col", metavar="COL")
        parser.add_argument(
            "--encoded", action="store_true", help="arguments are percent-encoded, such as a%%00b"
        )
        add_cluster_options(parser)
        return parser

    get = add("get", "print the value of a cell", get_cell)
    get.add_argument("--file", metavar="FILE", help="write the value to a file")

    put = add(
        "put",
        "write a cell and print its version",
        put_cell,
        example="penncloud kv put greetings en 'Hello, world'",
    )
    put.add_argument("value", metavar="VALUE", nargs="?", help="default: read it from stdin")
    put.add_argument("--file", metavar="FILE", help="read the value from a file")

    cput = add(
        "cput",
        "write a cell if its value equals EXPECTED, and print its version",
        cput_cell,
        example="penncloud kv cput greetings en 'Hello, world' Hi",
    )
    cput.add_argument("values", metavar="[EXPECTED] [VALUE]", nargs="*")
    expected = cput.add_mutually_exclusive_group()
    expected.add_argument("--expected-file", metavar="FILE", help="read EXPECTED from a file")
    expected.add_argument(
        "--if-missing", action="store_true", help="write the cell only if it does not exist"
    )
    cput.add_argument("--file", metavar="FILE", help="read the value from a file")
    cput.set_defaults(value=None)

    adding = add(
        "add",
        "add to a cell that holds a number, and print the sum",
        add_to_cell,
        details="A cell that does not exist counts as 0.",
        example="penncloud kv add statistics visitors 1",
    )
    adding.add_argument("amount", metavar="AMOUNT", type=int, help="an integer, such as 5 or -5")
    adding.add_argument(
        "--max",
        type=int,
        default=MAX_COUNTER,
        metavar="N",
        help="do not increase the number beyond N",
    )

    add("delete", "delete a cell", delete_cell)

    scan = add(
        "scan",
        "list the cells of a row",
        scan_row,
        details="Prints column, version, size and value, separated by tabs and percent-encoded.",
    )
    scan.add_argument("start", metavar="FROM", nargs="?", default="", help="first column")
    scan.add_argument("stop", metavar="TO", nargs="?", default="", help="end column (exclusive)")
    scan.add_argument("--prefix", help="list the columns with this prefix")
    scan.add_argument(
        "--limit", type=int, default=1000, metavar="N", help="number of cells (default: 1000)"
    )
    scan.add_argument("--reverse", action="store_true", help="list the last column first")
    scan.add_argument("--bytes", type=int, metavar="N", help="print only N bytes of each value")
    add_json_option(scan)

    add_shell(actions)
    add_trace(actions)


def _run(arguments: argparse.Namespace, command: KvCommand) -> int:
    async def run(table: Table, _: Environment) -> int:
        streams = Streams(sys.stdin.buffer, sys.stdout.buffer, sys.stderr.buffer)
        code = await run_kv(command, table, arguments, streams)
        streams.stdout.flush()
        return code

    return with_table(arguments, run)


async def run_kv(
    command: KvCommand, table: Table, arguments: argparse.Namespace, streams: Streams
) -> int:
    """Run a command. Print errors of the store and return their exit code."""
    try:
        return await command(table, arguments, streams)
    except Conflict as conflict:
        present = "does not exist" if conflict.value is None else f"has version {conflict.version}"
        streams.print_error(f"comparison failed: the cell {present}")
        return FAILED
    except LimitExceeded as error:
        streams.print_error(str(error))
        return FAILED
    except InvalidRequest as error:
        streams.print_error(str(error))
        return USAGE
    except StorageFailed as error:
        streams.print_error(str(error))
        return UNAVAILABLE


async def get_cell(table: Table, arguments: argparse.Namespace, streams: Streams) -> int:
    cell = await table.get(*_names(arguments), deadline_s=arguments.timeout)
    if cell is None:
        streams.print_error("not found")
        return FAILED
    if arguments.file is None:
        streams.stdout.write(cell.value)
    else:
        try:
            Path(arguments.file).write_bytes(cell.value)
        except OSError as error:
            raise ConfigurationError(f"cannot write {arguments.file}: {error.strerror}") from error
    return DONE


async def put_cell(table: Table, arguments: argparse.Namespace, streams: Streams) -> int:
    value = _value(arguments, streams)
    version = await table.put(*_names(arguments), value, deadline_s=arguments.timeout)
    streams.stdout.write(b"%d\n" % version)
    return DONE


async def cput_cell(table: Table, arguments: argparse.Namespace, streams: Streams) -> int:
    row, col = _names(arguments)
    deadline_s = arguments.timeout
    values = list(arguments.values)
    has_expected_option = arguments.if_missing or arguments.expected_file is not None
    if not has_expected_option and not values:
        raise ConfigurationError("EXPECTED is missing; or use --expected-file or --if-missing")
    expected_text = None if has_expected_option else values.pop(0)
    if len(values) > 1:
        raise ConfigurationError(f"too many arguments: {' '.join(values[1:])}")
    arguments.value = values[0] if values else None
    value = _value(arguments, streams)
    if arguments.if_missing:
        version = await table.put_if_version(row, col, 0, value, deadline_s=deadline_s)
    else:
        expected = (
            _read(arguments.expected_file)
            if expected_text is None
            else _bytes(arguments, expected_text)
        )
        version = await table.compare_and_put(row, col, expected, value, deadline_s=deadline_s)
    streams.stdout.write(b"%d\n" % version)
    return DONE


async def add_to_cell(table: Table, arguments: argparse.Namespace, streams: Streams) -> int:
    row, col = _names(arguments)
    addition = AddToCell(col, arguments.amount, arguments.max)
    result = await table.mutate(row, [addition], deadline_s=arguments.timeout)
    streams.stdout.write(b"%d\n" % result.sums[0])
    return DONE


async def delete_cell(table: Table, arguments: argparse.Namespace, streams: Streams) -> int:
    if await table.delete(*_names(arguments), deadline_s=arguments.timeout):
        return DONE
    streams.print_error("not found")
    return FAILED


async def scan_row(table: Table, arguments: argparse.Namespace, streams: Streams) -> int:
    cells = []
    async for cell in _scan(table, arguments):
        col, value = quote(cell.col).decode(), quote(cell.value).decode()
        if arguments.json:
            cells.append({"col": col, "version": cell.version, "size": cell.size, "value": value})
        else:
            streams.stdout.write(f"{col}\t{cell.version}\t{cell.size}\t{value}\n".encode())
    if arguments.json:
        streams.stdout.write(f"{format_json(cells=cells)}\n".encode())
    return DONE


async def _scan(table: Table, arguments: argparse.Namespace) -> AsyncIterator[Cell]:
    start, stop = _bytes(arguments, arguments.start), _bytes(arguments, arguments.stop)
    if arguments.prefix is not None:
        start = _bytes(arguments, arguments.prefix)
        stop = prefix_stop(start)
    remaining = arguments.limit
    while remaining > 0:
        page = await table.scan(
            _bytes(arguments, arguments.row),
            start,
            stop,
            limit=min(_PAGE_CELLS, remaining),
            reverse=arguments.reverse,
            max_value=arguments.bytes,
            deadline_s=arguments.timeout,
        )
        for cell in page.cells:
            yield cell
        remaining -= len(page.cells)
        if not page.more or not page.cells:
            break
        if arguments.reverse:
            stop = page.cells[-1].col
        else:
            start = after(page.cells[-1].col)


def _names(arguments: argparse.Namespace) -> tuple[bytes, bytes]:
    return _bytes(arguments, arguments.row), _bytes(arguments, arguments.col)


def _bytes(arguments: argparse.Namespace, text: str) -> bytes:
    data = os.fsencode(text)
    return unquote_to_bytes(data) if arguments.encoded else data


def _value(arguments: argparse.Namespace, streams: Streams) -> bytes:
    if arguments.file is not None:
        if arguments.value is not None:
            raise ConfigurationError("VALUE and --file cannot be used together")
        return _read(arguments.file)
    if arguments.value is not None:
        return _bytes(arguments, arguments.value)
    # The store refuses a value that is one byte too long, so there is no need to read more.
    return streams.stdin.read(MAX_VALUE_BYTES + 1)


def _read(path: str) -> bytes:
    try:
        with Path(path).open("rb") as file:
            return file.read(MAX_VALUE_BYTES + 1)
    except OSError as error:
        raise ConfigurationError(f"cannot read {path}: {error.strerror}") from error
