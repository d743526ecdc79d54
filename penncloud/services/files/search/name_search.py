"""Search for files and folders by name.

Searching a million names takes milliseconds, but reading them from the store takes many seconds. So the names
of a user's files are kept in memory after the first search. Before each search, the version of the root tells
whether anything has changed, see `folder_sizes`. Then only the folders that have changed are read again.
Of a large folder, these are its subfolders and the files that the logs name. A file can leave it without a
record, as when a program saves. Such a name stays until a search meets it, which then reads the folder.

If a user has many files, the cleanup also saves the names, so that no server has to read them for its first
search. A copy may be old or damaged. It only saves reading the folders that have not changed since.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from typing import Final, NamedTuple

import msgspec
import zstandard
from attrs import define, field
from twisted.internet.defer import Deferred, DeferredLock
from twisted.logger import Logger

from penncloud.platform.cache import ENTRY_BYTES, Cache
from penncloud.platform.environment import RunInThread
from penncloud.platform.scheduling.long_work import chunks, paced
from penncloud.services.base.concurrency import gather, gather_limited, retry_on_conflict
from penncloud.services.base.records import BYTES, INTEGER, Row, digits
from penncloud.services.base.rights import Read
from penncloud.services.files.contents.texts import is_open
from penncloud.services.files.search.packed_names import (
    FolderNames,
    PackedNames,
    line_for,
    lines_of,
)
from penncloud.services.files.tree.cells import MOUNTS, NODES
from penncloud.services.files.tree.entries import ROOT, Entry
from penncloud.services.files.tree.folder_sizes import sort_key
from penncloud.services.files.tree.following import changed_names
from penncloud.services.files.tree.rows import NAME_ROWS
from penncloud.services.files.tree.tree import Tree
from penncloud.services.formats.folding import fold
from penncloud.store.table import Conflict, StorageFull
from penncloud.store.wire.limits import MAX_MUTATION_BYTES, MAX_VALUE_BYTES

# Names that are kept in memory, of all users together. Each has about 30 bytes.
MAX_KEPT_BYTES: Final = 64 * 1024 * 1024
# A search saves the names when it has read this many bytes of them from the store.
_SAVED_BYTES: Final = 256 * 1024
# The cleanup saves them again when more folders or files have changed.
_UNSAVED_FOLDERS: Final = 4
_UNSAVED_FILES: Final = 20
# Ids are random, so one in 64 is in this range. A tree with about 500 entries fills the sample.
_SAMPLE: Final = NODES.before("04")
_SAMPLE_CELLS: Final = 8
# If more folders have changed, reading all of them is faster.
_MAX_CHANGES: Final = 1000
# A smaller folder is read as a whole.
_MANY_NAMES: Final = 50
# Looking up one name takes as long as reading this many in a row.
_NAMES_PER_LOOKUP: Final = 20
_LOOKUPS_AT_ONCE: Final = 8
_SAVED: Final = NAME_ROWS.column("v3/version", INTEGER, "the version of the root in the copy")
_PARTS: Final = NAME_ROWS.columns(
    "v3/part/OFFSET", BYTES, "a part of the copy, which is compressed", key=digits(12)
)
_PARTS_PER_MUTATION: Final = MAX_MUTATION_BYTES // MAX_VALUE_BYTES - 1
_MAX_QUERY_CHARS: Final = 1000
_log = Logger()
_WORD: Final = re.compile(r'"([^"]*)"?|(\S+)')


@define(eq=False)
class _UserNames:
    packed: PackedNames = field(factory=PackedNames)
    unsaved_bytes: int = 0  # names that were read since the last copy
    lock: DeferredLock = field(factory=DeferredLock)


class SearchedFolders(NamedTuple):
    """Some folders of a tree. `version` is the present `tree_version` of its root."""

    tree: Tree[Read]
    version: int
    ids: Sequence[str]


class NameSearch:
    """Searches the files of all users by name."""

    def __init__(self, run_in_thread: RunInThread, saved_bytes: int = _SAVED_BYTES) -> None:
        self._saved_bytes = saved_bytes
        self._run_in_thread = run_in_thread
        self._users: Cache[str, _UserNames] = Cache("file_names", MAX_KEPT_BYTES)

    async def search(
        self, tree: Tree[Read], folder_id: str, query: str, limit: int, *, with_hidden: bool = True
    ) -> list[Entry]:
        """Return up to `limit` entries below a folder whose names contain all words of `query`.

        A text in quotes counts as one word. Names that start with the first word come first, and
        then those in folders near the root. `with_hidden` includes the Finder's files.
        """
        words = [each.encode() for each in name_words(query)]
        if not words:
            return []
        for is_exact in (False, True):
            names = await self._current(tree, is_exact=is_exact)
            matches = await self._run_in_thread(names.find, folder_id, words, limit, with_hidden)
            found = await gather(tree.find_key(x.folder_id, x.kind, x.key) for x in matches)
            if all(found):
                break
        return [entry for entries in found for entry in entries][:limit]

    async def folders_with(self, folders: Sequence[SearchedFolders], query: str) -> list[list[str]]:
        """Return, for the folders of each tree, those in which `search` may find something.

        Trees that have not changed since their last search take no read.
        """
        words = [each.encode() for each in name_words(query)]
        if not words or not folders:
            return [[] for _ in folders]
        indexes, outdated = {}, []
        for tree, version, _ in folders:
            names = self._users.get(tree.user)
            if names is not None and names.packed.version == version:
                indexes[tree.user] = names.packed
            else:
                outdated.append(tree)
        reads = (self._current(tree, is_exact=False) for tree in outdated)
        for tree, packed in zip(
            outdated, await gather_limited(_LOOKUPS_AT_ONCE, reads), strict=True
        ):
            indexes[tree.user] = packed
        return await self._run_in_thread(
            lambda: [indexes[each.tree.user].folders_with(each.ids, words) for each in folders]
        )

    async def _current(self, tree: Tree[Read], *, is_exact: bool) -> PackedNames:
        """Return a tree's name index, updated. Unless it `is_exact`, it can have files that are gone."""
        names = self._users.get(tree.user) or _UserNames()
        self._keep(tree.user, names)
        await names.lock.acquire()
        try:
            if await self._update(tree, names, is_exact):
                self._keep(tree.user, names)
        finally:
            names.lock.release()
        # A purge may have removed the files that are gone from the copy, and they must not return.
        if names.unsaved_bytes > self._saved_bytes and not names.packed.inexact:
            names.unsaved_bytes = 0
            # The user does not wait for it.
            Deferred.fromCoroutine(self._save_if_possible(tree, names.packed)).addErrback(
                lambda failure: _log.failure("cannot save the names of files", failure)
            )
        return names.packed

    async def forget(self, tree: Tree[Read]) -> None:
        """Delete the saved names of a tree, and those in this server's memory."""
        self._users.discard(tree.user)
        await _row(tree).delete_all()

    async def keep_up(self, tree: Tree[Read]) -> None:
        """Save the name index of a large tree, unless the saved one lacks only a few changes."""
        if (version := await _row(tree).get(_SAVED)) is None:
            is_due = len(await tree.row.page(_SAMPLE, _SAMPLE_CELLS, max_value=0)) == _SAMPLE_CELLS
        else:
            changed = await changed_names(tree, version)
            is_due = (
                changed is None
                or len(changed) > _UNSAVED_FOLDERS
                or sum(map(len, changed.values())) > _UNSAVED_FILES
            )
        if is_due:
            with suppress(Conflict, StorageFull):
                await self._renew(tree, is_exact=False)

    @retry_on_conflict
    async def purge(self, tree: Tree[Read]) -> None:
        """Replace a tree's saved name index, if it has one, by the current names."""
        if await _row(tree).has_any():
            try:
                await self._renew(tree, is_exact=True)
            except StorageFull:
                await self.forget(tree)

    async def _renew(self, tree: Tree[Read], *, is_exact: bool) -> None:
        saved, names = await _row(tree).read(_SAVED), _UserNames()
        await self._update(tree, names, is_exact)
        await self._save(tree, names.packed, saved.version)

    async def _update(self, tree: Tree[Read], names: _UserNames, is_exact: bool) -> bool:
        """Update a name index with the changes since the last search. Return whether there were any."""
        old = names.packed
        known = old if old.ids else await self._load(tree)
        version = (await tree.root()).tree_version
        if known.version != version or (is_exact and known.inexact):
            pieces = await _read_changed(tree, known, version, is_exact)
            names.unsaved_bytes += sum(
                len(x.lines) for x in pieces if isinstance(x, FolderNames) and x.is_exact
            )
            known = await self._run_in_thread(known.rearranged, pieces)
        names.packed = known
        return known is not old

    async def _load(self, tree: Tree[Read]) -> PackedNames:
        """Return the saved name index of a tree, or an empty one."""
        if parts := await _row(tree).values(_PARTS):
            with suppress(zstandard.ZstdError, msgspec.DecodeError):  # It is just being replaced.
                return await self._run_in_thread(_decompress, parts)
        return PackedNames()

    async def _save_if_possible(self, tree: Tree[Read], names: PackedNames) -> None:
        with suppress(Conflict, StorageFull):
            await self._save(tree, names, (await _row(tree).read(_SAVED)).version)

    async def _save(self, tree: Tree[Read], names: PackedNames, replaced: int) -> None:
        """Store the name index of a tree, usually with one mutation.

        Raises Conflict unless `_SAVED` has the version `replaced`.
        """
        row, data = _row(tree), await self._run_in_thread(_compress, names)
        for starts in chunks(range(0, len(data), MAX_VALUE_BYTES), _PARTS_PER_MUTATION):
            parts = [_PARTS[x].put(data[x : x + MAX_VALUE_BYTES]) for x in starts]
            head = _SAVED.if_version(replaced), _SAVED.put(names.versions[0])
            replaced = (await row.mutate([*head, *parts])).version
        await row.delete_all(_PARTS.since(len(data)))
        if not await is_open(tree):  # The owner has been deleted meanwhile.
            await row.delete_all()

    def _keep(self, user: str, names: _UserNames) -> None:
        # Names that exceed the cache displace all others, because each search would read them again.
        size_bytes = min(names.packed.memory_bytes, MAX_KEPT_BYTES - ENTRY_BYTES)
        self._users.put(user, names, size_bytes=size_bytes)


