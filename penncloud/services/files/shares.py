"""Sharing files and folders with other users and by links.

A share refers to the id of a file or folder, so it survives renames and moves. It ends when the entry is
deleted, and works again when it is restored. Likewise, it does not work while its owner is disabled.

Sharing with a user
    The file or folder appears in the root of that user's files, as an entry with the name of its owner.

    files/OWNER    grant/ID/USER    `Grant`; without it USER has no access
    files/USER     mount/ID         name of the owner
    files/USER     e/root/...       the entry in the root; USER can rename it

Links
    Everyone who knows the address of a link has access, unless it has a password.

    files/OWNER    link/TOKEN       `Link`; without it the link does not work
    link/TOKEN     owner            name of the owner

Rights are stored with the owner only, so one mutation revokes them. The other cells only help to find them.
"""

from __future__ import annotations

from typing import Final

import msgspec
from attrs import frozen

from penncloud.platform.environment import Environment
from penncloud.services.base import base64url
from penncloud.services.base.concurrency import both, retry_on_conflict
from penncloud.services.files.entries import ROOT, Entry, FilesError, NoSuchEntry
from penncloud.services.files.folder_sizes import add_to_sizes
from penncloud.services.files.trash import take_from_trash
from penncloud.services.files.tree import (
    MOUNTS,
    Tree,
    delete_entry,
    delete_node,
    files_row,
    if_name_unchanged,
    if_unchanged,
    put_entry,
)
from penncloud.services.identity.accounts import find_account
from penncloud.store.table import (
    Cell,
    Conflict,
    DeleteCell,
    IfVersion,
    PutCell,
    SubOperation,
    Table,
    scan_all,
)

MAX_LINKS: Final = 1000
MAX_GRANTS: Final = 1000
_LINKS: Final = b"link/"
_GRANTS: Final = b"grant/"
_OWNER: Final = b"owner"


class CannotShare(FilesError):
    """The file or folder cannot be shared in this way. The message gives the reason to the user."""


class NoSuchLink(FilesError):
    """The link does not exist, has expired, leads to something deleted, or its owner is disabled."""

    def __init__(self) -> None:
        super().__init__("this link does not exist or has expired")


class Grant(msgspec.Struct, frozen=True, omit_defaults=True):
    """The right of one user to access a file or folder."""

    created: float  # Unix seconds
    can_edit: bool = False
    entry_id: str = ""  # not stored
    user: str = ""  # not stored


class Link(msgspec.Struct, frozen=True, omit_defaults=True):
    """A public link to a file or folder.

    `can_upload`: visitors can add files to the folder, but neither see nor change its contents.
    """

    entry_id: str
    created: float  # Unix seconds
    expires: float | None = None
    password_hash: str = ""
    can_upload: bool = False
    token: str = ""  # not stored


@frozen
class OpenLink:
    """A valid link and the file or folder to which it leads, in the tree of its owner."""

    link: Link
    owner: str
    entry: Entry


