from __future__ import annotations

import random
import shutil
import subprocess
from base64 import b32encode
from functools import partial

from attrs import evolve
from pyotp import TOTP
from twisted.internet.defer import Deferred, DeferredList
from twisted.internet.task import Clock
from twisted.trial.unittest import SkipTest, TestCase

from penncloud.services.base.rights import SYSTEM
from penncloud.services.base.signed_tokens import SignedTokens
from penncloud.services.base.throttle import TooManyAttempts
from penncloud.services.identity.accounts import Accounts
from penncloud.services.identity.logins.authentication import Authenticator
from penncloud.services.identity.logins.passkeys import InvalidPasskey, Passkeys
from penncloud.services.identity.logins.two_factor import WrongCode
from tests.harness.memory_table import MemoryTable
from tests.services.identity.software_passkey import SoftwarePasskey
from tests.services.unreliable_table import UnreliableTable
from tests.store.table_contract import raised
from tests.web.frontend import QUICK, environment_for

PASSWORD = "correct horse"
ADDRESS = "192.0.2.1"
ORIGIN = "https://cloud.example"
BROWSER = "csrf-token"


class _Services(TestCase):
    async def setUp(self) -> None:  # type: ignore[override]
        self.now = 1_700_000_000.0
        self.table = UnreliableTable()
        self.authenticator, self.accounts = self.server(1)
        self.two_factor = self.authenticator.two_factor
        await self.accounts.create("anna", PASSWORD)

    def server(self, seed: int) -> tuple[Authenticator, Accounts]:
        """Return the services of another server of the cluster."""
        environment = evolve(
            environment_for(Clock(), lambda: self.now), entropy=random.Random(seed).randbytes
        )
        accounts = Accounts(self.table, environment, QUICK)
        return Authenticator(self.table, environment, accounts), accounts