def name_words(query: str) -> list[str]:
    """Return the folded texts that a name has to contain to match `query`."""
    text = " ".join(fold(query[:_MAX_QUERY_CHARS]).replace("/", " ").split())
    return [each for pair in _WORD.findall(text) for each in pair if each.strip()]


async def _read_changed(
    tree: Tree[Read], known: PackedNames, root_version: int, is_exact: bool
) -> list[FolderNames | range]:
    """Read the names in the folders that changed since the index `known`, as input for `known.rearranged`.

    Nothing below an unchanged folder has changed.
    """
    since = known.version
    logs = _Logs(tree, since) if since and since < root_version and not is_exact else None
    outdated = known.paths_to_inexact() if is_exact else set()
    everything: dict[str, FolderNames] = {}
    # Without known names, all folders are read at once.
    changes = 0 if known.ids else _MAX_CHANGES
    pieces: list[FolderNames | range] = [FolderNames(ROOT, root_version)]
    async for index, piece in paced(tree.environment, enumerate(pieces)):  # grows meanwhile
        if isinstance(piece, range):
            pieces += filter(None, [known.subfolders(piece)])
            continue
        if changes == _MAX_CHANGES:
            everything = await _read_names(tree, "")
        changes += 1
        folder = everything.pop(piece.id, None)
        if folder is None and logs and piece.id in known.numbers:
            folder = await logs.apply(piece.id, known.file_lines(known.numbers[piece.id]))
        folder = pieces[index] = folder or (await _read_names(tree, piece.id))[piece.id]
        folder.version = min(folder.version or piece.version, piece.version)
        for folder_id, version in folder.subfolders.items():
            number = known.numbers.get(folder_id)
            if number is None or known.versions[number] != version or folder_id in outdated:
                pieces.append(FolderNames(folder_id, version))
            elif isinstance(last := pieces[-1], range) and last.stop == number:
                pieces[-1] = range(last.start, number + 1)
            else:
                pieces.append(range(number, number + 1))
    return pieces


