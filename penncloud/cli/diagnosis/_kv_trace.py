"""`penncloud kv trace`: print the replication events of all servers as they happen."""

from __future__ import annotations

import argparse
import os
import sys
from collections.abc import Callable
from datetime import datetime
from typing import Any
from urllib.parse import unquote_to_bytes

import msgspec
from twisted.internet.defer import Deferred

from penncloud.cli._cluster import add_cluster_options, with_coordinators
from penncloud.cli._command import DONE, add_command
from penncloud.platform.environment import Environment
from penncloud.platform.errors import ConfigurationError
from penncloud.rpc.errors import CallFailed
from penncloud.store.client.cluster_trace import ClusterTrace, TraceEvent, TraceFilter, format_event
from penncloud.store.client.directory import CoordinatorClient


def add_trace(actions: Any) -> None:
    parser = add_command(
        actions,
        "trace",
        "print the replication events of all servers until it is stopped",
        _run,
        details="Events have no rows, columns or values. Under load, writes are sampled.",
        example="penncloud kv trace --row greetings",
    )
    parser.add_argument(
        "--row", metavar="ROW", help="only the writes to this row, and the events of its tablet"
    )
    parser.add_argument("--tablet", type=int, metavar="N", help="only this tablet")
    parser.add_argument("--no-writes", action="store_true", help="no PREP, ACK and COMMIT")
    parser.add_argument(
        "--encoded", action="store_true", help="ROW is percent-encoded, such as a%%00b"
    )
    parser.add_argument("--json", action="store_true", help="print a line of JSON for each event")
    add_cluster_options(parser)


def _run(arguments: argparse.Namespace) -> int:
    async def run(coordinators: CoordinatorClient, environment: Environment) -> int:
        await print_trace(environment, coordinators, arguments, _write)
        return DONE

    return with_coordinators(arguments, run)


def _write(text: str) -> None:
    try:
        print(text, flush=True)
    except BrokenPipeError:
        # Otherwise Python reports the error again when it exits.
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
        raise


async def print_trace(
    environment: Environment,
    coordinators: CoordinatorClient,
    arguments: argparse.Namespace,
    write: Callable[[str], None],
) -> None:
    """Print events until `write` raises BrokenPipeError. Raises ConfigurationError, Unavailable, OSError."""
    filter_ = _filter_of(arguments)
    tablets = sorted(tablet.id for tablet in (await coordinators.view()).tablets)
    if arguments.tablet is not None and arguments.tablet not in tablets:
        raise ConfigurationError(
            f"there is no tablet {arguments.tablet}; see `penncloud status --json`"
        )
    ended: Deferred[Exception] = Deferred()

    def end(error: Exception) -> None:
        if not ended.called:
            ended.callback(error)

    def show(events: list[TraceEvent]) -> None:
        try:
            write("\n".join(map(_json_line if arguments.json else _line, events)))
        except OSError as error:
            end(error)

    trace = ClusterTrace(environment, coordinators, show, filter_, on_refused=end)
    trace.start()
    try:
        error = await ended
    finally:
        await trace.stop()
    if isinstance(error, CallFailed):
        raise ConfigurationError(f"the trace needs the administrator's certificate: {error.text}")
    if not isinstance(error, BrokenPipeError):
        raise error


def _filter_of(arguments: argparse.Namespace) -> TraceFilter:
    if arguments.row == "":
        raise ConfigurationError("--row: the row is empty")
    row = os.fsencode(arguments.row or "")
    if arguments.encoded:
        row = unquote_to_bytes(row)
    return TraceFilter(row, arguments.tablet or 0, writes=not arguments.no_writes)


def _line(event: TraceEvent) -> str:
    time = datetime.fromtimestamp(event.time).astimezone()
    return f"{time:%H:%M:%S}.{time.microsecond // 1000:03} {format_event(event)}"


def _json_line(event: TraceEvent) -> str:
    return msgspec.json.encode(event).decode()