class TwoFactorTests(_Services):
    async def set_up(self) -> tuple[TOTP, list[str]]:
        """Turn two-factor authentication on. Return the app and the recovery codes."""
        app = TOTP(self.two_factor.new_app_secret())
        codes = await self.two_factor.set_up_app("anna", app.secret, app.at(self.now), SYSTEM)
        self.now += 60
        return app, codes

    async def enter(self, code: str, device: str = "") -> bool:
        return await self.authenticator.verify_code("anna", code, ADDRESS, device)

    async def test_rfc_6238_vectors(self) -> None:
        """The test vectors of RFC 6238, appendix B, shortened to six digits."""
        secret = b32encode(b"12345678901234567890").decode()
        for self.now, code in (
            (59.0, "287082"),
            (1111111109.0, "081804"),
            (1111111111.0, "050471"),
            (1234567890.0, "005924"),
            (2000000000.0, "279037"),
            (20000000000.0, "353130"),
        ):
            await self.two_factor.set_up_app("anna", secret, code, SYSTEM)

    async def test_codes_of_oathtool(self) -> None:
        if shutil.which("oathtool") is None:
            raise SkipTest("no oathtool on this machine (apt install oathtool)")
        app, _ = await self.set_up()
        for _ in range(5):
            self.now += 3600
            command = ["oathtool", "--totp", "-b", app.secret, "--now", f"@{self.now:.0f}"]
            code = subprocess.run(command, check=True, capture_output=True, text=True).stdout
            self.assertTrue(await self.enter(code))

    async def test_each_code_works_once(self) -> None:
        """A code is refused after its use, also at another server and for parallel logins."""
        app, _ = await self.set_up()
        code = app.at(self.now)
        other, _ = self.server(2)
        self.table.hold = lambda row: row == b"user/anna"
        attempts = [
            Deferred.fromCoroutine(server.verify_code("anna", code, ADDRESS))
            for server in (self.authenticator, other)
        ]
        # Both servers read the row before one of them writes it.
        self.table.release(2)
        self.table.hold = lambda row: False
        self.table.release(2)
        outcomes = await DeferredList(attempts)
        self.assertEqual(sorted(result for _, result in outcomes), [False, True])
        self.assertFalse(await self.enter(code))
        self.assertFalse(await self.enter(app.at(self.now - 30)))
        self.assertTrue(await self.enter(app.at(self.now + 30)))

    async def test_clock_difference(self) -> None:
        """The clock of the phone may differ by one step of 30 seconds."""
        app, _ = await self.set_up()
        for difference_s, is_accepted in ((-60, False), (60, False), (-30, True), (30, True)):
            self.assertEqual(await self.enter(app.at(self.now + difference_s)), is_accepted)

    async def test_code_from_a_clock_that_was_ahead_blocks_no_later_ones(self):
        app, _ = await self.set_up()
        for _ in range(20):
            await self.enter("wrong")
        self.now -= 7200
        self.assertTrue(await self.enter(app.at(self.now)))
        self.assertFalse(await self.enter(app.at(self.now)))

    async def test_only_an_administrator_ends_a_lockout_by_wrong_codes(self):
        app, _ = await self.set_up()
        for _ in range(20):
            await self.enter("wrong")
        token = await self.accounts.create_reset_token("anna", SYSTEM)
        await self.accounts.reset_password("anna", token, PASSWORD)
        await raised(TooManyAttempts, self.enter(app.at(self.now)))
        await self.accounts.set_password("anna", PASSWORD)
        self.assertTrue(await self.enter(app.at(self.now)))

    async def test_app_must_show_the_right_code(self) -> None:
        """Two-factor authentication stays off until the app has proved that it works."""
        secret = self.two_factor.new_app_secret()
        for secret_, code in ((secret, "000000"), (secret, ""), ("", "000000"), ("A", "000000")):
            await raised(WrongCode, self.two_factor.set_up_app("anna", secret_, code, SYSTEM))
        account = await self.accounts.get("anna")
        assert account is not None
        self.assertFalse(account.two_factor)
        self.assertFalse(await self.enter("000000"))

    async def test_recovery_codes(self) -> None:
        """Each of ten codes works once, however it is typed, until new ones are created."""
        _, codes = await self.set_up()
        self.assertEqual(len(set(codes)), 10)
        self.assertTrue(await self.enter(codes[0]))
        self.assertFalse(await self.enter(codes[0]))
        self.assertTrue(await self.enter(f" {codes[1].replace('-', '').upper()} "))
        new = await self.two_factor.create_recovery_codes("anna", SYSTEM)
        self.assertFalse(await self.enter(codes[2]))
        self.assertTrue(await self.enter(new[0]))
        content = b"".join(value for _, value in self.table.rows()[b"user/anna"].values())
        for code in new:
            self.assertNotIn(code.encode(), content)
            self.assertNotIn(code.replace("-", "").encode(), content)

    async def test_wrong_codes_are_limited(self) -> None:
        """An attacker who knows the password has 20 attempts a day. Known devices have their own limit."""
        app, codes = await self.set_up()
        device = await self.authenticator.device_token("anna", has_second_factor=True)
        # Such a device has proved the password only.
        half_known = await self.authenticator.device_token("anna")
        for _ in range(20):
            self.assertFalse(await self.enter("000000"))
        other, _ = self.server(2)
        await raised(TooManyAttempts, other.verify_code("anna", app.at(self.now), "192.0.2.2"))
        await raised(TooManyAttempts, self.enter(app.at(self.now), half_known))
        self.assertTrue(await self.enter(app.at(self.now), device))
        self.assertTrue(await self.enter(codes[0]))
        self.now += 86400
        self.assertTrue(await self.enter(app.at(self.now)))

    async def test_programs_need_an_app_password(self) -> None:
        log_in = self.authenticator.log_in_program
        self.assertIsNotNone(await log_in("anna", PASSWORD, ADDRESS))
        await self.set_up()
        self.assertIsNone(await log_in("anna", PASSWORD, ADDRESS))
        app_password = await self.authenticator.app_passwords.create(
            "anna", "Phone", requester=SYSTEM
        )
        self.assertIsNotNone(await log_in("anna", app_password, ADDRESS))
        await self.two_factor.turn_off("anna", SYSTEM)
        self.assertIsNotNone(await log_in("anna", PASSWORD, ADDRESS))

    async def test_trusted_device(self) -> None:
        """A device is trusted for 30 days, until the password or a second factor changes."""
        await self.set_up()

        async def trust() -> str:
            account = await self.accounts.get("anna")
            assert account is not None
            return await self.two_factor.trust_device(account)

        async def is_trusted(token: str) -> bool:
            return await self.two_factor.is_trusted_device("anna", token)

        first, second = await trust(), await trust()
        self.assertFalse(await is_trusted(""))
        self.assertFalse(await is_trusted("x" + first[1:]))
        self.now += 30 * 86400 - 1
        self.assertTrue(await is_trusted(first) and await is_trusted(second))
        self.now += 1
        self.assertFalse(await is_trusted(first))
        token = await trust()
        await self.accounts.set_password("anna", "another horse")
        self.assertFalse(await is_trusted(token))
        token = await trust()
        await self.two_factor.create_recovery_codes("anna", SYSTEM)
        self.assertFalse(await is_trusted(token))

    async def test_logins_at_the_same_time(self) -> None:
        """Concurrent logins do not invalidate each other."""
        await self.set_up()
        account = await self.accounts.get("anna")
        assert account is not None
        log_in = partial(self.two_factor.create_pending_login, account)
        for steps in range(5):
            for token in self.table.interleave(b"user/anna", log_in, steps, log_in):
                self.assertTrue(await self.two_factor.is_pending_login("anna", await token), steps)

    async def test_turning_off(self) -> None:
        """Removing the last factor turns two-factor authentication off and deletes the recovery codes."""
        _, codes = await self.set_up()
        await self.two_factor.remove_app("anna", SYSTEM)
        account = await self.accounts.get("anna")
        assert account is not None
        self.assertFalse(account.two_factor)
        self.assertFalse(await self.enter(codes[0]))
        self.assertNotIn(b"two-factor", self.table.rows()[b"user/anna"])


