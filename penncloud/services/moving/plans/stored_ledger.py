"""The `Ledger` of a migration job: collects one person's progress, and stores it periodically."""

from __future__ import annotations

import hashlib
from collections import Counter
from collections.abc import Mapping, Sequence
from itertools import islice
from typing import Final

from msgspec.structs import replace

from penncloud.platform.scheduling.long_work import chunks
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.records import Row
from penncloud.services.formats.check_results import CheckResult
from penncloud.services.formats.ledger import Kind, Ledger, Tally
from penncloud.services.formats.sources import Skipped
from penncloud.services.moving.origin import Amount
from penncloud.services.moving.plans.rows import (
    ABSENCES,
    OMISSIONS,
    PEOPLE,
    Absence,
    ItemCounts,
    LastCheck,
    Omission,
    Outcome,
    PersonState,
    storable,
    stored_text,
)
from penncloud.store.table import SubOperation

# For each person and outcome, so that harmless items cannot take the place of failures.
MAX_LISTED: Final = 5000
_BATCH: Final = 100
# The first character of a key. The list shows the worst first.
_RANKS: Final[Mapping[Outcome, str]] = {"failed": "1", "changed": "2", "ignored": "3"}


class Superseded(Exception):
    """The run has to stop: its person was corrected or removed, or its migration has ended."""


class StoredLedger(Ledger):
    """Collects and stores the counts, skipped items and check result of one person's migration run.

    `person` is the state that `save` stores. `listed` has the keys of the stored omissions.
    """

    def __init__(self, row: Row, person: PersonState, listed: Sequence[str]) -> None:
        super().__init__()
        self.person = person
        self.reports = 0
        self.is_final = False  # The run has made the check with which the migration can end.
        self._row = row
        self._listed = set(listed)
        self._ranks = Counter(key[0] for key in listed)
        # A change is reported only by the run that adds the item.
        self._unconfirmed = {key for key in listed if key[0] != _RANKS["changed"]}
        self._unsaved: dict[str, Omission | None] = {}
        self._check: tuple[LastCheck, Sequence[Absence]] | None = None

    def count(self, kind: Kind, step: Tally) -> None:
        super().count(kind, step)
        self.reports += 1
        check = self.person.check
        if (step.added or step.updated) and check and check.result.missing:
            self.person = replace(self.person, check=replace(check, is_outdated=True))

    def leave_out(self, kind: Kind, skipped: Skipped) -> None:
        super().leave_out(kind, skipped)
        self.reports += 1
        outcome: Outcome = "changed" if skipped.is_warning else "ignored"
        if skipped.is_failure:
            outcome = "failed"
        hashed = hashlib.sha256(ascii((skipped.position, skipped.problem)).encode()).hexdigest()
        key = f"{_RANKS[outcome]}{kind} {storable(skipped.position)[:60]} {hashed[:16]}"
        self._unconfirmed.discard(key)
        if key not in self._listed and self._ranks[key[0]] < MAX_LISTED:
            self._ranks[key[0]] += 1
            self._listed.add(key)
            texts = stored_text(skipped.position), stored_text(skipped.problem)
            self._unsaved[key] = Omission(kind, *texts, outcome)

    def note_survey(self, found: Mapping[Kind, Amount], now: float) -> None:
        self.reports += 1
        tallies = {k: replace(x, found=None, found_bytes=0) for k, x in self.person.tallies.items()}
        for kind, amount in found.items():
            old = tallies.get(kind, ItemCounts())
            tallies[kind] = replace(old, found=amount.items, found_bytes=amount.size)
        self.person = replace(self.person, tallies=tallies, surveyed=now)

    def note_complete(self, now: float) -> None:
        """Record a complete run, which replaces the counts and failures of earlier runs."""
        tallies = {
            k: replace(x, here=0, here_bytes=0, failed=0) for k, x in self.person.tallies.items()
        }
        self.person = replace(self.person, tallies=tallies, copied=now)
        self._listed -= self._unconfirmed
        self._unsaved |= dict.fromkeys(self._unconfirmed)

    def forget_failures(self, kind: Kind) -> None:
        """Clear the recorded import failures for one kind of data, such as mail or files.

        Call this if a check has found what the run failed to copy.
        """
        if not self.tallies.get(kind, Tally()).failed:
            return
        self.tallies[kind].failed = 0
        tally = replace(self._tally(kind), failed=0)
        self.person = replace(self.person, tallies=self.person.tallies | {kind: tally})
        failures = {key for key in self._listed if key.startswith(f"{_RANKS['failed']}{kind} ")}
        self._listed -= failures
        self._unsaved |= dict.fromkeys(failures)

    def forget_failed_check(self) -> None:
        """Clear the result of a check that could not run. Call this if the old system is readable again."""
        if self.person.check and self.person.check.problem:
            self.person = replace(self.person, check=None)

    def note_check(
        self, result: CheckResult, absences: Sequence[Absence], now: float, problem: str = ""
    ) -> None:
        self._check = LastCheck(now, result, stored_text(problem)), absences

    async def save(self) -> None:
        """Store the skipped items, the check result and the counts. Raises Superseded, Unavailable."""
        omissions = OMISSIONS.under(self.person.name)
        while batch := list(islice(self._unsaved.items(), _BATCH)):
            await self._write(
                [omissions[k].put(x) if x else omissions[k].delete() for k, x in batch]
            )
            for key, written in batch:
                if self._unsaved[key] is written:  # The run can change it during the write.
                    del self._unsaved[key]
        if unsaved := self._check:
            self._check = None
            await self._replace_check(*unsaved)
        tallies = {x: self._tally(x) for x in (*self.person.tallies, *self.tallies)}
        self.person = replace(self.person, tallies=tallies, left_out=len(self._listed))
        await self._write([PEOPLE[self.person.name].put(self.person)])

    async def _replace_check(self, check: LastCheck, absences: Sequence[Absence]) -> None:
        columns = ABSENCES.under(self.person.name)
        new = {f"{number:05}": each for number, each in enumerate(absences)}
        outdated = [each for each in await self._row.keys(columns) if each not in new]
        operations: list[SubOperation] = [columns[key].put(each) for key, each in new.items()]
        operations += [columns[key].delete() for key in outdated]
        for batch in chunks(operations, _BATCH):
            await self._write(batch)
        self.person = replace(self.person, check=check)

    def _tally(self, kind: Kind) -> ItemCounts:
        """Return the larger of the stored counts and this run's, for one kind.

        A run counts from zero, but the progress that people see must not decrease.
        """
        old = self.person.tallies.get(kind, ItemCounts())
        new = self.tallies.get(kind, Tally())
        return replace(
            old,
            found=None if old.found is None else max(old.found, new.here),
            found_bytes=max(old.found_bytes, new.size),
            here=max(old.here, new.here),
            here_bytes=max(old.here_bytes, new.size),
            failed=max(old.failed, new.failed),
        )

    @retry_on_conflict
    async def _write(self, operations: Sequence[SubOperation]) -> None:
        stored = await self._row.read(PEOPLE[self.person.name])
        if stored.value is None or stored.value.edition != self.person.edition:
            raise Superseded
        await self._row.mutate([stored.if_unchanged(), *operations])
