"""`penncloud alias`: manage mail addresses of users and groups."""

from __future__ import annotations

import argparse
import shlex
import sys
from collections.abc import Sequence
from typing import Any

from penncloud.cli._cloud import with_cloud
from penncloud.cli._cluster import add_cluster_options, get_cluster, get_user_names
from penncloud.cli._command import actor, add_command, add_group, add_json_option, print_list
from penncloud.services.cloud import Cloud
from penncloud.services.identity.user_names import bare_address


def add_to(commands: Any) -> None:
    actions = add_group(commands, "alias", "manage email aliases of users and groups")
    put = add_command(
        actions,
        "set",
        "set an alias that delivers mail to users, groups and external addresses",
        _put,
        details="Replaces the previous targets. Its users and groups can also send from the address."
        " The address * is a catch-all for addresses that do not exist.",
        example="penncloud alias set info@example.org ada sales",
    )
    put.add_argument(
        "address", metavar="ADDRESS", type=bare_address, help="NAME@DOMAIN, or NAME for all domains"
    )
    put.add_argument(
        "targets", metavar="NAME", nargs="+", help="user, group, or local or external email address"
    )
    remove = add_command(actions, "remove", "remove an alias", _remove)
    remove.add_argument("address", metavar="ADDRESS", type=bare_address)
    list_ = add_command(actions, "list", "list all aliases with their users and groups", _list)
    add_json_option(list_)
    for parser in (put, remove, list_):
        add_cluster_options(parser)


def _put(arguments: argparse.Namespace) -> int:
    cluster = get_cluster(arguments)
    # The coordinators do not know the domains.
    domains = None if arguments.coordinators else cluster.domains
    targets = get_user_names(arguments, arguments.targets)

    async def run(cloud: Cloud) -> None:
        previous = await cloud.mail.aliases.find(arguments.address)
        keys = cloud.renamed.keys(targets)
        await cloud.mail.admin.put_alias(actor(), arguments.address, keys, domains)
        if not set(previous) <= set(keys):
            _print_way_back(cloud, arguments.address, previous)

    return with_cloud(arguments, run)


def _remove(arguments: argparse.Namespace) -> int:
    async def run(cloud: Cloud) -> None:
        previous = await cloud.mail.aliases.find(arguments.address)
        await cloud.mail.admin.delete_alias(actor(), arguments.address)
        if previous:
            _print_way_back(cloud, arguments.address, previous)

    return with_cloud(arguments, run)


def _print_way_back(cloud: Cloud, address: str, previous: Sequence[str]) -> None:
    words = shlex.join([address, *map(cloud.renamed.username, previous)])
    print(f"To undo this, run: penncloud alias set {words}", file=sys.stderr)


def _list(arguments: argparse.Namespace) -> int:
    async def run(cloud: Cloud) -> None:
        aliases = await cloud.mail.admin.aliases()
        rows = [
            (each.address, " ".join(map(cloud.renamed.username, each.targets))) for each in aliases
        ]
        header = ("ADDRESS", "USERS AND GROUPS")
        print_list(arguments, header, rows, aliases=aliases)

    return with_cloud(arguments, run)
