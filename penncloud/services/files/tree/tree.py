"""`Tree`: reads one owner's files and folders, and is the only way to write to their row.

An *entry* is a file or folder. A *mount* is an entry in the root that stands for something that another
owner shares. The cell `tree` changes when folders move or are deleted, so writes are conditional on it, see
`cells`.
"""

from __future__ import annotations

from collections.abc import AsyncGenerator, AsyncIterator, Collection, Iterable, Sequence
from contextlib import suppress
from typing import Final, Generic, NamedTuple

from attrs import define, field, frozen

from penncloud.platform.cache import Cache
from penncloud.platform.i18n import tr
from penncloud.platform.scheduling.awaiting import next_or_none
from penncloud.services.base.blobs import Blobs, BlobWriter
from penncloud.services.base.concurrency import KeyedLock, gather
from penncloud.services.base.records import (
    Identity,
    ReadOnlyRow,
    Row,
    name_of,
)
from penncloud.services.base.rights import Checked, Edit, Manage
from penncloud.services.common import Common
from penncloud.services.files.tree.cells import (
    ENTRIES,
    ENTRY_IDS,
    ID_BYTES,
    KINDS,
    MAX_READ_DEPTH,
    MOUNTS,
    NODES,
    TRASH,
    TREE,
    VERSIONS,
    entries_of_kind,
    entry_column,
    is_id,
)
from penncloud.services.files.tree.changes import CHANGES, RECENT, has_only_changes_by
from penncloud.services.files.tree.entries import (
    ROOT,
    SEPARATOR,
    BadName,
    Changed,
    Entry,
    FileVersion,
    Folder,
    Item,
    Kind,
    NameTaken,
    NoSuchEntry,
    TooDeep,
    clean_name,
    numbered_name,
)
from penncloud.services.files.tree.folder_sizes import (
    ROOT_SIZE,
    ROOT_TIME,
    SIZES,
    counter_versions,
    size_columns,
    sort_key,
    with_size,
    with_sizes,
)
from penncloud.services.files.tree.paths import PathReader, PrefetchOptions
from penncloud.services.files.tree.reading import Contents
from penncloud.services.files.tree.rows import CLEANUP, FILE_ROWS, INDEXING
from penncloud.services.formats import base64url
from penncloud.services.identity.accounts import find_account, find_identity
from penncloud.services.identity.grants import Grants
from penncloud.services.identity.quotas import Quotas
from penncloud.store.table import (
    MutationResult,
    StorageFailed,
    SubOperation,
    Table,
    Unavailable,
)

# "report (100).pdf" is the last name that is tried.
_MAX_NUMBER: Final = 100
# Folders that are deleted within this time share a cleanup.
_SOON_S: Final = 2.0
MAX_HISTORY_BYTES: Final = 4 * 1024 * 1024


@frozen
class Listing:
    """A page of a folder's entries. `cursor` is the position of the next page, or None at the end."""

    entries: tuple[Entry, ...]
    cursor: str | None


class StoredName(NamedTuple):
    """The name of an entry in a folder. `key` is for `Tree.find_key`."""

    folder_id: str
    name: str
    key: bytes
    subfolder: tuple[str, int] | None  # its id and `tree_version`; None for a file


class HistorySizes(NamedTuple):
    """The bytes that old file versions and the trash take, as of `version` of the quota counter `used`."""

    version: int
    time: int  # Unix seconds
    beside_files: int  # `used` without the size of the root
    versions: int = 0
    trash: int = 0


@frozen
class KeptHistory:
    """Per-owner caches of the space that old file versions and the trash take, see `history.sizes`.

    `oldest` has sizes by the keys of `VERSIONS`. `shortfalls` has the time at which too few bytes of
    versions could make room, and their number.
    """

    sizes: Cache[str, HistorySizes] = field(
        factory=lambda: Cache("version_sizes", MAX_HISTORY_BYTES)
    )
    oldest: Cache[str, dict[tuple[str, int], int]] = field(
        factory=lambda: Cache("oldest_versions", MAX_HISTORY_BYTES)
    )
    shortfalls: Cache[str, tuple[float, int]] = field(
        factory=lambda: Cache("version_shortfalls", MAX_HISTORY_BYTES)
    )


