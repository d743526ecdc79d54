"""`penncloud channel`: manage the channels of chat."""

from __future__ import annotations

import argparse
from functools import partial
from typing import Any

from penncloud.cli._cloud import change_cloud, with_cloud
from penncloud.cli._cluster import (
    add_cluster_options,
    add_url_option,
    get_optional_names,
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
from penncloud.platform.errors import ConfigurationError
from penncloud.platform.i18n import account_name
from penncloud.services.base.concurrency import gather
from penncloud.services.base.rights import SYSTEM
from penncloud.services.base.trash import KEPT_DAYS
from penncloud.services.chat.channels.channels import ChannelChanges
from penncloud.services.chat.channels.overview import ChatChannel
from penncloud.services.chat.model import PublishingNotConfirmed
from penncloud.services.cloud import Cloud
from penncloud.services.formats.times import utc_time


def add_to(commands: Any) -> None:
    actions = add_group(commands, "channel", "manage chat channels")
    list_ = add_command(actions, "list", "list all channels, including private ones", _list)
    show = add_command(actions, "show", "show the settings and members of a channel", _show)
    create = add_command(
        actions,
        "create",
        "create a channel",
        _create,
        details="Only administrators manage it until `penncloud channel set --managers` names members."
        " For a channel with the members of a group, see `penncloud group set`.",
        example="penncloud channel create hiring --private --members ada grace",
    )
    create.add_argument("--private", action="store_true", help="only members see it")
    create.add_argument("--topic", default="", help="what the channel is about")
    create.add_argument(
        "--members", metavar="USER", nargs="+", action="extend", default=[], help="its members"
    )
    set_ = add_command(actions, "set", "rename a channel, or change its other settings", _set)
    set_.add_argument("--name", help="its new name")
    set_.add_argument("--topic", help="what the channel is about")
    set_.add_argument(
        "--private", action=argparse.BooleanOptionalAction, help="only members see it"
    )
    set_.add_argument(
        "--managers",
        metavar="USER",
        nargs="*",
        action="extend",
        help="the members who can change these settings and remove others; if there are none, only"
        " administrators can",
    )
    set_.add_argument(
        "--yes",
        action="store_true",
        help="confirm that --no-private shows everybody the earlier messages",
    )
    add = add_command(actions, "add", "add users to a channel", _add)
    remove = add_command(actions, "remove", "remove users from a channel", _remove)
    archive = add_command(
        actions, "archive", "archive a channel, keeping its messages", partial(_archive, True)
    )
    unarchive = add_command(
        actions, "unarchive", "reopen an archived channel", partial(_archive, False)
    )
    delete = add_command(
        actions,
        "delete",
        "move a channel with its messages and files to the trash",
        _delete,
        details=f"It can be restored for {KEPT_DAYS} days, or until `penncloud purge`.",
    )
    delete.add_argument("--yes", action="store_true", help="confirm")
    trash = add_command(actions, "trash", "list the deleted channels that can be restored", _trash)
    restore = add_command(
        actions,
        "restore",
        "restore a deleted channel, without its guests and webhooks",
        _restore,
        details="If several channels have the name, the most recently deleted is restored. To restore"
        " another one, give its ID.",
    )
    for parser in (list_, show, trash):
        add_json_option(parser)
    named = (show, create, set_, add, remove, archive, unarchive, delete, restore)
    for parser in named:
        parser.add_argument("channel", metavar="CHANNEL", help="name of the channel")
    for parser in (add, remove):
        parser.add_argument(
            "users",
            metavar="USER",
            nargs="+",
            help="usernames or email addresses, or addresses of guests",
        )
    for parser in (create, add):
        add_url_option(parser)
    for parser in (list_, trash, *named):
        add_cluster_options(parser)


def _list(arguments: argparse.Namespace) -> int:
    async def show(cloud: Cloud) -> None:
        channels: list[ChatChannel] = []
        last = "0"
        while last:
            found, last = await cloud.chat.channels.browse(SYSTEM, last)
            channels += await gather(map(cloud.chat.overview.describe, found))
        header = ("CHANNEL", "KIND", "MEMBERS", "MESSAGES", "TOPIC")
        rows = [(x.name, _kind(x), _member_count(x), x.message_count, x.topic) for x in channels]
        print_list(arguments, header, rows, channels=channels)

    return with_cloud(arguments, show)


def _kind(channel: ChatChannel) -> str:
    kind = f"group:{channel.group}" if channel.group else "private" if channel.private else "public"
    return f"{kind},archived" if channel.archived else kind


def _member_count(channel: ChatChannel) -> str:
    return "all" if channel.member_count is None else str(channel.member_count)


def _show(arguments: argparse.Namespace) -> int:
    async def show(cloud: Cloud) -> None:
        access = await cloud.chat.admin.open(arguments.channel)
        channel = await cloud.chat.overview.describe(access)
        members = [name async for name in cloud.chat.channels.members(access.channel)]
        if arguments.json:
            print(format_json(channel=channel, members=list(map(account_name, members))))
            return
        addresses = await cloud.guests.addresses(members)
        members = [addresses.get(each, cloud.renamed.username(each)) for each in members]
        managers = map(cloud.renamed.username, channel.managers)
        print(f"id: {channel.id}\nkind: {_kind(channel)}\ntopic: {channel.topic or '-'}")
        print(f"members: {' '.join(members) or '-'}\nmanagers: {' '.join(managers) or '-'}")
        print(f"messages: {channel.message_count}")

    return with_cloud(arguments, show)


def _create(arguments: argparse.Namespace) -> int:
    members = get_optional_names(arguments, arguments.members)

    async def create(cloud: Cloud, by: str) -> str:
        access = await cloud.chat.admin.create(
            by,
            arguments.channel,
            is_private=arguments.private,
            topic=arguments.topic,
            members=cloud.renamed.keys(members),
        )
        return f"Created #{access.channel.name}."

    return change_cloud(arguments, create, recipients=members)


def _set(arguments: argparse.Namespace) -> int:
    given = {"name": arguments.name, "topic": arguments.topic, "is_private": arguments.private}
    changes: Any = {field: value for field, value in given.items() if value is not None}
    if arguments.managers is not None:
        changes["managers"] = tuple(sorted(get_optional_names(arguments, arguments.managers)))
    if not changes:
        raise ConfigurationError("name a setting, such as --topic; `channel show` lists them")
    return _update(arguments, changes, is_confirmed=arguments.yes)


def _archive(is_archived: bool, arguments: argparse.Namespace) -> int:
    return _update(arguments, ChannelChanges(is_archived=is_archived))


def _update(
    arguments: argparse.Namespace, changes: ChannelChanges, *, is_confirmed: bool = False
) -> int:
    async def update(cloud: Cloud, by: str) -> None:
        if managers := changes.get("managers"):
            changes["managers"] = tuple(sorted(cloud.renamed.keys(managers)))
        try:
            await cloud.chat.admin.update(
                by, arguments.channel, is_confirmed=is_confirmed, **changes
            )
        except PublishingNotConfirmed as error:
            raise ConfigurationError(f"{error} Add --yes to confirm.") from error

    return change_cloud(arguments, update)


def _add(arguments: argparse.Namespace) -> int:
    name, users = arguments.channel, get_user_names(arguments, arguments.users)
    return change_cloud(
        arguments,
        lambda cloud, by: cloud.chat.admin.add(by, name, cloud.renamed.keys(users)),
        recipients=users,
    )


def _remove(arguments: argparse.Namespace) -> int:
    name, users = arguments.channel, get_user_names(arguments, arguments.users)
    return change_cloud(
        arguments, lambda cloud, by: cloud.chat.admin.remove(by, name, cloud.renamed.keys(users))
    )


def _delete(arguments: argparse.Namespace) -> int:
    async def delete(cloud: Cloud) -> None:
        channel = (await cloud.chat.admin.open(arguments.channel)).channel
        if not arguments.yes:
            raise ConfigurationError(
                f"add --yes to move #{channel.name} with all its messages to the trash"
            )
        await cloud.chat.admin.delete(actor(), channel.id)
        await cloud.chat.trash().settle(channel.id)
        print(f"Deleted #{channel.name}.")

    return with_cloud(arguments, delete)


def _trash(arguments: argparse.Namespace) -> int:
    async def show(cloud: Cloud) -> None:
        channels = [
            {"name": x.channel.name, "id": x.channel.id, "deleted": utc_time(x.deleted_at)}
            async for x in cloud.chat.trash().latest()
        ]
        rows = [(x["name"], x["id"], f"{x['deleted']:%Y-%m-%d %H:%M} UTC") for x in channels]
        print_list(arguments, ("CHANNEL", "ID", "DELETED"), rows, channels=channels)

    return with_cloud(arguments, show)


def _restore(arguments: argparse.Namespace) -> int:
    async def restore(cloud: Cloud, by: str) -> str:
        channel, remarks = await cloud.chat.admin.restore(by, arguments.channel)
        return "\n".join([f"Restored #{channel.name}.", *remarks])

    return change_cloud(arguments, restore)
