"""`penncloud guest`: manage guests, the external people with whom users share."""

from __future__ import annotations

import argparse
from datetime import date
from typing import Any, Final

from penncloud.cli._cloud import change_cloud, with_cloud
from penncloud.cli._cluster import add_cluster_options, add_url_option, cloud_url, require_domains
from penncloud.cli._command import add_command, add_group, add_json_option, print_list
from penncloud.cli.people._leaving import warn_of_applications
from penncloud.platform.i18n import account_name
from penncloud.services.cloud import Cloud
from penncloud.services.joining.feature import JoiningFeature
from penncloud.services.joining.guests import GuestAdministration, GuestInfo

_AT_ONCE: Final = 200


def add_to(commands: Any) -> None:
    actions = add_group(
        commands, "guest", "manage guests, the external people that users share with"
    )
    list_ = add_command(actions, "list", "list all guests, with what each can open", _list)
    add_json_option(list_)
    add = add_command(actions, "add", "add a guest that all users can share with", _add)
    limit = add_command(
        actions,
        "limit",
        "set the last day of a guest's access",
        _limit,
        details="A date in the past suspends the guest. The shares are kept, and apply again if you"
        " extend the access.",
        example="penncloud guest limit gina@example.net 2030-12-31",
    )
    promote = add_command(
        actions,
        "promote",
        "convert a guest to a user",
        _promote,
        details="The user keeps all shares and channels. Emails and prints a link for choosing a password.",
    )
    remove = add_command(actions, "remove", "remove a guest from all shares and channels", _remove)
    for parser in (add, limit, promote, remove):
        parser.add_argument("address", metavar="ADDRESS", help="the guest's email address")
    add.add_argument("--full-name", default="", metavar="NAME", help="the name that others see")
    limit.add_argument("day", metavar="DAY", type=_day, help='a date in UTC, or "none"')
    promote.add_argument("username", metavar="USERNAME", help="the name of the new account")
    add_url_option(promote)
    for parser in (list_, add, limit, promote, remove):
        add_cluster_options(parser)


def _day(text: str) -> date | None:
    try:
        return None if text.strip().lower() == "none" else date.fromisoformat(text.strip())
    except ValueError as error:
        raise argparse.ArgumentTypeError('give a day such as 2030-12-31, or "none"') from error


def _admin(cloud: Cloud) -> GuestAdministration:
    return cloud.feature(JoiningFeature).guests


def _list(arguments: argparse.Namespace) -> int:
    async def run(cloud: Cloud) -> None:
        guests: list[GuestInfo] = []
        while page := await _admin(cloud).following(
            guests[-1].position if guests else "", _AT_ONCE
        ):
            guests += page
        header = ("ADDRESS", "NAME", "STATE", "LAST DAY", "INVITED BY", "ACCESS")
        print_list(arguments, header, [_row(each) for each in guests], guests=guests)

    return with_cloud(arguments, run)


def _row(guest: GuestInfo) -> list[str]:
    titles = ", ".join(each.title for each in guest.reaches)
    inviter = account_name(guest.invited_by)
    cells = guest.address, guest.full_name, guest.state, guest.last_day, inviter, titles
    return [str(each or "-") for each in cells]


def _add(arguments: argparse.Namespace) -> int:
    require_domains(arguments)
    return change_cloud(
        arguments,
        lambda cloud, by: _admin(cloud).add(by, arguments.address, arguments.full_name),
    )


def _limit(arguments: argparse.Namespace) -> int:
    async def limit(cloud: Cloud, by: str) -> None:
        guest = await _admin(cloud).set_last_day(by, arguments.address, arguments.day)
        if guest.last_day:
            await warn_of_applications(cloud, guest.name)

    return change_cloud(arguments, limit)


def _promote(arguments: argparse.Namespace) -> int:
    require_domains(arguments)
    site = cloud_url(arguments)

    async def promote(cloud: Cloud, by: str) -> str | None:
        return (
            await _admin(cloud).promote(by, arguments.address, arguments.username, site)
        ).link or None

    return change_cloud(arguments, promote)


def _remove(arguments: argparse.Namespace) -> int:
    async def remove(cloud: Cloud, by: str) -> None:
        guest = await _admin(cloud).get(arguments.address)
        await warn_of_applications(cloud, guest.name)
        await _admin(cloud).remove(by, guest.name)

    return change_cloud(arguments, remove)
