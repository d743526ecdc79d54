"""How a restore uses the bulk operations of a store, and when it must not."""

from __future__ import annotations

from attrs import evolve
from msgspec.structs import replace

from penncloud.services.backups.storage.restore import VerificationFailed, restore_backup
from penncloud.store.client.loader import Loader
from penncloud.store.placement.tablets import HASH_SPACE, Tablet, TabletMap
from tests.harness.memory_table import MemoryTable
from tests.services.backups.case import BackupTestCase
from tests.tiers import second_tier


class _Store(Loader):
    """Records splits, and leaves the cells and the versions to mutations."""

    def __init__(self) -> None:
        self.tablets = [Tablet(1, 0, HASH_SPACE, 1, "s", ("s",))]
        self.versions: list[int] = []

    async def tablet_map(self) -> TabletMap:
        return TabletMap(1, sorted(self.tablets, key=lambda tablet: tablet.lo))

    async def split(self, tablet: Tablet, at: int, min_version: int) -> bool:
        self.versions.append(min_version)
        self.tablets.remove(tablet)
        for side, (lo, hi) in enumerate([(tablet.lo, at), (at, tablet.hi)]):
            self.tablets.append(Tablet(2 * tablet.id + side, lo, hi, 1, "s", ("s",)))
        return True


class _Losing(Loader):
    async def load(self, changes):
        return changes[1:]


class BulkRestoreTests(BackupTestCase):
    def setUp(self) -> None:
        super().setUp()
        self.fill()
        self.manifest = self.save()
        self.new = MemoryTable()

    def restore(self, **options) -> None:
        target = evolve(self.target(self.new), **options)
        self.run_now(restore_backup(self.repository, self.manifest, target, replace=True))

    def restore_large(self) -> _Store:
        tablets = [replace(each, cell_bytes=10**8) for each in self.manifest.tablets]
        self.manifest = replace(self.manifest, tablets=tablets)
        store = _Store()
        self.restore(loader=store, tablet_map=store.tablet_map)
        self.assertEqual(self.contents(self.new), self.contents(self.table))
        return store

    def test_tablets_are_split_like_the_saved_ones_and_get_their_version(self) -> None:
        store = self.restore_large()
        saved = self.manifest.tablets
        self.assertEqual(sorted(each.lo for each in store.tablets), [each.lo for each in saved])
        self.assertEqual(store.versions, [saved[0].version] * 2)

    def test_values_in_packs_count_for_the_splits(self) -> None:
        self.manifest = replace(self.manifest, bytes=10**9)
        store = _Store()
        self.restore(loader=store, tablet_map=store.tablet_map)
        self.assertEqual(len(store.tablets), len(self.manifest.tablets))

    def test_small_cloud_keeps_its_single_tablet(self) -> None:
        store = _Store()
        self.restore(loader=store, tablet_map=store.tablet_map)
        self.assertEqual(len(store.tablets), 1)

    @second_tier
    def test_splits_end_even_if_they_do_not_set_the_version(self) -> None:
        tablets = [replace(each, version=10_500) for each in self.manifest.tablets]
        self.manifest = replace(self.manifest, tablets=tablets)
        store = _Store()
        self.restore(loader=store, tablet_map=store.tablet_map)
        self.assertEqual(store.versions, [10_500])
        self.assertGreater(self.run_now(self.new.put(b"row0", b"new", b"")), 10_500)

    def test_cell_that_a_load_loses_is_noticed(self) -> None:
        target = evolve(self.target(self.new), loader=_Losing())
        restoring = restore_backup(self.repository, self.manifest, target, replace=True)
        self.failureResultOf(restoring, VerificationFailed)
