"""`penncloud user profile`: show or change the full name, time zone, language and photo of a user."""

from __future__ import annotations

import argparse
from typing import Any

from msgspec import UNSET
from msgspec.structs import replace

from penncloud.cli._cloud import with_cloud
from penncloud.cli._command import actor, add_command, add_json_option, format_json, read_input
from penncloud.services.cloud import Cloud
from penncloud.services.identity.accounts import get_account
from penncloud.services.identity.profiles import ProfileChange
from penncloud.services.previews.portraits import MAX_PICTURE_BYTES, make_photo
from penncloud.services.previews.renderer import Renderer


def add_profile_command(actions: Any) -> argparse.ArgumentParser:
    parser = add_command(
        actions,
        "profile",
        "show or change the full name, time zone, language and photo of a user",
        _profile,
        details="Prints the profile. An empty text removes a value.",
    )
    parser.add_argument("--full-name", metavar="TEXT", default=UNSET, help='such as "Ada Lovelace"')
    parser.add_argument("--time-zone", metavar="ZONE", default=UNSET, help="such as Europe/London")
    parser.add_argument("--language", metavar="TAG", default=UNSET, help="such as de or German")
    parser.add_argument(
        "--region", metavar="TAG", default=UNSET, help="for dates and numbers, such as de-CH"
    )
    photo = parser.add_mutually_exclusive_group()
    photo.add_argument("--photo", metavar="FILE", help="a picture, whose middle is used")
    photo.add_argument("--no-photo", action="store_true", help="remove the photo")
    add_json_option(parser)
    return parser


def _profile(arguments: argparse.Namespace) -> int:
    picture = None if arguments.photo is None else read_input(arguments.photo, MAX_PICTURE_BYTES)

    async def run(cloud: Cloud) -> None:
        name = (await get_account(cloud.table, arguments.name)).name
        change = ProfileChange(
            arguments.full_name,
            arguments.time_zone,
            None if arguments.no_photo else UNSET,
            arguments.language,
            arguments.region,
        )
        if picture is not None:
            photo = await make_photo(Renderer(cloud.environment.reactor), name, picture)
            change = replace(change, photo=photo)
        if change != ProfileChange():
            await cloud.user_admin.change_profile(actor(), name, change)
        person = await cloud.people.get(name)
        if arguments.json:
            fields = {
                "full_name": person.full_name,
                "time_zone": person.time_zone,
                "language": person.language,
                "region": person.region,
            }
            print(format_json(name=name, **fields, has_photo=bool(person.photo)))
        else:
            print(f"full name: {person.full_name or 'none'}")
            print(f"time zone: {person.time_zone or 'that of the browser'}")
            print(f"photo: {'yes' if person.photo else 'none'}")
            if person.language:
                print(f"language: {person.language}")
            if person.region:
                print(f"region: {person.region}")

    return with_cloud(arguments, run)
