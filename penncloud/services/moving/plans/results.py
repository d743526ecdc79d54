"""Notifies each person in a migration of their check result, and lists the items that have not arrived."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from attrs import frozen

from penncloud.platform.i18n import tr
from penncloud.services.base.notifications import (
    Kind,
    Notification,
    Settings,
    Source,
    SourceNotifications,
)
from penncloud.services.base.records import Columns, Row, Span
from penncloud.services.common import Common
from penncloud.services.formats.check_results import CheckResult
from penncloud.services.identity.accounts import find_identity
from penncloud.services.moving.plans.reports import AbsentItem, LeftOutItem
from penncloud.services.moving.plans.rows import (
    ABSENCES,
    LIST_ROW,
    MIGRATIONS,
    OMISSIONS,
    PEOPLE,
    PROGRESS_ROWS,
    PersonState,
    StoredMigration,
    shown_text,
    storable,
)

RESULT: Final = Kind("move_result", tr("Migration result"))


async def announce(
    common: Common, migration: StoredMigration, person: PersonState, result: CheckResult
) -> None:
    """Notify a user of their check result. Repeating this has no effect unless the verdict changes."""
    if person.is_group:
        return
    verdict = "open" if result.needs_attempt else "done"
    prefix = f"moving/{migration.id}/"
    key = prefix + verdict
    await common.notifications.clear(person.name, prefix, lambda each: each != key)
    title = tr("Your migration from {place} has been verified", place=shown_place(migration))
    url = f"/account/moves/{migration.id}/result"
    await common.notifications.add(
        person.name, Notification(key, RESULT.name, title, result.headline(), url)
    )


def shown_place(migration: StoredMigration) -> str:
    """Return the name of a migration's source for display: the old server, or the type of the export.

    An export's path is not shown, because it is in another user's files.
    """
    exports = {"takeout": "Google Takeout", "pst": "Outlook"}
    server = migration.place.removesuffix(":993").removeprefix("https://")
    return exports.get(migration.kind, server)


async def find_person(
    common: Common, migration_id: str, user: str
) -> tuple[StoredMigration, PersonState] | None:
    """Return a migration and this user's record in it, ignoring an earlier user with the same name."""
    migration = await LIST_ROW.open(common.table).get(MIGRATIONS[storable(migration_id)[:50]])
    if migration is None:
        return None
    person = await PROGRESS_ROWS.open(common.table, migration.id).get(PEOPLE[user])
    if person and person.identity == await find_identity(common.table, user):
        return migration, person
    return None


async def absent_items(row: Row, user: str, after: str, limit: int) -> list[AbsentItem]:
    """Return a page of the items that the last checks reported for one person or all, after an id."""
    items = []
    for each in await row.take(_span(ABSENCES, user, after), limit):
        item = each.value
        texts = shown_text(item.position), shown_text(item.cause)
        items.append(AbsentItem("/".join(each.key), each.key[0], item.kind, *texts, item.verdict))
    return items


async def left_out_items(row: Row, user: str, after: str, limit: int) -> list[LeftOutItem]:
    """Return a page of the items that copying skipped or changed, like `absent_items`."""
    items = []
    for each in await row.take(_span(OMISSIONS, user, after), limit):
        item = each.value
        texts = shown_text(item.position), shown_text(item.cause)
        items.append(LeftOutItem("/".join(each.key), each.key[0], item.kind, *texts, item.outcome))
    return items


def _span[V](
    columns: Columns[tuple[str, str], V], user: str, after: str
) -> Span[tuple[str, str], V]:
    span = columns.starting_with(f"{user}/" if user else "")
    name, _, key = after.partition("/")
    return span.after((name, key) if after else None)


@frozen
class ResultNotifications(Source):
    name = "moving"
    kinds = (RESULT,)

    _common: Common

    async def current(
        self, user: str, stored: Sequence[Notification], settings: Settings
    ) -> SourceNotifications:
        """Return the stored notifications whose migration reports still exist."""
        current = [x for x in stored if await find_person(self._common, x.key.split("/")[1], user)]
        return SourceNotifications(current, len(current))
