"""The salvage reader, against a dictionary of what was written, with each kind of damage in each file."""

from __future__ import annotations

import random
from contextlib import closing

from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.errors import ConfigurationError
from penncloud.store.lsm.keys import pack, row_interval
from penncloud.store.lsm.salvage import Salvage
from penncloud.store.lsm.store import LOG, MANIFEST, TABLES, VALUES
from penncloud.store.lsm.table import FOOTER_BYTES
from tests.harness.memory_disk import Decay, MemoryDisk
from tests.store.lsm.machine import Machine
from tests.store.lsm.stopped import after_start, paths_in, stopped_server


class SalvageTests(SynchronousTestCase):
    def check(self, disk: MemoryDisk, written: dict[bytes, bytes], what: object = "") -> set[bytes]:
        """Check that each cell is right or reported. Return the keys of those that are not right."""
        with closing(Salvage(disk)) as salvage:
            cells = list(salvage.cells())
            found = {pack(cell.row, cell.col): cell for cell in cells}
            wrong = set()
            for key in {*found, *written}:
                cell = found.get(key)
                if cell is not None and key in written and cell.value == written[key]:
                    continue
                wrong.add(key)
                if cell is None or not cell.damage:
                    self.assertTrue(salvage.losses(key, key + b"\0"), (what, key))
                    self.assertFalse(cell and cell.is_certain, (what, cell))
            return wrong

    def test_intact_directory(self) -> None:
        disk, written = stopped_server(0)
        before = len(disk.trace)
        self.assertEqual(self.check(disk, written), set())
        with closing(Salvage(disk)) as salvage:
            salvage.check()
            self.assertEqual(salvage.losses(), [])
            cells = list(salvage.cells(*row_interval(b"row3", b"", b"")))
            self.assertEqual(cells, [x for x in salvage.cells() if x.row == b"row3"])
            self.assertEqual(salvage.get(b"row3", cells[1].col), cells[1])
            self.assertIsNone(salvage.get(b"row3", b"col"))
        self.assertEqual({what.split()[0] for what in disk.trace[before:]}, {"read"})

    def test_every_difference_is_reported(self) -> None:
        for seed in (0, 1):
            intact, written = stopped_server(seed)
            rng = random.Random(seed)
            paths = [MANIFEST, *(x for d in (LOG, TABLES, VALUES) for x in paths_in(intact, d))]
            for path in paths:
                for how in Decay:
                    disk, offset = intact.crash(), rng.randrange(intact.written_bytes(path))
                    disk.damage(path, how, offset)
                    wrong = self.check(disk, written, (seed, path, how, offset))
                    # A server that starts, and then shortens its log, loses nothing more.
                    self.assertEqual(self.check(after_start(disk), written), wrong, (path, how))

    def test_a_damaged_block_costs_only_its_cells(self) -> None:
        for seed in (0, 1):
            disk, written = stopped_server(seed)
            disk.damage(paths_in(disk, TABLES, ".table")[-1], Decay.FLIP, 100)
            self.assertIn(len(self.check(disk, written)), range(1, 10))

    def test_index_and_footer_are_not_needed(self) -> None:
        """That holds for a flat index, and for a tree."""
        for seed, rows in (0, 12), (1, 12), (2, 60), (3, 60):
            intact, written = stopped_server(seed, rows)
            path = max(paths_in(intact, TABLES, ".table"), key=intact.size_bytes)
            size = intact.size_bytes(path)
            for how, from_end in (
                (Decay.FLIP, 58),
                (Decay.TRUNCATE, 90),
                (Decay.FLIP, 3 * FOOTER_BYTES),
            ):
                disk = intact.crash()
                disk.damage(path, how, size - from_end)
                self.assertEqual(self.check(disk, written), set())
                with closing(Salvage(disk)) as salvage:
                    salvage.check()
                    self.assertEqual(salvage.losses(), [])

    def test_entries_after_damage_in_the_log_are_read(self) -> None:
        disk, written = stopped_server(0)
        path = paths_in(disk, LOG, ".log")[-1]
        disk.damage(path, Decay.FLIP, disk.written_bytes(path) - 600)
        self.assertLessEqual(len(self.check(disk, written)), 1)
        with closing(Salvage(disk)) as salvage:
            [loss] = salvage.losses()
            self.assertEqual((loss.kind, loss.until), ("log", loss.after + 1))

    def test_without_the_manifest_all_files_are_merged(self) -> None:
        disk, written = stopped_server(0)
        disk.damage(MANIFEST, Decay.REMOVE, 0)
        disk.damage(f"{MANIFEST}.copy", Decay.FLIP, 30)
        self.assertEqual(self.check(disk, written), set())

    def test_other_directories_are_refused(self) -> None:
        self.assertRaises(ConfigurationError, Salvage, Machine().disk)
