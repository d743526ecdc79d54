"""`penncloud node`: start and stop servers, and add and remove storage servers.

Agents start and stop the servers of their hosts. Coordinators move tablets to new storage servers and away
from drained ones. They continue even if this command is interrupted.
"""

from __future__ import annotations

import argparse
import contextlib
from functools import partial
from typing import Any

from penncloud.cli._cluster import (
    add_cluster_options,
    get_agents,
    get_cluster,
    get_control,
    wait_for_view,
    with_coordinators,
    with_directory,
)
from penncloud.cli._command import DONE, FAILED, add_command, add_group
from penncloud.cli._preview import add_dry_run_option
from penncloud.cli.running import _machine_leaving
from penncloud.cli.running._node_invite import add_invite_commands
from penncloud.cli.running._removal_preview import print_removal
from penncloud.cli.running._server_actions import audited, may_stop
from penncloud.deploy.agent_client import NOT_SUPERVISED, AgentControl
from penncloud.deploy.cloud_access import CloudClient
from penncloud.deploy.data_directory.layout import Layout
from penncloud.deploy.machines.directory_lock import require_not_moved
from penncloud.deploy.machines.machine_removal import parse_machine_name, unless_gone
from penncloud.platform.config import Cluster
from penncloud.platform.environment import Environment
from penncloud.platform.errors import ConfigurationError, PennCloudError
from penncloud.rpc.errors import CallFailed
from penncloud.rpc.registration import DATA_ROLES
from penncloud.store.client.directory import (
    ClusterView,
    CoordinatorClient,
    NodeInfo,
    NoSuchNode,
    ServerDirectory,
)


def add_to(commands: Any) -> None:
    actions = add_group(
        commands, "node", "start and stop servers, and add and remove machines and storage servers"
    )

    def add(
        name: str, summary: str, *, wait: bool = False, has_id: bool = True, details: str = ""
    ) -> argparse.ArgumentParser:
        parser = add_command(actions, name, summary, run, details=details)
        parser.set_defaults(action=name)
        if has_id:
            parser.add_argument("id", metavar="ID", help="ID of the server, such as storage-2")
        if wait:
            parser.add_argument(
                "--no-wait", action="store_true", help="do not wait until all tablets have moved"
            )
            parser.add_argument(
                "--wait-timeout",
                type=float,
                default=3600.0,
                metavar="SECONDS",
                help="time to wait until all tablets have moved (default: 3600)",
            )
        add_cluster_options(parser)
        return parser

    add_invite_commands(actions)
    stop = add(
        "stop",
        "stop a server",
        details="It stays down until it is started again. On a terminal, the command asks before it stops"
        " the last load balancer or frontend.",
    )
    stop.add_argument("--yes", action="store_true", help="do not ask for confirmation")
    add("start", "start a server")
    add(
        "restart",
        "restart a server",
        details="A web frontend with workers replaces them one by one, so that no request fails.",
    )
    add("add", "add a storage server on this machine", wait=True, has_id=False)
    drain = add("drain", "move all tablets away from a storage server", wait=True)
    drain.add_argument("--undo", action="store_true", help="allow tablets on the server again")
    remove = add(
        "remove",
        "remove a machine that is gone, a drained storage server, or a stopped http, smtp or imap server",
        details="A machine is named like machine-2, and can never rejoin. The data directory of a"
        " storage server is kept.",
    )
    remove.add_argument(
        "--accept-data-loss",
        action="store_true",
        help="remove the server even if it has tablets; tablets without another replica become empty",
    )
    remove.add_argument(
        "--stolen",
        action="store_true",
        help="also replace the secrets on the machine's disk; can be run again, even after a removal",
    )
    remove.add_argument(
        "--replace",
        action="append",
        metavar="KIND,...",
        help="with --stolen: which secrets to replace even though that disrupts users: a list,"
        " all or none (default: ask on a terminal, otherwise none)",
    )
    remove.add_argument(
        "--again",
        action="store_true",
        help="with --stolen: treat the secrets created since the first run as stolen, too",
    )
    add_dry_run_option(remove)
    _machine_leaving.add_to(actions)


def run(arguments: argparse.Namespace) -> int:
    if arguments.action in ("start", "restart"):
        require_not_moved(Layout.at(arguments.data))
    if arguments.action in ("start", "stop", "restart"):
        return with_directory(arguments, partial(_control, arguments))
    if arguments.action == "remove" and arguments.dry_run:
        return with_directory(arguments, partial(print_removal, arguments))
    if arguments.action == "remove" and arguments.stolen:
        # The other `node` commands do not need the services.
        from penncloud.cli.running import _stolen

        return _stolen.run(arguments)
    if arguments.action == "remove" and (arguments.replace or arguments.again):
        raise ConfigurationError("--replace and --again need --stolen")
    if arguments.action == "remove" and get_cluster(arguments).store.url:
        return with_directory(arguments, partial(_remove_from_database, arguments))
    return with_coordinators(arguments, partial(execute, arguments))


async def execute(
    arguments: argparse.Namespace, coordinators: CoordinatorClient, environment: Environment
) -> int:
    actions = {"add": _add, "drain": _drain, "remove": _remove}
    await actions[arguments.action](arguments, coordinators, environment)
    return DONE


async def _control(
    arguments: argparse.Namespace, directory: ServerDirectory, environment: Environment
) -> int:
    """Start, stop or restart a server."""
    if arguments.action == "stop" and not await may_stop(
        environment, directory, arguments.id, is_confirmed=arguments.yes
    ):
        return FAILED
    control = get_control(arguments, environment, directory)
    actions = {"start": control.start, "stop": control.stop, "restart": control.restart}
    async with audited(arguments, environment, arguments.action):
        await actions[arguments.action](arguments.id)
    return DONE


