"""Frontends renew the public certificate, and warn the administrators if they cannot."""

from __future__ import annotations

import email
import email.policy
import random
import time
from email.utils import formatdate
from types import SimpleNamespace

from hypothesis import given, settings
from hypothesis import strategies as st
from twisted.internet.defer import Deferred, succeed
from twisted.internet.task import Clock, deferLater
from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.config import Cluster, Http
from penncloud.platform.dns.lookups import DnsClient
from penncloud.platform.environment import Environment
from penncloud.services.cluster.certificate_windows import parse_retry_after
from penncloud.services.cluster.certificates import read_renewal_state
from penncloud.services.identity.accounts import Accounts
from penncloud.services.mail.mailbox.folders import INBOX
from penncloud.services.mail.queue.items import Queue
from penncloud.services.mail.storage.bodies import Bodies
from penncloud.store.client.directory import NodeInfo
from penncloud.web.node import HttpNode
from penncloud.web.server import Backend
from tests.harness.clouds import cloud_on
from tests.harness.memory_directory import MemoryDirectory
from tests.harness.memory_table import WRITES, MemoryTable
from tests.services.cluster.mock_authority import FIRST_ID, MockAuthority, problem, window
from tests.services.dns_zone import Zone
from tests.web.frontend import QUICK, run_here

HOUR_S, DAY_S = 3600, 86400
PASSWORD = "correct horse battery"
NO_DNS = problem(400, "dns", "NXDOMAIN looking up A for cloud.example.org")


class RenewalTestCase(SynchronousTestCase):
    """Two frontends. Their calls in threads take a moment, so that they overlap."""

    def setUp(self):
        self.start = int(time.time()) + DAY_S
        self.clock, self.table = Clock(), MemoryTable()
        chance = random.Random(1)
        self.environment = Environment(
            self.clock,
            lambda: self.start + self.clock.seconds(),
            chance,
            chance.randbytes,
            lambda *call: deferLater(self.clock, 0, *call),
            hash_in_thread=run_here,
        )
        self.authority = MockAuthority(self.environment.now)
        self.addCleanup(self.authority.stop)
        self.accounts = Accounts(self.table, self.environment, QUICK)
        self.nodes = []
        self.configure()

    def configure(self, dns=None, **keys):
        """Start or restart the frontends."""
        for node in self.nodes:
            self.result(node.stop())
        keys = {"acme_names": ["cloud.example.org"], "acme_url": self.authority.url} | keys
        cluster = Cluster(domain="example.org", **keys)
        server = SimpleNamespace(port=1, start=lambda: succeed(None), stop=lambda: succeed(None))
        directory = MemoryDirectory()
        directory.set(NodeInfo("lb", "lb-1", "127.0.0.1", 1, 1, "live"))
        backend = Backend(self.table, None, directory, None)
        roles = [Http(id=f"http-{number}", admin_password=PASSWORD) for number in (1, 2)]
        self.nodes = [
            HttpNode(self.environment, cluster, role, backend, server, hasher=QUICK, dns=dns)
            for role in roles
        ]
        for node in self.nodes:
            self.result(node.start())

    def result(self, coroutine):
        running = Deferred.fromCoroutine(coroutine)
        self.clock.advance(0)
        return self.successResultOf(running)

    def day(self, number):
        """Return a Unix time."""
        return self.start + number * DAY_S

    def check_at(self, *days):
        for number in days:
            self.clock.advance(self.day(number) - self.environment.now())

    def get_first_certificate(self):
        self.clock.advance(60)
        self.assertEqual(self.authority.issued, 1)

    def state(self):
        return self.result(read_renewal_state(self.table))

    def inbox(self, user="admin"):
        async def read():
            bodies = Bodies(self.table, self.environment)
            mailbox = cloud_on(self.table, self.environment).mail.mailbox(user)
            return [
                email.message_from_bytes(
                    await bodies.read_all(entry.id, 100_000), policy=email.policy.default
                )
                async for _, entry in mailbox.messages(INBOX, range(1, 20))
            ]

        return self.result(read())

    def queued(self):
        async def read():
            queue = Queue(self.table, self.environment, "smtp-1", 1)
            return sorted([item.recipients[0].address async for item in queue.all()])

        return self.result(read())


