"""Gives commands for servers the audit entries of the console. They must also work without the store."""

from __future__ import annotations

import argparse
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager, suppress

from penncloud.cli._cluster import get_cluster
from penncloud.cli._command import actor
from penncloud.cli._connector import connector_of
from penncloud.platform.environment import Environment
from penncloud.platform.errors import PennCloudError
from penncloud.services.base.audit.log import AuditLog
from penncloud.services.cluster.admin import Action, audited_action
from penncloud.store.client.connect import started


@asynccontextmanager
async def audited(
    arguments: argparse.Namespace, environment: Environment, action: Action
) -> AsyncIterator[None]:
    """Record an action on the server `arguments.id`, unless the store stays unavailable."""
    async with AsyncExitStack() as stack:
        # KeyError, OSError: the user of a container need not have a name.
        with suppress(PennCloudError, KeyError, OSError):
            name = actor()
            table = connector_of(arguments).connect_table(environment, get_cluster(arguments))
            await stack.enter_async_context(started(table))
            audit = AuditLog(table, environment)
            stack.push_async_callback(audit.stop)
            await stack.enter_async_context(audited_action(audit, name, action, arguments.id))
        yield
