"""The contract of all ways to log in. `Pins` and `Keeper` show what a new way gets for free."""

import contextlib

from attrs import evolve, frozen
from msgspec.structs import replace
from twisted.internet.defer import Deferred, succeed
from twisted.internet.task import Clock
from twisted.trial.unittest import TestCase

from penncloud.platform.config import Cluster
from penncloud.services.base.declarations import Feature
from penncloud.services.base.rights import SYSTEM
from penncloud.services.base.throttle import TooManyAttempts
from penncloud.services.cloud import Cloud
from penncloud.services.health.thefts import Thefts
from penncloud.services.identity.accounts import ProviderLink, Revocation
from penncloud.services.identity.guests.codes import GuestCode
from penncloud.services.identity.logins.api_tokens import BearerToken
from penncloud.services.identity.logins.app_passwords import NewAppPassword, SentAppPassword
from penncloud.services.identity.logins.login_log import MAX_LOGINS_PER_DAY
from penncloud.services.identity.logins.passkeys import NewPasskey, PasskeyResponse
from penncloud.services.identity.logins.requesters import AccessChanged
from penncloud.services.identity.logins.typed_passwords import TypedPassword
from penncloud.services.identity.logins.ways import (
    Added,
    Checker,
    Credentials,
    Issuer,
    LoginRefused,
    PasswordKeeper,
    Proof,
)
from penncloud.services.identity.oidc.claims import Identity
from penncloud.services.identity.oidc.links import OidcCredentials
from penncloud.store.table import Unavailable
from tests.harness.guests import add_guest
from tests.harness.memory_table import MemoryTable
from tests.services.identity.software_passkey import SoftwarePasskey
from tests.web.frontend import QUICK, environment_for

PASSWORD = "correct horse"
ADDRESS = "192.0.2.1"
ORIGIN = "https://cloud.example"
ISSUER = "https://id.example"
WRONG_CODE = "abcd-efgh-jkmn-pqrs"


@frozen
class Pin(Credentials):
    user: str
    digits: str


class Pins(Checker, Issuer):
    name = "pins"
    label = "PINs"
    credentials = Pin
    logged_as = "PIN"
    is_for_programs = True

    def __init__(self, accounts):
        self._accounts = accounts
        self._pins = set()

    async def check(self, credentials, client):
        if credentials not in self._pins:
            raise LoginRefused("This PIN is wrong.")
        return Proof(await self._accounts.get(credentials.user))

    async def issue(self, user, details, requester):
        self._pins.add(Pin(user, details))
        return Added(details, None, "New PIN")

    async def held(self, user):
        return [each.digits for each in self._pins if each.user == user]

    async def end(self, user, id_):
        self._pins.discard(Pin(user, id_))


class Keeper(PasswordKeeper):
    name = label = "kept"

    def __init__(self):
        self.passwords = {}
        self.is_away = False
        self.checks = 0
        self.answer = succeed(None)

    def keeps_password_of(self, account):
        return account.name in self.passwords

    async def check_password(self, account, password, client):
        self.checks += 1
        await self.answer
        if self.is_away:
            raise Unavailable("away")
        return account if password in ("", self.passwords[account.name]) else None

    async def account_name(self, typed):
        return "ada" if typed == "ada lovelace" else ""


class Toys(Feature):
    name = "toys"

    def __init__(self, cloud):
        super().__init__(cloud.table)
        self.pins = Pins(cloud.accounts)
        self.keeper = Keeper()

    def offers(self):
        return self.pins, self.keeper


class CloudCase(TestCase):
    async def setUp(self):
        self.now = 1_700_000_000.0
        environment = environment_for(Clock(), lambda: self.now)
        self.cloud = Cloud(MemoryTable(), environment, Cluster(), hasher=QUICK)
        self.toys = Toys(self.cloud)
        self.cloud.features.append(self.toys)
        self.portal = self.cloud.authenticator
        await self.cloud.accounts.create("ada", PASSWORD)


