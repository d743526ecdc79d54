"""The status and reports of a migration, as shown by pages, commands and the API. No secrets, no I/O."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from datetime import datetime
from typing import Final, Literal

import msgspec

from penncloud.platform.i18n import Size, tr
from penncloud.services.base.findings import Finding
from penncloud.services.base.records import name_of
from penncloud.services.formats.check_results import CheckResult
from penncloud.services.formats.ledger import Kind
from penncloud.services.formats.sources import Verdict
from penncloud.services.formats.times import utc_time
from penncloud.services.moving.plans.rows import Move, Mover, MoveTally, Outcome, Stage, shown_text

# An item takes about as long as so many bytes.
_ITEM_BYTES: Final = 20_000
# The backoffs before this attempt add up to an hour.
_STUCK_FAILURES: Final = 8
_WARNING_S: Final = 7 * 86400

State = Literal[
    "waiting", "surveying", "surveyed", "copying", "copied", "paused", "failed", "stopped"
]


class MoveSummary(msgspec.Struct, frozen=True):
    """Summary of a migration. `place` is the old server or export path. Credentials are deleted at `ends`."""

    id: str
    kind: str
    place: str
    maker: str
    stage: Stage
    created: datetime
    ends: datetime

    @property
    def has_ended(self) -> bool:
        return self.stage in ("finished", "cancelled")


class MoveCheck(msgspec.Struct, frozen=True):
    """The last comparison with the old system. With a `problem`, it has failed, and `counts` are 0.

    It `is_outdated` if it has missed something, and more has been copied since.
    """

    time: datetime
    counts: CheckResult
    problem: str
    is_complete: bool
    headline: str
    details: list[str]
    is_outdated: bool = False


class MoveProgress(msgspec.Struct, frozen=True):
    """One person's progress in a migration.

    `part` goes from 0 to 1. `lacking_bytes` is the amount by which the quota is too small. A person who is
    `paused` is retried automatically. `left_out` counts the listed items.
    """

    user: str
    is_group: bool
    login: str
    state: State
    part: float
    remaining_s: int | None
    counts: dict[Kind, MoveTally]
    left_out: int
    needed_bytes: int
    lacking_bytes: int
    problem: str
    copied: datetime | None
    next_run: datetime | None
    gets_mail_at_old_server: bool
    check: MoveCheck | None
    awaits_check: bool

    @property
    def lacks_items(self) -> bool:
        """Whether the import or an up-to-date check has reported items that have not arrived."""
        if any(each.failed for each in self.counts.values()):
            return True
        if self.check is None or self.check.is_outdated:
            return False
        return bool(self.check.counts.missing or self.check.counts.refused)


class MoveStatus(MoveSummary, frozen=True):
    """A migration's status. `free_bytes` estimates free disk space, if known. `advice` has the next steps."""

    people: list[MoveProgress]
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
        states = {each.state for each in self.people}
        is_ending = self.stage == "finishing" and states <= {"copied"}
        if any(each.awaits_check for each in self.people):
            return True
        return is_ending or not states.isdisjoint(("waiting", "surveying", "copying"))


class LeftOutItem(msgspec.Struct, frozen=True):
    """An item that is missing (`failed`), was altered (`changed`), or is unsupported (`ignored`)."""

    id: str
    user: str
    kind: Kind
    position: str
    cause: str
    outcome: Outcome


class AbsentItem(msgspec.Struct, frozen=True):
    """An item that the verification of a migration found missing or remarked on, with the cause.

    It counts towards its `verdict`, unless that is `note`.
    """

    id: str
    user: str
    kind: Kind
    position: str
    cause: str
    verdict: Verdict | Literal["note"]


class PersonalResult(msgspec.Struct, frozen=True):
    """One person's last check result. Users see it even if an administrator created the migration."""

    user: str
    place: str
    check: MoveCheck | None
    items: list[AbsentItem]


class ListedResult(msgspec.Struct, frozen=True):
    """An entry in a user's list of verification results from migrations that administrators ran."""

    id: str
    place: str
    check: MoveCheck


