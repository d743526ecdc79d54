"""Base class of the tests of accounts, groups and grants that need no real feature."""

from __future__ import annotations

from twisted.internet.defer import Deferred
from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.base.records import RowCache
from tests.harness.clouds import cloud_on
from tests.harness.memory_table import WRITES, MemoryTable
from tests.web.frontend import environment_for

PASSWORD = "a good password"
START_S = 1_000_000.0


class IdentityCase(SynchronousTestCase):
    """A cloud with the users ann, bob, carl and dora. The test sets the wall clock, `now`."""

    def setUp(self):
        self.now, self.clock, self.table = START_S, Clock(), MemoryTable()
        self.environment = environment_for(self.clock, lambda: self.now)
        self.cloud = cloud_on(self.table, self.environment)
        self.accounts = self.cloud.accounts
        for name in ("ann", "bob", "carl", "dora"):
            self.do(self.accounts.create(name, PASSWORD))

    def do(self, coroutine):
        """Assert that a coroutine succeeds, and return its result."""
        return self.successResultOf(Deferred.fromCoroutine(coroutine))

    def refused(self, error, coroutine):
        return self.failureResultOf(Deferred.fromCoroutine(coroutine), error).value

    def collect(self, iterator):
        async def collect():
            return [each async for each in iterator]

        return self.do(collect())

    def account(self, name):
        return self.do(self.accounts.get(name))

    def before_next_write(self, coroutine, row=b""):
        """Run a coroutine just before the next mutation of a row whose name starts with `row`."""

        async def interrupt(request):
            if request.row.startswith(row):
                hook.stop()
                await coroutine

        hook = self.table.before(WRITES, interrupt)

    def cached(self, compute):
        """Return a function that gives the result of `compute` through a warm `RowCache`."""
        cache = RowCache("test", self.table, 100_000, lambda: self.now)
        for _ in range(3):
            self.do(cache.get("key", compute))
        return lambda: self.do(cache.get("key", compute))
