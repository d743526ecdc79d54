from __future__ import annotations

import os
import shutil
import socket
import subprocess
import sys
from pathlib import Path

from twisted.trial.unittest import SynchronousTestCase

import penncloud
from penncloud.deploy.agents.processes import CHANNEL_FD, FORK_SERVER_MODULE
from penncloud.platform.children.fork_server import READY
from tests.tiers import second_tier

PHASE = "servers"


@second_tier
class ForkServerTests(SynchronousTestCase):
    """`tests.processes.test_up` tests the fork server in a cluster."""

    def setUp(self) -> None:
        """Start a fork server from a copy of the program."""
        self.root = Path(self.mktemp())
        shutil.copytree(Path(penncloud.__file__).parent, self.root / "penncloud")
        self.channel, other = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        self.addCleanup(self.channel.close)
        with other:
            command = f'exec "$@" {CHANNEL_FD}<&{other.fileno()}'
            self.process = subprocess.Popen(
                [
                    "bash",
                    "-c",
                    command,
                    "bash",
                    sys.executable,
                    "-m",
                    FORK_SERVER_MODULE,
                    str(os.getpid()),
                ],
                env={**os.environ, "PYTHONPATH": str(self.root.absolute())},
                stdout=subprocess.PIPE,
                stderr=subprocess.PIPE,
                pass_fds=[other.fileno()],
            )
        self.addCleanup(self.process.communicate)
        self.addCleanup(self.process.kill)
        self.assertEqual(self.channel.recv(100), READY)

    def test_changed_program(self) -> None:
        """A restarted server must run the installed program, not the one in memory."""
        (self.root / "penncloud" / "new.py").touch()
        self.channel.send(b"[]")
        self.assertEqual(self.channel.recv(100), b"")
        _, errors = self.process.communicate()
        self.assertIn(b"the installed program has changed", errors)

    def test_ends_with_the_channel(self) -> None:
        self.channel.close()
        self.assertEqual(self.process.wait(), 0)
