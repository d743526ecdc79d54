from __future__ import annotations

from twisted.trial.unittest import TestCase

from penncloud.services.base.throttle import Limit, Throttle, TooManyAttempts
from tests.harness.memory_table import MemoryTable

LIMIT = Limit("test", 3, 60.0)


class ThrottleTests(TestCase):
    def setUp(self) -> None:
        self.wall_s = 1_000_000.0
        self.table = MemoryTable()
        self.throttle = Throttle(self.table, lambda: self.wall_s)

    async def test_limit_holds_until_the_window_ends(self) -> None:
        """Other keys and limits are not affected."""
        for _ in range(3):
            await self.throttle.check(LIMIT, "a")
            await self.throttle.add(LIMIT, "a")
            self.wall_s += 10
        with self.assertRaises(TooManyAttempts) as caught:
            await self.throttle.check(LIMIT, "a")
        self.assertEqual(caught.exception.wait_s, 30.0)
        await self.throttle.check(LIMIT, "b")
        await self.throttle.check(Limit("other", 3, 60.0), "a")
        self.wall_s += 30
        await self.throttle.check(LIMIT, "a")
        await self.throttle.add(LIMIT, "a")
        await self.throttle.check(LIMIT, "a")

    async def test_a_refund_makes_room_for_one_event_and_gives_no_credit(self) -> None:
        await self.throttle.refund(LIMIT, "a")
        for _ in range(3):
            await self.throttle.take(LIMIT, "a")
        await self.throttle.refund(LIMIT, "a")
        await self.throttle.take(LIMIT, "a")
        with self.assertRaises(TooManyAttempts):
            await self.throttle.take(LIMIT, "a")

    async def test_all_servers_count_together(self) -> None:
        other = Throttle(self.table, lambda: self.wall_s)
        for throttle in (self.throttle, other, self.throttle):
            await throttle.add(LIMIT, "a")
        with self.assertRaises(TooManyAttempts):
            await other.check(LIMIT, "a")

    async def test_invented_keys_do_not_evict_a_counter(self) -> None:
        for _ in range(3):
            await self.throttle.add(LIMIT, "a")
        for number in range(10_100):
            await self.throttle.add(LIMIT, f"invented-{number}")
        with self.assertRaises(TooManyAttempts):
            await self.throttle.check(LIMIT, "a")

    async def test_window_that_starts_in_the_future_is_ignored(self) -> None:
        """Such a window was written by a server with a wrong clock."""
        self.wall_s += 1e9
        for _ in range(3):
            await self.throttle.add(LIMIT, "a")
        self.wall_s -= 1e9
        await self.throttle.check(LIMIT, "a")