# -- add ---------------------------------------------------------------------------------------------


async def _add(
    arguments: argparse.Namespace, coordinators: CoordinatorClient, environment: Environment
) -> None:
    if not get_agents(arguments):
        print(_manual_instructions(get_cluster(arguments)))
        return
    server = await get_control(arguments, environment, coordinators).add("storage")
    print(f"Started {server.id} (pid {server.pid})", flush=True)

    def registration(view: ClusterView) -> str:
        node = _find(view, server.id)
        return "" if node is not None and node.state == "live" else "Waiting for its registration"

    await wait_for_view(environment, coordinators, registration, arguments.wait_timeout)
    if not arguments.no_wait:
        await _wait_until_balanced(environment, coordinators, server.id, arguments.wait_timeout)


async def _wait_until_balanced(
    environment: Environment, coordinators: ServerDirectory, node_id: str, timeout_s: float
) -> None:
    def progress(view: ClusterView) -> str:
        if view.balanced:
            return ""
        copies = sum(node_id in tablet.members for tablet in view.tablets)
        copying = sum(node_id in tablet.learners for tablet in view.tablets)
        return f"{node_id} has {copies} of {len(view.tablets)} tablets, copying {copying}"

    await wait_for_view(environment, coordinators, progress, timeout_s)


def _manual_instructions(cluster: Cluster) -> str:
    addresses = ", ".join(f'"{address}"' for address in cluster.coordinators)
    return f"""To add a storage server on another machine, create /etc/penncloud.toml there:

  [cluster]
  coordinators = [{addresses}]
  # copy the other keys of [cluster] from an existing server

  [storage]
  id = "storage-N"            # a new id
  host = "ADDRESS"            # address of the machine
  data_dir = "DIRECTORY"

Then run: twistd -n penncloud-storage --config /etc/penncloud.toml
The cluster moves tablets to the new server. See `penncloud status`."""


# -- drain -------------------------------------------------------------------------------------------


async def _drain(
    arguments: argparse.Namespace, coordinators: CoordinatorClient, environment: Environment
) -> None:
    node_id: str = arguments.id
    await coordinators.drain_server(node_id, not arguments.undo)
    if arguments.undo:
        print(f"{node_id} can have tablets again")
        return
    if arguments.no_wait:
        return

    def progress(view: ClusterView) -> str:
        tablets = [tablet for tablet in view.tablets if node_id in tablet.members]
        moving = sum(bool(tablet.learners or tablet.leaving) for tablet in tablets)
        return f"{node_id} has {len(tablets)} tablets, moving {moving}" if tablets else ""

    await wait_for_view(environment, coordinators, progress, arguments.wait_timeout)
    print(f"Drained {node_id}")


# -- remove ------------------------------------------------------------------------------------------


async def _remove(
    arguments: argparse.Namespace, coordinators: CoordinatorClient, environment: Environment
) -> None:
    node_id: str = arguments.id
    view = await coordinators.view()
    node = _find(view, node_id)
    await print_removal(arguments, coordinators, environment)
    if node is None and (number := parse_machine_name(node_id)):
        await _machine_leaving.remove_machine(arguments, coordinators, number)
        return
    if node is None:
        raise NoSuchNode(f"no server {node_id}")
    if node.role == "coordinator":
        raise PennCloudError(f"use `penncloud coordinator remove {node_id}`")
    if node.role in DATA_ROLES:
        await _forget(coordinators, node_id)
        return
    if node.role != "storage":
        raise PennCloudError(f"{node_id} is not a storage server: just stop it")
    count = sum(node_id in tablet.members for tablet in view.tablets)
    if count and not arguments.accept_data_loss:
        raise PennCloudError(
            f"{node_id} has {count} tablets; first run `penncloud node drain {node_id}`",
        )
    if node.agent:
        await _stop_permanently(get_control(arguments, environment, coordinators), node_id)
    elif node.state != "dead":
        raise PennCloudError(f"{node_id} has no agent: stop it first")

    def stopping(view: ClusterView) -> str:
        node = _find(view, node_id)
        return "" if node is None or node.state == "dead" else f"{node_id} is {node.state}"

    await wait_for_view(environment, coordinators, stopping, arguments.timeout)
    await unless_gone(coordinators.remove_server(node_id, arguments.accept_data_loss))
    print(f"Removed {node_id}")


async def _remove_from_database(
    arguments: argparse.Namespace, cloud: CloudClient, environment: Environment
) -> int:
    await print_removal(arguments, cloud, environment)
    number = parse_machine_name(arguments.id)
    if number is None or _find(await cloud.view(), arguments.id) is not None:
        return await _forget(cloud, arguments.id)
    await _machine_leaving.remove_machine(arguments, cloud, number)
    return DONE


async def _forget(directory: ServerDirectory, node_id: str) -> int:
    """Remove a stopped server that stores nothing, so that migrations no longer wait for it."""
    await directory.remove_server(node_id)
    print(f"Removed {node_id}. Do not start it again with an older release.")
    return DONE


async def _stop_permanently(control: AgentControl, node_id: str) -> None:
    # NoSuchNode: an earlier attempt has removed it from the agent.
    with contextlib.suppress(NoSuchNode):
        try:
            await control.remove(node_id)
        except CallFailed as error:
            if error.code != NOT_SUPERVISED:
                raise
            await control.stop(node_id)
            print(f"Stopped {node_id}. Disable its systemd unit, so that it is not started again.")


# -- progress ----------------------------------------------------------------------------------------


def _find(view: ClusterView, node_id: str) -> NodeInfo | None:
    return next((node for node in view.nodes if node.id == node_id), None)
