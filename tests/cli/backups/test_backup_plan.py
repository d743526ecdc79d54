"""The commands for automatic backups, and the display of progress."""

import base64
import contextlib
import io
import json
import os
from pathlib import Path

from twisted.trial.unittest import SynchronousTestCase

from penncloud.cli._backup_target import read_key
from penncloud.cli._progress import Progress
from penncloud.deploy.agents.backup_host import BackupHost
from penncloud.platform.config import Cluster, Store
from penncloud.platform.errors import ConfigurationError, PennCloudError
from penncloud.services.backups.plan.plan import Plan
from penncloud.store.client.directory import NodeInfo
from tests.cli.backups.case import LocalCloudCase

BUCKET = "s3://saved/cloud?endpoint=http://127.0.0.1:1"


class BackupPlanCommandTests(LocalCloudCase):
    def run_command(self, *command):
        return super().run_command(*command, f"--data={self.layout.root}")

    def status(self):
        return json.loads(self.run_command("backup-plan", "show", "--json"))

    def test_key_file_is_created_and_options_keep_their_values(self):
        self.patch(os, "environ", {"AWS_ACCESS_KEY_ID": "tester", "AWS_SECRET_ACCESS_KEY": "s"})
        path = self.mktemp()
        output = self.run_command("backup-plan", "set", BUCKET, "--key-file", path, "--at", "4pm")
        self.assertNotIn(read_key(path).text, output)
        self.assertEqual(Path(path).stat().st_mode & 0o777, 0o600)
        self.run_command("backup-plan", "set", BUCKET, "--every", "Week")
        self.run_command("backup-plan", "pause")
        status = self.status()
        self.assertEqual(
            [status["plan"][key] for key in ("at", "every", "paused")], ["16:00", "week", True]
        )
        self.assertEqual((status["key_id"], status["access_key_id"]), (read_key(path).id, "tester"))
        self.run_command("backup-plan", "resume")
        self.assertFalse(self.status()["plan"]["paused"])
        self.run_command("backup-plan", "remove")
        self.assertIsNone(self.status()["plan"])

    def test_key_without_a_file_is_shown_once(self):
        self.assertIn("This is the recovery key", self.run_command("backup-plan", "set", BUCKET))
        self.assertNotIn("recovery key", self.run_command("backup-plan", "set", BUCKET))

    def test_the_directory_of_a_removed_machine_is_taken_to_be_on_this_one(self):
        for here, machines, expected in (("a", "ab", "a"), ("b", "ab", "a"), ("c", "bc", "c")):
            self.connector.directory.set(
                *(NodeInfo("agent", x, x, 1, 1, "live", agent=x, machine=x) for x in machines)
            )
            self.connector.cluster = Cluster(machine=here)
            self.run_command("backup-plan", "set", "/mnt/backup")
            self.assertEqual(self.status()["plan"]["machine"], expected)

    def test_key_is_not_put_into_the_target(self):
        target = self.mktemp()
        Path(target).mkdir()
        self.assertRaises(
            ConfigurationError,
            self.run_command,
            "backup-plan",
            "set",
            target,
            "--key-file",
            f"{target}/key",
        )
        self.assertEqual(list(Path(target).iterdir()), [])


class LostKeyTests(LocalCloudCase):
    def set_key(self, target):
        """Set a plan with a new key, and delete its file. Return the key and the command's stderr."""
        path = self.mktemp()
        _, errors = self.plan("set", target, "--key-file", path)
        key = read_key(path)
        os.remove(path)
        return key, errors

    def test_root_gets_the_key_also_after_setting_a_new_one(self):
        old, _ = self.set_key(self.target)
        self.assertEqual(self.plan("show-key"), (f"{old.text}\n", ""))
        new, errors = self.set_key(f"{self.target}/new")
        self.assertIn(f"show-key {old.id}", errors)
        output, errors = self.plan("show-key")
        self.assertEqual(output, f"{new.text}\n")
        self.assertIn(old.id, errors)
        self.assertEqual(self.plan("show-key", old.id.upper())[0], f"{old.text}\n")
        self.assertRaisesRegex(PennCloudError, new.id, self.plan, "show-key", "0")
        rows = self.successResultOf(self.world.cloud.audit.page()).entries
        self.assertIn(("show recovery key", old.id), [(x.action, x.target) for x in rows])
        stored = repr(self.world.table.rows())
        for key in (old, new):
            self.assertNotIn(base64.b64encode(key.secret).decode(), stored)
            self.assertNotIn(key.text, stored)
        self.plan("remove")
        self.assertRaisesRegex(PennCloudError, "no recovery key", self.plan, "show-key")

    def test_key_from_the_console_comes_with_a_warning(self):
        self.plan("remove")
        key = self.successResultOf(self.world.cloud.backup_plans.set("admin", Plan(target=BUCKET)))
        output, errors = self.plan("show-key")
        self.assertEqual(output, f"{key.text}\n")
        self.assertIn("not confirmed", errors)


class SharedDiskTests(LocalCloudCase):
    def test_set_warns_if_the_only_replica_is_on_the_disk_of_the_target(self):
        output, errors = self.plan("set", self.target)
        self.assertIn("same disk", errors)
        self.assertNotIn("same disk", output)
        for numbers in ((1, 2), (2,)):
            self.place_replicas(*numbers)
            self.assertEqual(self.plan("set", self.target)[1], "")

    def test_what_cannot_be_examined_is_unknown(self):
        view = self.connector.directory.current
        local, remote = (Store(url=f"postgresql://{x}/cloud") for x in ("localhost", "db.test"))
        config = Path(self.mktemp())
        config.write_text(f'[storage]\nid = "storage-1"\ndata_dir = "{self.layout.root}"\n')
        for host, target, expected in (
            (BackupHost(Cluster(), config=str(config)), self.target, True),
            (BackupHost(Cluster()), self.target, None),
            (BackupHost(Cluster(), self.layout), BUCKET, None),
            (BackupHost(Cluster(), self.layout), "s3://saved/cloud", False),
            (BackupHost(Cluster(store=local), self.layout), self.target, None),
            (BackupHost(Cluster(store=remote), self.layout), self.target, False),
        ):
            self.assertIs(host.shares_disk(target, view), expected, (host, target))


class Terminal(io.StringIO):
    def isatty(self):
        return True


class ProgressTests(SynchronousTestCase):
    def output(self, stream):
        with contextlib.redirect_stdout(stream), Progress() as progress:
            progress.show("Reading\x1b", 0.5)
            progress.print("Read")
            progress.show("Writing")
        return stream.getvalue()

    def test_terminal_gets_a_line_that_is_removed_again(self):
        first, last = self.output(Terminal()).split("Read\n")
        self.assertRegex(first, r"^\r 50% \|.{20}\| Reading\?\r {36}\r$")
        self.assertEqual(last, "\rWriting\r       \r")

    def test_other_output_gets_only_the_results(self):
        self.assertEqual(self.output(io.StringIO()), "Read\n")