def last_check(mover: Mover) -> MoveCheck | None:
    if mover.check is None:
        return None
    time, counts = utc_time(mover.check.time), mover.check.result
    if problem := shown_text(mover.check.problem):
        return MoveCheck(
            time=time,
            counts=counts,
            problem=problem,
            is_complete=False,
            headline=tr("Verification failed."),
            details=[],
        )
    if mover.check.is_outdated:
        headline = tr("The last verification is out of date, because more has been copied since.")
        return MoveCheck(
            time=time,
            counts=counts,
            problem="",
            is_complete=False,
            headline=headline,
            details=[],
            is_outdated=True,
        )
    return MoveCheck(
        time=time,
        counts=counts,
        problem="",
        is_complete=counts.is_complete,
        headline=counts.headline(),
        details=list(counts.details()),
    )


def summary(move: Move) -> MoveSummary:
    return MoveSummary(
        id=move.id,
        kind=move.kind,
        place=move.place,
        maker=name_of(move.maker),
        stage=move.stage,
        created=utc_time(move.created),
        ends=utc_time(move.ends),
    )


def needed_bytes(mover: Mover) -> int:
    if mover.copied is not None:
        return 0
    return sum(max(0, each.found_bytes - each.here_bytes) for each in mover.tallies.values())


def progress(move: Move, mover: Mover, free_bytes: int, *, is_at_old_server: bool) -> MoveProgress:
    state = _state(move, mover)
    due = mover.run_due(move)
    return MoveProgress(
        user=mover.name,
        is_group=mover.is_group,
        login=mover.login,
        state=state,
        part=_part([mover]),
        remaining_s=_remaining_s([mover], 1) if state == "copying" else None,
        counts=mover.tallies,
        left_out=mover.left_out,
        needed_bytes=needed_bytes(mover),
        lacking_bytes=max(0, needed_bytes(mover) - free_bytes),
        problem=shown_text(mover.problem) if state in ("paused", "failed") else "",
        copied=None if mover.copied is None else utc_time(mover.copied),
        next_run=utc_time(due) if due and not move.has_ended else None,
        gets_mail_at_old_server=is_at_old_server,
        check=last_check(mover),
        awaits_check=mover.awaits_check(move),
    )


def status(
    move: Move,
    movers: Sequence[Mover],
    people: list[MoveProgress],
    free_bytes: int | None,
    old_server: str,
) -> MoveStatus:
    is_copying = any(each.state == "copying" for each in people)
    found = MoveStatus(
        **msgspec.structs.asdict(summary(move)),
        people=people,
        part=_part(movers),
        remaining_s=_remaining_s(movers, move.at_once) if is_copying else None,
        needed_bytes=sum(each.needed_bytes for each in people),
        free_bytes=free_bytes,
        old_server=old_server,
        advice=[],
    )
    if found.incomplete:
        found.advice.append(_what_is_lacking(move, some_names(found.incomplete)))
    if not move.has_ended:
        if move.unused_columns:
            columns = some_names(move.unused_columns)
            found.advice.append(
                tr("These columns of the list are not used: {names}.", names=columns)
            )
        found.advice.extend((*_warnings(found), *_next_steps(move, found)))
    return found


def findings(move: Move, movers: Sequence[Mover], now: float) -> Iterable[Finding]:
    subject, url = tr("moving in"), "/admin/moves"
    stuck = [x for x in movers if x.problem and (not x.is_paused or x.failures >= _STUCK_FAILURES)]
    if stuck:
        text = tr(
            "the migration from {place} is stuck for {names}: {problem}",
            place=move.place,
            names=some_names([each.name for each in stuck]),
            problem=shown_text(stuck[0].problem),
        )
        advice = tr("fix the cause, and start the migration again")
        yield Finding(level="warn", subject=subject, text=text, advice=advice, key=move.id, url=url)
    if move.ends - now < _WARNING_S:
        text = tr("the migration from {place} will be canceled within a week", place=move.place)
        advice = tr("finish it, or start it again to extend it")
        yield Finding(
            level="warn", subject=subject, text=text, advice=advice, key=f"{move.id}-ends", url=url
        )


def some_names(names: Sequence[str]) -> str:
    shown = [each[:100] for each in names[:20]]
    if len(shown) < len(names):
        shown.append("…")
    return ", ".join(shown)


