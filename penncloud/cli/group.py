"""`penncloud group`: manage groups of users."""

from __future__ import annotations

import argparse
from collections.abc import Awaitable, Callable
from typing import Any

from penncloud.cli._cloud import record_action, with_cloud
from penncloud.cli._cluster import (
    add_cluster_options,
    get_user_name,
    get_user_names,
)
from penncloud.cli._command import DONE, add_command, add_group, format_table
from penncloud.cli._leaving import add_delete_options, delete_group
from penncloud.services.cloud import Cloud
from penncloud.services.identity.accounts import check_not_foreign
from penncloud.services.identity.groups import Groups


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
    for parser in (create, delete, add, remove):
        parser.add_argument("group", metavar="GROUP", help="name of the group")
    for parser in (add, remove):
        parser.add_argument(
            "users", metavar="USER", nargs="+", help="names or mail addresses of users"
        )
    for parser in (create, delete, add, remove, list_):
        add_cluster_options(parser)


def _with_groups(
    arguments: argparse.Namespace, command: Callable[[Groups], Awaitable[object]], action: str = ""
) -> int:
    """Run a command. `action` is its name in the audit log if it changes a group."""
    if action:
        arguments.group = get_user_name(arguments, arguments.group)

    async def run(cloud: Cloud) -> int:
        await command(cloud.groups)
        if action:
            await record_action(cloud, action, arguments.group)
        return DONE

    return with_cloud(arguments, run)


def _create(arguments: argparse.Namespace) -> int:
    return _with_groups(
        arguments,
        lambda groups: groups.create(arguments.group, arguments.description),
        "create group",
    )


def _add(arguments: argparse.Namespace) -> int:
    users = get_user_names(arguments, arguments.users)
    return _with_groups(
        arguments,
        lambda groups: groups.add(arguments.group, *users),
        f"add {', '.join(users)} to group",
    )


def _remove(arguments: argparse.Namespace) -> int:
    users = get_user_names(arguments, arguments.users)
    for user in users:
        check_not_foreign(user)
    return _with_groups(
        arguments,
        lambda groups: groups.remove(arguments.group, *users),
        f"remove {', '.join(users)} from group",
    )


def _list(arguments: argparse.Namespace) -> int:
    async def show(groups: Groups) -> None:
        rows = [
            (group.name, " ".join(group.members) or "-", group.description)
            for group in await groups.all()
        ]
        print(format_table(("GROUP", "MEMBERS", "DESCRIPTION"), rows))

    return _with_groups(arguments, show)
