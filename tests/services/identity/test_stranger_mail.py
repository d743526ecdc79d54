"""The limits of mail that strangers cause."""

from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.base.throttle import Throttle, TooManyAttempts
from penncloud.services.identity.stranger_mail import (
    AWAITED_PER_ITEM_RECIPIENT,
    PER_CLIENT,
    StrangerMail,
)
from tests.harness.memory_table import WRITES, MemoryTable


class StrangerMailTests(SynchronousTestCase):
    def setUp(self):
        self.clock = Clock()
        self.table = MemoryTable()
        self.mail = StrangerMail(Throttle(self.table, self.clock.seconds), self.clock)

    def admit(self, recipient, client="192.0.2.1", purpose="forms"):
        return self.mail.admit(purpose, "item", recipient, client)

    def test_the_spellings_of_an_address_share_a_limit(self):
        for each in ("ann@example.org", "A.nn@Example.org", "ann+1@example.org"):
            self.successResultOf(self.admit(each))
        self.failureResultOf(self.admit("ann+2@example.org", "192.0.2.2"), TooManyAttempts)
        self.successResultOf(self.admit("ann@example.org", purpose="guests"))
        self.clock.advance(3600)
        self.successResultOf(self.admit("ann@example.org"))

    def test_mail_whose_link_was_used_counts_for_no_limit(self):
        for _ in range(PER_CLIENT.events + 1):
            self.successResultOf(self.admit("ann@example.org"))
            self.successResultOf(self.mail.refund("forms", "item", "ann@example.org", "192.0.2.1"))
        for _ in range(3):
            self.successResultOf(self.admit("ann@example.org"))
        self.failureResultOf(self.admit("ann@example.org"), TooManyAttempts)

    def test_simultaneous_notices_cannot_exceed_their_limit(self):
        def admit():
            return self.mail.admit_awaited("form", "ann@example.org")

        async def take_last_notice(_request):
            hook.stop()
            await admit()

        for _ in range(AWAITED_PER_ITEM_RECIPIENT.events - 1):
            self.successResultOf(admit())
        hook = self.table.before(WRITES, take_last_notice)
        self.failureResultOf(admit(), TooManyAttempts)

    def test_a_refused_network_does_not_use_up_the_limit_of_a_recipient(self):
        for number in range(PER_CLIENT.events):
            self.successResultOf(self.admit(f"p{number}@example.org", f"2001:db8::{number}"))
        for _ in range(3):
            self.failureResultOf(self.admit("ann@example.org", "2001:db8::f"), TooManyAttempts)
        self.successResultOf(self.admit("ann@example.org"))
