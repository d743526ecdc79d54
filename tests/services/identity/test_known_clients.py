"""Strangers cannot lock out known browsers and apps, and nobody gets more guesses for that."""

from __future__ import annotations

import random
from itertools import count

from attrs import evolve
from twisted.internet.defer import Deferred
from twisted.internet.task import Clock
from twisted.trial.unittest import TestCase

from penncloud.services.base.throttle import TooManyAttempts
from penncloud.services.identity.accounts import Accounts, Revocation
from penncloud.services.identity.credentials import KNOWN_CLIENTS
from penncloud.services.identity.logins.authentication import Authenticator
from penncloud.services.identity.logins.known_clients import (
    BROWSER_LIFETIME_S,
    MAX_KNOWN,
    NETWORK_LIFETIME_S,
)
from penncloud.services.identity.rows import USER_ROWS
from tests.services.unreliable_table import UnreliableTable
from tests.web.frontend import QUICK, environment_for

RIGHT = "correct horse"
OFFICE, HOME, STRANGER, HOTEL = "192.0.2.1", "2001:db8::1", "198.51.100.1", "203.0.113.1"
DAY_S = 86_400


class KnownClientTests(TestCase):
    async def setUp(self):
        self.wall_s = 1_000_000.0
        self.table = UnreliableTable()
        self.environment = environment_for(Clock(), lambda: self.wall_s)
        self.accounts = Accounts(self.table, self.environment, QUICK)
        self.numbers = count()
        await self.accounts.create("anna", RIGHT)
        self.server = self.new_server()
        for address in (OFFICE, HOME):
            await self.server.log_in_program("anna", RIGHT, address)

    def new_server(self):
        entropy = random.Random(next(self.numbers)).randbytes
        return Authenticator(self.table, evolve(self.environment, entropy=entropy), self.accounts)

    async def guess(self, address, name="anna"):
        """Send wrong passwords until one is refused. Return how many were tried."""
        for tried in range(100):
            try:
                await self.server.log_in_program(name, f"wrong {next(self.numbers)}", address)
            except TooManyAttempts:
                return tried
        raise AssertionError("guessing has no limit")

    async def gets_in(self, address, device=None, server=None):
        """Return whether an app, or a browser with this token, can log in. By default, after a restart."""
        server = server or self.new_server()
        try:
            if device is None:
                return await server.log_in_program("anna", RIGHT, address) is not None
            return await server.log_in("anna", RIGHT, address, device) is not None
        except TooManyAttempts:
            return False

    async def test_apps_in_known_networks_get_in_on_any_server(self):
        self.assertEqual(await self.guess(STRANGER), 10)
        for address in (OFFICE, "2001:db8::2", f"::ffff:{OFFICE}") * 4:
            self.assertTrue(await self.gets_in(address), address)
        self.assertFalse(await self.gets_in(HOTEL))

    async def test_browsers_and_apps_share_their_networks(self):
        await self.server.device_token("anna", address=HOTEL)
        await self.guess(STRANGER)
        self.assertTrue(await self.gets_in(HOTEL))
        self.assertTrue(await self.gets_in(OFFICE, device=""))

    async def test_guesser_in_one_known_network_has_ten_guesses_and_closes_no_other(self):
        self.assertEqual(await self.guess(OFFICE), 10)
        self.assertEqual(await self.guess(STRANGER), 0)
        self.assertTrue(await self.gets_in(HOME))

    async def test_a_day_has_960_guesses_wherever_the_guesser_is(self):
        """That is 10 in 15 minutes. Three hours are an eighth of it."""
        for addresses in ([STRANGER], [OFFICE], [STRANGER, OFFICE, HOME], [OFFICE, HOME, STRANGER]):
            self.wall_s += DAY_S
            total = 0
            for _ in range(3 * 3600 // 90):
                for address in addresses:
                    total += await self.guess(address)
                self.wall_s += 90
            self.assertEqual(total, 960 // 8, addresses)

    async def test_borrowed_guesses_prolong_the_lockout_of_strangers(self):
        self.assertEqual([await self.guess(each) for each in (STRANGER, OFFICE, HOME)], [10, 5, 0])
        self.wall_s += 900 + 5 * 90 - 1
        self.assertEqual(await self.guess(STRANGER), 0)
        self.assertTrue(await self.gets_in(OFFICE))
        self.wall_s += 1
        self.assertEqual(await self.guess(STRANGER), 10)

    async def test_guesses_at_other_names_from_the_office_do_not_lock_it_out(self):
        for number in range(20):
            await self.guess(OFFICE, f"name-{number}")
        self.assertEqual(await self.guess(OFFICE, "nobody"), 0)
        self.assertTrue(await self.gets_in(OFFICE))

    async def test_remembered_password_does_not_let_a_guesser_go_on(self):
        """Otherwise a refusal would mean "wrong", and the right password would still get in."""
        await self.guess(STRANGER)
        self.assertFalse(await self.gets_in(STRANGER, server=self.server))
        await self.guess(OFFICE)
        self.assertFalse(await self.gets_in(OFFICE, server=self.server))

    async def test_strangers_cannot_fill_the_queue_of_a_known_network(self):
        self.table.hold = lambda row: row.startswith(b"throttle/")
        for _ in range(100):
            guess = Deferred.fromCoroutine(self.server.log_in("anna", "wrong", STRANGER))
            guess.addErrback(lambda failure: failure.trap(TooManyAttempts))
        self.table.hold = lambda row: False
        login = Deferred.fromCoroutine(self.server.log_in("anna", RIGHT, OFFICE))
        self.assertIsNotNone(self.successResultOf(login))

    async def test_new_password_and_revocation_end_all_known_clients(self):
        for change in (
            lambda: self.accounts.set_password("anna", RIGHT),
            lambda: self.accounts.revoke("anna", Revocation()),
        ):
            device = await self.server.device_token("anna", address=OFFICE)
            await change()
            self.wall_s += 900
            await self.guess(STRANGER)
            self.assertFalse(await self.gets_in(OFFICE))
            self.assertFalse(await self.gets_in(HOTEL, device))

    async def test_clients_expire_unless_they_log_in(self):
        device = await self.server.device_token("anna")
        self.wall_s += NETWORK_LIFETIME_S - 1
        await self.server.log_in_program("anna", RIGHT, HOME)
        self.wall_s += 1
        await self.guess(STRANGER)
        self.assertEqual([await self.gets_in(each) for each in (OFFICE, HOME)], [False, True])
        self.assertTrue(await self.gets_in(HOTEL, device))
        self.wall_s += BROWSER_LIFETIME_S
        await self.guess(STRANGER)
        self.assertFalse(await self.gets_in(HOTEL, device))

    async def test_travelling_phone_neither_fills_the_store_nor_pushes_out_the_office(self):
        self.wall_s += DAY_S
        await self.server.log_in_program("anna", RIGHT, OFFICE)
        for number in range(2 * MAX_KNOWN):
            self.wall_s += 60
            await self.server.device_token("anna", address=f"203.0.113.{number}")
        stored = await self.stored()
        self.assertEqual((len(stored.value.networks), len(stored.value.browsers)), (MAX_KNOWN,) * 2)
        await self.guess(STRANGER)
        self.assertTrue(await self.gets_in(OFFICE))

    async def stored(self):
        return await USER_ROWS.open(self.table, "anna").read(KNOWN_CLIENTS)

    async def test_a_client_is_stored_once_a_day(self):
        before = await self.stored()
        self.wall_s += DAY_S - 1
        self.assertTrue(await self.gets_in(OFFICE))
        self.assertEqual((await self.stored()).version, before.version)
        self.wall_s += 1
        self.assertTrue(await self.gets_in(OFFICE))
        self.assertGreater((await self.stored()).version, before.version)
