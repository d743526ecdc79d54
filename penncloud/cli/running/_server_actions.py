"""Adds the admin console's warnings and audit entries to the commands that control servers.

They must also work without the store.
"""

from __future__ import annotations

import argparse
import signal
import sys
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from typing import Final

from twisted.internet.defer import Deferred
from twisted.internet.defer import TimeoutError as DeferredTimeout

from penncloud.cli._cluster import get_cluster, get_directory
from penncloud.cli._command import actor
from penncloud.cli._connector import connector_of
from penncloud.platform.environment import Environment
from penncloud.platform.errors import PennCloudError
from penncloud.services.base.audit.log import AuditLog
from penncloud.services.cluster.admin import (
    Action,
    StoppedServers,
    audited_action,
    last_server_warning,
)
from penncloud.store.client.connect import started
from penncloud.store.client.directory import ClusterView, ServerDirectory
from penncloud.store.table import Unavailable

# Servers have to be stopped also when no coordinator answers.
_TIMEOUT_S: Final = 2.0


async def _view_in_time(environment: Environment, directory: ServerDirectory) -> ClusterView | None:
    try:
        viewing = Deferred.fromCoroutine(directory.view())
        return await viewing.addTimeout(_TIMEOUT_S, environment.reactor)
    except Unavailable, DeferredTimeout:
        return None


async def may_stop(
    environment: Environment, directory: ServerDirectory, node_id: str, *, is_confirmed: bool
) -> bool:
    """Warn if this is the last frontend or load balancer. Ask for confirmation only on a terminal."""
    view = await _view_in_time(environment, directory)
    if view is None or not (warning := last_server_warning(view, node_id)):
        return True
    print(f"Warning: {warning}", file=sys.stderr)
    if is_confirmed or not (sys.stdin and sys.stdin.isatty() and sys.stderr.isatty()):
        return True
    print(f"Stop {node_id}? [y/N] ", end="", file=sys.stderr, flush=True)
    # The reactor's handler would put Ctrl-C off until the line is read.
    handler = signal.signal(signal.SIGINT, signal.default_int_handler)
    try:
        answer = sys.stdin.readline()
    except KeyboardInterrupt:
        answer = ""
    finally:
        signal.signal(signal.SIGINT, handler)
    if answer.strip().lower() in ("y", "yes"):
        return True
    print(f"{node_id} is still running.", file=sys.stderr)
    return False


@asynccontextmanager
async def audited(
    arguments: argparse.Namespace, environment: Environment, action: Action
) -> AsyncIterator[None]:
    """Record an action on the server `arguments.id`, unless the store stays unavailable.

    A stopped server is marked, so that it does not count as failed.
    """
    async with AsyncExitStack() as stack:
        # KeyError, OSError: the user of a container need not have a name.
        with suppress(PennCloudError, KeyError, OSError):
            name = actor()
            table = connector_of(arguments).connect_table(environment, get_cluster(arguments))
            await stack.enter_async_context(started(table))
            audit = AuditLog(table, environment)
            stack.push_async_callback(audit.stop)
            await stack.enter_async_context(audited_action(audit, name, action, arguments.id))
            if action == "stop":
                directory = get_directory(arguments, environment, get_cluster(arguments))
                async with started(directory):
                    view = await _view_in_time(environment, directory)
                if view is not None:
                    stopping = StoppedServers(table).stopping(view, arguments.id)
                    await stack.enter_async_context(stopping)
        yield
