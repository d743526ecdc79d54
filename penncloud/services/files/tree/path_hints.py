"""A cache of the entries that this process has found for names and ids.

The column of an entry contains the id of its folder, so a path can be read in one request only if these ids
are guessed. A hint only chooses which cells are read, so a wrong one does not change the result.
An `UploadHint` is verified by the conditions of the mutation that relies on it.

Without any hints, the uploads of `bench.webdav --only-tiny` take a third more CPU time, and a download
from three folders deep takes 6 round trips to the store instead of 2.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

import msgspec

from penncloud.platform.cache import ENTRY_BYTES, Cache
from penncloud.services.files.tree.entries import Entry, Folder, Kind
from penncloud.store.table import SubOperation

# For each kind of hint, so that many files do not displace the folders.
MAX_HINTS: Final = 10_000
# A larger content is not read on a guess.
MAX_GUESSED_BYTES: Final = 64 * 1024
# Later files of a listing get no hints. Few of them are downloaded, and a hint saves only one read.
_HINTED_MEMBERS: Final = 20


class Hint(msgspec.Struct, frozen=True, gc=False):
    """The cached facts about a file or folder, such as its id, that decide which cells are prefetched."""

    id: str
    kind: Kind
    owner: str  # if it stands for the entry with this id in the tree of another owner
    has_versions: bool
    small_blob: str  # the id of its blob, if that is one small cell
    is_inline: bool  # that cell is in the same row

    @staticmethod
    def of(entry: Entry) -> Hint:
        blob = entry.blob
        is_small = blob.row or (0 < blob.size <= MAX_GUESSED_BYTES and not blob.parts_bytes)
        small_blob = blob.content_id if is_small else ""
        return Hint(
            id=entry.id,
            kind=entry.kind,
            owner=entry.owner,
            has_versions=entry.has_versions,
            small_blob=small_blob,
            is_inline=bool(blob.row),
        )


class OwnerHint(msgspec.Struct, frozen=True, gc=False):
    """Cached facts about an owner of files, which decide what account and quota data is prefetched."""

    is_group: bool = False
    has_quota: bool = False


class UploadHint(msgspec.Struct, frozen=True):
    """A folder that just got a new file. While `conditions` hold, more files can be added without a read."""

    folder: Folder
    conditions: tuple[SubOperation, ...]


class PathHints:
    """A cache of file and folder ids by name, used to guess which cells to prefetch for a path.

    It serves all owners. Most keys are only hashes: a collision is just a wrong hint.
    """

    def __init__(self, max_hints: int = MAX_HINTS) -> None:
        self._folders: Cache[int, Hint] = Cache("folder_hints", max_hints * ENTRY_BYTES)
        self._files: Cache[int, Hint] = Cache("file_hints", max_hints * ENTRY_BYTES)
        self._places: Cache[int, tuple[str, str]] = Cache("place_hints", max_hints * ENTRY_BYTES)
        self._owners: Cache[int, OwnerHint] = Cache("owner_hints", max_hints * ENTRY_BYTES)
        self._sharers: Cache[int, str] = Cache("sharer_hints", max_hints * ENTRY_BYTES)
        self._uploads: Cache[tuple[str, tuple[str, ...]], UploadHint] = Cache(
            "upload_hints", max_hints * ENTRY_BYTES
        )

    def upload(self, owner: str, path: tuple[str, ...]) -> UploadHint | None:
        """Return the cached facts for uploading into a file's folder, unless the file is known to exist."""
        hint = self._uploads.get((owner, path[:-1]))
        return None if hint is None or self.entry(owner, hint.folder.id, path[-1]) else hint

    def set_upload(self, owner: str, hint: UploadHint) -> None:
        folder = hint.folder
        self._uploads.put((owner, folder.names), hint, size_bytes=ENTRY_BYTES * (1 + folder.depth))

    def discard_upload(self, owner: str, folder: Folder) -> None:
        self._uploads.discard((owner, folder.names))

    def owner(self, owner: str) -> OwnerHint:
        return self._owners.get(hash(owner)) or OwnerHint()

    def set_owner(self, owner: str, hint: OwnerHint) -> None:
        self._owners.put(hash(owner), hint)

    def sharer(self, user: str) -> str | None:
        """Return the owner in whose tree a user's last lookup by id has ended."""
        return self._sharers.get(hash(user))

    def set_sharer(self, user: str, owner: str) -> None:
        _set(self._sharers, hash(user), owner)

    def entry(self, owner: str, folder_id: str, name: str) -> Hint | None:
        key = hash((owner, folder_id, name))
        return self._folders.get(key) or self._files.get(key)

    def set_entry(self, owner: str, folder_id: str, name: str, hint: Hint | None) -> None:
        key = hash((owner, folder_id, name))
        is_folder = hint is not None and hint.kind == "folder"
        if hint is None or (self._folders if is_folder else self._files).get(key) != hint:
            _set(self._folders, key, hint if is_folder else None)
            _set(self._files, key, None if is_folder else hint)

    def place(self, owner: str, entry_id: str) -> tuple[str, str] | None:
        """Return the last known folder id and name of an entry, or None."""
        return self._places.get(hash((owner, entry_id)))

    def set_place(self, owner: str, entry_id: str, place: tuple[str, str] | None) -> None:
        _set(self._places, hash((owner, entry_id)), place)

    def remember(self, owner: str, entry: Entry) -> None:
        """Cache the id and location of a file or folder that was written or listed, for later prefetching."""
        self.set_entry(owner, entry.folder, entry.name, Hint.of(entry))
        if entry.is_folder:
            self.set_place(owner, entry.id, (entry.folder, entry.name))

    def remember_listed(self, owner: str, entries: Iterable[Entry]) -> None:
        """Like `remember`, for the subfolders and the first files of a listing."""
        for number, entry in enumerate(entries):
            if number >= _HINTED_MEMBERS and not entry.is_folder:
                break
            self.remember(owner, entry)


def _set[T](cache: Cache[int, T], key: int, value: T | None) -> None:
    if value is None:
        cache.discard(key)
    elif cache.get(key) != value:
        cache.put(key, value)
