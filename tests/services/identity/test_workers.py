"""Several workers of a frontend allow no more guesses, and record no more logins, than one process."""

import random

from attrs import evolve
from twisted.internet.defer import Deferred, DeferredList
from twisted.internet.task import Clock, deferLater
from twisted.trial.unittest import TestCase

from penncloud.platform.config import Cluster
from penncloud.services.base.concurrency import MAX_WORKER_WAIT_S
from penncloud.services.cloud import Cloud
from penncloud.services.files.tree.entries import ROOT
from penncloud.services.identity.links.limits import LinkPasswords
from tests.harness.memory_table import MemoryTable
from tests.harness.worker_memory import WorkerMemory
from tests.web.frontend import QUICK, environment_for

RIGHT, ADDRESS = "correct horse", "192.0.2.1"


class WorkerTests(TestCase):
    async def setUp(self):
        self.clock, self.table = Clock(), MemoryTable()
        environment = environment_for(self.clock, lambda: 1_700_000_000.0)
        self.cloud = Cloud(self.table, environment, Cluster(), hasher=QUICK)
        await self.cloud.accounts.create("anna", RIGHT)
        self.hashes, self.hangs = 0, False
        slow = evolve(environment, hash_in_thread=self.hash_slowly, shared_memory=WorkerMemory())
        worlds = [evolve(slow, entropy=random.Random(seed).randbytes) for seed in range(4)]
        self.workers = [Cloud(self.table, each, Cluster(), hasher=QUICK) for each in worlds]

    def hash_slowly(self, function, *arguments, **keywords):
        self.hashes += 1
        if self.hangs:
            return Deferred()
        return deferLater(self.clock, 0.04, function, *arguments, **keywords)

    async def at_once(self, requests):
        """Return the results of those requests that were not rejected."""
        running = [Deferred.fromCoroutine(each) for each in requests]
        self.clock.pump([0.01] * 300)
        results = self.successResultOf(DeferredList(running, consumeErrors=True))
        return [result for is_ok, result in results if is_ok]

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

    def hang(self, request):
        """Start a request in the first worker, whose password check never ends."""
        self.hangs = True
        hanging = Deferred.fromCoroutine(request)
        self.hangs = False
        self.assertNoResult(hanging)
        return hanging

    async def test_a_hanging_worker_blocks_no_logins(self):
        first, second = (each.authenticator for each in self.workers[:2])
        self.hang(first.log_in_program("anna", RIGHT, ADDRESS))
        login = Deferred.fromCoroutine(second.log_in_program("anna", RIGHT, ADDRESS))
        self.clock.pump([0.1] * int(20 * MAX_WORKER_WAIT_S + 5))
        self.assertEqual(self.successResultOf(login).name, "anna")
        # Later logins do not wait again.
        accounts = await self.at_once(second.log_in("anna", RIGHT, ADDRESS) for _ in range(20))
        self.assertEqual([each.name for each in accounts], ["anna"] * 20)

    async def test_a_hanging_worker_allows_one_more_guess_in_each_other_worker(self):
        self.hang(self.workers[0].authenticator.log_in("anna", RIGHT, ADDRESS))
        self.hashes = 0
        guesses = [
            Deferred.fromCoroutine(each.authenticator.log_in("anna", "guess", ADDRESS))
            for each in self.workers[1:] * 10
        ]
        self.clock.pump([0.01] * 600)
        self.successResultOf(DeferredList(guesses, consumeErrors=True))
        self.assertIn(self.hashes, range(10, 13))

    async def test_workers_take_turns_again_after_a_hang(self):
        first, second = (each.authenticator for each in self.workers[:2])
        hanging = self.hang(first.log_in("anna", RIGHT, ADDRESS))
        login = Deferred.fromCoroutine(second.log_in("anna", RIGHT, ADDRESS))
        self.clock.pump([0.1] * int(10 * MAX_WORKER_WAIT_S + 5))
        self.assertEqual(self.successResultOf(login).name, "anna")
        hanging.cancel()
        self.failureResultOf(hanging)
        await self.test_parallel_guesses()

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
