from __future__ import annotations

import os
import re
import smtplib
import subprocess
from pathlib import Path

from twisted.trial.unittest import SynchronousTestCase

from tests.processes import postgres, s3_server
from tests.processes.cluster import RunningCluster, program_environment
from tests.processes.forked_python import ForkedPython
from tests.processes.user import User
from tests.tiers import second_tier
from tests.waiting import PATIENCE_S, wait_until

PASSWORD = "alice's password"
_ENDLESS_COMMAND = """
import sys
from twisted.internet.defer import Deferred
from penncloud.cli._command import run_command
from penncloud.store.client.postgres_table import PostgresTable

async def run(environment):
    table = PostgresTable(environment, sys.argv[1])
    table.start()
    await table.get(b"row", b"column")
    print("connected", flush=True)
    await Deferred()

run_command(run)
"""


class PostgresTests(SynchronousTestCase):
    skip = postgres.MISSING or None

    def test_administration(self) -> None:
        """Without coordinators, servers can be listed, checked, stopped, started and disabled."""
        url = postgres.shared_server().create_database()
        cluster = RunningCluster(self.mktemp(), [f"--set=store.url={url}"])
        self.addCleanup(cluster.kill_all)
        cluster.start()
        wait_until(lambda: cluster.state("lb-1") == "live", "lb-1 is not live", PATIENCE_S)
        roles = sorted(node["role"] for node in cluster.status["nodes"])
        self.assertEqual(roles, ["agent", "http", "http", "imap", "lb", "smtp"])
        cluster.penncloud("doctor")
        cluster.penncloud("node", "stop", "http-2")
        self.assertEqual(cluster.state("http-2"), "dead")
        cluster.penncloud("node", "start", "http-2")
        wait_until(lambda: cluster.state("http-2") == "live", "http-2 is not live", PATIENCE_S)
        cluster.kill("smtp-1")
        cluster.penncloud("lb", "disable", "http-1")
        self.assertIn(b"disabled", cluster.penncloud("lb", "list").stdout)
        self.log_in_as_admin(cluster)
        error = cluster.penncloud("coordinator", "transfer", expect=2).stderr
        self.assertIn(b"it has no coordinators", error)
        # For example, the report of a server with another version.
        cluster.penncloud("kv", "put", "servers", "server/http-9", "{}")
        config = str(cluster.layout.configuration("http-1"))
        self.assertIn(b"http-2", cluster.command(["status", "--config", config]).stdout)
        cluster.stop()
        up = ["up", "--detach", f"--data={cluster.layout.root}", "--set=store.url="]
        self.assertIn(b"does not move the data", cluster.command(up, expect=2).stdout)

    def test_interrupted_command_exits(self) -> None:
        url = postgres.shared_server().create_database()
        with ForkedPython(
            ["-c", _ENDLESS_COMMAND, url],
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            env=program_environment(),
        ) as command:
            try:
                self.assertEqual(command.stdout.readline(), b"connected\n")
                command.terminate()
                self.assertIn(b"KeyboardInterrupt", command.communicate(timeout=PATIENCE_S)[1])
            finally:
                command.kill()

    @second_tier
    def test_wrong_database(self) -> None:
        """`up` starts no servers if the database cannot be used, and says why."""
        cluster = RunningCluster(self.mktemp(), [])
        for url, expected in (
            ("postgresql://postgres@127.0.0.1:1/cloud", "refused"),
            ("mysql://127.0.0.1/cloud", "must begin with postgresql://"),
        ):
            up = ["up", "--detach", f"--data={cluster.layout.root}", f"--set=store.url={url}"]
            result = cluster.command(up, expect=2)
            self.assertIn(expected, (result.stdout + result.stderr).decode())

    def log_in_as_admin(self, cluster: RunningCluster) -> None:
        admin = User(cluster.url, "admin", timeout_s=PATIENCE_S)
        admin.log_in("password")
        page = admin.get("/admin").decode()
        self.assertIn("http-2", page)
        self.assertNotIn("Tablets", page + admin.get("/admin/servers").decode())


@second_tier
class MoveTests(SynchronousTestCase):
    """`penncloud backup` and `restore` move a cloud between all engines."""

    skip = postgres.MISSING or s3_server.MISSING or None

    def create_cluster(self, *options: str) -> RunningCluster:
        cluster = RunningCluster(self.mktemp(), options)
        self.addCleanup(cluster.kill_all)
        cluster.start()
        return cluster

    def log_in(self, cluster: RunningCluster) -> User:
        """Log in as soon as a frontend is running."""
        alice = User(cluster.url, "alice", timeout_s=PATIENCE_S)
        wait_until(lambda: alice.request("GET", "/login").status == 200, "no frontend", PATIENCE_S)
        alice.log_in(PASSWORD)
        return alice

    def test_move(self) -> None:
        """A cloud moves from one process to a cluster, to PostgreSQL with S3, and back."""
        self.patch(os, "environ", {**os.environ, **s3_server.VARIABLES})
        single = self.create_cluster("--single")
        alice = User(single.url, "alice", timeout_s=PATIENCE_S)
        alice.sign_up(PASSWORD)
        files = {"small.txt": b"Hello", "large.bin": os.urandom(3_000_000)}
        for name, content in files.items():
            alice.upload(name, content)
        alice.post_chat("first", os.urandom(16).hex())
        with smtplib.SMTP("127.0.0.1", single.document.smtp[0].port, timeout=PATIENCE_S) as client:
            client.sendmail("bob@example.org", ["alice@penncloud"], "Subject: Photos\r\n\r\nx\r\n")

        targets = [
            ("--coordinators=1", "--storage=2", "--http=1"),
            (
                "--http=1",
                f"--set=store.url={postgres.shared_server().create_database()}",
                f"--set=store.blobs={s3_server.bucket_for(self, 'cloud')}",
            ),
            ("--single",),
        ]
        source, chat, digests = single, ["first"], set()
        for number, options in enumerate(targets):
            directory = str(Path(self.mktemp()).absolute())
            source.command(["backup", directory, f"--data={source.layout.root}"])
            source.stop()
            source = self.create_cluster(*options)
            restore = ["restore", directory, "--replace", "--stop-frontends"]
            output = source.command([*restore, f"--data={source.layout.root}"]).stdout.decode()
            # Restoring compares all cells with the backup.
            found = re.search("digest ([0-9a-f]+)", output)
            assert found is not None, output
            digests.add(found[1])

            alice = self.log_in(source)
            for name, content in files.items():
                self.assertEqual(alice.download(name), content)
            self.assertEqual(list(alice.inbox()), ["Photos"])
            alice.post_chat(f"after move {number}", os.urandom(16).hex())
            chat.append(f"after move {number}")
            self.assertEqual(alice.chat_messages(), chat)
        self.assertEqual(len(digests), len(targets), "the chat has changed between the moves")
