"""Repairs what release 0.8 and earlier ones did when an owner left.

They transferred files into a team folder even if it had a link. Such a link is made to expire, so that the
members can move the files away and then extend it.

They also left the former owner's own links working. These are paused, as a transfer does now. And they did
not pass on the folders of a channel or event that their owner had left.

The jobs run whenever a frontend starts, which includes the last frontend of an upgrade.
"""

from __future__ import annotations

import math
from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace

from penncloud.platform.i18n import tr
from penncloud.platform.scheduling.long_work import paced
from penncloud.services.base.jobs.queue import JobKind
from penncloud.services.base.records import MARK
from penncloud.services.files.audience_folders import AudienceFolders
from penncloud.services.files.home.trees import Trees
from penncloud.services.files.lifecycle.inheritance import received_folders
from penncloud.services.files.shares.links import LINKS, Link
from penncloud.services.files.tree.audience_index import AUDIENCE_INDEX, FOLDERS
from penncloud.services.files.tree.entries import Entry, team_folder_id
from penncloud.services.files.tree.lookups import Locator
from penncloud.services.files.tree.rows import FILE_ROWS
from penncloud.services.identity.given_access import PAUSED_PAGE
from penncloud.services.identity.rows import read_all_groups

EARLIER_TRANSFERS: Final = JobKind(
    "earlier-transfers",
    "Ends or pauses the links that show files which an earlier version has transferred.",
    delay_s=0.0,
    is_standing=True,
)
ABANDONED_FOLDERS: Final = JobKind(
    "abandoned-folders",
    "Finds the folders of channels and events whose owners have left under an earlier version.",
    delay_s=10.0,
    is_standing=True,
)
_CHECKED: Final = FILE_ROWS.columns(
    "checked-transfer/ID", MARK, "no link is older than this folder of transferred files"
)


async def pass_on_abandoned_folders(trees: Trees, _key: str) -> None:
    index = await AUDIENCE_INDEX.open(trees.table).values(FOLDERS)
    owners = sorted({name for folders in index for name, _ in folders})
    async for owner in paced(trees.environment, owners):
        await AudienceFolders(trees).request_run(owner)


async def end_exposing_links(trees: Trees, _key: str) -> None:
    async for group in paced(trees.environment, await read_all_groups(trees.table)):
        await _check_owner(trees, group.name, group.managers or group.members)
    users = [each async for each in trees.storage.common.accounts.names()]
    async for user in paced(trees.environment, users):
        await _check_owner(trees, user, [user])


async def _check_owner(trees: Trees, owner: str, notified: Sequence[str]) -> None:
    tree = trees.as_owner(owner)
    for folder in await received_folders(tree):
        if await tree.row.get(_CHECKED[folder.id]):
            continue
        await _end_links_before(trees, owner, folder.created or math.inf)
        if links := await _transferred_links(trees, owner, folder):
            await _announce_pause(trees, folder, notified)
            for link in links:
                await tree.writable_row().update(
                    LINKS[link.token], lambda old: old and replace(old, is_paused=True)
                )
        await tree.writable_row().mark(_CHECKED[folder.id])


async def _transferred_links(trees: Trees, owner: str, folder: Entry) -> list[Link]:
    """Return the working links that have come with a folder of transferred files."""
    transferred, now = folder.created or math.inf, trees.environment.now()
    links = [
        link
        for link in await trees.shares(owner).links()
        if max(link.created, link.widened) < transferred
        and not link.is_paused
        and not link.has_expired(now)
    ]
    found = await Locator(trees.tree(owner)).entries({link.entry_id for link in links})
    inside = {entry.id for parent, entry in found if folder.id in (*parent.ids, entry.id)}
    return [link for link in links if link.entry_id in inside]


async def _announce_pause(trees: Trees, folder: Entry, users: Sequence[str]) -> None:
    title = tr("Public links in “{name}” were paused.", name=folder.name)
    text = tr("The former owner of these files knows their URLs. Open this to resume them.")
    for user in users:
        await trees.storage.common.credential_issuer.announce(
            user, title, PAUSED_PAGE, text, tells_outside=False
        )


async def _end_links_before(trees: Trees, group: str, transferred: float) -> None:
    shares, now = trees.shares(group), trees.environment.now()
    for link in await shares.links():
        shows_all = link.entry_id == team_folder_id(group) and not link.can_upload
        is_older = max(link.created, link.widened) < transferred
        if shows_all and is_older and not link.has_expired(now):
            await shares.change_link(replace(link, expires=now))
            target = f"team folder of {group}, which has transferred files"
            await trees.storage.common.audit.record("(upgrade)", "end link", target)
