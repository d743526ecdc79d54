"""`penncloud notification`: list and clear a user's notifications, and change their preferences."""

from __future__ import annotations

import argparse
from typing import Any, get_args

from msgspec.structs import asdict

from penncloud.cli._cloud import with_cloud
from penncloud.cli._cluster import add_cluster_options, get_user_name
from penncloud.cli._command import actor, add_command, add_group, add_json_option, print_list
from penncloud.cli._fields import add_field_options
from penncloud.services.base.notifications import Level
from penncloud.services.cloud import Cloud
from penncloud.services.formats.times import local_text
from penncloud.services.notifications.administration import public_list
from penncloud.services.notifications.choices import NOTIFICATION_FIELDS
from penncloud.services.notifications.feature import NotificationsFeature


def add_to(commands: Any) -> None:
    actions = add_group(commands, "notification", "list and clear a user's notifications")
    list_ = add_command(actions, "list", "list a user's notifications", _list)
    clear = add_command(actions, "clear", "clear all notifications of a user", _clear)
    settings = add_command(
        actions,
        "settings",
        "show or change a user's notification settings",
        _settings,
        example="penncloud notification settings ada --silent mail --quiet-from 22:00 --quiet-until 7:00",
    )
    for parser in (list_, clear, settings):
        parser.add_argument("name", metavar="USER", help="username or email address of the account")
        add_cluster_options(parser)
    for parser in (list_, settings):
        add_json_option(parser)
    effects = ("alert about", "only list and count", "turn off")
    for level, effect in zip(get_args(Level), effects, strict=True):
        settings.add_argument(
            f"--{level}", metavar="KIND", action="append", default=[], help=f"{effect} this type"
        )
    add_field_options(settings, NOTIFICATION_FIELDS, without=["levels"])


def _list(arguments: argparse.Namespace) -> int:
    typed = get_user_name(arguments, arguments.name)

    async def show(cloud: Cloud) -> None:
        user = cloud.renamed.key(typed)
        news = await cloud.feature(NotificationsFeature).admin.news(actor(), user)
        zone = (await cloud.people.get(user)).zone
        rows = [(local_text(x.time, zone), x.kind, x.title, x.text) for x in news.notifications]
        print_list(arguments, ("TIME", "KIND", "TITLE", "TEXT"), rows, **asdict(public_list(news)))

    return with_cloud(arguments, show)


def _clear(arguments: argparse.Namespace) -> int:
    user = get_user_name(arguments, arguments.name)

    async def clear(cloud: Cloud) -> None:
        await cloud.feature(NotificationsFeature).admin.clear(actor(), cloud.renamed.key(user))

    return with_cloud(arguments, clear)


def _settings(arguments: argparse.Namespace) -> int:
    user = get_user_name(arguments, arguments.name)
    levels = {kind: level for level in get_args(Level) for kind in getattr(arguments, level)}
    changes = NOTIFICATION_FIELDS.read(arguments) | ({"levels": levels} if levels else {})

    async def show(cloud: Cloud) -> None:
        admin = cloud.feature(NotificationsFeature).admin
        settings = await admin.change_settings(actor(), cloud.renamed.key(user), changes)
        quiet = f"{settings.quiet_from} to {settings.quiet_until}" if settings.quiet_from else "-"
        others = ("quiet hours", quiet), ("missed mail", settings.missed_mail)
        rows = [*settings.levels.items(), *others]
        print_list(arguments, ("SETTING", "VALUE"), rows, **NOTIFICATION_FIELDS.read(settings))

    return with_cloud(arguments, show)
