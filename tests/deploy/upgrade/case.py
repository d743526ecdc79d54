"""A fake machine, and the base class of the tests that upgrade it."""

import os
from pathlib import Path

from msgspec.structs import replace
from twisted.internet.defer import Deferred
from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase

from penncloud.deploy.data_directory.layout import Layout
from penncloud.deploy.upgrade.installations import Installations, release_of
from penncloud.deploy.upgrade.journal import Journal
from penncloud.deploy.upgrade.observer import Observer
from penncloud.deploy.upgrade.procedure import Upgrade
from penncloud.deploy.upgrade.programs import UpgradeFailed
from penncloud.deploy.upgrade.runners import Detached
from penncloud.deploy.upgrade.sources import parse_source
from penncloud.deploy.upgrade.switching import Choices
from penncloud.platform.config import Cluster
from penncloud.platform.errors import ConfigurationError
from penncloud.rpc.registration import COMPATIBILITY_FLOOR
from penncloud.services.backups.plan.plans import BackupPlans
from penncloud.services.backups.plan.state import Made
from penncloud.services.common import Common
from tests.deploy.upgrade.wheels import make_wheel, write
from tests.harness.environment import environment
from tests.harness.memory_directory import MemoryDirectory
from tests.harness.memory_table import MemoryTable
from tests.store.coordinator import views
from tests.store.coordinator.views import THREE

OWN = ("storage-1", "http-1", "coordinator-1")


def view(*machines, data_version=COMPATIBILITY_FLOOR, **options):
    """Return the view of a cluster whose servers have one release, by default the previous one."""
    cloud = views.view(*machines, **options)
    return replace(cloud, nodes=[replace(x, data_version=data_version) for x in cloud.nodes])


def add_package(installation, name):
    write(installation / f"lib/python3/site-packages/{name}.dist-info/METADATA")


class FakeMachine:
    """Stands for `Programs`. `effects` has coroutine functions by step, such as "up 0.5"."""

    def __init__(self, directory, running):
        self.directory, self.running = directory, running
        self.steps, self.effects = [], {}

    async def run(self, program, *words, **options):
        installation = Path(program).parent.parent
        step = next((each for each in ("venv", "install", "down", "up") if each in words), "")
        if step == "venv":
            self.python = program
            write(words[-1] / "bin/penncloud")
        elif step == "install":
            self.installed = (words[-2].read_text(), Path(words[-1]).name)
            add_package(installation, "penncloud-" + installation.name.partition("+")[0])
        elif step == "down":
            self.set_running(None)
        elif step == "up":
            self.set_running(installation)
            self.variables = options["env"]
            step = f"up {self.version}"
        self.steps.append(step)
        if step in self.effects:
            await self.effects.pop(step)()

    @property
    def version(self):
        return self.running and release_of(self.running).version

    def set_running(self, installation):
        self.running, present = installation, self.directory.current
        state = "live" if installation else "dead"
        nodes = [
            replace(x, state=state, pid=x.pid + 1) if x.id in OWN else x for x in present.nodes
        ]
        self.directory.current = replace(present, nodes=nodes)

    async def fail(self):
        raise UpgradeFailed("it is broken")


class UpgradeCase(SynchronousTestCase):
    first_version = "0.4"

    def setUp(self):
        self.root = Path(self.mktemp()).absolute()
        self.first, self.layout = self.root / "opt", Layout(self.root / "data")
        for name in ("pyvenv.cfg", "bin/penncloud"):
            write(self.first / name)
        add_package(self.first, f"penncloud-{self.first_version}")
        write(self.layout.etc / "cloud.json", "old")
        self.clock, self.directory, self.lines = Clock(), MemoryDirectory(), []
        self.directory.current = view(THREE, THREE, THREE)
        self.common = Common(MemoryTable(), environment(self.clock), Cluster())
        self.machine = FakeMachine(self.directory, self.first)
        made = Made("monday", self.common.environment.now(), "/backup", 1, 1)
        self.successResultOf(BackupPlans(self.common).record_backup(made))

    def observer(self):
        return Observer(self.common, self.directory, OWN, self.layout, self.lines.append)

    def begin(self, version="0.5", **choices):
        machine, report, uid = self.machine, self.lines.append, os.geteuid()
        installations = Installations(self.first, uid, machine, report)
        installations.prepare()
        upgrade = Upgrade(
            self.observer(),
            installations,
            Journal(installations.directory, self.layout.root),
            programs=machine,
            choices=Choices("root", 20, **choices),
            report=report,
        )
        runner = machine.running and Detached(
            str(machine.running),
            uid,
            0,
            [],
            0,
            str(self.layout.root),
            b"KEY=a=b\0PYTHONPATH=/old\0",
        )
        source = parse_source(str(make_wheel(self.root / f"{version} (1).whl", version)))
        running = Deferred.fromCoroutine(upgrade.run(source, runner))
        self.clock.pump([1] * 60)
        return running

    def upgrade(self, version="0.5", **choices):
        command = self.successResultOf(self.begin(version, **choices))
        self.assertEqual(self.machine.version, version)
        self.assertEqual(command.resolve(), self.machine.running / "bin/penncloud")

    def fails(self, pattern, version="0.5", runs="0.4"):
        failure = self.failureResultOf(self.begin(version), UpgradeFailed, ConfigurationError)
        self.assertRegex(str(failure.value), pattern)
        self.assertEqual(self.machine.version, runs)

    def installed(self):
        return sorted(x.name.partition("+")[0] for x in self.first.glob("releases/*+*"))

    def audit(self):
        entries = self.successResultOf(self.common.audit.page()).entries
        return [" ".join(each.row[2:]).strip() for each in entries]
