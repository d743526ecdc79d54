"""The option `--dry-run`, and the printing of an action's consequences."""

from __future__ import annotations

import argparse
import sys
from collections.abc import Coroutine, Iterable
from typing import Any, Final, NoReturn, TextIO

from twisted.internet.defer import Deferred
from twisted.internet.interfaces import IReactorTime

from penncloud.cli._command import format_table
from penncloud.services.base.consequences import Consequence, Effect, Preview

_SIGNS: Final[dict[Effect, str]] = {"loss": "-", "change": "~", "unknown": "?"}
_WAIT_S: Final = 5.0


def add_dry_run_option(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "--dry-run", action="store_true", help="print the consequences, and change nothing"
    )


async def awaited_preview(
    making: Coroutine[Any, Any, Preview],
    clock: IReactorTime,
    *,
    is_dry_run: bool,
    wait_s: float = _WAIT_S,
) -> Preview:
    """Return a preview. Before a real action, which may be urgent, raise TimeoutError after `wait_s`."""
    if is_dry_run:
        return await making

    def give_up(*_: object) -> NoReturn:
        raise TimeoutError(f"no answer within {wait_s:g} seconds; --dry-run waits longer")

    return await Deferred.fromCoroutine(making).addTimeout(wait_s, clock, onTimeoutCancel=give_up)


def failed_preview(found: Iterable[Consequence], error: Exception) -> Preview:
    """Return what a preview has found before it failed, since the action must remain possible."""
    text = f"Some consequences cannot be listed: {error}"
    return Preview.of([*found, Consequence("unknown", "preview", "", text)])


def print_preview(preview: Preview, *, is_dry_run: bool) -> None:
    """Print a preview. Before a real action it goes to stderr, so that the output for scripts is the same."""
    file: TextIO = sys.stdout if is_dry_run else sys.stderr
    lines = [f"{_SIGNS[each.effect]} {each.text}" for each in preview.consequences]
    lines += [f"  ... and {count} more ({kind})" for kind, count in preview.omitted.items()]
    if lines:
        print(format_table(lines[:1], [[line] for line in lines[1:]]), file=file)
    if is_dry_run:
        print("This was a dry run. Nothing was changed.", file=file)
