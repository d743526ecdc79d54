"""Moves the folder of a channel or event to another member when its owner has left.

An owner reads all files of the own tree. So the grant to an audience counts only while the owner belongs to
that audience (see `Grants`): from the moment of leaving, nobody else writes into the folder. A job then moves
the folder to a member, and records the new addresses for the links in messages and events.

The copy is shared before the original is deleted. A crash can leave a second copy, but loses nothing.
"""

from __future__ import annotations

from collections.abc import AsyncGenerator
from contextlib import aclosing
from typing import Final

from attrs import evolve, frozen
from msgspec.structs import replace

from penncloud.platform.scheduling.awaiting import next_or_none
from penncloud.platform.scheduling.long_work import paced
from penncloud.services.base.jobs.queue import JobKind
from penncloud.services.base.rights import Manage
from penncloud.services.files.documents.pasted_pictures import PastedPictures
from penncloud.services.files.documents.service import Documents
from penncloud.services.files.history.past import with_owner
from penncloud.services.files.history.trash import Trash, all_trashed
from penncloud.services.files.history.versions import add_version
from penncloud.services.files.home.home import Home
from penncloud.services.files.home.trees import Trees
from penncloud.services.files.shares.shares import unmount
from penncloud.services.files.tree.audience_index import (
    AUDIENCE_INDEX,
    FOLDERS,
    add_folder,
    find_moved,
    record_moves,
)
from penncloud.services.files.tree.cells import TREE
from penncloud.services.files.tree.entries import (
    ROOT,
    Entry,
    FilesError,
    Item,
    NameTaken,
    if_exists,
)
from penncloud.services.files.tree.rows import FILES
from penncloud.services.files.tree.tree import Storage, Tree
from penncloud.services.files.writing.copying import Copier
from penncloud.services.files.writing.document_moves import DocumentMoves
from penncloud.services.files.writing.editing import Editor
from penncloud.services.identity.accounts import find_account
from penncloud.services.identity.audiences import AUDIENCE
from penncloud.services.identity.grants import CannotGrant, Grant
from penncloud.services.identity.quotas import Quotas
from penncloud.services.identity.rows import is_guest

PASSING_ON: Final = JobKind(
    "files-shared-documents",
    "Moves the documents of channels and events to a member when their owner has left.",
    delay_s=10.0,
    is_per_owner=True,
    is_standing=True,
)
# This many members are tried, because some may have no space.
_MAX_SUCCESSORS: Final = 20


class _NoQuotas(Quotas):
    """Lets a copy exceed the quota, because members must not lose their documents for lack of space."""

    async def quota(self, owner: str) -> int:
        return 0


