"""Locks a data directory for the agent, or for a command that must be alone in it."""

from __future__ import annotations

import shutil
from contextlib import suppress

from penncloud.deploy.layout import Layout
from penncloud.deploy.machine_removal import require_member
from penncloud.platform.errors import ConfigurationError, DirectoryLocked
from penncloud.platform.lockfile import DirectoryLock


def lock_directory(layout: Layout) -> DirectoryLock:
    """Create and lock the data directory. Raises ConfigurationError if a cluster is running in it."""
    require_member(layout)
    layout.create()
    _end_interrupted_restore(layout)
    try:
        return DirectoryLock(str(layout.root))
    except DirectoryLocked as error:
        raise ConfigurationError(
            f"the cluster in {layout.root} is already running (agent pid {layout.agent_pid()});"
            f" stop it with `penncloud down --data {layout.root}`"
        ) from error


def _end_interrupted_restore(layout: Layout) -> None:
    """Once somebody starts the cloud, a restore must no longer replace its data without `--replace`."""
    if layout.restoring.exists():
        with suppress(DirectoryLocked):
            DirectoryLock(str(layout.restoring)).release()
            shutil.rmtree(layout.restoring)
