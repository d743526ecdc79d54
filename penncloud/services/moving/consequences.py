"""Previews the effects of an action on the migrations in progress."""

from __future__ import annotations

from collections.abc import AsyncIterator

from penncloud.platform.i18n import tr
from penncloud.services.base.consequences import Action, Consequence
from penncloud.services.base.records import name_of
from penncloud.services.moving.plans.rows import MOVE_ROWS, MOVERS, MOVES, MOVES_ROW
from penncloud.store.table import Table


async def move_consequences(table: Table, action: Action) -> AsyncIterator[Consequence]:
    if action.verb == "remove":
        return
    name = action.name
    for move in await MOVES_ROW.open(table).values(MOVES):
        if move.has_ended:
            continue
        if name_of(move.maker) == name:
            text = tr("A migration that {user} started is canceled.", user=name)
            yield Consequence("loss", "migration", move.id, text)
        elif await MOVE_ROWS.open(table, move.id).read(MOVERS[name]):
            text = tr("A migration in progress stops copying the data of {name}.", name=name)
            yield Consequence("loss", "migration", move.id, text)
