"""The steps of an upgrade, with a cloud in memory and imitations of pip and of the servers."""

import os
import shutil
import sys
import tempfile
from pathlib import Path

from twisted.internet.defer import CancelledError, Deferred
from twisted.internet.task import deferLater
from twisted.trial.unittest import SkipTest, SynchronousTestCase

from penncloud.deploy.serving import withdrawal
from penncloud.deploy.upgrade import conditions
from penncloud.deploy.upgrade.installations import Installations, require_protected
from penncloud.deploy.upgrade.programs import Programs
from penncloud.deploy.upgrade.runners import Detached
from penncloud.deploy.upgrade.sources import Source
from penncloud.platform.errors import ConfigurationError
from penncloud.rpc.registration import COMPATIBILITY_FLOOR
from penncloud.services.base.migrations import DataVersion
from tests.deploy.upgrade.case import UpgradeCase, add_package, view
from tests.deploy.upgrade.wheels import write
from tests.harness.memory_directory import MemoryDirectory
from tests.store.coordinator.views import THREE


class UpgradeTests(UpgradeCase):
    def test_the_command_follows_and_the_upgrade_is_audited(self):
        self.upgrade()
        self.assertEqual((self.first / "bin/penncloud").resolve().parents[1], self.machine.running)
        self.assertRegex(self.audit()[0], r"upgrade machine-1 from 0.4 to 0.5\+\w{8} done")
        self.assertEqual(self.successResultOf(self.directory.read_records("")), {})

    def test_the_new_release_gets_the_python_of_the_command(self):
        self.upgrade()
        self.assertEqual(self.machine.python, Path(sys.executable).resolve())

    def test_a_python_that_the_servers_cannot_run_is_refused_before_anything_is_done(self):
        self.patch(sys, "_base_executable", "/home/ada/python/bin/python3")
        installations = Installations(self.first, os.geteuid() + 1, self.machine, print)
        installing = installations.install(Source("wheel", "new.whl"), self.first)
        failure = self.failureResultOf(installing, ConfigurationError)
        self.assertIn("no access to /home", str(failure.value))
        self.assertEqual(self.machine.steps, [])

    def test_a_checkout_keeps_its_command(self):
        write(self.first / "lib/python3/site-packages/__editable__.penncloud-0.4.pth")
        self.upgrade()
        self.assertFalse((self.first / "bin/penncloud").is_symlink())

    def test_it_uses_the_new_lock_and_the_old_extras_and_variables(self):
        add_package(self.first, "psycopg-3.2")
        self.upgrade()
        wanted = ("attrs==99\n", "penncloud-0.5-py3-none-any.whl[postgres]")
        self.assertEqual((self.machine.installed, self.machine.variables), (wanted, {"KEY": "a=b"}))

    def test_the_machine_is_withdrawn_only_while_it_restarts(self):
        seen = []

        async def look():
            seen.append(bool(withdrawal(self.layout)))

        self.machine.effects = dict.fromkeys(("install", "down", "up 0.5"), look)
        self.upgrade()
        self.assertEqual((seen, withdrawal(self.layout)), ([False, True, True], ""))

    def test_a_repetition_restarts_nothing(self):
        self.upgrade()
        self.machine.steps.clear()
        self.upgrade()
        self.assertEqual(self.machine.steps, [])

    def test_two_installations_are_kept(self):
        for version in ("0.5", "0.6", "0.10"):
            self.upgrade(version)
        self.assertEqual(self.installed(), ["0.10", "0.6"])

    def test_a_downgrade_is_refused(self):
        self.fails("0.3 is older than the running release 0.4", "0.3")


