"""Moves the folder of a channel or event to another member when its owner has left.

An owner reads all files of the own tree. So the grant to an audience counts only while the owner belongs to
that audience (see `Grants`): from the moment of leaving, nobody else writes into the folder. A job then moves
the folder to a member, and records the new addresses for the links in messages and events.

The copy is shared before the original is deleted. After a failure, the next attempt completes the same copy.
"""

from __future__ import annotations

from collections.abc import AsyncGenerator
from contextlib import aclosing
from typing import Final

from attrs import evolve, frozen
from msgspec.structs import replace

from penncloud.platform.scheduling.awaiting import next_or_none
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.jobs.queue import JobKind
from penncloud.services.base.rights import Edit, Manage
from penncloud.services.files.documents.pasted_pictures import PastedPictures
from penncloud.services.files.documents.service import Documents
from penncloud.services.files.history.past import with_owner
from penncloud.services.files.history.trash import Trash, all_trashed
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
from penncloud.services.files.tree.document_marks import is_markdown
from penncloud.services.files.tree.entries import (
    ROOT,
    Entry,
    FilesError,
    Item,
    if_exists,
)
from penncloud.services.files.tree.rows import FILES
from penncloud.services.files.tree.tree import Tree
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
)
# This many members are tried, because some may have no space.
_MAX_SUCCESSORS: Final = 20
# Before a folder's id in `record_moves`, for a copy to which no address may lead yet.
_BEGUN: Final = "begun-"


class _NoQuotas(Quotas):
    """Lets a copy exceed the quota, because members must not lose their documents for lack of space."""

    async def quota(self, owner: str) -> int:
        return 0


@frozen
class AudienceFolders:
    """Keeps the folders of channels and events with their members. Every method raises Unavailable."""

    _trees: Trees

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
        given = await grants.given(FILES, owner)
        given = [each for each in given if each.audience and each.audience.startswith(prefix)]
        account = await find_account(self._trees.table, owner) if given else None
        if account and account.is_leaving:
            return given
        return [x for x in given if not await grants.audiences.includes(x.audience, owner)]

    async def _successors(self, grant: Grant) -> AsyncGenerator[str]:
        audiences, count = self._trees.grants.audiences, 0
        for user in await audiences.members(grant.audience):
            if await self._can_succeed(grant, user):
                yield user
                count += 1
                if count == _MAX_SUCCESSORS:
                    return

    async def _can_succeed(self, grant: Grant, user: str) -> bool:
        if user == grant.owner or is_guest(user):
            return False
        account = await find_account(self._trees.table, user)
        if account is None or account.disabled:
            return False
        return await self._trees.grants.audiences.includes(grant.audience, user)

    @retry_on_conflict
    async def _pass_on(self, grant: Grant) -> None:
        source = self._trees.as_owner(grant.owner)
        if await source.row.get(TREE) == "closed":  # All files are going to a new owner.
            return
        found = await if_exists(source.find_id(grant.item))
        if found is None:
            if await find_moved(self._trees.table, grant.item):
                await self._erase_original(grant)
            return
        folder = await source.with_size(found[1])
        if begun := await self._find_copy(grant) or await self._begin_copy(source, folder, grant):
            target, copy = begun
            copier = Copier(source, target, is_move=True)
            await _copy_missing(copier, folder, copy)
            await self._share(target, copy, grant)
            await self._replace_original(copier, folder, copy, grant)

    async def _find_copy(self, grant: Grant) -> tuple[Tree[Manage], Entry] | None:
        """Return the copy that an earlier attempt has begun, if its owner can still keep it."""
        begun = await find_moved(self._trees.table, _BEGUN + grant.item)
        if begun is None or not await self._can_succeed(grant, begun[0]):
            return None
        target = self._target(begun[0], grant)
        found = await if_exists(target.find_id(begun[1]))
        return (target, found[1]) if found else None

    async def _begin_copy(
        self, source: Tree[Manage], folder: Entry, grant: Grant
    ) -> tuple[Tree[Manage], Entry] | None:
        """Create an empty folder for the copy, or return None if no member is left."""
        successor = await self._choose_successor(grant, folder)
        if not successor:
            return None
        target = self._target(successor, grant)
        await unmount(target, folder.id)
        name = await target.distinct_name(ROOT, folder.name, "folder")
        copy = await Editor(target).create_folder(
            ROOT, name, created=folder.created, original=folder
        )
        await record_moves(self._trees.table, successor, {_BEGUN + folder.id: copy.id})
        return target, copy

    async def _choose_successor(self, grant: Grant, folder: Entry) -> str:
        """Return the first member who has space for a folder, or else the first member."""
        users = [each async for each in self._successors(grant)]
        for user in users:
            if (await self._trees.storage.quotas.room(user)).can_store(folder.size):
                return user
        return users[0] if users else ""

    def _target(self, successor: str, grant: Grant) -> Tree[Manage]:
        storage = self._trees.storage
        quotas = _NoQuotas(storage.table, storage.common.features, storage.common.settings)
        return Tree(evolve(storage, quotas=quotas), successor, grant.owner)

    async def _share(self, target: Tree[Manage], copy: Entry, grant: Grant) -> None:
        """Share the copy of a folder with its audience. Raises CannotGrant."""
        await self._trees.grants.give_to_audience(
            FILES, target.user, copy.id, grant.audience, grant.terms.label
        )
        listed = await AUDIENCE_INDEX.open(self._trees.table).get(FOLDERS[grant.audience])
        if (target.user, copy.id) not in (listed or ()):
            await add_folder(self._trees.table, grant.audience, (target.user, copy.id))

    async def _replace_original(
        self, copier: Copier, folder: Entry, copy: Entry, grant: Grant
    ) -> None:
        owner, successor = grant.owner, copier.target.user
        new_ids = {old: new for old, new in copier.moved.items() if new}
        await record_moves(self._trees.table, successor, new_ids | {folder.id: copy.id})
        source = self._trees.as_owner(owner)
        tree_version = await source.version()
        parent = await source.folder(folder.folder)
        await DocumentMoves(source, copier).delete_original(parent, folder, tree_version)
        await PastedPictures(Documents(self._trees)).bring_along(copier)
        await self._erase_original(grant)

    async def _erase_original(self, grant: Grant) -> None:
        """Remove a moved folder from its former owner's trash. The grant goes last, for a repetition."""
        source = self._trees.as_owner(grant.owner)
        ids = [each.id async for each in all_trashed(source) if each.entry.id == grant.item]
        await Trash(source).delete_forever(ids)
        await self._trees.shares(grant.owner).unshare(grant.item, AUDIENCE)


