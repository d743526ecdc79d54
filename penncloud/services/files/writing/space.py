"""Checks whether a file fits into its owner's quota, and makes room by deleting old versions.

A write of the owner, or of a member of the group that is the owner, may delete the oldest versions of the
owner's files. That happens when the content has arrived, and only if it then fits. Writes of other people
delete none of those. No write deletes from the trash, or an author's latest recent version of a file.

The content that a write replaces always becomes a version. If space is short, it takes the place of its
author's previous version. Otherwise the write is refused.
"""

from __future__ import annotations

from typing import Final, Generic

from attrs import frozen

from penncloud.platform.i18n import Size, tr, trc
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.rights import Checked, Edit, Manage, Read
from penncloud.services.files.history.sizes import Versions, history_sizes, oldest_versions
from penncloud.services.files.history.trash import Trash
from penncloud.services.files.history.versions import (
    DocumentHistories,
    all_versions,
    delete_versions,
    superseded_version,
)
from penncloud.services.files.tree.entries import Entry, FileVersion
from penncloud.services.files.tree.rows import FILES
from penncloud.services.files.tree.tree import Tree
from penncloud.services.identity.groups import group_members
from penncloud.services.identity.quotas import QuotaExceeded, Usage
from penncloud.services.identity.rows import is_guest

# Versions that are held in memory while all of them are deleted.
_BATCH_VERSIONS: Final = 120
SHARER_IS_FULL: Final = tr(
    "there is not enough space in the storage of the person who shares this; ask them to free some"
)


@frozen
class SpaceUse:
    """The sizes of a user's files, versions and trash, in bytes."""

    usage: Usage
    files: int
    versions: int
    trash: int

    @property
    def parts(self) -> dict[str, int]:
        """The used bytes per category, such as files or trash, keyed by the category's translated label."""
        unfinished = self.usage.parts[FILES] - self.files - self.versions - self.trash
        return {
            trc("what takes space", "files"): self.files,
            trc("what takes space", "previous versions"): self.versions,
            trc("what takes space", "trash"): self.trash,
            trc("what takes space", "unfinished uploads"): max(0, unfinished),
            **self.usage.labelled(but=FILES),
        }


class Space(Generic[Checked]):
    """Checks and frees the storage space of a tree's owner.

    `freed_bytes` is what the write itself can delete, see `bytes_freed_by_replacing`.
    """

    def __init__(self, tree: Tree[Checked]) -> None:
        self._tree = tree
        self._quotas = tree.storage.quotas

    async def usage(self) -> Usage:
        """Return the quota and what is used of it."""
        return await self._quotas.usage(self._tree.user)

    async def room(self) -> Usage:
        """Return just enough of the owner's quota usage to decide what fits, see `Quotas.room`."""
        return await self._quotas.room(self._tree.user)

    async def room_for(self: Space[Edit], size_bytes: int) -> Usage:
        """Like `room`, but finish deletions first if `size_bytes` do not fit."""
        usage = await self._quotas.room(self._tree.user)
        if not usage.can_store(size_bytes):
            # The contents of folders that were deleted permanently count until they are deleted.
            await Trash(self._tree).delete_detached()
            usage = await self._quotas.room(self._tree.user)
        return usage

    async def use(self: Space[Edit]) -> SpaceUse:
        """Return how much space the owner's files, versions and trash use."""
        await Trash(self._tree).delete_detached()
        usage, root = await self.usage(), await self._tree.root()
        history = await history_sizes(self._tree)
        return SpaceUse(usage, root.size, history.versions, history.trash)

    async def check(self: Space[Edit], size_bytes: int, freed_bytes: int = 0) -> int:
        """Return a size of at least `size_bytes` that can be stored, or raise QuotaExceeded."""
        usage = await self.room_for(size_bytes)
        if missing := _missing_bytes(usage, size_bytes, freed_bytes):
            if (versions := await self._oldest_versions(missing)) is None:
                raise await self.refusal()
            usage = usage.without(FILES, sum(each.size for _, each in versions))
        return usage.free + freed_bytes

    async def make_room(
        self: Space[Edit], usage: Usage, size_bytes: int, freed_bytes: int = 0
    ) -> Usage:
        """Delete versions so that a content fits, if possible without `freed_bytes`. Return the new usage.

        Raises QuotaExceeded, and Conflict if another request has deleted one of the versions.
        """
        for missing in dict.fromkeys(
            _missing_bytes(usage, size_bytes, x) for x in (0, freed_bytes)
        ):
            if (versions := await self._oldest_versions(missing)) is not None:
                break
        else:
            raise await self.refusal()
        count = freed = 0
        while freed < missing:
            freed += versions[count][1].size
            count += 1
        await delete_versions(self._tree, versions[:count])
        return usage.without(FILES, freed)

    @retry_on_conflict
    async def delete_all_versions(self: Space[Manage]) -> None:
        """Delete the earlier contents of all files, and the histories of their documents."""
        await self._tree.storage.common.offered(DocumentHistories).delete_all(self._tree)
        batch: list[tuple[str, FileVersion]] = []
        async for version in all_versions(self._tree):
            batch.append(version)
            if len(batch) == _BATCH_VERSIONS:
                await delete_versions(self._tree, batch)
                batch = []
        await delete_versions(self._tree, batch)

    async def _oldest_versions(self, size_bytes: int) -> Versions | None:
        """Return the oldest file versions that free `size_bytes`, if the acting user may delete them.

        See `oldest_versions`.
        """
        if self._tree.actor == self._tree.user or await self._is_member():
            return await oldest_versions(self._tree, size_bytes)
        return None if size_bytes else []

    async def _is_member(self) -> bool:
        actor = self._tree.actor
        return not is_guest(actor) and actor in await group_members(
            self._tree.table, self._tree.user
        )

    async def refusal(self: Space[Edit]) -> QuotaExceeded:
        """Return the error that tells the acting user about the lack of space."""
        if self._tree.actor != self._tree.user:
            if await self._is_member():
                usage = await self.usage()
                return QuotaExceeded(
                    tr(
                        "there is not enough space in the team folder of {group}: {free}"
                        " of {quota} are free; its"
                        " trash counts too, and the administrator can give it more",
                        group=self._tree.user,
                        free=Size(usage.free),
                        quota=Size(usage.quota),
                    )
                )
            return QuotaExceeded(SHARER_IS_FULL)
        use = await self.use()
        return use.usage.refusal(use.parts)


async def bytes_freed_by_replacing(
    tree: Tree[Read], replaced: Entry | None, *, keeps_version: bool = True
) -> int:
    """Return how much space a write can free in the file that it replaces."""
    if replaced is None:
        return 0
    if not keeps_version:
        return replaced.size
    superseded = await superseded_version(tree, replaced) if replaced.size else None
    return superseded.size if superseded else 0


def _missing_bytes(usage: Usage, size_bytes: int, freed_bytes: int) -> int:
    """Return how much has to be deleted so that a content fits."""
    added = size_bytes - freed_bytes
    if usage.can_store(added) or (freed_bytes and not added):
        return 0
    return usage.total + max(added, 1) - usage.quota
