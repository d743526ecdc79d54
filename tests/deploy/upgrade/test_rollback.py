"""The steps of a rollback, with a cloud in memory and imitations of pip and of the servers."""

import os
import shutil
from itertools import count
from pathlib import Path

from msgspec.structs import replace
from twisted.internet.defer import Deferred

from penncloud.deploy.data_directory.exchange import begin_exchange, complete_exchange
from penncloud.deploy.upgrade.installations import Installations, release_of
from penncloud.deploy.upgrade.journal import Journal
from penncloud.deploy.upgrade.programs import UpgradeFailed
from penncloud.deploy.upgrade.restoring import Backup
from penncloud.deploy.upgrade.rollback import Rollback
from penncloud.deploy.upgrade.runners import stopped_runner
from penncloud.deploy.upgrade.sources import parse_source
from penncloud.deploy.upgrade.switching import Choices
from penncloud.platform.config import Cluster
from penncloud.platform.errors import ConfigurationError
from penncloud.rpc.registration import COMPATIBILITY_FLOOR, DATA_VERSION
from penncloud.services.base.migrations import DataVersion
from penncloud.services.cloud import Cloud
from penncloud.store.table import Unavailable
from tests.deploy.upgrade.case import FakeMachine, UpgradeCase, view
from tests.deploy.upgrade.wheels import make_wheel, write
from tests.harness.memory_directory import MemoryDirectory
from tests.store.coordinator.views import THREE


class RollbackMachine(FakeMachine):
    """Has the further steps "settings" and "restore". `known` is the data version of 0.7."""

    known = COMPATIBILITY_FLOOR

    async def run(self, program, *words, **options):
        if "-Ic" in words and "DATA_VERSION" in words[1]:
            is_old = release_of(Path(program).parents[1]).version == "0.7"
            return str(self.known if is_old else DATA_VERSION)
        if "-Ic" in words and "COMPATIBILITY_FLOOR" in words[1]:
            is_next = release_of(Path(program).parents[1]).version == "0.9"
            return str(DATA_VERSION if is_next else COMPATIBILITY_FLOOR)
        if "-Ic" in words:
            step = "settings"
        elif "restore" in words:
            step = "restore"
            write(Path(words[-1], "storage-1/table"), "restored")
        else:
            return await super().run(program, *words, **options)
        if step in self.effects:
            await self.effects.pop(step)()
        return ""


class RollbackCase(UpgradeCase):
    first_version = "0.7"

    def setUp(self):
        super().setUp()
        self.use(Cluster())
        self.machine = RollbackMachine(self.directory, self.first)
        self.installations = Installations(
            self.first, os.geteuid(), self.machine, self.lines.append
        )
        self.set_data_version(COMPATIBILITY_FLOOR)
        self.upgrade("0.8")

    def use(self, cluster):
        self.common = Cloud(
            self.common.table, self.common.environment, cluster, directory=self.directory
        )

    def set_data_version(self, version):
        self.successResultOf(self.common.migrations.advance(DataVersion(begun=version)))

    def runner(self):
        return self.machine.running and stopped_runner(self.layout, self.machine.running)

    def begin_rollback(self, version=None, after_plan=lambda: None):
        rollback = Rollback(
            self.observer(),
            self.installations,
            Journal(self.installations.directory, self.layout.root),
            programs=self.machine,
            choices=Choices("root", 20),
            report=self.lines.append,
        )
        source = version and parse_source(str(make_wheel(self.root / "old.whl", version)))

        async def run():
            while not await rollback.resume(self.runner()):
                plan = await rollback.plan(source, self.runner())
                after_plan()
                if plan is None:
                    return
                if plan.keeps_data:
                    await rollback.run(plan)
                    return
                await rollback.restore(plan, Backup("/backup", "monday", 0))

        running = Deferred.fromCoroutine(run())
        self.clock.pump([1] * 60)
        return running

    def assert_runs(self, version):
        command = (self.first / "bin/penncloud").resolve()
        self.assertEqual(self.machine.version, version)
        self.assertEqual(command.parents[1], self.machine.running)

    def roll_back(self, source=None, to="0.7"):
        self.successResultOf(self.begin_rollback(source))
        self.assert_runs(to)

    def refused(self, pattern, **options):
        failure = self.failureResultOf(
            self.begin_rollback(**options), UpgradeFailed, ConfigurationError
        )
        self.assertRegex(str(failure.value), pattern)
        self.assert_runs("0.8")

    def kill_at(self, step):
        self.machine.effects[step] = Deferred
        self.addCleanup(self.assertNoResult, self.begin_rollback())