class Contract:
    """A subclass has `give`, `right` and `wrong`, and states where its way differs from the defaults."""

    user = "ada"
    is_limited = True
    survives_revocation = False
    survives_theft = False
    notices = ()
    logins = ()

    async def setUp(self):
        await super().setUp()
        await self.give()

    async def give(self):
        pass

    async def check(self, credentials):
        self.now += 1
        with contextlib.suppress(LoginRefused):
            return await self.portal.check(credentials, ADDRESS)
        return None

    async def opens(self):
        self.now += 1
        proof = await self.check(await self.right())
        return proof is not None and proof.account.name == self.user

    async def logged(self, outcome):
        page = await self.cloud.audit.page("", 10, "logins")
        entries = [each for each in page.entries if each.outcome == outcome]
        return tuple(f"{each.actor}: {each.action}" for each in entries)

    async def told(self):
        news = await self.cloud.notifications.all_news(self.user)
        return tuple(each.title for each in news.notifications)

    async def disable(self):
        await self.cloud.accounts.set_enabled(self.user, False)

    async def revoke(self):
        await self.cloud.revocations.revoke("admin", self.user)

    async def steal(self):
        thefts = Thefts(self.cloud)
        await thefts.shut_out("admin", "lost", lambda _: None)
        self.assertTrue(await thefts.replace("admin", (), lambda *_: True, lambda _: None))

    async def lapse(self):
        account = await self.cloud.accounts.get(self.user)
        link = replace(account.link or ProviderLink(ISSUER, "7"), ends=self.now)
        await self.cloud.accounts.set_link(self.user, link)

    async def test_only_right_credentials_open_and_attempts_are_logged(self):
        self.assertIsNone(await self.check(await self.wrong()))
        self.assertTrue(await self.opens())
        self.assertEqual(await self.logged("failed"), self.failures)
        self.assertEqual(await self.logged("done"), self.logins)

    async def test_user_is_told_of_new_credentials(self):
        self.assertEqual(await self.told(), self.notices)

    async def test_only_what_can_be_guessed_is_locked_out(self):
        for _ in range(10):
            await self.check(await self.wrong())
        if self.is_limited:
            with self.assertRaises(TooManyAttempts):
                await self.opens()
            self.now += 900
        self.assertTrue(await self.opens())

    async def test_disabled_account_stays_closed(self):
        await self.disable()
        self.assertFalse(await self.opens())

    async def test_lapsed_access_is_renewed_only_by_the_provider(self):
        await self.lapse()
        access = await self.check(await self.right())
        if access and not self.logins:
            access = await self.cloud.sessions.start(access.account)
        self.assertEqual(bool(access), self.way == "provider_links")

    async def test_revocation_ends_all_but_passwords_and_second_factors(self):
        await self.revoke()
        self.assertEqual(await self.opens(), self.survives_revocation)

    async def test_theft_ends_what_the_disk_reveals(self):
        await self.steal()
        self.assertEqual(await self.opens(), self.survives_theft)


class CompletenessTests(CloudCase):
    def test_every_checker_is_under_the_contract(self):
        checkers = {each.name for each in self.portal.ways if isinstance(each, Checker)}
        self.assertEqual(checkers, {each.way for each in Contract.__subclasses__()})

    def test_ways_share_neither_names_nor_credentials(self):
        ways = self.portal.ways
        keys = [each.name for each in ways] + [
            each.credentials for each in ways if isinstance(each, Checker)
        ]
        self.assertEqual(len(keys), len(set(keys)))


class PinTests(Contract, CloudCase):
    way = "pins"
    notices = ("New PIN",)
    logins = ("ada: log in with a program's PIN",)
    failures = ("ada: log in with a PIN",)

    async def give(self, requester=SYSTEM):
        await self.cloud.credential_issuer.add(self.toys.pins, "ada", "1234", requester)

    async def right(self):
        return Pin("ada", "1234")

    async def wrong(self):
        return Pin("ada", "4321")

    async def test_revocation_reports_them(self):
        revoked = await self.cloud.revocations.revoke("admin", "ada")
        self.assertEqual(revoked.ended, {"pins": 1})
        self.assertEqual(self.cloud.revocations.sentences(revoked, "ada"), ["Ended: PINs (1)."])

    async def test_interrupted_revocation_already_refuses_them(self):
        await self.cloud.accounts.revoke("ada", Revocation())
        self.assertFalse(await self.opens())

    async def test_request_from_before_a_revocation_adds_none(self):
        earlier = await self.cloud.accounts.get("ada")
        await self.revoke()
        with self.assertRaises(AccessChanged):
            await self.give(earlier)
        self.assertFalse(await self.opens())

    async def test_user_is_told_of_a_theft(self):
        await self.steal()
        self.assertIn("Ended: PINs.", await self.told())