@define(eq=False)
class Storage:
    """The services that the file code depends on: the table, blobs, permissions, quotas and caches.

    Those of a request have `paths`, and read through its `ReadAhead`.
    """

    common: Common
    turns: KeyedLock  # for uploads to the same name
    table: Table
    blobs: Blobs
    grants: Grants
    quotas: Quotas
    paths: PathReader | None = None
    history: KeptHistory = field(factory=KeptHistory)


class Tree(Generic[Checked]):
    """The files of the owner `user`, as `actor` may use them. Folders are given by id.

    The methods of a tree and of its parts raise Unavailable and subclasses of FilesError.
    """

    def __init__(self, storage: Storage, user: str, actor: str = "") -> None:
        self.storage = storage
        self.user = user
        self.actor = actor or user
        self.table = storage.table
        self.blobs = storage.blobs
        self.environment = storage.common.environment
        self.now = self.environment.now
        self._row = FILE_ROWS.open(storage.table, user)
        self.row: ReadOnlyRow = self._row
        self._author: Identity | None = None

    async def author(self) -> Identity:
        """Return the `Identity` that is recorded as the author of the acting user's changes.

        The first call can take a read.
        """
        if self._author is None:
            self._author = await find_identity(self.table, self.actor)
        return self._author

    def written_by(self, author: Identity) -> Tree[Checked]:
        """Return the same tree with its writes attributed to `author`, for saving their earlier edits."""
        tree: Tree[Checked] = Tree(self.storage, self.user, name_of(author))
        tree._author = author or None
        return tree

    async def version(self) -> int:
        """Return a number that changes when folders move or are deleted: the version of cell `tree`, or 0."""
        return (await self.last_reorganized())[0]

    async def last_reorganized(self) -> tuple[int, int]:
        """Return the version and Unix time of the cell `tree`, which folder moves and deletions rewrite.

        Each is 0 if it is missing. Changes begin with this, so it raises NoSuchEntry if the tree is closed.
        """
        slot = await self.row.read(TREE)
        time = slot.value_or(0)
        if time == "closed":
            raise NoSuchEntry(tr("the owner of these files is being deleted"))
        return slot.version, time

    async def folder(self, folder_id: str) -> Folder:
        """Return a folder. Raises NoSuchEntry if it, or a folder above it, has been deleted."""
        path: list[tuple[str, str]] = []
        current = folder_id
        while current != ROOT:
            if len(path) == MAX_READ_DEPTH:
                raise TooDeep(tr("the folders are nested too deeply"))
            if not is_id(current):
                raise NoSuchEntry(tr("there is no such folder"))
            node = await self.row.get(NODES[current])
            if node is None or node.kind != "folder" or node.parent == TRASH:
                raise NoSuchEntry(tr("this folder has been deleted"))
            path.append((current, node.name))
            current = node.parent
        return Folder(folder_id, tuple(reversed(path)))

    async def with_size(self, entry: Entry) -> Entry:
        """Return an entry, with its size, ETag and time if it is a folder."""
        if not entry.is_folder:
            return entry
        return with_size(entry, *await self.row.read_many(size_columns(entry.folder, entry.name)))

    async def walk(
        self, names: Sequence[str], start_id: str = ROOT, kind: Kind | None = None
    ) -> tuple[Folder, Entry | None]:
        """Follow a path from the folder `start_id` to an entry, optionally only of the given kind.

        Return its last folder, with the path to it, and its last entry, which may be the same folder. Raises
        NoSuchEntry, TooDeep.
        """
        path: list[tuple[str, str]] = []
        folder_id, entry = start_id, None
        for position, name in enumerate(names, 1):
            if position > MAX_READ_DEPTH:
                raise TooDeep(tr("the folders are nested too deeply"))
            is_last = position == len(names)
            try:
                entry = await self.find(folder_id, name, kind if is_last else "folder")
            except BadName:
                entry = None
            if entry is None:
                raise NoSuchEntry(tr("there is no such file or folder"))
            if entry.is_folder:
                folder_id = entry.id
                path.append((folder_id, entry.name))
        return Folder(folder_id, tuple(path)), entry

    async def root(self) -> Entry:
        """Return the root with its total size and ETag, but no time. This takes one read."""
        counter = await self.row.read(ROOT_SIZE)
        return with_size(Entry(ROOT, "", "folder", 0.0), counter)

    async def root_time(self) -> float:
        """Return when the files were last changed, or if that is unknown, when the account was created."""
        if (time := await self.row.get(ROOT_TIME)) is not None:
            return time
        account = await find_account(self.table, self.user)
        return 0.0 if account is None else account.created

    async def find_id(self, entry_id: str) -> tuple[Folder, Entry]:
        """Return the file or folder with this id and the folder that contains it. Raises NoSuchEntry."""
        node = await self.row.get(NODES[entry_id])
        if node is not None and node.parent != TRASH:
            folder = await self.folder(node.parent)
            entry = await self.find(node.parent, node.name, node.kind)
            if entry is not None and entry.id == entry_id:
                return folder, entry
        raise NoSuchEntry(tr("this file or folder has been deleted"))

    async def outline(self, entry_id: str) -> Entry:
        """Return an entry with only its id, name and kind, also from the trash. Raises NoSuchEntry."""
        node = await self.row.get(NODES[entry_id])
        if node is None:
            raise NoSuchEntry(tr("this file or folder has been deleted"))
        return Entry(entry_id, node.name, node.kind, 0.0)

    async def complete_id(self, id_prefix: str) -> str:
        """Return the id of a file or folder, given its first characters. Raises NoSuchEntry."""
        node = await self.row.first(NODES.starting_with(id_prefix))
        if node is None:
            raise NoSuchEntry(tr("there is no such file or folder"))
        return node.key

    async def find(self, folder_id: str, name: str, kind: Kind | None = None) -> Entry | None:
        """Return the file or folder with this name, and if given of this kind, or None. Raises BadName."""
        name = clean_name(name)
        kinds = KINDS if kind is None else (kind,)
        columns = [entry_column(folder_id, each, name) for each in kinds]
        return next(filter(None, await self.row.get_many(columns)), None)

    async def find_key(self, folder_id: str, kind: Kind, key: bytes) -> tuple[Entry, ...]:
        """Return a folder's files or subfolders whose case-folded name is `key`, folders with sizes."""
        page = await self.row.page(entries_of_kind(folder_id, kind, key), 10)
        return await with_sizes(self.row, folder_id, page.values())

    async def find_in_any_case(self, folder_id: str, name: str) -> Entry | None:
        """Return an entry that has this name in a file system that ignores case, or None."""
        key = sort_key(name).partition(b"/")[0]
        found = await gather(self.find_key(folder_id, each, key) for each in KINDS)
        return next((entry for entries in found for entry in entries), None)

    async def free_name(self, folder_id: str, name: str) -> str:
        """Return the name, with a number if the folder already has an entry with it. Raises NameTaken."""
        existing = await self.find(folder_id, name)
        if existing is None:
            return name
        for number in range(2, _MAX_NUMBER + 1):
            numbered = numbered_name(name, number)
            if await self.find(folder_id, numbered) is None:
                return numbered
        raise NameTaken(existing)

    async def distinct_name(self, folder_id: str, name: str, kind: Kind) -> str:
        """Like `free_name`, but the name is also unique in a file system that ignores case."""
        existing = None
        for number in range(1, _MAX_NUMBER + 1):
            numbered = name if number == 1 else numbered_name(name, number, kind)
            existing = await self.find_in_any_case(folder_id, numbered)
            if existing is None:
                return numbered
        assert existing is not None
        raise NameTaken(existing)

    async def list(
        self, folder_id: str, cursor: str | None = None, limit: int = 200, kind: Kind | None = None
    ) -> Listing:
        """Return up to `limit` entries: folders first, then files, in alphabetical order.

        Folders have their sizes and ETags. These may be newer than the entries. With `kind`, only
        entries of that kind are listed.
        """
        span = entries_of_kind(folder_id, kind) if kind else ENTRIES.under(folder_id)
        if cursor is not None:
            try:
                span = span.after(base64url.decode(cursor))
            except ValueError as error:
                raise NoSuchEntry(tr("there is no such page of the folder")) from error
        page = await self.row.page(span, limit)
        entries = await with_sizes(self.row, folder_id, page.values())
        return Listing(entries, base64url.encode(page[-1].key) if page.more and entries else None)

    async def count_after(self, folder_id: str, position: bytes) -> int:
        """Return how many entries of a folder follow a `listing_position`. This reads only their names."""
        pages = self.row.pages(ENTRIES.under(folder_id).after(position), max_value=0)
        return sum([len(page) async for page in pages])

    async def children(self, folder_id: str) -> AsyncIterator[Entry]:
        """Yield all entries of a folder, in the order of `list`."""
        async for each in self.row.scan(ENTRIES.under(folder_id)):
            yield await self.with_size(each.value)

    async def descendants(self, folder_id: str) -> AsyncIterator[tuple[tuple[str, ...], Entry]]:
        """Yield the owner's entries below a folder with their paths in it, a folder before its contents."""
        open_folders: list[tuple[tuple[str, ...], AsyncIterator[Entry]]] = [
            ((), self.children(folder_id))
        ]
        while open_folders:
            names, children = open_folders[-1]
            entry = await next_or_none(children)
            if entry is None:
                open_folders.pop()
            elif not entry.owner:
                path = (*names, entry.name)
                yield path, entry
                if entry.is_folder:
                    open_folders.append((path, self.children(entry.id)))

    async def mounts(self) -> dict[str, str]:
        """Return the ids of the entries that others share with this owner, with the names of their owners."""
        return {each.key: each.value async for each in self.row.scan(MOUNTS)}

    async def mounts_among(self, entry_ids: Collection[str]) -> dict[str, str]:
        """Return which of these ids are items that others share with this owner, with their owners' names."""
        owners = await self.row.get_many([MOUNTS[each] for each in entry_ids])
        return {each: owner for each, owner in zip(entry_ids, owners, strict=True) if owner}

    async def names(
        self, folder_id: str = "", *, only_folders: bool = False
    ) -> AsyncIterator[StoredName]:
        """Yield the names in a folder, or with "" in all folders, also in deleted ones.

        This is much faster than reading the entries. A subfolder's version may be older than its names.
        """
        versions = await counter_versions(self.row, folder_id)
        start = f"{folder_id}/d/" if only_folders else f"{folder_id}/"
        span = ENTRY_IDS.starting_with(start) if folder_id else ENTRY_IDS
        async for page in self.row.pages(span, max_value=ID_BYTES):
            for number, (parent, position) in enumerate(page.keys()):
                letter, key, name = position.split(b"/")
                subfolder = None
                if letter == b"d":
                    subfolder = page[number].value, versions.get(SIZES[parent, position[2:]], 0)
                yield StoredName(parent, name.decode(), key, subfolder)

    async def all_entries(self) -> AsyncIterator[Entry]:
        """Yield the entries of all folders, also of deleted ones. Folders do not have their sizes."""
        async for each in self.row.scan(ENTRIES):
            yield each.value

    async def exists(self) -> bool:
        """Return whether anything is stored for the owner."""
        return await self.row.has_any()

    async def find_item(self, item: Item) -> tuple[Folder, Entry]:
        """Return an entry and the folder that contains it. Raises NoSuchEntry, Changed."""
        return await self.folder(item.folder), await self.current(item)

    async def current(self, item: Item) -> Entry:
        """Return the entry of an item, a folder with its size. Raises NoSuchEntry, Changed."""
        entry = await self.find_with_size(item.folder, item.name)
        if entry is None:
            raise NoSuchEntry(tr("“{name}” does not exist", name=item.name))
        # A shared entry has the version that it has in the tree of its owner.
        if item.version is None or item.version == entry.version or entry.owner:
            return entry
        may_be_own = item.accepts_own and item.version < entry.version
        if may_be_own and await has_only_changes_by(
            self.row, entry, item.version, await self.author()
        ):
            return entry
        raise Changed(entry)

    async def find_with_size(self, folder_id: str, name: str) -> Entry | None:
        entry = await self.find(folder_id, name)
        return None if entry is None else await self.with_size(entry)

    def read(
        self, entry: Entry, offset: int = 0, length: int | None = None
    ) -> AsyncGenerator[bytes]:
        """Yield the content of a file, see `Blobs.read`."""
        return self.blobs.read(entry.blob, offset, length)

    async def charset(self, text: Entry) -> str:
        """Guess the charset of a text file, as it is named in the `Content-Type` header."""
        return await Contents(self.blobs, self.environment).charset(text)

    async def versions(self, file: Entry) -> Sequence[FileVersion]:
        """Return all earlier contents of a file, oldest first. Users get `past.visible_versions`.

        Read one with `read(version.of(file))`.
        """
        return await self.row.values(VERSIONS.under(file.id)) if file.has_versions else []

    async def mutate(self: Tree[Edit], operations: Sequence[SubOperation]) -> MutationResult:
        """Change the row, and schedule the cleanup job for any garbage that the change leaves."""
        await self.expect_change()
        result = await self._row.mutate(operations)
        if any(RECENT.is_appended_by(each) or CHANGES.is_appended_by(each) for each in operations):
            await self.index_soon()
        return result

    def writable_row(self: Tree[Edit]) -> Row:
        """Return the owner's row for direct writes, which unlike `mutate` do not schedule the cleanup job."""
        return self._row

    async def read_ahead(
        self, names: Sequence[str], needs: PrefetchOptions, folder_id: str = ROOT
    ) -> None:
        """Prefetch the stored data needed to resolve a path. Does nothing outside of a request."""
        if self.storage.paths is not None:
            shared, _, own_id = folder_id.rpartition(SEPARATOR)
            await self.storage.paths.read(self.user, own_id, names, needs, shared)

    async def read_ahead_shared(self, entry_id: str, user: str) -> None:
        """Prefetch an entry of this tree with its size, and a user's right to it."""
        if self.storage.paths is not None:
            await self.storage.paths.read_shared(
                user, self.user, entry_id, (), PrefetchOptions(), folder_id=""
            )

    def seems_shared(self, names: Sequence[str]) -> bool:
        """Guess without a read whether a path leads into the files of another owner."""
        paths = self.storage.paths
        hint = paths.hints.entry(self.user, ROOT, names[0]) if paths and names else None
        return hint is not None and bool(hint.owner)

    def remember(self, *written: Entry) -> None:
        """Cache the ids and names of these entries, so later requests can prefetch their paths."""
        if self.storage.paths is not None:
            for entry in written:
                self.storage.paths.hints.remember(self.user, entry)

    def remember_listed(self, entries: Iterable[Entry]) -> None:
        """Like `remember`, for those entries of a listing that are likely to be requested."""
        if self.storage.paths is not None:
            self.storage.paths.hints.remember_listed(self.user, entries)

    def forget(self) -> None:
        """Discard the data prefetched for this request. Call this after any wait, as it may be stale."""
        if self.storage.paths is not None:
            self.storage.paths.forget()

    async def index_soon(self) -> None:
        """Request full-text indexing of the latest changes, which otherwise waits for the cleanup."""
        if self.storage.common.cluster.search_file_contents:
            await self.storage.common.jobs.report_change(INDEXING, self.user)

    async def clean_up_soon(self) -> None:
        """Request an early cleanup, because a permanently deleted folder counts in the quota until then."""
        # Deleting has to work while the disks are full, and the usual cleanup still follows.
        with suppress(Unavailable, StorageFailed):
            await self.storage.common.jobs.schedule_within(CLEANUP, self.user, _SOON_S)

    async def expect_change(self) -> None:
        await self.storage.common.jobs.expect_change(CLEANUP, self.user)

    async def create_blob(self: Tree[Edit], *, held_bytes: int = 0) -> BlobWriter:
        """Return the writer of a new blob. With its size in `held_bytes`, it may be a `HeldBlobWriter`."""
        await self.expect_change()
        return self.blobs.create_held(self._row, held_bytes) or await self.blobs.create(self._row)

    async def close(self: Tree[Manage]) -> None:
        """Close the tree: refuse all changes of files and folders from now on, even those in progress."""
        await self._row.put(TREE, "closed")
