"""Sharing files and folders with users and groups, and by links.

A share refers to the id of a file or folder, so it survives renames and moves. It ends when the entry is
deleted, and works again when it is restored. Likewise, it does not work while its owner is disabled.

A share with a user or group is a grant, see `identity.grants`. It is *mounted* in the root of each user to
whom it applies: an entry there has the name of the owner, and so has the cell `mount/ID`. The user can rename
the entry. A share with an audience is mounted only for those who follow an address into it.

Rights are stored with the owner only, so one mutation revokes them. The other cells only help to find them.
See also `links`.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Coroutine, Iterable, Mapping, Sequence
from contextlib import suppress
from datetime import date
from typing import Any, Final, Generic

import msgspec
from attrs import frozen

from penncloud.platform.i18n import Number, message_of, tr
from penncloud.services.base.concurrency import TaskPool, both, gather, retry_on_conflict
from penncloud.services.base.locks import Locks, NoSuchLock
from penncloud.services.base.records import UNKNOWN, Row
from penncloud.services.base.rights import Checked, Edit, Manage, Right
from penncloud.services.files.history.trash import take_from_trash
from penncloud.services.files.shares.links import (
    FILE_LINK,
    LINKS,
    OWNER,
    Link,
    NoSuchLink,
)
from penncloud.services.files.tree.audience_index import replace_folder
from penncloud.services.files.tree.cells import (
    MOUNTS,
    delete_entry,
    delete_node,
    if_name_unchanged,
    if_unchanged,
    put_entry,
    set_mount,
)
from penncloud.services.files.tree.entries import (
    ROOT,
    Entry,
    FilesError,
    NameTaken,
    NoSuchEntry,
    if_exists,
    is_team_folder_id,
    team_folder_id,
)
from penncloud.services.files.tree.folder_sizes import add_to_sizes, size_columns
from penncloud.services.files.tree.lookups import Locator
from penncloud.services.files.tree.rows import FILES, NAME_ROWS, POINTER_ROWS
from penncloud.services.files.tree.tree import Tree
from penncloud.services.identity.accounts import find_person_account
from penncloud.services.identity.audiences import AUDIENCE
from penncloud.services.identity.grants import NO_TERMS, CannotGrant, Grant, Terms
from penncloud.services.identity.group_changes import AccessStamp
from penncloud.services.identity.groups import find_group, group_members
from penncloud.services.identity.links.link import last_day_of
from penncloud.services.identity.rows import USER_ROWS
from penncloud.store.table import (
    Conflict,
    SubOperation,
)

MAX_LINKS: Final = 1000
_USERS_AT_ONCE: Final = 8


class CannotShare(FilesError):
    """The file or folder cannot be shared in this way. The message gives the reason to the user."""


class NoSuchShare(FilesError):
    """The owner does not share this file or folder with this recipient."""


@frozen
class Share:
    """A grant of a file or folder. `user` is the name of a user, or with `is_group` that of a group."""

    entry_id: str
    user: str
    is_group: bool
    can_edit: bool
    created: float  # Unix seconds
    terms: Terms = NO_TERMS
    audience: str = ""  # see `Grant`
    is_paused: bool = False

    @property
    def last_day(self) -> date | None:
        return last_day_of(self.terms.expires)

    @property
    def hides_download(self) -> bool:
        return "download" in self.terms.denied


def _share_of(grant: Grant) -> Share:
    return Share(
        entry_id=grant.item,
        user=grant.grantee,
        is_group=grant.is_group,
        can_edit=grant.can_edit,
        created=grant.created,
        terms=grant.terms,
        audience=grant.audience,
        is_paused=grant.is_paused,
    )


class Shares(Generic[Checked]):
    """Manages one owner's shares of files and folders with users and groups, and their public links.

    The item of a grant is the id of an entry.
    """

    def __init__(self, tree: Tree[Checked]) -> None:
        self._tree = tree
        self._owner = tree.user
        self._table = tree.table
        self._environment = tree.environment
        self._grants = tree.storage.grants

    async def grants(self, entry_id: str = "") -> list[Share]:
        """Return the owner's shares, or only those of an entry, including expired ones."""
        return list(map(_share_of, await self._grants.given(FILES, self._owner, entry_id)))

    async def grants_of(self, entry_ids: Iterable[str]) -> list[Share]:
        """Return the shares of some entries, including expired ones."""
        return list(map(_share_of, await self._grants.given_for(FILES, self._owner, entry_ids)))

    async def right(self, entry_id: str, user: str) -> Right:
        """Return what a user may do with a shared file or folder, and with everything in it."""
        return await self._grants.right(FILES, self._owner, entry_id, user)

    async def check_recipient(self, name: str, *, is_group: bool = False) -> None:
        """Raise CannotShare unless this is the name of another user, or of another group."""
        if name == self._owner:
            raise CannotShare(tr("this file or folder is yours"))
        if await (find_group if is_group else find_person_account)(self._table, name) is None:
            raise CannotShare(
                tr("there is no group “{name}”", name=name)
                if is_group
                else tr("there is no user “{name}”", name=name)
            )

    async def if_unchanged(self, entry_id: str, name: str) -> list[SubOperation]:
        """Return `conditions` that make `share` raise Conflict if the share changes after this call."""
        return await self._grants.if_unchanged(FILES, self._owner, [entry_id], name)

    async def share(
        self: Shares[Manage],
        entry: Entry,
        name: str,
        *,
        can_edit: bool,
        is_group: bool = False,
        maker: str = "",
        terms: Terms = NO_TERMS,
        conditions: Sequence[SubOperation] = (),
        restores: bool = False,
    ) -> Sequence[str]:
        """Share a file or folder with a user or group, or change its right.

        Return all recipients of a new share. With `restores`, an existing share is new to those who have
        removed it from their files. For `maker`, see `Grant`. Raises CannotShare, NoSuchEntry, NameTaken.
        """
        if entry.owner or entry.id == ROOT:
            raise CannotShare(tr("only your own files and folders can be shared"))
        await self.check_recipient(name, is_group=is_group)
        entry = await self._current(entry)
        if terms.expires is not None:
            await self._tree.expect_change()
        try:
            is_new = await self._grants.give(
                FILES,
                self._owner,
                entry.id,
                name,
                can_edit=can_edit,
                maker=maker,
                terms=terms,
                conditions=conditions,
            )
        except CannotGrant as error:
            raise CannotShare(message_of(error)) from error
        users = await group_members(self._table, name) if is_group else [name]
        mounted = []

        async def mount(user: str) -> None:
            if is_group:
                is_added = await self.mount_for_member(entry.id, user, restores=is_new or restores)
            else:
                is_added = await self._mount(entry, self._tree_of(user), is_new or restores)
            if is_added and restores:
                mounted.append(user)

        await _for_each(users, mount)
        if not is_new and (not can_edit or "change" in terms.denied):
            await self.remove_ended_locks()
        return users if is_new else mounted

    async def unshare(self: Shares[Manage], entry_id: str, name: str) -> None:
        """End a share, and remove the file or folder from the root of users who have no other access."""
        ended = [x for x in await self.grants(entry_id) if x.audience] if name == AUDIENCE else []
        await self._grants.revoke(FILES, self._owner, entry_id, name)
        audience = ended[0].audience if ended else ""
        if audience:
            await replace_folder(self._table, audience, (self._owner, entry_id), None)
        await _for_each(await self._users(name, audience), self.unmount_if_ended, entry_id)
        await self.remove_ended_locks()

    async def remove_expired(self: Shares[Manage]) -> float | None:
        """Remove the shares that have expired. Return the Unix time at which the next one expires."""
        later = []
        for grant in await self._grants.given(FILES, self._owner):
            if (expires := grant.terms.expires) is None:
                continue
            # A share that has expired by a wrong clock works again when that is corrected.
            timeline = await self._tree.storage.common.jobs.retention.timeline()
            due = max(expires, timeline.end(grant.created, expires - grant.created))
            if due <= timeline.now:
                # The grant goes last, because a repetition finds the mounts only through it.
                await _for_each(await self._users(grant.grantee), self.unmount_if_ended, grant.item)
                await self._grants.delete_if_expired(FILES, grant)
            else:
                later.append(due)
        return min(later, default=None)

    async def remove_ended_locks(self: Shares[Manage], user: str = "") -> bool:
        """Remove the locks of users who can no longer edit what they have locked, and so cannot unlock it.

        With `user`, look only at the locks of that one. Return whether any was removed.
        """
        locks = Locks(self._tree.writable_row(), self._environment.now, can_edit=True)
        held = [each for each in await locks.all() if each.user not in ("", self._owner)]
        held = [each for each in held if user in ("", each.user)]
        if not held:
            return False
        ids = {team_folder_id(self._owner), *(each.entry_id for each in await self.grants())}
        found = await Locator(self._tree).entries(ids)
        shared = {(*folder.names, entry.name): entry.id for folder, entry in found}
        can_edit: dict[tuple[str, tuple[str, ...]], bool] = {}
        for lock in held:
            above = (shared.get(lock.path[: depth + 1]) for depth in range(len(lock.path)))
            key = lock.user, tuple(filter(None, above))
            if key not in can_edit:
                can_edit[key] = await self._can_edit_any(*key)
            if not can_edit[key]:
                with suppress(NoSuchLock):
                    await locks.remove(lock.path, lock.token)
        return not all(can_edit.values())

    async def _can_edit_any(self, user: str, entry_ids: tuple[str, ...]) -> bool:
        account = await find_person_account(self._table, user)
        if account is None or account.disabled:
            return False
        accesses = await gather(
            self._grants.access(FILES, self._owner, each, user) for each in entry_ids
        )
        return any(each.allows("change", Right.EDIT) for each in accesses)

    async def mount_for_group(self: Shares[Manage], entry_id: str, group: str) -> None:
        await _for_each(await group_members(self._table, group), self.mount_for_member, entry_id)

    async def mount_for_member(
        self: Shares[Manage], entry_id: str, user: str, *, restores: bool = False
    ) -> bool:
        """Add a file or folder that is shared with a group to the root folder of one member.

        `restores`: also if the member has put it into the trash. Return whether it was added.
        """
        if user != self._owner:
            # A member whose root has no free name must not keep the others from getting it.
            with suppress(NoSuchEntry, NameTaken):
                entry = await self._tree.outline(entry_id)
                return await self._mount(entry, self._tree_of(user), restores)
        return False

    async def mount_for_audience(self: Shares[Manage], target_id: str, user: str) -> bool:
        """Add to a user's root the shares that give access to an item through an audience, like a channel.

        Return whether there are any.
        """
        found = await if_exists(self._tree.find_id(target_id))
        if found is None:
            return False
        entry_ids = [*found[0].ids, target_id]
        accesses = await self._grants.accesses(FILES, {self._owner: entry_ids}, user)
        shared = [key[1] for key, each in accesses.items() if any(x.audience for x in each.grants)]
        for entry_id in shared:
            await self.mount_for_member(entry_id, user, restores=True)
        return bool(shared)

    async def unmount_if_ended(self: Shares[Manage], entry_id: str, user: str) -> None:
        """Remove a shared item from a user's root, unless another share or a membership still applies."""
        is_member = is_team_folder_id(entry_id) and (
            user in await group_members(self._table, self._owner)
        )
        if not is_member and not await self._grants.granted(FILES, self._owner, entry_id, user):
            await self._unmount(entry_id, user)
        elif await self._is_mounted(entry_id, recipient := self._tree_of(user)):
            # The user's clients may have seen the right that has ended. The new ETag makes them sync.
            await recipient.writable_row().mutate(add_to_sizes((await recipient.folder(ROOT), 0)))

    async def hand_over(self: Shares[Manage], new_owner: str, new_ids: Mapping[str, str]) -> None:
        """Transfer shares and links to the new owner's copies of the files. This can be repeated.

        The copies have the same ids, except those in `new_ids`. The links are paused, because the former
        owner knows their URLs.
        """
        copies = self._tree_of(new_owner)
        grants, links = await both(self.grants(), self.links())
        copied = {}
        for entry_id in {grant.entry_id for grant in grants} | {link.entry_id for link in links}:
            with suppress(NoSuchEntry):
                _, copy = await copies.find_id(new_ids.get(entry_id, entry_id))
                if not copy.owner:
                    copied[entry_id] = copy.id
        await self._grants.hand_over(FILES, self._owner, new_owner, copied)
        of_new_owner = Shares(copies)
        for grant in grants:
            if grant.entry_id not in copied or grant.user == new_owner:
                continue
            users = await self._users(grant.user, grant.audience)
            if grant.entry_id in new_ids:
                await _for_each(users, self._unmount, grant.entry_id)
                await _for_each(users, of_new_owner.mount_for_member, copied[grant.entry_id])
            else:
                await _for_each(users, self._redirect, grant.entry_id, new_owner)
            if grant.audience:
                old, new = (self._owner, grant.entry_id), (new_owner, copied[grant.entry_id])
                await replace_folder(self._table, grant.audience, old, new)
                # Addresses with the name of the former owner are found only through a mount.
                await _for_each(users, of_new_owner.mount_for_member, new[1])
        group = await find_group(self._table, self._owner)
        now = self._environment.now()
        for link in links:
            is_orphaned = group and await FILE_LINK.is_orphaned(self._table, group, link, now)
            if link.entry_id in copied and not is_orphaned:
                moved = msgspec.structs.replace(link.transferred(), entry_id=copied[link.entry_id])
                await FILE_LINK.enlist(self._table, moved.linked(new_owner))
                await copies.writable_row().put(LINKS[link.token], moved)
                await self._pointer(link.token).put(OWNER, new_owner)

    async def delete_all(self: Shares[Manage]) -> None:
        """End all of an owner's shares and links, and delete their records unless a new owner has them."""
        for grant in await self.grants():
            users = await self._users(grant.user, grant.audience)
            await _for_each(users, self._unmount, grant.entry_id)
            if grant.audience:
                folder = self._owner, grant.entry_id
                await replace_folder(self._table, grant.audience, folder, None)
        await self._grants.delete_given(FILES, self._owner)
        for link in await self.links():
            operations: list[SubOperation] = [OWNER.if_value(self._owner), OWNER.delete()]
            with suppress(Conflict):
                await self._pointer(link.token).mutate(operations)
            await self._tree.writable_row().delete(LINKS[link.token])
        await FILE_LINK.unlist_all(self._table, self._owner)

    @property
    def watched_rows(self) -> tuple[bytes, ...]:
        """The store rows to watch for changes of shared items or their permissions, see `state`.

        The owner's tree has the grants, and the owner's account can be disabled.
        """
        return self._grants.watched_row(FILES, self._owner), USER_ROWS.row(self._owner)

    async def state(self, entry_id: str) -> tuple[str, AccessStamp]:
        """Return a shared item's ETag, which is "" while it is deleted, and its `Grants.stamp`."""
        try:
            _, entry = await self._tree.find_id(entry_id)
            etag = (await self._tree.with_size(entry)).etag
        except NoSuchEntry:
            etag = ""
        return etag, await self._grants.stamp(FILES, self._owner, entry_id)

    async def links(self) -> list[Link]:
        """Return the user's links, also expired ones."""
        return await self._tree.row.values(LINKS)

    async def find_link(self, token: str) -> Link:
        """Return a link of the user, also an expired one. Raises NoSuchLink."""
        link = await self._tree.row.get(LINKS[token])
        if link is None:
            raise NoSuchLink
        return link

    async def shared_ids(self) -> frozenset[str]:
        """Return the ids of the files and folders that others can access, as users or by a valid link."""
        grants, links = await both(self.grants(), self.links())
        now = self._environment.now()
        by_link = {link.entry_id for link in links if not link.has_expired(now)}
        return frozenset(by_link.union(x.entry_id for x in grants if not x.terms.has_expired(now)))

    async def is_any_shared(self, entry_ids: Collection[str]) -> bool:
        """Return whether one of some entries is among the `shared_ids`."""
        now = self._environment.now()
        if any(not each.terms.has_expired(now) for each in await self.grants_of(entry_ids)):
            return True
        return any(x.entry_id in entry_ids and not x.has_expired(now) for x in await self.links())

    async def create_link(
        self: Shares[Manage], entry: Entry, *, creator: str = "", **settings: Any
    ) -> Link:
        """Create a link to a file or folder, with these fields of `Link`. Raises CannotShare, NoSuchEntry.

        `creator` is the member who does that in a team folder.
        """
        link = Link(entry.id, created=0.0, **settings)
        if entry.owner or entry.id == ROOT:
            raise CannotShare(tr("only your own files and folders can be shared"))
        check_link_target(link, entry)
        if len(await self.links()) >= MAX_LINKS:
            raise CannotShare(tr("you can have up to {limit} links", limit=Number(MAX_LINKS)))
        await self._current(entry)
        user, common = creator or self._owner, self._tree.storage.common
        change = await FILE_LINK.create(common, user, link.consistent().linked(self._owner))
        link = change.link if creator else msgspec.structs.replace(change.link, creator=UNKNOWN)
        await self._pointer(link.token).put(OWNER, self._owner)
        await self._tree.writable_row().put(LINKS[link.token], link)
        await change.record(user)
        return link

    async def change_link(
        self: Shares[Manage], link: Link, *, expected: Link | None = None
    ) -> None:
        """Replace a stored link. Raises Conflict if it is gone, or is not the `expected` one."""
        old = await self._tree.row.read(LINKS[link.token])
        if old.value is None or expected not in (None, old.value):
            raise Conflict(0, None)
        await self._tree.writable_row().mutate(old.replace(link))

    async def delete_link(self: Shares[Manage], token: str, user: str = "") -> None:
        """Delete a link, with an audit entry if a user does that. Deleting it again is no error."""
        link = await self._tree.row.get(LINKS[token])
        if link and await self._tree.writable_row().delete(LINKS[token]):
            await self._pointer(token).delete(OWNER)
            await FILE_LINK.revoked(self._tree.storage.common, user, link.linked(self._owner))

    async def _current(self, entry: Entry) -> Entry:
        """Read an entry again. Raises NoSuchEntry."""
        current = await self._tree.find(entry.folder, entry.name)
        if current is None or current.id != entry.id:
            raise NoSuchEntry(tr("“{name}” does not exist", name=entry.name))
        return await self._tree.with_size(current)

    @retry_on_conflict
    async def _mount(self, entry: Entry, recipient: Tree[Edit], restores: bool) -> bool:
        column = MOUNTS[entry.id]
        owner = await recipient.row.get(column)
        # It can name the owner before an inheritance, or be in the user's trash.
        if (
            owner
            and restores
            and (owner != self._owner or not await if_exists(recipient.find_id(entry.id)))
        ):
            await unmount(recipient, entry.id)
            owner = await recipient.row.get(column)
        if owner is not None:
            return False
        name = await recipient.distinct_name(ROOT, entry.name, entry.kind)
        mounted = Entry(entry.id, name, entry.kind, entry.modified, folder=ROOT, owner=self._owner)
        operations = [
            column.if_missing(),
            *set_mount(entry.id, self._owner),
            *if_name_unchanged(ROOT, name, None),
            *put_entry(mounted),
            *add_to_sizes((await recipient.folder(ROOT), 0), now=self._environment.now()),
        ]
        await recipient.writable_row().mutate(operations)
        return True

    async def _users(self, name: str, audience: str = "") -> Sequence[str]:
        """Return the users who receive a share: the named user, or the members of the group or audience."""
        if audience:
            return sorted({*await self._grants.audiences.members(audience)} - {self._owner})
        group = await find_group(self._table, name)
        return [name] if group is None else group.members

    def _tree_of(self: Shares[Manage], other: str) -> Tree[Manage]:
        """Return write access to another user's files, to add or remove shared items and links there."""
        return Tree(self._tree.storage, other)

    def _pointer(self: Shares[Manage], token: str) -> Row:
        return POINTER_ROWS.open(self._table, token)

    async def _unmount(self: Shares[Manage], entry_id: str, user: str) -> None:
        recipient = self._tree_of(user)
        if await self._is_mounted(entry_id, recipient):
            await unmount(recipient, entry_id)

    @retry_on_conflict
    async def _redirect(self: Shares[Manage], entry_id: str, new_owner: str, user: str) -> None:
        """Point a recipient's reference to a shared item at the item's new owner.

        It keeps its name, also in the trash.
        """
        recipient = self._tree_of(user)
        if user == new_owner or not await self._is_mounted(entry_id, recipient):
            return
        column = MOUNTS[entry_id]
        operations: list[SubOperation] = [
            column.if_value(self._owner),
            *set_mount(entry_id, new_owner),
        ]
        with suppress(NoSuchEntry):
            _, entry = await recipient.find_id(entry_id)
            operations += [
                if_unchanged(entry),
                *put_entry(msgspec.structs.replace(entry, owner=new_owner), entry),
            ]
        await recipient.writable_row().mutate(operations)

    async def _is_mounted(self, entry_id: str, recipient: Tree[Edit]) -> bool:
        return await recipient.row.get(MOUNTS[entry_id]) == self._owner


