"""A start waits for the conversion of old data, however long that takes."""

from twisted.internet.defer import Deferred

from penncloud.deploy.conversion_wait import wait_for_conversion
from penncloud.services.base.declarations import convert_old_data
from tests.services.base.jobs_case import CloudCase


class ConversionWaitTests(CloudCase):
    def wait(self):
        self.lines, self.is_frontend_running = [], True

        async def may_wait():
            return self.is_frontend_running

        waiting = wait_for_conversion(self.clock, self.table, may_wait, self.lines.append)
        return Deferred.fromCoroutine(waiting)

    def test_it_ends_with_the_conversion_and_says_once_why_it_waits(self):
        waiting = self.wait()
        self.advance(600)
        self.assertNoResult(waiting)
        self.do(convert_old_data(self.cloud().features))
        self.advance(1)
        self.assertTrue(self.successResultOf(waiting))
        self.assertEqual(self.lines, ["Converting the data of an earlier release"])
        self.assertEqual((self.successResultOf(self.wait()), self.lines), (False, []))

    def test_it_ends_when_nothing_converts_the_data(self):
        waiting = self.wait()
        self.is_frontend_running = False
        self.advance(1)
        self.assertTrue(self.successResultOf(waiting))

    def test_a_store_that_is_down_does_not_hold_the_start(self):
        self.table.is_row_unavailable = lambda _: True
        self.assertEqual((self.successResultOf(self.wait()), self.lines), (False, []))