def _state(move: Move, mover: Mover) -> State:
    if move.has_ended and mover.problem:
        return "failed"
    if move.has_ended:
        return "stopped" if mover.copied is None else "copied"
    if mover.is_done(move):
        return "surveyed" if mover.copied is None else "copied"
    is_only_checked = mover.awaits_check(move) and mover.round >= move.round
    if mover.lane is not None and not is_only_checked:
        return "surveying" if move.stage == "survey" or mover.surveyed is None else "copying"
    if mover.round < move.round:
        return "waiting"
    return "paused" if mover.is_paused else "failed"


def _work(movers: Iterable[Mover]) -> tuple[int, int]:
    """Return the completed and the total work in bytes, with a fixed cost added for each item."""
    done = total = 0
    for mover in movers:
        for each in mover.tallies.values():
            whole = (each.found or 0) * _ITEM_BYTES + each.found_bytes
            begun = min(each.here + each.failed, each.found or 0) * _ITEM_BYTES + each.here_bytes
            done += min(begun, whole) if mover.copied is None else whole
            total += whole
    return done, total


def _part(movers: Sequence[Mover]) -> float:
    if movers and all(each.copied is not None for each in movers):
        return 1.0
    done, total = _work(movers)
    # Whoever is not counted yet is assumed to have as much as the others.
    counted = sum(each.surveyed is not None for each in movers)
    return min(0.99, done * counted / max(1, total * len(movers)))


def _remaining_s(movers: Sequence[Mover], lanes: int) -> int | None:
    done, total = _work(movers)
    spent_s = sum(each.copying_s for each in movers)
    if not (spent_s and 0 < done < total):
        return None
    # Lanes cannot share the work of one person.
    longest = max(whole - begun for begun, whole in (_work([each]) for each in movers))
    return round(max(longest, (total - done) / lanes) * spent_s / done)


def _what_is_lacking(move: Move, names: str) -> str:
    if move.is_own and move.has_ended:
        return tr("Keep the old account until you have saved what has not arrived.")
    if move.is_own:
        return tr("Review what has not arrived before you finish the migration.")
    if move.has_ended:
        return tr(
            "Not everything has arrived for {names}. Keep their old accounts until the rest is saved.",
            names=names,
        )
    return tr(
        "Not everything has arrived for {names}. Fix the causes and start the migration again "
        "before you finish it.",
        names=names,
    )


def _warnings(found: MoveStatus) -> Iterable[str]:
    if names := [each.user for each in found.people if each.lacking_bytes]:
        yield tr("These accounts need more space: {names}.", names=some_names(names))
    if found.free_bytes is not None and found.needed_bytes > found.free_bytes:
        yield tr(
            "The migration needs {needed}, but the disks have room for only about {free}.",
            needed=Size(found.needed_bytes),
            free=Size(found.free_bytes),
        )
    if any(each.state == "failed" for each in found.people):
        yield tr("Fix the cause of each failure, and try again.")


def _next_steps(move: Move, found: MoveStatus) -> Iterable[str]:
    is_copied = found.part == 1
    if move.stage == "survey":
        if not found.is_busy and any(each.state == "surveyed" for each in found.people):
            yield tr("Nothing has been copied yet. Check the numbers, and start the migration.")
    elif move.stage == "finishing":
        yield tr(
            "The migration ends when a final sync and verification have found everything. To "
            "end it without that, cancel it."
        )
    elif move.is_own or move.kind != "imap":
        if is_copied:
            yield tr(
                "New items are still being synced. Finish the migration when you no longer need that."
            )
    elif any(each.gets_mail_at_old_server for each in found.people):
        yield tr(
            "You can point the MX record to this cloud now. Mail is forwarded to the old "
            "server until you switch a person over, which you can do once their mail is copied."
        )
    elif is_copied and found.incomplete:
        yield tr(
            "When all the mail that you need is here, point the MX record to this cloud, and "
            "finish the migration three days after that."
        )
    elif is_copied:
        yield tr(
            "The mail is copied. Point the MX record to this cloud, and finish the migration "
            "three days after that. Until then, mail that arrives at the old server is synced."
        )
    else:
        yield tr("Change the MX record only when the mail is copied. Lower its TTL now.")
