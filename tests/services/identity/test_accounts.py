from __future__ import annotations

from typing import Any, Literal

from argon2 import PasswordHasher
from attrs import evolve
from twisted.internet.defer import Deferred
from twisted.internet.task import Clock
from twisted.trial.unittest import TestCase

from penncloud.services.base.rights import SYSTEM
from penncloud.services.identity.accounts import (
    Account,
    AccountChanged,
    Accounts,
    BadName,
    InvalidLink,
    NameTaken,
    NoSuchAccount,
)
from penncloud.services.identity.logins.sessions import MAX_PER_ACCOUNT, Session, Sessions
from penncloud.services.identity.passwords import BadPassword
from penncloud.services.identity.rows import USER_ROWS
from penncloud.store.table import Page, Unavailable
from tests.harness.memory_table import MemoryTable
from tests.services.unreliable_table import UnreliableTable
from tests.web.frontend import QUICK, environment_for

HOUR_S = 3600.0


class AccountsAndSessionsCase(TestCase):
    """Accounts and sessions over one store. The test sets the time."""

    def setUp(self) -> None:
        self.wall_s = 1_000_000.0
        self.table = MemoryTable()
        self.clock = Clock()
        self.environment = environment_for(self.clock, lambda: self.wall_s)
        self.accounts = Accounts(self.table, self.environment, QUICK)
        self.sessions = Sessions(self.table, self.environment, 24 * HOUR_S)

    async def logged_in(self, account: Account) -> Session:
        session = await self.sessions.start(account)
        assert session is not None
        return session


