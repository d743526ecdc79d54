"""Tells the owner of a migration what to do next, and warns administrators if it is stuck."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import partial
from typing import Final

from penncloud.platform.i18n import Listed, Size, account_name, tr
from penncloud.services.base.findings import Finding
from penncloud.services.moving.plans.reports import MigrationStatus
from penncloud.services.moving.plans.rows import PersonState, StoredMigration, shown_text

# After this many failures, the backoffs add up to an hour.
_STUCK_FAILURES: Final = 8
_WARNING_S: Final = 7 * 86400


def advice_for(migration: StoredMigration, status: MigrationStatus) -> Iterator[str]:
    """Yield the sentences for `MigrationStatus.advice`: first the problems, then the next step."""
    if status.incomplete:
        yield _advice_on_missing_items(migration, some_names(status.incomplete))
    if migration.has_ended:
        return
    if migration.unused_columns:
        columns = some_names(migration.unused_columns)
        yield tr("These columns of the list are not used: {names}.", names=columns)
    if names := [each.user for each in status.people if each.lacking_bytes]:
        yield tr("These accounts need more space: {names}.", names=some_names(names))
    if status.free_bytes is not None and status.needed_bytes > status.free_bytes:
        yield tr(
            "The migration needs {needed}, but the disks have room for only about {free}.",
            needed=Size(status.needed_bytes),
            free=Size(status.free_bytes),
        )
    if any(each.state == "failed" for each in status.people):
        yield tr("Fix the cause of each failure, and try again.")
    yield from _next_step(migration, status)


def _advice_on_missing_items(migration: StoredMigration, names: str) -> str:
    if migration.is_own and migration.has_ended:
        return tr("Keep the old account until you have saved what has not arrived.")
    if migration.is_own:
        return tr("Review what has not arrived before you finish the migration.")
    if migration.has_ended:
        return tr(
            "Not everything has arrived for {names}. Keep their old accounts until the rest is saved.",
            names=names,
        )
    return tr(
        "Not everything has arrived for {names}. Fix the causes and start the migration again "
        "before you finish it.",
        names=names,
    )


def _next_step(migration: StoredMigration, status: MigrationStatus) -> Iterator[str]:
    if migration.stage == "survey":
        if not status.is_busy and any(each.state == "surveyed" for each in status.people):
            yield tr("Nothing has been copied yet. Check the numbers, and start the migration.")
    elif migration.stage == "finishing":
        yield tr(
            "The migration ends when a final sync and verification have found everything. To "
            "end it without that, cancel it."
        )
    elif migration.kind == "imap" and not migration.is_own:
        yield _advice_on_mx_record(status)
    elif status.part == 1:
        yield tr(
            "New items are still being synced. Finish the migration when you no longer need that."
        )


def _advice_on_mx_record(status: MigrationStatus) -> str:
    if any(each.gets_mail_at_old_server for each in status.people):
        return tr(
            "You can point the MX record to this cloud now. Mail is forwarded to the old "
            "server until you switch a person over, which you can do once their mail is copied."
        )
    if status.part < 1:
        return tr("Change the MX record only when the mail is copied. Lower its TTL now.")
    if status.incomplete:
        return tr(
            "When all the mail that you need is here, point the MX record to this cloud, and "
            "finish the migration three days after that."
        )
    return tr(
        "The mail is copied. Point the MX record to this cloud, and finish the migration "
        "three days after that. Until then, mail that arrives at the old server is synced."
    )


def findings(
    migration: StoredMigration, people: Sequence[PersonState], now: float
) -> Iterator[Finding]:
    """Yield the health warnings for a migration that is stuck, or that expires within a week."""
    warning = partial(Finding, level="warn", subject=tr("moving in"), url="/admin/moves")
    if stuck := [each for each in people if _is_stuck(each)]:
        text = tr(
            "the migration from {place} is stuck for {names}: {problem}",
            place=migration.place,
            names=some_names([each.name for each in stuck]),
            problem=shown_text(stuck[0].problem),
        )
        advice = tr("fix the cause, and start the migration again")
        yield warning(text=text, advice=advice, key=migration.id)
    if migration.ends - now < _WARNING_S:
        text = tr(
            "the migration from {place} will be canceled within a week", place=migration.place
        )
        advice = tr("finish it, or start it again to extend it")
        yield warning(text=text, advice=advice, key=f"{migration.id}-ends")


def _is_stuck(person: PersonState) -> bool:
    may_recover = person.is_paused and person.failures < _STUCK_FAILURES
    return bool(person.problem) and not may_recover


def some_names(names: Sequence[str]) -> str:
    """Return the first 20 names for a message, with an ellipsis if there are more."""
    shown: list[str] = [account_name(each[:100]) for each in names[:20]]
    if len(shown) < len(names):
        shown.append("…")
    return Listed.of(shown, ", ")
