"""Setting the floating address, its findings, and handing it over. The tests play the agents."""

from ipaddress import IPv4Interface
from types import SimpleNamespace

from twisted.internet.defer import Deferred
from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase

from penncloud.deploy.data_directory.layout import Layout
from penncloud.deploy.floating.admin import AddressAdmin, NotTaken
from penncloud.deploy.floating.orders import Status
from penncloud.deploy.machines.hand_over import hand_over
from penncloud.deploy.serving import withdrawal
from penncloud.platform.errors import ConfigurationError
from penncloud.platform.i18n import tr, with_advice
from penncloud.platform.i18n.encoding import encode_worded
from penncloud.services.cluster import dns_report
from penncloud.services.cluster.floating_address import (
    REPORT_RECORD,
    Fitness,
    MachineReport,
    read_placement,
)
from penncloud.store.client.directory import NodeInfo
from penncloud.store.coordinator.state import ClusterRecord
from tests.harness.memory_directory import MemoryDirectory

ADDRESS = "10.0.0.50/24"


class Audit(list):
    async def record(self, *entry):
        self.append(entry)


class Keeper:
    defect = ""

    async def give(self, order):
        return Status(self.defect)

    async def close(self):
        pass


class CloudCase(SynchronousTestCase):
    def setUp(self):
        self.clock, self.cloud, self.audit, self.keeper = (
            Clock(),
            MemoryDirectory(),
            Audit(),
            Keeper(),
        )
        self.admin = AddressAdmin(self.clock, self.cloud, self.audit, self.keeper)
        self.agents(a="live", b="live")

    def agents(self, **states):
        self.cloud.set(*(NodeInfo("agent", x, x, 1, 1, states[x], machine=x) for x in states))

    def write(self, name, value):
        self.cloud.records[name] = ClusterRecord(encode_worded(value), 1)

    def report(self, machine, **fields):
        self.write(REPORT_RECORD + machine, MachineReport(ADDRESS, **fields))

    def set(self, address=ADDRESS, **report):
        setting = Deferred.fromCoroutine(self.admin.set("root", IPv4Interface(address)))
        self.report("a", **report)
        self.clock.pump([1] * 135)
        return setting

    def placement(self):
        return self.successResultOf(read_placement(self.cloud))


class AdminTests(CloudCase):
    def problems(self):
        return [(x.level, x.key, x.advice) for x in self.placement().findings() if x.level != "ok"]

    def test_setting_and_removing_are_audited(self):
        self.assertEqual(self.successResultOf(self.set(holds=True)).holder, "a")
        removing = Deferred.fromCoroutine(self.admin.remove("root"))
        self.clock.advance(5)
        self.assertEqual(str(self.successResultOf(removing)), ADDRESS)
        self.assertEqual(self.cloud.records, {})
        self.assertEqual(
            self.audit,
            [("root", f"{verb} floating address", ADDRESS) for verb in ("set", "remove")],
        )

    def test_an_address_in_use_is_not_stored(self):
        self.keeper.defect = "in use"
        self.failureResultOf(self.set(), ConfigurationError)
        self.assertEqual((self.placement(), self.audit), (None, []))

    def test_the_previous_address_returns_if_nobody_takes_the_new_one(self):
        self.set(holds=True)
        self.failureResultOf(self.set("10.0.0.51/24", holds=True), NotTaken)
        self.assertEqual(str(self.placement().setting), ADDRESS)

    def test_findings(self):
        self.set(holds=True)
        self.assertEqual(self.problems(), [("warn", "b", "see `penncloud address show`")])
        self.report("b", defect=with_advice(tr("keepalived is missing"), tr("install it")))
        self.assertEqual(self.problems(), [("warn", "b", "install it")])
        self.report("b", fitness=Fitness.WITHDRAWN, problem="it is being upgraded")
        self.assertEqual(self.problems(), [])
        self.agents(a="dead", b="live")
        self.assertEqual(self.problems(), [("bad", "holder", "see `penncloud address show`")])


class HandOverTests(CloudCase):
    def hand_over(self):
        layout, self.printed = Layout.at(self.mktemp()), []
        layout.create()
        layout.configuration("agent-1").write_text('[cluster]\nmachine = "a"\n')

        async def upgrade():
            environment = SimpleNamespace(reactor=self.clock)
            async with hand_over(environment, layout, self.cloud, "upgrade", self.printed.append):
                self.assertEqual(withdrawal(layout), "upgrade")
            self.assertEqual(withdrawal(layout), "")

        return Deferred.fromCoroutine(upgrade())

    def publish(self, **machines):
        entries = {name: dns_report.MachineEntry([name], x) for name, x in machines.items()}
        self.write(dns_report.RECORD, dns_report.DnsReport("rfc2136", 30, machines=entries))

    def test_nothing_is_awaited_without_an_address_or_a_successor(self):
        self.successResultOf(self.hand_over())
        self.assertEqual(self.printed, [])
        self.set(holds=True)
        self.publish(a=True)
        self.successResultOf(self.hand_over())

    def test_waits_until_another_machine_has_the_address(self):
        self.set(holds=True)
        self.report("b")
        waiting = self.hand_over()
        self.report("a")
        self.clock.advance(1)
        self.assertNoResult(waiting)
        self.report("b", holds=True)
        self.clock.advance(1)
        self.successResultOf(waiting)

    def test_waits_for_dns_and_then_for_its_ttl(self):
        self.publish(a=True, b=True)
        waiting = self.hand_over()
        self.clock.pump([1] * 5)
        self.publish(a=False, b=True)
        self.clock.pump([1] * 30)
        self.assertNoResult(waiting)
        self.clock.advance(1)
        self.successResultOf(waiting)

    def test_goes_on_if_nothing_moves(self):
        self.set(holds=True)
        self.report("b")
        self.publish(a=True, b=True)
        waiting = self.hand_over()
        self.clock.pump([1] * 200)
        self.successResultOf(waiting)
