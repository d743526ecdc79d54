"""Search for files and folders by name.

Searching a million names takes milliseconds, but reading them from the store takes many seconds. So the names
of a user's files are kept in memory after the first search. Before each search, the version of the root tells
whether anything has changed, see `folder_sizes`. Then only the folders that have changed are read again.
Of a large folder, these are its subfolders and the files that the logs name. A file can leave it without a
record, as when a program saves. Such a name stays until a search meets it, which then reads the folder.

If a user has many files, the names are also saved for other servers, and for the time after a restart.
A copy may be old or damaged. It only saves reading the folders that have not changed since.
"""

from __future__ import annotations

import re
import zlib
from bisect import bisect_left, bisect_right
from collections.abc import Collection, Iterator, Mapping, Sequence
from itertools import islice
from typing import Final

import msgspec
from attrs import define, field, frozen
from twisted.internet.defer import Deferred, DeferredLock
from twisted.logger import Logger

from penncloud.platform.cache import ENTRY_BYTES, Cache
from penncloud.platform.environment import RunInThread
from penncloud.services.base.concurrency import gather, gather_limited
from penncloud.services.base.records import BYTES, WHOLE_ROW, Codec, RowKind, digits
from penncloud.services.base.rights import Read
from penncloud.services.files.tree.cells import MOUNTS
from penncloud.services.files.tree.entries import ROOT, Entry, Kind
from penncloud.services.files.tree.folder_sizes import sort_key
from penncloud.services.files.tree.following import changed_names
from penncloud.services.files.tree.temporary_names import is_finder_name
from penncloud.services.files.tree.tree import Tree
from penncloud.services.formats.folding import fold
from penncloud.store.wire.limits import MAX_VALUE_BYTES

# Names that are kept in memory, of all users together. Each has about 30 bytes.
MAX_KEPT_BYTES: Final = 64 * 1024 * 1024
# The names are saved when so many bytes of them have been read from the store.
_SAVED_BYTES: Final = 1024 * 1024
# If more folders have changed, reading all of them is faster.
_MAX_CHANGES: Final = 1000
# A smaller folder is read as a whole.
_MANY_NAMES: Final = 50
# Looking up one name takes as long as reading so many in a row.
_NAMES_PER_LOOKUP: Final = 20
_LOOKUPS_AT_ONCE: Final = 8
NAME_ROWS: Final = RowKind(
    "file-names/{owner}",
    "A copy of the names in a large tree, for the search. It can be created again.",
)
_SAVED: Final = NAME_ROWS.column(
    "v2/saved",
    Codec[int]("`v2/NUMBER`", b"v2/%020d".__mod__, lambda value: int(value[3:])),
    "the latest copy",
)
_PARTS: Final = NAME_ROWS.columns(
    "v2/NUMBER/OFFSET",
    BYTES,
    "a part of the copy, which is compressed",
    key=(digits(20), digits(12)),
)
# Memory for a folder besides its names.
_FOLDER_BYTES: Final = 400
_MAX_QUERY_CHARS: Final = 1000
# Names that contain one word, and are searched for the others. This takes about a second.
_MAX_COMPARED: Final = 200_000
_log = Logger()
_WORD: Final = re.compile(r'"([^"]*)"?|(\S+)')


class _Names(msgspec.Struct, array_like=True):
    """Names of the entries of a folder.

    `lines` has a line `KIND/WORDS` for each entry, after a line break. KIND is F for a file or D for a
    folder, and WORDS is the folded name. If `StoredName.key` is not ASCII, it follows after a tab. Names
    cannot contain slashes and control characters.
    """

    version: int = 0  # of the folder and everything below it
    lines: bytearray = msgspec.field(default_factory=bytearray)
    subfolders: dict[str, int] = {}  # versions by id


@define(eq=False)
class _UserNames:
    """Names of all files of a user, by the id of their folder. Folders come after those that contain them."""

    folders: dict[str, _Names] = field(factory=dict)
    followed: set[str] = field(factory=set)  # the folders whose files were updated from the logs
    size_bytes: int = 0
    unsaved_bytes: int = 0  # names that were read since the last copy
    lock: DeferredLock = field(factory=DeferredLock)


