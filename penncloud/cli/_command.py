"""Helpers for all commands: parsers, exit codes, tables and the reactor."""

from __future__ import annotations

import argparse
import contextlib
import getpass
import re
import sys
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextvars import ContextVar
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, Final

import msgspec
from twisted.internet.defer import Deferred
from twisted.internet.task import deferLater, react

from penncloud.platform.environment import Environment
from penncloud.platform.errors import ConfigurationError
from penncloud.platform.process import real_environment, use_monotonic_clock
from penncloud.platform.stored import without_unknown
from penncloud.platform.text.msgspec_texts import plain_text
from penncloud.platform.tls import Credentials
from penncloud.services.base.rights import COMMAND_SUFFIX

# Exit codes, which scripts rely on. FAILED also means "not found" and "comparison failed".
DONE: Final = 0
FAILED: Final = 1
USAGE: Final = 2
UNAVAILABLE: Final = 3
_CONTROL: Final = re.compile(r"[\x00-\x1f\x7f-\x9f]")


class ArgumentParser(argparse.ArgumentParser):
    """A parser that accepts options between positional arguments, also for its subcommands.

    argparse ends a list of positional arguments at the next option. Its `parse_intermixed_args` supports
    neither subcommands nor, in Python 3.11, positional arguments that exclude an option. What argparse
    accepts keeps its meaning.

    `actions` has the parser's arguments, and `subcommands` the parsers of its subcommands by their names.
    argparse keeps both private.
    """

    def __init__(self, *arguments: Any, **options: Any) -> None:
        self.actions: list[argparse.Action] = []
        self.subcommands: Mapping[str, ArgumentParser] = {}
        super().__init__(*arguments, **options)
        self.register("action", None, _StoreOption)

    def add_argument(self, *names: str, **options: Any) -> argparse.Action:
        action = super().add_argument(*names, **options)
        self.actions.append(action)
        return action

    def add_argument_group(self, *arguments: Any, **options: Any) -> Any:
        return _Group(super().add_argument_group(*arguments, **options), self.actions)

    def add_mutually_exclusive_group(self, **options: Any) -> Any:
        return _Group(super().add_mutually_exclusive_group(**options), self.actions)

    def add_subparsers(self, **options: Any) -> Any:
        commands = super().add_subparsers(**options)
        self.subcommands = commands.choices
        return commands

    def parse_known_args(self, args: Any = None, namespace: Any = None) -> tuple[Any, list[str]]:
        parsed, left = super().parse_known_args(args, namespace)
        if not left or self.subcommands:
            return parsed, left
        return super().parse_known_args(self._with_positionals_together(args), namespace)

    def _with_positionals_together(self, arguments: Sequence[str]) -> list[str]:
        sorter = argparse.ArgumentParser(self.prog, add_help=False)
        for each in self.actions:
            if each.option_strings:
                sorter.add_argument(*each.option_strings, nargs=each.nargs, action=_CollectOption)
        end = arguments.index("--") if "--" in arguments else len(arguments)
        found, words = sorter.parse_known_args(arguments[:end], argparse.Namespace(collected=[]))
        if end == len(arguments):
            return [*words, *found.collected]
        if any(word.startswith("-") for word in words):
            return list(arguments)  # Behind "--", a mistyped option would pass for a value.
        return [*found.collected, "--", *words, *arguments[end + 1 :]]


class _Group:
    """Wraps a group of argparse, and adds its arguments to the `actions` of its parser."""

    def __init__(self, group: Any, actions: list[argparse.Action]) -> None:
        self._group = group
        self._actions_of_parser = actions

    def add_argument(self, *names: str, **options: Any) -> argparse.Action:
        action: argparse.Action = self._group.add_argument(*names, **options)
        self._actions_of_parser.append(action)
        return action

    def add_mutually_exclusive_group(self, **options: Any) -> _Group:
        return _Group(self._group.add_mutually_exclusive_group(**options), self._actions_of_parser)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._group, name)


class _StoreOption(argparse.Action):
    """Stores a value like argparse's default action, and also records it for `overridden_options`."""

    def __call__(self, parser: Any, namespace: Any, values: Any, option_string: Any = None) -> None:
        setattr(namespace, self.dest, values)
        if self.option_strings:
            given = vars(namespace).setdefault("given_options", {})
            given.setdefault(self.option_strings[-1], []).append(values)


def overridden_options(arguments: argparse.Namespace) -> list[str]:
    """Return the options that take one value, but were given several different ones."""
    given: dict[str, list[object]] = vars(arguments).get("given_options", {})
    return [name for name, values in given.items() if any(each != values[0] for each in values)]


