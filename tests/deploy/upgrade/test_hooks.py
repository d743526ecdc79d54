"""The decisions for container/upgrade and scripts/ec2, with a cloud in memory."""

import io
from contextlib import redirect_stdout

from msgspec.structs import replace
from twisted.internet.defer import Deferred

from penncloud.cli.running.upgrade_hooks import Hooks, parser
from penncloud.deploy.upgrade.programs import UpgradeFailed
from penncloud.platform.config import Cluster
from penncloud.rpc.registration import COMPATIBILITY_FLOOR, DATA_VERSION
from penncloud.services.base.migrations import MIGRATIONS_ROW, VERSION, DataVersion, UpgradePending
from penncloud.services.cloud import Cloud
from penncloud.store.table import Unavailable
from tests.deploy.upgrade.case import UpgradeCase, view
from tests.store.coordinator.views import THREE


class HookTests(UpgradeCase):
    def setUp(self):
        super().setUp()
        self.enterContext(redirect_stdout(io.StringIO()))
        table, environment = self.common.table, self.common.environment
        self.common = Cloud(table, environment, Cluster(), directory=self.directory)
        self.successResultOf(self.common.migrations.advance(DataVersion(begun=COMPATIBILITY_FLOOR)))
        self.set_servers(DATA_VERSION)
        self.verdicts = []

    def set_servers(self, version, dead=()):
        members = [n for n in THREE if n not in dead]
        self.directory.current = view(THREE, THREE, members, dead=dead, data_version=version)

    def call(self, hook, *options):
        words = [hook, f"--data-version={COMPATIBILITY_FLOOR}", *options]
        hooks = Hooks(parser().parse_args(words), self.observer(), self.verdicts.append)
        return Deferred.fromCoroutine(getattr(hooks, hook)())

    def assert_refused(self, reason, *words):
        self.assertIn(reason, str(self.failureResultOf(self.call(*words), UpgradeFailed).value))
        self.assertEqual(self.verdicts, [])

    def test_nobody_finalizes_until_a_rollback_has_finished(self):
        rollback = self.call("rollback")
        self.assertEqual(self.verdicts, ["ready"])
        self.assertIsNotNone(self.successResultOf(self.common.migrations.deadline()))
        self.failureResultOf(self.common.finalization.finalize("ada"), UpgradePending)
        self.successResultOf(self.call("finish", "--action=roll back upgrade", "--outcome=failed"))
        self.successResultOf(self.common.finalization.finalize("ada"))
        self.clock.advance(3600)
        self.failureResultOf(rollback, UpgradeFailed)

    def test_a_final_upgrade_is_not_rolled_back(self):
        self.successResultOf(self.call("postpone"))
        self.successResultOf(self.common.finalization.finalize("ada"))
        self.assert_refused("nothing was changed", "rollback", "--force")
        self.assert_refused("is final", "postpone", "--force")

    def test_a_rollback_is_no_way_around_the_checks_of_an_upgrade(self):
        self.assert_refused("is newer", "rollback", f"--data-version={DATA_VERSION + 1}")

    def test_a_dry_run_does_not_postpone(self):
        self.successResultOf(self.call("rollback", "--dry-run"))
        self.assertIsNone(self.successResultOf(self.common.migrations.deadline()))

    def test_force_does_not_lower_the_floor(self):
        self.set_servers(COMPATIBILITY_FLOOR - 1)
        self.assert_refused("too old", "upgrade", "--force")

    def test_the_last_upgrade_has_to_be_complete(self):
        self.set_servers(COMPATIBILITY_FLOOR)
        nodes = self.directory.current.nodes
        nodes.append(replace(nodes[0], role="http", id="http-9", state="dead", data_version=10))
        self.assert_refused("stopped servers: http-9", "upgrade")

    def test_the_last_upgrade_has_to_be_final(self):
        self.set_servers(COMPATIBILITY_FLOOR)
        row = MIGRATIONS_ROW.open(self.common.table)
        self.successResultOf(row.put(VERSION, DataVersion(begun=COMPATIBILITY_FLOOR - 1)))
        self.assert_refused("upgrade --finalize", "upgrade")

    def test_a_rollback_goes_only_to_the_previous_release(self):
        self.assert_refused("only to", "rollback", f"--data-version={COMPATIBILITY_FLOOR - 1}")

    def test_the_cloud_must_spare_the_machine(self):
        self.set_servers(DATA_VERSION, dead=[3])
        self.assert_refused("cannot spare", "upgrade")
        self.assert_refused("cannot spare", "rollback")

    def test_an_upgrade_needs_a_recent_backup(self):
        self.clock.advance(3 * 86400)
        self.assert_refused("72 hours old", "upgrade")

    def test_only_an_upgrade_needs_force_in_a_cloud_that_is_down(self):
        async def fail(_):
            raise Unavailable("no coordinator")

        self.patch(type(self.directory), "view", fail)
        self.failureResultOf(self.call("upgrade"), Unavailable)
        self.successResultOf(self.call("upgrade", "--force"))
        self.successResultOf(self.call("rollback"))
        self.assertEqual(self.verdicts, ["down", "down"])