@frozen
class AudienceFolders:
    """Keeps the folders of channels and events with their members. Every method raises Unavailable."""

    _trees: Trees

    async def run(self, owner: str) -> None:
        """Run `PASSING_ON` for an owner. Without one, request it for those who need it.

        A frontend does the latter at its start, because earlier releases have moved no folders.
        """
        if owner:
            await self.pass_on(owner)
            return
        index = await AUDIENCE_INDEX.open(self._trees.table).values(FOLDERS)
        owners = sorted({name for folders in index for name, _ in folders})
        async for each in paced(self._trees.environment, owners):
            await self.request_run(each)

    async def request_run(self, owner: str, prefix: str = "") -> None:
        """Schedule the job if an owner has left an audience whose name starts with `prefix`."""
        for grant in await self._abandoned(owner, prefix):
            async with aclosing(self._successors(grant)) as successors:
                if await next_or_none(successors):
                    await self._trees.storage.common.jobs.schedule(PASSING_ON, owner)
                    return

    async def pass_on(self, owner: str) -> None:
        """Move the folders of the audiences that an owner has left. One without members stays.

        Raises CannotGrant or FilesError, after it has tried all folders.
        """
        failures = []
        for grant in await self._abandoned(owner):
            try:
                await self._pass_on(grant)
            except (CannotGrant, FilesError) as error:
                failures.append(error)
        if failures:
            raise failures[0]

    async def _abandoned(self, owner: str, prefix: str = "") -> list[Grant]:
        """Return an owner's grants to the audiences that the owner has left, or is leaving by deletion."""
        grants = self._trees.grants
        given = await grants.given_as_stored(FILES, owner)
        given = [each for each in given if each.audience and each.audience.startswith(prefix)]
        account = await find_account(self._trees.table, owner) if given else None
        if account and account.is_leaving:
            return given
        return [x for x in given if not await grants.audiences.includes(x.audience, owner)]

    async def _successors(self, grant: Grant) -> AsyncGenerator[str, None]:
        audiences, count = self._trees.grants.audiences, 0
        for user in await audiences.members(grant.audience):
            if user == grant.owner or is_guest(user):
                continue
            account = await find_account(self._trees.table, user)
            if account and not account.disabled and await audiences.includes(grant.audience, user):
                yield user
                count += 1
                if count == _MAX_SUCCESSORS:
                    return

    async def _pass_on(self, grant: Grant) -> None:
        source = self._trees.as_owner(grant.owner)
        if await source.row.get(TREE) == "closed":  # All files are going to a new owner.
            return
        found = await if_exists(source.find_id(grant.item))
        if found is None:
            if await find_moved(self._trees.table, grant.item):
                await self._erase_original(grant)
            return
        folder = found[1]
        if successor := await self._choose_successor(grant, await source.with_size(folder)):
            target: Tree[Manage] = Tree(self._storage_without_quotas(), successor, grant.owner)
            copier = Copier(source, target, is_move=True)
            copy = await self._share_copy(copier, folder, grant)
            await self._replace_original(copier, folder, copy, grant)

    async def _choose_successor(self, grant: Grant, folder: Entry) -> str:
        """Return the first member who has space for a folder, or else the first member."""
        users = [each async for each in self._successors(grant)]
        for user in users:
            if (await self._trees.storage.quotas.room(user)).can_store(folder.size):
                return user
        return users[0] if users else ""

    def _storage_without_quotas(self) -> Storage:
        storage = self._trees.storage
        common = storage.common
        return evolve(storage, quotas=_NoQuotas(storage.table, common.features, common.settings))

    async def _share_copy(self, copier: Copier, folder: Entry, grant: Grant) -> Entry:
        """Copy a folder with its versions, and share the copy. Raises CannotGrant, FilesError."""
        target = copier.target
        await unmount(target, folder.id)
        name = await target.distinct_name(ROOT, folder.name, "folder")
        try:
            copy = await copier.copy(Item(folder.folder, folder.name), ROOT, name, overwrite=False)
            await _copy_versions(copier)
            await self._trees.grants.give_to_audience(
                FILES, target.user, copy.id, grant.audience, grant.terms.label
            )
        except NameTaken:
            raise  # Somebody else has created that folder meanwhile, so it must stay.
        except (CannotGrant, FilesError):
            if await target.find(ROOT, name):
                await Home(self._trees, target.user).delete_forever(Item(ROOT, name))
            raise
        await add_folder(self._trees.table, grant.audience, (target.user, copy.id))
        return copy

    async def _replace_original(
        self, copier: Copier, folder: Entry, copy: Entry, grant: Grant
    ) -> None:
        owner, successor = grant.owner, copier.target.user
        new_ids = {old: new.id for old, new in copier.moved.items() if new}
        await record_moves(self._trees.table, successor, new_ids | {folder.id: copy.id})
        source = self._trees.as_owner(owner)
        documents = DocumentMoves(source, copier)
        try:
            item = await documents.begin(Item(folder.folder, folder.name))
            (await Editor(source).delete([item])).single()
        finally:
            await documents.end()
        await PastedPictures(Documents(self._trees)).bring_along(copier)
        await self._erase_original(grant)

    async def _erase_original(self, grant: Grant) -> None:
        """Remove a moved folder from its former owner's trash. The grant goes last, for a repetition."""
        source = self._trees.as_owner(grant.owner)
        ids = [each.id async for each in all_trashed(source) if each.entry.id == grant.item]
        await Trash(source).delete_forever(ids)
        await self._trees.shares(grant.owner).unshare(grant.item, AUDIENCE)


async def _copy_versions(copier: Copier) -> None:
    """Copy the versions of the moved files with their moments, so that the same people see them."""
    source = copier.source
    for original_id, copy in copier.moved.items():
        _, original = await source.find_id(original_id)
        for version in await source.versions(original):
            moment = await with_owner(source, version.moment_in(original_id))
            if copy:
                await add_version(copier.target, copy.id, replace(version, moment=moment))
