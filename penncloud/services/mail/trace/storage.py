"""Stores the steps of the mail log, with an index of their keys.

A cell has a batch: the steps that one server has collected in a moment. The index has one cell for each key
in a batch. So a busy server writes little more than one small cell for each message. A batch, its index cells
and the count of steps always change in one mutation.

Anybody can cause refusals, so they have a row of their own, as failed logins have in the audit log. In a full
row, new steps replace the oldest. Steps that are missing for any reason but their age are counted as gaps.
"""

from __future__ import annotations

import hashlib
from collections.abc import Awaitable, Callable, Collection, Iterable, Mapping, Sequence
from contextlib import suppress
from typing import Any, Final, Literal

from attrs import frozen

from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.jobs.queue import JobKind
from penncloud.services.base.jobs.retention import Timeline
from penncloud.services.base.records import (
    COUNTER,
    INTEGER,
    MARK,
    TEXT,
    Layout,
    Row,
    RowKind,
    Span,
    digits,
    json_of,
)
from penncloud.services.mail.trace.steps import Keys, Step
from penncloud.store.table import Conflict, SubOperation

KEPT_DAYS: Final = 30
KEPT_S: Final = KEPT_DAYS * 86_400.0
HOUR_S: Final = 3600
MAX_STEPS: Final = 500_000
MAX_REFUSALS: Final = 100_000
# The limits of a batch. A mutation can have 256 operations.
BATCH_STEPS: Final = 200
BATCH_KEYS: Final = 240
BATCH_SPAN_S: Final = 60.0

GapReason = Literal["overload", "refusal_limit", "replaced", "purged", "crash"]

TRACE_EXPIRY: Final = JobKind("mail-log", "Deletes old entries of the mail log.", delay_s=3600.0)

_TRACE: Final = Layout()
BATCHES: Final = _TRACE.columns(
    "steps/POSITION", json_of(list[Step]), "a batch, by the time of its first step in milliseconds"
)
_INDEX: Final = _TRACE.columns(
    "key/HASH/POSITION",
    MARK,
    "the batch has a step with this address or Message-ID",
    key=(TEXT, TEXT),
)
GAPS: Final = _TRACE.columns(
    "gap/HOUR/REASON", COUNTER, "the steps that are missing", key=(digits(7), TEXT)
)
_COUNT: Final = _TRACE.column("count", COUNTER, "the steps")
_WRITERS: Final = _TRACE.columns(
    "writer/SERVER", INTEGER, "the hour of the server's last batch, until it stops in good order"
)
TRACE_ROW: Final = RowKind("mail-log", "The steps of accepted mail.", includes=[_TRACE])
REFUSED_ROW: Final = RowKind("mail-log-refused", "The latest refusals of mail.", includes=[_TRACE])

# Returns the steps of a batch that stay.
Selection = Callable[[Sequence[Step]], Awaitable[list[Step]]]


def position_at(time: float) -> str:
    """Return the beginning of the positions of batches that start at this time."""
    return f"{min(max(0, int(time * 1000)), 10**13 - 1):013}"


def time_of(position: str) -> float:
    return int(position[:13]) / 1000


