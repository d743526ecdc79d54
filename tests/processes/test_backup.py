from __future__ import annotations

import os
import re
import shutil
import subprocess
from pathlib import Path

from twisted.trial.unittest import SynchronousTestCase

from tests.processes.cluster import RunningCluster, program_environment
from tests.processes.forked_python import ForkedPython
from tests.processes.ports import free_base_port, port_options
from tests.processes.user import RequestFailed, User
from tests.tiers import second_tier
from tests.waiting import PATIENCE_S

PASSWORD = "alice's password"
CHUNK_BYTES = 500_000


class BackupTests(SynchronousTestCase):
    def cluster(self, *options: str) -> RunningCluster:
        cluster = RunningCluster(
            self.mktemp(), ["--coordinators=1", "--http=1", "--smtp=1", *options]
        )
        self.addCleanup(cluster.kill_all)
        cluster.start()
        return cluster

    def test_restore_to_another_cluster(self) -> None:
        """A backup during writes is consistent, and can be restored to a larger cluster."""
        directory = str(Path(self.mktemp()).absolute())
        old = self.cluster("--storage=2")
        alice = self.user(old)
        alice.sign_up(PASSWORD)
        for text in ("first", "second", "third"):
            alice.post_chat(text, os.urandom(16).hex())
        chunks = [os.urandom(CHUNK_BYTES) for _ in range(4)]
        file = Path(self.mktemp())
        for number, chunk in enumerate(chunks):
            file.write_bytes(chunk)
            old.penncloud("kv", "put", f"chunk/{number}", "data", f"--file={file}")

        self.assertRegex(self.backup(old, directory), r"\(2,[0-9,]+ bytes new\)")
        with Writer(old):
            output = self.backup(old, directory)
        found = re.search(r"\(([0-9,]+) bytes new", output)
        assert found is not None, output
        self.assertLess(int(found[1].replace(",", "")), 1_000_000, "old data was stored again")
        verified = old.penncloud("backup", directory, "--verify=all").stdout.decode()
        self.assertEqual(verified.count(": ok"), 2)
        old.kill_all()
        shutil.rmtree(old.layout.root)

        new = self.cluster("--storage=3")
        error = new.penncloud("restore", directory, expect=2).stderr.decode()
        self.assertIn("http-1", error)
        refused = new.penncloud("restore", directory, "--stop-frontends", expect=1)
        self.assertIn(b"--replace", refused.stderr)
        self.assertNotIn(b"Stopping", refused.stdout)
        output = self.restore(new, directory)
        self.assertIn("verified", output)
        self.assertIn("advancing the version", output)
        self.check_consistency(new)
        self.assertEqual(new.penncloud("kv", "get", "chunk/2", "data").stdout, chunks[2])
        alice = self.user(new)
        alice.log_in(PASSWORD)
        alice.post_chat("fourth", os.urandom(16).hex())
        self.assertEqual(alice.chat_messages(), ["first", "second", "third", "fourth"])

    @second_tier
    def test_a_move_accepts_nothing_after_its_backup_and_closes_nothing(self) -> None:
        directory = str(Path(self.mktemp()).absolute())
        old, new = (RunningCluster(self.mktemp(), ["--single"]) for _ in range(2))
        for each in (old, new):
            self.addCleanup(each.kill_all)
        old.start()
        self.user(old).sign_up(PASSWORD)
        old.penncloud("backup", directory, "--final")
        self.assertFalse(old.is_listening("http-1") or old.is_listening("smtp-1"))
        self.assertIn(b"--cancel-final", old.penncloud("node", "start", "smtp-1", expect=2).stderr)
        old.stop()
        self.assertIn(b"--cancel-final", old.penncloud("up", "--detach", expect=2).stdout)

        new.penncloud("restore", directory)
        self.user(new).log_in(PASSWORD)
        new.stop()
        # The new cloud has gone on, so the backup is no longer the last word.
        elsewhere = f"--data={self.mktemp()}"
        again = new.command(["restore", directory, elsewhere, "--host=0.0.0.0", "--dry-run"])
        self.assertIn(b"[account:alice]", again.stdout)
        self.assertIn(
            b"stop that cloud", old.penncloud("backup", directory, "--cancel-final").stderr
        )
        old.start()
        self.user(old).log_in(PASSWORD)

    @second_tier
    def test_access_is_closed_if_others_could_reach_the_original(self) -> None:
        directory = str(Path(self.mktemp()).absolute())
        old, new = (RunningCluster(self.mktemp(), ["--single"]) for _ in range(2))
        for each in (old, new):
            self.addCleanup(each.kill_all)
        old.start()
        self.user(old).sign_up(PASSWORD)
        old.penncloud("settings", "--set=http.host_names=cloud.example.test")
        old.penncloud("backup", directory)
        old.stop()

        output = new.penncloud("restore", directory, "--single", *port_options(free_base_port()))
        self.assertIn(b"Closed until you reopen it", output.stderr)
        self.assertIn(b"--access-only", new.penncloud("doctor", expect=None).stdout)
        self.assertRaisesRegex(RequestFailed, "403", self.user(new).log_in, PASSWORD)
        new.penncloud("restore", directory, "--access-only", "--reopen=all")
        self.user(new).log_in(PASSWORD)

    def user(self, cluster: RunningCluster, name: str = "alice") -> User:
        return User(f"http://localhost:{cluster.document.http[0].port}", name, timeout_s=PATIENCE_S)

    def backup(self, cluster: RunningCluster, directory: str) -> str:
        command = ["backup", directory, f"--data={cluster.layout.root}"]
        return cluster.command(command, timeout_s=180).stdout.decode()

    def restore(self, cluster: RunningCluster, directory: str) -> str:
        command = ["restore", directory, "--replace", "--stop-frontends"]
        command.append(f"--data={cluster.layout.root}")
        output = cluster.command(command, timeout_s=300).stdout.decode()
        self.assertTrue(cluster.is_listening("http-1") and cluster.is_listening("smtp-1"))
        return output

    def check_consistency(self, cluster: RunningCluster) -> None:
        """If the backup has a write of `Writer`, it has all earlier ones."""
        numbers = []
        for row in range(Writer.ROWS):
            got = cluster.penncloud("kv", "get", f"writer/{row}", "n", expect=None)
            numbers.append(int(got.stdout) if got.returncode == 0 else -1)
        newest = max(numbers)
        self.assertGreaterEqual(newest, 0, "nothing was written during the backup")
        expected = [
            max((n for n in range(newest + 1) if n % Writer.ROWS == row), default=-1)
            for row in range(Writer.ROWS)
        ]
        self.assertEqual(numbers, expected)


