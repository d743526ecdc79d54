"""`penncloud user rename`: change a username."""

from __future__ import annotations

import argparse
from typing import Any

from penncloud.cli._cloud import with_cloud
from penncloud.cli._cluster import add_cluster_options, get_user_name
from penncloud.cli._command import actor, add_command
from penncloud.cli._preview import add_dry_run_option, print_preview
from penncloud.services.cloud import Cloud


def add_rename_command(actions: Any) -> None:
    parser = add_command(
        actions,
        "rename",
        "change a username and the email address",
        _rename,
        details="All data, shares and groups stay. The old name remains an alias and a login, so connected"
        " apps keep working.",
        example="penncloud user rename ada ada.king",
    )
    parser.add_argument("name", metavar="OLD", help="username or email address of the account")
    parser.add_argument("new_name", metavar="NEW", help="the new username")
    parser.add_argument(
        "--hide-old-names",
        action=argparse.BooleanOptionalAction,
        help="let logins and searches accept only the new name; to change only this, repeat the current name",
    )
    add_dry_run_option(parser)
    add_cluster_options(parser)


def _rename(arguments: argparse.Namespace) -> int:
    typed = get_user_name(arguments, arguments.name)

    async def run(cloud: Cloud) -> None:
        name, hides_old = cloud.renamed.key(typed), arguments.hide_old_names
        preview = await cloud.renaming.preview(name, arguments.new_name, hides_old=hides_old)
        print_preview(preview, is_dry_run=arguments.dry_run)
        if not arguments.dry_run:
            new = await cloud.renaming.rename(
                actor(), name, arguments.new_name, hides_old=hides_old
            )
            print(f"The username is now {new}.")

    return with_cloud(arguments, run)
