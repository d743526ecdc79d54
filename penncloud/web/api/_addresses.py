"""Endpoints for groups and aliases."""

from __future__ import annotations

from typing import Annotated, Final

from msgspec import Meta

from penncloud.services.identity.administration import UserGroup, public_group
from penncloud.services.identity.api_tokens import ADMIN_SCOPE
from penncloud.services.identity.groups import NoSuchGroup
from penncloud.services.identity.user_names import bare_address
from penncloud.services.leaving.deletions import NotConfirmed
from penncloud.services.mail.administration import MailAlias
from penncloud.services.mail.aliases import BadAlias
from penncloud.web.api._users import BAD_NAME, DELETION_REFUSED, NAME_TAKEN, NO_SUCH_USER, NewName
from penncloud.web.core.api import Call, Endpoints
from penncloud.web.core.endpoints import Body, Name, Page, Paging, Refusal

api = Endpoints(ADMIN_SCOPE)

MAX_NAMES: Final = 10_000
_NO_SUCH_GROUP: Final = Refusal(404, "no_such_group", NoSuchGroup)
_Names = Annotated[list[Name], Meta(max_length=MAX_NAMES)]


class NewGroup(Body, frozen=True):
    name: NewName
    description: Annotated[str, Meta(max_length=1000)] = ""
    members: _Names = []


class Members(Body, frozen=True):
    members: _Names


class Targets(Body, frozen=True):
    """Names of users and groups."""

    targets: Annotated[list[Name], Meta(min_length=1, max_length=MAX_NAMES)]


@api.route("GET", "/groups")
async def list_groups(call: Call, paging: Paging) -> Page[UserGroup]:
    """List the groups in the order of their names."""
    groups = await call.cloud.groups.following(paging.after, paging.limit + 1)
    return paging.page(list(map(public_group, groups)), lambda each: each.name)


@api.route("POST", "/groups", BAD_NAME, NAME_TAKEN, NO_SUCH_USER, status=201)
async def create_group(call: Call, body: NewGroup) -> UserGroup:
    """Create a group."""
    name, members = call.name(body.name), _names(call, body.members)
    group = await call.cloud.user_admin.create_group(call.user, name, body.description, members)
    return public_group(group)


@api.route("GET", "/groups/{name}", _NO_SUCH_GROUP)
async def get_group(call: Call, name: Name) -> UserGroup:
    """Return a group."""
    return public_group(await call.cloud.groups.get(call.name(name)))


@api.route(
    "DELETE",
    "/groups/{name}",
    _NO_SUCH_GROUP,
    Refusal(409, "group_has_data", NotConfirmed),
    DELETION_REFUSED,
)
async def delete_group(call: Call, name: Name) -> None:
    """Delete a group that has no data. Its members keep their accounts."""
    await call.cloud.deletions.delete_group(call.name(name), actor=call.user)


@api.route("PUT", "/groups/{name}/members", _NO_SUCH_GROUP, NO_SUCH_USER)
async def set_members(call: Call, name: Name, body: Members) -> UserGroup:
    """Replace the members of a group."""
    members = _names(call, body.members)
    return public_group(
        await call.cloud.user_admin.set_members(call.user, call.name(name), members)
    )


@api.route("PUT", "/groups/{name}/members/{user}", _NO_SUCH_GROUP, NO_SUCH_USER)
async def add_member(call: Call, name: Name, user: Name) -> UserGroup:
    """Add a user to a group."""
    admin = call.cloud.user_admin
    return public_group(await admin.add_members(call.user, call.name(name), [call.name(user)]))


@api.route("DELETE", "/groups/{name}/members/{user}", _NO_SUCH_GROUP, BAD_NAME)
async def remove_member(call: Call, name: Name, user: Name) -> None:
    """Remove a user from a group, if the user is a member."""
    await call.cloud.user_admin.remove_members(call.user, call.name(name), [call.name(user)])


@api.route("GET", "/aliases")
async def list_aliases(call: Call, paging: Paging) -> Page[MailAlias]:
    """List the aliases in the order of their addresses."""
    aliases = await call.cloud.mail.aliases.following(paging.after, paging.limit + 1)
    return paging.page(list(map(MailAlias.of, aliases)), lambda each: each.address)


@api.route("PUT", "/aliases/{address}", Refusal(409, "bad_alias", BadAlias))
async def set_alias(call: Call, address: Name, body: Targets) -> MailAlias:
    """Create or replace an alias.

    The address is NAME@DOMAIN, or NAME for all domains. The name `*` stands for all that do not exist.
    """
    address, targets = bare_address(address), _names(call, body.targets)
    await call.cloud.mail.admin.put_alias(call.user, address, targets, call.context.cluster.domains)
    return MailAlias(address, tuple(targets))


@api.route("DELETE", "/aliases/{address}", Refusal(404, "no_such_alias", BadAlias))
async def delete_alias(call: Call, address: Name) -> None:
    """Delete an alias."""
    await call.cloud.mail.admin.delete_alias(call.user, bare_address(address))


def _names(call: Call, typed: list[str]) -> list[str]:
    return list(dict.fromkeys(map(call.name, typed)))
