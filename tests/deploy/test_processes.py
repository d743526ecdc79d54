from __future__ import annotations

import os
from pathlib import Path

from twisted.trial.unittest import SynchronousTestCase

from penncloud.deploy.agents.processes import CHILD_MODULE, WORKER_MODULE, find_orphans
from penncloud.deploy.data_directory.layout import Layout


class FindOrphansTests(SynchronousTestCase):
    def setUp(self) -> None:
        # Stands in for /proc.
        self.proc = Path(self.mktemp())
        self.proc.mkdir()
        self.layout = Layout.at("/srv/cloud")

    def add_process(self, pid: int | str, *arguments: str) -> None:
        (self.proc / str(pid)).mkdir()
        (self.proc / str(pid) / "cmdline").write_bytes(
            b"".join(part.encode() + b"\0" for part in arguments)
        )

    def test_servers_of_this_directory(self) -> None:
        """Servers of other clusters and other programs are ignored."""
        server = ("python", "-m", CHILD_MODULE, "1", "log", "penncloud-http", "--config")
        self.add_process(101, *server, "/srv/cloud/etc/http-1.toml")
        self.add_process(102, *server, "/srv/cloud2/etc/http-1.toml")
        self.add_process(103, "vi", "/srv/cloud/etc/http-1.toml")
        self.add_process(104)
        self.add_process("self", *server, "/srv/cloud/etc/http-1.toml")
        self.add_process(os.getpid(), *server, "/srv/cloud/etc/http-1.toml")
        (self.proc / "105").mkdir()
        self.assertEqual(find_orphans(self.layout, self.proc), [101])

    def test_workers(self) -> None:
        """The workers of a web frontend count, because they hold its port."""
        self.add_process(
            201, "python", "-m", WORKER_MODULE, "101", "http-1", "1", "/srv/cloud/etc/http-1.toml"
        )
        self.assertEqual(find_orphans(self.layout, self.proc), [201])