class NameTests(RenewalTestCase):
    def test_the_job_adds_the_names_that_lead_to_the_cloud(self):
        names = {"cloud.example.org", "mta-sts.example.org", "autoconfig.example.org"}
        self.configure(DnsClient(Zone({each: [{"A": "192.0.2.1"}] for each in names})))
        self.get_first_certificate()
        self.assertEqual({each["value"] for each in self.authority.orders[0]["identifiers"]}, names)


class WindowTests(RenewalTestCase):
    def test_renews_in_the_window_and_names_the_old_certificate(self):
        self.authority.renewal_info = window(self.day(20), self.day(22))
        self.get_first_certificate()
        self.check_at(19.9)
        self.assertEqual((self.authority.asked, self.authority.issued), ([FIRST_ID], 1))
        self.check_at(22)
        self.assertEqual([each.get("replaces") for each in self.authority.orders], [None, FIRST_ID])
        self.authority.renewal_info = window(self.day(80), self.day(82))
        self.check_at(22.1, 23)
        self.assertNotEqual(self.authority.asked[-1], FIRST_ID)
        self.assertEqual((self.authority.issued, self.inbox()), (2, []))

    def test_window_can_be_later_than_two_thirds_of_the_lifetime(self):
        self.authority.renewal_info = window(self.day(70), self.day(72))
        self.get_first_certificate()
        self.check_at(1, 61, 69)
        self.assertEqual(self.authority.issued, 1)

    def test_window_after_the_expiry_does_not_let_the_certificate_expire(self):
        self.authority.renewal_info = window(self.day(100), self.day(102))
        self.get_first_certificate()
        self.check_at(86)
        self.assertEqual(self.authority.issued, 2)

    def test_window_that_moves_into_the_past_is_followed_at_once(self):
        self.authority.renewal_info = window(self.day(60), self.day(62))
        self.get_first_certificate()
        self.check_at(1)
        self.authority.renewal_info = window(self.day(0), self.day(1))
        self.check_at(1.26)
        self.assertEqual(self.authority.issued, 2)

    def test_random_time_is_chosen_once_for_a_window(self):
        self.authority.renewal_info = window(self.day(20), self.day(30))
        self.get_first_certificate()
        times = iter([self.day(29)])
        self.patch(
            self.environment.random, "uniform", lambda a, b: next(times, a) if a > 1e9 else a
        )
        self.check_at(21, 24, 28)
        self.assertEqual(self.authority.issued, 1)
        self.check_at(29)
        self.assertEqual(self.authority.issued, 2)

    def assert_asks_again_after(self, interval_s):
        before = len(self.authority.asked)
        if interval_s > 60:
            self.clock.advance(interval_s - 60)
        self.assertEqual(len(self.authority.asked), before, interval_s)
        self.clock.advance(60)
        self.assertEqual(len(self.authority.asked), before + 1, interval_s)

    def test_retry_after_is_followed_within_limits(self):
        self.get_first_certificate()
        for text, interval_s in (
            (formatdate(self.environment.now() + DAY_S + 3 * HOUR_S, usegmt=True), 3 * HOUR_S),
            ("7200", 7200),
            ("0", 60),
            ("9" * 400, DAY_S),
            ("soon", 6 * HOUR_S),
            (None, 6 * HOUR_S),
        ):
            self.authority.renewal_info = window(self.day(60), self.day(62), text)
            self.clock.advance(DAY_S)
            self.assert_asks_again_after(interval_s)

    def test_temporary_errors_are_retried_a_few_times_and_keep_the_window(self):
        self.authority.renewal_info = window(self.day(20), self.day(21))
        self.get_first_certificate()
        self.check_at(1)
        self.authority.renewal_info = (503, b"", {})
        self.check_at(2)
        for interval_s in (60, 120, 240, 480, 960, 6 * HOUR_S):
            self.assert_asks_again_after(interval_s)
        self.check_at(21)
        self.assertEqual(self.authority.issued, 2)

    def test_invalid_responses_leave_the_decision_to_the_lifetime(self):
        self.get_first_certificate()
        for response in (
            window(self.day(0), self.day(0)),
            window(self.day(1), self.day(0)),
            window(self.day(0), self.day(1), padding="x" * 100_000),
            (200, {"suggestedWindow": {"start": "today", "end": 1}}, {}),
            (200, b"<html>\xff", {}),
            (200, [], {}),
            problem(404, "malformed"),
        ):
            self.authority.renewal_info = response
            self.clock.advance(DAY_S)
            self.assert_asks_again_after(6 * HOUR_S)
        self.check_at(59.9)
        self.assertEqual(self.authority.issued, 1)
        self.check_at(60.1)
        self.assertEqual(self.authority.issued, 2)

    def test_times_can_have_fractions_and_offsets(self):
        period = {"start": "2020-01-02T04:00:00.123456789+02:00", "end": "2020-01-03t04:00:00z"}
        self.authority.renewal_info = (200, {"suggestedWindow": period}, {})
        self.get_first_certificate()
        self.check_at(1)
        self.assertEqual(self.authority.issued, 2)

    def test_expired_certificate_is_renewed_without_asking(self):
        self.authority.renewal_info = window(self.day(60), self.day(62))
        self.get_first_certificate()
        self.check_at(91)
        self.assertEqual((self.authority.asked, self.authority.issued), ([], 2))

    def test_authority_without_windows_gets_ordinary_orders(self):
        self.authority.lifetime_days = 6
        self.get_first_certificate()
        self.check_at(3.9, 4.1)
        self.assertEqual([each.get("replaces") for each in self.authority.orders], [None, None])

    def test_order_is_repeated_if_the_certificate_cannot_be_replaced(self):
        self.authority.renewal_info = window(self.day(0), self.day(1))
        self.get_first_certificate()
        for response in (problem(409, "alreadyReplaced"), problem(403, "unauthorized")):
            self.authority.replaces_response = response
            self.authority.orders.clear()
            self.clock.advance(DAY_S)
            self.assertEqual(["replaces" in each for each in self.authority.orders], [True, False])
        self.assertEqual((self.authority.issued, self.inbox()), (3, []))

    def test_certificate_for_other_names_replaces_none(self):
        self.authority.renewal_info = window(self.day(60), self.day(62))
        self.get_first_certificate()
        self.configure(acme_names=["other.example.org"])
        self.check_at(1)
        self.assertEqual([each.get("replaces") for each in self.authority.orders], [None, None])

    @settings(max_examples=100, derandomize=True, deadline=None, database=None)
    @given(st.text() | st.from_regex(r"Mon, \d{1,3} Jan \d{1,12} \d\d:\d\d:\d\d [+-]\d{4}"))
    def test_any_retry_after_is_a_duration_or_invalid(self, text):
        self.assertGreaterEqual(parse_retry_after(text, 1e9) or 0, 0)


