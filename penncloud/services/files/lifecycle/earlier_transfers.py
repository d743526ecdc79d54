"""Ends the public links under which earlier releases have put the files of a deleted user or group.

They transferred files into a team folder even if it had a link. Such a link is made to expire, so that the
members can move the files away and then extend it. The job runs whenever a frontend starts, which includes
the last frontend of an upgrade.
"""

from __future__ import annotations

import math
from typing import Final

from msgspec.structs import replace

from penncloud.services.base.jobs.queue import JobKind
from penncloud.services.base.records import MARK
from penncloud.services.files.home.trees import Trees
from penncloud.services.files.lifecycle.inheritance import received_folders
from penncloud.services.files.tree.entries import team_folder_id
from penncloud.services.files.tree.rows import FILE_ROWS
from penncloud.services.identity.rows import read_all_groups

EARLIER_TRANSFERS: Final = JobKind(
    "earlier-transfers",
    "Ends the links of team folders into which an earlier version has transferred somebody's files.",
    delay_s=0.0,
    is_standing=True,
)
_CHECKED: Final = FILE_ROWS.columns(
    "checked-transfer/ID", MARK, "no link is older than this folder of transferred files"
)


async def end_exposing_links(trees: Trees, _key: str) -> None:
    for group in await read_all_groups(trees.table):
        tree = trees.as_owner(group.name)
        for folder in await received_folders(tree):
            if not await tree.row.get(_CHECKED[folder.id]):
                await _end_links_before(trees, group.name, folder.created or math.inf)
                await tree.writable_row().mark(_CHECKED[folder.id])


async def _end_links_before(trees: Trees, group: str, transferred: float) -> None:
    shares, now = trees.shares(group), trees.environment.now()
    for link in await shares.links():
        shows_all = link.entry_id == team_folder_id(group) and not link.can_upload
        if shows_all and link.created < transferred and not link.has_expired(now):
            await shares.change_link(replace(link, expires=now))
            target = f"team folder of {group}, which has transferred files"
            await trees.storage.common.audit.record("(upgrade)", "end link", target)