class ConditionTests(UpgradeCase):
    def test_a_single_machine_with_an_older_release_is_told_the_way(self):
        self.directory.current = view([1], [1], [1], data_version=COMPATIBILITY_FLOOR - 1)
        self.fails("too old.*backup, stop all machines, install")
        self.assertEqual(self.machine.steps, [])

    def test_the_backup_must_be_recent(self):
        self.clock.advance(27 * 3600)
        self.fails("27 hours old.*--without-backup")
        self.upgrade(without_backup=True)

    def test_it_is_refused_while_another_of_three_is_down(self):
        self.directory.current = view(THREE, THREE, [1, 2], dead=[3])
        self.fails("cannot spare machine-1.*machine-3 are down")
        self.upgrade(force=True)

    def test_a_machine_that_dies_during_the_installation_is_noticed(self):
        async def lose():
            self.directory.current = view(THREE, THREE, [1, 2], dead=[3])

        self.machine.effects["install"] = lose
        self.fails("cannot spare")

    def test_it_waits_for_copies(self):
        self.directory.current = view(THREE, THREE, [1, 2])
        self.fails("still to be replicated")
        self.clock.callLater(9, setattr, self.directory, "current", view(THREE, THREE, THREE))
        self.upgrade()

    def test_the_turn_of_another_machine_counts_until_it_expires(self):
        turn = self.observer().turn("machine-2", 600)
        self.successResultOf(turn.__aenter__())
        self.fails("machine-2 is being upgraded.*10 minutes")
        self.clock.advance(600)
        self.upgrade()

    def test_a_small_cloud_is_told_its_pause(self):
        two = view([1, 2], [1], [1, 2])
        for cloud, machine, words in (
            (view([1], [1], [1]), "machine-1", "only machine, so the cloud is unavailable"),
            (two, "machine-1", "needs machine-1, so the cloud is unavailable"),
            (two, "machine-2", "goes on"),
            (view([1], [], [1]), "machine-1", "unavailable"),  # PostgreSQL
            (view([1, 2], [], [1]), "machine-1", "goes on"),
        ):
            self.assertEqual(conditions.obstacle(cloud, machine), "")
            self.assertIn(words, conditions.expected_pause(cloud, machine))

    def test_with_postgresql_another_machine_must_serve(self):
        self.assertIn("down", conditions.obstacle(view([1, 2], [], [1], dead=[2]), "machine-1"))

    def test_the_next_step_names_the_machines_that_are_left(self):
        cloud = view([1, 2], [1], [1, 2])
        self.assertIn("command on machine-2 (", conditions.next_step(cloud, ["machine-1"]))
        self.assertIn("All machines", conditions.next_step(cloud, ["machine-1", "machine-2"]))


