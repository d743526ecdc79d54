"""Notifications about confirmed spreadsheet edits that could not be saved to the file.

Their keys are `files/edits/DOCUMENT/POSITION`.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final
from urllib.parse import urlencode

from msgspec.structs import replace

from penncloud.platform.i18n import tr
from penncloud.services.base.concurrency import gather_limited
from penncloud.services.base.notifications import Kind, Notification, shortened
from penncloud.services.base.records import Identity, name_of
from penncloud.services.base.rights import Read
from penncloud.services.files.documents.access import User, open_by_id
from penncloud.services.files.home.addresses import Address
from penncloud.services.files.home.trees import Trees
from penncloud.services.files.tree.document_marks import SheetMark
from penncloud.services.files.tree.entries import Entry, FilesError
from penncloud.services.files.tree.tree import Tree
from penncloud.services.identity.accounts import find_account
from penncloud.services.identity.groups import find_group

UNSAVED: Final = Kind("unsaved_edits", tr("Changes that an editor could not save"))
_AT_ONCE: Final = 8


async def notify_of_unsaved(
    tree: Tree[Read], file: Entry, document_id: str, mark: SheetMark, authors: Iterable[Identity]
) -> None:
    """Notify each author once, and also the owner, because visitors get no notifications."""
    common, url = tree.storage.common, ""
    title = tr("A change to a spreadsheet could not be saved")
    if mark.is_version:
        title = tr("A spreadsheet was replaced. Its last changes are in a previous version")
    elif mark.list_name and (listed := await tree.find(file.folder, mark.list_name)):
        title = tr("Changes to a spreadsheet could not be saved. Their values are in a list")
        url = Address(tree.user, listed.id).url
    key = f"files/edits/{document_id}/{mark.position}"
    team = await find_group(common.table, tree.user)
    owners, writers = team.managers if team else [tree.user], set(authors)

    async def notify(name: str) -> None:
        account = await find_account(common.table, name)
        if account and (name in owners or account.identity in writers):
            await common.notifications.add(name, Notification(key, UNSAVED.name, title, "", url))

    await gather_limited(_AT_ONCE, map(notify, sorted({*owners, *map(name_of, writers)} - {""})))


async def current_unsaved(
    trees: Trees, user: str, stored: Sequence[Notification]
) -> list[Notification]:
    """Return the notifications of unsaved edits whose file the user can still read.

    Those without a list of the lost values link to the file's versions.
    """

    async def if_readable(each: Notification) -> Notification | None:
        try:
            file = (await open_by_id(trees, User(user), each.key.split("/")[2])).file
        except FilesError:
            return None
        versions = "/file/details?" + urlencode({"folder": file.folder, "name": file.name})
        return shortened(replace(each, text=file.name, url=each.url or versions))

    return list(filter(None, await gather_limited(_AT_ONCE, map(if_readable, stored))))
