"""`penncloud settings`: the settings of the whole cloud, and the configuration of all machines."""

from __future__ import annotations

import argparse
from typing import Any

from penncloud.cli._cloud import with_cloud
from penncloud.cli._cluster import add_cluster_options
from penncloud.cli._command import DONE, FAILED, actor, add_command, add_json_option, format_json
from penncloud.cli._fields import add_field_options
from penncloud.cli.running import _configuration
from penncloud.platform.text.sizes import size_text
from penncloud.services.cloud import Cloud
from penncloud.services.identity.cloud_settings import (
    CLOUD_FIELDS,
    DEFAULT_SETTINGS,
    optional_lines,
)


def add_to(commands: Any) -> None:
    parser = add_command(
        commands,
        "settings",
        "show or change the settings of the whole cloud",
        _run,
        details="--sign-up and --default-quota take effect immediately, and override the configuration"
        ' key until you set them to "default". A quota is a number of GB, a size such as "500 MB", or "none".'
        " When you change other keys, the servers that use them restart, one machine at a time. A value that"
        " keeps a server from starting is rolled back.",
        example="penncloud settings --sign-up invitation --set smtp.smart_host=mail.example.net:587",
    )
    add_field_options(parser, CLOUD_FIELDS, {"default_quota_bytes": "--default-quota"})
    _configuration.add_options(parser)
    add_json_option(parser)
    add_cluster_options(parser)


def _run(arguments: argparse.Namespace) -> int:
    changes = CLOUD_FIELDS.check(CLOUD_FIELDS.read(arguments))
    keys = _configuration.read_changes(arguments)

    async def run(cloud: Cloud) -> int:
        report = await _configuration.change(cloud, keys, arguments.wait_timeout)
        settings = await cloud.settings.change(actor(), **changes)
        if arguments.json:
            shared = {} if report is None else {"configuration": report}
            print(format_json(settings=settings, **shared))
        else:
            quota = settings.default_quota_bytes
            size = size_text(quota) if quota else "none"
            print(f"sign-up: {settings.sign_up or 'as sign_up in [http]'}")
            print(f"default quota: {'as quota_gb in [cluster]' if quota is None else size}")
            shown = [*changes, *settings.differences_from(DEFAULT_SETTINGS)]
            for line in (*optional_lines(settings, shown), *_configuration.lines(report)):
                print(line)
        return FAILED if keys.values and report is not None and report.errors else DONE

    return with_cloud(arguments, run, needs_directory=True)
