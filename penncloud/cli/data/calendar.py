"""`penncloud calendar`: the calendars of users and groups, with their shares, links and subscriptions."""

from __future__ import annotations

import argparse
import sys
from collections.abc import Awaitable, Callable
from typing import Any, get_args

from penncloud.cli._cloud import with_cloud
from penncloud.cli._cluster import (
    add_cluster_options,
    add_url_option,
    get_user_name,
    get_user_names,
)
from penncloud.cli._command import actor, add_command, add_group, add_json_option, print_list
from penncloud.platform.errors import ConfigurationError
from penncloud.platform.i18n import account_name
from penncloud.services.calendars.administration import CalendarAdministration
from penncloud.services.calendars.feature import CalendarsFeature
from penncloud.services.calendars.links import LinkRight
from penncloud.services.calendars.sharing import ShareRight
from penncloud.services.cloud import Cloud


def add_to(commands: Any) -> None:
    actions = add_group(commands, "calendar", "manage the calendars of users and groups")
    listing = add_command(actions, "list", "list the calendars of a user or group", _list)
    export = add_command(actions, "export", "print a calendar as an iCalendar file", _export)
    delete = add_command(actions, "delete", "move a calendar with its events to the trash", _delete)
    for parser in (listing, export, delete):
        parser.add_argument("name", metavar="OWNER", help="a user or group")
        if parser is listing:
            add_json_option(parser)
        else:
            parser.add_argument("calendar", metavar="CALENDAR", help="its key or its name")
        add_cluster_options(parser)
    delete.add_argument(
        "--yes", action="store_true", help="confirm, remove its shares and cancel its meetings"
    )
    _add_sharing_actions(actions)


def _list(arguments: argparse.Namespace) -> int:
    async def show(admin: CalendarAdministration, owner: str) -> None:
        views = await admin.calendars(owner)
        found = [
            {"key": x.shown_key, "title": x.title, "events": x.collection.count} for x in views
        ]
        rows = [list(each.values()) for each in found]
        print_list(arguments, ("KEY", "NAME", "EVENTS"), rows, calendars=found)

    return _with_owner(arguments, show)


def _export(arguments: argparse.Namespace) -> int:
    calendar, write = arguments.calendar, sys.stdout.buffer.write
    return _with_owner(
        arguments, lambda admin, owner: admin.export(actor(), owner, calendar, write)
    )


def _delete(arguments: argparse.Namespace) -> int:
    if not arguments.yes:
        raise ConfigurationError(
            "add --yes to delete the calendar with its events; its owner can restore it from the trash"
        )
    return _with_owner(
        arguments, lambda admin, owner: admin.delete(actor(), owner, arguments.calendar)
    )


def _add_sharing_actions(actions: Any) -> None:
    shares = add_command(
        actions, "shares", "list the shares and the public link of a calendar", _shares
    )
    share = add_command(
        actions,
        "share",
        "share a calendar, or change the permission of its recipients",
        _share,
        example="penncloud calendar share ada default lab --right busy",
    )
    unshare = add_command(actions, "unshare", "stop sharing a calendar with a recipient", _unshare)
    link = add_command(
        actions,
        "link",
        "create, change or revoke the public link of a calendar, and print its path",
        _link,
    )
    for parser in (shares, share, unshare, link):
        parser.add_argument("name", metavar="OWNER", help="a user or group")
        parser.add_argument("calendar", metavar="CALENDAR", help="its key or its name")
    share.add_argument(
        "recipients", metavar="RECIPIENT", nargs="+", help="users, groups and external addresses"
    )
    add_url_option(share)
    share.add_argument(
        "--right", choices=get_args(ShareRight), default="read", help="what they may do"
    )
    unshare.add_argument(
        "recipient", metavar="RECIPIENT", help="a user, a group or a guest's address"
    )
    choice = link.add_mutually_exclusive_group(required=True)
    choice.add_argument("--right", choices=get_args(LinkRight), help="what visitors see")
    choice.add_argument("--revoke", action="store_true", help="revoke the link")
    subscribe = add_command(
        actions,
        "subscribe",
        "subscribe a user to an external calendar",
        _subscribe,
        details="A frontend fetches it within seconds. `subscriptions` shows the result.",
    )
    listing = add_command(
        actions, "subscriptions", "list the external calendars of a user", _subscriptions
    )
    for parser in (subscribe, listing):
        parser.add_argument("name", metavar="USER", help="username or email address of the account")
    subscribe.add_argument("url", metavar="URL", help="begins with https:// or webcal://")
    subscribe.add_argument(
        "--title", default="", help="title of the calendar (default: the name of the server)"
    )
    for parser in (shares, listing):
        add_json_option(parser)
    for parser in (shares, share, unshare, link, subscribe, listing):
        add_cluster_options(parser)


