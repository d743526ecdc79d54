"""A real cloud keeps the contents of files on a second disk."""

import json
import os
import random
import shutil
import subprocess
import sys
from pathlib import Path

from twisted.trial.unittest import SynchronousTestCase

from penncloud.store.lsm.content_directory import is_moving
from penncloud.store.lsm.content_move import ContentMove
from tests.processes.cluster import RunningCluster
from tests.processes.ports import free_base_port, port_options
from tests.processes.user import User
from tests.tiers import second_tier
from tests.waiting import PATIENCE_S

PHOTO, OTHER = (random.Random(seed).randbytes(2_500_000) for seed in (1, 2))
PASSWORD = "a long password of ada"


class ContentDirTests(SynchronousTestCase):
    def setUp(self):
        self.directory = Path(self.mktemp()).absolute()
        self.data, self.big = self.directory / "data", self.directory / "big"
        self.big.mkdir(parents=True)

    def start(self, *options):
        self.cluster = RunningCluster(str(self.data), ["--single", *options])
        self.addCleanup(self.cluster.kill_all)
        self.cluster.start()
        self.cluster.penncloud("user", "add", "ada", stdin=PASSWORD.encode())
        self.ada = User(self.cluster.url, "ada", timeout_s=PATIENCE_S)
        self.ada.log_in(PASSWORD)
        self.ada.upload("photo.jpg", PHOTO)

    def refusal(self, *words):
        done = self.cluster.penncloud(*words, expect=None)
        self.assertNotEqual(done.returncode, 0)
        return (done.stdout + done.stderr).decode()

    def assert_only_in(self, directory):
        paths = list(self.directory.rglob("*.values"))
        self.assertEqual({path.resolve().is_relative_to(directory) for path in paths}, {True})

    @second_tier
    def test_move_of_a_running_cloud_and_a_missing_mount(self):
        self.start()
        self.assertIn("probably not mounted", self.refusal("contents", "move", str(self.big)))
        self.cluster.penncloud("contents", "move", str(self.big), "--same-disk")
        self.ada.upload("other.jpg", OTHER)
        self.assertTrue(self.ada.download("photo.jpg") == PHOTO)
        self.assert_only_in(self.big)
        self.assertIn(str(self.big), self.cluster.layout.configuration("storage-1").read_text())

        self.cluster.stop()
        elsewhere = self.big.rename(self.directory / "elsewhere")
        self.big.mkdir()
        self.assertIn("not mounted", self.refusal("up", "--detach"))
        self.assertIn("not mounted", self.refusal("recover"))
        self.assertEqual(list(self.big.iterdir()), [])
        self.cluster.penncloud("contents", "move", str(elsewhere), "--same-disk")
        self.cluster.start()
        self.assertTrue(self.ada.download("other.jpg") == OTHER)

    @second_tier
    def test_disk_that_the_running_cloud_cannot_see(self):
        """In some containers, a service does not get the mounts that are made after its start."""
        if subprocess.run(["unshare", "--mount", "true"], check=False).returncode:
            self.skipTest("mount namespaces are not available")
        self.start()
        mounted = ["unshare", "--mount", "sh", "-c", 'mount -t tmpfs tmpfs "$0" && exec "$@"']
        move = ["-m", "penncloud.cli", "contents", "move", self.big, "--data", self.data]
        done = subprocess.run(
            [*mounted, self.big, sys.executable, *move], capture_output=True, text=True, check=False
        )
        self.assertIn("Restart the cloud", done.stderr)
        self.assertTrue(self.ada.download("photo.jpg") == PHOTO)

    @second_tier
    def test_new_cloud_and_the_way_back(self):
        self.start(f"--set=storage.content_dir={self.big}")
        self.assert_only_in(self.big)
        self.cluster.stop()
        ContentMove(self.data / "storage-1", None).begin("storage-1", os.urandom)
        self.cluster.penncloud("contents", "cancel")
        self.assertFalse(is_moving(self.data / "storage-1"))
        self.cluster.penncloud("contents", "move", "--back")
        self.assertEqual(list(self.big.iterdir()), [])
        self.assertNotIn(
            "content_dir =", self.cluster.layout.configuration("storage-1").read_text()
        )
        self.cluster.penncloud("up", "--detach")  # Without the first start's --set.
        self.assertTrue(self.ada.download("photo.jpg") == PHOTO)

    @second_tier
    def test_stopped_cloud_whose_second_disk_is_lost(self):
        self.start()
        self.cluster.penncloud("backup", str(self.directory / "backups"))
        self.cluster.stop()
        self.cluster.penncloud("contents", "move", str(self.big), "--same-disk")
        shutil.rmtree(self.big)
        self.big.mkdir()
        self.assertIn("not mounted", self.refusal("contents", "move", str(self.big)))
        self.cluster.penncloud(
            "contents", "move", str(self.big), "--same-disk", "--accept-data-loss"
        )
        self.cluster.start()
        self.cluster.penncloud(
            "restore",
            str(self.directory / "backups"),
            "--user=ada",
            "--folder=photo.jpg",
            "--replace",
        )
        self.assertTrue(self.ada.download("photo.jpg") == PHOTO)

    @second_tier
    def test_waits_for_the_finalization(self):
        self.start()
        version = json.dumps({"complete": 12, "scheduled": 12, "begun": 12})
        self.cluster.penncloud("kv", "put", "migrations", "version", version)
        move = ("contents", "move", str(self.big), "--same-disk")
        self.assertIn("--finalize", self.refusal(*move))
        self.cluster.stop()
        self.assertIn("--finalize", self.refusal(*move))
        self.assertEqual(list(self.big.iterdir()), [])

    @second_tier
    def test_extract_and_restore(self):
        self.start(f"--set=storage.content_dir={self.big}")
        backups, extracted = self.directory / "backups", self.directory / "extracted"
        self.cluster.penncloud("backup", str(backups))
        self.cluster.stop()
        self.cluster.command(["extract", str(self.data), str(extracted)])
        self.assertTrue([each.read_bytes() for each in extracted.rglob("photo.jpg")] == [PHOTO])

        restored = RunningCluster(str(self.directory / "restored"))
        self.addCleanup(restored.kill_all)
        options = [f"--set=storage.content_dir={self.big}", *port_options(free_base_port())]
        restored.penncloud("restore", str(backups), "--single", "--reopen=all", *options)
        self.assertEqual(len(list(self.big.iterdir())), 2)
        self.assert_only_in(self.big)
        ada = User(restored.url, "ada", timeout_s=PATIENCE_S)
        ada.log_in(PASSWORD)
        self.assertTrue(ada.download("photo.jpg") == PHOTO)