class PasswordTests(Contract, CloudCase):
    way = "passwords"
    survives_revocation = survives_theft = True
    failures = ("ada: log in with a password",)

    async def right(self):
        return TypedPassword("ada", PASSWORD)

    async def wrong(self):
        return TypedPassword("ada", "wrong")


class KeptPasswordTests(PasswordTests):
    async def give(self):
        self.toys.keeper.passwords["ada"] = "kept"

    async def right(self):
        return TypedPassword("ada", "kept")

    async def wrong(self):
        return TypedPassword("ada", PASSWORD)

    async def test_empty_password_never_reaches_the_keeper(self):
        self.assertIsNone(await self.portal.log_in("ada", "", ADDRESS))

    async def test_outage_is_no_failure(self):
        self.toys.keeper.is_away = True
        for _ in range(11):
            with self.assertRaises(Unavailable):
                await self.portal.log_in_program("ada", "kept", ADDRESS)
        self.toys.keeper.is_away = False
        self.assertTrue(await self.portal.log_in_program("ada", "kept", ADDRESS))

    async def test_answers_for_programs_are_remembered_for_a_while(self):
        async def accepted(*sent):
            return [each for each in sent if await self.portal.log_in_program("ada", each, ADDRESS)]

        self.assertEqual(await accepted("next", "kept"), ["kept"])
        self.toys.keeper.passwords["ada"] = "next"
        self.assertEqual(await accepted("kept", "next"), ["kept"])
        self.now += Keeper.remembered_s
        self.assertEqual(await accepted("kept", "next"), ["next"])

    async def test_program_with_an_old_password_rarely_reaches_the_keeper(self):
        keeper, asked_at = self.toys.keeper, []
        for minute in range(0, 130, 5):
            before = keeper.checks
            self.assertIsNone(await self.portal.log_in_program("ada", "old", ADDRESS))
            if keeper.checks > before:
                asked_at.append(minute)
            self.now += 300
        self.assertEqual(asked_at, [0, 5, 65, 125])
        self.assertTrue(await self.portal.log_in_program("ada", "kept", ADDRESS))

    async def test_parallel_requests_with_an_old_password_ask_the_keeper_once(self):
        keeper = self.toys.keeper
        keeper.answer = Deferred()
        logins = [
            Deferred.fromCoroutine(self.portal.log_in_program("ada", "old", ADDRESS))
            for _ in range(6)
        ]
        keeper.answer.callback(None)
        self.assertEqual([await each for each in logins], [None] * 6)
        self.assertEqual(keeper.checks, 1)

    async def test_each_short_lockout_at_the_keeper_is_soon_forgotten(self):
        for password in ("locked", "kept", "locked", "kept"):
            self.toys.keeper.passwords["ada"] = password
            login = await self.portal.log_in_program("ada", "kept", ADDRESS)
            self.assertEqual(bool(login), password == "kept")
            self.now += Keeper.remembered_s

    async def test_other_name_opens_the_same_account_by_the_same_rules(self):
        self.assertEqual(await self.portal.account_name("ada lovelace"), "ada")
        login = await self.portal.log_in_program("ada lovelace", "kept", ADDRESS)
        self.assertEqual(login.name, "ada")
        await self.portal.two_factor.change("ada", lambda old: replace(old, app_secret="A"), SYSTEM)
        self.assertIsNone(await self.portal.log_in_program("ada lovelace", "kept", ADDRESS))


