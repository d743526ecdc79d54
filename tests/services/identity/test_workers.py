"""Several workers of a frontend allow no more guesses, and record no more logins, than one process."""

import random

from attrs import evolve
from twisted.internet.defer import Deferred, DeferredList
from twisted.internet.task import Clock, deferLater
from twisted.trial.unittest import TestCase

from penncloud.platform.config import Cluster
from penncloud.services.cloud import Cloud
from penncloud.services.files.tree.entries import ROOT
from penncloud.services.identity.links.limits import LinkPasswords
from penncloud.store.table import Unavailable
from tests.harness.worker_memory import WorkerMemory
from tests.services.unreliable_table import UnreliableTable
from tests.web.frontend import QUICK, environment_for

RIGHT, ADDRESS = "correct horse", "192.0.2.1"


class WorkerTests(TestCase):
    async def setUp(self):
        self.clock, self.table = Clock(), UnreliableTable()
        environment = environment_for(self.clock, lambda: 1_700_000_000.0)
        self.cloud = Cloud(self.table, environment, Cluster(), hasher=QUICK)
        await self.cloud.accounts.create("anna", RIGHT)
        self.hashes = 0
        slow = evolve(environment, hash_in_thread=self.hash_slowly, shared_memory=WorkerMemory())
        worlds = [evolve(slow, entropy=random.Random(seed).randbytes) for seed in range(4)]
        self.workers = [Cloud(self.table, each, Cluster(), hasher=QUICK) for each in worlds]

    def hash_slowly(self, function, *arguments, **keywords):
        self.hashes += 1
        return deferLater(self.clock, 0.04, function, *arguments, **keywords)

    async def at_once(self, requests):
        """Return the results of those requests that were not rejected."""
        running = [Deferred.fromCoroutine(each) for each in requests]
        self.clock.pump([0.01] * 300)
        return [
            result for is_ok, result in await DeferredList(running, consumeErrors=True) if is_ok
        ]

    async def test_parallel_guesses(self):
        guesses = (
            each.authenticator.log_in("anna", f"guess {number}", ADDRESS)
            for number, each in enumerate(self.workers * 10)
        )
        self.assertEqual(await self.at_once(guesses), [None] * 10)

    async def test_parallel_requests_with_an_old_password_fail_once(self):
        requests = (
            each.authenticator.log_in_program("anna", "old horse", ADDRESS)
            for each in self.workers * 5
        )
        self.assertEqual(await self.at_once(requests), [None] * 20)
        self.assertEqual(self.hashes, 1)
        self.assertIsNotNone(await self.cloud.authenticator.log_in("anna", RIGHT, ADDRESS))

    async def test_login_waits_a_limited_time_for_another_worker(self):
        first, second = (each.authenticator for each in self.workers[:2])
        self.table.hold = lambda row: row.startswith(b"throttle/")
        held = Deferred.fromCoroutine(first.log_in("anna", RIGHT, ADDRESS))
        waiting = Deferred.fromCoroutine(second.log_in("anna", RIGHT, ADDRESS))
        self.clock.advance(60)
        self.failureResultOf(waiting, Unavailable)
        self.table.hold = lambda row: False
        self.table.release()
        self.clock.advance(1)
        self.assertIsNotNone(await held)
        [account] = await self.at_once([second.log_in("anna", RIGHT, ADDRESS)])
        self.assertEqual(account.name, "anna")

    async def test_parallel_guesses_at_the_password_of_a_link(self):
        file = await self.cloud.files.home("anna").create_file(ROOT, "a.txt", b"a")
        shared = await self.cloud.sharing.create_link(
            "anna", file, last_day=None, password="Wind", can_upload=False
        )
        checkers = [LinkPasswords(each) for each in self.workers]
        # One IPv6 network is one visitor.
        guesses = (
            each.verify(shared.access, "Rain", f"2001:db8::{number}")
            for number, each in enumerate(checkers * 10)
        )
        self.assertEqual(await self.at_once(guesses), [False] * 10)

    async def test_login_is_recorded_once(self):
        for address in (ADDRESS, "192.0.2.2"):
            for each in self.workers:
                await each.authenticator.logins.program_logged_in("anna", address, "password")
        page = await self.cloud.audit.page(kind="logins")
        self.assertCountEqual([each.target for each in page.entries], [ADDRESS, "192.0.2.2"])
