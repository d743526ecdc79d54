"""`penncloud backup --final`: the last backup before a move, after which the old cloud accepts nothing.

The marker in the data directory keeps the cloud from starting. The mark in the target tells a restore that
nothing has happened since the backup. The target has its mark only while the directory has its marker.
"""

from __future__ import annotations

import argparse
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress

from penncloud.cli._cluster import get_cluster, get_control, get_directory
from penncloud.cli._command import DONE
from penncloud.cli._progress import Progress
from penncloud.cli.backups._source import warn
from penncloud.cli.backups._writers import Pause, running_writers
from penncloud.deploy.data_directory.layout import Layout
from penncloud.platform.disks.plain_files import sync_directory
from penncloud.platform.environment import Environment
from penncloud.platform.errors import ConfigurationError
from penncloud.services.backups.storage.repository import Repository
from penncloud.store.client.connect import started
from penncloud.store.coordinator.machines import by_machine
from penncloud.store.table import Table


@asynccontextmanager
async def closed_for_move(
    arguments: argparse.Namespace, environment: Environment, table: Table, progress: Progress
) -> AsyncIterator[None]:
    """Stop all servers that accept data, for good. If the block fails, the cloud serves again."""
    if arguments.coordinators or arguments.config:
        raise ConfigurationError("--final needs the cloud's data directory: use --data")
    layout = Layout.at(arguments.data)
    directory = get_directory(arguments, environment, get_cluster(arguments))
    control = get_control(arguments, environment, directory)
    async with started(directory):
        if len(by_machine(node for node in (await directory.view()).nodes if node.agent)) > 1:
            raise ConfigurationError(
                "--final is for a cloud of one machine. To move this one, add the new machines to it,"
                " and then remove the old ones"
            )
        was_closed = layout.moved.exists()
        layout.moved.touch()
        sync_directory(layout.root)
        writers = await running_writers(directory, control)
        pause = Pause(table, directory, control, progress.print)
        try:
            await pause.begin(writers)
            yield
        except Exception:
            if not was_closed:  # Otherwise an earlier backup may be marked as final.
                layout.moved.unlink()
                await pause.end(writers)
            raise
        await pause.forget()


def cancel_final(arguments: argparse.Namespace, repository: Repository) -> int:
    """Make the final backup an ordinary one, and allow the old cloud to start."""
    layout = Layout.at(arguments.data)
    if not layout.moved.exists():
        raise ConfigurationError(f"the cloud in {layout.root} has no final backup")
    repository.open_to_write()
    if not repository.end_final():
        warn(
            f"{repository.label} has no unused final backup. If it was restored, stop that cloud before"
            " you start this one, which lacks what has happened there"
        )
    with suppress(FileNotFoundError):
        layout.moved.unlink()
    print("The move is canceled. Stop the cloud if it still runs, and start it again.")
    return DONE