def _with_owner(
    arguments: argparse.Namespace,
    run: Callable[[CalendarAdministration, str], Awaitable[None]],
) -> int:
    owner = get_user_name(arguments, arguments.name)

    async def command(cloud: Cloud) -> None:
        await run(cloud.feature(CalendarsFeature).admin, cloud.renamed.key(owner))

    return with_cloud(arguments, command)


def _shares(arguments: argparse.Namespace) -> int:
    async def show(admin: CalendarAdministration, owner: str) -> None:
        shares, link = await admin.shares(actor(), owner, arguments.calendar)
        rows: list[tuple[str, ...]] = [
            (
                x.address or account_name(x.name),
                "group" if x.is_group else "guest" if x.address else "user",
                x.right
                + (" (paused)" if x.is_paused else "")
                + (f" (in effect: {x.effective_right})" if x.effective_right else ""),
            )
            for x in shares
        ]
        if link:
            note = "" if link.state == "active" else f" ({link.state})"
            rows.append((link.path, "link", link.right + note))
        print_list(arguments, ("RECIPIENT", "KIND", "RIGHT"), rows, shares=shares, link=link)

    return _with_owner(arguments, show)


def _share(arguments: argparse.Namespace) -> int:
    owner = get_user_name(arguments, arguments.name)
    names = get_user_names(arguments, arguments.recipients)

    async def share(cloud: Cloud) -> None:
        admin, renamed = cloud.feature(CalendarsFeature).admin, cloud.renamed
        await admin.share(
            actor(), renamed.key(owner), arguments.calendar, renamed.keys(names), arguments.right
        )

    return with_cloud(arguments, share, recipients=names)


def _unshare(arguments: argparse.Namespace) -> int:
    owner, name = (get_user_name(arguments, x) for x in (arguments.name, arguments.recipient))

    async def unshare(cloud: Cloud) -> None:
        admin, renamed = cloud.feature(CalendarsFeature).admin, cloud.renamed
        await admin.unshare(actor(), renamed.key(owner), arguments.calendar, renamed.key(name))

    return with_cloud(arguments, unshare)


def _link(arguments: argparse.Namespace) -> int:
    async def change(admin: CalendarAdministration, owner: str) -> None:
        if link := await admin.set_link(actor(), owner, arguments.calendar, arguments.right):
            print(link.path)

    return _with_owner(arguments, change)


def _subscribe(arguments: argparse.Namespace) -> int:
    async def add(admin: CalendarAdministration, user: str) -> None:
        print((await admin.subscribe(actor(), user, arguments.url, arguments.title)).key)

    return _with_owner(arguments, add)


def _subscriptions(arguments: argparse.Namespace) -> int:
    async def show(admin: CalendarAdministration, user: str) -> None:
        found = await admin.subscriptions(actor(), user)
        rows = [
            (x.key, x.title, x.url, x.problem or ("ok" if x.updated else "waiting")) for x in found
        ]
        print_list(arguments, ("KEY", "NAME", "URL", "STATE"), rows, subscriptions=found)

    return _with_owner(arguments, show)