class _Logs:
    """Updates the name index of large folders from an owner's logs of file changes after a version.

    The logs are read when the first large folder needs them.
    """

    def __init__(self, tree: Tree[Read], since: int) -> None:
        self._tree = tree
        self._since = since
        self._is_read = False
        self._names: Mapping[str, Collection[str]] | None = None

    async def apply(self, folder_id: str, files: bytearray) -> FolderNames | None:
        """Apply the logged changes to a folder's indexed names; None if the folder must be fully reread."""
        tree, count = self._tree, files.count(b"\n")
        changed = await self._changed(folder_id) if count >= _MANY_NAMES else None
        if changed is None or _NAMES_PER_LOOKUP * len(changed) > count:
            return None
        keys = sorted({sort_key(name).partition(b"/")[0] for name in changed})
        lookups = (tree.find_key(folder_id, "file", key) for key in keys)
        for key, entries in zip(keys, await gather_limited(_LOOKUPS_AT_ONCE, lookups), strict=True):
            files[lines_of(files, key)] = b"".join(line_for(b"F", x.name, key) for x in entries)
        new = (await _read_names(tree, folder_id, only_folders=True))[folder_id]
        new.lines += files
        new.is_exact = False
        return new

    async def _changed(self, folder_id: str) -> Collection[str] | None:
        tree, since = self._tree, self._since
        # New shares have no records.
        if folder_id == ROOT and any([x.version > since async for x in tree.row.scan(MOUNTS)]):
            return None
        if not self._is_read:
            self._names, self._is_read = await changed_names(tree, since), True
        return None if self._names is None else self._names.get(folder_id, ())