@frozen
class _Match:
    folder_id: str
    kind: Kind
    key: bytes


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
        text = " ".join(fold(query[:_MAX_QUERY_CHARS]).replace("/", " ").split())
        words = [each.encode() for pair in _WORD.findall(text) for each in pair if each.strip()]
        if not words:
            return []
        for is_exact in (False, True):
            folders = await self._current(tree, is_exact=is_exact)
            matches = await self._run_in_thread(
                _find, folders, folder_id, words, limit, with_hidden
            )
            found = await gather(tree.find_key(x.folder_id, x.kind, x.key) for x in matches)
            if all(found):
                break
        return [entry for entries in found for entry in entries][:limit]

    async def _current(self, tree: Tree[Read], *, is_exact: bool) -> dict[str, _Names]:
        """Return the names of a tree. Unless it `is_exact`, the result can have files that are gone."""
        names = self._users.get(tree.user) or _UserNames()
        self._keep(tree.user, names)
        await names.lock.acquire()
        try:
            if await self._update(tree, names, is_exact):
                self._keep(tree.user, names)
        finally:
            names.lock.release()
        if names.unsaved_bytes > self._saved_bytes:
            names.unsaved_bytes = 0
            # Another server could not tell which of them have files that are gone.
            exact = {k: _Names() if k in names.followed else x for k, x in names.folders.items()}
            # The user does not wait for it.
            Deferred.fromCoroutine(self._save(tree, exact, names.folders[ROOT].version)).addErrback(
                lambda failure: _log.failure("cannot save the names of files", failure)
            )
        return names.folders

    async def forget(self, tree: Tree[Read]) -> None:
        """Delete the saved names of a tree, and those in this server's memory."""
        self._users.discard(tree.user)
        await NAME_ROWS.open(tree.table, tree.user).delete_all()

    async def purge(self, tree: Tree[Read]) -> None:
        """Replace the saved names of a tree, if there are any, by the present ones."""
        row, names = NAME_ROWS.open(tree.table, tree.user), _UserNames()
        if await row.has_any():
            await self._update(tree, names, is_exact=True)
            await row.delete_all()
            await self._save(tree, names.folders, names.folders[ROOT].version)

    async def _update(self, tree: Tree[Read], names: _UserNames, is_exact: bool) -> bool:
        """Read what has changed since the last search. Return whether anything has."""
        root = await tree.root()
        since = names.folders[ROOT].version if names.folders else None
        outdated = names.followed if is_exact else set()
        if since == root.tree_version and not outdated:
            return False
        known = names.folders or await self._load(tree)
        logs = _Logs(tree, since) if since and since < root.tree_version and not is_exact else None
        current: dict[str, _Names] = {}
        followed = set(names.followed)
        found = [(ROOT, root.tree_version)]
        # Without known names, all folders are read at once.
        changes = 0 if known else _MAX_CHANGES
        for folder_id, version in found:  # grows meanwhile
            folder = known.get(folder_id)
            if folder is None or folder.version != version or folder_id in outdated:
                followed.discard(folder_id)
                if changes == _MAX_CHANGES:
                    known = await _read_names(tree, "")
                    folder = known.get(folder_id, _Names())
                elif logs and folder and (updated := await logs.apply(folder_id, folder)):
                    folder = updated
                    followed.add(folder_id)
                else:
                    folder = (await _read_names(tree, folder_id)).get(folder_id, _Names())
                    names.unsaved_bytes += len(folder.lines)
                changes += 1
                folder.version = version
            current[folder_id] = folder
            found += folder.subfolders.items()
        names.folders, names.followed = current, followed & current.keys()
        names.size_bytes = sum(len(each.lines) + _FOLDER_BYTES for each in current.values())
        if changes > _MAX_CHANGES:
            names.unsaved_bytes = names.size_bytes
        return True

    async def _load(self, tree: Tree[Read]) -> dict[str, _Names]:
        """Return the names in the latest copy, or nothing."""
        row = NAME_ROWS.open(tree.table, tree.user)
        try:
            if (number := await row.get(_SAVED)) is None:
                return {}
            parts = await row.values(_PARTS.under(number))
            return await self._run_in_thread(_decompress, parts)
        except (ValueError, zlib.error, msgspec.DecodeError):
            return {}  # It has just been replaced.

    async def _save(self, tree: Tree[Read], folders: dict[str, _Names], number: int) -> None:
        row = NAME_ROWS.open(tree.table, tree.user)
        compressed = await self._run_in_thread(_compress, folders)
        for start in range(0, len(compressed), MAX_VALUE_BYTES):
            part = compressed[start : start + MAX_VALUE_BYTES]
            await row.put(_PARTS[number, start], part)
        await row.put(_SAVED, number)
        await row.delete_all(WHOLE_ROW.to_start_of(_PARTS.under(number)))

    def _keep(self, user: str, names: _UserNames) -> None:
        # Names that exceed the cache displace all others, because each search would read them again.
        self._users.put(user, names, size_bytes=min(names.size_bytes, MAX_KEPT_BYTES - ENTRY_BYTES))


