from twisted.internet.defer import Deferred

from penncloud.deploy.dns import STATE_RECORD, machine
from penncloud.deploy.dns.duty import IDLE_INTERVAL_S, DnsDuty
from tests.deploy.dns.cloud import CloudCase


class Connection:
    coordinators = ()

    def start(self):
        pass

    def stop(self):
        pass

    def use_coordinators(self, addresses):
        self.coordinators = tuple(addresses)


class DutyTests(CloudCase):
    def test_it_finds_the_store_through_coordinators_that_come_later(self):
        table, coordinators = Connection(), ["first:1"]
        self.patch(machine, "connect_table", lambda *_: table)
        self.successResultOf(self.directory.write_record(STATE_RECORD, b"{}", 0))
        duty = DnsDuty(self.environment, self.layout, self.directory, lambda: coordinators)
        duty.start()
        self.addCleanup(lambda: Deferred.fromCoroutine(duty.stop()))
        coordinators.append("second:1")
        self.clock.advance(IDLE_INTERVAL_S)
        self.assertEqual(table.coordinators, ("first:1", "second:1"))
