"""What a user may do in a channel. Every request in chat begins with `open_channel`.

Read: the members, and everybody if the channel is public.
Edit: the same people, unless the channel is archived. They write messages, and add files and members.
Manage: its managers, and administrators who can read it. They also manage an archived channel.

A guest reads and writes only as a member of a private channel or its group, and never manages or adds people.

A use case takes an `Access[Read]`, and requires what it needs. Without any additional right, users can leave,
remove their own webhooks and unsent files, and change the topic of their channels.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable
from typing import Final, Generic, cast

from attrs import evolve, field, frozen

from penncloud.platform.i18n import tr
from penncloud.services.base.concurrency import both, gather_limited
from penncloud.services.base.records import ReadOnlyRow, Row
from penncloud.services.base.rights import (
    SYSTEM,
    Actor,
    Checked,
    Edit,
    Level,
    Manage,
    NotAllowed,
    Read,
)
from penncloud.services.chat.history import History
from penncloud.services.chat.model import (
    COUNT,
    DELETED_IDS,
    INFO,
    MEMBERS,
    REMOVALS,
    Channel,
    Message,
    NoSuchChannel,
    channel_in,
    channel_row,
    posted_id,
    stamp_of,
)
from penncloud.services.identity.accounts import find_account
from penncloud.services.identity.group_changes import AccessStamp, read_group_state
from penncloud.services.identity.groups import find_group
from penncloud.services.identity.rows import is_guest
from penncloud.store.table import Table

_CHANNELS_AT_ONCE: Final = 16

_ONLY_MANAGERS: Final = tr("Only the managers of this channel can change that.")


@frozen
class Access(Generic[Checked]):
    """A user's right to a channel, as checked during this request.

    The actor `SYSTEM` is in every channel and manages it. `count` is the channel's counter of messages,
    `last_post` the id of the message that it has counted last, and `deleted` the value of `DELETED_IDS`.
    `stamp` is `stamp_of` the channel at the check, or "" if that is not known.
    `may_administer` tells that the request can use the rights of an administrator's account.
    """

    _table: Table = field(eq=False, repr=False)
    channel: Channel
    actor: Actor
    is_member: bool
    count: int = 0
    may_administer: bool = False
    _is_administering: bool = False
    last_post: str = ""
    deleted: tuple[str, ...] = ()
    stamp: str = ""

    @property
    def user(self) -> str:
        """The name of the acting user, or "" if a command or job acts as `SYSTEM`.

        It is for storing and showing. To open another channel, pass on `actor` instead.
        """
        return "" if self.actor is SYSTEM else self.actor

    @property
    def row(self) -> ReadOnlyRow:
        return channel_row(self._table, self.channel.id)

    @property
    def history(self) -> History:
        return History(self.row)

    def writable_row(self: Access[Edit]) -> Row:
        return channel_row(self._table, self.channel.id)

    def is_audited(self: Access[Manage]) -> bool:
        """Return whether changes belong in the audit log, because the user acts as an administrator."""
        return self._is_administering

    async def require(
        self,
        level: type[Level],
        refusal: str = _ONLY_MANAGERS,
    ) -> Access[Level]:
        """Raise NotAllowed unless the user has a right. `refusal` is the message for a non-manager."""
        access = self
        if level is Edit and self.channel.is_archived:
            raise NotAllowed(tr("#{name} is archived.", name=self.channel.name))
        if level is Manage and not await self._is_manager():
            if not await self._is_administrator():
                raise NotAllowed(refusal)
            access = evolve(self, is_administering=True)
        return cast("Access[Level]", access)

    def require_user(self) -> None:
        """Raise NotAllowed for a guest."""
        if is_guest(self.user):
            raise NotAllowed(tr("Guests cannot do this."))

    async def may_manage(self) -> bool:
        """Return whether the user may change the channel, and remove others and their messages."""
        return await self._is_manager() or await self._is_administrator()

    async def _is_manager(self) -> bool:
        channel, user = self.channel, self.actor
        if user is SYSTEM:
            return True
        if channel.is_direct or is_guest(user):
            return False
        if channel.has_own_members and self.is_member and user in channel.managers:
            return True
        group = await find_group(self._table, channel.group) if channel.group else None
        return group is not None and user in group.managers

    async def _is_administrator(self) -> bool:
        if self.channel.is_direct or not self.may_administer:
            return False
        account = await find_account(self._table, self.user)
        return account is not None and account.is_admin


async def find_access(table: Table, user: Actor, channel_id: str) -> Access[Read] | None:
    """Return a user's access to a channel, or None. Every user may read a public channel."""
    if not user:
        return None
    row = channel_row(table, channel_id)
    membership = MEMBERS["" if user is SYSTEM else user]
    cells = await row.load((INFO, COUNT, DELETED_IDS, REMOVALS, membership))
    info, count = cells[INFO], cells[COUNT]
    channel = channel_in(info, channel_id)
    if channel is None or (user is not SYSTEM and is_guest(user) and not channel.admits_guests):
        return None
    if user is SYSTEM or channel.is_general:
        is_member = True
    elif channel.is_direct:
        is_member = user in channel.people
    elif channel.group:
        is_member = user in await group_members(table, channel.group)
    else:
        is_member = bool(cells[membership])
    if channel.is_private and not is_member:
        return None
    return Access(
        table=table,
        channel=channel,
        actor=user,
        is_member=is_member,
        count=count.value_or(0),
        last_post=posted_id(count.version),
        deleted=cells[DELETED_IDS].value_or(()),
        stamp=stamp_of(info, cells[REMOVALS]),
    )


