"""`penncloud lb`: the web frontends behind the load balancer."""

from __future__ import annotations

import argparse
import sys
from typing import Any

import msgspec

from penncloud.cli._cluster import add_cluster_options, with_directory
from penncloud.cli._command import DONE, add_command, add_group, add_json_option, format_table
from penncloud.cli.running._server_actions import audited
from penncloud.platform.environment import Environment
from penncloud.rpc.endpoints import address_text
from penncloud.services.cluster.admin import last_frontend_warning
from penncloud.store.client.directory import NoSuchNode, ServerDirectory


def add_to(commands: Any) -> None:
    actions = add_group(commands, "lb", "list, enable and disable web frontends")
    list_ = add_command(
        actions,
        "list",
        "list the web frontends",
        lambda arguments: with_directory(
            arguments, lambda directory, _: list_frontends(directory, arguments)
        ),
    )
    add_json_option(list_)
    add_cluster_options(list_)
    for name, enabled, summary in (
        ("enable", True, "send new clients to a web frontend again"),
        ("disable", False, "stop sending new clients to a web frontend; it keeps running"),
    ):
        parser = add_command(actions, name, summary, _set_enabled)
        parser.set_defaults(enabled=enabled)
        parser.add_argument("id", metavar="ID", help="ID of the frontend, such as http-1")
        add_cluster_options(parser)


async def list_frontends(directory: ServerDirectory, arguments: argparse.Namespace) -> int:
    view = await directory.view()
    frontends = sorted((node for node in view.nodes if node.role == "http"), key=lambda n: n.id)
    if arguments.json:
        document = [
            {"id": n.id, "host": n.host, "port": n.port, "state": n.state, "enabled": n.enabled}
            for n in frontends
        ]
        print(msgspec.json.encode(document).decode())
    else:
        rows = [
            (n.id, address_text(n.host, n.port), n.state, "enabled" if n.enabled else "disabled")
            for n in frontends
        ]
        print(format_table(("ID", "ADDRESS", "STATE", "CLIENTS"), rows))
    return DONE


def _set_enabled(arguments: argparse.Namespace) -> int:
    async def run(directory: ServerDirectory, environment: Environment) -> int:
        async with audited(arguments, environment, "enable" if arguments.enabled else "disable"):
            return await set_enabled(directory, arguments.id, arguments.enabled)

    return with_directory(arguments, run)


async def set_enabled(directory: ServerDirectory, node_id: str, enabled: bool) -> int:
    view = await directory.view()
    if all(node.id != node_id or node.role != "http" for node in view.nodes):
        raise NoSuchNode(f"no web frontend {node_id}")
    if not enabled and (warning := last_frontend_warning(view, node_id)):
        print(f"Warning: {warning}", file=sys.stderr)
    await directory.set_enabled(node_id, enabled)
    return DONE
