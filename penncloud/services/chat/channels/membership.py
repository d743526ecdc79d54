"""What depends on channel membership and ends with it: following the channel, webhooks, and managing it.

*Followers* are notified of all messages. The level in a user's list decides. The cells here only find such
users, and `Channel.is_followed` spares the posts in all other channels a look at them.

Only administrators manage a channel that has no managers. So the last manager gets a *successor*. The cell of
a member is written once, so its version tells who has been in the channel longest.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from typing import Final

from msgspec.structs import replace

from penncloud.platform.stored import Stored
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.records import COUNTER, MARK, AccountKey, json_of
from penncloud.services.base.revocable import revocable_key
from penncloud.services.chat.model import (
    CHANNEL_ROWS,
    INFO,
    MEMBER_COUNT,
    MEMBERS,
    Channel,
    channel_in,
    channel_row,
)
from penncloud.services.identity.accounts import find_account
from penncloud.store.table import SubOperation, Table


class StoredWebhook(Stored, frozen=True):
    id: str
    name: str
    creator: AccountKey
    created: float  # Unix seconds
    secret_hash: str  # SHA-256
    token_id: str = ""  # of the API token that has created it


WEBHOOKS: Final = CHANNEL_ROWS.columns("webhook/ID", json_of(StoredWebhook), "an incoming webhook")
_FOLLOWERS: Final = CHANNEL_ROWS.columns(
    "follower/USER", MARK, "this member has chosen to be notified of all messages"
)
_FOLLOWER_COUNT: Final = CHANNEL_ROWS.column("followers", COUNTER, "the cells `follower/`")


# The names of guests sort before those of all users.
GUEST_MEMBERS: Final = MEMBERS.starting_with("_")
USER_MEMBERS: Final = MEMBERS.after("_g")


async def followers(table: Table, channel: Channel) -> list[str]:
    return await channel_row(table, channel.id).keys(_FOLLOWERS) if channel.is_followed else []


@retry_on_conflict
async def set_following(table: Table, channel_id: str, user: str, *, is_on: bool) -> None:
    row, column = channel_row(table, channel_id), _FOLLOWERS[user]
    info, count, own = await row.read_many((INFO, _FOLLOWER_COUNT, column))
    channel = channel_in(info, channel_id)
    if channel is None or channel.is_direct or bool(own) == is_on:
        return
    step = 1 if is_on else -1
    operations: list[SubOperation] = [
        count.if_unchanged(),
        _FOLLOWER_COUNT.add(step),
        column.mark() if is_on else column.delete(),
    ]
    is_followed = count.value_or(0) + step > 0
    if is_followed != channel.is_followed:
        operations += info.replace(replace(channel, is_followed=is_followed))
    await row.mutate(operations)


async def read_webhooks(table: Table, channel_id: str) -> list[StoredWebhook]:
    return await channel_row(table, channel_id).values(WEBHOOKS)


async def end_webhooks(
    table: Table, channel_id: str, creator: str, kept: Collection[str] = ()
) -> int:
    """Delete a user's webhooks in a channel, so that rejoining does not revive them. Return how many."""
    row = channel_row(table, channel_id)
    deletions = [
        each.delete()
        async for each in row.scan(WEBHOOKS)
        if each.value.creator == creator and revocable_key("webhooks", each.value.id) not in kept
    ]
    if deletions:
        await row.mutate(deletions)
    return len(deletions)


async def by_seniority(table: Table, channel: Channel) -> list[str]:
    """Return the users among the members in the order in which they have joined."""
    members = [(x.version, x.key) async for x in channel_row(table, channel.id).scan(USER_MEMBERS)]
    return [name for _, name in sorted(members)]


async def find_successor(table: Table, channel: Channel, manager: str) -> str:
    """Return the member who succeeds a manager, or "" if no successor is needed or available."""
    others = [each for each in channel.managers if each != manager]
    if manager not in channel.managers or await _first_enabled(table, others):
        return ""
    members = [each for each in await by_seniority(table, channel) if each not in channel.managers]
    return await _first_enabled(table, members)


async def present_managers(table: Table, channel: Channel) -> tuple[str, ...]:
    """Return the managers for a channel restored from the trash, adding a successor if none is active."""
    members = await by_seniority(table, channel)
    managers = [each for each in channel.managers if each in members]
    needs_successor = channel.managers and not await _first_enabled(table, managers)
    if needs_successor and (successor := await _first_enabled(table, members)):
        managers.append(successor)
    return tuple(sorted(managers))


@retry_on_conflict
async def drop_from_trashed(table: Table, channel_id: str, user: str) -> None:
    """End a membership in a channel that is in the trash."""
    row = channel_row(table, channel_id)
    member, follower = await row.read_many((MEMBERS[user], _FOLLOWERS[user]))
    if follower:
        await row.mutate([*follower.replace(None), _FOLLOWER_COUNT.add(-1)])
    if member:
        await row.mutate([*member.replace(None), MEMBER_COUNT.add(-1)])


async def _first_enabled(table: Table, users: Iterable[str]) -> str:
    for user in users:
        account = await find_account(table, user)
        if account is not None and not account.disabled:
            return user
    return ""
