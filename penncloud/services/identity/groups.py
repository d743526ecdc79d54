"""User groups and their memberships.

A group's cell is the authoritative list of its members. After each change, `follow` updates the membership
index and notifies the features; adding or removing members does that only for them. A job repeats it for the
whole group, in case the process dies in between.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import suppress
from functools import partial
from typing import Any, Final

import msgspec

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import Number, account_name, tr, trn
from penncloud.platform.scheduling.long_work import chunks
from penncloud.services.base.concurrency import TaskPool, gather, retry_on_conflict
from penncloud.services.base.declarations import Feature
from penncloud.services.base.edits import NO_BASE, Base, values_of
from penncloud.services.base.jobs.queue import JobKind, Jobs
from penncloud.services.base.records import MARK, TEXT, RowCache, RowKind
from penncloud.services.formats.addresses import comparable, parse_address
from penncloud.services.identity.accounts import (
    Account,
    Accounts,
    BadName,
    NameTaken,
    NoSuchAccount,
    check_not_foreign,
    check_not_reserved,
    find_account,
    get_account,
    is_person_name,
    is_valid_name,
)
from penncloud.services.identity.cloud_settings import find_renamed
from penncloud.services.identity.group_changes import with_change_recorded
from penncloud.services.identity.rows import (
    GROUP_ROW,
    GROUPS,
    Group,
    find_guest,
    find_name,
    is_guest,
    read_all_groups,
    read_group,
    read_groups,
)
from penncloud.store.table import Conflict, PutCell, Table, Unavailable
from penncloud.store.wire.limits import MAX_GET_RANGES, MAX_SCAN_CELLS, MAX_VALUE_BYTES

MEMBERSHIP_ROWS: Final = RowKind(
    "memberships",
    "An index of the groups' members, as far as all features have been told about them.",
)
_GROUPS_OF_USERS: Final = MEMBERSHIP_ROWS.columns(
    "user/USER/GROUP", MARK, "the user is a member", key=(TEXT, TEXT)
)
_MEMBERS: Final = MEMBERSHIP_ROWS.columns(
    "group/GROUP/USER", TEXT, "empty, or `leaving` while the features are told", key=(TEXT, TEXT)
)
FOLLOW_MEMBERS: Final = JobKind(
    "group-members", "Shows the members of a group what is shared with it.", is_per_owner=True
)
MAX_DESCRIPTION: Final = 1000
MAX_OUTSIDE_MEMBERS: Final = 500
MAX_GUESTS: Final = 500
# The settings that are sets of names or addresses.
SET_FIELDS: Final = ("managers", "readers", "outside")
_LEAVING: Final = "leaving"
_DELETED: Final = "(deleted)"  # nobody's name
_MEMBERS_AT_ONCE: Final = 8
# For more users, reading all groups is cheaper than the index.
_MAX_LOOKED_UP: Final = 1000
# So many groups are decoded in the time that it takes to validate cached ones.
_FEW_GROUPS: Final = 8
MAX_CACHED_BYTES: Final = 16 * 1024 * 1024
_NAME_BYTES: Final = 70


class NoSuchGroup(PennCloudError):
    """There is no group with this name."""


class BadGroup(PennCloudError):
    """A group cannot have these settings. The message gives the reason."""


class GroupFull(BadGroup):
    """The names in a group do not fit into its cell, or it has too many guests."""


async def find_group(table: Table, name: str) -> Group | None:
    """Return the group with this name, or None. Raises Unavailable."""
    return (await read_group(table, name)).value if is_valid_name(name) else None


async def find_owner(table: Table, name: str) -> Account | Group | None:
    """Return the user or group with this name, or None. Raises Unavailable."""
    return await find_account(table, name) or await find_group(table, name)


async def is_same_owner(table: Table, saved: Table, name: str) -> bool:
    """Return whether a name belongs to the same user or group now as it did in a backup."""
    present, old = await find_owner(table, name), await find_owner(saved, name)
    if present is None or old is None:
        return False
    if isinstance(present, Account) and isinstance(old, Account) and present.created != old.created:
        return False
    return present.identity == old.identity


async def group_members(table: Table, name: str) -> tuple[str, ...]:
    """Return the members of a group, or () if it does not exist. Raises Unavailable."""
    group = await find_group(table, name)
    return () if group is None else group.members


class Groups:
    """Creates, finds, changes and deletes groups. Every method raises Unavailable, and changes GroupFull."""

    def __init__(
        self,
        table: Table,
        accounts: Accounts,
        jobs: Jobs,
        features: Sequence[Feature],
        now: Callable[[], float],
    ) -> None:
        self._now = now
        self._table = table
        self._row = GROUP_ROW.open(table)
        self._index = MEMBERSHIP_ROWS.open(table)
        self._accounts = accounts
        self._jobs = jobs
        self._features = features
        self._groups: RowCache[str, Group | None] = RowCache(
            "groups", table, MAX_CACHED_BYTES, now, _size_of
        )
        self._candidates: RowCache[str, list[str]] = RowCache(
            "memberships", table, MAX_CACHED_BYTES, now, lambda names: _NAME_BYTES * len(names)
        )

    async def create(
        self, name: str, description: str = "", members: Collection[str] = ()
    ) -> Group:
        """Create a group. Raises BadGroup, BadName, NoSuchAccount.

        Raises NameTaken if a user, group or alias has this name.
        """
        check_not_foreign(name)
        description = _checked_description(description)
        if not is_valid_name(name):
            raise BadName(tr("Group names have lowercase letters, digits, “.”, “_” and “-”."))
        if await self._accounts.exists(name):
            raise NameTaken(tr("There is already a user {name}.", name=name))
        if await find_name(self._table, name) == "alias":
            raise NameTaken(tr("There is already an alias {name}.", name=name))
        present = await find_group(self._table, name)
        exists = present is not None and not present.is_leaving
        tag = "" if exists else await check_not_reserved(self._table, name)
        await self._check_accounts(members)
        group = Group(tuple(sorted({*members})), description, name=name, tag=tag)
        if tag:
            group = msgspec.structs.replace(group, created=self._now())
        try:
            await self._store(name, 0, group)
        except Conflict as conflict:
            raise NameTaken(tr("There is already a group {name}.", name=name)) from conflict
        # A rename claims its name before it looks for a group, so one of the two notices the other.
        if await find_renamed(self._table, name):
            await self.delete(name)
            raise NameTaken(tr("There is already a user {name}.", name=name))
        return group

    async def get(self, name: str) -> Group:
        """Return a group. Raises NoSuchGroup, also for a locked one."""
        return (await self._read(name))[0]

    async def all(self) -> list[Group]:
        """Return all groups in the order of their names, except the locked ones."""
        return [each for each in await read_all_groups(self._table) if not each.is_leaving]

    async def count(self, limit: int, deadline_s: float) -> int:
        """Return the number of groups, up to `limit`."""
        return len((await self._row.with_deadline(deadline_s).take(GROUPS, limit)).keys())

    async def following(self, name: str, limit: int) -> list[Group]:
        """Return the first groups whose names are greater than `name`, except the locked ones."""
        found: list[Group] = []
        while missing := limit - len(found):
            page = (await self._row.take(GROUPS.after(name), missing)).values()
            found += [each for each in page if not each.is_leaving]
            if len(page) < missing:
                break
            name = page[-1].name
        return found

    async def of(self, user: str) -> list[str]:
        """Return the names of a user's groups in alphabetical order."""
        return [each.name for each in await self.joined(user)]

    async def joined(self, user: str) -> list[Group]:
        """Return a user's groups in the order of their names."""
        groups = await self.find_all(await self.candidates(user))
        return [each for each in groups if user in each.members]

    async def of_each(self, users: Sequence[str]) -> dict[str, list[str]]:
        """Return the group names of each given user. Each group is read once."""
        if len(users) <= _MAX_LOOKED_UP:
            indexed = await gather(map(self._indexed_groups, chunks(users, MAX_GET_RANGES)))
            groups = await read_groups(self._table, sorted({x for names in indexed for x in names}))
        else:
            groups = await self.all()
        found: dict[str, list[str]] = {user: [] for user in users}
        for group in groups:
            for user in _members_among(group, found):
                found[user].append(group.name)
        return found

    async def _indexed_groups(self, users: Sequence[str]) -> list[str]:
        """Return the groups that the index has for any of a few users, mostly with one read."""
        spans = [_GROUPS_OF_USERS.under(user) for user in users]
        if len(spans) == 1:
            return await self._index.keys(spans[0])
        loaded = await self._index.load((), [x.first(MAX_SCAN_CELLS // len(spans)) for x in spans])
        names: list[str] = []
        for span in spans:
            page = loaded.page(span)
            names += await self._index.keys(span) if page.more else page.keys()
        return names

    async def candidates(self, user: str) -> Sequence[str]:
        """Return a user's group names from the index alone, which can include groups just left."""
        return await self._candidates.get(user, partial(self._indexed_groups, [user]))

    async def find_all(self, names: Sequence[str]) -> list[Group]:
        """Return the groups with these names, skipping any that don't exist."""
        if len(names) <= _FEW_GROUPS:
            return await read_groups(self._table, names)
        found = await self._groups.get_each(names, partial(find_group, self._table))
        return [each for each in found if each is not None]

    async def add(self, name: str, *users: str, is_delegated: bool = False) -> Group:
        """Add users or guests to a group. Raises NoSuchGroup, NoSuchAccount.

        `is_delegated`: a manager or the provider does it. Only administrators add guests and change roles,
        so a reader returns as a reader if the removal or the addition is delegated.
        """
        await self._check_accounts(users, takes_guests=not is_delegated)

        def add(old: Group) -> Group:
            return _with_members(old, {*old.members, *users}, is_delegated=is_delegated)

        return await self._change(name, add, users)

    async def remove(self, name: str, *users: str, is_delegated: bool = False) -> Group:
        """Remove users from a group, see `add`. Raises NoSuchGroup."""

        def remove(old: Group) -> Group:
            group = _with_members(old, {*old.members} - {*users}, is_delegated=is_delegated)
            return group if is_delegated else _without_absent(group, users)

        return await self._change(name, remove, users)

    async def restore_managers(self, name: str, users: Collection[str]) -> Group:
        """Give the role back to those of `users` who are members and `absent_managers`."""

        def restore(old: Group) -> Group:
            returned = {*users}.intersection(old.members, old.absent_managers)
            return _with_roles(old, old.readers, {*old.managers, *returned})

        return await self._change(name, restore, users)

    async def set_members(self, name: str, users: Collection[str]) -> Group:
        """Replace the members of a group. Raises NoSuchGroup, NoSuchAccount."""
        members = (await self.get(name)).members
        await self._check_accounts([each for each in users if each not in members])
        return await self._change(name, lambda old: _with_members(old, {*users}))

    async def set_groups(self, user: str, names: Collection[str], base: Base = NO_BASE) -> None:
        """Add a user to all groups in `names`, and remove them from all others. Raises NoSuchAccount."""
        groups = await self.all()
        names = base.merge_members("groups", names, [x.name for x in groups if user in x.members])
        for group in groups:
            if group.name in names and user not in group.members:
                await self.add(group.name, user)
            elif group.name not in names and user in group.members:
                await self.remove(group.name, user)

    async def forget(self, user: str, successor: str = "") -> None:
        """Remove a deleted user or guest from all groups, and from their former readers and managers.

        Otherwise a new account with the same name would inherit those roles. A guest who has become the
        user `successor` passes on the memberships, with their roles.
        """
        for stored in await read_all_groups(self._table):
            group = stored.before_lock or stored
            if user in group.members or user in (*group.former_readers, *group.former_managers):
                await self._forget_in(stored.name, user, successor)

    @retry_on_conflict
    async def _forget_in(self, name: str, user: str, successor: str) -> None:
        slot = await read_group(self._table, name)
        if (group := slot.value) is None:
            return
        without = _without_name(_with_successor(group.before_lock or group, user, successor), user)
        if group.before_lock is None:
            changed = with_change_recorded(group, slot.version, without)
        else:
            changed = msgspec.structs.replace(group, before_lock=without)
        await self._store(name, slot.version, changed, [user, successor] if successor else [user])

    @retry_on_conflict
    async def lock(self, name: str) -> None:
        """End all access to a deleted group's data, if the group exists. It cannot be changed until `unlock`.

        The group is replaced by one without members and with everything turned off. Call `follow_lock` next,
        but not in a request, because its work grows with the members and with their shares.
        """
        slot = await read_group(self._table, name)
        if (group := slot.value) is not None and not group.is_leaving:
            before_lock = msgspec.structs.replace(group, name="", changes=())
            locked = Group(name=name, tag=group.tag, quota=group.quota, before_lock=before_lock)
            await self._write(name, slot.version, locked)

    async def follow_lock(self, name: str) -> None:
        """If a group is locked, `follow` it, which removes its items from the lists of its members."""
        group = await find_group(self._table, name)
        if group is not None and group.is_leaving:
            with suppress(Unavailable):  # as in `_store`
                await self.follow(name)

    @retry_on_conflict
    async def unlock(self, name: str) -> None:
        """Give a locked group its members and settings back."""
        slot = await read_group(self._table, name)
        if slot.value is None or (group := slot.value.before_lock) is None:
            return
        await self._store(name, slot.version, msgspec.structs.replace(group, name=name))

    @retry_on_conflict
    async def update(self, name: str, base: Base = NO_BASE, /, **changes: Any) -> Group:
        """Change some fields of a group at once.

        Raises NoSuchGroup, NoSuchAccount, BadAddress, BadGroup, EditConflict.
        """
        group, version = await self._read(name)
        changes = _merged(changes, group, base)
        if (description := changes.get("description", group.description)) != group.description:
            changes["description"] = _checked_description(description)
        members = set(changes.get("members", group.members))
        await self._check_accounts(members - {*group.members})
        if strangers := {*changes.get("readers", ()), *changes.get("managers", ())} - members:
            raise BadGroup(
                tr(
                    "{user} is not a member of {name}.",
                    user=account_name(min(strangers)),
                    name=name,
                )
            )
        if any(map(is_guest, changes.get("managers", ()))):
            raise BadGroup(tr("Guests cannot manage a group."))
        outside = _outside_addresses(changes.get("outside", group.outside))
        joined = _with_members(group, members)
        changed = _with_roles(
            joined, changes.get("readers", joined.readers), changes.get("managers", joined.managers)
        )
        settings = {k: x for k, x in changes.items() if k not in ("members", "readers", "managers")}
        changed = msgspec.structs.replace(changed, **{**settings, "outside": outside})
        changed = with_change_recorded(group, version, changed)
        await self._store(name, version, changed)
        return changed

    @retry_on_conflict
    async def delete(self, name: str) -> None:
        """Delete a group, if it exists. Its members keep their accounts."""
        if version := (await read_group(self._table, name)).version:
            await self._store(name, version, None)

    async def follow(self, name: str) -> None:
        """Notify the features that a group changed and who joined or left, and update the index."""
        indexed: dict[str, str] = {}
        async for page in self._index.pages(_MEMBERS.under(name)):
            indexed.update(zip(page.keys(), page.values(), strict=True))
        slot = await read_group(self._table, name)
        members = set(slot.value.members if slot.value else ())
        await self._follow_members(name, indexed, members)
        for feature in self._features:
            await feature.group_changed(name)

    async def _follow_users(self, name: str, users: Collection[str]) -> None:
        """Like `follow`, after a change that concerns only these users."""
        users = sorted(filter(is_person_name, {*users}))
        values = await self._index.get_many([_MEMBERS[name, user] for user in users])
        indexed = {user: x for user, x in zip(users, values, strict=True) if x is not None}
        members = await group_members(self._table, name)
        await self._follow_members(name, indexed, {user for user in users if user in members})
        for feature in self._features:
            await feature.members_changed(name, users)

    async def _follow_members(self, name: str, indexed: dict[str, str], members: set[str]) -> None:
        """Follow each user for whom the `indexed` values and the `members` differ."""
        leaving = {user for user, value in indexed.items() if value == _LEAVING}
        pool = TaskPool(_MEMBERS_AT_ONCE)
        for user in sorted((indexed.keys() ^ members) | leaving):
            await pool.start(self._follow_member, name, user, user in members)
        await pool.finish()

    async def _follow_member(self, name: str, user: str, is_member: bool) -> None:
        of_user, member = _GROUPS_OF_USERS[user, name], _MEMBERS[name, user]
        if not is_member:
            # If this is interrupted and the user joins again, the features have to be told.
            await self._index.put(member, _LEAVING)
        for feature in self._features:
            await feature.membership_changed(name, user, is_member=is_member)
        if is_member:
            await self._index.mutate([of_user.mark(), member.put("")])
        else:
            await self._index.mutate([of_user.delete(), member.delete()])

    @retry_on_conflict
    async def _change(
        self, name: str, change: Callable[[Group], Group], users: Collection[str] | None = None
    ) -> Group:
        group, version = await self._read(name)
        changed = with_change_recorded(group, version, change(group))
        await self._store(name, version, changed, users)
        return changed

    async def _store(
        self, name: str, version: int, group: Group | None, users: Collection[str] | None = None
    ) -> None:
        """`_write` a group and `follow` it. `users`: the change concerns only their memberships and roles."""
        await self._write(name, version, group)
        # The change is valid even if the row of a member is unavailable. The job does the rest.
        with suppress(Unavailable):
            if users is None:
                await self.follow(name)
            else:
                await self._follow_users(name, users)

    async def _write(self, name: str, version: int, group: Group | None) -> None:
        """Save a group, or delete it if `group` is None.

        Raises Conflict if the stored group has changed since it was read at `version`.
        """
        column = GROUPS[name]
        change = column.delete() if group is None else _checked_put(name, group)
        await self._jobs.mutate(
            self._row, [column.if_version(version), change], FOLLOW_MEMBERS, name
        )

    async def _check_accounts(self, names: Collection[str], *, takes_guests: bool = True) -> None:
        for name in names:
            check_not_foreign(name, NoSuchAccount)
            guest = await find_guest(self._table, name) if takes_guests else None
            if guest is None or guest.is_leaving:
                await get_account(self._table, name)

    async def _read(self, name: str) -> tuple[Group, int]:
        slot = await read_group(self._table, name) if is_valid_name(name) else None
        if slot is None or slot.value is None or slot.value.is_leaving:
            raise NoSuchGroup(tr("There is no group {name}.", name=name))
        return slot.value, slot.version


def _size_of(group: Group | None) -> int:
    if group is None:
        return 0
    return 10 * len(msgspec.json.encode(group))


def _checked_put(name: str, group: Group) -> PutCell:
    if len(group.guests) > MAX_GUESTS:
        raise GroupFull(tr("A group can have up to {limit} guests.", limit=Number(MAX_GUESTS)))
    # The records of changes only save time, so they make room for members.
    for each in (group, msgspec.structs.replace(group, changes=())):
        put = GROUPS[name].put(each)
        if len(put.value) <= MAX_VALUE_BYTES:
            return put
    raise GroupFull(
        tr(
            "The group {name} is full: the names of its members can take up to 1 MiB. "
            "Split it into several groups.",
            name=name,
        )
    )


def _checked_description(text: str) -> str:
    if len(text := text.strip()) > MAX_DESCRIPTION:
        raise BadGroup(
            tr("A description can have at most {limit} characters.", limit=Number(MAX_DESCRIPTION))
        )
    return text


def _members_among(group: Group, users: Collection[str]) -> list[str]:
    """Return those of some users who are members. It goes through the shorter of the two lists."""
    if len(users) < len(group.members):
        return [each for each in users if each in group.members]
    return [each for each in group.members if each in users]


def _merged(typed: Mapping[str, Any], group: Group, base: Base) -> dict[str, Any]:
    """Merge an edit of a group with the changes made since `base`. Raises EditConflict."""
    stored = values_of(group, typed)
    sets = {x: base.merge_members(x, typed[x], stored[x]) for x in SET_FIELDS if x in typed}
    others = {name: value for name, value in typed.items() if name not in sets}
    return base.merge(others, stored) | sets


def _with_members(group: Group, members: set[str], *, is_delegated: bool = False) -> Group:
    """Return the group with these members. Removed ones lose their roles; for readers, see `Groups.add`."""
    readers = {*group.readers, *(group.former_readers if is_delegated else group.absent_readers)}
    absent = {*group.absent_readers, *(group.readers if is_delegated else ())}
    if is_delegated:
        managers = {*group.absent_managers, *group.managers}
        group = msgspec.structs.replace(group, absent_managers=tuple(sorted(managers)))
    else:
        group = _without_absent(group, {*group.members} - members)
    return msgspec.structs.replace(
        _with_roles(group, members & readers, members.intersection(group.managers)),
        members=tuple(sorted(members)),
        former_readers=tuple(sorted({*group.readers, *group.former_readers} - members)),
        absent_readers=tuple(sorted(absent - members)),
    )


def _with_roles(group: Group, readers: Collection[str], managers: Collection[str]) -> Group:
    changed = msgspec.structs.replace(
        group, readers=tuple(sorted({*readers})), managers=tuple(sorted({*managers}))
    )
    former = group.editing_managers.union(group.former_managers) - changed.editing_managers
    changed = _without_absent(changed, managers)
    return msgspec.structs.replace(changed, former_managers=tuple(sorted(former)))


def _without_absent(group: Group, users: Collection[str]) -> Group:
    """Return a group in which these users do not get the manager role back."""
    absent = {*group.absent_managers}.difference(users)
    return msgspec.structs.replace(group, absent_managers=tuple(sorted(absent)))


def _with_successor(group: Group, guest: str, user: str) -> Group:
    """Return a group in which a user has joined with the role of a guest, unless that is no member."""
    if not user or guest not in group.members or user in group.members:
        return group
    joined = _with_members(group, {*group.members, user})
    readers = [*joined.readers, user] if guest in group.readers else joined.readers
    return _with_roles(joined, readers, joined.managers)


def _without_name(group: Group, user: str) -> Group:
    group = _without_absent(_with_members(group, {*group.members} - {user}), [user])
    managers = {_DELETED if each == user else each for each in group.former_managers}
    return msgspec.structs.replace(
        group,
        former_readers=tuple(each for each in group.former_readers if each != user),
        absent_readers=tuple(each for each in group.absent_readers if each != user),
        former_managers=tuple(sorted(managers)),
    )


def _outside_addresses(addresses: Collection[str]) -> tuple[str, ...]:
    """Normalize and deduplicate a group's external mail addresses. Raises BadAddress, BadGroup."""
    spellings = {comparable(each): str(parse_address(each)) for each in addresses}
    if len(spellings) > MAX_OUTSIDE_MEMBERS:
        raise BadGroup(
            trn(
                "A group can have up to {count} external member.",
                "A group can have up to {count} external members.",
                MAX_OUTSIDE_MEMBERS,
            )
        )
    return tuple(spellings[key] for key in sorted(spellings))
