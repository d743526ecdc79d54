"""The compatibility floor, rollbacks and finalization in scripts/ec2."""

from pathlib import Path

from penncloud.cli import _main
from penncloud.cli.running import upgrade_hooks
from penncloud.platform.errors import ConfigurationError, PennCloudError
from penncloud.rpc import registration
from penncloud.rpc.registration import COMPATIBILITY_FLOOR
from tests.ec2.case import Ec2TestCase, healthy, write_wheel
from tests.tiers import second_tier

CURRENT = Path(registration.__file__).read_text()
PREVIOUS = f"DATA_VERSION: Final = {COMPATIBILITY_FLOOR}"
TOO_OLD = f"DATA_VERSION: Final = {COMPATIBILITY_FLOOR - 1}"


@second_tier
class RollbackTests(Ec2TestCase):
    def setUp(self):
        super().setUp()
        self.deployment.launch()
        self.names = {x.public_ip: name for name, x in self.deployment.cloud.instances().items()}

    def prepare(self, installed, wheel):
        self.connection.installed = dict.fromkeys(self.names, installed)
        write_wheel(self.wheel, wheel)

    def steps(self):
        return [
            f"{word} {self.names[address]}"
            for address, command in self.connection.commands
            for word in command.split()
            if word in ("install", "postpone")
        ]

    def test_no_release_is_skipped(self):
        for installed, wheel in ((TOO_OLD, CURRENT), ("installed", CURRENT), (CURRENT, TOO_OLD)):
            self.prepare(installed, wheel)
            self.assertRaises(ConfigurationError, self.deployment.upgrade, self.wheel)
            self.assertRaises(ConfigurationError, self.deployment.roll_back, self.wheel)
            self.assertRaises(ConfigurationError, self.deployment.deploy, self.wheel, "a password")
        self.assertEqual(self.connection.files, {})
        self.prepare(PREVIOUS, CURRENT)
        self.deployment.upgrade(self.wheel)
        self.assertEqual(self.steps(), [f"install cloud-{n}" for n in range(1, 6)])

    def test_only_the_next_release_finalizes_the_last_upgrade(self):
        for installed, is_finalized in ((CURRENT, False), (PREVIOUS, True)):
            self.prepare(installed, CURRENT)
            self.deployment.upgrade(self.wheel)
            commands = [command for _, command in self.connection.commands]
            self.assertEqual(any("--finalize" in each for each in commands), is_finalized)

    def test_the_last_machine_postpones_the_finalization_before_each_step(self):
        self.prepare(CURRENT, PREVIOUS)
        self.deployment.roll_back(self.wheel)
        self.assertEqual(self.steps()[::2], ["postpone cloud-3"] * 5)
        self.assertEqual(self.steps()[1::2], [f"install cloud-{n}" for n in (4, 5, 1, 2, 3)])
        command = next(each for _, each in self.connection.commands if "postpone" in each)
        _, _, module, *words = command.split()
        self.assertEqual(module, upgrade_hooks.__name__)
        self.assertEqual(upgrade_hooks.parser().parse_args(words).data_version, COMPATIBILITY_FLOOR)

    def test_no_command_installs_the_previous_release_after_the_finalization(self):
        self.prepare(CURRENT, PREVIOUS)
        self.deployment.finalize()
        words = self.connection.commands[-1][1].split()[1:]
        self.assertTrue(_main.parser("upgrade").parse_args(words).finalize)
        self.connection.failing = "postpone"
        self.assertRaises(PennCloudError, self.deployment.roll_back, self.wheel, force=True)
        self.assertRaises(PennCloudError, self.deployment.upgrade, self.wheel)
        self.assertRaises(PennCloudError, self.deployment.deploy, self.wheel, "a password")
        self.assertEqual(self.connection.files, {})

    def test_an_unhealthy_cluster_needs_force(self):
        self.prepare(CURRENT, PREVIOUS)
        self.connection.statuses = [healthy().replace("live", "dead")]
        self.assertRaises(PennCloudError, self.deployment.roll_back, self.wheel)
        self.assertEqual(self.connection.files, {})
        self.assertRaises(PennCloudError, self.deployment.roll_back, self.wheel, force=True)
        self.assertEqual(set(self.connection.files), set(self.names))
