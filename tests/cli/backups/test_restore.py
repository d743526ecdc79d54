"""What `penncloud restore` and `penncloud settings` refuse before they change anything."""

import contextlib
import io
import time
from pathlib import Path
from types import SimpleNamespace

from msgspec.json import encode
from msgspec.structs import replace
from twisted.internet.defer import Deferred
from twisted.internet.task import Clock

from penncloud.cli.running import _configuration
from penncloud.deploy.machines.directory_lock import lock_directory
from penncloud.platform.config import Cluster
from penncloud.platform.errors import ConfigurationError, PennCloudError
from penncloud.services.cluster.configuration import RECORD, ConfigurationReport
from penncloud.store.client.directory import ClusterView, CoordinatorClient, NodeInfo
from penncloud.store.coordinator.cluster_records import ClusterRecord
from tests.cli.backups.offline import OfflineCase
from tests.cli.command_case import CommandCase
from tests.harness.memory_directory import MemoryDirectory

NOT_STARTED = (
    "`penncloud up` has failed:\nthe port is in use\n"
    "Correct the problem, and run the restore again."
)


class NewCloudTests(OfflineCase):
    start_error = "the port is in use"

    def setUp(self):
        super().setUp()
        self.fill()
        self.first = self.save()

    def error(self, *options):
        return str(self.assertRaises(PennCloudError, self.restore, *options))

    def test_database_is_filled_through_a_running_cloud(self):
        self.assertEqual(self.error("--set=store.url=postgresql:///cloud"), NOT_STARTED)
        self.assertEqual(self.commands, ["up", "down"])
        self.assertEqual(list(self.layout.root.glob("storage-*")), [])

    def test_failed_restore_begins_again_until_somebody_uses_the_cloud(self):
        self.assertIn("The data is restored", self.error("--single"))
        # That cloud may have served, so its revocations count.
        self.assertEqual(self.error("--single"), NOT_STARTED)
        lock_directory(self.layout).release()
        self.assertIn("only for a new cloud", self.error("--single"))

    def test_backup_from_a_wrong_clock_is_not_taken_as_the_latest(self):
        self.now = time.time() + 400 * 86400
        future = self.save()
        self.assertIn(f"{future.name} is dated in the future", self.error())
        self.assertIn("The data is restored", self.error(f"--name={future.name}"))


class SettingsTests(CommandCase):
    def test_key_of_one_server_is_not_given_to_all_machines(self):
        key = Path(self.mktemp()).absolute()
        key.write_text("-----BEGIN PRIVATE KEY-----\n")
        self.connector.cluster = Cluster(tls_dir=str(key.parent))
        error = self.assertRaises(
            ConfigurationError, self.run_command, "settings", f"--set=http.tls_key={key}"
        )
        self.assertIn("belongs to one server", str(error))

    def test_mistyped_key_gets_a_suggestion(self):
        error = self.assertRaises(
            ConfigurationError, self.run_command, "settings", "--set=http.sesion_hours=3"
        )
        self.assertIn("did you mean http.session_hours?", str(error))

    def test_machine_that_is_silent_for_a_moment_is_waited_for(self):
        """A process that restarts its servers misses pings."""
        agent = NodeInfo("agent", "agent-201", "10.0.0.2", 8500, 1, "dead", machine="machine-2")
        views = [[replace(agent, seen_s=3)], [replace(agent, state="live")]]
        reports = [ConfigurationReport(), ConfigurationReport(revisions={"machine-2": 7})]

        class Coordinators(MemoryDirectory, CoordinatorClient):
            async def read_records(self, name):
                return {name: ClusterRecord(encode(reports.pop(0) if name == RECORD else {}))}

            async def view(self):
                return ClusterView(views.pop(0), [], [])

        clock = Clock()
        cloud = SimpleNamespace(environment=SimpleNamespace(reactor=clock))
        with contextlib.redirect_stderr(io.StringIO()) as printed:
            waiting = Deferred.fromCoroutine(_configuration._wait(cloud, Coordinators(), 7, 60))
            clock.advance(1)
        self.successResultOf(waiting)
        self.assertEqual((printed.getvalue(), views), ("", []))
