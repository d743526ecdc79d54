"""`penncloud share`: list, add and end the shares of a user."""

from __future__ import annotations

import argparse
from typing import Any

from penncloud.cli._cloud import with_cloud
from penncloud.cli._cluster import (
    add_cluster_options,
    add_url_option,
    get_user_name,
    get_user_names,
)
from penncloud.cli._command import (
    actor,
    add_command,
    add_group,
    add_json_option,
    print_line,
    print_list,
)
from penncloud.platform.i18n import account_name
from penncloud.services.cloud import Cloud
from penncloud.services.files.public_forms import AccessSource, Share, names_in


def add_to(commands: Any) -> None:
    actions = add_group(commands, "share", "list, add and remove the shares of a user")
    list_ = add_command(
        actions,
        "list",
        "list what a user shares, including from team folders that they can edit",
        _list,
    )
    add_json_option(list_)
    access = add_command(
        actions,
        "access",
        "list who can open a file or folder, and through what",
        _access,
        details="This includes access through enclosing folders, groups, channels and public links.",
        example="penncloud share access ada /Photos/sea.jpg",
    )
    add_json_option(access)
    add = add_command(
        actions,
        "add",
        "share a file or folder, or change the permission of its recipients",
        _add,
        details="An external address becomes a guest, who receives an email. Users do not receive one.",
        example="penncloud share add ada /Photos lab --edit",
    )
    add.add_argument("--edit", action="store_true", help="let the recipients edit")
    add_url_option(add)
    remove = add_command(
        actions, "remove", "remove a share, and say if the recipient still has access", _remove
    )
    for parser in (list_, access, add, remove):
        parser.add_argument("name", metavar="USER", help="username or email address of the account")
        add_cluster_options(parser)
    for parser in (access, add, remove):
        parser.add_argument("path", metavar="PATH", help="the path as the user sees it")
    add.add_argument(
        "recipients", metavar="RECIPIENT", nargs="+", help="users, groups and external addresses"
    )
    remove.add_argument(
        "recipient", metavar="RECIPIENT", help="a user, a group or a guest's address"
    )


def _list(arguments: argparse.Namespace) -> int:
    user = get_user_name(arguments, arguments.name)

    async def show(cloud: Cloud) -> None:
        shares = await cloud.file_admin.shares(actor(), cloud.renamed.key(user))
        header = ("RECIPIENT", "ACCESS", "OWNER", "PATH")
        print_list(arguments, header, list(map(_row, shares)), shares=shares)

    return with_cloud(arguments, show)


def _row(share: Share) -> tuple[str, ...]:
    return (
        share.address or account_name(share.recipient),
        ("edit" if share.can_edit else "view") + (",paused" if share.is_paused else ""),
        account_name(share.owner),
        share.path or "-",
    )


def _access(arguments: argparse.Namespace) -> int:
    user, path = get_user_name(arguments, arguments.name), names_in(arguments.path)

    async def show(cloud: Cloud) -> None:
        found = await cloud.file_admin.access(actor(), cloud.renamed.key(user), path)
        rows = [
            (each.address or account_name(each.user), *_source_cells(source))
            for each in found.people
            for source in each.through
        ]
        rows += [("(visitors)", x.role, "link", f"/s/{x.id[:6]}…", x.path) for x in found.links]
        header = ("USER", "ACCESS", "THROUGH", "RECIPIENT", "PATH")
        print_list(arguments, header, rows, people=found.people, links=found.links)

    return with_cloud(arguments, show)


def _source_cells(source: AccessSource) -> tuple[str, ...]:
    access = "edit" if source.can_edit else "view"
    return access, source.kind, account_name(source.recipient), source.path


def _add(arguments: argparse.Namespace) -> int:
    user, path = get_user_name(arguments, arguments.name), names_in(arguments.path)
    names = get_user_names(arguments, arguments.recipients)

    async def add(cloud: Cloud) -> None:
        await cloud.file_admin.share(
            actor(),
            cloud.renamed.key(user),
            path,
            cloud.renamed.keys(names),
            can_edit=arguments.edit,
        )

    return with_cloud(arguments, add, recipients=names)


def _remove(arguments: argparse.Namespace) -> int:
    user, path = get_user_name(arguments, arguments.name), names_in(arguments.path)
    recipient = get_user_name(arguments, arguments.recipient)

    async def remove(cloud: Cloud) -> None:
        kept = await cloud.file_admin.end_share(
            actor(), cloud.renamed.key(user), path, cloud.renamed.key(recipient)
        )
        if kept:
            print_line(kept)

    return with_cloud(arguments, remove)
