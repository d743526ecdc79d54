"""Encrypted backups in a bucket of a real S3 server."""

from __future__ import annotations

import json
import os
import shutil
import time
from contextlib import closing
from pathlib import Path

import msgspec
from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.errors import DirectoryLocked
from penncloud.services.backups.plan.state import StoredPlan
from penncloud.services.backups.storage import bucket
from penncloud.services.backups.storage.bucket import BucketFailed, BucketFiles
from penncloud.services.backups.storage.files import BackupDamaged
from penncloud.services.backups.storage.repository import Repository
from penncloud.services.backups.storage.restore import restore_backup
from tests.disasters import disaster
from tests.harness.memory_table import MemoryTable
from tests.processes import s3_server
from tests.processes.cluster import RunningCluster
from tests.processes.user import User
from tests.services.backups.case import RECOVERY_KEY, BackupTestCase
from tests.tiers import second_tier
from tests.waiting import PATIENCE_S, wait_until

SECRET = "hunter2"
ACCESS = tuple(s3_server.VARIABLES.values())


def status(cluster):
    return json.loads(cluster.penncloud("backup-plan", "show", "--json").stdout)


class BucketTests(BackupTestCase):
    skip = s3_server.MISSING or None

    def open(self, url, access=ACCESS):
        files = BucketFiles(url, access)
        self.addCleanup(files.close)
        return files

    def test_backups_are_shared_removed_restored_and_checked(self):
        url = s3_server.bucket_for(self, "backups")
        files = self.open(url)
        self.repository = Repository(files, RECOVERY_KEY)
        self.repository.open_to_write()
        self.fill()
        for number in range(3):
            self.put(b"large", b"%d" % number, os.urandom(900_000))
        first = self.save()
        self.put(b"row1", b"new", b"value")
        self.assertLess(self.save().new_bytes, 300)
        self.repository.remove(first.name)
        reader, table = Repository(self.open(url), RECOVERY_KEY), MemoryTable()
        self.run_now(restore_backup(reader, reader.latest(), self.target(table), replace=False))
        self.assertEqual(self.contents(table), self.contents(self.table))

        stranger = Repository(self.open(url, ("tester", "wrong")), RECOVERY_KEY)
        self.assertIn("SignatureDoesNotMatch", str(self.assertRaises(BucketFailed, stranger.check)))
        pack = min(files.sizes("packs"))
        files.delete(pack)
        reader = Repository(self.open(url), RECOVERY_KEY)
        self.assertIn(pack, str(self.assertRaises(BackupDamaged, reader.verify, reader.latest())))

    def test_second_writer_waits_until_the_lock_is_released_or_has_expired(self):
        url = s3_server.bucket_for(self, "locks")
        with closing(BucketFiles(url, ACCESS)) as first:
            first.lock()
            with closing(BucketFiles(url, ACCESS)) as second:
                self.assertRaises(DirectoryLocked, second.lock)
        third = self.open(url)
        third.lock()
        read_clock = time.clock_gettime
        self.patch(time, "clock_gettime", lambda kind: read_clock(kind) + bucket.LOCK_EXPIRY_S)
        self.assertRaises(BucketFailed, third.delete, "FORMAT")


@second_tier
@disaster
class DisasterTests(SynchronousTestCase):
    skip = s3_server.MISSING or None

    def test_target_and_key_bring_back_data_and_settings(self):
        self.patch(os, "environ", {**os.environ, **s3_server.VARIABLES})
        url = s3_server.bucket_for(self, "disaster")
        key = f"--key-file={Path(self.mktemp()).absolute()}"
        old = self.cluster("--domain=example.test", "--set=smtp.relay_port=2525")
        old.start()
        old.penncloud("settings", "--secret=smtp.smart_host_password", stdin=SECRET.encode())
        self.user(old).sign_up("alice's password")
        # A target and a key from a frontend get the data but no password, also in a cloud's first plan.
        first, admin = str(Path(self.mktemp()).absolute()), self.user(old, "admin")
        admin.log_in("password")
        admin.post_form("/admin/backups", {"target": first, "key": RECOVERY_KEY.text})
        wait_until(lambda: status(old)["check"], "no backup is checked", PATIENCE_S)
        self.assertIn(b"the backups lack smtp.smart_host_password", admin.get("/admin/backups"))
        saved = Repository(Path(first), RECOVERY_KEY).latest().configuration
        self.assertEqual(("example.test" in saved, SECRET in saved), (True, False))
        old.penncloud("backup-plan", "remove", "--yes")
        old.command(["backup-plan", "set", url, key, f"--data={old.layout.root}"])

        wait_until(lambda: status(old)["check"], "no backup is checked", PATIENCE_S)
        self.assertEqual(status(old)["check"]["problem"], "")
        old.penncloud("backup-plan", "run", "--now", "--check")
        self.assertEqual(len(status(old)["backups"]), 2)
        cell = old.penncloud("kv", "get", "backup/cluster", "plan").stdout
        stored = msgspec.json.decode(cell, type=StoredPlan)
        self.assertEqual((stored.has_key, stored.credentials), (False, (ACCESS[0], "")))

        old.stop()
        shutil.rmtree(old.layout.root)

        empty, running = self.cluster(), self.cluster()
        empty.command(["restore", url, key, f"--data={empty.layout.root}"])
        running.start()
        options = ["--replace", "--stop-frontends", f"--data={running.layout.root}"]
        running.command(["restore", url, key, *options])
        for new in (empty, running):
            wait_until(lambda new=new: new.is_listening("http-1"), "no frontend", PATIENCE_S)
            self.user(new).log_in("alice's password")
            self.assertEqual(new.document.domain, "example.test")
            self.assertIn("relay_port = 2525", new.layout.configuration("smtp-1").read_text())
            self.assertIn(SECRET, new.layout.configuration("smtp-1").read_text())
            self.assertTrue(status(new)["plan"]["paused"])
        running.penncloud("backup-plan", "run", "--now")
        self.assertEqual(status(running)["unconfirmed"], [])

    def cluster(self, *options):
        cluster = RunningCluster(self.mktemp(), ["--single", *options])
        self.addCleanup(cluster.kill_all)
        return cluster

    def user(self, cluster, name="alice"):
        return User(f"http://localhost:{cluster.document.http[0].port}", name, timeout_s=PATIENCE_S)
