"""Checks at a machine's first start with this release that no other machine's release is too old."""

from __future__ import annotations

from functools import partial

from penncloud.deploy.cloud_access import as_administrator
from penncloud.deploy.data_directory import cluster_file
from penncloud.deploy.data_directory.configuration import read_cluster
from penncloud.deploy.data_directory.layout import Layout
from penncloud.deploy.upgrade.legacy import is_below_floor
from penncloud.platform.environment import Environment
from penncloud.services.health.reports import read_reports
from penncloud.store.client.directory import NodeInfo
from penncloud.store.client.floor import require_floor


async def check_other_machines(environment: Environment, layout: Layout) -> None:
    """Raise ConfigurationError if another machine runs a release that is too old."""
    if cluster_file.is_of_this_release(layout):
        return
    cluster = read_cluster(layout)
    administrator = as_administrator(environment, cluster)
    own_ids = {path.stem for path in layout.etc.glob("*.toml")}
    await require_floor(administrator, cluster, own_ids, partial(_find_old, administrator, layout))


async def _find_old(environment: Environment, layout: Layout) -> list[NodeInfo]:
    """Return the other machines' servers whose release is too old to run beside this one.

    It asks the servers that were known in the last run for their releases.
    """
    nodes = [_as_node(each) for each in cluster_file.other_servers(layout)]
    reports = await read_reports(environment, nodes)
    old = {report.id for report in reports if is_below_floor(report.version)}
    return [node for node in nodes if node.id in old]


def _as_node(server: cluster_file.ServerEntry) -> NodeInfo:
    role = server.id.rpartition("-")[0]
    return NodeInfo(
        role=role,
        id=server.id,
        host=server.host,
        port=server.port,
        pid=0,
        state="suspected",
        metrics_port=server.metrics_port,
    )
