"""Carries out a transfer: the copy of a folder, or a move to another owner. It completes or leaves nothing.

1. `Staging` builds the copy out of sight, and repeats that until it matches the original.
2. A move puts the original into the trash, on the condition that nothing in it has changed. The same mutation
   writes `Taken`. This decides: before it a transfer can fail, and after it, it is always completed.
3. One mutation makes the copy visible.
4. A move erases the original, if the acting user owns it and the copy lacks nothing.

The request does this itself for a while. A job takes over after that time, also if the request has crashed.
Each write to the target is conditional on the version of the `Transfer`, so only one of them continues.
"""

from __future__ import annotations

import hashlib
import math
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from typing import Any, Final

from msgspec.structs import replace

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import Number, as_sentence, message_of, tr
from penncloud.services.base.blobs import PublishedBlob
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.records import name_of
from penncloud.services.base.rights import Edit, Read
from penncloud.services.base.virus_scanner import ScanRefused
from penncloud.services.files.history.trash import (
    TRASHED,
    Trash,
    TrashedEntry,
    detach,
    move_to_trash,
)
from penncloud.services.files.history.versions import delete_versions
from penncloud.services.files.home.places import Place, Places
from penncloud.services.files.home.transfer_records import (
    TAKEN,
    TRANSFERRING,
    TRANSFERS,
    Side,
    StillRunning,
    Taken,
    Transfer,
    TransferKey,
)
from penncloud.services.files.home.trees import Trees
from penncloud.services.files.tree.cells import (
    TRASH,
    TREE,
    delete_node,
    if_name_unchanged,
    put_entry,
    put_node,
    put_tree,
)
from penncloud.services.files.tree.changes import RECENT, Change, UploadedFile, record
from penncloud.services.files.tree.entries import (
    Changed,
    Entry,
    FilesError,
    Folder,
    IntoItself,
    Item,
    NameTaken,
    NoSuchEntry,
    if_exists,
)
from penncloud.services.files.tree.folder_sizes import add_to_sizes, put_counter
from penncloud.services.files.writing.copying import Copier
from penncloud.services.files.writing.document_moves import DocumentMoves
from penncloud.services.files.writing.staging import ENTRIES_AT_ONCE, Staging, unstage
from penncloud.services.files.writing.uploads import NewFile, Uploads
from penncloud.services.identity.accounts import find_account
from penncloud.services.identity.quotas import QuotaExceeded, add_to_used
from penncloud.store.table import Conflict, LimitExceeded, StorageFull, SubOperation

# How often a move catches up with changes of its original, before it is refused.
MAX_PASSES: Final = 20
MAX_TRANSFERS: Final = 1000  # into the files of one owner
# A request copies this much itself, even if its time is up.
SMALL_BYTES: Final = 8 * 1024 * 1024
# How long the outcome of the job is shown, and how long it tries while the store fails.
KEPT_S: Final = 86_400.0
# The time that a request gets for its last steps.
_MARGIN_S: Final = 5.0
_REFUSALS: Final = (FilesError, QuotaExceeded, ScanRefused, StorageFull)

# Adds what `documents`, a package above this one, keeps for the files that have been copied.
CompleteCopy = Callable[[Copier], Awaitable[None]]


class _TakenOver(Exception):
    """Another server works on the transfer."""


class _OutOfTime(Exception):
    """The request has to leave the rest to the job."""


async def begin_transfer(trees: Trees, transfer: Transfer) -> TransferRun:
    """Store a transfer and request its job. Raises StillRunning if the same one has begun earlier."""
    source, target = transfer.source, transfer.target
    same = transfer.actor, transfer.is_move, source.owner, transfer.entry_id
    digest = hashlib.sha256(repr((*same, target.folder_id, target.name)).encode()).hexdigest()
    key = TransferKey(name_of(transfer.actor), target.owner, digest[:24])
    tree = trees.as_owner(target.owner)
    earlier = await tree.row.read(TRANSFERS[key.id])
    if earlier.value and earlier.value.is_running:
        raise StillRunning(transfer)
    if (await tree.row.page(TRANSFERS, MAX_TRANSFERS, max_value=0)).more:
        raise FilesError(
            tr(
                "more than {limit} copies and moves are waiting; please try again later",
                limit=Number(MAX_TRANSFERS),
            )
        )
    deadline = transfer.handed_over
    transfer = replace(transfer, handed_over=deadline + _MARGIN_S)
    delay_s = max(0.0, transfer.handed_over - tree.now())
    await trees.storage.common.jobs.schedule(TRANSFERRING, key.text, delay_s)
    try:
        version = (await tree.mutate(earlier.replace(transfer))).version
    except Conflict as conflict:
        raise StillRunning(transfer) from conflict
    return TransferRun(trees, key, transfer, version, deadline)


