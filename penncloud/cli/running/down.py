"""`penncloud down`: stop a local cluster."""

from __future__ import annotations

import argparse
import os
import signal
from typing import Any, Final

from twisted.internet.task import deferLater

from penncloud.cli._cluster import add_data_option
from penncloud.cli._command import DONE, add_command
from penncloud.cli._connector import DATA_HINT, connector_of
from penncloud.deploy.agents.processes import end_orphans
from penncloud.deploy.data_directory.layout import Layout
from penncloud.platform.disks.lockfile import DirectoryLock
from penncloud.platform.environment import Environment
from penncloud.platform.errors import ConfigurationError, DirectoryLocked, PennCloudError

_POLL_S: Final = 0.1
# The agent stops five groups of servers one after the other, and waits for each before it kills them.
_TIMEOUT_S: Final = 60.0
_ORPHANS_TIMEOUT_S: Final = 15.0


class StillRunning(PennCloudError):
    """The agent has not ended in time."""


def add_to(commands: Any) -> None:
    add_data_option(add_command(commands, "down", "stop a local cluster", run))


def run(arguments: argparse.Namespace) -> int:
    layout = Layout.at(arguments.data)
    if not layout.etc.is_dir():
        raise ConfigurationError(f"no cluster in {layout.root}; use --data ({DATA_HINT})")
    return connector_of(arguments).run(lambda environment: _stop(environment, layout))


async def _stop(environment: Environment, layout: Layout) -> int:
    """Send SIGTERM to the agent until the directory is no longer locked."""
    clock = environment.reactor
    deadline = clock.seconds() + _TIMEOUT_S
    signalled: int | None = None
    while (lock := _try_lock(layout)) is None:
        pid = layout.agent_pid()
        if pid is not None and pid != signalled:
            signalled = pid
            try:
                os.kill(pid, signal.SIGTERM)
            except ProcessLookupError:
                signalled = None  # The agent has just ended.
            except PermissionError as error:
                raise ConfigurationError(
                    f"cannot stop the agent (pid {pid}): it belongs to another user"
                ) from error
        if clock.seconds() >= deadline:
            raise StillRunning(f"the agent (pid {pid}) is still running after {_TIMEOUT_S:g} s")
        await deferLater(clock, _POLL_S)
    try:
        orphans = await end_orphans(layout, clock, _ORPHANS_TIMEOUT_S)
    finally:
        lock.release()
    print("Stopped" if signalled or orphans else "Not running")
    return DONE


def _try_lock(layout: Layout) -> DirectoryLock | None:
    try:
        return DirectoryLock(str(layout.root))
    except DirectoryLocked:
        return None
