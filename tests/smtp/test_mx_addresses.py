from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.config import Smtp
from penncloud.platform.dns.lookups import DnsClient
from penncloud.smtp.mx import MAX_ADDRESSES, MailRouter
from tests.harness.environment import environment
from tests.services.dns_zone import Zone


class AddressTests(SynchronousTestCase):
    def test_many_ipv4_addresses_leave_room_for_ipv6(self):
        records = [{"A": f"192.0.2.{n}"} for n in range(9)] + [{"AAAA": "2001:db8::1"}]
        router = MailRouter(environment(Clock()), Smtp(), DnsClient(Zone({"mx.test": records})))
        found = self.successResultOf(router.addresses("mx.test", allow_private=True))
        self.assertEqual(found[MAX_ADDRESSES - 1 :], ["2001:db8::1"])