class _CollectOption(argparse.Action):
    def __call__(self, parser: Any, namespace: Any, values: Any, option_string: Any = None) -> None:
        if isinstance(values, str):
            namespace.collected.append(f"{option_string}={values}")
        else:
            namespace.collected += [option_string, *(values or ())]


def add_command(
    commands: Any,
    name: str,
    summary: str,
    run: Callable[[argparse.Namespace], int] | None = None,
    *,
    details: str = "",
    example: str = "",
) -> argparse.ArgumentParser:
    """Add a command to the subparsers `commands`. `summary` is one phrase in lower case.

    `run` returns the exit code.
    """
    parser: argparse.ArgumentParser = commands.add_parser(
        name,
        help=summary,
        description=f"{summary[0].upper()}{summary[1:]}. {details}",
        epilog=f"example: {example}" if example else None,
    )
    if run is not None:
        parser.set_defaults(run=run)
    parser.set_defaults(command_parser=parser)
    return parser


def add_group(commands: Any, name: str, summary: str, **options: Any) -> Any:
    """Add a command that has subcommands, and return the subparsers."""
    parser = add_command(commands, name, summary)
    return parser.add_subparsers(metavar="COMMAND", required=True, **options)


def add_json_option(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--json", action="store_true", help="print JSON")


# Puts the current usernames into the `AccountKey` fields of a document. `with_cloud` sets it.
with_usernames: Final[ContextVar[Callable[[Any], Any]]] = ContextVar(
    "with_usernames", default=lambda document: document
)


def format_json(**document: object) -> str:
    """Return the output of `--json`: an object, so that later releases can add keys."""
    document = with_usernames.get()(document)
    return msgspec.json.format(
        msgspec.json.encode(without_unknown(document), enc_hook=plain_text), indent=2
    ).decode()


def format_table(header: Sequence[str], rows: Sequence[Sequence[object]]) -> str:
    """Align columns of text. Control characters become spaces, because users choose some of the texts."""
    cells = [[_CONTROL.sub(" ", str(cell)) for cell in row] for row in (header, *rows)]
    widths = [max(len(row[index]) for row in cells) for index in range(len(header))]
    lines = (
        "  ".join(cell.ljust(width) for cell, width in zip(row, widths, strict=True)).rstrip()
        for row in cells
    )
    return "\n".join(lines)


def format_time(time: datetime | float | None) -> str:
    """Format a time in UTC, or a Unix time, for a table."""
    if isinstance(time, int | float):
        time = datetime.fromtimestamp(time, UTC)
    return "never" if time is None else f"{time:%Y-%m-%dT%H:%M:%SZ}"


def print_list(
    arguments: argparse.Namespace,
    header: Sequence[str],
    rows: Sequence[Sequence[object]],
    /,
    **document: object,
) -> None:
    """Print a table, or `document` with `--json`. A key in a row needs `account_name`."""
    print(format_json(**document) if arguments.json else format_table(header, rows))


def print_line(line: str) -> None:
    # The cluster keeps running if the reader of a pipe exits.
    with contextlib.suppress(BrokenPipeError):
        print(line, flush=True)


def actor() -> str:
    """Return the operating system user's name, for the audit log."""
    return getpass.getuser() + COMMAND_SUFFIX


def read_input(path: str, max_bytes: int | None = None) -> bytes:
    """Return the contents of a file, or of stdin for "-". Raises ConfigurationError.

    The result has at most one byte more than `max_bytes`, which tells that the file is too large.
    """
    try:
        with (
            contextlib.nullcontext(sys.stdin.buffer)
            if path == "-"
            else Path(path).open("rb") as file
        ):
            return file.read(-1 if max_bytes is None else max_bytes + 1)
    except OSError as error:
        raise ConfigurationError(f"cannot read {path}: {error.strerror}") from error


def run_command(
    command: Callable[[Environment], Awaitable[int]], credentials: Credentials | None = None
) -> int:
    """Run an asynchronous command and return its exit code.

    Raises the command's exceptions, and KeyboardInterrupt if the process was interrupted.
    """
    outcome: list[int | BaseException] = []

    async def main(reactor: Any) -> None:
        use_monotonic_clock(reactor)
        # Let the reactor start first, because it then installs its signal handlers.
        await deferLater(reactor, 0)
        try:
            outcome.append(await command(real_environment(reactor, credentials)))
        except Exception as error:  # noqa: BLE001 - raised again below
            outcome.append(error)

    with contextlib.suppress(SystemExit):  # `react` always raises it.
        react(lambda reactor: Deferred.fromCoroutine(main(reactor)))
    if not outcome:
        raise KeyboardInterrupt
    if isinstance(outcome[0], BaseException):
        raise outcome[0]
    return outcome[0]
