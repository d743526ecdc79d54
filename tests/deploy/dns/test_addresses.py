"""The addresses in DNS follow the machines. The seconds are those of a simulated clock."""

import msgspec
from msgspec.structs import replace

from penncloud.deploy.dns.state import Connection
from penncloud.deploy.dns.zones import ProviderFailed
from penncloud.platform.errors import ConfigurationError
from penncloud.services.cluster.dns_report import Provider
from penncloud.services.cluster.floating_address import (
    ADDRESS_RECORD,
    REPORT_RECORD,
    FloatingAddress,
    MachineReport,
)
from penncloud.store.coordinator.cluster_records import update_record
from tests.deploy.dns.cloud import ALL, DOMAIN, HOST, CloudCase


class _ConnectedCase(CloudCase):
    def setUp(self):
        super().setUp()
        self.connect()
        self.first, self.second, self.third = self.machines

    def after(self, seconds):
        self.wait(seconds)
        return self.values()


class FailureTests(_ConnectedCase):
    def test_machine_with_a_closed_port_is_out_until_it_has_served_for_a_while(self):
        self.third.problem = "port 25 (SMTP): no connection"
        self.assertEqual(self.after(14), ALL[:2])
        self.assertIn("out of DNS: port 25", self.warnings()["machine-3"])
        self.assertIn(f"ip4:{ALL[2]}", self.values(DOMAIN, "TXT")[0])
        self.third.problem = ""
        self.assertEqual([self.after(15), self.after(15), self.warnings()], [ALL[:2], ALL, {}])

    def test_holder_of_the_lease_is_taken_out_by_another(self):
        self.cut_off(self.first)
        self.assertEqual(self.after(10), ALL[1:])

    def test_short_failure_changes_nothing(self):
        before, self.third.problem = self.zones.changes, "no answer"
        self.wait(6)
        self.third.problem = ""
        self.wait(60)
        self.assertEqual(self.zones.changes, before)

    def test_flapping_machine_stays_out_for_longer(self):
        for expected in (ALL, ALL, ALL[:2]):
            self.third.problem = "no answer"
            self.wait(15)
            self.third.problem = ""
            self.assertEqual(self.after(30), expected)
        self.assertIn("failed 3 times", self.warnings()["machine-3"])
        self.assertEqual(self.after(20), ALL)

    def test_last_address_stays_until_another_machine_serves(self):
        for each in self.machines:
            each.problem = "no answer"
            self.wait(20)
        self.assertEqual(self.values(), ALL[2:])
        self.assertIn("still in DNS", self.warnings()["machine-3"])
        self.first.problem = ""
        self.assertEqual(self.after(18), ALL[:1])

    def test_minority_changes_nothing(self):
        self.second.problem = self.third.problem = "no answer"
        self.wait(8)
        self.directory.unavailable = True
        self.assertEqual(self.after(60), ALL)

    def test_withdrawn_machine_is_out_at_once_without_a_warning(self):
        self.third.reason = "it is being upgraded"
        self.assertEqual((self.after(4), self.warnings()), (ALL[:2], {}))
        self.assertFalse(self.report().machines["machine-3"].is_published)
        self.third.reason = ""
        self.assertEqual(self.after(30), ALL)

    def test_machine_that_dies_while_withdrawn_is_reported(self):
        self.third.reason = "it is being upgraded"
        self.wait(4)
        self.cut_off(self.third)
        self.wait(320)
        self.assertIn("down", self.warnings()["machine-3"])

    def test_removed_machine_leaves_no_trace(self):
        self.directory.set(*self.directory.current.nodes[:2])
        self.wait(5)
        self.assertEqual([each for each in self.zones.records if ALL[2] in each.value], [])

    def test_foreign_address_beside_ours_stays(self):
        self.add(HOST, "A", "192.0.2.80")
        self.cut_off(self.third)
        self.assertEqual(self.after(15), [*ALL[:2], "192.0.2.80"])


