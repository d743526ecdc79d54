"""Locks a data directory for the agent, or for a command that must be alone in it."""

from __future__ import annotations

import os
import shlex
import shutil
import sys
from contextlib import suppress
from shlex import quote

from penncloud.deploy.data_directory.layout import Layout
from penncloud.deploy.machines.machine_removal import require_member
from penncloud.platform.disks.disk_problems import (
    DISK_VARIABLE,
    mount_advice,
)
from penncloud.platform.disks.lockfile import DirectoryLock
from penncloud.platform.errors import ConfigurationError, DirectoryLocked


def lock_directory(layout: Layout) -> DirectoryLock:
    """Create and lock the data directory. Raises ConfigurationError if a cluster is running in it."""
    require_member(layout)
    if os.path.exists(layout.unfinished_tables):
        raise ConfigurationError(
            f"`penncloud restore` has not finished in {layout.root}, so it has no cloud yet. If it was"
            " interrupted, run the same command again"
        )
    require_not_moved(layout)
    _require_disk(layout)
    layout.create()
    _end_interrupted_restore(layout)
    try:
        lock = DirectoryLock(str(layout.root))
    except DirectoryLocked as error:
        raise ConfigurationError(
            f"the cluster in {layout.root} is already running (agent pid {layout.agent_pid()});"
            f" stop it with `penncloud down --data {quote(str(layout.root))}`"
        ) from error
    layout.give_to_owner()
    return lock


def require_not_moved(layout: Layout) -> None:
    """Raise ConfigurationError if no server may start, because the cloud has made its final backup."""
    if os.path.exists(layout.moved):
        raise ConfigurationError(
            f"the cloud in {layout.root} has made its final backup, so whatever it accepted now would be"
            " lost. To cancel the move, run `penncloud backup TARGET --cancel-final`"
        )


def _require_disk(layout: Layout) -> None:
    """Guard against starting an empty cloud because the data disk is not mounted.

    An installed service gets ConfigurationError. Other callers get a warning.
    """
    # Removed, because the servers of this directory need no check of their own.
    disk = os.environ.pop(DISK_VARIABLE, "")
    if layout.etc.exists() and any(each.suffix == ".toml" for each in layout.etc.iterdir()):
        return
    if disk:
        how = "" if disk == "/" else f" with `mount {shlex.quote(disk)}`"
        raise ConfigurationError(
            f"the cloud in {layout.root} is gone, probably because its disk is not mounted. Mount"
            f" it{how}, and the service starts. For a new, empty cloud, run `penncloud setup`"
        )
    if advice := mount_advice(layout.root):
        print(f"penncloud: warning: {layout.root} has no cloud; {advice}", file=sys.stderr)


def _end_interrupted_restore(layout: Layout) -> None:
    """Remove the marker of an interrupted restore.

    Once the cloud has been started, a restore must no longer replace its data without `--replace`.
    """
    if layout.restoring.exists():
        with suppress(DirectoryLocked):
            DirectoryLock(str(layout.restoring)).release()
            shutil.rmtree(layout.restoring)
