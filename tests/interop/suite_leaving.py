"""A user leaves a cloud of real processes: while they are killed, and with data of old releases."""

from __future__ import annotations

import json
import shutil
import subprocess
import sys
import zipfile
from pathlib import Path

from imapclient import IMAPClient
from twisted.trial.unittest import SynchronousTestCase

from penncloud.cli.demo.samples import PASSWORD
from tests.compatibility.cloud import Cloud
from tests.compatibility.make_release_data import RELEASES
from tests.processes.cluster import RunningCluster, program_environment
from tests.processes.ports import free_ports
from tests.processes.user import RequestFailed, User
from tests.waiting import PATIENCE_S, wait_until

_FILES = 150


def _count_mails(export, without=()):
    mailboxes = (
        content
        for path, content in export.items()
        if path.endswith(".mbox") and Path(path).stem not in without
    )
    return sum((b"\n" + content).count(b"\nFrom ") for content in mailboxes)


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
        before = self.export(cluster.penncloud, "ada")

        imap = IMAPClient("127.0.0.1", imap_port, ssl=False, timeout=PATIENCE_S)
        self.addCleanup(imap.shutdown)
        imap.login("ada", PASSWORD)
        imap.select_folder("INBOX")
        imap.idle()
        delete = ["user", "delete", "ada", "--yes", "--erase-now", "--transfer-to=grace"]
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
        after = self.export(cluster.penncloud, "grace")
        files = {path: content for path, content in before.items() if path.endswith(".bin")}
        self.assertEqual(len(files), _FILES)
        for path, content in files.items():
            folder, _, name = path.rpartition("/")
            self.assertEqual(after[f"{folder}/ada/{name}"], content)
        self.assertEqual(b"".join(after.values()).count(b"Subject: The compiler is done"), 1)
        self.assertNotIn(b"ada\t", cluster.penncloud("user", "list").stdout)
        cluster.penncloud(*delete)

    def test_data_of_old_releases(self):
        for release in sorted(RELEASES.iterdir()):
            directory = Path(self.mktemp()).absolute()
            shutil.unpack_archive(release, directory)
            made = json.loads((directory / "expected.json").read_text())["time"]
            with Cloud(directory, now=made + 60) as cloud:
                cloud.start("--single", "--tls=off")
                cloud.run("user", "quota", "bob", "--set=none")
                alice, bob = self.export(cloud.run, "alice"), self.export(cloud.run, "bob")
                cloud.run("user", "delete", "alice", "--yes", "--erase-now", "--transfer-to=bob")
                after = self.export(cloud.run, "bob")
            files = {path: alice[path] for path in alice if path.startswith("files/home/")}
            self.assertTrue(any(files.values()), list(alice))
            for path, content in files.items():
                inherited = path.replace("files/home/", "files/home/alice/", 1)
                self.assertEqual(after[inherited], content, release)
            transferred = _count_mails(alice, without=("Trash", "Junk"))
            self.assertTrue(transferred)
            self.assertEqual(_count_mails(after), transferred + _count_mails(bob), release)

    def export(self, run, name):
        path = Path(self.mktemp()).absolute()
        run("user", "export", name, str(path))
        with zipfile.ZipFile(path) as archive:
            return {member: archive.read(member) for member in archive.namelist()}
