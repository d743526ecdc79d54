"""Measures retention periods, such as the 30 days in the trash, so that a wrong clock cannot shorten them.

A stored time comes from a wall clock, which can be set, and can differ between machines. The cloud records
each *gap*: a span of wall time that it has not lived through. Gaps do not count toward a retention period.

    timeline = await jobs.retention.timeline()
    ends = timeline.end(deleted_at, KEPT_S)
    if ends <= timeline.now:
        await erase()

A gap lies between two readings of the clock at the same moment: before and after it was set, or on two
machines. A long downtime is a gap too, because it looks like a clock that was set while the cloud was down.
"""

from __future__ import annotations

import math
from collections.abc import Iterable
from contextlib import suppress
from typing import Final

from attrs import frozen
from msgspec.structs import replace

from penncloud.platform.environment import Environment
from penncloud.platform.stored import Stored
from penncloud.services.base.records import Column, Row
from penncloud.store.table import StorageFailed

# A shorter gap counts as time, so that data also expires in a cloud that is off every night.
MIN_GAP_S: Final = 86_400.0
_MAX_GAPS: Final = 32
_NOTE_EVERY_S: Final = 3600.0
_READ_EVERY_S: Final = 10.0


class Gap(Stored, frozen=True, array_like=True):
    """A span of Unix time that the cloud has not lived through."""

    start: float
    end: float

    def resembles(self, other: Gap) -> bool:
        return max(abs(self.start - other.start), abs(self.end - other.end)) <= MIN_GAP_S


class ClockRecord(Stored, frozen=True):
    """The Unix time that a server has noted last, and the gaps in the order of their discovery."""

    noted: float
    gaps: tuple[Gap, ...] = ()


@frozen
class Timeline:
    """The time through which the cloud has lived until `now`. `gaps` are sorted, the latest end first."""

    now: float
    _gaps: tuple[Gap, ...] = ()

    @classmethod
    def of(cls, now: float, gaps: Iterable[Gap]) -> Timeline:
        # A gap that ends in the future is from a clock that was ahead of this one.
        past = (each for each in gaps if each.end <= now + MIN_GAP_S)
        return cls(now, tuple(sorted(past, key=lambda each: -each.end)))

    def age_s(self, since: float) -> float:
        """Return the time that has passed since a stored time, without the gaps."""
        age_s, reached = self.now - since, self.now
        for gap in self._gaps:
            age_s -= max(0.0, min(gap.end, reached) - max(gap.start, since))
            reached = min(reached, gap.start)
        return age_s

    def end(self, since: float, kept_s: float) -> float:
        """Return the Unix time at which a period ends that began at `since`."""
        if not self._gaps:
            return since + kept_s
        return self.now + kept_s - self.age_s(since)

    def cutoff(self, kept_s: float) -> float:
        """Return the stored time before which a period of this length has ended."""
        reached = self.now
        for gap in self._gaps:
            lived_s = max(0.0, reached - gap.end)
            if lived_s >= kept_s:
                break
            kept_s -= lived_s
            reached = min(reached, gap.start)
        return reached - kept_s


class Retention:
    """Finds the gaps that this process can see, and shares them with the others through a cell."""

    def __init__(self, row: Row, column: Column[ClockRecord], environment: Environment) -> None:
        self._row = row
        self._column = column
        self._now = environment.now
        self._clock = environment.reactor
        self._offset_s: float = self._now() - self._clock.seconds()
        self._seen = self._now()  # when this process last compared its clock with the cell
        self._unstored: list[Gap] = []
        self._gaps: tuple[Gap, ...] = ()
        self._read_at = -math.inf

    async def timeline(self) -> Timeline:
        """Return the timeline until now, and record any new gap. Raises Unavailable."""
        self._notice_jump()
        if self._unstored or self._clock.seconds() - self._read_at >= _READ_EVERY_S:
            await self._compare()
            self._notice_jump()
        return Timeline.of(self._now(), (*self._gaps, *self._unstored))

    async def note_time(self) -> None:
        """Store the time, so that other servers and later starts can find gaps. Raises Unavailable."""
        self._notice_jump()
        await self._compare(may_create=True)

    def _notice_jump(self) -> None:
        now, seconds = self._now(), self._clock.seconds()
        self._add(seconds + self._offset_s, now)
        self._offset_s = now - seconds

    def _add(self, one: float, other: float) -> None:
        """Remember the gap between two times that name the same moment."""
        if abs(one - other) > MIN_GAP_S:
            gap = Gap(min(one, other), max(one, other))
            self._unstored = list(_with_gaps(self._unstored, [gap]))

    async def _compare(self, *, may_create: bool = False) -> None:
        now = self._now()

        def note(old: ClockRecord | None) -> ClockRecord | None:
            if old is None and not (may_create or self._unstored):
                return None
            record = old or ClockRecord(now)
            # A time between this process's last look and now is simply that of another server.
            earliest = min(self._seen, now)
            self._add(record.noted, min(max(record.noted, earliest), now))
            self._gaps = _with_gaps(record.gaps, self._unstored)
            is_current = abs(now - record.noted) < _NOTE_EVERY_S
            return replace(record, noted=record.noted if is_current else now, gaps=self._gaps)

        # With full disks, the trash must still expire.
        with suppress(StorageFailed):
            stored = await self._row.update(self._column, note)
            gaps = stored.gaps if stored else ()
            self._unstored = [x for x in self._unstored if not any(map(x.resembles, gaps))]
            self._seen = now
        self._read_at = self._clock.seconds()


def _with_gaps(known: Iterable[Gap], found: Iterable[Gap]) -> tuple[Gap, ...]:
    gaps = list(known)
    for gap in found:
        if not any(map(gap.resembles, gaps)):
            gaps.append(gap)
    return tuple(gaps[-_MAX_GAPS:])