class FailureTests(RenewalTestCase):
    def test_pause_that_the_authority_asks_for_is_kept(self):
        self.authority.order_response = problem(429, "rateLimited", headers={"Retry-After": "7200"})
        self.clock.pump([60, 7140])
        self.assertEqual(len(self.authority.orders), 1)
        self.clock.advance(60)
        self.assertEqual(len(self.authority.orders), 2)

    def test_short_lived_certificate_gets_shorter_pauses(self):
        self.authority.lifetime_days = 6
        self.get_first_certificate()
        self.authority.order_response = NO_DNS
        self.check_at(*(4.1 + n / 4 for n in range(7)))
        self.assertEqual(self.state().next_at - self.environment.now(), 3 * HOUR_S)

    def test_unexpected_response_is_a_failure_and_does_not_end_the_renewals(self):
        self.authority.order_response = (201, {"status": "ready"}, {})
        self.clock.advance(60)
        self.assertEqual((self.state().failures, len(self.inbox())), (1, 1))
        self.authority.order_response = None
        self.check_at(1)
        self.assertEqual(self.authority.issued, 1)


class WarningTests(RenewalTestCase):
    def fail_from_now(self, response=NO_DNS):
        self.get_first_certificate()
        self.authority.order_response = response

    def test_each_address_of_each_administrator_gets_one_message(self):
        for name, is_admin in (("ada", True), ("bob", False), ("eve", True)):
            self.result(self.accounts.create(name, PASSWORD, administrator=is_admin))
            self.result(self.accounts.set_recovery_address(name, f"{name}@example.net"))
        self.result(self.accounts.set_enabled("eve", False))
        self.configure(acme_email="ops@example.com,ada@example.net")
        self.fail_from_now()
        self.check_at(61, 62, 63)
        self.assertEqual(self.state().failures, 3)
        self.assertEqual([len(self.inbox(n)) for n in ("admin", "ada", "bob", "eve")], [1, 1, 0, 0])
        self.assertEqual(self.queued(), ["ada@example.net", "ops@example.com"])

    def test_message_names_the_expiry_the_cause_and_the_remedy(self):
        url = "https://ca.example/incident"
        self.authority.renewal_info = window(self.day(1), self.day(2), explanationURL=url)
        self.fail_from_now()
        self.check_at(2)
        (message,) = self.inbox()
        self.assertIn("cloud.example.org cannot be renewed", message["subject"])
        expiry = time.strftime("%Y-%m-%d %H:%M UTC", time.gmtime(self.day(90) + 60))
        for part in (expiry, "NXDOMAIN looking up A", "correct the DNS records", url):
            self.assertIn(part, message.get_content())

    def test_unreachable_authority_is_named(self):
        self.get_first_certificate()
        self.authority.stop()
        self.check_at(61)
        (message,) = self.inbox()
        self.assertIn(f"{self.authority.url}: Connection refused", message.get_content())
        self.assertIn("check acme_url", message.get_content())

    def days_with_a_message(self, days):
        found = []
        for number in days:
            self.check_at(number + 0.01)
            found += [number] * (len(self.inbox()) - len(found))
        return found

    def test_reminders_come_as_the_expiry_nears_and_then_end(self):
        self.fail_from_now()
        days = [59, 60, 61, 75, 76, 77, *range(82, 93), 200]
        self.assertEqual(self.days_with_a_message(days), [60, 76, 83, 87, 89, 90])
        self.assertIn("has expired", self.inbox()[-1]["subject"])

    def test_short_lived_certificate_gets_reminders_too(self):
        self.authority.lifetime_days = 6
        self.fail_from_now()
        self.assertEqual(self.days_with_a_message([3, 4, 4.5, 5, 5.5, 6, 7]), [4, 5, 6])

    def test_success_is_reported_once_and_the_next_failure_again(self):
        self.fail_from_now()
        self.check_at(61)
        self.authority.order_response = None
        self.check_at(62, 63, 64)
        self.assertEqual(len(self.inbox()), 2)
        self.assertIn("There is a new certificate", self.inbox()[1]["subject"])
        self.authority.order_response = NO_DNS
        self.check_at(123)
        self.assertIn("cannot be renewed", self.inbox()[2]["subject"])

    def test_missing_first_certificate_is_reported_once(self):
        self.authority.order_response = NO_DNS
        self.check_at(1, 2, 100)
        subjects = [each["subject"] for each in self.inbox()]
        self.assertEqual(subjects, ["There is no certificate for cloud.example.org yet"])

    def test_warning_about_a_removed_name_does_not_hide_a_later_one(self):
        self.fail_from_now()
        self.configure(acme_names=["cloud.example.org", "typo.example.org"])
        self.check_at(1)
        self.configure()
        self.check_at(2, 59)
        self.assertEqual(len(self.inbox()), 1)
        self.check_at(61)
        self.assertEqual(len(self.inbox()), 2)

    def test_interrupted_mailing_continues_with_the_remaining_addresses(self):
        self.configure(acme_email="not an address,ops@example.com")
        self.fail_from_now()
        outage = self.table.refuse(
            WRITES,
            lambda write: (
                write.row.startswith(b"message/") and "ops@example.com" in str(write.operations)
            ),
        )
        self.check_at(61)
        self.assertEqual((len(self.inbox()), self.queued()), (1, []))
        outage.stop()
        self.check_at(61.01, 62)
        self.assertEqual((len(self.inbox()), self.queued()), (1, ["ops@example.com"]))
