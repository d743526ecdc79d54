"""Endpoints for groups and aliases: all of them for administrators, and the caller's own groups."""

from __future__ import annotations

from typing import Annotated, Any, Final

import msgspec
from msgspec import UNSET, Meta, UnsetType

from penncloud.services.base.records import AccountKey
from penncloud.services.base.rights import NotAllowed
from penncloud.services.formats.addresses import BadAddress
from penncloud.services.identity.administration import OwnGroups, UserGroup, public_group
from penncloud.services.identity.groups import (
    MAX_DESCRIPTION,
    BadGroup,
    GroupFull,
    NoSuchGroup,
    find_group,
)
from penncloud.services.identity.logins.api_tokens import ADMIN_SCOPE, GROUPS_SCOPE
from penncloud.services.identity.rows import GROUP_JSON_KEYS, TOGGLES, Group
from penncloud.services.identity.user_names import bare_address
from penncloud.services.leaving.deletions import (
    DeletionRefused,
    DeletionStatus,
    GroupInUse,
    NotConfirmed,
)
from penncloud.services.mail.addresses.aliases import BadAlias
from penncloud.services.mail.administration import MailAlias
from penncloud.web.api._users import (
    BAD_NAME,
    DELETION_REFUSED,
    NAME_TAKEN,
    NO_SUCH_USER,
    NewName,
    get_deletion,
)
from penncloud.web.core.api import Call, Endpoints
from penncloud.web.core.endpoints import Body, Download, Name, Page, Paging, Refusal

own_api = Endpoints(GROUPS_SCOPE)
api = Endpoints(ADMIN_SCOPE)

MAX_NAMES: Final = 10_000
_NO_SUCH_GROUP: Final = Refusal(404, "no_such_group", NoSuchGroup)
_FULL: Final = Refusal(409, "bad_group", GroupFull)
_NOT_ALLOWED: Final = Refusal(403, "not_allowed", NotAllowed)
_Names = Annotated[list[Name], Meta(max_length=MAX_NAMES)]
_Description = Annotated[str, Meta(max_length=MAX_DESCRIPTION)]

aliases_api = Endpoints(ADMIN_SCOPE)


class NewGroup(Body, frozen=True):
    name: NewName
    description: _Description = ""
    members: _Names = []


class GroupDeletion(Body, frozen=True):
    """Options for deleting a group.

    `transfer_to` is the user or group that receives its data; with null, the data is deleted.
    Deleted data is kept for 14 days, unless `erase_now` is true.
    """

    transfer_to: Name | None
    erase_now: bool = False


_TOGGLES: Final[Any] = [(each, bool | UnsetType, UNSET) for each in TOGGLES]
_Toggles: Any = msgspec.defstruct("Toggles", _TOGGLES, bases=(Body,), rename=GROUP_JSON_KEYS)


class GroupChange(_Toggles, frozen=True):  # type: ignore[misc, call-arg]
    """Changes to a group (see `UserGroup`).

    Omitted fields stay unchanged, and a list replaces the current list.
    """

    description: _Description | UnsetType = UNSET
    readers: _Names | UnsetType = UNSET
    managers: _Names | UnsetType = UNSET
    outside: _Names | UnsetType = UNSET
    quota: Annotated[int, Meta(ge=0, le=10**18)] | UnsetType | None = UNSET


class Members(Body, frozen=True):
    members: _Names


class OwnGroup(msgspec.Struct):
    """A group as its members see it."""

    name: str
    description: str
    members: tuple[AccountKey, ...]
    readers: tuple[AccountKey, ...]
    managers: tuple[AccountKey, ...]


@own_api.route("GET", "/account/groups")
async def list_own_groups(call: Call, paging: Paging) -> Page[OwnGroup]:
    """List your groups in the order of their names."""
    return paging.cut(map(_for_members, await _own(call).all()), lambda each: each.name)


@own_api.route(
    "PUT",
    "/account/groups/{name}/members/{user}",
    _NO_SUCH_GROUP,
    _NOT_ALLOWED,
    NO_SUCH_USER,
    _FULL,
)
async def add_member_as_manager(call: Call, name: Name, user: Name) -> OwnGroup:
    """Add a user to a group that you manage."""
    return _for_members(await _own(call).add_members(call.name(name), [call.name(user)]))


@own_api.route(
    "DELETE", "/account/groups/{name}/members/{user}", _NO_SUCH_GROUP, _NOT_ALLOWED, BAD_NAME
)
async def remove_member_as_manager(call: Call, name: Name, user: Name) -> None:
    """Remove a member, other than a manager, from a group that you manage."""
    await _own(call).remove_member(call.name(name), call.name(user))


@api.route("GET", "/groups")
async def list_groups(call: Call, paging: Paging) -> Page[UserGroup]:
    """List the groups in the order of their names."""
    groups = await call.cloud.groups.following(paging.after, paging.limit + 1)
    return paging.page(list(map(public_group, groups)), lambda each: each.name)


@api.route("POST", "/groups", BAD_NAME, NAME_TAKEN, NO_SUCH_USER, status=201)
async def create_group(call: Call, body: NewGroup) -> UserGroup:
    """Create a group."""
    name, members = call.name(body.name), unique_names(call, body.members)
    group = await call.cloud.user_admin.create_group(call.user, name, body.description, members)
    return public_group(group)


@api.route("GET", "/groups/{name}", _NO_SUCH_GROUP)
async def get_group(call: Call, name: Name) -> UserGroup:
    """Return a group."""
    return public_group(await call.cloud.groups.get(call.name(name)))


