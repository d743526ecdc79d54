"""What `penncloud restore` and `penncloud settings` refuse before they change anything."""

import contextlib
import io
import time
from pathlib import Path

from penncloud.cli import _cloud, _restore_new
from penncloud.cli._main import parser
from penncloud.deploy.layout import Layout
from penncloud.deploy.local_cluster import lock_directory
from penncloud.platform.config import Cluster
from penncloud.platform.errors import ConfigurationError, PennCloudError
from tests.cli import test_accounts
from tests.services import test_backups


class NewCloudTests(test_backups.BackupTestCase):
    def setUp(self):
        super().setUp()
        self.fill()
        self.first = self.save()
        self.layout = Layout.at(self.mktemp())
        self.patch(_restore_new, "_penncloud", self.fail_to_start)

    def fail_to_start(self, command, *options):
        if command == "up":
            lock_directory(self.layout).release()
            raise _restore_new.StepFailed("the port is in use")

    def error(self, *options):
        command = ["restore", str(self.directory), f"--data={self.layout.root}", *options]
        parsed = parser().parse_args(command)
        with contextlib.redirect_stdout(io.StringIO()):
            return str(self.assertRaises(PennCloudError, parsed.run, parsed))

    def test_failed_restore_begins_again_until_somebody_uses_the_cloud(self):
        for _ in range(2):
            self.assertEqual(self.error("--single"), "the port is in use")
        lock_directory(self.layout).release()
        self.assertIn("only for a new cloud", self.error("--single"))

    def test_backup_from_a_wrong_clock_is_not_taken_as_the_latest(self):
        self.now = time.time() + 400 * 86400
        future = self.save()
        self.assertIn(f"{future.name} is dated in the future", self.error())
        self.assertEqual(self.error(f"--name={future.name}"), "the port is in use")


class SettingsTests(test_accounts.CommandCase):
    def test_key_of_one_server_is_not_given_to_all_machines(self):
        key = Path(self.mktemp()).absolute()
        key.write_text("-----BEGIN PRIVATE KEY-----\n")
        self.patch(_cloud, "get_cluster", lambda _: Cluster(tls_dir=str(key.parent)))
        error = self.assertRaises(
            ConfigurationError, self.run_command, "settings", f"--set=http.tls_key={key}"
        )
        self.assertIn("belongs to one server", str(error))
