"""Backs up and restores a whole cloud on a table in memory. `wait` returns a coroutine's result."""

from penncloud.services.backups.storage.access import AccessCells, plan_access, restore_with_plan
from penncloud.services.backups.storage.create import create_backup
from penncloud.services.backups.storage.repository import Repository
from penncloud.services.backups.storage.restore import Target
from penncloud.services.base.access_rules import Choices
from penncloud.services.cloud import DECLARATIONS
from penncloud.store.placement.tablets import Tablet, TabletMap, even_ranges
from tests.services.backups.case import MemorySnapshot


def back_up(cloud, wait, directory, **options):
    repository = Repository(directory)
    repository.open_to_write()
    saved = MemorySnapshot(cloud.table, 1), repository, cloud.environment
    wait(create_backup(*saved, "c", lambda _: None, features=DECLARATIONS, **options))
    return repository


def restore(cloud, wait, repository, progress=lambda *_: None, **choices):
    """Return the consequences."""

    async def take_snapshot():
        return MemorySnapshot(cloud.table, 1)

    async def tablet_map():
        return TabletMap(1, [Tablet(1, lo, hi, 1, "s", ("s",)) for lo, hi in even_ranges(1)])

    async def advance_version(tablet, minimum):
        return True

    target = Target(
        table=cloud.table,
        tablet_map=tablet_map,
        take_snapshot=take_snapshot,
        report=lambda _: None,
        advance_version=advance_version,
        now=cloud.environment.now,
        features=cloud.features,
        progress=progress,
    )
    manifest = repository.latest()
    access = AccessCells(DECLARATIONS)
    repository.verify(manifest, observers=[access.add])
    plan = wait(plan_access(repository, manifest, target, Choices(**choices), access.found))
    wait(restore_with_plan(repository, manifest, target, plan, audit=cloud.audit, actor="root"))
    return plan.consequences
