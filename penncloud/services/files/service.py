"""`Files`: the entry point through which pages, protocols and commands reach all files."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence

from attrs import frozen
from msgspec.structs import replace

from penncloud.services.base.concurrency import gather
from penncloud.services.base.locks import Lock
from penncloud.services.base.rights import Manage, Read
from penncloud.services.base.strictness import allows_more
from penncloud.services.files.contents.photo_sizes import PhotoSizes, Size, is_photo
from penncloud.services.files.contents.texts import is_open
from penncloud.services.files.documents.pasted_pictures import PastedPictures
from penncloud.services.files.documents.service import Documents
from penncloud.services.files.history.recent import trim_logs
from penncloud.services.files.history.trash import Trash
from penncloud.services.files.history.versions import thin_out
from penncloud.services.files.home.activity import Activity, read_activity
from penncloud.services.files.home.home import Home
from penncloud.services.files.home.partial_uploads import PartialUploads
from penncloud.services.files.home.transfer_records import (
    TRANSFERRING,
    Transfer,
    TransferKey,
    forget_ended,
    transfers_into,
    transfers_of,
)
from penncloud.services.files.home.transfer_runs import continue_transfer
from penncloud.services.files.home.trees import Trees
from penncloud.services.files.lifecycle.documents import OwnedDocuments
from penncloud.services.files.lifecycle.traces import remove_traces
from penncloud.services.files.search.word_index import WordIndex
from penncloud.services.files.shares.caches import ShareSummaries
from penncloud.services.files.shares.links import Link, NoSuchLink, OpenLink, open_link
from penncloud.services.files.shares.shares import Shares
from penncloud.services.files.tree.aside import delete_old_marks
from penncloud.services.files.tree.entries import Entry, share_of
from penncloud.services.files.tree.rows import CLEANUP, FILES
from penncloud.services.files.tree.tree import Tree
from penncloud.services.files.waiting_edits import WaitingEdits
from penncloud.services.files.word.rows import delete_old_sessions
from penncloud.services.files.writing.space import Space
from penncloud.services.files.writing.uploads import Uploads
from penncloud.services.identity.accounts import Account
from penncloud.services.identity.quotas import Usage


@frozen
class Files:
    """The entry point of the file service: gives access to users' files, shares, links and uploads.

    Pages and protocols change files only through `home`, `partial_uploads` and `open_link`.
    """

    trees: Trees

    def for_request(self, account: Account | None = None) -> Files:
        """Return a copy of this service that prefetches data for one request. See `Trees.for_request`."""
        return Files(self.trees.for_request(account))

    def tree(self, owner: str) -> Tree[Read]:
        return self.trees.tree(owner)

    @property
    def share_summaries(self) -> ShareSummaries:
        return self.trees.memory.summaries

    async def confirm_link(self, link: Link) -> None:
        """Raise NoSuchLink if a link has ended, has lost a right or has a new password."""
        current = (await self.open_link(link.token)).link
        has_lost_right = allows_more(replace(link, expires=current.expires), current)
        if has_lost_right or not link.has_same_use(current):
            raise NoSuchLink

    async def open_link(self, token: str) -> OpenLink[Read]:
        """Return the file or folder that a public link leads to. Raises NoSuchLink."""
        return await open_link(self.trees.storage, token)

    async def activity(self, user: str, folder_id: str) -> list[Activity]:
        return await read_activity(self.trees, user, folder_id)

    async def held_locks(self, owner: str) -> Sequence[Lock]:
        return await self.trees.locks(owner).all()

    async def without_locks(self, owners: Sequence[str]) -> set[str]:
        """Return those of the owners whose files have no locks."""
        locks = await self.trees.reads.map(self.held_locks, owners)
        return {owner for owner, found in zip(owners, locks, strict=True) if not found}

    async def room_of_each(self, owners: Sequence[str]) -> dict[str, Usage]:
        """Return `Space.room` by owner."""
        return dict(zip(owners, await self.trees.reads.map(self._room_of, owners), strict=True))

    async def usage_of_each(self, owners: Sequence[str]) -> list[Usage]:
        return await self.trees.reads.map(self._usage_of, owners)

    async def _usage_of(self, owner: str) -> Usage:
        return await Space(self.trees.tree(owner)).usage()

    async def _room_of(self, owner: str) -> Usage:
        return await Space(self.trees.tree(owner)).room()

    def as_owner(self, owner: str, actor: str = "") -> Tree[Manage]:
        """Return access to an owner's files with all permissions. See `Trees.as_owner`."""
        return self.trees.as_owner(owner, actor)

    def shares(self, owner: str) -> Shares[Manage]:
        """Return an owner's shares, with the right to manage them."""
        return self.trees.shares(owner)

    def home(self, user: str) -> Home:
        """Return the interface through which a user reads and changes their own and shared files."""
        pictures = PastedPictures(Documents(self.trees.direct))
        return Home(self.trees, user, pictures.bring_along, self.save_waiting_edits)

    async def transfers(self, user: str) -> list[Transfer]:
        """Return a user's large copies and moves, running or ended lately, the oldest first."""
        found = [each async for _, each in transfers_of(self.trees, user)]
        return sorted(found, key=lambda each: each.started)

    async def dismiss_transfers(self, user: str) -> None:
        """Forget those of a user's `transfers` that have ended."""
        for owner in sorted({key.owner async for key, _ in transfers_of(self.trees, user)}):
            await forget_ended(self.as_owner(owner), user)

    async def continue_transfer(self, job_key: str) -> float | None:
        pictures = PastedPictures(Documents(self.trees))
        key = TransferKey.parse(job_key)
        return await continue_transfer(self.trees, key, pictures.bring_along)

    async def save_waiting_edits(self, owner: str, entry: Entry, *, is_copy: bool = False) -> None:
        """Write the editors' edits to a file, or to those in a folder. See `WaitingEdits`."""
        edits = self.trees.storage.common.offered(WaitingEdits)
        await edits.save(self.trees.direct.tree(owner), entry, is_copy=is_copy)

    def partial_uploads(self, user: str) -> PartialUploads:
        return PartialUploads(self.trees, user)

    def words(self, owner: str) -> WordIndex:
        return WordIndex(self.tree(owner))

    async def photo_sizes(self, user: str, entries: Sequence[Entry]) -> dict[str, Size | None]:
        """Return the pixel sizes of photos that a user sees. Request the job if some are missing."""
        photos = list(filter(is_photo, entries))
        owners = await self.tree(user).mounts() if any(map(share_of, photos)) else {}
        by_owner = defaultdict(list)
        for photo in photos:
            by_owner[owners.get(share_of(photo), user)].append(photo)
        sizes: dict[str, Size | None] = {}

        async def read(owner: str) -> None:
            stored = PhotoSizes(self.tree(owner))
            sizes.update(await stored.get(by_owner[owner]))
            if any(each.id not in sizes for each in by_owner[owner]):
                await stored.report_missing()

        await gather(map(read, by_owner))
        return sizes

    async def clean_up(self, owner: str) -> float | None:
        """Delete data of an owner that is no longer used. Return the Unix time when there is more, if any."""
        tree, words = self.as_owner(owner), self.words(owner)
        followers = await PhotoSizes(tree).positions(), await words.positions()
        due = [
            await self.partial_uploads(owner).clean_up(),
            await Trash(tree).delete_expired(),
            await self.shares(owner).remove_expired(),
        ]
        if (
            await self.trees.blobs.has_garbage(tree.writable_row())
            or await Trash(tree).has_detached()
        ):
            await self.trees.storage.common.purging.request(FILES, owner)
        due += [
            None if await Trash(tree).delete_detached() else tree.now(),
            await OwnedDocuments(self.trees, owner).clean_up(),
        ]
        await thin_out(tree)
        await trim_logs(tree, [each for each in followers if each is not None])
        due += await Uploads(tree).delete_old_marks(), await delete_old_marks(tree, tree.now())
        due.append(await delete_old_sessions(tree))
        await words.follow_cleanup(await self.trees.blobs.collect(tree.writable_row()))
        due.append(await self.trees.blobs.next_collection(tree.writable_row()))
        await self.trees.memory.names.keep_up(tree)
        async for key in transfers_into(tree):  # A restore may have lost their jobs.
            await self.trees.storage.common.jobs.schedule(TRANSFERRING, key.text)
        first = min(filter(None, due), default=None)
        # Things that expire one after the other share a run.
        return None if first is None else max(first, tree.now() + CLEANUP.delay_s)

    async def purge(self, owner: str, *, is_urgent: bool) -> None:
        """Remove the remaining traces of an owner's deleted files. See `Feature.purge`."""
        tree = self.as_owner(owner)
        if not await is_open(tree):
            return
        if is_urgent:
            await self.clean_up(owner)
        while not await Trash(tree).delete_detached():
            pass
        if is_urgent:
            await OwnedDocuments(self.trees, owner).clean_up()
            await self.trees.blobs.collect_now(tree.writable_row())
        await remove_traces(tree)
        if is_urgent:
            await forget_ended(tree)
        await self.trees.memory.names.purge(tree)
        await self.words(owner).purge()
