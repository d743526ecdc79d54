from __future__ import annotations

import os
import random
from pathlib import Path

import msgspec
from attrs import evolve
from twisted.internet.defer import Deferred

from penncloud.platform.errors import ConfigurationError, DirectoryLocked
from penncloud.rpc.registration import DATA_VERSION
from penncloud.services.backups.storage.create import create_backup, get_cluster_id
from penncloud.services.backups.storage.files import BackupDamaged
from penncloud.services.backups.storage.layers import (
    MAX_LAYERS,
    MAX_OUTDATED,
    SavedCell,
    encode_frame,
)
from penncloud.services.backups.storage.repository import (
    MIN_PACKED_BYTES,
    Manifest,
    NoSuchBackup,
    Repository,
    SavedTablet,
)
from penncloud.services.backups.storage.restore import (
    NotEmpty,
    VerificationFailed,
    minimum_version,
    restore_backup,
    unused_row,
)
from penncloud.services.base.migrations import DataTooNew, DataVersion, Migrations
from penncloud.services.cloud import DECLARATIONS
from penncloud.services.mail.mailbox.folders import Folder
from penncloud.store.client.snapshot import SnapshotLost
from penncloud.store.client.table_directory import ROW as SERVERS
from penncloud.store.placement.tablets import HASH_SPACE, Tablet, row_hash
from tests.harness.memory_table import MemoryTable
from tests.services.backups.case import BackupTestCase, MemorySnapshot


class CreateTests(BackupTestCase):
    def test_other_users_cannot_read_backups(self) -> None:
        self.addCleanup(os.umask, os.umask(0o022))
        self.save()
        for name in ("backups", "layers", "packs"):
            self.assertEqual((self.directory / name).stat().st_mode & 0o777, 0o700)

    def test_second_backup_reads_only_new_values(self) -> None:
        """Each backup is complete."""
        self.fill()
        first = self.save()
        self.put(b"row0", b"new", b"n" * 50_000)
        snapshot = MemorySnapshot(self.table, 2)
        second = self.save(snapshot)
        self.assertEqual(snapshot.values_read, 1)
        self.assertEqual((first.cells, second.cells), (40, 41))
        self.assertEqual(len(second.packs), 2)
        for manifest in (first, second):
            self.assertEqual(self.repository.verify(manifest).cells, manifest.cells)

    def test_unchanged_tablets_are_not_read(self) -> None:
        """Unchanged tablets are reused, and outlive the previous backup."""
        self.fill()
        before = MemorySnapshot(self.table, 3)
        first = self.save(before)
        row = next(
            b"new%d" % n for n in range(99) if row_hash(b"new%d" % n) >= before.tablets[2].lo
        )
        self.put(row, b"c", b"n" * MIN_PACKED_BYTES)
        snapshot = MemorySnapshot(self.table, 3)
        snapshot.tablets[:2] = before.tablets[:2]
        snapshot.lost = {1, 2}
        second = self.save(snapshot)
        self.assertEqual(second.cells, first.cells + 1)
        self.assertEqual(self.repository.verify(second).hex(), second.digest)
        # Versions of different epochs cannot be compared.
        epochs = [evolve(tablet, epoch=2) for tablet in snapshot.tablets]
        snapshot.tablets = epochs
        work = create_backup(
            snapshot,
            self.repository,
            self.environment,
            "c1",
            self.messages.append,
            features=DECLARATIONS,
        )
        self.now += 60
        self.failureResultOf(Deferred.fromCoroutine(work), SnapshotLost)
        self.repository.remove(first.name)
        target = MemoryTable()
        self.run_now(restore_backup(self.repository, second, self.target(target), replace=False))
        self.assertEqual(self.contents(target), self.contents(self.table))

    def test_backup_of_another_cluster_reads_everything(self) -> None:
        self.fill()
        self.save(cluster="c1")
        snapshot = MemorySnapshot(self.table, 3)
        self.save(snapshot, cluster="c2")
        self.assertEqual(snapshot.values_read, 16)

    def test_value_overwritten_with_the_same_size_is_read(self) -> None:
        self.put(b"r", b"c", b"a" * MIN_PACKED_BYTES)
        self.save()
        self.put(b"r", b"c", b"b" * MIN_PACKED_BYTES)
        snapshot = MemorySnapshot(self.table, 1)
        self.save(snapshot)
        self.assertEqual(snapshot.values_read, 1)

    def test_remove_keeps_the_packs_of_other_backups(self) -> None:
        self.fill()
        first = self.save()
        self.run_now(self.table.delete(b"row3", b"col3"))
        second = self.save()
        self.repository.remove(first.name)
        self.assertEqual(self.repository.names(), [second.name])
        self.repository.verify(second)
        self.repository.remove(second.name)
        self.assertEqual(list(self.directory.glob("*/*")), [])
        with self.assertRaises(NoSuchBackup):
            self.repository.latest()

    def test_failed_backup_leaves_nothing(self) -> None:
        self.fill()
        snapshot = MemorySnapshot(self.table, 3)
        snapshot.lost = {3}
        work = create_backup(
            snapshot,
            self.repository,
            self.environment,
            "c1",
            self.messages.append,
            features=DECLARATIONS,
        )
        self.failureResultOf(Deferred.fromCoroutine(work), SnapshotLost)
        self.assertEqual(self.repository.names(), [])
        self.assertEqual(list(self.directory.glob("*/*")), [])

    def test_incomplete_backup_is_removed(self) -> None:
        self.fill()
        kept = self.save()
        incomplete = self.repository.create("20990101T000000Z")
        empty = self.repository.indexed([]).stack(SavedTablet(1, 0, HASH_SPACE, 1, 1))
        writer = incomplete.start_layer(1, empty, 0)
        writer.add([(b"key", SavedCell(b"r", b"c", 1, 0))])
        layer = writer.finish().layers[0].name
        incomplete.pack(b"v" * MIN_PACKED_BYTES)
        self.assertEqual(self.repository.names(), [kept.name])
        self.repository.remove_incomplete()
        self.assertEqual(len(list((self.directory / "packs").iterdir())), 1)
        self.assertEqual(list(self.directory.glob(f"layers/{layer}*")), [])

    def test_cluster_id_is_stable_and_not_part_of_backups(self) -> None:
        name = self.run_now(get_cluster_id(self.table, self.environment))
        self.assertEqual(self.run_now(get_cluster_id(self.table, self.environment)), name)
        self.assertEqual(self.save().cells, 0)