class AccountsTests(AccountsAndSessionsCase):
    async def test_verify_accepts_only_the_password(self) -> None:
        await self.accounts.create("anna", "correct horse")
        found = await self.accounts.verify("anna", "correct horse")
        assert found is not None
        self.assertEqual(found.name, "anna")
        self.assertIsNone(await self.accounts.verify("anna", "correct house"))
        self.assertIsNone(await self.accounts.verify("anna", "x" * 5000))

    async def test_accents_can_be_composed_or_not(self) -> None:
        passwords, forms = self.accounts.passwords, ("Schl\xfcssel", "Schlu\u0308ssel")
        for chosen, typed in (forms, forms[::-1]):
            self.assertTrue(await passwords.verify(await passwords.hash(chosen), typed))
        self.assertTrue(await passwords.verify(QUICK.hash(forms[1]), forms[1]))

    async def test_store_contains_only_the_password_hash(self) -> None:
        await self.accounts.create("anna", "correct horse")
        cell = await self.table.get(USER_ROWS.row("anna"), b"account")
        assert cell is not None
        self.assertIn(b"$argon2id$", cell.value)
        self.assertNotIn(b"correct horse", cell.value)

    async def test_administrators_are_seldom_read(self) -> None:
        """The list of administrators is cached, or each mail to `postmaster` would read all accounts."""
        await self.accounts.create("anna", "correct horse", administrator=True)
        for seconds, expected in ((0, ["anna"]), (59, ["anna"]), (1, [])):
            self.clock.advance(seconds)
            found = await self.accounts.administrators()
            self.assertEqual([each.name for each in found], expected)
            await Accounts(self.table, self.environment).set_administrator("anna", False)

    async def test_own_change_of_an_administrator_shows_at_once(self) -> None:
        await self.accounts.create("anna", "correct horse", administrator=True)
        self.assertEqual(len(await self.accounts.administrators()), 1)
        await self.accounts.set_administrator("anna", False)
        self.assertEqual(await self.accounts.administrators(), [])

    async def test_second_account_with_the_same_name_is_refused(self) -> None:
        await self.accounts.create("anna", "correct horse")
        with self.assertRaises(NameTaken):
            await self.accounts.create("anna", "another horse")
        self.assertIsNotNone(await self.accounts.verify("anna", "correct horse"))

    def overtaken_by(self, other):
        """Return accounts that run the coroutine `other` while they hash a password."""

        def hash_in_thread(function, *args):
            return Deferred.fromCoroutine(other).addCallback(lambda _: function(*args))

        environment = evolve(self.environment, hash_in_thread=hash_in_thread)
        return Accounts(self.table, environment, QUICK)

    async def test_only_one_of_two_concurrent_creations_succeeds(self) -> None:
        slow = self.overtaken_by(self.accounts.create("anna", "first horse"))
        with self.assertRaises(NameTaken):
            await slow.create("anna", "second horse")
        self.assertIsNotNone(await self.accounts.verify("anna", "first horse"))

    async def test_creator_token_identifies_the_creator(self) -> None:
        """Only a hash of the token is stored."""
        await self.accounts.create("anna", "correct horse", creator_token="secret of anna")
        await self.accounts.create("berta", "correct horse")
        self.assertTrue(await self.accounts.was_created_with("anna", "secret of anna"))
        for name, secret in (("anna", "another"), ("anna", ""), ("berta", ""), ("nobody", "x")):
            self.assertFalse(await self.accounts.was_created_with(name, secret))
        cell = await self.table.get(USER_ROWS.row("anna"), b"account")
        assert cell is not None
        self.assertNotIn(b"secret of anna", cell.value)

    async def test_account_record_without_creator(self) -> None:
        """Account records of earlier versions have no creator field."""
        hashed = QUICK.hash("correct horse")
        record = b'{"password":"%s","created":1.0}' % hashed.encode()
        await self.table.put(USER_ROWS.row("anna"), b"account", record)
        self.assertIsNotNone(await self.accounts.verify("anna", "correct horse"))
        self.assertFalse(await self.accounts.was_created_with("anna", "x"))

    async def test_valid_and_invalid_names(self) -> None:
        for name in ("a", "a.b", "a-b_c.9", "a" * 32, "a-"):
            await self.accounts.create(name, "correct horse")
        for name in ("", "A", "1a", "a.", "a" * 33, "a b", "a/b", "ä", "a\n", "../a", "a..b"):
            with self.assertRaises(BadName):
                await self.accounts.create(name, "correct horse")

    async def test_reserved_names_need_permission(self) -> None:
        for name in ("admin", "postmaster", "mailer-daemon"):
            with self.assertRaises(NameTaken):
                await self.accounts.create(name, "correct horse")
        account = await self.accounts.create("admin", "correct horse", reserved_names=True)
        self.assertTrue(account.is_admin)

    async def test_weak_passwords_are_refused(self) -> None:
        """A password is refused if it is too short, too long, the username or the default password."""
        for password in ("short", "x" * 1025, "annabella", "password", "PASSWORD"):
            with self.assertRaises(BadPassword):
                await self.accounts.create("annabella", password)
        self.assertFalse(await self.accounts.exists("annabella"))

    async def test_unknown_accounts_take_as_long_as_wrong_passwords(self) -> None:
        """One hash is computed in each case."""
        verified: list[str | bytes] = []

        class CountingHasher(PasswordHasher):
            def verify(self, hash: str | bytes, password: str | bytes) -> Literal[True]:
                verified.append(hash)
                return super().verify(hash, password)

        hasher = CountingHasher(time_cost=1, memory_cost=8, parallelism=1)
        accounts = Accounts(self.table, environment_for(self.clock), hasher)
        await accounts.create("anna", "correct horse")
        await accounts.create_without_password("ben")
        for name in ("anna", "ben", "nobody", "not a name!"):
            self.assertIsNone(await accounts.verify(name, "wrong wrong"))
        self.assertEqual([each[:7] for each in verified], ["$argon2"] * 4)

    async def test_change_password_replaces_the_old_password(self) -> None:
        account = await self.accounts.create("anna", "correct horse")
        await self.accounts.change_password(account, "battery staple")
        self.assertIsNone(await self.accounts.verify("anna", "correct horse"))
        self.assertIsNotNone(await self.accounts.verify("anna", "battery staple"))

    async def test_change_password_fails_after_a_concurrent_change(self) -> None:
        """An administrator has set another password after the old one was verified."""
        account = await self.accounts.create("anna", "correct horse")
        await self.accounts.set_password("anna", "battery staple")
        with self.assertRaises(AccountChanged):
            await self.accounts.change_password(account, "mine for ever")
        self.assertIsNone(await self.accounts.verify("anna", "mine for ever"))
        self.assertIsNotNone(await self.accounts.verify("anna", "battery staple"))

    async def test_reset_link_is_used_twice_at_the_same_time(self) -> None:
        await self.accounts.create("anna", "correct horse")
        token = await self.accounts.create_reset_token("anna", SYSTEM)
        slow = self.overtaken_by(self.accounts.reset_password("anna", token, "first horse"))
        with self.assertRaises(InvalidLink):
            await slow.reset_password("anna", token, "second horse")
        self.assertIsNotNone(await self.accounts.verify("anna", "first horse"))

    async def test_disabled_account_cannot_be_verified(self) -> None:
        await self.accounts.create("anna", "correct horse")
        await self.accounts.set_enabled("anna", False)
        self.assertIsNone(await self.accounts.verify("anna", "correct horse"))
        self.assertTrue(await self.accounts.exists("anna"))
        await self.accounts.set_enabled("anna", True)
        self.assertIsNotNone(await self.accounts.verify("anna", "correct horse"))

    async def test_changing_a_missing_account_fails(self) -> None:
        with self.assertRaises(NoSuchAccount):
            await self.accounts.set_password("nobody", "correct horse")
        with self.assertRaises(NoSuchAccount):
            await self.accounts.set_enabled("nobody", False)

    async def test_all_accounts_are_in_order(self) -> None:
        """Index entries without an account are left out."""
        for name in ("berta", "anna", "dora"):
            await self.accounts.create(name, "correct horse")
        await self.table.put(b"users/index", b"carla", b"")
        names = [account.name async for account in self.accounts.all()]
        self.assertEqual(names, ["anna", "berta", "dora"])

    async def test_names_are_listed_while_an_account_is_unavailable(self) -> None:
        table = UnreliableTable()
        accounts = Accounts(table, environment_for(self.clock), QUICK)
        names = [f"user{number:03}" for number in range(205)]
        for name in names:
            await accounts.create(name, "correct horse")
        table.is_row_unavailable = lambda row: row == USER_ROWS.row("user000")
        self.assertEqual([name async for name in accounts.names()], names)

    async def test_default_password_is_marked_until_it_is_changed(self) -> None:
        made = await self.accounts.create(
            "admin", "password", reserved_names=True, default_password=True
        )
        self.assertTrue(made.default_password)
        changed = await self.accounts.change_password(made, "battery staple")
        self.assertFalse(changed.default_password)


