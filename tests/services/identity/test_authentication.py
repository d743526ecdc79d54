from __future__ import annotations

import random

from attrs import evolve
from twisted.internet.defer import Deferred, DeferredList
from twisted.internet.task import Clock, deferLater
from twisted.trial.unittest import TestCase

from penncloud.services.base.throttle import TooManyAttempts
from penncloud.services.identity.accounts import Accounts
from penncloud.services.identity.logins.authentication import Authenticator
from penncloud.store.table import Unavailable
from tests.services.unreliable_table import UnreliableTable
from tests.web.frontend import QUICK, environment_for

RIGHT, WRONG = "correct horse", "wrong horse"


class AuthenticatorTests(TestCase):
    async def setUp(self) -> None:  # type: ignore[override]
        self.wall_s = 1_000_000.0
        self.clock = Clock()
        self.table = UnreliableTable()
        self.first, self.second = self.server(1), self.server(2)
        environment = environment_for(self.clock, lambda: self.wall_s)
        for name in ("anna", "berta"):
            await Accounts(self.table, environment, QUICK).create(name, RIGHT)

    def server(self, seed: int) -> Authenticator:
        environment = evolve(
            environment_for(self.clock, lambda: self.wall_s), entropy=random.Random(seed).randbytes
        )
        return Authenticator(self.table, environment, Accounts(self.table, environment, QUICK))

    async def guess(self, name: str, count: int, *, device: str = "") -> int:
        """Guess from a new address each time, at both servers; return how many passwords were tried."""
        tried = 0
        for number in range(count):
            server = (self.first, self.second)[number % 2]
            try:
                self.assertIsNone(await server.log_in(name, WRONG, f"192.0.2.{number}", device))
            except TooManyAttempts:
                continue
            tried += 1
        return tried

    async def test_guesses_from_many_addresses_count_together(self) -> None:
        """The limit per account also applies to accounts that do not exist."""
        for name in ("anna", "nobody"):
            self.assertEqual(await self.guess(name, 100), 10)
            with self.assertRaises(TooManyAttempts):
                await self.first.log_in(name, RIGHT, "198.51.100.1")
        self.assertIsNotNone(await self.first.log_in("berta", RIGHT, "198.51.100.1"))
        self.wall_s += 900
        self.assertIsNotNone(await self.first.log_in("anna", RIGHT, "198.51.100.1"))

    async def test_simultaneous_guesses_for_different_accounts_keep_the_limit_of_the_address(self):
        address = "198.51.100.1"
        for number in range(195):
            await self.first.log_in(f"name-{number}", WRONG, address)
        environment = evolve(
            environment_for(self.clock, lambda: self.wall_s),
            hash_in_thread=lambda function, *args: deferLater(self.clock, 0.1, function, *args),
        )
        slow = Authenticator(self.table, environment, Accounts(self.table, environment, QUICK))
        guesses = [
            Deferred.fromCoroutine(slow.log_in(f"other-{number}", WRONG, address))
            for number in range(20)
        ]
        outcomes = DeferredList(guesses, consumeErrors=True)
        self.clock.pump([0.1] * 90)
        self.assertEqual(sum(was_tried for was_tried, _ in await outcomes), 5)

    async def set_password(self, name, password):
        accounts = Accounts(self.table, environment_for(self.clock, lambda: self.wall_s), QUICK)
        await accounts.set_password(name, password)

    async def test_new_password_ends_each_lockout_of_its_account_only(self):
        device, address = await self.first.device_token("anna"), "198.51.100.1"
        await self.guess("anna", 10)
        await self.guess("anna", 10, device=device)
        for number in range(200):
            await self.first.log_in(f"name-{number}", WRONG, address)
        await self.set_password("anna", "another horse")
        self.assertIsNotNone(await self.first.log_in("anna", "another horse", address, device))
        self.assertIsNotNone(await self.second.log_in("anna", "another horse", address))
        self.assertIsNotNone(await self.second.log_in_program("anna", "another horse", address))
        with self.assertRaises(TooManyAttempts):
            await self.first.log_in("berta", RIGHT, address)

    async def test_each_new_password_allows_ten_guesses(self):
        for _ in range(3):
            await self.set_password("anna", RIGHT)
            self.assertEqual(await self.guess("anna", 30), 10)

    async def test_known_device_is_not_locked_out_by_guesses_from_elsewhere(self) -> None:
        """A known device has its own limit of failed logins."""
        device = await self.first.device_token("anna")
        await self.guess("anna", 20)
        self.assertIsNotNone(await self.second.log_in("anna", RIGHT, "198.51.100.1", device))
        self.assertEqual(await self.guess("anna", 20, device=device), 10)
        with self.assertRaises(TooManyAttempts):
            await self.second.log_in("anna", RIGHT, "198.51.100.1", device)

    async def test_device_is_known_for_accounts_that_logged_in_there(self) -> None:
        """A device token is invalid for other accounts."""
        device = await self.first.device_token("anna")
        shared = await self.second.device_token("berta", device)
        await self.guess("anna", 10)
        await self.guess("berta", 10)
        for name in ("anna", "berta"):
            self.assertIsNotNone(await self.first.log_in(name, RIGHT, "198.51.100.1", shared))
        for useless in (device, "", "x", device[:-1] + "é", f"{'A' * 22}.{'A' * 22}"):
            with self.assertRaises(TooManyAttempts):
                await self.first.log_in("berta", RIGHT, "198.51.100.1", useless)

    async def test_device_token_has_a_maximum_length(self) -> None:
        """The accounts that logged in last are kept."""
        device = ""
        for number in range(50):
            device = await self.first.device_token(f"name-{number}", device)
        self.assertLess(len(device), 256)
        self.assertEqual(await self.first.device_token("name-49", device), device)

    async def test_names_tried_from_one_network_count_together(self) -> None:
        """All addresses of an IPv6 /64 network count as one client."""
        for number in range(200):
            await self.first.log_in(f"name-{number}", WRONG, f"2001:db8::{number:x}")
        with self.assertRaises(TooManyAttempts):
            await self.second.log_in("anna", RIGHT, "2001:db8::ffff:1")
        self.assertIsNotNone(await self.second.log_in("anna", RIGHT, "2001:db8:0:1::1"))

    async def test_default_password_is_for_this_machine_only(self) -> None:
        accounts = Accounts(self.table, environment_for(self.clock, lambda: self.wall_s), QUICK)
        await accounts.create("admin", "password", reserved_names=True, default_password=True)
        self.assertIsNone(await self.first.log_in("admin", "password", "192.0.2.1"))
        for address in ("127.0.0.1", "::1"):
            self.assertIsNotNone(await self.first.log_in("admin", "password", address))

    async def test_successful_login_writes_nothing(self) -> None:
        device = await self.first.device_token("anna")
        self.table.mutations_left = 0
        self.assertIsNotNone(await self.first.log_in("anna", RIGHT, "192.0.2.1"))
        self.assertIsNotNone(await self.first.log_in("anna", RIGHT, "192.0.2.1", device))

    async def test_sign_ups_are_limited_by_address(self) -> None:
        for number in range(200):
            server = (self.first, self.second)[number % 2]
            await server.sign_up(f"name-{number}", RIGHT, f"2001:db8::{number:x}")
        with self.assertRaises(TooManyAttempts):
            await self.first.sign_up("carla", RIGHT, "2001:db8::ffff:1")
        await self.first.sign_up("carla", RIGHT, "192.0.2.2")

    async def test_parallel_guesses_do_not_exceed_the_limit(self) -> None:
        environment = environment_for(self.clock, lambda: self.wall_s)
        slow = evolve(
            environment, hash_in_thread=lambda f, *a, **k: deferLater(self.clock, 0.04, f, *a, **k)
        )
        accounts = Accounts(self.table, slow, QUICK)
        server = Authenticator(self.table, slow, accounts)
        guesses = [
            Deferred.fromCoroutine(server.log_in("anna", WRONG, f"192.0.2.{number}"))
            for number in range(50)
        ]
        self.clock.pump([0.04] * 50)
        results = await DeferredList(guesses, consumeErrors=True)
        self.assertEqual(sum(tried for tried, _ in results), 10)

    async def test_parallel_recoveries_do_not_exceed_the_limit(self) -> None:
        """An account gets at most five mails a day with a link for a new password."""
        self.table.hold = lambda row: row.startswith(b"throttle/")
        requests = [
            Deferred.fromCoroutine(self.first.count_recovery("anna", f"192.0.2.{number}"))
            for number in range(10)
        ]
        self.table.hold = lambda row: False
        self.table.release()
        results = await DeferredList(requests, consumeErrors=True)
        self.assertEqual(sum(counted for counted, _ in results), 5)

    async def test_login_waits_a_limited_time_for_an_earlier_one(self) -> None:
        self.table.hold = lambda row: row.startswith(b"throttle/")
        first = Deferred.fromCoroutine(self.first.log_in("anna", RIGHT, "192.0.2.1"))
        second = Deferred.fromCoroutine(self.first.log_in("anna", RIGHT, "192.0.2.2"))
        self.clock.advance(60)
        self.failureResultOf(second, Unavailable)
        self.table.hold = lambda row: False
        self.table.release()
        self.assertIsNotNone(await first)
        self.assertIsNotNone(await self.first.log_in("anna", RIGHT, "192.0.2.1"))
