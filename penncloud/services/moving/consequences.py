"""Previews the effects of an action on the migrations in progress."""

from __future__ import annotations

from collections.abc import AsyncIterator

from penncloud.platform.i18n import account_name, tr
from penncloud.services.base.consequences import Action, Consequence
from penncloud.services.base.records import name_of
from penncloud.services.moving.plans.rows import LIST_ROW, MIGRATIONS, PEOPLE, PROGRESS_ROWS
from penncloud.store.table import Table


async def migration_consequences(table: Table, action: Action) -> AsyncIterator[Consequence]:
    if action.verb == "remove":
        return
    name = action.name
    for migration in await LIST_ROW.open(table).values(MIGRATIONS):
        if migration.has_ended:
            continue
        if name_of(migration.maker) == name:
            text = tr("A migration that {user} started is canceled.", user=account_name(name))
            yield Consequence("loss", "migration", migration.id, text)
        elif await PROGRESS_ROWS.open(table, migration.id).read(PEOPLE[name]):
            text = tr(
                "A migration in progress stops copying the data of {name}.", name=account_name(name)
            )
            yield Consequence("loss", "migration", migration.id, text)