@api.route(
    "PATCH",
    "/groups/{name}",
    _NO_SUCH_GROUP,
    Refusal(409, "bad_group", (BadGroup, BadAddress)),
)
async def change_group(call: Call, name: Name, body: GroupChange) -> UserGroup:
    """Give a group a team folder, a shared mailbox, or another feature, or change its settings."""
    given = {
        key: unique_names(call, value) if isinstance(value, list) else value
        for key, value in msgspec.structs.asdict(body).items()
        if value is not UNSET
    }
    return public_group(await call.cloud.user_admin.update_group(call.user, call.name(name), given))


@api.route(
    "DELETE",
    "/groups/{name}",
    _NO_SUCH_GROUP,
    Refusal(409, "group_in_use", GroupInUse),
    Refusal(409, "group_has_data", NotConfirmed),
    DELETION_REFUSED,
)
async def delete_group(call: Call, name: Name, confirm: bool = False) -> None:
    """Delete a group that has no data. Its members keep their accounts.

    This cannot be undone, so a group with members or shares needs `confirm=true`.
    """
    try:
        await call.cloud.deletions.delete_group(
            call.name(name), actor=call.user, is_confirmed=confirm
        )
    except GroupInUse as error:
        raise GroupInUse(f"{error} Add confirm=true.") from error


@api.route("POST", "/groups/{name}/deletion", _NO_SUCH_GROUP, DELETION_REFUSED, status=202)
async def delete_group_with_data(call: Call, name: Name, body: GroupDeletion) -> DeletionStatus:
    """Start deleting a group with its team folder and its mail, in the same way as a user."""
    new_owner = "" if body.transfer_to is None else call.name(body.transfer_to)
    if body.transfer_to is not None and not new_owner:
        raise DeletionRefused("transfer_to has no name.")
    await call.cloud.deletions.start_group(
        call.name(name), new_owner, actor=call.user, erase_now=body.erase_now
    )
    return await get_deletion(call, name)


@api.route("GET", "/groups/{name}/export", _NO_SUCH_GROUP)
async def export_group(call: Call, name: Name) -> Download:
    """Download the team folder and the mail of a group as a zip file."""
    name = call.name(name)
    # Unlike `Groups.get`, this also finds a deleted group whose data is kept.
    if await find_group(call.cloud.table, name) is None:
        raise NoSuchGroup(f"There is no group {name}.")
    return Download(f"penncloud-{name}.zip", call.cloud.exports.zip(name, actor=call.user))


@api.route("PUT", "/groups/{name}/members", _NO_SUCH_GROUP, NO_SUCH_USER, _FULL)
async def set_members(call: Call, name: Name, body: Members) -> UserGroup:
    """Replace the members of a group."""
    members = unique_names(call, body.members)
    return public_group(
        await call.cloud.user_admin.set_members(call.user, call.name(name), members)
    )


@api.route("PUT", "/groups/{name}/members/{user}", _NO_SUCH_GROUP, NO_SUCH_USER, _FULL)
async def add_member(call: Call, name: Name, user: Name) -> UserGroup:
    """Add a user to a group, or a guest by their email address. A new guest gets a link by mail."""
    admin = call.cloud.user_admin
    return public_group(await admin.add_members(call.user, call.name(name), [call.name(user)]))


@api.route("DELETE", "/groups/{name}/members/{user}", _NO_SUCH_GROUP, BAD_NAME)
async def remove_member(call: Call, name: Name, user: Name) -> None:
    """Remove a user or guest from a group, if they are a member."""
    await call.cloud.user_admin.remove_members(call.user, call.name(name), [call.name(user)])


class Targets(Body, frozen=True):
    """The targets of an alias: names of users and groups, and external mail addresses."""

    targets: Annotated[list[Name], Meta(min_length=1, max_length=MAX_NAMES)]


@aliases_api.route("GET", "/aliases")
async def list_aliases(call: Call, paging: Paging) -> Page[MailAlias]:
    """List the aliases in the order of their addresses."""
    aliases = await call.cloud.mail.aliases.following(paging.after, paging.limit + 1)
    return paging.page(list(map(MailAlias.of, aliases)), lambda each: each.address)


@aliases_api.route("PUT", "/aliases/{address}", Refusal(409, "bad_alias", BadAlias))
async def set_alias(call: Call, address: Name, body: Targets) -> MailAlias:
    """Create or replace an alias.

    The address is NAME@DOMAIN, or NAME for all domains. The name `*` is the catch-all.
    """
    address, targets = bare_address(address), unique_names(call, body.targets)
    await call.cloud.mail.admin.put_alias(call.user, address, targets, call.context.cluster.domains)
    return MailAlias(address, tuple(targets))


@aliases_api.route("DELETE", "/aliases/{address}", Refusal(404, "no_such_alias", BadAlias))
async def delete_alias(call: Call, address: Name) -> None:
    """Delete an alias."""
    await call.cloud.mail.admin.delete_alias(call.user, bare_address(address))


def unique_names(call: Call, typed: list[str]) -> list[str]:
    return list(dict.fromkeys(map(call.name, typed)))


def _own(call: Call) -> OwnGroups:
    return OwnGroups(call.cloud.groups, call.cloud.user_admin, call.user)


def _for_members(group: Group) -> OwnGroup:
    return OwnGroup(group.name, group.description, group.members, group.readers, group.managers)
