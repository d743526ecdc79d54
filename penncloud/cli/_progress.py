"""The progress of a long command: one line that a terminal keeps up to date."""

from __future__ import annotations

import math
import re
import sys
import time
from collections.abc import Callable
from types import TracebackType
from typing import TYPE_CHECKING, Final, Self

from penncloud.platform.scheduling.estimate import Estimate
from penncloud.platform.text.terminal_text import exact
from penncloud.services.formats.ledger import Kind, Ledger
from penncloud.services.formats.sources import Skipped

if TYPE_CHECKING:
    from tqdm import tqdm

# The text comes last, because tqdm cuts the line at the width of the terminal.
_WITH_BAR: Final = "{percentage:3.0f}% |{bar:20}| {desc}"
_WITHOUT_BAR: Final = "{desc}"

# The most lines about skipped items. A directory can have thousands of such files.
_MAX_NOTES: Final = 100
_LOG_EVERY_S: Final = 60.0
_ESTIMATE_WINDOW_S: Final = 120.0


class Progress:
    """A progress line that is shown only on a terminal, and removed at the end of the `with` block.

    Without a terminal, `logs` prints it to stderr once a minute.
    """

    def __init__(self, *, logs: bool = False, clock: Callable[[], float] = time.monotonic) -> None:
        self._is_terminal = sys.stdout.isatty()
        self._clock = clock
        self._log_at = clock() + _LOG_EVERY_S if logs else math.inf
        self._estimate = Estimate(_ESTIMATE_WINDOW_S)
        self._line: tqdm | None = None

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: object, trace: TracebackType | None
    ) -> None:
        self.clear()

    def show(self, text: str, part: float | None = None) -> None:
        """Show the current activity and the fraction done, from 0 to 1. Safe to call often."""
        now = self._clock()
        left = self._time_left(now, part)
        if not self._is_terminal and now < self._log_at:
            return
        text = printable(text) + left
        percent = round(100 * min(max(part or 0, 0), 1))
        if not self._is_terminal:
            self._log_at = now + _LOG_EVERY_S
            print(text if part is None else f"{percent}% {text}", file=sys.stderr, flush=True)
            return
        layout = _WITHOUT_BAR if part is None else _WITH_BAR
        line = self._line
        if line is None:
            self._line = _start_line(text, percent, layout)
        else:
            line.set_description_str(text, refresh=False)
            line.bar_format = layout
            line.update(percent - line.n)

    def _time_left(self, now: float, part: float | None) -> str:
        """Record the fraction done, and return a text to append to the activity, or ""."""
        if part is None:
            self._estimate.reset()
            return ""
        if (left_s := self._estimate.update(now, part)) is None:
            return ""
        minutes = math.ceil(left_s / 60)
        hours = f"{minutes // 60} h " if minutes >= 60 else ""
        return f", about {hours}{minutes % 60} min left"

    def print(self, text: str) -> None:
        """Print permanent lines, which the progress line does not overwrite."""
        self.clear()
        print("\n".join(map(printable, text.split("\n"))), flush=True)

    def clear(self) -> None:
        line, self._line = self._line, None
        if line is not None:
            line.close()


def _start_line(text: str, percent: int, layout: str) -> tqdm:
    from tqdm import tqdm  # Most commands show no progress.

    return tqdm(
        desc=text,
        initial=percent,
        total=100,
        bar_format=layout,
        file=exact(sys.stdout),
        leave=False,
        dynamic_ncols=True,
        miniters=0,  # A new text is drawn even if the percentage stays.
    )


def printable(text: str) -> str:
    """Replace control characters and invalid bytes, which the names of files can contain."""
    encoding = sys.stdout.encoding or "utf-8"
    return re.sub(r"[\x00-\x1f\x7f-\x9f]", "?", text).encode(encoding, "replace").decode(encoding)


class ImportProgress(Progress, Ledger):
    """Collects the results of an import, showing progress and printing one line per problem.

    Without `lists_all`, it prints a limited number of notes on what is left out on purpose.
    """

    def __init__(
        self, *, lists_all: bool = False, clock: Callable[[], float] = time.monotonic
    ) -> None:
        self._max_notes = sys.maxsize if lists_all else _MAX_NOTES
        Progress.__init__(self, logs=True, clock=clock)
        Ledger.__init__(self)
        self._notes = 0

    def leave_out(self, kind: Kind, skipped: Skipped) -> None:
        super().leave_out(kind, skipped)
        if skipped.is_failure or skipped.is_warning:
            self.print(f"{skipped.position}: {skipped.problem}")
            return
        self._notes += 1
        if self._notes <= self._max_notes:
            self.print(f"{skipped.position}: left out: {skipped.problem}")
        elif self._notes == self._max_notes + 1:
            self.print("More is left out, but only failures are listed from here on.")

    @property
    def unlisted_notes(self) -> int:
        return max(0, self._notes - self._max_notes)

    def print(self, text: str) -> None:
        super().print(printable(text))
