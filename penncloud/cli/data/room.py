"""`penncloud room`: manage the rooms and instruments that users book."""

from __future__ import annotations

import argparse
from typing import Any, get_args

from penncloud.cli._cloud import change_cloud, with_cloud
from penncloud.cli._cluster import add_cluster_options
from penncloud.cli._command import add_command, add_group, add_json_option, print_list
from penncloud.platform.errors import ConfigurationError
from penncloud.services.calendars.scheduling.rooms import RoomHasBookings, RoomKind
from penncloud.services.cloud import Cloud


def add_to(commands: Any) -> None:
    actions = add_group(commands, "room", "manage the rooms and equipment that users book")
    put = add_command(
        actions,
        "set",
        "create or change a room or piece of equipment",
        _put,
        details="Users book it by inviting it to an event. It accepts if it is free.",
        example='penncloud room set seminar --title "Seminar room"',
    )
    put.add_argument("name", metavar="NAME", help="short name for its address, room+NAME@DOMAIN")
    put.add_argument("--title", metavar="TEXT", help="the name that users see (initially NAME)")
    put.add_argument(
        "--description", metavar="TEXT", help="such as its location and number of seats"
    )
    put.add_argument(
        "--kind", choices=get_args(RoomKind), help="a room, or equipment (initially room)"
    )
    remove = add_command(
        actions, "remove", "remove a room or piece of equipment with its bookings", _remove
    )
    remove.add_argument("name", metavar="NAME")
    remove.add_argument("--yes", action="store_true", help="confirm that its bookings are deleted")
    list_ = add_command(actions, "list", "list all rooms and equipment", _list)
    add_json_option(list_)
    for parser in (put, remove, list_):
        add_cluster_options(parser)


def _put(arguments: argparse.Namespace) -> int:
    fields = arguments.name, arguments.title, arguments.description, arguments.kind
    return change_cloud(arguments, lambda cloud, by: cloud.scheduling.rooms.put(by, *fields))


def _remove(arguments: argparse.Namespace) -> int:
    async def remove(cloud: Cloud, by: str) -> None:
        try:
            await cloud.scheduling.rooms.delete(by, arguments.name, with_bookings=arguments.yes)
        except RoomHasBookings as error:
            raise ConfigurationError(f"{error}; add --yes to confirm") from error

    return change_cloud(arguments, remove)


def _list(arguments: argparse.Namespace) -> int:
    async def run(cloud: Cloud) -> None:
        rooms = await cloud.scheduling.rooms.all()
        rows = [(each.name, each.kind, each.title, each.description) for each in rooms]
        header = ("NAME", "KIND", "TITLE", "DESCRIPTION")
        print_list(arguments, header, rows, rooms=rooms)

    return with_cloud(arguments, run)