class _Logs:
    """The changes of a tree after a version. They are read when the first large folder needs them."""

    def __init__(self, tree: Tree[Read], since: int) -> None:
        self._tree = tree
        self._since = since
        self._is_read = False
        self._names: Mapping[str, Collection[str]] | None = None

    async def apply(self, folder_id: str, old: _Names) -> _Names | None:
        """Return the names of a folder with these changes, or None if it has to be read as a whole."""
        tree, count = self._tree, old.lines.count(b"\n") - len(old.subfolders)
        changed = await self._changed(folder_id) if count >= _MANY_NAMES else None
        if changed is None or _NAMES_PER_LOOKUP * len(changed) > count:
            return None
        keys = sorted({sort_key(name).partition(b"/")[0] for name in changed})
        lookups = (tree.find_key(folder_id, "file", key) for key in keys)
        files = old.lines[old.lines.index(b"\nF/") :]
        for key, entries in zip(keys, await gather_limited(_LOOKUPS_AT_ONCE, lookups), strict=True):
            files[_lines_of(files, key)] = b"".join(_line(b"F", x.name, key) for x in entries)
        new = (await _read_names(tree, folder_id, only_folders=True)).get(folder_id, _Names())
        new.lines += files
        return new

    async def _changed(self, folder_id: str) -> Collection[str] | None:
        tree, since = self._tree, self._since
        # New shares have no records, and neither have the moves of version 0.3.
        if folder_id == ROOT and any([x.version > since async for x in tree.row.scan(MOUNTS)]):
            return None
        if not self._is_read and await tree.is_indexed():
            self._names, self._is_read = await changed_names(tree, since), True
        return None if self._names is None else self._names.get(folder_id, ())


def _line(kind: bytes, name: str, key: bytes) -> bytes:
    return b"\n%b/%b" % (kind, key if key.isascii() else b"%b\t%b" % (fold(name).encode(), key))


def _lines_of(files: bytearray, key: bytes) -> slice:
    """Return where the lines with a key are or belong. They have the order of their cells."""

    def column_at(position: int) -> bytes:
        start, stop = files.rfind(b"\n", 0, position + 1), files.find(b"\n", position + 1)
        line = files[start + len(b"\nF/") : stop if stop >= 0 else None]
        return bytes(line.rpartition(b"\t")[2]) + b"/"

    positions, column = range(len(files)), key + b"/"
    start = bisect_left(positions, column, key=column_at)
    return slice(start, bisect_right(positions, column, start, key=column_at))


async def _read_names(
    tree: Tree[Read], folder_id: str, *, only_folders: bool = False
) -> dict[str, _Names]:
    """Return the names in a folder, or in all folders if the id is "", also in deleted ones."""
    folders: dict[str, _Names] = {}
    async for parent, name, key, subfolder in tree.names(folder_id, only_folders=only_folders):
        names = folders.get(parent) or folders.setdefault(parent, _Names())
        names.lines += _line(b"D" if subfolder else b"F", name, key)
        if subfolder:
            names.subfolders[subfolder[0]] = subfolder[1]
    if not folder_id:
        for names in list(folders.values()):
            for subfolder_id, version in names.subfolders.items():
                folders.setdefault(subfolder_id, _Names()).version = version
    return folders


def _compress(folders: dict[str, _Names]) -> bytes:
    return zlib.compress(msgspec.msgpack.encode(folders), 1)


def _decompress(parts: Sequence[bytes]) -> dict[str, _Names]:
    return msgspec.msgpack.decode(zlib.decompress(b"".join(parts)), type=dict[str, _Names])


def _find(
    folders: Mapping[str, _Names],
    folder_id: str,
    words: Sequence[bytes],
    limit: int,
    with_hidden: bool,
) -> list[_Match]:
    """Return entries below a folder whose names contain all words."""
    below = [folder_id]
    for each in below:  # grows meanwhile
        below += folders[each].subfolders if each in folders else ()
    present = {each: folders[each].lines for each in below if each in folders}

    def count(needle: bytes) -> int:
        return sum(lines.count(needle) for lines in present.values())

    found: dict[_Match, None] = {}
    rarest = min(words, key=count) if len(words) > 1 else words[0]
    # First the names that start with the first word.
    for start in (b"/" + words[0], b""):
        needle = start if start and rarest == words[0] else rarest
        lines = ((each, line) for each in present for line in _lines_with(present[each], needle))
        for each, line in islice(lines, _MAX_COMPARED):
            folded = line.partition(b"\t")[0]
            if start in folded and all(word in folded for word in words):
                key = line[2:].rpartition(b"\t")[2]
                if line.startswith(b"D"):
                    found[_Match(each, "folder", key)] = None
                elif with_hidden or not is_finder_name(key.decode(errors="replace")):
                    found[_Match(each, "file", key)] = None
                if len(found) == limit:
                    return list(found)
    return list(found)


def _lines_with(lines: bytearray, needle: bytes) -> Iterator[bytes]:
    position = lines.find(needle)
    while position >= 0:
        start = lines.rfind(b"\n", 0, position) + 1
        stop = lines.find(b"\n", position)
        stop = len(lines) if stop < 0 else stop
        yield bytes(lines[start:stop])
        position = lines.find(needle, stop)
