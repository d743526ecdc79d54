"""`penncloud link`: list and revoke the public links to files, calendars, forms and booking pages."""

from __future__ import annotations

import argparse
from typing import Any, Final

from penncloud.cli._cloud import with_cloud
from penncloud.cli._cluster import add_cluster_options, get_user_name
from penncloud.cli._command import actor, add_command, add_group, add_json_option, print_list
from penncloud.platform.i18n import account_name
from penncloud.services.cloud import Cloud
from penncloud.services.identity.links.sources import LinkInfo

_PAGE_LINKS: Final = 200


def add_to(commands: Any) -> None:
    actions = add_group(
        commands,
        "link",
        "list and revoke public links to files, calendars, forms and booking pages",
    )
    list_ = add_command(actions, "list", "list the links of all users and groups", _list)
    list_.add_argument(
        "--owner", metavar="OWNER", default="", help="only the links of this user or group"
    )
    add_json_option(list_)
    revoke = add_command(
        actions,
        "revoke",
        "delete a link",
        _revoke,
        example="penncloud link revoke https://cloud.example.org/s/0Zk3vXq8TnW1yB5cD7eFgA",
    )
    revoke.add_argument(
        "link", metavar="LINK", help="the link's URL, or its last part as shown in the list"
    )
    for parser in (list_, revoke):
        add_cluster_options(parser)


def _list(arguments: argparse.Namespace) -> int:
    owner = get_user_name(arguments, arguments.owner)

    async def show(cloud: Cloud) -> None:
        links: list[LinkInfo] = []
        while page := await cloud.link_admin.following(
            links[-1].position if links else "", _PAGE_LINKS, cloud.renamed.key(owner)
        ):
            links += page
        header = ("LINK", "OWNER", "MADE BY", "STATE", "ACCESS", "LAST DAY", "PATH")
        print_list(arguments, header, list(map(_row, links)), links=links)

    return with_cloud(arguments, show)


def _row(link: LinkInfo) -> tuple[str, ...]:
    access = "upload" if link.upload_only else "view,upload" if link.can_add else "view"
    access += ",edit" if link.can_edit else ""
    access += ",xlsx" if link.can_edit_xlsx else ""
    access += ",docx" if link.can_edit_docx else ""
    access += ",pdf" if link.can_edit_pdf else ""
    access += ",password" if link.has_password else ""
    day = str(link.last_day or "-")
    creator, path = account_name(link.creator or "-"), link.path or "-"
    return link.address, account_name(link.owner), creator, link.state, access, day, path


def _revoke(arguments: argparse.Namespace) -> int:
    async def run(cloud: Cloud) -> None:
        link = await cloud.link_admin.revoke(actor(), arguments.link)
        print(f"Revoked the link of {account_name(link.owner)} to {link.target}.")

    return with_cloud(arguments, run)
