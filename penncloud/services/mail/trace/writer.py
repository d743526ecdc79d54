"""Buffers the steps of one row of the mail log, and stores them in batches. No delivery waits for that."""

from __future__ import annotations

from collections import Counter, deque
from itertools import count
from typing import Any, Final

from penncloud.platform.errors import PennCloudError
from penncloud.services.base.audit.writer import BufferedWriter
from penncloud.services.common import Common
from penncloud.services.mail.trace.steps import Step
from penncloud.services.mail.trace.storage import (
    BATCH_KEYS,
    BATCH_SPAN_S,
    BATCH_STEPS,
    TRACE_EXPIRY,
    Batch,
    GapReason,
    StepRow,
    position_at,
)

DELAY_S: Final = 1.0
MAX_WAITING_STEPS: Final = 20_000


class StepWriter(BufferedWriter):
    """After `start`, steps are stored within `DELAY_S`. Without it, as in commands, by `flush` and `stop`."""

    _entries_name = "steps of the mail log"

    def __init__(self, common: Common, rows: StepRow) -> None:
        super().__init__(common.environment.reactor)
        self._common = common
        self._rows = rows
        self._waiting: deque[Step] = deque()
        self._gaps: Counter[GapReason] = Counter()
        # The number of waiting steps that the running write includes. Later ones wait for the next.
        self._due = 0
        self._has_due_gaps = False
        self._batch: Batch | None = None  # It is repeated unchanged.
        self._numbers = count()
        self._timer: Any = None
        self._server = ""  # see `MessageTrace.start`
        self._is_started = False
        self._has_written = False

    @property
    def pending(self) -> int:
        return len(self._waiting) + (len(self._batch.steps) if self._batch else 0)

    @property
    def has_unwritten(self) -> bool:
        return bool(self._waiting or self._batch or self._gaps)

    def start(self, server: str) -> None:
        self._server = server
        self._is_started = True
        if self.has_unwritten:
            self._write_soon()

    def add(self, step: Step) -> None:
        if len(self._waiting) >= MAX_WAITING_STEPS:
            self.leave_out("overload")
        else:
            self._waiting.append(step)
            self._write_soon()

    def leave_out(self, reason: GapReason) -> None:
        """Count a step that is not recorded."""
        self._gaps[reason] += 1
        self._write_soon()

    async def stop(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
        await super().stop()
        if self.pending:
            self._log.warn("cannot store {count} steps in the mail log", count=self.pending)
        elif self._server and self._has_written:
            try:
                await self._rows.sign_off(self._server)
            except PennCloudError as error:
                self._log.warn("cannot close the mail log: {error}", error=error)

    def _write_soon(self) -> None:
        if self._timer is None and self._is_started and not self._is_stopped:
            self._timer = self._reactor.callLater(DELAY_S, self._on_time)

    def _on_time(self) -> None:
        self._timer = None
        if self._is_behind:
            self._mark_due()  # The retry is scheduled or running.
        else:
            self._start()

    def _start(self) -> None:
        self._mark_due()
        super()._start()

    def _mark_due(self) -> None:
        self._due = len(self._waiting)
        self._has_due_gaps = bool(self._gaps)

    def _has_work(self) -> bool:
        return bool(self._batch or self._due or self._has_due_gaps)

    async def _write_batch(self) -> None:
        batch = self._batch = self._batch or self._take_batch()
        if self._server and not self._has_written:
            await self._rows.note_crash(self._server)
        self._has_written = True
        await self._common.jobs.expect_change(TRACE_EXPIRY, "")
        await self._rows.add(batch, self._server)
        self._batch = None

    def _take_batch(self) -> Batch:
        waiting, keys_of = self._waiting, self._rows.keys.of_step
        start = waiting[0].at if self._due else self._common.environment.now()
        steps: list[Step] = []
        keys: set[str] = set()
        while len(steps) < min(self._due, BATCH_STEPS):
            new_keys = keys_of(waiting[0]) - keys
            is_in_span = 0 <= waiting[0].at - start < BATCH_SPAN_S
            if len(keys) + len(new_keys) > BATCH_KEYS or not is_in_span:
                break
            keys |= new_keys
            steps.append(waiting.popleft())
        self._due -= len(steps)
        gaps, self._gaps = self._gaps, Counter()
        self._has_due_gaps = False
        writer = self._common.environment.entropy(4).hex()
        position = f"{position_at(start)}-{next(self._numbers):08x}{writer}"
        return Batch(position, steps, sorted(keys), gaps)