class AppPasswordTests(Contract, CloudCase):
    way = "app_passwords"
    is_limited = False
    notices = ("New app password “Phone”",)
    logins = ("ada: log in with a program's app password",)
    failures = ("ada: log in with an app password",)

    async def give(self):
        new = NewAppPassword("Phone")
        self.password = await self.cloud.credential_issuer.add(
            self.portal.app_passwords, "ada", new, SYSTEM
        )

    async def right(self):
        return SentAppPassword("ada", self.password)

    async def wrong(self):
        return SentAppPassword("ada", WRONG_CODE)

    async def opens(self):
        """Protocols take a shorter path, which has to agree."""
        is_open = await super().opens()
        self.assertEqual(
            bool(await self.portal.log_in_program("ada", self.password, ADDRESS)), is_open
        )
        return is_open


class TokenTests(Contract, CloudCase):
    way = "tokens"
    is_limited = False
    survives_theft = True
    notices = ("New API token “Script”",)
    logins = ("ada: log in with a program's API token",)
    failures = ("ada: log in with an API token",)

    async def give(self):
        self.token, _ = await self.cloud.api_tokens.create(
            "ada", "Script", ["files"], actor="ada", requester=SYSTEM
        )

    async def right(self):
        return BearerToken(self.token)

    async def wrong(self):
        return BearerToken(self.token + "0")

    async def test_busy_scripts_keep_no_other_logins_out_of_the_log(self):
        for number in range(MAX_LOGINS_PER_DAY):
            await self.portal.check(await self.right(), f"198.51.100.{number}")
            await self.portal.check(await self.wrong(), f"198.51.100.{number}")
        await self.check(TypedPassword("ada", "wrong"))
        await self.portal.logins.browser_logged_in("ada", ADDRESS, "Firefox")
        self.assertIn("ada: log in with a password", await self.logged("failed"))
        self.assertIn("ada: log in with a browser (Firefox)", await self.logged("done"))


class PasskeyTests(Contract, CloudCase):
    way = "passkeys"
    is_limited = False
    survives_theft = True
    notices = ("New passkey “Key”",)
    failures = ("ada: log in with a passkey",)

    async def give(self):
        self.passkey = SoftwarePasskey(ORIGIN)
        options = await self.cloud.passkeys.creation_options("ada", ORIGIN, "browser", "Cloud")
        new = NewPasskey("Key", self.passkey.create(options), ORIGIN, "browser")
        await self.cloud.credential_issuer.add(self.cloud.passkeys, "ada", new, SYSTEM)

    async def right(self, client="browser"):
        options = await self.cloud.passkeys.login_options(ORIGIN, "browser")
        return PasskeyResponse(self.passkey.get(options), ORIGIN, client)

    async def wrong(self):
        return await self.right("another browser")

    async def test_after_a_revocation_it_needs_the_password_once(self):
        await self.revoke()
        self.assertTrue((await self.cloud.accounts.get("ada")).two_factor)
        self.now += 1
        self.assertIsNone(await self.check(evolve(await self.right(), pending_user="bob")))
        self.assertIsNotNone(await self.check(evolve(await self.right(), pending_user="ada")))
        self.assertTrue(await self.opens())


class ProviderTests(Contract, CloudCase):
    way = "provider_links"
    is_limited = False
    survives_theft = True
    notices = ("New link to 7",)
    failures = ()  # Somebody without a link is offered an account.

    async def give(self):
        await self.cloud.oidc_links.link("admin", "ada", ISSUER, "7", 30)

    async def right(self, subject="7"):
        return OidcCredentials(ISSUER, Identity(subject, "", "", "ada", {}), 30)

    async def wrong(self):
        return await self.right("8")


class GuestTests(Contract, CloudCase):
    """A guest has no account, so access ends by other means."""

    way = "guest_links"
    is_limited = False
    failures = ("(unknown): log in with a guest's code",)

    async def give(self):
        self.user = await add_guest(self.cloud)
        self.code = await self.cloud.guests.codes.create(self.user, 3600)

    async def right(self):
        return GuestCode(self.user, self.code)

    async def wrong(self):
        return GuestCode(self.user, WRONG_CODE)

    async def disable(self):
        await self.cloud.settings.change("admin", guests="off")

    async def revoke(self):
        await self.disable()
        await self.cloud.settings.change("admin", guests="users")

    async def test_lapsed_access_is_renewed_only_by_the_provider(self):
        self.now += 3600
        self.assertFalse(await self.opens())