def hour_of(time: float) -> int:
    return max(0, int(time // HOUR_S))


@frozen
class Batch:
    """Steps to store together, with their `keys`, and the numbers of steps that were left out before."""

    position: str
    steps: list[Step]
    keys: Collection[str]
    gaps: Mapping[GapReason, int]


@frozen
class StepRow:
    """One row of the mail log. Every method raises Unavailable."""

    row: Row
    keys: Keys
    max_steps: int

    async def add(self, batch: Batch, server: str = "") -> None:
        """Store a batch; repeating this has no effect. `server` has to call `sign_off` when it stops."""
        column, hour = BATCHES[batch.position], hour_of(time_of(batch.position))
        gaps = [GAPS[hour, reason].add(count) for reason, count in batch.gaps.items()]
        if not batch.steps:  # A flood must not leave a cell every second. A retry may count twice.
            await self.row.mutate(gaps)
            return
        operations: list[SubOperation] = [
            column.if_missing(),
            column.put(batch.steps),
            _COUNT.add(len(batch.steps)),
            *(_INDEX[_hash(key), batch.position].mark() for key in batch.keys),
            *gaps,
        ]
        if server:
            operations.append(_WRITERS[server].put(hour))
        try:
            surplus = (await self.row.mutate(operations)).sums[0] - self.max_steps
        except Conflict:
            return
        while surplus > 0 and (oldest := await self.row.first(BATCHES, max_value=0)):
            surplus -= await self._rewrite(oldest.key, _nothing, "replaced")

    async def note_crash(self, server: str) -> None:
        """Count a gap if the server's previous process has ended without storing its last steps."""
        slot = await self.row.read(_WRITERS[server])
        if slot.value is not None:
            with suppress(Conflict):
                await self.row.mutate([*slot.replace(None), GAPS[slot.value, "crash"].add(1)])

    async def sign_off(self, server: str) -> None:
        await self.row.delete(_WRITERS[server])

    async def positions(
        self, key: str | None, first: str, last: str, limit: int
    ) -> tuple[list[str], bool]:
        """Return the newest batches with a key (None: all) in a range, and whether more may follow."""
        columns: Span[str, Any] = BATCHES if key is None else _INDEX.under(_hash(key))
        span = columns.since(first).through(last)
        page = await self.row.page(span, limit, reverse=True, max_value=0)
        return page.keys(), page.more

    async def erase(self, key: str) -> None:
        """Delete all steps with a key."""

        async def others(steps: Sequence[Step]) -> list[Step]:
            return [each for each in steps if key not in self.keys.of_step(each)]

        async for each in self.row.scan(_INDEX.under(_hash(key))):
            await self._rewrite(each.key, others)

    async def purge(self, select: Selection) -> None:
        """Delete the steps that `select` does not return."""
        async for each in self.row.scan(BATCHES, max_value=0):
            await self._rewrite(each.key, select, "purged")

    async def expire(self, timeline: Timeline) -> float | None:
        """Delete what is older than `KEPT_DAYS`. Return when the next batch is, if there is one."""
        cutoff = timeline.cutoff(KEPT_S)
        await self._delete_batches(BATCHES.before(position_at(cutoff)))
        await self.row.delete_all(GAPS.to_start_of(GAPS.under(hour_of(cutoff))))
        oldest = await self.oldest()
        return None if oldest is None else timeline.end(oldest, KEPT_S)

    async def oldest(self) -> float | None:
        first = await self.row.first(BATCHES, max_value=0)
        return time_of(first.key) if first else None

    @retry_on_conflict
    async def _delete_batches(self, span: Span[str, list[Step]]) -> None:
        """Delete batches, as many in one mutation as fit. A quiet server has one for each message."""
        operations: list[SubOperation] = []
        count = 0
        async for each in self.row.scan(span):
            index = (_INDEX[_hash(key), each.key] for key in self._keys_of(each.value))
            deletion = [*each.replace(None), *(column.delete() for column in index)]
            if operations and len(operations) + len(deletion) > BATCH_KEYS:
                await self.row.mutate([*operations, _COUNT.add(-count)])
                operations, count = [], 0
            operations += deletion
            count += len(each.value)
        if operations:
            await self.row.mutate([*operations, _COUNT.add(-count)])

    @retry_on_conflict
    async def _rewrite(self, position: str, select: Selection, gap: GapReason | None = None) -> int:
        """Keep only the selected steps of a batch. Return the number of the others."""
        slot = await self.row.read(BATCHES[position])
        if slot.value is None:
            return 0
        kept = await select(slot.value)
        removed = len(slot.value) - len(kept)
        if kept and not removed:
            return 0
        unused = self._keys_of(slot.value) - self._keys_of(kept)
        operations: list[SubOperation] = [
            *slot.replace(kept or None),
            _COUNT.add(-removed),
            *(_INDEX[_hash(key), position].delete() for key in unused),
        ]
        if gap and removed:
            operations.append(GAPS[hour_of(time_of(position)), gap].add(removed))
        await self.row.mutate(operations)
        return removed

    def _keys_of(self, steps: Iterable[Step]) -> set[str]:
        return {key for each in steps for key in self.keys.of_step(each)}


async def _nothing(_: Sequence[Step]) -> list[Step]:
    return []


def _hash(key: str) -> str:
    return hashlib.blake2b(key.encode(errors="replace"), digest_size=10).hexdigest()
