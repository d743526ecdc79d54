"""The lock with which the requests of a process take turns."""

from twisted.internet.defer import Deferred, succeed
from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.base.concurrency import MAX_LOCK_QUEUE, MAX_LOCK_WAIT_S, KeyedLock
from penncloud.store.table import Unavailable


class KeyedLockTests(SynchronousTestCase):
    def setUp(self):
        self.clock, self.gate, self.order = Clock(), Deferred(), []
        self.lock = KeyedLock(self.clock)
        self.hold(0, until=self.gate)

    def hold(self, number, key="key", until=None):
        async def work():
            async with self.lock.hold(key) as has_waited:
                await (until or succeed(None))
                self.order.append(number)
                return has_waited

        return Deferred.fromCoroutine(work())

    def test_a_full_queue_runs_in_order_and_holds_up_no_other_key(self):
        waiting = [self.hold(each) for each in range(1, MAX_LOCK_QUEUE)]
        self.failureResultOf(self.hold(MAX_LOCK_QUEUE), Unavailable)
        self.assertFalse(self.successResultOf(self.hold(-1, "other")))
        self.gate.callback(None)
        self.assertTrue(all(map(self.successResultOf, waiting)))
        self.assertEqual(self.order, list(range(-1, MAX_LOCK_QUEUE)))
        self.assertEqual(self.clock.getDelayedCalls(), [])

    def test_those_who_give_up_neither_free_nor_block_the_lock(self):
        late = self.hold(1)
        self.clock.advance(MAX_LOCK_WAIT_S)
        self.failureResultOf(late, Unavailable)
        cancelled, last = self.hold(2), self.hold(3)
        cancelled.cancel()
        self.failureResultOf(cancelled)
        self.assertNoResult(last)
        self.gate.callback(None)
        self.assertEqual(self.order, [0, 3])
