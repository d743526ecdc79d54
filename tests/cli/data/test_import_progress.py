"""What a long import says about its progress and the space that it needs."""

import contextlib
import io
import sys
from pathlib import Path

from attrs import evolve
from twisted.internet.defer import maybeDeferred
from twisted.trial.unittest import SynchronousTestCase

from penncloud.cli._main import run
from penncloud.cli._progress import ImportProgress
from penncloud.store.client.directory import ClusterView
from penncloud.store.placement.capacity import ServerDisk, space_of
from tests.harness.memory_connector import MemoryConnector
from tests.harness.memory_directory import MemoryDirectory
from tests.services.moving.destination_case import DestinationCase


class Terminal(io.StringIO):
    def isatty(self):
        return True


class SpaceTests(DestinationCase, SynchronousTestCase):
    def environment(self):
        return evolve(super().environment(), run_in_thread=maybeDeferred)

    def output(self, free_bytes):
        """Import 5 kB in a terminal."""
        nas = Path(self.mktemp()).absolute()
        nas.mkdir()
        (nas / "video").write_bytes(bytes(5000))
        space = space_of([ServerDisk("storage-1", "machine-1", free_bytes)], 0, 1)
        directory = MemoryDirectory(ClusterView([], [], [], space=space))
        self.patch(sys, "stdin", io.StringIO())
        with contextlib.redirect_stdout(Terminal()) as out:
            run(
                ["import", "directory", "ada", str(nas)],
                MemoryConnector(self.cloud, directory=directory),
            )
        return out.getvalue()

    def test_a_source_that_does_not_fit_is_reported_first(self):
        self.assertRegex(self.output(2000), r"(?s)source has 5.* kB.* 2.* kB free.*Imported files")

    def test_a_source_that_fits_is_not(self):
        self.assertNotIn("free", self.output(6000))


class LogTests(SynchronousTestCase):
    def test_without_a_terminal_there_is_a_line_each_minute(self):
        times = iter([0, 30, 61, 90, 122])
        with (
            contextlib.redirect_stdout(io.StringIO()),
            contextlib.redirect_stderr(io.StringIO()) as log,
            ImportProgress(clock=lambda: next(times)) as progress,
        ):
            for count in range(4):
                progress.show(f"files: {count}")
        self.assertEqual(log.getvalue(), "files: 1\nfiles: 3\n")
