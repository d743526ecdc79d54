"""Collects the damage that the storage servers of a cluster know. See `store.damage`."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace
from twisted.internet.defer import Deferred, gatherResults

from penncloud.platform.config import Cluster
from penncloud.platform.environment import Environment
from penncloud.rpc.client import RpcClient
from penncloud.rpc.errors import RpcError
from penncloud.store.client.directory import CoordinatorClient, NodeInfo
from penncloud.store.damage import Damage, DamagedCell, first_cells
from penncloud.store.server.damage_messages import ListDamage

_ANSWER_S: Final = 5.0


async def list_damage(
    environment: Environment,
    cluster: Cluster,
    coordinators: Sequence[str],
    after: DamagedCell | None,
) -> Damage:
    """Ask all storage servers. Raises Unavailable if no coordinator answers."""
    directory = CoordinatorClient(environment, replace(cluster, coordinators=list(coordinators)))
    directory.start()
    try:
        view = await directory.view()
    finally:
        await directory.stop()
    servers = [node for node in view.nodes if node.role == "storage"]
    calls = [Deferred.fromCoroutine(_ask(environment, server, after)) for server in servers]
    answers = await gatherResults(calls)
    cells, more = first_cells([cell for each in answers for cell in each.cells], after)
    return Damage(
        cells=cells,
        ranges=tuple(part for each in answers for part in each.ranges),
        more=more or any(each.more for each in answers),
        unanswered=tuple(server for each in answers for server in each.unanswered),
    )


async def _ask(environment: Environment, server: NodeInfo, after: DamagedCell | None) -> Damage:
    if server.state == "dead":
        return Damage(unanswered=(server.id,))
    client = RpcClient(environment, server.host, server.port, roles=("storage",))
    client.start()
    try:
        return await client.call(ListDamage(after), Damage, _ANSWER_S)
    except RpcError:
        return Damage(unanswered=(server.id,))
    finally:
        await client.stop()
