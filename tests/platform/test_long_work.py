"""Tests of the slices of long work, and of the queue in which it waits between them."""

from __future__ import annotations

import random
import socket
from operator import itemgetter

from twisted.internet.defer import CancelledError, Deferred
from twisted.internet.protocol import Factory, Protocol
from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.scheduling.long_work import (
    CHUNK_ITEMS,
    MAX_WAIT_S,
    SLICE_S,
    IdleQueue,
    paced,
    paced_sorted,
    sorted_in_runs,
)
from penncloud.platform.scheduling.prompt_reactor import PromptReactor
from tests.harness.environment import environment
from tests.harness.slices import Slices


class SliceTests(SynchronousTestCase):
    def setUp(self):
        self.slices = Slices(environment(Clock()))

    def _loop(self, size, cost=1):
        async def loop():
            async for _ in paced(self.slices.environment, range(size)):
                self.slices.count(cost)

        self.successResultOf(loop())

    def test_a_loop_gives_way_after_each_slice_at_any_size(self):
        for size in (100, 1000):
            self.slices.reset()
            self._loop(size)
            self.assertLessEqual(self.slices.longest, Slices.ITEMS + 1)
            self.assertLessEqual(self.slices.pauses, size // Slices.ITEMS)

    def test_a_short_loop_and_a_single_item_do_not_wait(self):
        self._loop(Slices.ITEMS - 1)
        self._loop(1, cost=1000)
        self.assertEqual(self.slices.pauses, 0)

    def test_a_paced_sort_is_stable_and_gives_way(self):
        chance = random.Random(1)

        def key(item):
            self.slices.count()
            return item[0]

        for size in (0, 7, 3 * CHUNK_ITEMS, 12 * CHUNK_ITEMS + 1):
            items = [(chance.randrange(50), index) for index in range(size)]
            for reverse in (False, True):
                self.slices.reset()
                sort = paced_sorted(self.slices.environment, items, key, reverse=reverse)
                expected = sorted(items, key=lambda item: item[0], reverse=reverse)
                self.assertEqual(self.successResultOf(sort), expected)
                self.assertLessEqual(self.slices.longest, 4 * CHUNK_ITEMS)


class ThreadTests(SynchronousTestCase):
    def test_a_sort_in_runs_is_stable(self):
        for size in (0, 7, 5 * CHUNK_ITEMS):
            items = [(number * 37 % 50, number) for number in range(size)]
            for reverse in (False, True):
                expected = sorted(items, key=itemgetter(0), reverse=reverse)
                self.assertEqual(sorted_in_runs(items, itemgetter(0), reverse=reverse), expected)


class _Turns:
    """A reactor whose turns the test makes."""

    def __init__(self):
        self.is_idle = True
        self.now_s = 0.0
        self._calls = []

    def seconds(self):
        return self.now_s

    def callLater(self, _delay_s, function, *arguments):
        self._calls.append((function, arguments))

    def turn(self, busy_s=0.0):
        self.is_idle = not busy_s
        self.now_s += busy_s
        calls, self._calls = self._calls, []
        for function, arguments in calls:
            function(*arguments)
        return bool(calls)


class IdleQueueTests(SynchronousTestCase):
    def setUp(self):
        self.reactor = _Turns()
        self.queue = IdleQueue(self.reactor)
        self.slices = []

    def _start(self, name, slices=1000):
        async def work():
            for _ in range(slices):
                await self.queue.wait()
                self.slices.append(name)
                self.reactor.now_s += SLICE_S

        return Deferred.fromCoroutine(work())

    def test_pieces_of_work_alternate_with_one_slice_in_a_turn(self):
        self._start("a", 3)
        self._start("b", 2)
        for turns in range(1, 6):
            self.reactor.turn()
            self.assertEqual(self.slices, list("ababa"[:turns]))
        self.assertFalse(self.reactor.turn())

    def test_slices_on_an_idle_reactor_do_not_make_it_busy(self):
        self._start("a", 3)
        for _ in range(3):
            self.reactor.turn()
        self.reactor.turn(busy_s=5 * SLICE_S)
        self.reactor.busy_s = self.reactor.now_s
        self.assertAlmostEqual(self.queue.busy_s(), 5 * SLICE_S)

    def test_work_is_not_starved_on_a_reactor_that_is_never_idle(self):
        self._start("a")
        self.reactor.turn(busy_s=0.9 * MAX_WAIT_S)
        self.assertEqual(self.slices, [])
        for _ in range(100):
            self.reactor.turn(busy_s=0.6 * MAX_WAIT_S)
        self.assertApproximates(len(self.slices) * SLICE_S / self.reactor.now_s, 0.2, 0.06)

    def test_cancelled_work_does_not_stop_the_others(self):
        cancelled = self._start("a")
        self._start("b", 1)
        cancelled.cancel()
        self.failureResultOf(cancelled, CancelledError)
        while self.reactor.turn():
            pass
        self.assertEqual(self.slices, ["b"])

    def test_a_request_with_many_messages_meets_no_slice(self):
        self.reactor = reactor = PromptReactor()
        self.addCleanup(reactor._poller.close)
        self.addCleanup(reactor.waker.connectionLost, None)
        self.addCleanup(reactor.disconnectAll)
        ticks = iter(range(10**6))
        reactor.seconds = lambda: next(ticks) * 1e-9
        events = []

        class Countdown(Protocol):
            def dataReceived(self, data):
                events.append("message")
                if data[0]:
                    self.transport.write(bytes([data[0] - 1]))

        first, second = socket.socketpair()
        with first, second:
            first.send(bytes([19]))
            for end in (first, second):
                end.setblocking(False)
                factory = Factory.forProtocol(Countdown)
                reactor.adoptStreamConnection(end.fileno(), socket.AF_UNIX, factory)
        reactor.iterate()
        IdleQueue(reactor).wait().addCallback(lambda _: events.append("slice"))
        for _ in range(30):
            reactor.iterate()
        self.assertEqual(events, [*["message"] * 20, "slice"])
