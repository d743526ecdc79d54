"""Writes a backup into the directories of a new cloud's servers, before they start for the first time."""

from __future__ import annotations

import argparse
from functools import partial
from pathlib import Path

from msgspec.structs import replace

from penncloud.cli._backup_target import plan_target
from penncloud.cli._command import DONE, actor
from penncloud.cli._connector import connector_of
from penncloud.cli._preview import print_preview
from penncloud.cli._progress import Progress
from penncloud.cli.backups._restore_checkpoints import Checkpoints
from penncloud.cli.backups._restore_steps import adopt_plan, choices_of, names_of, naming_damage
from penncloud.deploy.agents.backup_host import BackupHost
from penncloud.deploy.data_directory.configuration import read_cluster
from penncloud.deploy.data_directory.layout import Layout
from penncloud.deploy.data_directory.topology import Topology
from penncloud.platform.config import Coordinator, Storage, read_file, section
from penncloud.platform.disks.real_disk import RealDisk
from penncloud.platform.environment import Environment
from penncloud.platform.errors import DiskFull
from penncloud.rpc.registration import DATA_VERSION, identity
from penncloud.services.backups.plan.confirmations import Confirmations
from penncloud.services.backups.plan.state import StoredPlan
from penncloud.services.backups.storage.access import CREDENTIALS_LOST, AccessPlan, audit_restore
from penncloud.services.backups.storage.ingestion import Ingestion
from penncloud.services.backups.storage.repository import Manifest, Repository
from penncloud.services.base.consequences import Preview
from penncloud.services.cloud import Cloud
from penncloud.services.damage.missing import record_missing
from penncloud.store.offline.servers import NewCluster
from penncloud.store.offline.table import new_table


def restore_offline(
    arguments: argparse.Namespace,
    repository: Repository,
    manifest: Manifest,
    progress: Progress,
    topology: Topology,
    *,
    checkpoints: Checkpoints,
) -> None:
    """Restore into a data directory that has only its configuration and `Layout.unfinished_tables`.

    The tables and values stay there, and `checkpoints` gets the servers that need them.
    """
    layout = Layout.at(arguments.data)
    cluster = read_cluster(layout)
    storages = [_storage_section(layout.configuration(x.id)) for x in topology.of("storage")]
    path = str(layout.first_configuration("coordinator"))
    initial_tablets = section(Coordinator, read_file(path)["coordinator"], path).initial_tablets
    identities = [identity("storage", x, x.port, 0, data_version=DATA_VERSION) for x in storages]

    async def finish(cloud: Cloud, servers: NewCluster, plan: AccessPlan) -> None:
        print_preview(Preview.of([CREDENTIALS_LOST, *plan.shown]), is_dry_run=False)
        await audit_restore(cloud.audit, actor(), manifest, plan.shown)
        target = plan_target(arguments.target)
        confirmations = Confirmations(cloud.backup_plans, servers.records, _can_hide)

        async def shares_disk() -> bool | None:
            return BackupHost(cluster, layout).shares_disk_with_all(target)

        confirm = partial(confirmations.confirm_restored, target=target)
        await adopt_plan(
            cloud,
            repository,
            manifest,
            progress,
            confirm=confirm,
            shares_disk=shares_disk,
            only_machine=cluster.machine,
        )

    async def run(environment: Environment) -> int:
        servers = NewCluster(
            environment.reactor,
            layout.root,
            [replace(each, machine=cluster.machine) for each in identities],
            [each.id for each in topology.of("coordinator")],
            cluster.replication_factor,
        )
        disk = RealDisk(str(layout.unfinished_tables), environment.reactor)
        try:
            async with new_table(environment, disk, storages[0]) as table:
                cloud = Cloud(table, environment, cluster)
                ingestion = Ingestion(
                    repository,
                    manifest,
                    cloud.features,
                    report=progress.print,
                    progress=progress.show,
                    checkpoints=checkpoints,
                    run_in_thread=environment.run_in_thread,
                )
                with naming_damage(repository, manifest):
                    plan = await ingestion.run(
                        table, initial_tablets, environment.now(), choices_of(arguments)
                    )
                await record_missing(table, ingestion.gaps)
                await finish(cloud, servers, plan)
        finally:
            await disk.close()
        holders = await servers.write(layout.unfinished_tables)
        checkpoints.add_copies(holders, names_of(ingestion.gaps))
        return DONE

    progress.print(f"Checking and restoring {manifest.name}")
    try:
        connector_of(arguments).run(run)
    except DiskFull as error:
        raise DiskFull(f"{layout.root} has not enough space for {manifest.name}") from error


def _storage_section(path: Path) -> Storage:
    return section(Storage, read_file(str(path))["storage"], str(path))


async def _can_hide(_: StoredPlan) -> bool:
    """Return True: all servers have this release, so no agent needs the plan's secrets in the table."""
    return True