class PasskeyTests(_Services):
    async def setUp(self) -> None:  # type: ignore[override]
        await super().setUp()
        self.passkeys = self.passkeys_of(self.authenticator)
        self.passkey = SoftwarePasskey(ORIGIN)

    def passkeys_of(self, authenticator: Authenticator) -> Passkeys:
        environment = environment_for(Clock(), lambda: self.now)
        return Passkeys(environment, self.table, authenticator.tokens, authenticator.two_factor)

    async def create(self, passkey: SoftwarePasskey) -> list[str]:
        options = await self.passkeys.creation_options("anna", ORIGIN, BROWSER, "Club")
        response = passkey.create(options)
        return await self.passkeys.create(
            "anna", "Phone", response, ORIGIN, BROWSER, requester=SYSTEM
        )

    async def log_in(self, passkey: SoftwarePasskey) -> str:
        """Log in with options from another server. Return the name of the account."""
        self.now += 1
        other = self.passkeys_of(self.server(2)[0])
        options = await other.login_options(ORIGIN, BROWSER)
        return (await self.passkeys.log_in(passkey.get(options), ORIGIN, BROWSER)).name

    async def test_login(self) -> None:
        """A passkey turns two-factor authentication on, and logs in until it is deleted."""
        self.assertEqual(len(await self.create(self.passkey)), 10)
        self.assertEqual(await self.log_in(self.passkey), "anna")
        self.assertEqual(await self.log_in(self.passkey), "anna")
        [stored] = (await self.two_factor.get("anna")).passkeys
        self.assertEqual((stored.label, stored.used), ("Phone", self.now))
        await self.two_factor.remove_passkey("anna", stored.id, SYSTEM)
        await raised(InvalidPasskey, self.log_in(self.passkey))

    async def test_response_is_accepted_once(self) -> None:
        await self.create(self.passkey)
        self.now += 1
        options = await self.passkeys.login_options(ORIGIN, BROWSER)
        response = self.passkey.get(options)
        await self.passkeys.log_in(response, ORIGIN, BROWSER)
        await raised(InvalidPasskey, self.passkeys.log_in(response, ORIGIN, BROWSER))

    async def test_response_belongs_to_browser_and_time(self) -> None:
        await self.create(self.passkey)
        self.now += 1
        response = self.passkey.get(await self.passkeys.login_options(ORIGIN, BROWSER))
        await raised(InvalidPasskey, self.passkeys.log_in(response, ORIGIN, "another browser"))
        await raised(
            InvalidPasskey, self.passkeys.log_in(response, "https://evil.example", BROWSER)
        )
        self.now += 300
        await raised(InvalidPasskey, self.passkeys.log_in(response, ORIGIN, BROWSER))

    async def test_other_key_is_refused(self) -> None:
        """The signature must match the stored key, and the device must have verified the user."""
        await self.create(self.passkey)
        thief = SoftwarePasskey(ORIGIN)
        thief.create(await self.passkeys.creation_options("anna", ORIGIN, BROWSER, "Club"))
        await raised(InvalidPasskey, self.log_in(thief))
        await raised(InvalidPasskey, self.create(SoftwarePasskey(ORIGIN, verifies_user=False)))

    async def test_disabled_account(self) -> None:
        await self.create(self.passkey)
        await self.accounts.set_enabled("anna", False)
        await raised(InvalidPasskey, self.log_in(self.passkey))

    async def test_invalid_responses(self) -> None:
        await self.create(self.passkey)
        self.now += 1
        good = self.passkey.get(await self.passkeys.login_options(ORIGIN, BROWSER))
        for bad in ("", "{}", "[" * 10_000, good.replace('"signature": "', '"signature": "é')):
            await raised(InvalidPasskey, self.passkeys.log_in(bad, ORIGIN, BROWSER))


class SignedTokenTests(TestCase):
    async def test_token(self) -> None:
        """A token is valid at every server, for one purpose and a limited time."""
        now = 1000.0
        table = MemoryTable()
        environment = environment_for(Clock(), lambda: now)
        first, second = (SignedTokens(table, environment) for _ in range(2))
        token = await first.create("login", "anna:1", 300)
        self.assertEqual(await second.read("login", token), "anna:1")
        for bad in ("", ":", "é", token[:-1], token.replace("anna", "otto")):
            self.assertIsNone(await second.read("login", bad))
        self.assertIsNone(await second.read("confirm", token))
        now += 300
        self.assertIsNone(await second.read("login", token))
