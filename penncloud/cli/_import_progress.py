"""The output of an import."""

from __future__ import annotations

import re
import sys
from typing import Final

from penncloud.services.base.sources import Skipped

# Lines about what is left out on purpose. A directory can have thousands of such files.
_MAX_NOTES: Final = 100


class ImportProgress:
    """Prints one line per folder or channel, which on a terminal shows the progress, and one per problem."""

    def __init__(self) -> None:
        self._is_terminal = sys.stdout.isatty()
        self._notes = 0
        self.has_failures = False

    def show_progress(self, text: str, part: float) -> None:
        if self._is_terminal:
            print(f"\r{printable(text)} ({part:.0%})\x1b[K", end="", flush=True)

    def problem(self, skipped: Skipped) -> None:
        if skipped.is_failure:
            self.has_failures = True
            self.print(f"{skipped.position}: {skipped.problem}")
            return
        self._notes += 1
        if self._notes <= _MAX_NOTES:
            self.print(f"{skipped.position}: left out: {skipped.problem}")
        elif self._notes == _MAX_NOTES + 1:
            self.print("More is left out, but only failures are listed from here on.")

    def print(self, text: str) -> None:
        line = printable(text)
        print(f"\r{line}\x1b[K" if self._is_terminal else line, flush=True)


def printable(text: str) -> str:
    """Replace control characters and invalid bytes, which the names of files can contain."""
    encoding = sys.stdout.encoding or "utf-8"
    return re.sub(r"[\x00-\x1f\x7f-\x9f]", "?", text).encode(encoding, "replace").decode(encoding)
