"""Runs a command with the services of a cloud."""

from __future__ import annotations

import argparse
import getpass
from collections.abc import Awaitable, Callable

from penncloud.cli._cluster import get_cluster, with_table
from penncloud.platform.environment import Environment
from penncloud.services.cloud import Cloud
from penncloud.store.table import Table


def with_cloud(arguments: argparse.Namespace, command: Callable[[Cloud], Awaitable[int]]) -> int:
    """Run a command with the services of the selected cluster. Return its exit code. Raises DataTooNew."""
    cluster = get_cluster(arguments)

    async def run(table: Table, environment: Environment) -> int:
        cloud = Cloud(table, environment, cluster)
        await cloud.migrations.check()
        return await command(cloud)

    return with_table(arguments, run)


def actor() -> str:
    """Return the name of the system's user for the audit log."""
    return f"{getpass.getuser()} (command line)"


async def record_action(cloud: Cloud, action: str, target: str) -> None:
    """Write an action that is done to the audit log."""
    await cloud.audit.record(actor(), action, target)
