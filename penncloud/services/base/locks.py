"""Locks that WebDAV clients take while they edit (RFC 4918, 6).

The locks of an owner are one cell, `locks`, in a row of the feature that has the locked things.

A lock belongs to a path, not to an entry, so it does not move with the file. WebDAV clients and the editor of
Word files take locks. Whoever replaces a file's content obeys them, see `files.writing.locked_files`.

Users with whom a folder is shared see it under another path. Its locks are stored with its owner, under the
path that the owner sees.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Collection, Iterable, Sequence
from typing import Final

import msgspec
from attrs import field, frozen

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import tr
from penncloud.platform.stored import Stored
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.records import Layout, Row, json_of, valid_until

MAX_LOCKS: Final = 500
MAX_TIMEOUT_S: Final = 3600

Path = tuple[str, ...]


class Tab(Stored, frozen=True):
    """A browser tab that edits a file, or waits to. `token` and `user` are those of its lock."""

    token: str
    user: str
    name: str  # to show to others


class Editing(Stored, frozen=True, omit_defaults=True):
    """Marks a lock as that of the editor in a browser. `waiting` gets the lock when it is released."""

    document_id: str
    name: str  # of the person who edits
    waiting: Tab | None = None


class Lock(Stored, frozen=True, omit_defaults=True):
    """A write lock. `path` has the names from the root to the locked file or folder."""

    token: str
    path: Path
    is_exclusive: bool
    is_deep: bool  # includes everything below a folder
    owner: str  # XML in which the client describes who has the lock
    expires: float  # Unix seconds
    user: str = ""  # who created it; "" if unknown
    editing: Editing | None = None

    def covers(self, path: Path) -> bool:
        return path == self.path or (self.is_deep and is_below(path, self.path))


LOCK_CELLS: Final = Layout()
LOCK_LIST: Final = LOCK_CELLS.column("locks", json_of(list[Lock]), "the locks of WebDAV clients")


class Locked(PennCloudError):
    """Another client has locked the file or folder. `lock` is its lock."""

    def __init__(self, lock: Lock) -> None:
        name = lock.path[-1] if lock.path else "/"
        super().__init__(tr("“{name}” is locked by another app", name=name))
        self.lock = lock


class NoSuchLock(PennCloudError):
    """There is no lock with this token on the path, or it has expired."""


class TooManyLocks(PennCloudError):
    """The user has `MAX_LOCKS` locks."""


class ReadOnlyLocks(PennCloudError):
    """The user may see the locks, but not change them."""


@frozen(eq=False)
class Locks:
    """The locks on the files of one owner, as a user sees them. Every method raises Unavailable.

    now: returns Unix seconds.
    can_edit: whether the user may change the locks. Otherwise the methods that do so raise ReadOnlyLocks.
    root, seen_root: path of a shared file or folder for its owner and for the user. Only locks that cover it
        or something below it are included.
    remove_ended: is called with a user whose lock is in the way. It removes the locks to which the user has
        lost the right, and returns whether there were any.
    """

    _row: Row
    _now: Callable[[], float]
    _root: Path = ()
    _seen_root: Path = ()
    _can_edit: bool = field(default=False, kw_only=True)
    _remove_ended: Callable[[str], Awaitable[bool]] | None = None

    async def all(self) -> Sequence[Lock]:
        """Return all locks that have not expired."""
        locks, _ = await self._read()
        return [
            msgspec.structs.replace(lock, path=self._seen(lock.path))
            for lock in locks
            if lock.covers(self._root) or is_below(lock.path, self._root)
        ]

    async def despite_ended(self, attempt: Callable[[], Awaitable[None]]) -> None:
        """Call `attempt`. If it hits a lock whose user has lost access, remove that lock and retry."""
        while True:
            try:
                return await attempt()
            except Locked as error:
                user = error.lock.user
                if not (user and self._remove_ended and await self._remove_ended(user)):
                    raise

    async def add(self, lock: Lock) -> None:
        """Store a new lock. Raises Locked if it conflicts with another lock, and TooManyLocks."""
        await self.despite_ended(lambda: self._add(lock))

    @retry_on_conflict
    async def _add(self, lock: Lock) -> None:
        lock = msgspec.structs.replace(lock, path=self._original(lock.path))
        locks, version = await self._read()
        for other in locks:
            overlaps = other.covers(lock.path) or (lock.is_deep and is_below(other.path, lock.path))
            if overlaps and (lock.is_exclusive or other.is_exclusive):
                raise Locked(msgspec.structs.replace(other, path=self._seen(other.path)))
        if len(locks) >= MAX_LOCKS:
            raise TooManyLocks("too many files are locked")
        await self._write([*locks, lock], version)

    @retry_on_conflict
    async def refresh(self, path: Path, tokens: Iterable[str], expires: float) -> Lock:
        """Extend the first lock that has one of the tokens and covers the path. Raises NoSuchLock."""
        locks, version = await self._read()
        old = _find(locks, self._original(path), tokens)
        new = msgspec.structs.replace(old, expires=expires)
        await self._write([new if lock is old else lock for lock in locks], version)
        return msgspec.structs.replace(new, path=self._seen(new.path))

    @retry_on_conflict
    async def remove(self, path: Path, token: str) -> None:
        """Remove the lock that has this token and covers the path. Raises NoSuchLock."""
        locks, version = await self._read()
        removed = _find(locks, self._original(path), [token])
        await self._write([lock for lock in locks if lock is not removed], version)

    @retry_on_conflict
    async def update(self, change: Callable[[Sequence[Lock]], Sequence[Lock]]) -> None:
        """Replace all unexpired locks, with their owner's paths, atomically. Raises TooManyLocks."""
        locks, version = await self._read()
        changed = list(change(locks))
        if len(changed) > max(len(locks), MAX_LOCKS):
            raise TooManyLocks("too many files are locked")
        if changed != locks:
            await self._write(changed, version)

    @retry_on_conflict
    async def remove_tree(self, path: Path) -> None:
        """Remove all locks on a path and below it, because its file or folder was moved or deleted."""
        locks, version = await self._read()
        tree = self._original(path)
        kept = [lock for lock in locks if lock.path != tree and not is_below(lock.path, tree)]
        if len(kept) < len(locks):
            await self._write(kept, version)

    @retry_on_conflict
    async def remove_user(self, user: str) -> None:
        """Remove the locks that a user has created, also those that have expired."""
        locks, version = await self._read(with_expired=True)
        kept = [lock for lock in locks if lock.user != user]
        if len(kept) < len(locks):
            await self._write(kept, version)

    def _original(self, path: Path) -> Path:
        return self._root + path[len(self._seen_root) :]

    def _seen(self, path: Path) -> Path:
        return self._seen_root + path[len(self._root) :]

    async def _read(self, *, with_expired: bool = False) -> tuple[list[Lock], int]:
        """Return the locks that have not expired, and the version of their cell."""
        stored, now = await self._row.read(LOCK_LIST), self._now()
        locks = stored.value or []
        for lock in locks:
            if lock.expires > now:
                valid_until(lock.expires)
        return [lock for lock in locks if with_expired or lock.expires > now], stored.version

    async def _write(self, locks: list[Lock], version: int) -> None:
        if not self._can_edit:
            raise ReadOnlyLocks("this is shared with you to view, but not to change")
        await self._row.put_if_version(LOCK_LIST, version, locks)


def is_below(path: Path, folder: Path) -> bool:
    return len(path) > len(folder) and path[: len(folder)] == folder


def check_locks(
    locks: Iterable[Lock],
    tokens: Collection[str],
    path: Path,
    *,
    changes_folder: bool = False,
    is_tree: bool = False,
) -> None:
    """Raise Locked unless the client has the locks that it needs to change a file or folder.

    tokens: those of the client's locks.
    changes_folder: the name is added to its folder or removed from it.
    is_tree: the change includes everything below the folder.
    """
    locks = list(locks)
    changed = {path}
    if changes_folder and path:
        changed.add(path[:-1])
    if is_tree:
        changed.update(lock.path for lock in locks if is_below(lock.path, path))
    for each in changed:
        covering = [lock for lock in locks if lock.covers(each)]
        # Of several shared locks, one is enough (RFC 4918, 7).
        if covering and not any(lock.token in tokens for lock in covering):
            raise Locked(covering[0])


def _find(locks: Iterable[Lock], path: Path, tokens: Iterable[str]) -> Lock:
    tokens = frozenset(tokens)
    for lock in locks:
        if lock.token in tokens and lock.covers(path):
            return lock
    raise NoSuchLock("there is no such lock on this file or folder")
