"""Channels and direct conversations: creating and finding them, their settings and their members.

A new channel is written before its name is claimed in the directory, so a name always leads to a channel. A
crash in between leaves a few cells that nothing refers to.
"""

from __future__ import annotations

import re
import unicodedata
from collections.abc import AsyncIterator, Collection
from contextlib import suppress
from typing import Final, TypedDict, Unpack

from attrs import evolve
from msgspec.structs import replace

from penncloud.platform.i18n import account_name, tr
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.edits import NO_BASE, Base, EditConflict, values_of
from penncloud.services.base.notifications import Notification
from penncloud.services.base.records import Column, Row
from penncloud.services.base.rights import SYSTEM, Actor, Edit, Manage, Read
from penncloud.services.chat.access import (
    Access,
    group_members,
    open_channel,
    unchecked_access,
)
from penncloud.services.chat.channels.lists import Lists
from penncloud.services.chat.channels.membership import (
    GUEST_MEMBERS,
    USER_MEMBERS,
    find_successor,
)
from penncloud.services.chat.channels.notifications import ADDED, MENTION
from penncloud.services.chat.model import (
    BY_GROUP,
    BY_NAME,
    DIRECTORY,
    GENERAL_ID,
    GENERAL_NAME,
    INFO,
    MEMBER_COUNT,
    MEMBERS,
    MESSAGES,
    REMOVALS,
    BadChannel,
    Channel,
    ChannelNameTaken,
    NoSuchChannel,
    PublishingNotConfirmed,
    audience_of,
    by_people,
    channel_in,
    channel_row,
    is_channel_id,
    notification_prefix,
)
from penncloud.services.common import Common
from penncloud.services.cooperation import SharedDocuments
from penncloud.services.identity.accounts import (
    NoSuchAccount,
    check_not_foreign,
    get_account,
    is_person_name,
)
from penncloud.services.identity.groups import find_group
from penncloud.services.identity.guests.recipients import invite_addresses, is_outsider, stored_name
from penncloud.services.identity.rows import is_guest
from penncloud.store.table import Conflict, SubOperation

MAX_NAME_CHARACTERS: Final = 80
MAX_TOPIC_CHARACTERS: Final = 500
MAX_DIRECT_PEOPLE: Final = 20


class ChannelChanges(TypedDict, total=False):
    """The fields of a `Channel` that get new values."""

    name: str
    topic: str
    is_private: bool
    is_archived: bool
    managers: tuple[str, ...]


def channel_name(typed: str) -> str:
    """Normalize user input such as "#Lab Meeting" to a channel name. Raises BadChannel."""
    text = unicodedata.normalize("NFKC", typed).strip().lstrip("#").strip().lower()
    name = re.sub(r"\s*-\s*|\s+", "-", text)
    if not 0 < len(name) <= MAX_NAME_CHARACTERS:
        raise BadChannel(
            tr("A channel name must have 1 to {limit} characters.", limit=MAX_NAME_CHARACTERS)
        )
    is_plain = all(x in "-_." or unicodedata.category(x)[0] in "LMN" for x in name)
    if not is_plain or not any(map(str.isalnum, name)):
        raise BadChannel(
            tr("A channel name must have letters or digits, and may contain “-”, “_” and “.”.")
        )
    return name


