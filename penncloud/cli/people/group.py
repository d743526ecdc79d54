"""`penncloud group`: manage groups of users."""

from __future__ import annotations

import argparse
from collections.abc import Sequence
from typing import Any, Final

from penncloud.cli._cloud import change_cloud, with_cloud
from penncloud.cli._cluster import (
    add_cluster_options,
    add_url_option,
    get_optional_names,
    get_user_name,
    get_user_names,
)
from penncloud.cli._command import (
    actor,
    add_command,
    add_group,
    add_json_option,
    format_json,
    print_list,
)
from penncloud.cli._fields import add_field_options
from penncloud.cli._preview import add_dry_run_option
from penncloud.cli.people._leaving import add_delete_options, delete_group, show_preview
from penncloud.platform.errors import ConfigurationError
from penncloud.platform.text.sizes import parse_quota, quota_with_unit, size_text
from penncloud.services.base.consequences import Action
from penncloud.services.cloud import Cloud
from penncloud.services.identity.administration import public_group
from penncloud.services.identity.rows import TOGGLE_NAMES, TOGGLES, is_guest

_OPTIONS: Final = {field: "--" + name.replace("_", "-") for field, name in TOGGLE_NAMES.items()}
_LISTS: Final = {
    "readers": ("USER", "the members with read-only access to what the group owns"),
    "managers": ("USER", "the members who can add and remove members"),
    "outside": ("ADDRESS", "external addresses that receive the group's mail"),
}


def add_to(commands: Any) -> None:
    actions = add_group(commands, "group", "manage groups of users")
    create = add_command(actions, "create", "create a group", _create)
    create.add_argument("--description", default="", help="what the group is for")
    delete = add_command(
        actions,
        "delete",
        "delete a group; its members keep their accounts",
        delete_group,
        details="The command asks first if the group has members or shares. A group that has data is"
        " deleted like a user, see `penncloud user delete`.",
    )
    add_delete_options(delete)
    add = add_command(
        actions,
        "add",
        "add users or guests to a group",
        _add,
        details="An address outside the cloud becomes a guest, who gets a link by mail.",
        example="penncloud group add board ada chair@example.net",
    )
    add_url_option(add)
    remove = add_command(actions, "remove", "remove users or guests from a group", _remove)
    add_dry_run_option(remove)
    list_ = add_command(actions, "list", "list groups with their members", _list)
    add_json_option(list_)
    show = add_command(actions, "show", "show the members and settings of a group", _show)
    add_json_option(show)
    set_ = _add_set_command(actions)
    for parser in (create, delete, add, remove, show, set_):
        parser.add_argument("group", metavar="GROUP", help="name of the group")
    for parser in (add, remove):
        parser.add_argument("users", metavar="USER", nargs="+", help="usernames or email addresses")
    for parser in (create, delete, add, remove, list_, show, set_):
        add_cluster_options(parser)


def _add_set_command(actions: Any) -> argparse.ArgumentParser:
    parser = add_command(
        actions,
        "set",
        "give a group a folder, a mailbox, a channel, a calendar or an address book, or change its settings",
        _set,
        details="Omitted settings keep their values. A list replaces the current one, and can be empty.",
        example="penncloud group set lab --folder --quota 50 --managers ada grace",
    )
    add_field_options(parser, TOGGLES, _OPTIONS)
    for field, (metavar, text) in _LISTS.items():
        parser.add_argument(f"--{field}", metavar=metavar, nargs="*", action="extend", help=text)
    parser.add_argument(
        "--quota", metavar="GB", help='a number of GB, a size such as "500 MB", "none" or "default"'
    )
    parser.add_argument("--description", help="what the group is for")
    return parser


def _set(arguments: argparse.Namespace) -> int:
    changes = TOGGLES.read(arguments)
    if arguments.description is not None:
        changes["description"] = arguments.description
    for field in _LISTS:
        if (words := getattr(arguments, field)) is not None:
            changes[field] = get_optional_names(arguments, words)
    if arguments.quota is not None:
        changes["quota"] = parse_quota(arguments.quota)
    if not changes:
        raise ConfigurationError("name a setting, such as --folder; `group show` lists them")
    name = get_user_name(arguments, arguments.group)

    async def change(cloud: Cloud) -> None:
        lists = {field: cloud.renamed.keys(changes[field]) for field in _LISTS if field in changes}
        await cloud.user_admin.update_group(actor(), name, changes | lists)

    return with_cloud(arguments, change)


def _show(arguments: argparse.Namespace) -> int:
    name = get_user_name(arguments, arguments.group)

    async def show(cloud: Cloud) -> None:
        group = await cloud.groups.get(name)
        used_bytes = (await cloud.quotas.usage(name)).total
        if arguments.json:
            print(format_json(group=public_group(group), used_bytes=used_bytes))
            return
        print(f"description: {group.description or '-'}")
        for field in ("members", *_LISTS):
            print(f"{field}: {await _names(cloud, getattr(group, field))}")
        for field, option in _OPTIONS.items():
            print(f"{option.removeprefix('--')}: {'yes' if getattr(group, field) else 'no'}")
        quota = quota_with_unit(group.quota)
        print(f"quota: {quota}\nused: {size_text(used_bytes)}")

    return with_cloud(arguments, show)


async def _names(cloud: Cloud, members: Sequence[str]) -> str:
    """Return the usernames of members, and the addresses of guests, for a line of output."""
    addresses = await cloud.guests.addresses(filter(is_guest, members))
    return " ".join(addresses.get(x) or cloud.renamed.username(x) for x in members) or "-"


def _create(arguments: argparse.Namespace) -> int:
    name, description = get_user_name(arguments, arguments.group), arguments.description
    return change_cloud(
        arguments, lambda cloud, by: cloud.user_admin.create_group(by, name, description)
    )


def _add(arguments: argparse.Namespace) -> int:
    users = get_user_names(arguments, arguments.users)
    name = get_user_name(arguments, arguments.group)
    return change_cloud(
        arguments,
        lambda cloud, by: cloud.user_admin.add_members(by, name, cloud.renamed.keys(users)),
        recipients=users,
    )


def _remove(arguments: argparse.Namespace) -> int:
    typed = get_user_names(arguments, arguments.users)
    name = get_user_name(arguments, arguments.group)

    async def change(cloud: Cloud, by: str) -> None:
        users = cloud.renamed.keys(typed)
        if await show_preview(cloud, Action.removal(name, users), arguments):
            await cloud.user_admin.remove_members(by, name, users)

    return change_cloud(arguments, change)


def _list(arguments: argparse.Namespace) -> int:
    async def show(cloud: Cloud) -> None:
        groups = [public_group(each) for each in await cloud.groups.all()]
        rows = [(x.name, await _names(cloud, x.members), x.description) for x in groups]
        header = ("GROUP", "MEMBERS", "DESCRIPTION")
        print_list(arguments, header, rows, groups=groups)

    return with_cloud(arguments, show)
