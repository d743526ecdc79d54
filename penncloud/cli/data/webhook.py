"""`penncloud webhook`: manage the incoming webhooks of channels."""

from __future__ import annotations

import argparse
from typing import Any

from penncloud.cli._cloud import change_cloud, with_cloud
from penncloud.cli._cluster import add_cluster_options, add_url_option, cloud_url, get_user_name
from penncloud.cli._command import (
    actor,
    add_command,
    add_group,
    add_json_option,
    format_time,
    print_list,
)
from penncloud.platform.i18n import account_name
from penncloud.services.base.rights import SYSTEM
from penncloud.services.chat.webhooks import webhook_url
from penncloud.services.cloud import Cloud
from penncloud.services.identity.accounts import get_account


def add_to(commands: Any) -> None:
    actions = add_group(
        commands, "webhook", "manage incoming webhooks, which post to a channel as in Slack"
    )
    create = add_command(
        actions,
        "create",
        "create an incoming webhook",
        _create,
        details="Its URL is printed once. The webhook is revoked when the user leaves the channel.",
        example="penncloud webhook create general Monitoring --user admin",
    )
    list_ = add_command(actions, "list", "list the webhooks of a channel", _list)
    revoke = add_command(actions, "revoke", "revoke a webhook", _revoke)
    for parser in (create, list_, revoke):
        parser.add_argument("channel", metavar="CHANNEL", help="name of the channel")
        add_cluster_options(parser)
    create.add_argument("name", metavar="NAME", help="name of the sender")
    create.add_argument(
        "--user", required=True, help="the channel member that the webhook acts for"
    )
    add_url_option(create)
    add_json_option(list_)
    revoke.add_argument("id", metavar="ID", help="ID from `penncloud webhook list`")


def _create(arguments: argparse.Namespace) -> int:
    typed, url = get_user_name(arguments, arguments.user), cloud_url(arguments)

    async def run(cloud: Cloud) -> None:
        user = cloud.renamed.key(typed)
        await get_account(cloud.table, user)
        access = await cloud.chat.channels.open(user, arguments.channel)
        _, token = await cloud.chat.webhooks.create(
            access, arguments.name, actor=actor(), requester=SYSTEM
        )
        print(webhook_url(url, token))

    return with_cloud(arguments, run)


def _list(arguments: argparse.Namespace) -> int:
    async def show(cloud: Cloud) -> None:
        found = await cloud.chat.webhooks.all(
            await cloud.chat.channels.open(SYSTEM, arguments.channel)
        )
        rows = [(x.id, account_name(x.creator), format_time(x.created), x.name) for x in found]
        header = ("ID", "USER", "CREATED", "NAME")
        print_list(arguments, header, rows, webhooks=found)

    return with_cloud(arguments, show)


def _revoke(arguments: argparse.Namespace) -> int:
    async def revoke(cloud: Cloud, by: str) -> None:
        access = await cloud.chat.channels.open(SYSTEM, arguments.channel)
        await cloud.chat.webhooks.revoke(access, arguments.id.strip().lower(), actor=by)

    return change_cloud(arguments, revoke)
