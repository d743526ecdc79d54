"""Endpoints for channels, direct conversations and their members: for users, and for administrators."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Annotated, Any, Final

import msgspec
from attrs import evolve
from msgspec import UNSET, Meta, UnsetType

from penncloud.platform.errors import PennCloudError
from penncloud.services.base.records import AccountKey
from penncloud.services.base.rights import SYSTEM, Actor, NotAllowed, Read
from penncloud.services.chat.access import Access
from penncloud.services.chat.channels.channels import ChannelChanges
from penncloud.services.chat.channels.lists import Level, Listed
from penncloud.services.chat.channels.overview import ChatChannel
from penncloud.services.chat.model import ChannelNameTaken, PublishingNotConfirmed
from penncloud.services.identity.accounts import NoSuchAccount
from penncloud.services.identity.logins.api_tokens import ADMIN_SCOPE
from penncloud.web.chat._pages import BAD_CHANNEL, NO_SUCH_CHANNEL, NOT_ALLOWED, open_for
from penncloud.web.core.api import Call, Endpoints
from penncloud.web.core.endpoints import Body, Name, Page, Paging, Refusal

api = Endpoints("chat")
admin_api = Endpoints(ADMIN_SCOPE)


class _Unconfirmed(PennCloudError):
    """A change lacks `confirm_public`."""


_NO_SUCH_USER: Final = Refusal(404, "no_such_user", NoSuchAccount)
_NAME_TAKEN: Final = Refusal(409, "name_taken", ChannelNameTaken)
_NOT_CONFIRMED: Final = Refusal(409, "not_confirmed", _Unconfirmed)
_REFUSALS: Final = (NO_SUCH_CHANNEL, NOT_ALLOWED, BAD_CHANNEL)
_Names = Annotated[list[Name], Meta(max_length=100)]
_Topic = Annotated[str, Meta(max_length=10_000)]


class NewChannel(Body, frozen=True):
    """A channel to create. Its name is converted to lower case, with hyphens instead of spaces."""

    name: Name
    private: bool = False
    topic: _Topic = ""


class NewConversation(Body, frozen=True):
    """A direct conversation to open.

    `people` are the other participants; with none, it is for notes to yourself.
    """

    people: _Names


class ChannelChange(Body, frozen=True):
    """Changes to a channel.

    Omitted fields stay unchanged. Every member can change the topic; only managers can change the rest.
    Making a private channel public shows everybody its earlier messages, and needs `confirm_public`.
    """

    name: Name | UnsetType = UNSET
    topic: _Topic | UnsetType = UNSET
    private: bool | UnsetType = UNSET
    archived: bool | UnsetType = UNSET
    managers: _Names | UnsetType = UNSET
    confirm_public: bool = False


class MembershipChange(Body, frozen=True):
    """Changes to your membership of a channel. `level` says which messages notify you."""

    level: Level


class ChannelMembership(msgspec.Struct):
    """One of your channels or conversations. `level` tells which messages notify you."""

    channel: ChatChannel
    unread: int
    level: Level


class ChannelMember(msgspec.Struct):
    """A member of a channel. Only guests have an `address`."""

    name: AccountKey
    full_name: str
    address: str | UnsetType = UNSET


@api.route("GET", "/chat/channels")
async def list_channels(call: Call, paging: Paging) -> Page[ChatChannel]:
    """List the public channels and your private channels. A page can be short even if more pages follow."""
    return await _browse(call, call.user, paging)


@api.route("POST", "/chat/channels", _NAME_TAKEN, BAD_CHANNEL, status=201)
async def create_channel(call: Call, body: NewChannel) -> ChatChannel:
    """Create a channel, of which you are the first member and the manager."""
    chat = call.cloud.chat
    access = await chat.channels.create(
        call.user, body.name, is_private=body.private, topic=body.topic
    )
    return await chat.overview.describe(access)


@api.route("POST", "/chat/conversations", _NO_SUCH_USER, BAD_CHANNEL)
async def open_conversation(call: Call, body: NewConversation) -> ChatChannel:
    """Return your direct conversation with some people, creating it if needed.

    Use its id as a channel name.
    """
    chat = call.cloud.chat
    access = await chat.channels.direct(call.user, list(map(call.name, body.people)))
    return await chat.overview.describe(access)


@api.route("GET", "/chat/channels/{name}", NO_SUCH_CHANNEL)
async def get_channel(call: Call, name: Name) -> ChatChannel:
    """Return a channel by its name or id."""
    return await call.cloud.chat.overview.describe(await open_for(call, name))


@api.route("PATCH", "/chat/channels/{name}", _NAME_TAKEN, _NOT_CONFIRMED, *_REFUSALS)
async def change_channel(call: Call, name: Name, body: ChannelChange) -> ChatChannel:
    """Rename or archive a channel, or change its other settings."""
    chat, access = call.cloud.chat, await open_for(call, name)
    with _naming_confirmation():
        changed = await chat.channels.update(
            access, is_confirmed=body.confirm_public, **_changes(call, body)
        )
    return await chat.overview.describe(evolve(access, channel=changed))


@api.route("GET", "/chat/channels/{name}/members", NO_SUCH_CHANNEL)
async def list_channel_members(call: Call, name: Name, paging: Paging) -> Page[ChannelMember]:
    """List the members of a channel in the order of their names."""
    return await _members(call, await open_for(call, name), paging)


@api.route("PUT", "/chat/channels/{name}/members/{user}", _NO_SUCH_USER, *_REFUSALS)
async def add_channel_member(call: Call, name: Name, user: Name) -> None:
    """Join a public channel, or add a user to a channel. You must be a member, or become one by this call.

    In a private channel, an outside address becomes a guest.
    """
    channels, access, user = call.cloud.chat.channels, await open_for(call, name), call.name(user)
    await (channels.join(access) if user == call.user else channels.add(access, [user]))


@api.route("DELETE", "/chat/channels/{name}/members/{user}", *_REFUSALS)
async def remove_channel_member(call: Call, name: Name, user: Name) -> None:
    """Leave a channel, or remove a member from a channel that you manage."""
    await call.cloud.chat.channels.remove(await open_for(call, name), call.name(user))


@api.route("GET", "/chat/memberships")
async def list_memberships(call: Call, paging: Paging) -> Page[ChannelMembership]:
    """List your channels and direct conversations with their unread counts, in the order of their ids."""
    listed = await call.cloud.chat.lists.after(call.user, paging.after, paging.limit + 1)
    page = paging.page(listed, lambda each: each.channel.id)
    channels = await call.cloud.chat.overview.describe_all([each.access for each in page.items])
    memberships = [
        ChannelMembership(channel, each.unread, each.level)
        for channel, each in zip(channels, page.items, strict=True)
    ]
    return Page(memberships, page.after)


@api.route("PATCH", "/chat/memberships/{name}", NO_SUCH_CHANNEL, NOT_ALLOWED)
async def change_membership(call: Call, name: Name, body: MembershipChange) -> ChannelMembership:
    """Mute one of your channels, or choose which of its messages notify you."""
    access = await open_for(call, name)
    if not access.is_member:
        raise NotAllowed("Join the channel first.")
    return await _membership(call, await call.cloud.chat.lists.set_level(access, body.level))


@admin_api.route("GET", "/channels")
async def list_all_channels(call: Call, paging: Paging) -> Page[ChatChannel]:
    """List all channels of chat, also private ones."""
    return await _browse(call, SYSTEM, paging)


@admin_api.route(
    "PATCH", "/channels/{name}", NO_SUCH_CHANNEL, _NAME_TAKEN, _NOT_CONFIRMED, BAD_CHANNEL
)
async def change_any_channel(call: Call, name: Name, body: ChannelChange) -> ChatChannel:
    """Rename or archive any channel, or change its other settings."""
    chat = call.cloud.chat
    with _naming_confirmation():
        channel = await chat.admin.update(
            call.user, name, is_confirmed=body.confirm_public, **_changes(call, body)
        )
    return await chat.overview.describe(await chat.admin.open(channel.id))


@admin_api.route("DELETE", "/channels/{name}", NO_SUCH_CHANNEL, BAD_CHANNEL)
async def delete_channel(call: Call, name: Name) -> None:
    """Move a channel with its messages and files to the trash, where it stays for 30 days."""
    await call.cloud.chat.admin.delete(call.user, name)


@admin_api.route("GET", "/channels/{name}/members", NO_SUCH_CHANNEL)
async def list_members_of_any_channel(
    call: Call, name: Name, paging: Paging
) -> Page[ChannelMember]:
    """List the members of any channel."""
    return await _members(call, await call.cloud.chat.admin.open(name), paging)


@admin_api.route(
    "PUT", "/channels/{name}/members/{user}", NO_SUCH_CHANNEL, _NO_SUCH_USER, BAD_CHANNEL
)
async def add_member_to_any_channel(call: Call, name: Name, user: Name) -> None:
    """Add a user to any channel."""
    await call.cloud.chat.admin.add(call.user, name, [call.name(user)])


@admin_api.route(
    "DELETE", "/channels/{name}/members/{user}", NO_SUCH_CHANNEL, _NO_SUCH_USER, BAD_CHANNEL
)
async def remove_member_from_any_channel(call: Call, name: Name, user: Name) -> None:
    """Remove a user from any channel."""
    await call.cloud.chat.admin.remove(call.user, name, [call.name(user)])


async def _browse(call: Call, user: Actor, paging: Paging) -> Page[ChatChannel]:
    chat = call.cloud.chat
    found, last = await chat.channels.browse(user, paging.after, paging.limit)
    return Page(await chat.overview.describe_all(found), last)


async def _members(call: Call, access: Access[Read], paging: Paging) -> Page[ChannelMember]:
    overview = call.cloud.chat.overview
    names = await overview.members_after(access.channel, paging.after, paging.limit + 1)
    people = await call.cloud.people.get_many(names)
    addresses = await call.cloud.guests.addresses(names)
    members = [ChannelMember(x, people[x].full_name, addresses.get(x, UNSET)) for x in names]
    return paging.page(members, lambda x: x.name)


async def _membership(call: Call, listed: Listed) -> ChannelMembership:
    channel = await call.cloud.chat.overview.describe(listed.access)
    return ChannelMembership(channel, listed.unread, listed.level)


@contextmanager
def _naming_confirmation() -> Iterator[None]:
    try:
        yield
    except PublishingNotConfirmed as error:
        raise _Unconfirmed(f"{error} Set confirm_public to true to confirm.") from error


def _changes(call: Call, body: ChannelChange) -> ChannelChanges:
    fields = {"private": "is_private", "archived": "is_archived"}
    given = msgspec.structs.asdict(body).items()
    changes: Any = {fields.get(key, key): value for key, value in given if value is not UNSET}
    del changes["confirm_public"]
    if body.managers is not UNSET:
        changes["managers"] = tuple(sorted(set(map(call.name, body.managers))))
    return changes  # type: ignore[no-any-return]