class PublicAddressTests(_ConnectedCase):
    def give(self, machine, *addresses):
        self.apply(self.admin.set_addresses("ada", machine.name, addresses))

    def float(self, **report):
        for name, value in {
            ADDRESS_RECORD: FloatingAddress("10.0.0.100", 24),
            REPORT_RECORD + "machine-2": MachineReport("10.0.0.100/24", **report),
        }.items():
            self.finish(
                update_record(self.directory, name, lambda _, x=value: msgspec.json.encode(x))
            )

    def remove_first(self):
        self.cut_off(self.first)
        self.directory.set(*self.directory.current.nodes[1:])

    def test_addresses_as_people_copy_them(self):
        self.give(self.third, " 10.9.9.9/24, [FD00::3]")
        self.assertEqual(self.report().machines["machine-3"].addresses, ["10.9.9.9", "fd00::3"])

    def test_loopback_is_refused_for_a_machine_in_a_network(self):
        with self.assertRaisesRegex(ConfigurationError, "cannot reach a machine at 127.0.0.1"):
            self.give(self.third, "127.0.0.1")
        self.assertRaises(ConfigurationError, self.connect, addresses=["::1"])

    def test_public_address_stays_if_only_private_ones_are_left(self):
        self.give(self.first, "1.2.3.4")
        self.remove_first()
        self.assertEqual(self.after(20), ["1.2.3.4"])
        self.assertIn("dns address machine-2", self.warnings()["machine-2"])
        self.give(self.first)
        self.assertEqual(self.values(), ALL[1:])

    def test_name_by_which_machines_reach_one_of_them_is_not_changed(self):
        self.give(self.first, ALL[0])
        first, *others = self.directory.current.nodes
        self.directory.set(replace(first, host=HOST), *others)
        self.wait(5)
        self.delete(HOST, "A")
        self.add(HOST, "A", ALL[0])
        self.assertEqual(self.after(40), ALL[:1])
        self.assertIn("--advertise", self.warnings()["notes"])
        self.configure("cluster.acme_names=new.example.org", "smtp.hostname=new.example.org")
        self.assertEqual((self.after(40), self.values("new.example.org")), (ALL[:1], ALL))

    def test_floating_address_is_published_only_while_machines_can_have_it(self):
        for report, expected in (
            ({}, ALL),
            ({"holds": True}, ["10.0.0.100"]),
            ({}, ["10.0.0.100"]),
            ({"defect": "keepalived is not installed"}, ALL),
        ):
            self.float(**report)
            self.assertEqual(self.after(5), expected)

    def test_own_addresses_of_machines_are_not_those_of_a_router(self):
        self.give(self.third, ALL[2], "fd00::3")
        self.float(holds=True)
        self.assertEqual((self.after(5), self.values(HOST, "AAAA")), (["10.0.0.100"], []))

    def test_address_of_the_router_outlasts_a_machine_and_changes_through_any(self):
        self.float(holds=True)
        self.give(self.first, "1.2.3.4")
        self.remove_first()
        self.assertEqual(self.after(20), ["1.2.3.4"])
        self.give(self.second, "1.2.3.5")
        self.assertEqual(
            self.values() + self.values(DOMAIN, "TXT"), ["1.2.3.5", "v=spf1 mx ip4:1.2.3.5 -all"]
        )

    def test_given_addresses_follow_their_machine(self):
        self.give(self.third, "10.9.9.9", "FD00:0::3")
        self.assertEqual((self.values()[2], self.values(HOST, "AAAA")), ("10.9.9.9", ["fd00::3"]))
        self.cut_off(self.third)
        self.assertEqual((self.after(15), self.values(HOST, "AAAA")), (ALL[:2], []))

    def test_private_addresses_are_not_mixed_with_public_ones(self):
        self.give(self.first, "1.2.3.4")
        self.assertEqual(self.values(), ["1.2.3.4"])
        self.assertIn("dns address machine-2", self.warnings()["machine-2"])

    def test_floating_address_or_its_router_replaces_the_machines(self):
        self.float(holds=True)
        self.assertEqual(self.after(5), ["10.0.0.100"])
        self.give(self.first, "1.2.3.4")
        self.cut_off(self.first)
        self.assertEqual(self.after(20), ["1.2.3.4"])
        self.assertEqual(self.report().floating, ["1.2.3.4"])


class ProviderTests(_ConnectedCase):
    def test_minimum_ttl_and_few_requests(self):
        self.assertEqual(self.connect(Connection(Provider("cloudflare", "token"))).ttl_s, 60)
        before = self.zones.requests
        self.wait(310)
        self.assertEqual(self.zones.requests, before + 1)

    def test_failure_is_reported_and_retried_with_pauses(self):
        before, self.zones.error = self.zones.requests, ProviderFailed("it is down")
        self.cut_off(self.third)
        self.wait(200)
        self.assertLess(self.zones.requests, before + 10)
        self.assertIn("it is down", self.warnings()["provider"])
        self.zones.error = None
        self.assertEqual((self.after(70), list(self.warnings())), (ALL[:2], ["machine-3"]))

    def test_pause_also_binds_the_next_holder(self):
        self.zones.error = ProviderFailed("too many requests", 100)
        self.wait(35)
        self.zones.error = None
        self.cut_off(self.first)
        self.assertEqual([self.after(80), self.after(30)], [ALL, ALL[1:]])

    def test_machine_that_cannot_reach_the_provider_gives_way(self):
        self.block_provider(self.first)
        self.third.problem = "no answer"
        self.assertEqual(self.after(35), ALL[:2])

    def test_refused_record_does_not_delay_addresses(self):
        self.delete(DOMAIN, "MX")
        self.zones.refused = {f"MX:{DOMAIN}"}
        self.wait(100)
        self.assertIn("REFUSED", self.warnings()["refused"])
        self.cut_off(self.third)
        self.assertEqual(self.after(10), ALL[:2])
