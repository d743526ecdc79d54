"""Maps the folders that a user sees to places: the owner's tree, the folder in it, and the user's right.

Shared files and folders are entries of the user's root, see `shares`. They lead into the tree of their owner,
where the changes are made. Folders there have ids of the form `SHARED:ID`: ID is the id in the owner's tree,
and SHARED that of the shared folder through which the user sees it. The right to it is checked at each call.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Awaitable, Callable, Hashable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from itertools import groupby
from typing import Generic, NamedTuple, cast

import msgspec
from attrs import evolve, field, frozen

from penncloud.platform.i18n import tr
from penncloud.services.base.concurrency import both
from penncloud.services.base.legacy import NEW_FORMATS
from penncloud.services.base.locks import Locks
from penncloud.services.base.rights import Checked, Edit, Level, Manage, Read, Right
from penncloud.services.files.home.trees import Trees
from penncloud.services.files.tree.aside import find_aside
from penncloud.services.files.tree.cells import FEW_MOUNTS, LAST_MOUNT, MOUNTS
from penncloud.services.files.tree.entries import (
    EDITS,
    ROOT,
    SEPARATOR,
    AlreadyStored,
    Changed,
    Denied,
    Entry,
    FilesError,
    Folder,
    Item,
    Kind,
    NameTaken,
    NoSuchEntry,
    NotOwner,
    ReadOnly,
    Use,
    if_exists,
)
from penncloud.services.files.tree.lookups import Locator
from penncloud.services.files.tree.rows import FILES
from penncloud.services.files.tree.tree import Tree
from penncloud.services.files.writing.editing import BatchResult, Editor
from penncloud.services.formats.media_types import media_type
from penncloud.services.identity.grants import Access, Terms
from penncloud.services.identity.rows import is_guest


@frozen
class Place(Generic[Checked]):
    """A folder resolved for one user: the owner's files, the share that leads there, and the permissions."""

    tree: Tree[Checked]
    folder_id: str
    shared: str = ""
    right: Right = Right.READ
    denied: tuple[Use, ...] = ()
    access: Access = field(factory=Access)

    @staticmethod
    def of_owner(tree: Tree[Manage], folder_id: str) -> Place[Read]:
        """Return a `Place` for a folder that the user owns, with full permissions unless the user is a guest.

        It is read-only for a guest, who has no files: nothing but shares can get into that tree.
        """
        return Place(tree, folder_id, right=Right.READ if is_guest(tree.user) else Right.MANAGE)

    @staticmethod
    def of_share(tree: Tree[Read], shared: str, access: Access) -> Place[Read]:
        can_edit = access.right >= Right.EDIT
        denied = [use for use in EDITS if can_edit and not access.allows(use, Right.EDIT)]
        if not access.allows("download", Right.READ):
            denied.append("download")
        return Place(
            tree=tree,
            folder_id=shared,
            shared=shared,
            right=min(access.right, Right.EDIT),
            denied=tuple(denied),
            access=access,
        )

    @property
    def terms(self) -> Terms:
        """The expiry, denied actions and note that result from all the user's shares of this folder."""
        terms = [each.terms for each in self.access.grants]
        ends = [each.expires for each in terms if each.expires is not None]
        lasts = self.access.inherent or len(ends) < len(terms)
        note = "\n".join(dict.fromkeys(each.note for each in terms if each.note))
        return Terms(None if lasts else max(ends, default=None), self.denied, note)

    def seen_id(self, folder_id: str) -> str:
        return f"{self.shared}{SEPARATOR}{folder_id}" if self.shared else folder_id

    def seen(self, entry: Entry) -> Entry:
        """Translate an owner's file or folder to the ids and permissions that the share's recipient sees."""
        if not self.shared:
            return entry
        seen_id = self.seen_id(entry.id) if entry.is_folder else entry.id
        return msgspec.structs.replace(
            entry,
            id=seen_id,
            folder=self.seen_id(entry.folder),
            is_read_only=not self.can_edit,
            denied=self.denied,
        )

    def seen_at(self, entry: Entry, folder_id: str, name: str) -> Entry:
        """Return a shared entry with the folder and name under which the recipient sees it."""
        return msgspec.structs.replace(self.seen(entry), folder=folder_id, name=name)

    def seen_in_root(self, entry: Entry, name: str) -> Entry:
        """Return a shared file or folder as it appears in the recipient's root, under `name`."""
        return msgspec.structs.replace(
            self.seen_at(entry, ROOT, name),
            owner=self.tree.user,
            note=self.terms.note,
            is_own_team=entry.is_team_folder and bool(self.access.inherent),
            hides_view="download" in self.denied and media_type(name) != media_type(entry.name),
        )

    def seen_folder(self, folder: Folder, name: str) -> Folder:
        """Translate a folder inside a share from the owner's ids and path to those the recipient sees.

        The recipient sees the shared folder in the root as `name`.
        """
        below = folder.ids.index(self.shared) + 1
        path = ((self.shared, name), *folder.path[below:])
        return Folder(self.seen_id(folder.id), tuple((self.seen_id(i), n) for i, n in path))

    def seen_on_path(self, entry: Entry, names: Sequence[str]) -> Entry:
        """Translate the entry at a path from the owner's ids and name to those that this user sees.

        A shared entry in the root has a name of its own.
        """
        is_in_root = self.shared and len(names) == 1
        return self.seen_in_root(entry, names[0]) if is_in_root else self.seen(entry)

    def seen_with_folder(self, folder: Folder, entry: Entry, name: str) -> tuple[Folder, Entry]:
        """Translate a folder and an entry in it from the owner's ids and path to the share recipient's.

        `name` is that of the share in the recipient's root.
        """
        if entry.id == self.shared:
            return Folder(ROOT, ()), self.seen_in_root(entry, name)
        return self.seen_folder(folder, name), self.seen(entry)

    def seen_result(self, result: BatchResult) -> BatchResult:
        return evolve(
            result,
            done=[self.seen(entry) for entry in result.done],
            trash_ids=[self.seen_id(trash_id) for trash_id in result.trash_ids],
        )

    @property
    def can_edit(self) -> bool:
        return self.right >= Right.EDIT

    def require(self, level: type[Level], *uses: Use) -> Place[Level]:
        """Check the user's permission on this folder, and return `self` typed with that permission level.

        Raises ReadOnly. For `uses`, see `check`.
        """
        if self.right < level.right:
            raise NotOwner if level.right == Right.MANAGE else ReadOnly
        self.check(*uses)
        return cast("Place[Level]", self)

    def check(self, *uses: Use) -> None:
        """Raise ReadOnly or Denied unless the user may do all these actions, such as "delete", here."""
        for use in uses:
            if use in EDITS and not self.can_edit:
                raise ReadOnly
            if use in self.denied:
                raise Denied(use)

    def check_new_name(self, entry: Entry, name: str) -> None:
        """Raise Denied if a rename changes a file's media type in a share that forbids downloads."""
        if self.denied and not entry.is_folder and media_type(name) != media_type(entry.name):
            self.check("download")

    @contextmanager
    def errors_as_seen(self) -> Iterator[None]:
        """Re-raise file errors with the ids that this user sees in place of the owner's ids."""
        try:
            yield
        except (AlreadyStored, Changed, NameTaken) as error:
            raise type(error)(self.seen(error.entry)) from error