class Writer:
    """A process that writes 0, 1, 2, ... to rows in different tablets, each after the previous write."""

    ROWS = 4
    _PROGRAM = """
import argparse, sys
from twisted.internet.protocol import Protocol
from twisted.internet.stdio import StandardIO
from penncloud.cli._cluster import add_cluster_options, with_table

async def write(table, environment):
    closed = []
    class Stdin(Protocol):
        def connectionLost(self, reason=None):
            closed.append(True)
    StandardIO(Stdin(), stdout=2)
    number = 0
    while not closed:
        await table.put(b"writer/%d" % (number % int(sys.argv[2])), b"n", b"%d" % number)
        number += 1
        if number == 50:
            print("started", flush=True)
    return 0

parser = argparse.ArgumentParser()
add_cluster_options(parser)
sys.exit(with_table(parser.parse_args(["--data", sys.argv[1]]), write))
"""

    def __init__(self, cluster: RunningCluster) -> None:
        self._process = ForkedPython(
            ["-c", self._PROGRAM, str(cluster.layout.root), str(self.ROWS)],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            env=program_environment(),
        )

    def __enter__(self) -> None:
        assert self._process.stdout is not None
        assert self._process.stdout.readline() == b"started\n"

    def __exit__(self, *_: object) -> None:
        self._process.communicate(timeout=PATIENCE_S)
