"""Replaces the certificate authority of a cloud of several machines, while it runs.

Each step of `CertificateAuthority.rotate` is made on this machine. Then the other coordinators copy the
authority from this machine's coordinator, and every agent brings its machine's certificates up to date. The
next step follows only when all have confirmed, so a rotation that was interrupted can be continued.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

import msgspec

from penncloud.deploy.agent_client import CALL_TIMEOUT_S, RenewCertificates, Servers
from penncloud.deploy.layout import Layout
from penncloud.platform.environment import Environment
from penncloud.platform.errors import PennCloudError
from penncloud.platform.tls.authority import CertificateAuthority, Step
from penncloud.platform.tls.removed_machines import machine_number
from penncloud.rpc.client import RpcClient
from penncloud.rpc.errors import CallFailed, RpcError
from penncloud.store.client.directory import NodeInfo, ServerDirectory
from penncloud.store.coordinator.admission_messages import Done, RefreshAuthority

_ADVICE: Final = (
    "Every machine has to take part: start it, or remove it from the cloud. Then run the command again"
    " on this machine"
)


async def rotate_everywhere(
    environment: Environment,
    layout: Layout,
    directory: ServerDirectory,
    step: Step | None,
    report: Callable[[str], None],
) -> None:
    """Run one step, or all that remain, with an administrator's credentials. Raises PennCloudError."""
    authority = CertificateAuthority(layout.authority, environment.now)
    # This completes an interrupted step, and finds an absent machine before anything changes.
    await _spread(environment, directory)
    for each in authority.remaining_steps if step is None else (step,):
        authority.rotate(each, layout.tls)
        await _spread(environment, directory)
        report(f"{each}: done; updated the certificates on all machines")


async def _spread(environment: Environment, directory: ServerDirectory) -> None:
    assert environment.credentials is not None
    own = machine_number(environment.credentials.name.id)
    view = await directory.view()
    nodes = view.nodes
    agents = [node for node in nodes if node.role == "agent"]
    # With PostgreSQL, the agents keep the authority.
    keepers = (
        [node for node in nodes if node.role == "coordinator"] if view.coordinators else agents
    )
    for node in (*agents, *keepers):
        if node.state == "dead":
            raise PennCloudError(f"{node.id} does not run. {_ADVICE}")
    source = next((node.id for node in keepers if machine_number(node.id) == own), "")
    if not source:
        raise PennCloudError("this machine has no coordinator: run the command on one that has")
    for node in keepers:
        if machine_number(node.id) != own:
            await _call(environment, node, RefreshAuthority(source), Done)
    for node in agents:
        await _call(environment, node, RenewCertificates(), Servers)


async def _call(
    environment: Environment, node: NodeInfo, call: msgspec.Struct, answer: type
) -> None:
    client = RpcClient(environment, node.host, node.port, roles=(node.role,))
    client.start()
    try:
        await client.call(call, answer, CALL_TIMEOUT_S)
    except CallFailed as error:
        raise PennCloudError(f"{node.id}: {error.text}") from error
    except RpcError as error:
        raise PennCloudError(f"{node.id}: {error}. {_ADVICE}") from error
    finally:
        await client.stop()