class Channels:
    """Creates, opens and changes channels and their memberships. The methods raise Unavailable."""

    def __init__(self, common: Common, lists: Lists) -> None:
        self._table = common.table
        self._directory = DIRECTORY.open(common.table)
        self._environment = common.environment
        self._accounts = common.accounts
        self._audit = common.audit
        self._people = common.people
        self._guests = common.guests
        self._notifications = common.notifications
        self._documents = common.offered(SharedDocuments)
        self._lists = lists

    async def open(self, user: Actor, name_or_id: str) -> Access[Read]:
        """Return a user's access to a channel. Raises NoSuchChannel."""
        return await open_channel(self._table, user, await self._find_id(name_or_id))

    async def browse(
        self, user: Actor, last: str = "", limit: int = 100
    ) -> tuple[list[Access[Read]], str]:
        """Return a page of the channels that a user may read, and the cursor (`last`) of the next page.

        `general` is first, and archived ones are included.
        """
        offset = int(last) if last.isdecimal() and len(last) < 9 else 0
        # An offset, because the last name of a page can be that of a private channel.
        names = list(await self._directory.take(BY_NAME, offset + limit + 1))
        named = [(GENERAL_NAME, GENERAL_ID)] if offset == 0 else []
        named += [(each.key, each.value) for each in names[offset : offset + limit]]
        readable = await self._lists.readable(user, [each for _, each in named])
        found = {(each.channel.name, each.channel.id): each for each in readable}
        visible = [found[each] for each in named if each in found]
        return visible, str(offset + limit) if len(names) > offset + limit else ""

    async def create(
        self,
        user: Actor,
        name: str,
        *,
        is_private: bool = False,
        topic: str = "",
        group: str = "",
        members: Collection[str] = (),
    ) -> Access[Read]:
        """Create a channel, which `user` joins and manages unless it is `SYSTEM`.

        Raises BadChannel, and NoSuchAccount for one of the other `members`.
        """
        if not user:
            raise NoSuchAccount(tr("There is no account {name}.", name=""))
        channel = Channel(
            self._new_id("C"),
            channel_name(name),
            _topic(topic),
            is_private=is_private or bool(group),
            group=group,
            managers=() if user is SYSTEM else (user,),
            created=self._environment.now(),
        )
        with suppress(NoSuchChannel):
            await self._find_id(channel.name)
            raise _taken(channel.name)
        claims = [BY_NAME[channel.name], *([BY_GROUP[group]] if group else [])]
        members = await self._admit(user, channel, members)
        if not await self.store_new(channel, claims, sorted({*channel.managers, *members})):
            raise _taken(channel.name)
        for member in sorted(set(members)):
            await self._notify_added(channel, member, actor=user)
        return unchecked_access(self._table, channel, user)

    async def direct(self, user: str, others: Collection[str]) -> Access[Read]:
        """Return the conversation of a user with others, and create it if necessary.

        Without others, it is a place for notes. Raises NoSuchAccount, BadChannel.
        """
        people = tuple(sorted({user, *others}))
        if len(people) > MAX_DIRECT_PEOPLE:
            raise BadChannel(
                tr(
                    "A conversation can have up to {limit} people. Create a private channel instead.",
                    limit=MAX_DIRECT_PEOPLE,
                )
            )
        await self._check_accounts(people)
        column = by_people(people)
        while (channel_id := await self._directory.get(column)) is None:
            now = self._environment.now()
            channel = Channel(self._new_id("D"), is_private=True, people=people, created=now)
            await self.store_new(channel, [column], people)
        access = await open_channel(self._table, user, channel_id)
        await self._lists.set_closed(access, False)
        return access

    async def store_new(
        self, channel: Channel, claims: list[Column[str]], members: Collection[str]
    ) -> bool:
        """Store a new channel and reserve its unique keys, such as its name; False if one is taken."""
        for member in members:
            await self._lists.add(member, channel, is_closed=channel.is_direct)
        cells: list[SubOperation] = [INFO.put(channel)]
        if channel.has_own_members:
            cells += [MEMBERS[member].mark() for member in members]
            cells.append(MEMBER_COUNT.add(len(members)))
        row = channel_row(self._table, channel.id)
        await row.mutate(cells)
        conditions = [column.if_missing() for column in claims]
        try:
            await self._directory.mutate([*conditions, *(x.put(channel.id) for x in claims)])
        except Conflict:
            await row.delete_all()
            for member in members:
                await self._lists.remove(member, channel.id)
            return False
        return True

    async def update(
        self,
        access: Access[Read],
        base: Base = NO_BASE,
        *,
        is_confirmed: bool = False,
        **changes: Unpack[ChannelChanges],
    ) -> Channel:
        """Change a channel's settings. Members may change the topic; managers, everything.

        `is_confirmed`: the user knows that a channel that becomes public shows its earlier messages.
        Raises BadChannel, EditConflict, NotAllowed, PublishingNotConfirmed.
        """
        access.require_user()
        old = access.channel
        if "name" in changes:
            changes["name"] = channel_name(changes["name"])
        if "topic" in changes:
            changes["topic"] = _topic(changes["topic"])
        merged = base.merge(changes, values_of(old, changes))
        changed = {field for field, value in merged.items() if getattr(old, field) != value}
        if not changed:
            return old
        fields = {field: value for field, value in changes.items() if field in changed}
        if changed == {"topic"} and access.is_member:
            return await _change(channel_row(self._table, old.id), old.id, fields, base)
        manager = await access.require(Manage)
        if old.is_general and changed != {"topic"}:
            raise BadChannel(tr("Only the topic of #general can be changed."))
        if old.group and changed & {"is_private", "managers"}:
            raise BadChannel(
                tr(
                    "The channel of a group is private, and is managed by the managers of the group."
                )
            )
        if "managers" in changed:
            await self._check_managers(manager, changes["managers"])
        if "is_private" in changed and old.is_private:
            await self._check_publishing(manager, is_confirmed=is_confirmed)
        new = await self._store_settings(manager, fields, base)
        if manager.is_audited():
            await self.record_changes(access.user, old, new, changes)
        if "name" in changed:
            await self.release(BY_NAME[old.name], old.id)
        return new

    async def _store_settings(
        self, access: Access[Manage], fields: dict[str, object], base: Base
    ) -> Channel:
        old, name = access.channel, str(fields.get("name", ""))
        if name:
            await self.claim_name(name, old.id)
        try:
            return await _change(access.writable_row(), old.id, fields, base)
        except EditConflict:
            if name and name != (await access.row.get(INFO, old)).name:
                await self.release(BY_NAME[name], old.id)
            raise

    async def _check_publishing(self, access: Access[Manage], *, is_confirmed: bool) -> None:
        if await self.guests(access.channel):
            raise BadChannel(tr("A public channel cannot have guests. Remove them first."))
        if not is_confirmed and await access.row.first(MESSAGES):
            raise PublishingNotConfirmed(access.channel.name)

    async def _check_managers(self, access: Access[Manage], managers: Collection[str]) -> None:
        channel = access.channel
        if not managers and access.actor is not SYSTEM and not access.is_audited():
            raise BadChannel(tr("Name at least one manager."))
        if any(map(is_outsider, managers)):
            raise BadChannel(tr("Guests cannot manage a channel."))
        if strangers := set(managers) - {each async for each in self.members(channel)}:
            raise BadChannel(
                tr("{name} is not a member of this channel.", name=account_name(min(strangers)))
            )

    async def record_changes(
        self, actor: str, old: Channel, new: Channel, fields: Collection[str]
    ) -> None:
        """Record in the audit log which channel fields an administrator has changed."""
        changed = [field for field in fields if getattr(old, field) != getattr(new, field)]
        if "is_archived" in changed:
            changed.remove("is_archived")
            action = "archive channel" if new.is_archived else "unarchive channel"
            await self._audit.record(actor, action, old.name)
        if changed:
            names = ", ".join(field.removeprefix("is_") for field in changed)
            target = old.name if new.name == old.name else f"{old.name} (now {new.name})"
            await self._audit.record(actor, f"change {names} of channel", target)

    async def join(self, access: Access[Read]) -> Access[Read]:
        """Make the user a member of a public channel. Raises BadChannel, NotAllowed."""
        if access.is_member:
            return access
        joining = await access.require(Edit)
        await self._add(joining, access.user)
        return evolve(joining, is_member=True)

    async def add(
        self, access: Access[Read], users: Collection[str], *, notifies: bool = True
    ) -> None:
        """Add members, or guests by their addresses. Raises BadChannel, NoSuchAccount, NotAllowed."""
        access.require_user()
        _check_own_members(access.channel)
        # A command also adds to an archived channel.
        editor = await (access.require(Manage) if access.actor is SYSTEM else access.require(Edit))
        users = await self._admit(access.actor, access.channel, users)
        await self.join(access)
        for user in users:
            if await self._add(editor, user) and notifies:
                await self._notify_added(access.channel, user, actor=access.actor)

    async def remove(self, access: Access[Read], user: str) -> None:
        """Remove a member. Only managers may remove other users. Raises BadChannel, NotAllowed."""
        channel = access.channel
        _check_own_members(channel)
        refusal = tr("Only the managers of this channel can remove members.")
        is_audited = user != access.actor and (await access.require(Manage, refusal)).is_audited()
        user = await stored_name(self._guests, user)
        if not is_person_name(user):
            return
        is_open = channel.is_private and not channel.is_archived
        if is_open and access.actor is not SYSTEM and await access.may_manage():
            first = await channel_row(self._table, channel.id).take(USER_MEMBERS, 2)
            if first.keys() == [user]:
                raise BadChannel(
                    tr("The last member cannot leave a private channel. Archive it first.")
                )
        await self.drop_member(channel, user)
        if is_audited:
            await self._audit.record(access.user, f"remove {user} from channel", channel.name)

    async def drop_member(self, channel: Channel, user: str) -> None:
        """End a membership without any check."""
        if await self._retire(channel.id, user, leaves=True):
            await self._lists.remove(user, channel.id)
        else:  # An earlier attempt may have ended after its mutation.
            await self._lists.remove_if_listed(user, channel.id)
        await self._lists.threads.remove_all(user, channel.id)
        await self._documents.audience_changed(audience_of(channel.id))

    async def name_successors(self, user: str) -> None:
        """Add a second manager to each channel whose only manager is this disabled user."""
        async for channel_id in self._lists.all_ever(user):
            await self._retire(channel_id, user, leaves=False)

    @retry_on_conflict
    async def _retire(self, channel_id: str, user: str, *, leaves: bool) -> bool:
        """Name a new channel manager to replace `user` if needed; with `leaves`, also remove the user.

        Both happen in one mutation. Return whether the user was a member.
        """
        row, column = channel_row(self._table, channel_id), MEMBERS[user]
        info, member = await row.read_many((INFO, column))
        if (channel := info.value) is None:
            return False
        managers = {each for each in channel.managers if each != user or not leaves}
        operations: list[SubOperation] = []
        if successor := await find_successor(self._table, channel, user):
            managers.add(successor)
            operations.append(MEMBERS[successor].if_value(True))
        if leaves and member:
            operations += [column.if_value(True), column.delete()]
            operations += [MEMBER_COUNT.add(-1), REMOVALS.add(1)]
        if managers != set(channel.managers):
            operations.append(INFO.put(replace(channel, managers=tuple(sorted(managers)))))
        if operations:
            await row.mutate([info.if_unchanged(), *operations])
        if successor and not channel.is_archived:
            await self._notify(
                channel,
                successor,
                tr("You have become a manager of #{channel}", channel=channel.name),
            )
        return bool(member)

    async def members(self, channel: Channel) -> AsyncIterator[str]:
        """Yield the members of a channel in alphabetical order."""
        if channel.is_general:
            async for name in self._accounts.names():
                yield name
        elif channel.has_own_members:
            async for member in channel_row(self._table, channel.id).scan(MEMBERS):
                yield member.key
        else:
            for name in channel.people or await group_members(self._table, channel.group):
                yield name

    async def guests(self, channel: Channel) -> list[str]:
        """Return the members who are guests."""
        if group := await find_group(self._table, channel.group):
            return list(group.guests) if group.has_channel else []
        row = channel_row(self._table, channel.id)
        return await row.keys(GUEST_MEMBERS) if channel.takes_guests else []

    async def release(self, column: Column[str], channel_id: str) -> None:
        """Delete an entry of the channel index, such as a name, if it still points to this channel."""
        with suppress(Conflict):
            await self._directory.mutate([column.if_value(channel_id), column.delete()])

    async def _add(self, access: Access[Edit], user: str) -> bool:
        """Add a user to a channel. Return False if the user is a member already."""
        await self._lists.add(user, access.channel)
        with suppress(Conflict):
            changes = MEMBERS[user].if_missing(), MEMBERS[user].mark(), MEMBER_COUNT.add(1)
            await access.writable_row().mutate(changes)
            return True
        return False

    async def _notify_added(self, channel: Channel, user: str, *, actor: Actor) -> None:
        if is_guest(user):
            await self._guests.tell(actor, user, f"#{channel.name}", f"/chat/c/{channel.id}")
        elif actor is SYSTEM:
            title = tr("An administrator added you to #{channel}", channel=channel.name)
            await self._notify(channel, user, title)
        elif actor != user:
            name = (await self._people.get(actor)).label
            title = tr("{name} added you to #{channel}", name=name, channel=channel.name)
            await self._notify(channel, user, title, actor)

    async def _notify(self, channel: Channel, user: str, title: str, actor: str = "") -> None:
        await self._lists.set_new(unchecked_access(self._table, channel, user))
        # A key that was cleared cannot come again, but a user can be added again.
        key = notification_prefix(channel.id) + ADDED + self._environment.entropy(6).hex()
        url = f"/chat/c/{channel.id}"
        await self._notifications.add(
            user,
            Notification(
                key=key, kind=MENTION.name, title=title, text=channel.topic, url=url, actor=actor
            ),
        )

    async def claim_name(self, name: str, channel_id: str) -> None:
        """Reserve a name for a channel. Raises ChannelNameTaken."""
        if name == GENERAL_NAME:
            raise _taken(name)
        try:
            await self._directory.put_if_version(BY_NAME[name], 0, channel_id)
        except Conflict as conflict:
            if BY_NAME[name].found_by(conflict).value != channel_id:
                raise _taken(name) from conflict

    async def _find_id(self, name_or_id: str) -> str:
        if is_channel_id(name_or_id):
            return name_or_id
        try:
            name = channel_name(name_or_id)
        except BadChannel as error:
            raise NoSuchChannel from error
        if name == GENERAL_NAME:
            return GENERAL_ID
        channel_id = await self._directory.get(BY_NAME[name])
        if channel_id is None:
            raise NoSuchChannel
        return channel_id

    async def _admit(self, actor: Actor, channel: Channel, names: Collection[str]) -> list[str]:
        """Return the names of new members, with guests for outside addresses. Raises NoSuchAccount."""
        if not channel.takes_guests and (outsider := next(filter(is_outsider, names), "")):
            raise NoSuchAccount(
                tr(
                    "“{name}” is not an address in a domain of this cloud. "
                    "Only private channels can have guests.",
                    name=outsider[:100],
                )
            )
        await self._check_accounts([each for each in names if not is_outsider(each)])
        return await invite_addresses(self._guests, actor, names, NoSuchAccount)

    async def _check_accounts(self, names: Collection[str]) -> None:
        for name in names:
            check_not_foreign(name, NoSuchAccount)
            if (await get_account(self._table, name)).is_leaving:
                raise NoSuchAccount(
                    tr("The account {name} is being deleted.", name=account_name(name))
                )

    def _new_id(self, letter: str) -> str:
        return letter + self._environment.entropy(6).hex().upper()


@retry_on_conflict
async def _change(row: Row, channel_id: str, fields: dict[str, object], base: Base) -> Channel:
    info = await row.read(INFO)
    present = channel_in(info, channel_id)
    if present is None:
        raise NoSuchChannel
    changed = replace(present, **base.merge(fields, values_of(present, fields)))
    await row.put_if_version(INFO, info.version, changed)
    return changed


def _check_own_members(channel: Channel) -> None:
    if channel.is_general:
        raise BadChannel(tr("Everybody is in #general. You can mute it."))
    if channel.group:
        raise BadChannel(
            tr("This channel has the members of the group {group}.", group=channel.group)
        )
    if channel.is_direct:
        raise BadChannel(tr("You cannot change who is in a conversation. Start a new one."))


def _taken(name: str) -> ChannelNameTaken:
    return ChannelNameTaken(tr("There is already a channel #{channel}.", channel=name))


def _topic(typed: str) -> str:
    topic = " ".join(typed.split())
    if len(topic) > MAX_TOPIC_CHARACTERS:
        raise BadChannel(
            tr("A topic can have up to {limit} characters.", limit=MAX_TOPIC_CHARACTERS)
        )
    return topic
