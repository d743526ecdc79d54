"""Tests of the offline inspection of a storage server's directory."""

from __future__ import annotations

from typing import Any

import msgspec
from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.errors import ConfigurationError
from penncloud.store.lsm import tool
from penncloud.store.lsm.block import encode_cell
from penncloud.store.lsm.errors import TabletDamaged
from penncloud.store.lsm.keys import HASH_SPACE, pack
from penncloud.store.lsm.manifest import TableRef, decode_manifest, encode_manifest
from penncloud.store.lsm.memtable import Slot, StoredCell
from penncloud.store.lsm.options import EngineOptions
from penncloud.store.lsm.store import LOG, MANIFEST, TABLES, VALUES, table_path
from penncloud.store.lsm.table_writer import TableWriter
from tests.store.lsm.machine import Machine, delete, put


class ToolTests(SynchronousTestCase):
    """A directory with a flushed tablet, entries in the log, and an empty tablet."""

    def setUp(self) -> None:
        self.machine = machine = Machine()
        machine.open()
        for tablet in (1, 2):
            machine.run(machine.engine.create_tablet(tablet, 0, HASH_SPACE))
        machine.engine.set_meta(1, lambda: b"blob")
        machine.write(1, 1, *(put("row", str(n), "x" * 100) for n in range(20)))
        machine.run(machine.engine.checkpoint(1))
        machine.write(1, 2, delete("row", "3"), put("row", "new", "y"))
        self.expected = machine.cells(1)
        machine.run(machine.engine.close())
        machine.settle()
        self.disk = machine.disk

    def test_inspect(self) -> None:
        """`inspect` returns tablets with checkpoints, tables and log entries, and lists unused files."""
        found = tool.inspect(self.disk)
        one, two = found.tablets
        self.assertEqual((one.tablet, one.checkpoint_no, one.version, one.tail), (1, 1, 1, 1))
        self.assertEqual([ref.cells for ref in one.tables], [20])
        self.assertGreater(one.meta_bytes, 4)
        self.assertEqual((two.checkpoint_no, two.tables, two.damaged), (0, (), ""))
        self.assertEqual(found.unused_files, ())
        self.machine.run(self.disk.replace(f"{TABLES}/00000099.table", b"unused"))
        self.assertEqual(tool.inspect(self.disk).unused_files, (f"{TABLES}/00000099.table",))

    def test_dump(self) -> None:
        """`dump` includes changes that are only in the log."""
        cells = {(c.row, c.col): (c.version, c.value) for _tablet, c in tool.dump(self.disk)}
        self.assertEqual(cells, self.expected)
        self.assertEqual(list(tool.dump(self.disk, 2)), [])
        with self.assertRaises(ConfigurationError):
            list(tool.dump(self.disk, 3))

    def test_verify(self) -> None:
        """`verify` finds no problems in an intact directory."""
        report = tool.verify(self.disk)
        self.assertEqual((report.problems, report.tables, report.cells), ([], 1, 20))
        self.assertGreater(report.records, 0)

    def test_verify_names_corrupt_files(self) -> None:
        """`verify` names the corrupt file, whichever it is."""
        paths = [MANIFEST, f"{LOG}/ends", f"{LOG}/00000001.log"]
        paths += [f"{TABLES}/{name}" for name in self.disk.listdir(TABLES)]
        self.assertEqual(len(paths), 5)
        for path in paths:
            self.disk.flip_bit(path, 20 * 8)
            report = tool.verify(self.disk)
            self.assertEqual(len([p for p in report.problems if path in p]) > 0, True, path)
            self.disk.flip_bit(path, 20 * 8)
        self.assertEqual(tool.verify(self.disk).problems, [])

    def test_verify_reads_values_to_which_only_the_log_refers(self) -> None:
        """That includes a replaced value, which other replicas may still need."""
        machine = Machine()
        machine.open()
        machine.run(machine.engine.create_tablet(1, 0, HASH_SPACE))
        for version in (1, 2):
            machine.write(1, version, put("row", "c", "x" * machine.options.large_value_bytes))
        disk = machine.disk
        self.assertEqual(tool.verify(disk).problems, [])
        paths = [f"{VALUES}/{name}" for name in disk.listdir(VALUES)]
        for path, bit in (paths[0], 0), (paths[-1], disk.size_bytes(paths[-1]) * 8 - 1):
            disk.flip_bit(path, bit)
            [problem] = tool.verify(disk).problems
            self.assertIn(path, problem)
            disk.flip_bit(path, bit)
        disk.remove(paths[0])
        [problem] = tool.verify(disk).problems
        self.assertIn("missing", problem)

    def test_value_files_are_closed(self) -> None:
        """`verify` and `dump` do not need more descriptors if there are more tables."""
        machine = Machine()
        machine.open()
        machine.run(machine.engine.create_tablet(1, 0, HASH_SPACE))
        for version in (1, 2, 3):
            machine.write(
                1, version, put("row", str(version), "x" * machine.options.large_value_bytes)
            )
            machine.run(machine.engine.checkpoint(1))
        open_files = machine.disk.open_files
        open_files.clear()
        self.assertEqual(tool.verify(machine.disk).problems, [])
        self.assertEqual(len(list(tool.dump(machine.disk))), 3)
        self.assertEqual(
            [path for path, count in open_files.items() if count and path.startswith(VALUES)], []
        )

    def _table(self, cells: dict[bytes, Slot], **wrong: Any) -> None:
        """Replace the only table. `wrong` is added to attributes of the writer, to falsify properties."""
        manifest = decode_manifest(self.disk.read(MANIFEST), MANIFEST)
        state = manifest.tablets[1]
        parts: list[bytes] = []
        writer = TableWriter(parts.extend, 5, EngineOptions(block_bytes=200))
        writer.add([(key, encode_cell(key, slot)) for key, slot in cells.items()])
        for name, difference in wrong.items():
            setattr(writer, name, getattr(writer, name) + difference)
        writer.finish()
        content = b"".join(parts)
        path = table_path(state.tables[0].file)
        self.machine.run(self.disk.replace(path, content))
        ref = TableRef(state.tables[0].file, len(content), writer._cells)
        changed = manifest.with_tablet(1, msgspec.structs.replace(state, tables=(ref,)))
        self.machine.run(self.disk.replace(MANIFEST, encode_manifest(changed)))

    def test_verify_checks_invariants(self) -> None:
        """`verify` finds invalid content with valid checksums."""
        cells: dict[bytes, Slot] = {
            key: StoredCell(1, b"x" * 50)
            for key in sorted(pack(b"r%d" % n, b"c") for n in range(9))
        }
        self._table(cells)
        self.assertEqual(tool.verify(self.disk).problems, [])
        first, last = min(cells), max(cells)
        below, above = b"\0" + first[1:], b"\xff" + last[1:]
        late: dict[bytes, Slot] = {**cells, last: StoredCell(7, b"newer than the checkpoint")}
        cases: list[tuple[str, dict[bytes, Slot], dict[str, Any]]] = [
            ("tombstones", cells, {"_tombstones": 1}),
            ("number of cells", cells, {"_cells": 1}),
            ("size of the data", cells, {"_data_bytes": 1}),
            ("first or last key", cells, {"_last_key": b"x"}),
            ("version 7", late, {}),
            ("invalid key", {b"invalid": StoredCell(1, b"")}, {}),
            ("invalid key", {below: StoredCell(1, b""), **cells}, {}),
            ("invalid key", {**cells, above: StoredCell(1, b"")}, {}),
        ]
        for expected, changed, wrong in cases:
            self._table(changed, **wrong)
            problems = tool.verify(self.disk).problems
            self.assertEqual(len(problems), 1, (expected, problems))
            self.assertIn(expected, problems[0])
            self.assertIn(".table", problems[0])

    def test_verify_checks_the_manifest(self) -> None:
        """`verify` finds invalid values in the manifest."""
        manifest = decode_manifest(self.disk.read(MANIFEST), MANIFEST)
        state = manifest.tablets[1]
        replace = msgspec.structs.replace
        for expected, changed in (
            ("next_file", replace(manifest, next_file=1)),
            ("invalid range", manifest.with_tablet(1, replace(state, lo=5, hi=5))),
            ("invalid range", manifest.with_tablet(1, replace(state, hi=HASH_SPACE + 1))),
            ("duplicate table", manifest.with_tablet(1, replace(state, tables=state.tables * 2))),
        ):
            self.machine.run(self.disk.replace(MANIFEST, encode_manifest(changed)))
            problems = tool.verify(self.disk).problems
            self.assertEqual(len(problems), 1, (expected, problems))
            self.assertIn(expected, problems[0])

    def test_missing_files(self) -> None:
        """`verify` reports missing files. Without a manifest, all commands fail."""
        for name in self.disk.listdir(TABLES):
            self.disk.remove(f"{TABLES}/{name}")
        report = tool.verify(self.disk)
        self.assertEqual(len(report.problems), 2)
        with self.assertRaises(TabletDamaged):
            list(tool.dump(self.disk, 1))
        self.disk.remove(MANIFEST)
        with self.assertRaises(ConfigurationError):
            tool.verify(self.disk)

    def test_changes_nothing(self) -> None:
        """No command writes to the disk."""
        before = len(self.disk.trace)
        tool.inspect(self.disk)
        tool.verify(self.disk)
        list(tool.dump(self.disk))
        self.assertEqual({what.split()[0] for what in self.disk.trace[before:]}, {"read"})
