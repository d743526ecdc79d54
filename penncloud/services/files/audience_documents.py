"""Creates the documents of channels and events, in a folder shared with their members or attendees.

A new folder is created and shared before it is entered in the index. Of two simultaneous requests, only one
can enter its folder, and the other deletes its own. A crash in between leaves an empty folder.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from contextlib import suppress
from functools import partial
from typing import Final

from attrs import frozen

from penncloud.platform.i18n import message_of, tr, translate
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.rights import Edit, Manage, Right
from penncloud.services.cooperation import (
    DOCUMENT_PATH,
    CannotCreateDocument,
    Document,
    DocumentFolder,
    SharedDocuments,
)
from penncloud.services.files.audience_folders import AudienceFolders
from penncloud.services.files.home.addresses import Address, parse_address
from penncloud.services.files.home.home import Home
from penncloud.services.files.home.trees import Trees
from penncloud.services.files.tree.audience_index import AUDIENCE_INDEX, FOLDERS, find_moved
from penncloud.services.files.tree.entries import (
    ROOT,
    Entry,
    FilesError,
    Item,
    NameTaken,
    if_exists,
    team_folder_id,
)
from penncloud.services.files.tree.rows import FILES
from penncloud.services.files.tree.tree import Tree
from penncloud.services.files.writing.editing import Editor
from penncloud.services.files.writing.uploads import Uploads
from penncloud.services.identity.accounts import find_account
from penncloud.services.identity.audiences import AUDIENCE
from penncloud.services.identity.grants import CannotGrant
from penncloud.store.table import Conflict, StorageFailed, Unavailable

_MAX_TITLE_BYTES: Final = 200
_INVISIBLE: Final = re.compile(r"[\s\x00-\x1f\x7f-\x9f\u202a-\u202e\u2066-\u2069]+")
# Sync clients on Windows cannot store these.
_RESERVED: Final = re.compile(r'[/\\:*?"<>|]')
_NAME_ATTEMPTS: Final = 8


@frozen
class AudienceDocuments(SharedDocuments):
    _trees: Trees

    async def create(
        self, user: str, folder: DocumentFolder, title: str, token: str = ""
    ) -> Document:
        name = _file_name(re.sub(r"(?i)\.md\s*$", "", title)) + ".md"
        try:
            owner, folder_id = await self._folder(user, folder)
            uploads = Uploads(self._trees.as_owner(owner, user))
            try:
                file = await uploads.create_file(
                    folder_id, name, b"", upload_id=token, keep_both=bool(token)
                )
            except NameTaken as error:
                if token or error.entry.is_folder:
                    raise
                file = error.entry
        except (FilesError, CannotGrant) as error:
            raise CannotCreateDocument(message_of(error)) from error
        return self._document(owner, file)

    async def find(self, audience: str, urls: Iterable[str]) -> Document | None:
        renamed = self._trees.storage.common.renamed
        for url in urls:
            if (address := parse_address(url.partition(DOCUMENT_PATH)[2], renamed)) is None:
                continue
            if moved := await find_moved(self._trees.table, address.entry_id):
                address = Address(*moved)
            folders = await AUDIENCE_INDEX.open(self._trees.table).get(FOLDERS[audience], [])
            for owner, folder_id in folders:
                found = await if_exists(self._trees.tree(owner).find_id(address.entry_id))
                if (
                    found
                    and found[0].is_within(folder_id)
                    and await self._is_open(owner, folder_id)
                ):
                    return self._document(owner, found[1])
        return None

    @retry_on_conflict
    async def rename_audience(self, old: str, new: str) -> None:
        index = AUDIENCE_INDEX.open(self._trees.table)
        source, target = await index.read_many((FOLDERS[old], FOLDERS[new]))
        if source.value:
            for owner, folder_id in source.value:
                await self._trees.grants.rename_audience(FILES, owner, folder_id, old, new)
            folders = [*source.value, *(target.value or ())]
            await index.mutate([*source.replace(None), *target.replace(folders)])

    async def audience_changed(self, prefix: str) -> None:
        # The rights have ended already, so the caller's change must not fail.
        with suppress(Unavailable, StorageFailed):
            index = AUDIENCE_INDEX.open(self._trees.table)
            found = await index.values(FOLDERS.starting_with(prefix))
            for owner, folder_id in dict(x for folders in found for x in folders).items():
                await self._trees.grants.wake_watchers(FILES, owner, folder_id)
                await AudienceFolders(self._trees).request_run(owner, prefix)

    def _document(self, owner: str, file: Entry) -> Document:
        origin = self._trees.storage.common.http.lb_url.rstrip("/")
        path = DOCUMENT_PATH + Address(owner, file.id).id
        return Document(file.name, path, origin + path)

    @retry_on_conflict
    async def _folder(self, user: str, wanted: DocumentFolder) -> tuple[str, str]:
        """Return the owner and id of the folder for a new document, and create it if necessary."""
        grants, index = self._trees.grants, AUDIENCE_INDEX.open(self._trees.table)
        team = wanted.team, team_folder_id(wanted.team)
        if wanted.team and (await grants.access(FILES, *team, user)).inherent >= Right.EDIT:
            return team
        includes = partial(grants.audiences.includes, wanted.audience)
        slot = await index.read(FOLDERS[wanted.audience])
        for owner, folder_id in reversed(slot.value or ()):
            # An event has no audience until its first document is attached.
            has_left = not await includes(owner) and await includes(user)
            if not has_left and await self._is_open(owner, folder_id):
                return owner, folder_id
        tree = self._trees.as_owner(user)
        folder = await _create_folder(tree, await self._parent(tree, wanted), wanted.name)
        try:
            await grants.give_to_audience(FILES, user, folder.id, wanted.audience, wanted.label)
            await index.mutate(slot.replace([*(slot.value or ()), (user, folder.id)]))
        except CannotGrant, Conflict:
            await grants.revoke(FILES, user, folder.id, AUDIENCE)
            await Home(self._trees, user).delete_forever(Item(folder.folder, folder.name))
            raise
        return user, folder.id

    async def _is_open(self, owner: str, folder_id: str) -> bool:
        """Return whether a folder still exists, and its audience can use it."""
        account = await find_account(self._trees.table, owner)
        return (
            not (account and account.disabled)
            and any(x.audience for x in await self._trees.shares(owner).grants(folder_id))
            and await if_exists(self._trees.tree(owner).find_id(folder_id)) is not None
        )

    async def _parent(self, tree: Tree[Manage], wanted: DocumentFolder) -> str:
        """Create or find the folder `wanted.parent`. Return its id, or the root if it is not private."""
        if not wanted.parent:
            return ROOT
        try:
            return (await Editor(tree).create_folder(ROOT, wanted.parent)).id
        except NameTaken as error:
            parent, shared = error.entry, await self._trees.shares(tree.user).shared_ids()
            is_private = parent.is_folder and not parent.owner and parent.id not in shared
            return parent.id if is_private else ROOT


async def _create_folder(tree: Tree[Edit], parent_id: str, title: str) -> Entry:
    """Create a folder, with a number if its name is taken. An existing one can have private files."""

    async def attempt() -> Entry:
        name = await tree.distinct_name(parent_id, _file_name(title), "folder")
        return await Editor(tree).create_folder(parent_id, name)

    for _ in range(_NAME_ATTEMPTS - 1):
        with suppress(NameTaken):
            return await attempt()
    return await attempt()


def _file_name(title: str) -> str:
    """Turn any title, such as "Q1/Q2: plans", into a valid file name."""
    name = _RESERVED.sub("-", _INVISIBLE.sub(" ", title).replace(": ", " - "))
    return name.encode()[:_MAX_TITLE_BYTES].decode(errors="ignore").strip(" .") or translate(
        tr("Document")
    )