# Entries that others share with a user, by their ids, as they are in the trees of their owners.
Shared = dict[str, tuple[Place[Read], Entry]]


class Sharer(NamedTuple):
    """An owner whose entries are mounted in a user's root. The user may have lost access to them."""

    owner: str
    ids: tuple[str, ...]


def _by_owner(mounts: Iterable[tuple[str, str]]) -> list[Sharer]:
    ids = defaultdict(list)
    for entry_id, owner in mounts:
        ids[owner].append(entry_id)
    return [Sharer(owner, tuple(some)) for owner, some in ids.items()]


async def _read_sharers(trees: Trees, user: str) -> list[Sharer]:
    row = trees.tree(user).row
    # The previous release changes mounts without `LAST_MOUNT`.
    if await trees.storage.common.migrations.is_finalized(NEW_FORMATS):
        row = await row.marked_by(LAST_MOUNT)
    return _by_owner([(each.key, each.value) async for each in row.scan(MOUNTS)])


async def _read_names(trees: Trees, user: str, ids: tuple[str, ...]) -> dict[str, str]:
    locations = await Locator(trees.tree(user)).locations(ids)
    return {entry_id: each.name for entry_id, each in locations.items()}


async def _read_shared(trees: Trees, user: str, sharer: Sharer) -> Shared:
    """Return those of an owner's entries that a user can see. This mostly takes three requests."""
    tree = trees.tree(sharer.owner, user)
    accesses, entries = await both(
        trees.grants.accesses(FILES, {sharer.owner: sharer.ids}, user),
        trees.memory.shared_entries.read(tree, sharer.ids),
    )
    return {
        shared: (Place.of_share(tree, shared, access), entries[shared])
        for (_, shared), access in accesses.items()
        if access.right and shared in entries
    }


