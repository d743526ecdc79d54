"""Makes a backup of the cloud that the options of a command select."""

from __future__ import annotations

import argparse
from functools import partial
from typing import Final

from penncloud.cli._cluster import get_cluster
from penncloud.cli._progress import Progress
from penncloud.deploy.layout import Layout
from penncloud.deploy.saved_setup import SavedSetup
from penncloud.platform.environment import Environment
from penncloud.platform.errors import ConfigurationError
from penncloud.services.backup_plan.plans import BackupPlans
from penncloud.services.backups.create import create_backup, get_cluster_id
from penncloud.services.backups.repository import Manifest, Repository
from penncloud.services.common import Common
from penncloud.store.client.connect import StoreTable, take_snapshot
from penncloud.store.client.snapshot import SnapshotLost

# A backup starts again if a storage server restarts, because that ends its snapshot.
_ATTEMPTS: Final = 3


class Source:
    def __init__(
        self,
        arguments: argparse.Namespace,
        environment: Environment,
        table: StoreTable,
        progress: Progress,
    ) -> None:
        self._arguments = arguments
        self._environment = environment
        self._cluster = get_cluster(arguments)
        self._table = table
        self._progress = progress
        self.plans = BackupPlans(Common(table, environment, self._cluster))

    async def back_up(
        self, repository: Repository, *, allow_missing: bool, is_full: bool = False
    ) -> Manifest:
        """Write a backup to a repository that is open to write, and print its summary."""
        cluster_id = await get_cluster_id(self._table, self._environment)
        plan, _ = await self.plans.read()
        configuration = self._read_configuration() if repository.key else ""
        take = partial(take_snapshot, self._environment, self._cluster, self._table)
        for attempts_left in reversed(range(_ATTEMPTS)):
            snapshot = await take()
            try:
                manifest = await create_backup(
                    snapshot,
                    repository,
                    self._environment,
                    cluster_id,
                    self._progress.print,
                    take_snapshot=take,
                    allow_missing=allow_missing,
                    is_full=is_full,
                    configuration=configuration,
                    plan=plan,
                    progress=self._progress.show,
                )
                break
            except SnapshotLost as error:
                if not attempts_left:
                    raise
                self._progress.print(f"Starting again: {error}")
            except OSError as error:
                raise ConfigurationError(f"{repository.label}: {error.strerror}") from error
            finally:
                await snapshot.close()
        self._progress.print(
            f"{manifest.name}: {manifest.cells:,} cells, {manifest.bytes:,} bytes"
            f" ({manifest.new_bytes:,} bytes new)"
        )
        return manifest

    def _read_configuration(self) -> str:
        """A problem with the configuration does not prevent a backup of the data."""
        try:
            if self._arguments.coordinators:
                raise ConfigurationError("it is known only with --data or --config")
            if self._arguments.config:
                return SavedSetup.of_file(self._arguments.config).text
            return SavedSetup.of_directory(Layout.at(self._arguments.data)).text
        except ConfigurationError as error:
            self._progress.print(f"The backup lacks the configuration: {error}")
            return ""
