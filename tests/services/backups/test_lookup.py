"""Single cells and key ranges are found in a target without reading the rest."""

import random
from types import SimpleNamespace

import google_crc32c

from penncloud.services.backups.storage.lookup import find_values, newest_first
from penncloud.services.backups.storage.repository import Repository
from penncloud.store.lsm import keys
from tests.cli.backups.release_backups import backup_of
from tests.services.backups.case import KEY, BackupTestCase, MeteredDirectory


def wanted(row, col, value):
    return SimpleNamespace(row=row, col=col, size=len(value), crc32c=google_crc32c.value(value))


class LookupTests(BackupTestCase):
    def found(self, *cells, repository=None):
        found = find_values(repository or self.repository, cells)
        return [(manifest.name, value) for _, manifest, value in found]

    def test_the_newest_backup_with_the_same_checksum_is_used(self):
        old, new = b"o" * 9000, b"n" * 9000
        self.put(b"row", b"col", old)
        self.save()
        second = self.save()
        self.put(b"row", b"col", new)
        third = self.save()
        self.assertEqual(self.found(wanted(b"row", b"col", new)), [(third.name, new)])
        self.assertEqual(self.found(wanted(b"row", b"col", old)), [(second.name, old)])
        self.assertEqual(self.found(wanted(b"row", b"col", b"x" * 9000)), [])

    def test_damaged_backups_are_passed_over(self):
        value = random.Random(1).randbytes(9000)
        self.put(b"row", b"col", value)
        first, second, third = (self.save(is_full=True) for _ in range(3))
        (self.directory / "packs" / f"{second.packs[0]}.pack").write_bytes(b"x" * 20_000)
        (self.directory / "backups" / third.name / "manifest.json").write_bytes(b"{")
        repository = Repository(self.directory, self.key)
        found = self.found(wanted(b"row", b"col", value), repository=repository)
        self.assertEqual(found, [(first.name, value)])

    def test_ranges_have_the_cells_of_the_table(self):
        self.fill()
        self.save()
        self.run_now(self.table.delete(b"row1", b"col1"))
        self.put(b"row2", b"new", b"value")
        self.save()
        backup = next(newest_first(self.repository))
        cells = sorted((keys.pack(*name), v) for name, v in self.contents(self.table).items())
        bounds = [b"", keys.ABOVE_ALL, *(key for key, _ in cells[::7])]
        for low in bounds:
            for high in bounds:
                self.assertEqual(
                    [(keys.pack(c.row, c.col), backup.value(c)) for c in backup.between(low, high)],
                    [item for item in cells if low <= item[0] < high],
                )

    def test_one_cell_costs_a_small_part_of_the_backup(self):
        chance = random.Random(1)
        for number in range(3000):
            self.put(b"row%d" % number, b"col", value := chance.randbytes(3000))
        self.save()
        files = MeteredDirectory(self.directory)
        cell = wanted(b"row2999", b"col", value)
        self.assertEqual(len(self.found(cell, repository=Repository(files, self.key))), 1)
        self.assertLess(files.read_bytes, 600_000)


class EncryptedLookupTests(LookupTests):
    key = KEY


class OldBackupTests(BackupTestCase):
    def test_a_backup_without_an_index_is_searched(self):
        repository = Repository(backup_of(self, "0.3"))
        backup = next(newest_first(repository))
        cells = list(repository.all_cells(backup.manifest.name, backup.manifest.tablets))
        cells.sort(key=lambda cell: keys.pack(cell.row, cell.col))
        self.assertEqual(list(backup.between(b"", keys.ABOVE_ALL)), cells)
        self.assertEqual(backup.get(cells[5].row, cells[5].col), cells[5])
