from __future__ import annotations

import contextlib
import io
import json
import os
import random
import time

from prometheus_client import CollectorRegistry
from twisted.internet import reactor
from twisted.trial.unittest import TestCase

from penncloud.cli import _main
from penncloud.platform.disks.lockfile import DirectoryLock
from penncloud.platform.disks.real_disk import RealDisk
from penncloud.platform.environment import Environment
from penncloud.store.lsm.engine import Engine
from penncloud.store.lsm.keys import HASH_SPACE
from penncloud.store.lsm.options import EngineOptions
from penncloud.store.lsm.record import HEADER_BYTES
from penncloud.store.server.quarantine import Quarantine
from tests.store.lsm.machine import Machine, no_threads, put


class LsmCommandTests(TestCase):
    """The directory is written by a real storage engine."""

    async def setUp(self) -> None:  # type: ignore[override]
        self.path = self.mktemp()
        os.mkdir(self.path)
        disk = RealDisk(self.path, reactor)
        environment = Environment(reactor, time.time, random.Random(0), os.urandom, no_threads)
        engine = Engine(disk, environment, EngineOptions(segment_bytes=1000), CollectorRegistry())
        await engine.open()
        await engine.create_tablet(1, 0, HASH_SPACE)
        for version in (1, 2):
            entry = Machine().entry(1, version, put("row;", f"c{version}", "value"))
            await engine.append([entry])
            engine.commit(1, version)
            if version == 1:
                await engine.checkpoint(1)
        await engine.close()
        await disk.close()

    def _call(self, *arguments: str) -> tuple[int, str, str]:
        out, err = io.StringIO(), io.StringIO()
        with contextlib.redirect_stdout(out), contextlib.redirect_stderr(err):
            code = _main.run(["lsm", *arguments])
        return code, out.getvalue(), err.getvalue()

    def test_inspect(self) -> None:
        code, out, _err = self._call("inspect", self.path)
        self.assertEqual(code, 0)
        self.assertIn("00000000-100000000", out)
        self.assertIn("ok", out)
        (tablet,) = json.loads(self._call("inspect", self.path, "--json")[1])["tablets"]
        self.assertEqual((tablet["hi"], tablet["cells"], tablet["damaged"]), (HASH_SPACE, 1, None))

    def test_find_shows_the_places_that_a_read_tries(self):
        def results(col):
            lines = self._call("find", self.path, "row%3B", col)[1].splitlines()[1:]
            return [line.rpartition("  ")[2] for line in lines]

        self.assertEqual(results("c2"), ["found version 2", "not read, because it is older"])
        self.assertEqual(
            results("c1"), ["not found", "the Bloom filter says maybe; found version 1"]
        )
        self.assertEqual(results("c3"), ["not found", "skipped: outside its range of keys"])

    def test_verify(self) -> None:
        """The exit code is 1 if a file is damaged."""
        self.assertEqual(self._call("verify", self.path)[0], 0)
        name = os.path.join(self.path, "lsm", "tables", "00000001.table")
        with open(name, "r+b") as file:
            file.seek(20)
            file.write(b"\xff\xff")
        code, out, _err = self._call("verify", self.path)
        self.assertEqual(code, 1)
        self.assertIn("DAMAGED: lsm/tables/00000001.table", out)

    def test_dump(self) -> None:
        """Prints one JSON document per cell, with percent-encoded names."""
        code, out, _err = self._call("dump", self.path, "--values")
        self.assertEqual(code, 0)
        first = json.loads(out.splitlines()[0])
        self.assertEqual((first["row"], first["col"], first["value"]), ("row%3B", "c1", "dmFsdWU="))
        self.assertEqual(len(out.splitlines()), 2)

    def test_wrong_directory(self) -> None:
        """The directory must be that of a storage server that is not running."""
        code, _out, err = self._call("verify", os.path.dirname(self.path) or ".")
        self.assertEqual((code, err.count("\n")), (2, 1))
        lock = DirectoryLock(self.path)
        try:
            code, _out, err = self._call("verify", self.path)
        finally:
            lock.release()
        self.assertEqual((code, err.count("\n")), (2, 1))

    async def test_quarantine(self) -> None:
        """Quarantined entries can be listed and printed while the server is running."""
        disk = RealDisk(self.path, reactor)
        entry = Machine().entry(1, 7, put("row;", "c", "value"))
        await Quarantine(disk, lambda: 0.0, 10_000).keep(1, [entry], "diverged")
        await disk.close()
        lock = DirectoryLock(self.path)
        self.addCleanup(lock.release)
        code, out, _err = self._call("quarantine", self.path)
        self.assertEqual(code, 0)
        name = "00000001-00000001.entries"
        for shown in (name, "7-7", "1970-01-01 00:00:00", "diverged"):
            self.assertIn(shown, out)
        (listed,) = json.loads(self._call("quarantine", self.path, "--json")[1])["files"]
        self.assertEqual((listed["name"], listed["damaged"]), (name, None))
        self.assertEqual((listed["time"], listed["last_version"]), ("1970-01-01T00:00:00Z", 7))
        code, out, _err = self._call("quarantine", self.path, name, "--values")
        line = json.loads(out)
        self.assertEqual((line["version"], line["effects"][0]["value"]), (7, "dmFsdWU="))
        code, _out, err = self._call("quarantine", self.path, "other")
        self.assertEqual((code, "other" in err), (2, True))
        with open(os.path.join(self.path, "quarantine", name), "r+b") as file:
            file.seek(HEADER_BYTES + 3)
            file.write(b"?")
        self.assertEqual(self._call("quarantine", self.path)[0], 1)
        (damaged,) = json.loads(self._call("quarantine", self.path, "--json")[1])["files"]
        self.assertEqual((damaged.keys(), damaged["time"]), (listed.keys(), None))
        # The intact entries of a damaged file are still printed.
        code, out, err = self._call("quarantine", self.path, name, "--values")
        self.assertEqual((code, json.loads(out)), (1, line))
        self.assertIn("damaged", err)
