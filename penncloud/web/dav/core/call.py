"""A WebDAV request: the files that it is about, and its conditions and locks."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress

from attrs import define, field, frozen

from penncloud.services.files import Entry, Folder, Home, Item, NoSuchEntry, ReadOnly
from penncloud.services.files.locks import Lock, Locks, Path, check_locks, is_below
from penncloud.web.core.errors import WebError
from penncloud.web.core.request import WebRequest
from penncloud.web.dav.core.addresses import Root
from penncloud.web.dav.core.if_header import ConditionList, IfHeader


@frozen
class Target:
    """Path at which a file or folder is created. `existing` is the entry that it replaces, or None."""

    path: Path
    folder: Folder
    existing: Entry | None

    @property
    def name(self) -> str:
        return self.path[-1]


@define
class Call:
    """A request, and what all methods need."""

    request: WebRequest
    root: Root
    path: Path
    home: Home
    if_header: IfHeader
    # By the first name of their path: everything below a shared folder has the locks of its owner.
    _locks: dict[Path, tuple[Locks, Sequence[Lock]]] = field(factory=dict)

    async def entry(self) -> Entry:
        """Return the file or folder at the address."""
        return await self.home.lookup(self.path)

    def depth(self, default: str) -> str:
        """Return the header Depth: "0", "1" or "infinity". Raises WebError."""
        depth = (self.request.getHeader("depth") or default).strip().lower()
        if depth not in ("0", "1", "infinity"):
            raise WebError(400, "The header Depth must be 0, 1 or infinity.")
        return depth

    def respond(self, status: int) -> bytes:
        """Set the status of a response without a body."""
        self.request.setResponseCode(status)
        return b""

    @property
    def is_conditional(self) -> bool:
        """Whether the client has checked in which state the file or folder is."""
        names = ("if-match", "if-none-match", "if-unmodified-since", "if")
        return any(self.request.getHeader(name) is not None for name in names)

    def item(self, entry: Entry) -> Item:
        """Return the entry for a change. Conditions have to be true until then."""
        return Item(entry.folder, entry.name, entry.version if self.is_conditional else None)

    async def target(self, path: Path) -> Target:
        """Return where to create `path`. Raises WebError if its folder does not exist."""
        if not path:
            raise WebError(403, "The root folder cannot be changed.")
        try:
            folder = await self.home.resolve(path[:-1])
        except NoSuchEntry:
            folder = None
        if not isinstance(folder, Folder):
            raise WebError(409, "The folder does not exist.")
        return Target(path, folder, await self.home.find(folder.id, path[-1]))

    async def locks_for(self, path: Path) -> Sequence[Lock]:
        """Return the locks that can cover a path, which are read once until `forget_locks`."""
        _, locks = await self._read_locks(path)
        return locks

    async def _read_locks(self, path: Path) -> tuple[Locks, Sequence[Lock]]:
        if path[:1] not in self._locks:
            stored = await self.home.locks(path)
            self._locks[path[:1]] = stored, await stored.all()
        return self._locks[path[:1]]

    def forget_locks(self) -> None:
        """Read the locks again when they are needed, because time has passed."""
        self._locks.clear()

    async def own_locks(self, path: Path) -> Sequence[Lock]:
        """Return those of `locks_for` whose tokens the client has sent, and which the user has created.

        Everybody who can read a file sees its tokens, so a token alone is not enough (RFC 4918, 6.4).
        """
        tokens, users = self.if_header.tokens, ("", self.request.login.name)
        locks = await self.locks_for(path)
        return [lock for lock in locks if lock.token in tokens and lock.user in users]

    async def check_if_header(self) -> None:
        """Raise WebError (412) if the header If is false. Without lists it is true."""
        self.forget_locks()
        lists = self.if_header.lists
        for each in lists:
            if await self._is_true(each):
                return
        if lists:
            raise WebError(412, "The file or its lock has been changed in the meantime.")

    async def _is_true(self, conditions: ConditionList) -> bool:
        url = conditions.url.encode()
        try:
            path = self.root.path_of_url(self.request, url) if url else self.path
        except WebError:
            # RFC 4918, 10.4.4: an address without a resource has no lock and no ETag.
            return all(each.negated for each in conditions.conditions)
        tokens = {lock.token for lock in await self.locks_for(path) if lock.covers(path)}
        etag = ""
        if any(each.etag for each in conditions.conditions):
            with suppress(NoSuchEntry):
                etag = f'"{(await self.home.lookup(path)).etag}"'
        return all(
            (each.token in tokens if each.token else each.etag == etag) != each.negated
            for each in conditions.conditions
        )

    async def check_locks(
        self, path: Path, *, changes_folder: bool = False, is_tree: bool = False
    ) -> None:
        """Raise Locked unless the client has the locks for a change. See the function `check_locks`."""
        locks = await self.locks_for(path)
        tokens = {lock.token for lock in await self.own_locks(path)}
        check_locks(locks, tokens, path, changes_folder=changes_folder, is_tree=is_tree)

    async def remove_locks(self, path: Path) -> None:
        """Remove the locks on a file or folder that was moved or deleted after `check_locks`."""
        # As read before the change: now the path of something shared no longer leads to its owner.
        stored, locks = await self._read_locks(path)
        if any(lock.path == path or is_below(lock.path, path) for lock in locks):
            with suppress(ReadOnly):
                await stored.remove_tree(path)