async def open_channel(table: Table, user: Actor, channel_id: str) -> Access[Read]:
    """Like `find_access`, but raise NoSuchChannel."""
    access = await find_access(table, user, channel_id)
    if access is None:
        raise NoSuchChannel
    return access


async def find_messages(
    table: Table, user: str, places: Iterable[tuple[str, str]]
) -> list[tuple[Access[Read], Message]]:
    """Return the messages at `places`, (channel id, message id) pairs, that exist and a user may read."""

    async def read(channel_id: str, ids: list[str]) -> list[tuple[Access[Read], Message]]:
        access = await find_access(table, user, channel_id)
        return [(access, each) for each in await access.history.get_many(ids)] if access else []

    by_channel = defaultdict(list)
    for channel_id, message_id in places:
        by_channel[channel_id].append(message_id)
    found = await gather_limited(_CHANNELS_AT_ONCE, (read(*each) for each in by_channel.items()))
    return [each for some in found for each in some]


def unchecked_access(table: Table, channel: Channel, user: Actor, count: int = 0) -> Access[Edit]:
    """Return an `Access` without a permission check, for imports, notifications and the like."""
    return Access(table, channel, user, bool(user), count)


async def group_members(table: Table, name: str) -> tuple[str, ...]:
    """Return the members of a group's channel, or none while the channel is switched off."""
    group = await find_group(table, name)
    return group.members if group is not None and group.has_channel else ()


async def readers_among(table: Table, channel: Channel, users: list[str]) -> list[str]:
    """Return which of the given users may read a channel. Many users are checked in one read."""
    if not channel.admits_guests:
        users = [each for each in users if not is_guest(each)]
    return await members_among(table, channel, users) if channel.is_private else users


async def members_among(table: Table, channel: Channel, users: list[str]) -> list[str]:
    if channel.is_general:
        return users
    if channel.has_own_members:
        marks = await channel_row(table, channel.id).get_many([MEMBERS[user] for user in users])
        return [user for user, is_member in zip(users, marks, strict=True) if is_member]
    members = set(channel.people or await group_members(table, channel.group))
    return [user for user in users if user in members]


async def access_stamp(table: Table, channel_id: str, group: str) -> AccessStamp:
    """Return a stamp that changes whenever somebody may have lost access to a channel."""
    reading = channel_row(table, channel_id).read_many((INFO, REMOVALS), max_value=0)
    if not group:
        return AccessStamp(stamp_of(*await reading))
    cells, state = await both(reading, read_group_state(table, group))
    return AccessStamp(stamp_of(*cells), (state,))