class ChangeTests(BackupTestCase):
    """Later backups store only the cells that have changed."""

    def setUp(self) -> None:
        super().setUp()
        self.patch(os, "fsync", lambda _: None)

    def write(self, numbers) -> None:
        for number in numbers:
            value = self.environment.entropy(200)
            self.put(b"row%d" % (number % 20), b"%d" % number, value)

    def saved(self, manifest: Manifest) -> dict[tuple[bytes, bytes], bytes]:
        self.repository.verify(manifest)
        cells = self.repository.all_cells(manifest.name, manifest.tablets)
        return {(cell.row, cell.col): self.repository.value(cell) for cell in cells}

    def save_one_tablet(self) -> Manifest:
        return self.save(MemorySnapshot(self.table, 1))

    def keep_only(self, kept: Manifest) -> list[int]:
        """Remove the other backups, and return the sizes of the layers."""
        for name in set(self.repository.names()) - {kept.name}:
            self.repository.remove(name)
        self.assertEqual(self.saved(kept), self.contents(self.table))
        return [path.stat().st_size for path in self.directory.glob("layers/*")]

    def test_size_depends_only_on_the_changes(self) -> None:
        for count in (200, 2000):
            self.write(range(count))
            self.save()
            self.write(range(10))
            self.run_now(self.table.delete(b"row0", b"20"))
            second = self.save()
            self.assertLess(second.new_bytes, 2800)
            self.assertEqual(self.saved(second), self.contents(self.table))

    def test_new_epoch_or_split_needs_no_space(self) -> None:
        self.write(range(100))
        self.save_one_tablet()
        for count in (1, 2):
            snapshot = MemorySnapshot(self.table, count)
            snapshot.tablets = [evolve(t, id=t.id + 5 * count, epoch=2) for t in snapshot.tablets]
            later = self.save(snapshot)
            self.assertEqual((later.new_bytes, later.cells), (0, 100))
        self.keep_only(later)

    def test_other_value_with_the_same_version_is_stored(self) -> None:
        """That happens if a PostgreSQL database has been restored."""
        self.put(b"r", b"c", b"one")
        self.save_one_tablet()
        self.table = MemoryTable()
        self.put(b"r", b"c", b"two")
        snapshot = MemorySnapshot(self.table, 1)
        snapshot.tablets = [evolve(snapshot.tablets[0], epoch=2)]
        self.assertEqual(self.saved(self.save(snapshot)), {(b"r", b"c"): b"two"})

    def test_each_backup_keeps_its_contents_while_others_are_removed(self) -> None:
        chance, expected = random.Random(5), {}
        for step in range(15):
            self.write(chance.sample(range(40), 6))
            for number in chance.sample(range(40), 6):
                self.run_now(self.table.delete(b"row%d" % (number % 20), b"%d" % number))
            made = self.save(MemorySnapshot(self.table, 2 ** (step // 5)))
            expected[made.name] = self.contents(self.table)
            if step % 2:
                removed = chance.choice(sorted(expected))
                self.repository.remove(removed)
                del expected[removed]
        for name, contents in expected.items():
            self.assertEqual(self.saved(self.repository.manifest(name)), contents)

    def test_small_layers_are_merged_without_the_large_one(self) -> None:
        self.write(range(100))
        first = self.save_one_tablet()
        for number in range(MAX_LAYERS):
            self.write([100 + number])
            latest = self.save_one_tablet()
            self.assertLess(latest.new_bytes, first.new_bytes / 2)
        self.assertEqual(len(self.keep_only(latest)), 2)

    def test_space_of_overwritten_cells_is_freed(self) -> None:
        for _ in range(10):
            self.write(range(20))
            latest = self.save_one_tablet()
        self.assertLessEqual(len(self.keep_only(latest)), MAX_OUTDATED + 2)

    def test_layers_below_a_damaged_one_are_kept(self) -> None:
        self.write(range(20))
        first = self.save_one_tablet()
        self.write([20])
        second = self.save_one_tablet()
        [path] = self.directory.glob(f"layers/{second.name}*")
        whole = path.read_bytes()
        path.write_bytes(b"")
        self.repository.remove(first.name)
        path.write_bytes(whole)
        self.assertEqual(self.saved(second), self.contents(self.table))

    def test_releases_without_layers_cannot_decode_the_manifest(self) -> None:
        """They would delete the data before they miss the cells."""
        self.fill()
        path = self.directory / "backups" / self.save_one_tablet().name / "manifest.json"
        self.assertRaises(
            msgspec.ValidationError, msgspec.json.decode, path.read_bytes(), type=Manifest
        )

    def test_backup_after_one_without_layers(self) -> None:
        """Up to version 0.3, each backup had a file with all cells of each tablet."""
        self.fill()
        old = self.save_one_tablet()
        directory = self.directory / "backups" / old.name
        cells = list(self.repository.all_cells(old.name, old.tablets))
        (directory / "1.cells").write_bytes(encode_frame(cells))
        fields = msgspec.to_builtins(old)
        del fields["tablets"][0]["layer"]
        (directory / "manifest.json").write_bytes(msgspec.json.encode(fields))
        self.repository.remove_incomplete()
        self.assertEqual(self.saved(self.repository.latest()), self.contents(self.table))
        snapshot = MemorySnapshot(self.table, 1)
        self.keep_only(self.save(snapshot))
        self.assertEqual(snapshot.values_read, 0)


class RepositoryTests(BackupTestCase):
    def test_directory_with_other_files_is_refused(self) -> None:
        other = Path(self.mktemp())
        other.mkdir()
        (other / "thesis.tex").write_text("important")
        with self.assertRaises(ConfigurationError):
            Repository(other).open_to_write()
        self.assertEqual([path.name for path in other.iterdir()], ["thesis.tex"])

    def test_new_file_system_is_accepted(self) -> None:
        disk = Path(self.mktemp())
        (disk / "lost+found").mkdir(parents=True)
        repository = Repository(disk)
        repository.open_to_write()
        self.addCleanup(repository.close)
        self.assertEqual(repository.names(), [])

    def test_second_writer_is_refused(self) -> None:
        with self.assertRaises(DirectoryLocked):
            Repository(self.directory).open_to_write()

    def test_invalid_names_are_refused(self) -> None:
        for name in ("..", "../x", "", "none"):
            with self.assertRaises(NoSuchBackup):
                self.repository.manifest(name)

    def test_verify_finds_every_damage(self) -> None:
        """Verification finds changed bytes, truncated files and missing files."""
        self.fill()
        made = self.save()
        root = self.directory
        files = [*root.glob("packs/*"), *root.glob("layers/*")]
        self.assertGreater(len(files), 2)
        for path in files:
            whole = path.read_bytes()
            for place in (0, 5, len(whole) // 2, len(whole) - 1):
                bent = bytearray(whole)
                bent[place] ^= 0x10
                path.write_bytes(bytes(bent))
                with self.assertRaises(BackupDamaged) as caught:
                    self.repository.verify(made)
                self.assertIn(str(root), str(caught.exception))
            path.write_bytes(whole[:-1])
            with self.assertRaises(BackupDamaged):
                self.repository.verify(made)
            path.unlink()
            with self.assertRaises(BackupDamaged):
                self.repository.verify(made)
            path.write_bytes(whole)
        self.repository.verify(made)


class RestoreTests(BackupTestCase):
    def restore(
        self, table: MemoryTable, manifest: Manifest, replace: bool = False
    ) -> Deferred[None]:
        work = restore_backup(self.repository, manifest, self.target(table), replace=replace)
        return Deferred.fromCoroutine(work)

    def test_mail_programs_read_all_messages_again(self) -> None:
        """After a restore, UIDs may belong to other messages than before."""
        created = int(self.now)
        folders = [Folder("inbox", "INBOX", created, "inbox")]
        self.put(b"mail/ann", b"folders", msgspec.json.encode(folders))
        manifest = self.save()
        table = MemoryTable()
        self.successResultOf(self.restore(table, manifest))
        (restored,) = msgspec.json.decode(
            self.contents(table)[b"mail/ann", b"folders"], type=list[Folder]
        )
        self.assertGreater(restored.created, created)

    def test_backup_of_a_later_release_is_refused_before_anything_is_deleted(self) -> None:
        self.run_now(Migrations(self.table).advance(DataVersion(begun=1000)))
        other = MemoryTable()
        self.put(b"row", b"col", b"kept", other)
        error = self.failureResultOf(self.restore(other, self.save(), replace=True), DataTooNew)
        self.assertIn("install the release that has made the backup", str(error.value))
        self.assertEqual(self.contents(other), {(b"row", b"col"): b"kept"})

    def test_restored_data_is_migrated_again(self) -> None:
        self.fill()
        without_version = self.save()
        self.run_now(Migrations(self.table).advance(DataVersion(*[DATA_VERSION] * 3)))
        expected = DataVersion(
            begun=DATA_VERSION
        )  # An older backup does not undo the finalization.
        for manifest in (self.save(), without_version):
            self.successResultOf(self.restore(self.table, manifest, replace=True))
            self.assertEqual(self.run_now(Migrations(self.table).version()), expected)

    def test_restore_into_a_cluster_with_other_tablets(self) -> None:
        self.fill()
        made = self.save()
        other = MemoryTable()
        self.successResultOf(self.restore(other, made))
        self.assertEqual(self.contents(other), self.contents(self.table))

    def test_servers_are_not_part_of_backups(self) -> None:
        """Load balancers continue to report their state during a restore."""
        self.run_now(self.table.put(SERVERS, b"server/lb-1", b"old"))
        made = self.save()
        self.assertEqual(made.cells, 0)
        other = MemoryTable()
        self.run_now(other.put(SERVERS, b"server/lb-2", b"new"))
        self.successResultOf(self.restore(other, made))
        self.assertEqual(self.contents(other), {(SERVERS, b"server/lb-2"): b"new"})

    def test_versions_after_a_restore_are_greater_than_before(self) -> None:
        for _ in range(500):
            self.put(b"busy", b"c", b"")
        made = self.save()
        other = MemoryTable()
        self.successResultOf(self.restore(other, made))
        for tablet in self.target(other).table.rows():  # type: ignore[attr-defined]
            version = self.run_now(other.put(tablet, b"after", b""))
            assert isinstance(version, int)
            self.assertGreater(version, 500)

    def test_existing_data_is_deleted_only_with_replace(self) -> None:
        self.fill()
        made = self.save()
        other = MemoryTable()
        self.put(b"precious", b"c", b"v", other)
        self.failureResultOf(self.restore(other, made), NotEmpty)
        self.assertEqual(self.contents(other), {(b"precious", b"c"): b"v"})
        self.successResultOf(self.restore(other, made, replace=True))
        self.assertEqual(self.contents(other), self.contents(self.table))

    def test_the_credentials_of_moves_do_not_outlast_a_restore(self) -> None:
        self.fill()
        cell = b"backup/cluster", b"move/system/1"
        self.put(*cell, b"secret")
        self.successResultOf(self.restore(self.table, self.save(), replace=True))
        self.assertIsNone(self.run_now(self.table.get(*cell)))

    def test_concurrent_write_fails_the_verification(self) -> None:
        self.fill()
        made = self.save()
        other = MemoryTable()

        class MeddledTable(MemoryTable):
            async def delete(self, *args: object, **more: object) -> bool:
                await other.put(b"row0", b"col0", b"meddled")
                return await MemoryTable.delete(self, *args, **more)  # type: ignore[arg-type]

        other = MeddledTable()
        self.failureResultOf(self.restore(other, made), VerificationFailed)

    def test_damaged_backup_cannot_be_restored(self) -> None:
        self.fill()
        made = self.save()
        (pack,) = (self.directory / "packs").iterdir()
        pack.write_bytes(b"\x00" * pack.stat().st_size)
        self.failureResultOf(self.restore(MemoryTable(), made), BackupDamaged)

    def test_minimum_version_of_a_tablet(self) -> None:
        self.fill()
        made = self.save(MemorySnapshot(self.table, 2))
        middle = HASH_SPACE // 2
        versions = {tablet.lo: tablet.version for tablet in made.tablets}
        low = Tablet(9, 0, middle, 1, "s", ("s",))
        self.assertEqual(minimum_version(made, low), versions[0])
        self.assertTrue(low.lo <= row_hash(unused_row(low)) < low.hi)
