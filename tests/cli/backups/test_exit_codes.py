"""Commands of backups that report a failure do not exit with 0."""

import signal

from msgspec.structs import replace

from penncloud.cli.backups._writers import Pause
from penncloud.platform.errors import ConfigurationError, PennCloudError
from penncloud.services.backups.plan.confirmations import Confirmations
from penncloud.services.backups.plan.state import Made, State
from penncloud.services.backups.storage.planned import PlannedRun
from penncloud.store.client.directory import NodeInfo
from tests.cli.backups.case import LocalCloudCase
from tests.harness.memory_directory import MemoryDirectory


class ExitCodeTests(LocalCloudCase):
    def setUp(self):
        super().setUp()
        self.patch(signal, "signal", lambda *_: None)
        self.plan("set", self.target)

    def end_runs_with(self, *kept):
        async def run(*_, **__):
            return State(kept=kept)

        self.patch(PlannedRun, "run", run)

    def test_a_check_without_a_backup_fails(self):
        self.end_runs_with()
        self.assertRaisesRegex(PennCloudError, "no backup to verify", self.plan, "run", "--check")

    def test_an_incomplete_backup_fails(self):
        made = Made("monday", 1.7e9, self.target, 1, 1)
        self.end_runs_with(made)
        self.plan("run", "--now")
        self.end_runs_with(replace(made, missing=1))
        self.assertRaisesRegex(PennCloudError, "monday is incomplete", self.plan, "run", "--now")

    def test_a_removal_that_leaves_the_keys_fails(self):
        async def refuse(_):
            raise ConfigurationError("no certificate")

        self.patch(Confirmations, "forget", refuse)
        self.assertRaisesRegex(PennCloudError, "not its keys", self.plan, "remove", "--yes")

    def test_a_server_that_does_not_start_after_a_restore_is_a_failure(self):
        class Control:
            async def stop(self, node_id):
                pass

            async def start(self, node_id):
                raise PennCloudError("its machine is down")

        directory = MemoryDirectory()
        directory.set(NodeInfo("http", "http-1", "h", 1, 1, "dead"))
        pause = Pause(self.connector.table, directory, Control(), len)
        self.successResultOf(pause.begin(["http-1"]))
        self.assertEqual(self.successResultOf(pause.end([])), [])
        self.assertEqual(pause.not_started, ["http-1"])
