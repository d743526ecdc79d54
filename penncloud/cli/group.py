"""`penncloud group`: manage groups of users."""

from __future__ import annotations

import argparse
from typing import Any

from penncloud.cli._cloud import change_cloud, with_cloud
from penncloud.cli._cluster import (
    add_cluster_options,
    get_user_name,
    get_user_names,
)
from penncloud.cli._command import (
    DONE,
    add_command,
    add_group,
    add_json_option,
    format_json,
    format_table,
)
from penncloud.cli._leaving import add_delete_options, delete_group
from penncloud.services.cloud import Cloud
from penncloud.services.identity.administration import public_group


def add_to(commands: Any) -> None:
    actions = add_group(commands, "group", "manage groups of users")
    create = add_command(actions, "create", "create a group", _create)
    create.add_argument("--description", default="", help="what the group is for")
    delete = add_command(
        actions,
        "delete",
        "delete a group; its members keep their accounts",
        delete_group,
        details="A group that has data is deleted like a user, see `penncloud user delete`.",
    )
    add_delete_options(delete)
    add = add_command(actions, "add", "add users to a group", _add)
    remove = add_command(actions, "remove", "remove users from a group", _remove)
    list_ = add_command(actions, "list", "list groups with their members", _list)
    add_json_option(list_)
    for parser in (create, delete, add, remove):
        parser.add_argument("group", metavar="GROUP", help="name of the group")
    for parser in (add, remove):
        parser.add_argument(
            "users", metavar="USER", nargs="+", help="names or mail addresses of users"
        )
    for parser in (create, delete, add, remove, list_):
        add_cluster_options(parser)


def _create(arguments: argparse.Namespace) -> int:
    name, description = get_user_name(arguments, arguments.group), arguments.description
    return change_cloud(
        arguments, lambda cloud, by: cloud.user_admin.create_group(by, name, description)
    )


def _add(arguments: argparse.Namespace) -> int:
    users = get_user_names(arguments, arguments.users)
    name = get_user_name(arguments, arguments.group)
    return change_cloud(arguments, lambda cloud, by: cloud.user_admin.add_members(by, name, users))


def _remove(arguments: argparse.Namespace) -> int:
    users = get_user_names(arguments, arguments.users)
    name = get_user_name(arguments, arguments.group)
    return change_cloud(
        arguments, lambda cloud, by: cloud.user_admin.remove_members(by, name, users)
    )


def _list(arguments: argparse.Namespace) -> int:
    async def show(cloud: Cloud) -> int:
        groups = [public_group(each) for each in await cloud.groups.all()]
        rows = [(each.name, " ".join(each.members) or "-", each.description) for each in groups]
        header = ("GROUP", "MEMBERS", "DESCRIPTION")
        print(format_json(groups=groups) if arguments.json else format_table(header, rows))
        return DONE

    return with_cloud(arguments, show)
