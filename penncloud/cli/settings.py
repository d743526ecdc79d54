"""`penncloud settings`: who can sign up, and the default quota."""

from __future__ import annotations

import argparse
from typing import Any

from penncloud.cli._cloud import actor, with_cloud
from penncloud.cli._cluster import add_cluster_options
from penncloud.cli._command import DONE, add_command, add_json_option, format_json
from penncloud.platform.sizes import parse_quota, size_text
from penncloud.services.cloud import Cloud
from penncloud.services.identity.cloud_settings import SIGN_UP_MODES, SettingChanges


def add_to(commands: Any) -> None:
    parser = add_command(
        commands,
        "settings",
        "show or change who can sign up, and the default quota",
        _run,
        details='A setting replaces a key of the configuration on all servers, until it is "default" again.',
        example="penncloud settings --sign-up invitation --default-quota 20",
    )
    parser.add_argument(
        "--sign-up",
        type=str.lower,
        choices=(*SIGN_UP_MODES, "default"),
        help="replaces sign_up in [http]",
    )
    parser.add_argument(
        "--default-quota",
        metavar="GB",
        help='replaces quota_gb in [cluster]: a number of GB, a size such as "500 MB", "none" or "default"',
    )
    add_json_option(parser)
    add_cluster_options(parser)


def _run(arguments: argparse.Namespace) -> int:
    changes = SettingChanges()
    if arguments.sign_up is not None:
        changes["sign_up"] = None if arguments.sign_up == "default" else arguments.sign_up
    if arguments.default_quota is not None:
        changes["default_quota_bytes"] = parse_quota(arguments.default_quota)

    async def run(cloud: Cloud) -> int:
        settings = await cloud.settings.change(actor(), **changes)
        if arguments.json:
            print(format_json(settings=settings))
            return DONE
        quota = settings.default_quota_bytes
        size = size_text(quota) if quota else "none"
        print(f"sign-up: {settings.sign_up or 'as sign_up in [http]'}")
        print(f"default quota: {'as quota_gb in [cluster]' if quota is None else size}")
        return DONE

    return with_cloud(arguments, run, needs_directory=bool(changes))
