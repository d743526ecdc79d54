"""Handles deleted users' and groups' names that servers of earlier releases have released or reused.

A *tag* tells a name's new owner from its earlier owners (see `Identity`). Servers of 0.5 and earlier record
the release of a name only in the audit log. They also create owners without their tag, and drop the tag when
they change an owner. Servers of 0.3 give a name to a new owner although a deletion reserves it.
"""

from __future__ import annotations

from functools import partial
from typing import Final, TypeVar

from msgspec.structs import replace

from penncloud.services.base.audit.entries import ACTIONS_ROW, ENTRIES
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.jobs.migrator import all_owners
from penncloud.services.base.records import TEXT
from penncloud.services.common import Common
from penncloud.services.identity.accounts import ACCOUNT, Account, is_valid_name
from penncloud.services.identity.groups import find_group
from penncloud.services.identity.rows import (
    DELETION_ROW,
    DELETIONS,
    GROUP_ROW,
    GROUPS,
    TAGS,
    USER_ROWS,
    Deletion,
    Group,
    group_version,
    next_owners,
)
from penncloud.services.migrations.failures import convert_each

_READ: Final = DELETION_ROW.column(
    "audit-read", TEXT, "how far the audit log has been searched for released names"
)
_RELEASING: Final = ("release name", "delete group")
_Owner = TypeVar("_Owner", Account, Group)


async def tag_released_names(common: Common) -> None:
    row = DELETION_ROW.open(common.table)
    async for page in ACTIONS_ROW.open(common.table).pages(ENTRIES.after(await row.get(_READ))):
        for entry in page.values():
            if entry.action in _RELEASING and is_valid_name(entry.target):
                await _tag_if_free(common, entry.target)
        if page:
            await row.put(_READ, page[-1].key)
    if await row.has_any(TAGS):  # Its keys are only digests of the names.
        names = [each async for each in all_owners(partial(next_owners, common.table))]
        await convert_each(names, partial(_tag_owner, common))


async def _tag_if_free(common: Common, name: str) -> None:
    """Give a freed name a random tag that tells its next owner from the last, unless it is in use again.

    Its new owner has then already been stored without a tag.
    """
    if not await common.accounts.exists(name) and not await group_version(common.table, name):
        tag = common.environment.entropy(4).hex()
        await DELETION_ROW.open(common.table).put(TAGS[name], tag)


async def _tag_owner(common: Common, name: str) -> None:
    tag = await DELETION_ROW.open(common.table).get(TAGS[name], "")
    if not tag:
        return

    def tagged(owner: _Owner | None) -> _Owner | None:
        return owner if owner is None or owner.tag else replace(owner, tag=tag)

    await USER_ROWS.open(common.table, name).update(ACCOUNT, tagged)
    await GROUP_ROW.open(common.table).update(GROUPS[name], tagged)
    await common.people.follow(name)


async def end_overtaken_deletions(common: Common) -> None:
    """Remove the deletions whose names have new owners, whose data they would erase."""
    names = await DELETION_ROW.open(common.table).keys(DELETIONS)
    await convert_each(names, partial(_end_if_overtaken, common))


@retry_on_conflict
async def _end_if_overtaken(common: Common, name: str) -> None:
    row = DELETION_ROW.open(common.table)
    slot = await row.read(DELETIONS[name])
    if slot.value is not None and await _has_new_owner(common, slot.value):
        await row.mutate(slot.replace(None))


async def _has_new_owner(common: Common, deletion: Deletion) -> bool:
    account = await common.accounts.get(deletion.name)
    if account is not None:
        is_new = account.created != deletion.account_created or deletion.finished is not None
        return is_new and not account.is_leaving
    is_old_group = deletion.is_group and deletion.finished is None
    return not is_old_group and await find_group(common.table, deletion.name) is not None