async def _read_mounted(trees: Trees, user: str, named: tuple[Sharer, tuple[str, ...]]) -> Shared:
    sharer, in_root = named
    names = dict(zip(sharer.ids, in_root, strict=True))
    return {
        shared: (place, place.seen_in_root(entry, names[shared]))
        for shared, (place, entry) in (await _read_shared(trees, user, sharer)).items()
    }


async def _read_etags(trees: Trees, user: str, sharer: Sharer) -> dict[str, str]:
    return _etags(await _read_shared(trees, user, sharer))


def _etags(shared: Shared) -> dict[str, str]:
    etags = {}
    for entry_id, (place, entry) in shared.items():
        # With the right, because sync clients protect what the user may only read.
        etag = place.seen(entry).etag + ("" if place.can_edit else " read-only")
        etags[entry_id] = " ".join((etag, *place.denied))
    return etags


@frozen
class Places:
    """Resolves the folder ids and paths that one user sees to the owner's files and the permissions.

    `own` is the user's tree.
    """

    own: Tree[Manage]
    trees: Trees

    async def place(self, folder_id: str) -> Place[Read]:
        """Resolve a folder id to its owner's files and the user's permissions, if the user may read it."""
        shared, _, own_id = folder_id.rpartition(SEPARATOR)
        if not shared:
            return Place.of_owner(self.own, folder_id)
        place = evolve(await self.shared(shared), folder_id=own_id)
        if not (await place.tree.folder(own_id)).is_within(shared):
            raise NoSuchEntry(tr("this folder is not shared with you"))
        return place

    async def shared(self, shared: str) -> Place[Read]:
        """Return the owner's files and the user's permissions for a file or folder shared with the user.

        Raises NoSuchEntry if access has ended.
        """
        owner, user = await self.own.row.get(MOUNTS[shared]), self.own.user
        if owner is not None:
            access = await self.trees.grants.access(FILES, owner, shared, user)
            if access.right:
                return Place.of_share(self.trees.tree(owner, user), shared, access)
        raise NoSuchEntry(tr("this is no longer shared with you"))

    async def find_shared(self, shared: str) -> Place[Read] | None:
        return await if_exists(self.shared(shared))

    async def confirm_share(self, shared: str, *uses: Use) -> None:
        """Recheck a share without prefetched data. Raise FilesError if it has ended or denies an action."""
        trees = self.trees.direct
        (await Places(trees.as_owner(self.own.user), trees).shared(shared)).check(*uses)

    async def walk(
        self, names: Sequence[str], kind: Kind | None = None
    ) -> tuple[Place[Read], Folder, Entry]:
        """Follow a path from the root to an entry, optionally only of the given kind.

        Return the place and entry in the tree of its owner, and its last folder as the user sees it.
        """
        _, entry = await self.own.walk(names[:1], ROOT, kind if len(names) == 1 else "folder")
        if entry is None:
            raise NoSuchEntry(tr("there is no such file or folder"))
        top_name = entry.name
        place = Place.of_owner(self.own, ROOT)
        if entry.owner:
            place = await self.shared(entry.id)
            _, entry = await place.tree.find_id(entry.id)
        path = [(place.seen_id(entry.id), top_name)] if entry.is_folder else []
        if len(names) > 1:
            below, found = await place.tree.walk(names[1:], entry.id, kind)
            path += [(place.seen_id(each), name) for each, name in below.path]
            entry = found or entry
        return place, Folder(path[-1][0] if path else ROOT, tuple(path)), entry

    async def read_shared(self, mounts: Mapping[str, str]) -> Shared:
        """Return the entries that the user can see by their ids, as they are in the trees of their owners.

        `mounts` is a part of `Tree.mounts`.
        """
        sharers = _by_owner(mounts.items())
        found: dict[str, tuple[Place[Read], Entry]] = {}
        for sharer, shared in zip(sharers, await self._of_each(_read_shared, sharers), strict=True):
            # A change must go through the request's view of the table, which then forgets its cells.
            tree = self.trees.tree(sharer.owner, self.own.user)
            found |= {key: (evolve(x, tree=tree), entry) for key, (x, entry) in shared.items()}
        return found

    async def shared_etags(self, shared: Shared | None = None) -> list[str]:
        """Return the ETags of everything that is shared with the user, in the order of the ids.

        `shared` is all of that, if the caller has just read it.
        """
        if shared is not None:
            etags = _etags(shared)
        else:
            etags = {}
            for some in await self._of_each(_read_etags, await self.sharers()):
                etags |= some
        return [etags[each] for each in sorted(etags)]

    async def sharers(self) -> Sequence[Sharer]:
        """Return the owners of the user's mounts, including mounts in the trash. This checks no rights."""
        page = await self.own.row.page(MOUNTS, FEW_MOUNTS + 1)
        if not page.more:
            return _by_owner((each.key, each.value) for each in page)
        return (await self.trees.reads.map(_read_sharers, [self.own.user], self.trees.direct))[0]

    async def names_in_root(self, ids: tuple[str, ...]) -> Mapping[str, str]:
        """Return the names that the user has for some mounts, except for those in the trash."""
        if len(ids) <= FEW_MOUNTS:
            return await _read_names(self.trees, self.own.user, ids)
        return (await self._of_each(_read_names, [ids]))[0]

    async def _of_each[Item: Hashable, Result](
        self, read: Callable[[Trees, str, Item], Awaitable[Result]], items: Iterable[Item]
    ) -> list[Result]:
        """Return `await read(trees, user, item)` for each item, see `CachedReads.map`."""
        return await self.trees.reads.map(read, items, self.trees.direct, self.own.user)

    async def mounted_from(self, sharers: Sequence[Sharer]) -> list[Shared]:
        """Return, for each owner, the entries that the user can see, as they appear in the root.

        Use their places only for reading.
        """
        names = await self.names_in_root(tuple(x for each in sharers for x in each.ids))
        named = []
        for owner, ids in sharers:
            listed = tuple(filter(names.__contains__, ids))
            named.append((Sharer(owner, listed), tuple(map(names.__getitem__, listed))))
        return await self._of_each(_read_mounted, named)

    async def mounted(
        self, mounts: Mapping[str, str] | None = None
    ) -> list[tuple[Place[Read], Entry]]:
        """Return all entries of `mounted_from`; only `mounts`, if given."""
        sharers = await self.sharers() if mounts is None else _by_owner(mounts.items())
        return [each for some in await self.mounted_from(sharers) for each in some.values()]

    async def seen(
        self, place: Place[Read], entries: Sequence[Entry | None], known: Shared | None = None
    ) -> list[Entry | None]:
        """Translate a folder's entries to the ids and names this user sees; None where a share has ended.

        `known` is everything that is shared with the user, if the caller has just read it.
        """
        ids = [entry.id for entry in entries if entry and entry.owner]
        if not ids:
            return (
                [entry and place.seen(entry) for entry in entries]
                if place.shared
                else list(entries)
            )
        shared = (
            await self.read_shared(await self.own.mounts_among(ids)) if known is None else known
        )

        def see(entry: Entry) -> Entry | None:
            if not entry.owner:
                return place.seen(entry)
            found = shared.get(entry.id)
            return found and found[0].seen_in_root(found[1], entry.name)

        return [entry and see(entry) for entry in entries]

    async def seen_one(self, place: Place[Read], entry: Entry) -> Entry | None:
        """Return an entry as the user sees it, or None if it is shared and access has ended."""
        if not entry.owner:
            return place.seen(entry)
        try:
            place = await self.shared(entry.id)
            _, original = await place.tree.find_id(entry.id)
        except NoSuchEntry:
            return None
        return place.seen_in_root(await place.tree.with_size(original), entry.name)

    async def locate(self, item: Item) -> tuple[Place[Read], Item]:
        """Return the folder in its owner's files that really stores an item, and the item's name there.

        For a shared item in the user's root, that is a folder of its owner.
        """
        place = await self.place(item.folder)
        if item.folder == ROOT:
            entry = await self.own.find(ROOT, item.name)
            if entry is not None and entry.owner:
                place = await self.shared(entry.id)
                _, original = await place.tree.find_id(entry.id)
                return place, evolve(item, folder=original.folder, name=original.name)
        return place, evolve(item, folder=place.folder_id)

    async def locks(self, names: Sequence[str], *, is_new: bool = False) -> Locks:
        """Return the WebDAV locks that apply to a path, which need not exist. They are stored with its owner.

        is_new: a file will be created at the path. It may take the place of a shared one that was set aside.
        """
        kind: Kind | None = "folder" if len(names) > 1 else None
        entry = await self.own.find(ROOT, names[0], kind) if names else None
        if is_new and entry is None and len(names) == 1:
            aside = await find_aside(
                self.own, ROOT, names[0], await self.own.author(), self.own.now()
            )
            if aside is not None and await self.find_shared(aside.entry.id):
                entry = aside.entry
        place = await self.find_shared(entry.id) if entry and entry.owner else None
        found = await if_exists(place.tree.find_id(place.shared)) if place else None
        # The name of a shared entry that the user cannot see at present is free.
        if place is None or found is None:
            return self.trees.locks(self.own.user, can_edit=True)
        folder, original = found
        root = (*folder.names, original.name)
        can_lock = place.can_edit and "change" not in place.denied
        return self.trees.locks(place.tree.user, root, (names[0],), can_edit=can_lock)

    async def release_name(self, folder_id: str, name: str) -> None:
        """Free a name in the user's root by renaming the hidden, inaccessible shared item that holds it."""
        entry = await self.own.find(ROOT, name) if folder_id == ROOT else None
        if entry is None or not entry.owner:
            return
        try:
            await (await self.shared(entry.id)).tree.find_id(entry.id)
        except NoSuchEntry:
            await Editor(self.own).rename(Item(ROOT, name), await self.own.free_name(ROOT, name))

    async def by_folder(
        self,
        items: Sequence[Item],
        change: Callable[[Place[Edit], Sequence[Item]], Awaitable[BatchResult]],
        *uses: Use,
    ) -> BatchResult:
        """Call `change` with the items of one folder at a time, and combine the results."""
        result = BatchResult()
        for folder_id, group in groupby(items, key=lambda item: item.folder):
            same_folder = list(group)
            try:
                place = (await self.place(folder_id)).require(Edit, *uses)
            except FilesError as error:
                result.failed.extend((item, error) for item in same_folder)
                continue
            batch = await change(
                place, [evolve(item, folder=place.folder_id) for item in same_folder]
            )
            result.done.extend(batch.done)
            result.failed.extend((evolve(item, folder=folder_id), e) for item, e in batch.failed)
            result.trash_ids.extend(batch.trash_ids)
        return result
