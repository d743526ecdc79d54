"""Builds the reports on a migration that pages, commands and the API show. No secrets, no I/O.

`summary` is an entry in the list of migrations. `status` is the full report, with a `progress` for each
person. The module `advice` adds what to do next.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from datetime import datetime
from typing import Final, Literal, NamedTuple

import msgspec

from penncloud.platform.i18n import tr
from penncloud.services.base.records import AccountKey, name_of
from penncloud.services.formats.check_results import CheckResult
from penncloud.services.formats.ledger import Kind
from penncloud.services.formats.sources import Verdict
from penncloud.services.formats.times import utc_time
from penncloud.services.moving.plans.rows import (
    ItemCounts,
    Outcome,
    PersonState,
    Stage,
    StoredMigration,
    shown_text,
)

# For estimates: the overhead of copying one item equals the time for this many bytes.
_ITEM_BYTES: Final = 20_000

State = Literal[
    "waiting", "surveying", "surveyed", "copying", "copied", "paused", "failed", "stopped"
]


class MigrationSummary(msgspec.Struct, frozen=True):
    """Summary of a migration. `place` is the old server or export path. Credentials are deleted at `ends`."""

    id: str
    kind: str
    place: str
    maker: AccountKey
    stage: Stage
    created: datetime
    ends: datetime

    @property
    def has_ended(self) -> bool:
        return self.stage in ("finished", "cancelled")


class MigrationCheck(msgspec.Struct, frozen=True):
    """The last verification, which compares a person's data here with the old system.

    If it could not run, `problem` says why, and `counts` are 0. It `is_outdated` if it found items missing,
    and more has been copied since.
    """

    time: datetime
    counts: CheckResult
    problem: str
    is_complete: bool
    headline: str
    details: list[str]
    is_outdated: bool = False


class PersonProgress(msgspec.Struct, frozen=True):
    """One person's progress in a migration.

    `part` is the copied fraction. `lacking_bytes` is the amount by which the quota is too small. A person
    who is `paused` is retried automatically. `left_out` counts the items that were skipped or altered.
    """

    user: AccountKey
    is_group: bool
    login: str
    state: State
    part: float
    remaining_s: int | None
    counts: dict[Kind, ItemCounts]
    left_out: int
    needed_bytes: int
    lacking_bytes: int
    problem: str
    copied: datetime | None
    next_run: datetime | None
    gets_mail_at_old_server: bool
    check: MigrationCheck | None
    awaits_check: bool

    @property
    def lacks_items(self) -> bool:
        """Whether the import or an up-to-date check has reported items that have not arrived."""
        if any(each.failed for each in self.counts.values()):
            return True
        if self.check is None or self.check.is_outdated:
            return False
        return bool(self.check.counts.missing or self.check.counts.refused)


class MigrationStatus(MigrationSummary, frozen=True):
    """A migration's status. `free_bytes` estimates free disk space, if known. `advice` has the next steps."""

    people: list[PersonProgress]
    part: float
    remaining_s: int | None
    needed_bytes: int
    free_bytes: int | None
    old_server: str
    advice: list[str]

    @property
    def incomplete(self) -> list[str]:
        """The people whose data has been copied with some items missing."""
        return [each.user for each in self.people if each.copied and each.lacks_items]

    @property
    def is_busy(self) -> bool:
        """Whether work is running or queued, so that the status will soon change by itself."""
        if any(each.awaits_check for each in self.people):
            return True
        states = {each.state for each in self.people}
        is_about_to_end = self.stage == "finishing" and states <= {"copied"}
        return is_about_to_end or bool(states & {"waiting", "surveying", "copying"})


class LeftOutItem(msgspec.Struct, frozen=True):
    """An item that is missing (`failed`), was altered (`changed`), or is unsupported (`ignored`)."""

    id: str
    user: AccountKey
    kind: Kind
    position: str
    cause: str
    outcome: Outcome


class AbsentItem(msgspec.Struct, frozen=True):
    """An item that the verification of a migration found missing or remarked on, with the cause.

    It counts towards its `verdict`, unless that is `note`.
    """

    id: str
    user: AccountKey
    kind: Kind
    position: str
    cause: str
    verdict: Verdict | Literal["note"]


class PersonalResult(msgspec.Struct, frozen=True):
    """One person's last check result. Users see it even if an administrator created the migration."""

    user: AccountKey
    place: str
    check: MigrationCheck | None
    items: list[AbsentItem]


class ListedResult(msgspec.Struct, frozen=True):
    """An entry in a user's list of verification results from migrations that administrators ran."""

    id: str
    place: str
    check: MigrationCheck


