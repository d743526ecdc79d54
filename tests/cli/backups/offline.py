"""Runs `penncloud restore` into an empty directory in this process, without starting the cloud."""

import contextlib
import io
import queue
import subprocess
from collections import namedtuple

from attrs import evolve
from prometheus_client import CollectorRegistry
from twisted.internet.defer import Deferred
from twisted.internet.task import Clock
from twisted.python.failure import Failure

from penncloud.cli._connector import Connector
from penncloud.cli._main import parser
from penncloud.deploy.data_directory.layout import Layout
from penncloud.deploy.machines.directory_lock import lock_directory
from penncloud.platform.disks.real_disk import RealDisk
from penncloud.store.lsm.engine import Engine
from penncloud.store.lsm.options import EngineOptions
from tests.processes.ports import free_base_port, port_options
from tests.services.backups.case import BackupTestCase

# `cells` has the value and the version of each row and column.
StoredTablet = namedtuple("StoredTablet", "lo hi version cells")


class DiskClock(Clock):
    """A reactor that suffices for real disks."""

    def __init__(self):
        super().__init__()
        self._from_threads = queue.SimpleQueue()

    def callFromThread(self, function, *arguments):
        self._from_threads.put((function, arguments))

    def complete(self, coroutine):
        results = []
        Deferred.fromCoroutine(coroutine).addBoth(results.append)
        while not results:
            pauses = [call.getTime() - self.seconds() for call in self.getDelayedCalls()]
            if min(pauses, default=1) < 0.01:  # Longer timers are for an idle engine.
                self.advance(max(0, min(pauses)))
            else:
                function, arguments = self._from_threads.get()
                function(*arguments)
        if isinstance(results[0], Failure):
            results[0].raiseException()
        return results[0]


class OfflineCase(BackupTestCase):
    """`penncloud up` only takes the directory's lock, and fails if `start_error` is not empty."""

    start_error = ""

    def setUp(self):
        super().setUp()
        self.layout = Layout.at(self.mktemp())
        self.ports = port_options(free_base_port())
        self.commands = []
        self.patch(subprocess, "run", self._run_command)

    def _run_command(self, command, **_):
        self.commands += [each for each in command if each in ("up", "down")]
        if "up" not in command:
            return subprocess.CompletedProcess(command, 0, "")
        lock_directory(self.layout).release()
        return subprocess.CompletedProcess(command, int(bool(self.start_error)), self.start_error)

    def counting_environment(self, reactor):
        """Return an environment whose ids do not depend on the salts that an engine has drawn."""
        numbers = iter(range(1, 10**6))

        def entropy(size):
            return bytes(size) if size == 8 else next(numbers).to_bytes(size)

        return evolve(self.environment, reactor=reactor, entropy=entropy)

    def on_disks(self, command):
        clock = DiskClock()
        return clock.complete(command(self.counting_environment(clock)))

    def restore(self, *options, target=None):
        """Run the command, and return its output."""
        words = ["restore", str(target or self.directory), f"--data={self.layout.root}"]
        small_log = "--set=storage.memtable_bytes=65536"
        parsed = parser("restore").parse_args([*words, *self.ports, small_log, *options])
        parsed.connector = Connector()
        parsed.connector.run = self.on_disks
        with (
            contextlib.redirect_stdout(io.StringIO()) as output,
            contextlib.redirect_stderr(output),
        ):
            parsed.run(parsed)
        return output.getvalue()

    def tablets_of(self, server):
        """Return the tablets that a storage server's engine finds, by id."""

        async def read(environment):
            disk = RealDisk(str(self.layout.data(server)), environment.reactor)
            options = EngineOptions(segment_bytes=65536)
            engine = Engine(disk, environment, options, CollectorRegistry())
            tablets = {}
            for found in await engine.open():
                scanned = engine.scan_tablet(found.tablet)
                cells = {(x.row, x.col): (x.value, x.version) for x in scanned}
                tablets[found.tablet] = StoredTablet(found.lo, found.hi, found.version, cells)
            await engine.close()
            await disk.close()
            return tablets

        return self.on_disks(read)

    def values_of(self, server):
        tablets = self.tablets_of(server).values()
        return {name: value for each in tablets for name, (value, _) in each.cells.items()}