class RollbackTests(RollbackCase):
    def test_it_keeps_the_settings_and_needs_no_backup(self):
        self.clock.advance(3 * 86400)
        write(self.layout.etc / "cloud.json", "new")
        self.roll_back()
        self.assertEqual((self.layout.etc / "cloud.json").read_text(), "new")
        self.assertRegex(self.audit()[0], r"roll back upgrade machine-1 from 0.8\S+ to 0.7 done")

    def test_it_lists_the_protections_that_end(self):
        self.roll_back()
        for each in ("Paused shares and links", "oidc_allow"):
            self.assertRegex("\n".join(self.lines), f"(?s)These protections end.*{each}")

    def test_it_postpones_the_finalization(self):
        self.roll_back()
        self.assertIsNotNone(self.successResultOf(self.common.migrations.deadline()))

    def test_a_finalization_in_the_last_moment_is_noticed(self):
        self.refused("just been finalized", after_plan=lambda: self.set_data_version(DATA_VERSION))

    def mark_upgraded(self, suffix=""):
        """Give the servers whose ids end with a suffix the data version of this release."""
        nodes = [
            replace(x, data_version=DATA_VERSION) if x.id.endswith(suffix) else x
            for x in self.directory.current.nodes
        ]
        self.directory.current = replace(self.directory.current, nodes=nodes)

    def test_the_upgrade_of_an_older_machine_finalizes_nothing(self):
        self.upgrade("0.9")
        version = self.successResultOf(self.common.migrations.version())
        self.assertEqual(version.begun, COMPATIBILITY_FLOOR)

    def test_only_the_next_release_finalizes_the_last_upgrade(self):
        self.mark_upgraded()
        for release, version in (("0.8.1", COMPATIBILITY_FLOOR), ("0.9", DATA_VERSION)):
            self.upgrade(release)
            self.assertEqual(self.successResultOf(self.common.migrations.version()).begun, version)

    def test_the_next_release_waits_for_the_machines_of_the_last_upgrade(self):
        self.mark_upgraded("-1")
        self.fails("the last upgrade is not complete.*older release", "0.9", runs="0.8")

    def test_a_repetition_never_rolls_forward(self):
        self.upgrade("0.8.1")
        for version in ("0.8", "0.7", "0.7"):
            self.roll_back(to=version)

    def test_a_release_with_the_same_data_version_returns_after_the_finalization(self):
        self.set_data_version(DATA_VERSION)
        self.upgrade("0.8.1")
        self.roll_back(to="0.8")
        self.assertTrue(self.audit()[0].endswith("done"))

    def test_a_failed_upgrade_keeps_the_previous_installation(self):
        self.upgrade("0.8.1")
        self.machine.effects["up 0.8.2"] = self.machine.fail
        self.fails("runs 0.8.1", "0.8.2", runs="0.8.1")
        self.roll_back(to="0.8")

    def test_it_goes_only_to_the_previous_release(self):
        self.machine.known = COMPATIBILITY_FLOOR - 1
        self.refused("only to the previous release")

    def test_an_updated_checkout_is_no_earlier_release(self):
        write(self.first / "lib/python3/site-packages/__editable__.penncloud-0.7.pth")
        self.machine.known = DATA_VERSION
        self.refused("runs a checkout.*--rollback SOURCE")

    def test_a_source_replaces_a_missing_release(self):
        self.installations.set_previous(self.machine.running, self.root / "gone")
        self.refused("no earlier release.*--rollback SOURCE")
        self.refused("0.9 is newer", version="0.9")
        self.roll_back("0.7")

    def test_the_old_release_must_accept_the_settings(self):
        self.machine.effects["settings"] = self.machine.fail
        self.refused("does not accept the settings")

    def test_the_cloud_must_spare_the_machine(self):
        self.directory.current = view(THREE, THREE, [1, 2], dead=[3])
        self.refused("cannot spare")

    def test_it_returns_if_the_old_release_does_not_start(self):
        self.machine.effects["up 0.7"] = self.machine.fail
        self.refused(r"runs 0.8\S+ again")

    def test_a_stopped_machine_is_started(self):
        self.machine.set_running(None)
        self.roll_back()

    def test_a_broken_release_is_stopped_by_the_old_one(self):
        async def fail_twice():
            self.machine.effects["down"] = self.machine.fail
            await self.machine.fail()

        self.machine.effects["down"] = fail_twice
        self.roll_back()

    def test_a_release_that_crashes_after_the_checks_is_rolled_back(self):
        async def view_of_old_release(directory):
            if self.machine.version != "0.7":
                raise Unavailable("it has crashed")
            return directory.current

        def crash():
            self.patch(MemoryDirectory, "view", view_of_old_release)

        self.successResultOf(self.begin_rollback(after_plan=crash))
        self.assert_runs("0.7")

    def test_the_first_machine_of_a_dead_cluster_stays_rolled_back(self):
        async def no_quorum(_):
            raise Unavailable("no quorum")

        self.use(Cluster(coordinators=["a:1", "b:1", "c:1"]))
        self.patch(MemoryDirectory, "view", no_quorum)
        self.roll_back()
        self.assertIn("may not serve yet", self.lines[-1])

    def test_a_killed_rollback_goes_on(self):
        for step in ("down", "up 0.7"):
            self.kill_at(step)
            self.roll_back()
            self.assertEqual(list(self.first.glob("releases/*.json")), [])
            self.upgrade("0.8")

    def test_a_killed_upgrade_is_rolled_back(self):
        for step in ("down", "up 0.8.1"):
            self.machine.effects[step] = Deferred
            self.addCleanup(self.assertNoResult, self.begin("0.8.1"))
            self.roll_back(to="0.8")


