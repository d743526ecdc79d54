"""A user leaves a cloud of real processes, while the command and the servers are killed."""

from __future__ import annotations

import subprocess
import sys
import zipfile
from pathlib import Path

from imapclient import IMAPClient
from twisted.trial.unittest import SynchronousTestCase

from penncloud.cli._demo import PASSWORD
from tests.processes.cluster import RunningCluster, free_ports, program_environment
from tests.processes.user import RequestFailed, User
from tests.waiting import PATIENCE_S, wait_until

_FILES = 150


class LeavingTests(SynchronousTestCase):
    def test_deletion_completes_after_kill(self):
        imap_port = free_ports(2)
        options = ["--single", "--demo", "--imap=1", f"--imap-port={imap_port}"]
        cluster = RunningCluster(self.mktemp(), options)
        self.addCleanup(cluster.kill_all)
        cluster.start()
        ada = User(cluster.url, "ada", timeout_s=PATIENCE_S)
        ada.log_in(PASSWORD)
        for number in range(_FILES):
            ada.upload(f"{number}.bin", b"%05d" % number * 2000)
        before = self.export(cluster, "ada")

        imap = IMAPClient("127.0.0.1", imap_port, ssl=False, timeout=PATIENCE_S)
        self.addCleanup(imap.shutdown)
        imap.login("ada", PASSWORD)
        imap.select_folder("INBOX")
        imap.idle()
        delete = ["user", "delete", "ada", "--yes", "--transfer-to=grace"]
        command = subprocess.Popen(
            [sys.executable, "-m", "penncloud.cli", *delete, f"--data={cluster.layout.root}"],
            env=program_environment(),
        )
        self.addCleanup(command.wait)
        self.addCleanup(command.kill)
        # The lock ends the connection, and the transfer begins after it.
        while not (line := imap.socket().recv(1000)).startswith(b"* BYE"):
            self.assertTrue(line)
        command.kill()
        cluster.kill_all()

        cluster.start()
        self.assertEqual(command.wait(), -9)
        self.assertRaises(RequestFailed, ada.get, "/account")
        wait_until(
            lambda: b" deleted" in cluster.penncloud("user", "deletions").stdout,
            "the servers do not complete the deletion",
            PATIENCE_S,
        )
        after = self.export(cluster, "grace")
        files = {path: content for path, content in before.items() if path.endswith(".bin")}
        self.assertEqual(len(files), _FILES)
        for path, content in files.items():
            folder, _, name = path.rpartition("/")
            self.assertEqual(after[f"{folder}/ada/{name}"], content)
        self.assertEqual(b"".join(after.values()).count(b"Subject: The compiler is done"), 1)
        self.assertNotIn(b"ada\t", cluster.penncloud("user", "list").stdout)
        cluster.penncloud(*delete)

    def export(self, cluster, name):
        path = Path(self.mktemp()).absolute()
        cluster.penncloud("user", "export", name, str(path))
        with zipfile.ZipFile(path) as archive:
            return {member: archive.read(member) for member in archive.namelist()}
