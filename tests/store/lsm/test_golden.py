"""Tests of compatibility: all format versions can be read, and the current one does not change."""

from __future__ import annotations

import json
from pathlib import Path

from twisted.trial.unittest import SynchronousTestCase

from penncloud.store.lsm import tool
from penncloud.store.lsm.store import LOG, TABLES, VALUES
from tests.store.lsm.golden.make import contents, golden_machine
from tests.store.lsm.machine import Machine

_GOLDEN = Path(__file__).parent / "golden"
_CURRENT = "v2-closed"


def _loaded(version: str) -> Machine:
    machine = Machine()
    machine.disk.makedirs(LOG)
    machine.disk.makedirs(TABLES)
    for directory in ("", "lsm"):
        machine.run(machine.disk.sync_dir(directory))
    if (_GOLDEN / version / VALUES).exists():
        machine.disk.makedirs(VALUES)
        machine.run(machine.disk.sync_dir("lsm"))
    for path in sorted((_GOLDEN / version / "lsm").rglob("*")):
        if path.is_file():
            name = path.relative_to(_GOLDEN / version).as_posix()
            machine.run(machine.disk.replace(name, path.read_bytes()))
    return machine


class GoldenTests(SynchronousTestCase):
    def test_every_version_is_read(self) -> None:
        """All cells of each version are read, and `verify` finds no problems."""
        versions = [path.name for path in _GOLDEN.iterdir() if (path / "cells.json").exists()]
        self.assertIn(_CURRENT, versions)
        for version in versions:
            machine = _loaded(version)
            self.assertEqual(tool.verify(machine.disk).problems, [])
            expected = json.loads((_GOLDEN / version / "cells.json").read_text())
            self.assertEqual(contents(machine), expected)

    def test_recovered_state(self) -> None:
        """Versions, meta files and log entries are recovered."""
        found = _loaded(_CURRENT).open()
        self.assertEqual(sorted(found), [2, 3])
        for recovery in found.values():
            self.assertEqual((recovery.version, recovery.meta), (2, b"the owner's blob"))
            self.assertEqual([entry.version for entry in recovery.tail], [3])

    def test_format_is_unchanged(self) -> None:
        """The same operations write the same bytes. If this fails, the format needs a new version."""
        machine = golden_machine()
        golden = _GOLDEN / _CURRENT
        paths = [f"{d}/{name}" for d in (LOG, VALUES) for name in machine.disk.listdir(d)]
        # The other tables are compressed, which depends on the version of zstd.
        paths += [f"{TABLES}/00000001.table", f"{TABLES}/00000003.meta"]
        for path in paths:
            self.assertEqual(machine.disk.read(path), (golden / path).read_bytes(), path)
