"""Makes a backup of the cloud that the options of a command select."""

from __future__ import annotations

import argparse
import os
import sys
from collections.abc import Sequence
from contextlib import AbstractAsyncContextManager, suppress
from functools import partial
from pathlib import Path

from penncloud.cli._backup_target import get_host
from penncloud.cli._cluster import get_cluster, get_directory
from penncloud.cli._privacy import is_private_host
from penncloud.cli._progress import Progress
from penncloud.deploy.data_directory.saved_setup import SavedSetup
from penncloud.platform.environment import Environment
from penncloud.platform.errors import ConfigurationError, PennCloudError
from penncloud.services.backups.plan.confirmations import Confirmations
from penncloud.services.backups.plan.permission import Permission
from penncloud.services.backups.plan.plan import is_bucket
from penncloud.services.backups.plan.plans import BackupPlans
from penncloud.services.backups.plan.state import StoredPlan, last_regular
from penncloud.services.backups.storage.checkpoints import keep_trying
from penncloud.services.backups.storage.contents import Gap
from penncloud.services.backups.storage.create import cluster_id_for, create_backup
from penncloud.services.backups.storage.files import lacks_space
from penncloud.services.backups.storage.layers import CellName
from penncloud.services.backups.storage.planned import target_of
from penncloud.services.backups.storage.repository import Manifest, Repository, ShowProgress
from penncloud.services.cloud import DECLARATIONS, Cloud
from penncloud.services.common import Common
from penncloud.services.damage.copies import forget_copies, list_copies
from penncloud.services.damage.missing import record_missing
from penncloud.services.damage.report import DamagedCopy
from penncloud.store.client.connect import StoreTable, started, take_snapshot
from penncloud.store.coordinator.messages import ClusterView
from penncloud.store.table import StorageFailed, Unavailable


def open_confirmations(
    arguments: argparse.Namespace, cloud: Cloud
) -> AbstractAsyncContextManager[Confirmations]:
    return get_host(arguments, cloud.cluster).confirmations(cloud.environment, cloud.backup_plans)


def warn(text: str) -> None:
    print(f"penncloud: warning: {text}", file=sys.stderr)


async def shares_disk(
    arguments: argparse.Namespace, environment: Environment, target: str
) -> bool | None:
    """Return whether a target is on a disk with the only copy of some data, or None if unknown."""
    cluster = get_cluster(arguments)
    try:
        view = ClusterView([], [], [])
        if not (is_bucket(target) or cluster.store.url):
            async with started(get_directory(arguments, environment, cluster)) as directory:
                view = await directory.view()
        return get_host(arguments, cluster).shares_disk(target, view)
    except PennCloudError, OSError:  # The backup does not depend on the answer.
        return None


async def examine_disk(arguments: argparse.Namespace, cloud: Cloud) -> None:
    """Record whether the latest backup shares the data's disk, if that is unknown and it is on this machine.

    Earlier releases did not find that out.
    """
    with suppress(PennCloudError):  # Other findings report a cloud that does not answer.
        stored, state = await cloud.backup_plans.read()
        made = last_regular(stored.plan if stored else None, state)
        if made is None or made.shares_disk is not None:
            return
        # The label of a bucket lacks its endpoint, and another machine may have the directory.
        if is_bucket(made.target) or not os.path.isdir(Path(made.target, "backups", made.name)):
            return
        is_shared = await shares_disk(arguments, cloud.environment, made.target)
        if is_shared is not None:
            await cloud.backup_plans.record_disk(made, shares_disk=is_shared)


class Source:
    def __init__(
        self,
        arguments: argparse.Namespace,
        environment: Environment,
        table: StoreTable,
        progress: Progress,
    ) -> None:
        self.has_resumed = False  # A backup has continued an unfinished one.
        self._arguments = arguments
        self._environment = environment
        self._cluster = get_cluster(arguments)
        # The coordinators do not know the mail domains.
        self._domains = () if arguments.coordinators else tuple(self._cluster.domains)
        self._table = table
        self._progress = progress
        self.plans = BackupPlans(Common(table, environment, self._cluster))
        self.host = get_host(arguments, self._cluster)

    async def permission(self) -> Permission | None:
        async with self.host.confirmations(self._environment, self.plans) as confirmations:
            return await confirmations.permission()

    async def plan_for(self, repository: Repository) -> StoredPlan | None:
        """Return the backup plan if a manual backup to `repository` uses the plan's key, else None."""
        stored, _ = await self.plans.read()
        if not (stored and repository.key and stored.fingerprint == repository.key.fingerprint):
            return None
        permission = Permission(stored) if stored.has_key else await self.permission()
        return permission.saved if permission else None

    async def back_up(
        self,
        repository: Repository,
        setup: SavedSetup | None,
        plan: StoredPlan | None,
        *,
        allow_missing: bool,
        is_full: bool = False,
        progress: ShowProgress | None = None,
    ) -> Manifest:
        """Write a backup to a repository that is open to write, and print its summary."""
        take = partial(take_snapshot, self._environment, self._cluster, self._table)

        async def attempt(show: ShowProgress) -> Manifest:
            self.has_resumed |= repository.checkpoint() is not None
            snapshot = await take()
            try:
                cluster_id = await cluster_id_for(
                    self._table, self._environment, snapshot, repository
                )
                copies = await list_copies(self._table)
                manifest = await create_backup(
                    snapshot,
                    repository,
                    self._environment,
                    cluster_id,
                    self._progress.print,
                    features=DECLARATIONS,
                    take_snapshot=take,
                    allow_missing=allow_missing,
                    is_full=is_full,
                    configuration=setup.text if setup else "",
                    plan=plan,
                    domains=self._domains,
                    is_private=is_private_host(self.host),
                    progress=show,
                    note_missing=self._note_missing,
                    recheck=[(each.row, each.column) for each in copies],
                )
            except OSError as error:
                if lacks_space(error):
                    await self._relieve_shared_disk(repository)
                raise ConfigurationError(f"{repository.label}: {error.strerror}") from error
            finally:
                await snapshot.close()
            if copies:
                await self._forget_checked(copies, repository)
            return manifest

        manifest = await keep_trying(
            self._environment,
            repository,
            attempt,
            self._progress.print,
            progress or self._progress.show,
        )
        self._progress.print(
            f"{manifest.name}: {manifest.cells:,} cells, {manifest.bytes:,} bytes"
            f" ({manifest.new_bytes:,} bytes new)"
        )
        return manifest

    async def _forget_checked(self, copies: Sequence[DamagedCopy], repository: Repository) -> None:
        """Forget the damaged copies in a target that has got a new backup."""
        with suppress(PennCloudError):
            target, names = target_of(repository), repository.names()
            checked = [each for each in copies if each.target == target and each.backup in names]
            await forget_copies(self._table, checked)

    async def _note_missing(self, gaps: dict[CellName, Gap]) -> None:
        # A cloud that cannot write needs its backup all the more.
        with suppress(Unavailable, StorageFailed):
            await record_missing(self._table, gaps)

    async def _relieve_shared_disk(self, repository: Repository) -> None:
        """Give up the unfinished backup if it fills a disk that the cloud needs."""
        if await shares_disk(self._arguments, self._environment, repository.label):
            with suppress(OSError):
                repository.discard_checkpoint()

    def read_setup(self) -> SavedSetup | None:
        """Return the configuration to back up, or None if it is unreadable: the data is still backed up."""
        try:
            return self.host.read_setup()
        except ConfigurationError as error:
            self._progress.print(f"The backup lacks the configuration: {error}")
            return None