async def _copy_missing(copier: Copier, folder: Entry, copy: Entry) -> None:
    """Copy what the copy of a folder lacks, with the versions. What members have changed in it stays."""
    target = copier.target
    async for original in copier.source.children(folder.id):
        present = await _find_counterpart(target, original, copy)
        if present is None:
            name = await target.distinct_name(copy.id, original.name, original.kind)
            if original.is_folder:
                present = await Editor(target).create_folder(
                    copy.id, name, created=original.created, original=original
                )
            else:
                present = await copier.copy_file(original, copy.id, name, created=original.created)
        elif not original.is_folder and _is_newer(original, present):
            present = await copier.copy_file(original, present.folder, present.name, overwrite=True)
        if original.is_folder:
            await _copy_missing(copier, original, present)
        else:
            copier.moved[original.id] = present.id
            if is_markdown(original.name):
                copier.markdown_files[original.id] = present.id
            await _copy_versions(copier, original, present)
    await Editor(target).change(
        Item(copy.folder, copy.name), modified=folder.modified, properties=folder.properties
    )


def _is_newer(original: Entry, copy: Entry) -> bool:
    # A client can give a new content an old time.
    return original.modified > copy.modified or (original.uploaded or 0) > (copy.uploaded or 0)


async def _find_counterpart(target: Tree[Edit], original: Entry, folder: Entry) -> Entry | None:
    """Return an earlier attempt's copy of an entry. Members may have renamed it since it was shared."""
    moved = await find_moved(target.storage.table, original.id)
    if moved and moved[0] == target.user and (found := await if_exists(target.find_id(moved[1]))):
        return found[1]
    present = await target.find(folder.id, original.name)
    return present if present and present.kind == original.kind else None


async def _copy_versions(copier: Copier, original: Entry, copy: Entry) -> None:
    """Copy the missing versions of a file with their moments, so that the same people see them."""
    source, target = copier.source, copier.target
    copied = {(each.modified, each.size) for each in await target.versions(copy)}
    for version in await source.versions(original):
        if (version.modified, version.size) not in copied:
            moment = await with_owner(source, version.moment_in(original.id))
            await copier.copy_version(original, replace(version, moment=moment), copy.id)
