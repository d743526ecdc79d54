"""Ends the access to calendars that releases 0.4 and 0.5 gave by mistake.

Release 0.4 let the managers of a group share its calendars with themselves, and stored no makers. So such a
grant counts as made by its grantee. It also made a calendar of birthdays for a group that inherited contacts,
although the members cannot open these.
"""

from __future__ import annotations

from contextlib import suppress
from functools import partial

from msgspec.structs import replace

from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.records import UNKNOWN
from penncloud.services.base.trash import NotInTrash
from penncloud.services.calendars.calendars import FEATURE, Calendars
from penncloud.services.calendars.kept_shares import kept_shares, notes_of
from penncloud.services.collections.cells import TRASH
from penncloud.services.collections.collections import NoSuchCollection
from penncloud.services.collections.store import Collections
from penncloud.services.collections.trash import HOME, Trashed
from penncloud.services.identity.accounts import find_identity
from penncloud.services.identity.grants import GIVEN_GRANTS, GRANT_ROWS, Grant
from penncloud.services.identity.rows import read_group
from penncloud.services.migrations.failures import convert_each
from penncloud.services.migrations.identity_grants import (
    convert_grants,
    with_makers,
    with_tagged_makers,
)
from penncloud.store.table import Table


async def add_missing_makers(table: Table, owner: str) -> None:
    await convert_grants(
        GRANT_ROWS.open(table, owner),
        GIVEN_GRANTS.under(FEATURE),
        lambda key, grant: _with_manager_as_maker(table, owner, key[1], grant),
    )


async def _with_manager_as_maker(table: Table, owner: str, grantee: str, grant: Grant) -> Grant:
    if UNKNOWN not in grant.makers:
        return grant
    stored = (await read_group(table, owner)).value
    group = stored and (stored.before_lock or stored)
    if group is None or grantee not in (*group.managers, *group.former_managers):
        return grant
    return with_makers(grant, [await find_identity(table, grantee)])


async def convert_kept_shares(table: Table, collections: Collections, owner: str) -> None:
    """Complete the makers of the grants that return with a calendar from the trash."""
    deleted = [each async for page in collections.trash(owner).pages(HOME) for each in page]
    await convert_each(deleted, partial(_convert_kept, table, collections))


@retry_on_conflict
async def _convert_kept(table: Table, collections: Collections, listed: Trashed) -> None:
    owner = listed.owner
    try:
        trashed = await collections.trash(owner).get(listed.place, listed.stamp)
    except NotInTrash:
        return
    if (kept := kept_shares(trashed)) is None:
        return
    shares = []
    for share in kept.shares:
        grant = await with_tagged_makers(table, share.grant)
        grant = await _with_manager_as_maker(table, owner, grant.grantee, grant)
        shares.append(replace(share, grant=grant))
    converted = replace(kept, shares=tuple(shares))
    if converted != kept:
        label = replace(trashed.label, notes=trashed.label.notes | notes_of(converted))
        await collections.rows.open(table, owner).put_if_version(
            TRASH[trashed.place, trashed.stamp],
            trashed.version,
            replace(trashed.entry, label=label),
        )


async def delete_birthdays_of_group(table: Table, calendars: Calendars, owner: str) -> None:
    for view in await calendars.owned_by(owner):
        if view.has_birthdays and await read_group(table, owner):
            with suppress(NoSuchCollection):
                await calendars.delete(view)
