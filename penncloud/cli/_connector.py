"""Connects a command to its cloud. `run_parser` passes a `Connector` to the command in its arguments."""

from __future__ import annotations

import argparse
from typing import Final

import msgspec

from penncloud.cli._command import run_command
from penncloud.cli._default_cloud import SETUP_DATA, installed_clouds
from penncloud.deploy.agent_client import AgentControl
from penncloud.deploy.data_directory import cluster_file
from penncloud.deploy.data_directory.configuration import read_cluster
from penncloud.deploy.data_directory.layout import Layout
from penncloud.platform.config import Cluster
from penncloud.platform.dns.lookups import configured_resolver
from penncloud.platform.dns.resolver import Resolver
from penncloud.platform.environment import Environment
from penncloud.rpc.endpoints import address_text
from penncloud.store.client.connect import connect_directory, connect_table
from penncloud.store.table import Unavailable

DATA_HINT: Final = f"after `penncloud setup`: --data {SETUP_DATA}"


class Connector:
    """Finds a cloud in its data directory, and reaches it over the network."""

    run = staticmethod(run_command)
    connect_table = staticmethod(connect_table)
    connect_directory = staticmethod(connect_directory)
    connect_agents = AgentControl
    installed_clouds = staticmethod(installed_clouds)

    def local_cluster(self, layout: Layout) -> Cluster:
        """Return the configuration of the cluster in a data directory.

        Raises ConfigurationError, or Unavailable if the directory has no cluster of its own.
        """
        document = cluster_file.read(layout)
        if document is None:
            # Not a usage error, because a script may wait for a cluster that is starting.
            raise Unavailable(
                f"no cluster in {layout.root}; use --data or --coordinators ({DATA_HINT})"
            )
        cluster = read_cluster(layout)
        addresses = [address_text(entry.host, entry.port) for entry in document.coordinators]
        return msgspec.structs.replace(
            cluster,
            # A machine that has just joined knows the others from its configuration only.
            coordinators=addresses or cluster.coordinators,
            domain=document.domain,
            tls_dir=str(layout.tls) if document.tls is not None else "",
        )

    def local_agents(self, layout: Layout) -> list[str]:
        document = cluster_file.read(layout)
        return [] if document is None else [address_text(document.agent.host, document.agent.port)]

    def public_resolver(self, environment: Environment, server: str) -> Resolver:
        """Return a resolver for the cloud's records as others see them. Raises ConfigurationError."""
        return configured_resolver(environment.reactor, server, is_public=True)


def connector_of(arguments: argparse.Namespace) -> Connector:
    return getattr(arguments, "connector", None) or Connector()