def _row(tree: Tree[Read]) -> Row:
    return NAME_ROWS.open(tree.table, tree.user)


async def _read_names(
    tree: Tree[Read], folder_id: str, *, only_folders: bool = False
) -> dict[str, FolderNames]:
    """Return the names in a folder, or in all folders if the id is "", also in deleted ones."""
    folders = {folder_id or ROOT: FolderNames(folder_id or ROOT)}
    async for parent, name, key, subfolder in tree.names(folder_id, only_folders=only_folders):
        names = folders.get(parent) or folders.setdefault(parent, FolderNames(parent))
        names.lines += line_for(b"D" if subfolder else b"F", name, key)
        if subfolder:
            names.subfolders[subfolder[0]] = subfolder[1]
    if not folder_id:
        for names in list(folders.values()):
            for subfolder_id, version in names.subfolders.items():
                folders.setdefault(subfolder_id, FolderNames(subfolder_id)).version = version
    return folders


def _compress(names: PackedNames) -> bytes:
    for block in names.blocks:
        block.seal()
    # The blocks are compressed already, and a negative level only copies them.
    return zstandard.ZstdCompressor(-1, write_checksum=True).compress(msgspec.msgpack.encode(names))


def _decompress(parts: Sequence[bytes]) -> PackedNames:
    return msgspec.msgpack.decode(zstandard.decompress(b"".join(parts)), type=PackedNames)