class SessionsTests(AccountsAndSessionsCase):
    async def test_session_is_valid_at_every_server(self) -> None:
        account = await self.accounts.create("anna", "correct horse")
        session = await self.logged_in(account)
        elsewhere = Sessions(self.table, environment_for(Clock(), lambda: self.wall_s), 60.0)
        found = await elsewhere.find(session.cookie)
        assert found is not None
        self.assertEqual((found.name, found.csrf), ("anna", session.csrf))

    async def test_store_contains_no_tokens(self) -> None:
        session = await self.logged_in(await self.accounts.create("anna", "correct horse"))
        page = await self.table.scan(USER_ROWS.row("anna"))
        held = b"".join(cell.col + cell.value for cell in page.cells)
        self.assertNotIn(session.cookie.partition(":")[2].encode(), held)
        self.assertNotIn(session.csrf.encode(), held)

    async def test_forged_cookies_are_rejected(self) -> None:
        """Neither invalid text nor a token with the name of another user is accepted."""
        session = await self.logged_in(await self.accounts.create("anna", "correct horse"))
        await self.accounts.create("berta", "correct horse")
        token = session.cookie.partition(":")[2]
        for cookie in ("", ":", "anna:", f"berta:{token}", f"anna:{token}x", f"../anna:{token}"):
            self.assertIsNone(await self.sessions.find(cookie))

    async def test_session_expires_after_its_last_use(self) -> None:
        session = await self.logged_in(await self.accounts.create("anna", "correct horse"))
        self.wall_s += 23 * HOUR_S
        self.assertIsNotNone(await self.sessions.find(session.cookie))
        self.wall_s += 23 * HOUR_S
        self.assertIsNotNone(await self.sessions.find(session.cookie))
        self.wall_s += 24 * HOUR_S
        self.assertIsNone(await self.sessions.find(session.cookie))

    async def test_session_from_a_clock_that_was_ahead_gets_the_usual_lifetime(self) -> None:
        session = await self.logged_in(await self.accounts.create("anna", "correct horse"))
        self.wall_s -= 100 * HOUR_S
        self.assertIsNotNone(await self.sessions.find(session.cookie))
        self.wall_s += 24 * HOUR_S
        self.assertIsNone(await self.sessions.find(session.cookie))

    async def test_expiry_is_renewed_only_once_an_hour(self) -> None:
        session = await self.logged_in(await self.accounts.create("anna", "correct horse"))
        row = USER_ROWS.row("anna")
        written: list[int] = []
        watch = self.table.watch(row, written.append)
        written.clear()
        for _ in range(5):
            self.wall_s += 60.0
            found = await self.sessions.find(session.cookie)
            assert found is not None
            self.assertFalse(found.was_renewed)
        self.assertEqual(written, [])
        self.wall_s += 2 * HOUR_S
        found = await self.sessions.find(session.cookie)
        assert found is not None
        self.assertTrue(found.was_renewed)
        self.assertEqual(len(written), 1)
        watch.stop()

    async def test_ended_session_is_invalid(self) -> None:
        """Ending a session twice is no error."""
        session = await self.logged_in(await self.accounts.create("anna", "correct horse"))
        await self.sessions.end(session)
        await self.sessions.end(session)
        self.assertIsNone(await self.sessions.find(session.cookie))

    async def test_end_others(self) -> None:
        """A session that another one ends is not accepted from the cache either."""
        account = await self.accounts.create("anna", "correct horse")
        own, other = await self.logged_in(account), await self.logged_in(account)
        for each in (own, other):
            await self.sessions.find(each.cookie)
        await self.sessions.end_others(own)
        self.table.unavailable = True
        self.assertIsNotNone(await self.sessions.find(own.cookie))
        with self.assertRaises(Unavailable):
            await self.sessions.find(other.cookie)

    async def test_recently_used_session_is_valid_while_the_store_is_unavailable(self) -> None:
        """Other sessions, and sessions used longer ago, raise Unavailable."""
        session = await self.logged_in(await self.accounts.create("anna", "correct horse"))
        stranger = await self.logged_in(await self.accounts.create("berta", "correct horse"))
        self.assertEqual(await self.sessions.find(session.cookie), session)
        self.table.unavailable = True
        self.clock.advance(200.0)
        self.assertEqual(await self.sessions.find(session.cookie), session)
        with self.assertRaises(Unavailable):
            await self.sessions.find(stranger.cookie)
        self.clock.advance(200.0)
        with self.assertRaises(Unavailable):
            await self.sessions.find(session.cookie)

    async def test_cache_is_used_for_a_while_after_the_store_failed(self) -> None:
        session = await self.logged_in(await self.accounts.create("anna", "correct horse"))
        self.assertEqual(await self.sessions.find(session.cookie), session)
        self.table.unavailable = True
        self.assertEqual(await self.sessions.find(session.cookie), session)
        self.table.unavailable = False
        await self.table.delete(USER_ROWS.row("anna"), b"session/" + session.id.encode())
        self.clock.advance(4.0)
        self.assertEqual(await self.sessions.find(session.cookie), session)
        self.clock.advance(2.0)
        self.assertIsNone(await self.sessions.find(session.cookie))

    async def test_ended_and_expired_sessions_are_not_cached(self) -> None:
        session = await self.logged_in(await self.accounts.create("anna", "correct horse"))
        other = await self.logged_in(await self.accounts.create("berta", "correct horse"))
        for cookie in (session.cookie, other.cookie):
            self.assertIsNotNone(await self.sessions.find(cookie))
        await self.sessions.end(session)
        self.wall_s += 24 * HOUR_S
        self.table.unavailable = True
        for cookie in (session.cookie, other.cookie):
            with self.assertRaises(Unavailable):
                await self.sessions.find(cookie)

    async def test_password_change_and_disabling_end_all_sessions_of_the_account(self) -> None:
        other = await self.logged_in(await self.accounts.create("berta", "correct horse"))
        account = await self.accounts.create("anna", "correct horse")
        first = [await self.logged_in(account) for _ in range(3)]
        account = await self.accounts.change_password(account, "battery staple")
        second = await self.logged_in(account)
        self.assertEqual([await self.sessions.find(s.cookie) for s in first], [None] * 3)
        await self.accounts.set_enabled("anna", False)
        self.assertIsNone(await self.sessions.find(second.cookie))
        self.assertIsNotNone(await self.sessions.find(other.cookie))

    async def test_start_fails_after_a_password_change(self) -> None:
        """The password was verified before the change."""
        await self.accounts.create("anna", "correct horse")
        verified = await self.accounts.verify("anna", "correct horse")
        assert verified is not None
        await self.accounts.set_password("anna", "battery staple")
        self.assertIsNone(await self.sessions.start(verified))

    async def test_session_started_during_a_password_change_ends_too(self) -> None:
        """The session starts after the existing sessions were listed."""
        account = await self.accounts.create("anna", "correct horse")
        started: list[Session] = []
        test = self

        class Racing(MemoryTable):
            async def scan(self, *args: Any, **kwargs: Any) -> Page:
                page = await super().scan(*args, **kwargs)
                if not started:
                    started.append(await test.logged_in(account))
                return page

        racing = Racing(version=self.table.version, rows=self.table.rows())
        environment = environment_for(Clock(), lambda: self.wall_s)
        accounts = Accounts(racing, environment, QUICK)
        self.sessions = Sessions(self.table, environment, 24 * HOUR_S)
        await accounts.set_password("anna", "battery staple")
        self.assertEqual(len(started), 1)
        self.assertIsNone(await self.sessions.find(started[0].cookie))

    async def test_number_of_sessions_per_account_is_limited(self) -> None:
        """A new session replaces expired ones and the oldest."""
        account = await self.accounts.create("anna", "correct horse")
        first = await self.logged_in(account)
        for _ in range(MAX_PER_ACCOUNT):
            self.wall_s += 1.0
            last = await self.logged_in(account)
        self.assertIsNone(await self.sessions.find(first.cookie))
        self.assertIsNotNone(await self.sessions.find(last.cookie))
        self.wall_s += 25 * HOUR_S
        await self.logged_in(account)
        page = await self.table.scan(USER_ROWS.row("anna"), b"session/", b"session0", limit=200)
        self.assertEqual(len(page.cells), 1)

    async def test_renewal_does_not_restore_an_ended_session(self) -> None:
        session = await self.logged_in(await self.accounts.create("anna", "correct horse"))
        self.wall_s += 5 * HOUR_S
        row = USER_ROWS.row("anna")
        column = b"session/" + session.id.encode()
        real = self.table.get

        class Overtaken(MemoryTable):
            async def get_many(self, row, columns, **options):
                cells = await MemoryTable.get_many(self, row, columns)
                await self.delete(row, column)
                return cells

        overtaken = Overtaken(version=self.table.version, rows=self.table.rows())
        sessions = Sessions(overtaken, environment_for(Clock(), lambda: self.wall_s), 24 * HOUR_S)
        self.assertIsNone(await sessions.find(session.cookie))
        self.assertIsNone(await real(row, column))

    async def test_session_is_valid_when_its_renewal_fails(self) -> None:
        session = await self.logged_in(await self.accounts.create("anna", "correct horse"))
        self.wall_s += 5 * HOUR_S

        async def unavailable(*args: object, **kwargs: object) -> int:
            raise Unavailable("no")

        class ReadOnly(MemoryTable):
            put_if_version = unavailable

        read_only = ReadOnly(rows=self.table.rows())
        sessions = Sessions(read_only, environment_for(Clock(), lambda: self.wall_s), 24 * HOUR_S)
        self.assertIsNotNone(await sessions.find(session.cookie))
