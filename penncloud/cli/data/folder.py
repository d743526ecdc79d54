"""`penncloud folder`: the activity in a folder, the trash of a team folder, and the search index."""

from __future__ import annotations

import argparse
from collections.abc import Awaitable, Callable
from typing import Any, Final

from penncloud.cli._cloud import with_cloud
from penncloud.cli._cluster import add_cluster_options, get_user_name
from penncloud.cli._command import actor, add_command, add_group, add_json_option, print_list
from penncloud.platform.i18n import account_name
from penncloud.services.cloud import Cloud
from penncloud.services.files.public_forms import Activity, Deleted
from penncloud.services.identity.accounts import get_account
from penncloud.services.identity.groups import find_group

_TIME: Final = "%Y-%m-%d %H:%M"


def add_to(commands: Any) -> None:
    actions = add_group(
        commands, "folder", "show the activity in a folder, and manage the trash of a team folder"
    )
    activity = add_command(
        actions,
        "activity",
        "show the latest changes in a folder and its subfolders",
        _activity,
        example="penncloud folder activity ada /lab",
    )
    trash = add_command(actions, "trash", "list the trash of a team folder", _trash)
    restore = add_command(
        actions, "restore", "restore an item from a team folder's trash", _restore
    )
    purge = add_command(
        actions, "purge", "permanently delete an item from a team folder's trash", _purge
    )
    for parser in (activity, trash, restore, purge):
        parser.add_argument("name", metavar="USER", help="the account whose permissions apply")
        add_cluster_options(parser)
    activity.add_argument("path", metavar="PATH", help="the path as the user sees it")
    for parser in (trash, restore, purge):
        parser.add_argument("group", metavar="GROUP", help="name of the group")
    for parser in (restore, purge):
        parser.add_argument("id", metavar="ID", help="from `penncloud folder trash`")
    for parser in (activity, trash):
        add_json_option(parser)
    reindex = add_command(
        actions,
        "reindex",
        "rebuild the full-text index of the files of a user or group",
        _reindex,
        details="The frontends do this in the background. In the meantime, some files are found only by"
        " name.",
    )
    reindex.add_argument("owner", metavar="OWNER", help="name of the user or group")
    add_cluster_options(reindex)


def _reindex(arguments: argparse.Namespace) -> int:
    typed = get_user_name(arguments, arguments.owner)

    async def rebuild(cloud: Cloud) -> None:
        owner = cloud.renamed.key(typed)
        if await find_group(cloud.table, owner) is None:
            await get_account(cloud.table, owner)
        await cloud.files.words(owner).rebuild()
        print(f"The files of {typed} are being indexed again.")

    return with_cloud(arguments, rebuild)


def _activity(arguments: argparse.Namespace) -> int:
    user = get_user_name(arguments, arguments.name)

    async def show(cloud: Cloud) -> None:
        found = await cloud.file_admin.activity(actor(), cloud.renamed.key(user), arguments.path)
        header, rows = ("TIME (UTC)", "USER", "ACTION", "PATH"), list(map(_activity_row, found))
        print_list(arguments, header, rows, activity=found)

    return with_cloud(arguments, show)


def _activity_row(change: Activity) -> tuple[str, ...]:
    paths = " -> ".join(filter(None, (change.old_path, change.path or "(elsewhere)")))
    return change.time.strftime(_TIME), account_name(change.actor or "-"), change.action, paths


def _trash(arguments: argparse.Namespace) -> int:
    async def show(cloud: Cloud, user: str, group: str) -> None:
        found = await cloud.file_admin.trash(actor(), user, group)
        header, rows = ("ID", "DELETED (UTC)", "BY", "PATH"), list(map(_trash_row, found))
        print_list(arguments, header, rows, trash=found)

    return _with_team(arguments, show)


def _trash_row(entry: Deleted) -> tuple[str, ...]:
    return (
        entry.id,
        entry.deleted.strftime(_TIME),
        account_name(entry.deleted_by or "-"),
        entry.path,
    )


def _restore(arguments: argparse.Namespace) -> int:
    async def restore(cloud: Cloud, user: str, group: str) -> None:
        path = await cloud.file_admin.restore(actor(), user, group, arguments.id)
        print(f"Restored {path}.")

    return _with_team(arguments, restore)


def _purge(arguments: argparse.Namespace) -> int:
    async def purge(cloud: Cloud, user: str, group: str) -> None:
        path = await cloud.file_admin.purge(actor(), user, group, arguments.id)
        print(f"Deleted {path} forever.")

    return _with_team(arguments, purge)


def _with_team(
    arguments: argparse.Namespace, command: Callable[[Cloud, str, str], Awaitable[None]]
) -> int:
    """Run a team folder command, passing it the user and the group named on the command line."""
    user, group = (get_user_name(arguments, each) for each in (arguments.name, arguments.group))
    return with_cloud(arguments, lambda cloud: command(cloud, cloud.renamed.key(user), group))