async def continue_transfer(
    trees: Trees, key: TransferKey, complete_copy: CompleteCopy | None = None
) -> float | None:
    """Run the job of a transfer. Return the Unix time at which there is more to do."""
    tree = trees.as_owner(key.owner)
    slot, state = await tree.row.read_many((TRANSFERS[key.id], TREE))
    if (transfer := slot.value) is None:
        return None
    if not transfer.is_running:
        if tree.now() < transfer.started + KEPT_S:
            return transfer.started + KEPT_S
        await tree.writable_row().mutate(slot.replace(None))
        return None
    if 0 < transfer.handed_over - tree.now() < KEPT_S and state.value != "closed":
        return transfer.handed_over
    try:
        await TransferRun(trees, key, transfer, slot.version).in_background(complete_copy)
    except _TakenOver:
        return tree.now() + _MARGIN_S
    return transfer.started + KEPT_S


class TransferRun:
    """The work of one request or job on a transfer. A request has a `deadline` in Unix seconds."""

    def __init__(
        self,
        trees: Trees,
        key: TransferKey,
        transfer: Transfer,
        version: int,
        deadline: float = math.inf,
    ) -> None:
        self._trees = trees
        self._key = key
        self._transfer = transfer
        self._version = version
        self._deadline = deadline
        self._now = trees.environment.now
        self._source = trees.as_owner(transfer.source.owner, key.actor)
        self._target = trees.as_owner(transfer.target.owner, key.actor)
        self._taken = TAKEN[transfer.stage_id]
        self._entries = self._bytes = 0  # that this run has copied
        self.copier = Copier(self._source, self._target, transfer.is_move, self._count_bytes)
        keeps_history = transfer.is_move and not transfer.is_save
        self._staging = Staging(self.copier, transfer.stage_id, self._stage, keeps_history)

    async def in_request(self) -> Entry:
        """Carry out a new transfer and return the copy. Raises StillRunning, or why it has failed."""
        try:
            try:
                refusal = await self._prepare(self._copy)
            except _OutOfTime:
                await self._write([], handed_over=self._now())
                await self._trees.storage.common.jobs.schedule(TRANSFERRING, self._key.text)
                raise _TakenOver from None
            copy = refusal or await self._publish()
            await self._tidy_up()
            with suppress(Conflict):
                column = TRANSFERS[self._key.id]
                await self._target.mutate([column.if_version(self._version), column.delete()])
        except _TakenOver:
            raise StillRunning(self._transfer, is_new=True) from None
        if isinstance(copy, Exception):
            raise copy
        if self._staging.damage:
            raise self._staging.damage
        return copy

    async def in_background(self, complete_copy: CompleteCopy | None) -> None:
        """Complete a transfer from any state, and keep its outcome for the user."""
        taken = await self._source.row.get(self._taken)
        if taken and (trashed := await self._source.row.get(TRASHED[taken.trash_id])):
            await self._staging.recall(trashed.entry)
        if self._transfer.state in ("copying", "taking"):
            refusal = None if taken else await self._prepare(self._copy_if_allowed)
            if refusal is None:
                await self._publish()
        if self._transfer.state == "published" and complete_copy:
            await complete_copy(self.copier)
        await self._tidy_up()
        await self._write([], state="ended", has_copy=self._transfer.state == "published")

    # -- copying, and the decision -----------------------------------------------------------------------

    async def _prepare(self, copy: Callable[[], Awaitable[None]]) -> PennCloudError | None:
        """Call `copy`. If it is refused, let the transfer fail, and return the error."""
        try:
            await copy()
        except _REFUSALS as error:
            if not await self._is_taken_after_all():
                return await self._fail(error)
        return None

    async def _copy_if_allowed(self) -> None:
        account = await find_account(self._trees.table, self._key.actor)
        if (
            account is None
            or account.disabled
            or await self._target.author() != self._transfer.actor
        ):
            raise FilesError(tr("The account is disabled."))
        if self._now() - self._transfer.started > KEPT_S:
            raise FilesError(tr("it could not be completed within a day"))
        await self._copy()

    async def _copy(self) -> None:
        """Fill the stage, and for a move take the original. Raises `_REFUSALS`."""
        for _ in range(MAX_PASSES):
            _, original = await self._find_original()
            # LimitExceeded: another write has taken the space since the usage was read.
            with suppress(Conflict, LimitExceeded):
                await self._staging.update(original, (await self._check_target(original)).depth)
                tree_version = await self._source.version()
                await self._check_target(original)
                folder, _ = await self._find_original()
                if self._transfer.is_move:
                    await self._take(folder, original, tree_version)
                return
        raise Changed(original)

    async def _take(self, folder: Folder, original: Entry, tree_version: int) -> None:
        await self._write([], state="taking")
        has_all = self._staging.has_all_versions
        await DocumentMoves(self._source, self.copier).delete_original(
            folder, original, tree_version, lambda x: [self._taken.put(Taken(x.id, has_all))]
        )

    async def _find_original(self) -> tuple[Folder, Entry]:
        """Return the original and its folder, if the user still has the right to it."""
        transfer, side = self._transfer, self._transfer.source
        folder, entry = await self._source.find_item(Item(side.folder_id, side.name))
        place = await self._place(side, folder, entry.id)
        if transfer.is_move:
            place.require(Edit)
        # What an editor saves comes along.
        is_expected = transfer.entry_version in (None, entry.version) or entry.is_typed
        if entry.id != transfer.entry_id or not is_expected:
            raise Changed(entry)
        return folder, entry

    async def _check_target(self, original: Entry) -> Folder:
        """Return the target folder, if the user may still put the copy there."""
        transfer, side = self._transfer, self._transfer.target
        await self._target.version()  # It may be closed.
        folder = await self._target.folder(side.folder_id)
        (await self._place(side, folder, transfer.replaced_id)).require(Edit)
        if original.is_folder and folder.is_within(original.id):
            raise IntoItself(original)
        existing = await self._target.find(folder.id, side.name)
        if existing is not None and existing.id != transfer.replaced_id:
            raise NameTaken(existing)
        return folder

    async def _place(self, side: Side, folder: Folder, entry_id: str) -> Place[Read]:
        """Check that a share leads to an entry in a folder, and denies no more than at the start."""
        places = Places(self._trees.as_owner(self._key.actor), self._trees)
        if not side.shared:
            return await places.place(folder.id)
        place = await places.shared(side.shared)
        if place.tree.user != side.owner or side.shared not in (*folder.ids, entry_id):
            raise NoSuchEntry(tr("this folder is no longer shared with you"))
        place.check(*(each for each in place.denied if each not in side.denied))
        return place

    @retry_on_conflict
    async def _is_taken_after_all(self) -> bool:
        """Return whether the original has been taken. If not, a delayed server can no longer take it."""
        if self._transfer.state != "taking":
            return False
        taken, tree = await self._source.row.read_many((self._taken, TREE))
        if not taken and tree.value != "closed" and await self._source.exists():
            fence = taken.if_unchanged(), tree.if_unchanged(), put_tree(self._now())
            await self._source.writable_row().mutate(fence)
        return bool(taken)

    async def _fail(self, error: PennCloudError) -> PennCloudError:
        problem = as_sentence(message_of(error))
        await self._write([detach(self._transfer.stage_id)], state="failed", problem=problem)
        await self._target.clean_up_soon()
        return error

    # -- making the copy visible -------------------------------------------------------------------------

    async def _publish(self) -> Entry | PennCloudError:
        """Make the copy visible and return it. If that is refused, let the transfer fail."""
        staged = await self._target.find_with_size(
            self._transfer.stage_id, self._transfer.source.name
        )
        if staged is None:
            raise _TakenOver
        try:
            if self._transfer.is_move:
                await self._delete_orphaned_versions()
            saved = await self._save(staged) if self._transfer.is_save else None
            return saved or await self._insert(staged)
        except FilesError as error:
            return await self._fail(error)

    @retry_on_conflict
    async def _delete_orphaned_versions(self) -> None:
        """Delete the copies of versions that were deleted during a move.

        Deleting a version changes neither the file's entry nor a folder's counter, so `_take` misses it.
        """
        orphans = await self._staging.orphaned_versions()
        if not orphans:
            return
        # If the original has been deleted from the trash, the copy has the only versions.
        taken = await self._source.row.get(self._taken)
        if taken is not None and await self._source.row.read(TRASHED[taken.trash_id]):
            await delete_versions(self._target, orphans)

    async def _save(self, staged: Entry) -> Entry | None:
        """Store the content like an upload. Return None if the target has gone meanwhile."""
        side, column = self._transfer.target, TRANSFERS[self._key.id]
        published = replace(self._transfer, state="published")
        file = NewFile(
            side.folder_id,
            side.name,
            overwrite=bool(published.replaced_id),
            modified=staged.modified,
            checksum=staged.checksum,
            properties=staged.properties,
            started=published.started,
            counted_bytes=staged.size,
            copy_of=staged,
            operations=[
                column.if_version(self._version),
                column.put(published),
                *unstage(staged),
                delete_node(staged),
            ],
        )
        with suppress(NameTaken, NoSuchEntry):
            copy = await Uploads(self._target).store(file, "", staged.blob, PublishedBlob())
            self._transfer, self._version = published, copy.version
            self.copier.markdown_files = dict.fromkeys(self.copier.markdown_files, copy.id)
            return copy
        return None

    @retry_on_conflict
    async def _insert(self, staged: Entry) -> Entry:
        """Move the copy from the stage to its folder. A move succeeds unless the tree is closed."""
        target, side = self._target, self._transfer.target
        author, now = await target.author(), self._now()
        operations: list[SubOperation] = [TREE.if_version(await target.version()), *add_to_used(0)]
        copy = replace(staged, folder=side.folder_id, name=side.name)
        try:
            folder = await target.folder(side.folder_id)
        except NoSuchEntry:
            if not self._transfer.is_move:
                raise
            # The result is the same as if the folder had been deleted a moment later.
            trashed = TrashedEntry(copy, (), now, author)
            operations += [
                *unstage(staged),
                put_node(copy, TRASH),
                TRASHED[trashed.id].put(trashed),
            ]
            await self._write(operations, state="published")
            return copy
        replaced = await target.find_with_size(folder.id, side.name)
        if replaced and replaced.id != self._transfer.replaced_id:
            if not self._transfer.is_move:
                raise NameTaken(replaced)
            copy, replaced = replace(copy, name=await target.free_name(folder.id, side.name)), None
        changes = []
        operations += if_name_unchanged(folder.id, copy.name, replaced)
        if replaced:
            operations += [*move_to_trash(replaced, folder, now, author)[1], put_tree(now)]
            changes.append(Change.of("deleted", replaced, author, now))
        operations += [*unstage(staged), *put_entry(copy)]
        operations += add_to_sizes(
            (folder, copy.size - (replaced.size if replaced else 0)), now=now
        )
        if copy.is_folder:
            operations.append(put_counter(copy))
            changes.append(Change.of("added", copy, author, now))
        else:
            operations.append(RECENT.append(UploadedFile.of(replace(copy, version=0), now)))
        if changes:
            operations.append(record(changes))
        damage = self._staging.damage
        problem = as_sentence(message_of(damage)) if damage else ""
        await self._write(operations, state="published", problem=problem)
        tree_version = self._version if copy.is_folder else 0
        return replace(copy, version=self._version, tree_version=tree_version)

    async def _tidy_up(self) -> None:
        """Erase the original of a move. If the move has failed after all, put it back."""
        taken = await self._source.row.get(self._taken) if self._transfer.is_move else None
        if taken is None:
            return
        trash = Trash(self._source)
        if self._transfer.state == "failed":
            await if_exists(trash.restore(taken.trash_id))
        elif taken.has_all_versions and not self._transfer.source.shared:
            is_open = await self._source.row.get(TREE) != "closed"
            if is_open and not await DocumentMoves(self._source, self.copier).has_left_any():
                await trash.delete_forever([taken.trash_id])
        await self._source.writable_row().delete(self._taken)

    # -- writing to the target ---------------------------------------------------------------------------

    async def _stage(self, operations: Sequence[SubOperation], added: Sequence[Entry]) -> None:
        files = [each for each in added if not each.is_folder]
        await self._write(
            operations,
            files=self._transfer.files + len(files),
            copied_bytes=self._transfer.copied_bytes + sum(each.size for each in files),
        )
        self._entries += len(added) or 1
        self._count_bytes(0)

    def _count_bytes(self, size_bytes: int) -> None:
        self._bytes += size_bytes
        is_small = self._entries < ENTRIES_AT_ONCE and self._bytes <= SMALL_BYTES
        if not is_small and self._now() >= self._deadline:
            raise _OutOfTime

    async def _write(self, operations: Sequence[SubOperation], **changes: Any) -> None:
        """Execute operations in the target, and update the stored `Transfer` in the same mutation.

        Raises _TakenOver if another server has updated it, and Conflict if another condition fails.
        """
        column, changed = TRANSFERS[self._key.id], replace(self._transfer, **changes)
        try:
            fenced = [column.if_version(self._version), column.put(changed), *operations]
            result = await self._target.mutate(fenced)
        except Conflict:
            if (await self._target.row.read(column)).version != self._version:
                raise _TakenOver from None
            raise
        self._transfer, self._version = changed, result.version