class FailureTests(UpgradeCase):
    def test_a_failed_installation_leaves_nothing(self):
        self.machine.effects["install"] = self.machine.fail
        self.fails("it is broken")
        self.assertEqual(list(self.first.glob("releases/*")), [])

    def test_an_interrupted_installation_leaves_nothing(self):
        self.machine.effects["install"] = Deferred
        running = self.begin()
        running.cancel()
        self.failureResultOf(running, CancelledError)
        self.assertEqual((self.installed(), self.machine.version), ([], "0.4"))

    def test_it_goes_back_with_the_old_settings(self):
        async def fail():
            write(self.layout.etc / "cloud.json", "new")
            await self.machine.fail()

        self.machine.effects["up 0.5"] = fail
        self.fails("runs 0.4 again")
        self.assertEqual((self.layout.etc / "cloud.json").read_text(), "old")
        self.assertFalse((self.first / "bin/penncloud").is_symlink())
        self.assertIn("failed", self.audit()[0])

    def test_it_goes_back_if_the_release_dies_after_its_start(self):
        async def die_soon():
            self.clock.callLater(3, self.machine.set_running, None)

        self.machine.effects["up 0.5"] = die_soon
        self.fails("runs 0.4 again")

    def test_the_wait_for_a_first_answer_does_not_count_as_serving(self):
        async def start_slowly():
            async def late_view(_):
                patch.restore()
                await deferLater(self.clock, 8)
                return await self.directory.view()

            patch = self.patch(MemoryDirectory, "view", late_view)
            self.clock.callLater(10, self.machine.set_running, None)

        self.machine.effects["up 0.5"] = start_slowly
        self.fails("runs 0.4 again")

    def test_it_goes_back_if_the_release_crashes_between_the_checks(self):
        async def crashes(*_):
            return int(self.clock.seconds()) // 3 if self.machine.version == "0.5" else 0

        self.patch(Detached, "crashes", crashes)
        self.fails("runs 0.4 again")

    def test_converted_data_needs_a_restore_or_a_corrected_release(self):
        async def convert():
            await self.common.migrations.advance(DataVersion(begun=99))
            self.machine.set_running(None)

        self.machine.effects["up 0.5"] = convert
        self.fails(
            "Data is converted.*opt/bin/python -Pm penncloud.cli restore.*monday in /backup",
            runs=None,
        )
        self.assertNotIn("up 0.4", self.machine.steps)
        self.upgrade("0.6")

    def test_it_says_how_to_restore_if_the_old_release_refuses(self):
        self.machine.effects = dict.fromkeys(("up 0.5", "up 0.4"), self.machine.fail)
        self.fails("does not start either.*penncloud.cli restore")

    def test_a_killed_upgrade_goes_on_with_one_start(self):
        for version, step in (("0.5", "venv"), ("0.6", "down"), ("0.7", "up 0.7")):
            self.machine.effects[step] = Deferred
            killed = self.begin(version)
            self.addCleanup(self.assertNoResult, killed)
            self.upgrade(version)
            self.assertEqual(self.machine.steps.count(f"up {version}"), 1)
        self.assertEqual(len(self.audit()), 3)
        self.assertEqual(list(self.first.glob("releases/journal*")), [])

    def forget_an_upgrade(self):
        self.machine.effects["up 0.5"] = Deferred
        self.addCleanup(self.assertNoResult, self.begin())
        self.clock.advance(27 * 3600)
        write(self.layout.etc / "cloud.json", "changed")

    def test_a_forgotten_upgrade_skips_no_checks_after_a_server_is_removed(self):
        self.forget_an_upgrade()
        self.directory.set(*(x for x in self.directory.current.nodes if x.id != "http-1"))
        self.fails("27 hours old", "0.6", runs="0.5")

    def test_a_forgotten_upgrade_undoes_no_later_settings(self):
        self.forget_an_upgrade()
        self.machine.set_running(None)
        self.machine.effects["up 0.6"] = self.machine.fail
        self.fails("runs 0.4 again", "0.6")
        self.assertEqual((self.layout.etc / "cloud.json").read_text(), "changed")


class ProtectionTests(SynchronousTestCase):
    def test_root_refuses_code_that_the_servers_can_change(self):
        if os.geteuid() != 0:
            raise SkipTest("needs root")
        root = Path(tempfile.mkdtemp())
        self.addCleanup(shutil.rmtree, root)
        for name in ("safe", "owned", "open"):
            write(root / name / "setup.py")
        os.chown(root / "owned", 4711, 0)
        (root / "open/setup.py").chmod(0o666)
        (root / "linked").symlink_to("owned")
        require_protected([root / "safe/setup.py"], 4711, "")
        for name in ("owned", "open", "linked"):
            with self.assertRaises(ConfigurationError):
                require_protected([root / name / "setup.py"], 4711, "")

    def test_the_python_of_the_first_installation_may_be_gone(self):
        if os.geteuid() != 0:
            raise SkipTest("needs root")
        first = Path(self.enterContext(tempfile.TemporaryDirectory()))
        write(first / "pyvenv.cfg")
        (first / "bin").mkdir()
        (first / "bin/python").symlink_to("removed")
        installations = Installations(first, 4711, Programs(None), print)
        installations.prepare()
        self.assertTrue(installations.directory.is_dir())