def check_link_target(link: Link, entry: Entry) -> None:
    if link.accepts_files and not entry.is_folder:
        raise CannotShare(tr("only folders can receive files from others"))


async def _for_each(
    users: Iterable[str], change: Callable[..., Coroutine[Any, Any, Any]], *arguments: str
) -> None:
    """Call `change(*arguments, user)` for all users, a few at a time."""
    pool = TaskPool(_USERS_AT_ONCE)
    for user in users:
        await pool.start(change, *arguments, user)
    await pool.finish()


async def unmount(recipient: Tree[Edit], entry_id: str) -> None:
    """Remove a file or folder that is no longer shared from the recipient's root or trash."""
    operations = set_mount(entry_id, None)
    try:
        _, entry = await recipient.find_id(entry_id)
    except NoSuchEntry:
        # Emptying the trash deletes the mount, which would end a later share of the same entry.
        operations += await take_from_trash(recipient, entry_id)
    else:
        if not entry.owner:
            return
        operations += [if_unchanged(entry), *delete_entry(entry), delete_node(entry)]
        if entry.is_folder:
            operations += [each.delete() for each in size_columns(entry.folder, entry.name)]
        operations += add_to_sizes((await recipient.folder(ROOT), 0))
    # The owner's purge does not reach this copy of the name. The cleanup saves the others again.
    if await (names := NAME_ROWS.open(recipient.table, recipient.user)).has_any():
        await recipient.expect_change()
        await names.delete_all()
    try:
        await recipient.writable_row().mutate(operations)
    except Conflict:
        # It has just been renamed or deleted. Without a grant, it is not shown.
        return