class Shares:
    """The files and folders that one user shares."""

    def __init__(self, table: Table, environment: Environment, user: str) -> None:
        self._table = table
        self._environment = environment
        self._user = user
        self._tree = Tree(table, user)
        self._row = self._tree.row

    async def grants(self) -> list[Grant]:
        """Return the rights that the user has given to others."""
        found = []
        async for cell in scan_all(self._table, self._row, _GRANTS):
            entry_id, _, user = cell.col.removeprefix(_GRANTS).decode().partition("/")
            grant = msgspec.json.decode(cell.value, type=Grant)
            found.append(msgspec.structs.replace(grant, entry_id=entry_id, user=user))
        return found

    async def check_recipient(self, user: str) -> None:
        """Raise CannotShare unless this is the name of another user."""
        if user == self._user:
            raise CannotShare("this file or folder is yours")
        if await find_account(self._table, user) is None:
            raise CannotShare(f"there is no user “{user}”")

    async def share(self, entry: Entry, user: str, *, can_edit: bool) -> bool:
        """Share a file or folder with a user, or change the right that the user has.

        Return whether the user had no access before.
        Raises CannotShare, NoSuchEntry, NameTaken.
        """
        if entry.owner or entry.id == ROOT:
            raise CannotShare("only your own files and folders can be shared")
        await self.check_recipient(user)
        existing = await find_grant(self._table, self._user, entry.id, user)
        if existing is None and len(await self.grants()) >= MAX_GRANTS:
            raise CannotShare(f"at most {MAX_GRANTS} shares are possible")
        entry = await self._with_node(entry)
        grant = Grant(self._environment.now(), can_edit)
        await self._table.put(self._row, _grant_column(entry.id, user), msgspec.json.encode(grant))
        await self._mount(entry, Tree(self._table, user))
        return existing is None

    async def unshare(self, entry_id: str, user: str) -> None:
        """End the access of a user, and remove the file or folder from the user's root."""
        await self._table.delete(self._row, _grant_column(entry_id, user))
        await unmount(Tree(self._table, user), entry_id)

    async def links(self) -> list[Link]:
        """Return the user's links, also expired ones."""
        return [_link(cell) async for cell in scan_all(self._table, self._row, _LINKS)]

    async def find_link(self, token: str) -> Link:
        """Return a link of the user, also an expired one. Raises NoSuchLink."""
        cell = await self._table.get(self._row, _LINKS + token.encode())
        if cell is None:
            raise NoSuchLink
        return _link(cell)

    async def shared_ids(self) -> frozenset[str]:
        """Return the ids of the files and folders that others can access, as users or by a valid link."""
        grants, links = await both(self.grants(), self.links())
        now = self._environment.now()
        by_link = {link.entry_id for link in links if link.expires is None or link.expires > now}
        return frozenset(by_link.union(grant.entry_id for grant in grants))

    async def create_link(
        self,
        entry: Entry,
        *,
        expires: float | None = None,
        password_hash: str = "",
        can_upload: bool = False,
    ) -> Link:
        """Create a link to a file or folder. Raises CannotShare, NoSuchEntry."""
        if entry.owner or entry.id == ROOT:
            raise CannotShare("only your own files and folders can be shared")
        if can_upload and not entry.is_folder:
            raise CannotShare("only folders can receive files from others")
        if len(await self.links()) >= MAX_LINKS:
            raise CannotShare(f"at most {MAX_LINKS} links are possible")
        entry = await self._with_node(entry)
        token = base64url.encode(self._environment.entropy(16))
        link = Link(
            entry.id,
            self._environment.now(),
            expires=expires,
            password_hash=password_hash,
            can_upload=can_upload,
        )
        await self._table.put(_link_row(token), _OWNER, self._user.encode())
        await self._table.put(self._row, _LINKS + token.encode(), msgspec.json.encode(link))
        return msgspec.structs.replace(link, token=token)

    async def change_link(self, link: Link) -> None:
        """Change the password, the expiry or the access of a link. Raises NoSuchLink, CannotShare."""
        column = _LINKS + link.token.encode()
        cell = await self._table.get(self._row, column)
        if cell is None:
            raise NoSuchLink
        _, entry = await self._tree.find_id(link.entry_id)
        if link.can_upload and not entry.is_folder:
            raise CannotShare("only folders can receive files from others")
        stored = msgspec.structs.replace(link, token="")
        try:
            await self._table.put_if_version(
                self._row, column, cell.version, msgspec.json.encode(stored)
            )
        except Conflict as conflict:
            raise CannotShare("this link was changed at the same time") from conflict

    async def delete_link(self, token: str) -> None:
        """Delete a link. Deleting it again is no error."""
        if await self._table.delete(self._row, _LINKS + token.encode()):
            await self._table.delete(_link_row(token), _OWNER)

    @retry_on_conflict
    async def _with_node(self, entry: Entry) -> Entry:
        """Return the current entry, and make sure that it can be found by its id.

        Files of version 0.2 cannot until they are written again.
        """
        current = await self._tree.find(entry.folder, entry.name)
        if current is None or current.id != entry.id:
            raise NoSuchEntry(f"“{entry.name}” does not exist")
        current = await self._tree.with_size(current)
        operations = [if_unchanged(current), *put_entry(current)]
        result = await self._table.mutate(self._row, operations)
        return msgspec.structs.replace(current, version=result.version)

    @retry_on_conflict
    async def _mount(self, entry: Entry, recipient: Tree) -> None:
        column = MOUNTS + entry.id.encode()
        mount = await self._table.get(recipient.row, column)
        if mount is not None:
            return
        name = await recipient.free_name(ROOT, entry.name)
        mounted = Entry(entry.id, name, entry.kind, entry.modified, folder=ROOT, owner=self._user)
        operations = [
            IfVersion(column, 0),
            PutCell(column, self._user.encode()),
            *if_name_unchanged(ROOT, name, None),
            *put_entry(mounted),
            *add_to_sizes((await recipient.folder(ROOT), 0), now=self._environment.now()),
        ]
        await self._table.mutate(recipient.row, operations)


