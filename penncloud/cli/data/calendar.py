"""`penncloud calendar`: the calendars of users and groups."""

from __future__ import annotations

import argparse
import sys
from typing import Any

from penncloud.cli._cluster import add_cluster_options
from penncloud.cli._command import actor, add_command, add_group, add_json_option, print_list
from penncloud.cli.data._calendar_sharing import add_sharing_actions, with_owner
from penncloud.platform.errors import ConfigurationError
from penncloud.services.calendars.administration import CalendarAdministration


def add_to(commands: Any) -> None:
    actions = add_group(commands, "calendar", "manage the calendars of users and groups")
    listing = add_command(actions, "list", "list the calendars of a user or group", _list)
    export = add_command(actions, "export", "print a calendar as an iCalendar file", _export)
    delete = add_command(actions, "delete", "delete a calendar with its events", _delete)
    for parser in (listing, export, delete):
        parser.add_argument("name", metavar="OWNER", help="a user or group")
        if parser is listing:
            add_json_option(parser)
        else:
            parser.add_argument("calendar", metavar="CALENDAR", help="its key or its name")
        add_cluster_options(parser)
    delete.add_argument("--yes", action="store_true", help="confirm; this cannot be undone")
    add_sharing_actions(actions)


def _list(arguments: argparse.Namespace) -> int:
    async def show(admin: CalendarAdministration, owner: str) -> None:
        views = await admin.calendars(owner)
        found = [{"key": x.key, "title": x.title, "events": x.collection.count} for x in views]
        rows = [list(each.values()) for each in found]
        print_list(arguments, ("KEY", "NAME", "EVENTS"), rows, calendars=found)

    return with_owner(arguments, show)


def _export(arguments: argparse.Namespace) -> int:
    calendar, write = arguments.calendar, sys.stdout.buffer.write
    return with_owner(arguments, lambda admin, owner: admin.export(actor(), owner, calendar, write))


def _delete(arguments: argparse.Namespace) -> int:
    if not arguments.yes:
        raise ConfigurationError(
            "add --yes to delete the calendar with its events; this cannot be undone"
        )
    return with_owner(
        arguments, lambda admin, owner: admin.delete(actor(), owner, arguments.calendar)
    )
