"""`penncloud audit`: the audit log."""

from __future__ import annotations

import argparse
import sys
from typing import Any, Final

from penncloud.cli._cloud import with_cloud
from penncloud.cli._cluster import add_cluster_options
from penncloud.cli._command import add_command, format_table
from penncloud.services.base.audit.log import AUDIT_KINDS
from penncloud.services.cloud import Cloud

_SHOWN: Final = 50


def add_to(commands: Any) -> None:
    parser = add_command(
        commands,
        "audit",
        "show the audit log: administrator actions, sign-ups and logins",
        _run,
        details=f"Prints the latest {_SHOWN} entries.",
    )
    parser.add_argument(
        "--kind", choices=AUDIT_KINDS, default="all", help="which entries (default: all)"
    )
    parser.add_argument("--csv", action="store_true", help="print the whole log as CSV")
    add_cluster_options(parser)


def _run(arguments: argparse.Namespace) -> int:
    async def show(cloud: Cloud) -> None:
        if arguments.csv:
            async for piece in cloud.audit.as_csv(arguments.kind, cloud.renamed.with_key):
                sys.stdout.buffer.write(piece)
        else:
            entries = (await cloud.audit.page("", _SHOWN, arguments.kind)).entries
            header = ("TIME (UTC)", "USER", "ACTION", "TARGET", "OUTCOME", "DETAILS")
            print(
                format_table(header, [each.naming(cloud.renamed.with_key).row for each in entries])
            )

    return with_cloud(arguments, show)
