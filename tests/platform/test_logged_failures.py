from twisted.internet.defer import Deferred, fail
from twisted.logger import Logger
from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.logged_failures import failures_logged


class LoggedFailureTests(SynchronousTestCase):
    def setUp(self):
        self.events = []

    async def wait_for(self, deferred):
        with failures_logged(Logger(observer=self.events.append), "it has failed"):
            await deferred

    def test_error_is_logged(self):
        self.successResultOf(self.wait_for(fail(KeyError())))
        self.assertEqual([each["log_failure"].type for each in self.events], [KeyError])

    def test_discarded_coroutine_is_not_logged(self):
        coroutine = self.wait_for(Deferred())
        coroutine.send(None)
        coroutine.close()
        self.assertEqual(self.events, [])