async def find_grant(table: Table, owner: str, entry_id: str, user: str) -> Grant | None:
    """Return the right of a user to access a file or folder, or None."""
    cell = await table.get(files_row(owner), _grant_column(entry_id, user))
    return None if cell is None else msgspec.json.decode(cell.value, type=Grant)


async def valid_grant(table: Table, owner: str, entry_id: str, user: str) -> Grant | None:
    """Return the right of a user like `find_grant`, but None while the owner is disabled."""
    grant, is_disabled = await both(
        find_grant(table, owner, entry_id, user), _is_disabled(table, owner)
    )
    return None if is_disabled else grant


async def unmount(recipient: Tree, entry_id: str) -> None:
    """Remove a file or folder that is no longer shared from the recipient's root or trash."""
    column = MOUNTS + entry_id.encode()
    operations: list[SubOperation] = [DeleteCell(column)]
    try:
        _, entry = await recipient.find_id(entry_id)
    except NoSuchEntry:
        # Emptying the trash deletes `column`, which would end a later share of the same entry.
        operations += await take_from_trash(recipient, entry_id)
    else:
        if not entry.owner:
            return
        operations += [if_unchanged(entry), delete_entry(entry), delete_node(entry)]
        operations += add_to_sizes((await recipient.folder(ROOT), 0))
    try:
        await recipient.table.mutate(recipient.row, operations)
    except Conflict:
        # It has just been renamed or deleted. Without a grant, it is not shown.
        return


async def open_link(table: Table, token: str, now: float) -> OpenLink:
    """Return what a link leads to. Raises NoSuchLink."""
    if not (token.isascii() and len(token) == 22):
        raise NoSuchLink
    owner = await table.get(_link_row(token), _OWNER)
    if owner is None:
        raise NoSuchLink
    tree = Tree(table, owner.value.decode())
    cell, is_disabled = await both(
        table.get(tree.row, _LINKS + token.encode()), _is_disabled(table, tree.user)
    )
    if cell is None or is_disabled:
        raise NoSuchLink
    link = _link(cell)
    if link.expires is not None and link.expires <= now:
        raise NoSuchLink
    try:
        _, entry = await tree.find_id(link.entry_id)
    except NoSuchEntry as error:
        raise NoSuchLink from error
    return OpenLink(link, owner.value.decode(), await tree.with_size(entry))


async def _is_disabled(table: Table, user: str) -> bool:
    account = await find_account(table, user)
    return account is not None and account.disabled


def _link(cell: Cell) -> Link:
    link = msgspec.json.decode(cell.value, type=Link)
    return msgspec.structs.replace(link, token=cell.col.removeprefix(_LINKS).decode())


def _grant_column(entry_id: str, user: str) -> bytes:
    return _GRANTS + f"{entry_id}/{user}".encode()


def _link_row(token: str) -> bytes:
    return b"link/" + token.encode()