class RestoreTests(RollbackCase):
    def setUp(self):
        super().setUp()
        self.set_data_version(DATA_VERSION)
        write(self.layout.root / "storage-1/table", "present")

    def tables(self):
        """Return the contents of the data that is set aside, and then of the data in use."""
        return [each.read_text() for each in sorted(self.layout.root.rglob("table"))]

    def test_the_present_data_is_kept_aside(self):
        self.roll_back()
        self.assertEqual(self.tables(), ["present", "restored"])

    def test_a_failed_restore_leaves_the_cloud_as_it_was(self):
        self.machine.effects["restore"] = self.machine.fail
        self.refused("runs as before")
        self.assertEqual(self.tables(), ["present"])

    def test_a_killed_restore_begins_again(self):
        self.kill_at("restore")
        self.fails("a rollback has not ended", "0.9", runs="0.7")
        self.roll_back()
        self.assertEqual(self.tables(), ["present", "restored"])

    def test_a_backup_that_was_restored_long_ago_needs_a_new_plan(self):
        present = self.machine.running
        self.machine.effects["restore"] = (self.layout.root / "rollback/exchange").mkdir
        self.failureResultOf(self.begin_rollback())
        (self.layout.root / "rollback/exchange").rmdir()
        self.machine.effects.clear()
        self.machine.set_running(present)
        self.clock.advance(86400)
        plans = []
        self.successResultOf(self.begin_rollback(after_plan=lambda: plans.append("asked")))
        self.assertEqual((plans, self.tables()), (["asked"], ["present", "restored"]))

    def test_the_exchange_survives_a_crash_at_each_step(self):
        root, rename = self.layout.root, Path.rename
        for crash_at in range(4):
            for name in ("coordinator-1", "storage-1"):
                write(root / name / "table", "present")
                write(root / "rollback" / name / "table", "restored")
            steps = count(-crash_at)

            def crashing(path, target, steps=steps):
                if next(steps) == 0:
                    raise OSError("crash")
                rename(path, target)

            begin_exchange(self.layout, root / "aside")
            self.patch(Path, "rename", crashing)
            self.assertRaises(OSError, complete_exchange, self.layout)
            complete_exchange(self.layout)
            self.assertEqual(self.tables(), ["present", "present", "restored", "restored"])
            shutil.rmtree(root / "aside")
