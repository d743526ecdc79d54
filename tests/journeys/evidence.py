"""Keeps the screenshots, traces and logs of a failed journey."""

from __future__ import annotations

import os
import sys
from collections.abc import Callable, Iterable, Mapping
from pathlib import Path
from typing import Any, Final

from playwright.sync_api import Error
from twisted.trial.reporter import TestResultDecorator

from tests.journeys.browser import Visitor

_SCREENSHOT_MS: Final = 5000


class FailureWatcher(TestResultDecorator):
    """A result that calls `on_failure` at the first failure, before the cleanups close the browser."""

    def __init__(self, result: Any, on_failure: Callable[[], None]) -> None:
        super().__init__(result)
        self._result = result
        self._on_failure: Callable[[], None] | None = on_failure

    def addError(self, test: Any, failure: Any) -> None:
        self._result.addError(test, failure)
        self._notify()

    def addFailure(self, test: Any, failure: Any) -> None:
        self._result.addFailure(test, failure)
        self._notify()

    def _notify(self) -> None:
        on_failure, self._on_failure = self._on_failure, None
        if on_failure is not None:
            on_failure()


def keep_evidence(name: str, visitors: Iterable[Visitor], logs: Mapping[str, bytes]) -> None:
    """Write them to `_trial_temp/failures/NAME`."""
    directory = Path(os.environ.get("PENNCLOUD_TEST_FAILURES", "failures"), name).absolute()
    directory.mkdir(parents=True, exist_ok=True)
    print(f"\nscreenshots, traces and logs: {directory}", file=sys.stderr)
    for file_name, content in logs.items():
        (directory / file_name).write_bytes(content)
    for number, visitor in enumerate(visitors, 1):
        prefix = f"{directory}/{number}-{visitor.name}"
        notes = list(visitor.problems)
        for tab, page in enumerate(visitor.context.pages, 1):
            notes.append(f"tab {tab}: {page.url}")
            try:
                page.screenshot(path=f"{prefix}-tab-{tab}.png", timeout=_SCREENSHOT_MS)
                Path(f"{prefix}-tab-{tab}.html").write_text(page.content(), "utf-8")
            except Error as error:
                notes.append(f"no screenshot: {error}")
        try:
            visitor.context.tracing.stop(path=f"{prefix}-trace.zip")
        except Error as error:
            notes.append(f"no trace: {error}")
        Path(f"{prefix}.txt").write_text("".join(f"{each}\n" for each in notes), "utf-8")