def last_check(person: PersonState) -> MigrationCheck | None:
    """Return the result of a person's last verification, or None if there was none."""
    check = person.check
    if check is None:
        return None
    problem = shown_text(check.problem)
    is_current = not problem and not check.is_outdated
    if problem:
        headline: str = tr("Verification failed.")
    elif check.is_outdated:
        headline = tr("The last verification is out of date, because more has been copied since.")
    else:
        headline = check.result.headline()
    return MigrationCheck(
        time=utc_time(check.time),
        counts=check.result,
        problem=problem,
        is_complete=is_current and check.result.is_complete,
        headline=headline,
        details=list(check.result.details()) if is_current else [],
        is_outdated=check.is_outdated and not problem,
    )


def summary(migration: StoredMigration) -> MigrationSummary:
    return MigrationSummary(
        id=migration.id,
        kind=migration.kind,
        place=migration.place,
        maker=name_of(migration.maker),
        stage=migration.stage,
        created=utc_time(migration.created),
        ends=utc_time(migration.ends),
    )


def needed_bytes(person: PersonState) -> int:
    """Return the size of a person's data that the first complete run has yet to copy."""
    if person.copied is not None:
        return 0
    return sum(max(0, each.found_bytes - each.here_bytes) for each in person.tallies.values())


def progress(
    migration: StoredMigration,
    person: PersonState,
    free_quota_bytes: int,
    *,
    is_at_old_server: bool,
) -> PersonProgress:
    state = _state(migration, person)
    due = person.run_due(migration)
    return PersonProgress(
        user=person.name,
        is_group=person.is_group,
        login=person.login,
        state=state,
        part=_copied_fraction([person]),
        remaining_s=_remaining_s([person], workers=1) if state == "copying" else None,
        counts=person.tallies,
        left_out=person.left_out,
        needed_bytes=needed_bytes(person),
        lacking_bytes=max(0, needed_bytes(person) - free_quota_bytes),
        problem=shown_text(person.problem) if state in ("paused", "failed") else "",
        copied=None if person.copied is None else utc_time(person.copied),
        next_run=utc_time(due) if due and not migration.has_ended else None,
        gets_mail_at_old_server=is_at_old_server,
        check=last_check(person),
        awaits_check=person.awaits_check(migration),
    )


def status(
    migration: StoredMigration,
    people: Sequence[PersonState],
    rows: list[PersonProgress],
    free_bytes: int | None,
    old_server: str,
) -> MigrationStatus:
    """Return the status of a migration, still without advice. `rows` has the `progress` of its `people`."""
    is_copying = any(each.state == "copying" for each in rows)
    return MigrationStatus(
        **msgspec.structs.asdict(summary(migration)),
        people=rows,
        part=_copied_fraction(people),
        remaining_s=_remaining_s(people, migration.at_once) if is_copying else None,
        needed_bytes=sum(each.needed_bytes for each in rows),
        free_bytes=free_bytes,
        old_server=old_server,
        advice=[],
    )


def _state(migration: StoredMigration, person: PersonState) -> State:
    is_copied = person.copied is not None
    if migration.has_ended:
        if person.problem:
            return "failed"
        return "copied" if is_copied else "stopped"
    if person.is_done(migration):
        return "copied" if is_copied else "surveyed"
    has_run_this_round = person.round >= migration.round
    # A worker that only verifies a person does not hide the failure of the last run.
    is_only_verified = has_run_this_round and person.awaits_check(migration)
    if person.worker is not None and not is_only_verified:
        return "surveying" if migration.stage == "survey" or person.surveyed is None else "copying"
    if not has_run_this_round:
        return "waiting"
    return "paused" if person.is_paused else "failed"


class _Work(NamedTuple):
    """An amount of copying in bytes, including `_ITEM_BYTES` for each item."""

    done: int
    total: int

    @property
    def left(self) -> int:
        return self.total - self.done


def _work(people: Iterable[PersonState]) -> _Work:
    done = total = 0
    for person in people:
        for counts in person.tallies.values():
            found_items = counts.found or 0
            handled_items = min(counts.here + counts.failed, found_items)
            found = found_items * _ITEM_BYTES + counts.found_bytes
            handled = handled_items * _ITEM_BYTES + counts.here_bytes
            done += min(handled, found) if person.copied is None else found
            total += found
    return _Work(done, total)


def _copied_fraction(people: Sequence[PersonState]) -> float:
    """Return the progress from 0 to 1. It is 1 only after a complete run for every person."""
    if people and all(each.copied is not None for each in people):
        return 1.0
    work = _work(people)
    # People whose data has not been counted yet are assumed to have as much as the others.
    counted_people = sum(each.surveyed is not None for each in people)
    return min(0.99, work.done * counted_people / max(1, work.total * len(people)))


def _remaining_s(people: Sequence[PersonState], workers: int) -> int | None:
    """Estimate the remaining time from the speed so far. Return None if there is no basis for that."""
    work = _work(people)
    spent_s = sum(each.copying_s for each in people)
    if not (spent_s and work.done and work.left):
        return None
    # Workers cannot share one person, so the person with the most data left can take longer than the rest.
    largest = max(_work([each]).left for each in people)
    return round(max(largest, work.left / workers) * spent_s / work.done)
