"""The rules of accounts: what each change ends, reset links, locks, and directories and providers."""

from __future__ import annotations

from msgspec.structs import replace

from penncloud.services.base.revocable import PENDING_WORK_KEY
from penncloud.services.base.rights import COMMAND_SUFFIX, SYSTEM
from penncloud.services.identity.accounts import (
    RESET_LINK_S,
    Account,
    AccountChanged,
    AccountLeaving,
    BadName,
    InvalidLink,
    ManagedByDirectory,
    NameTaken,
    NoSuchAccount,
    ProviderLink,
    Revocation,
    authority_of,
    find_identity,
    find_person_account,
    find_unrevoked,
    is_person_name,
    revocation_id,
)
from penncloud.services.identity.credentials import (
    API_TOKENS,
    APP_PASSWORDS,
    KEPT_BY_REVOCATION,
    KNOWN_CLIENTS,
    PASSWORD_SET,
    PASSWORD_SET_BY_ADMINISTRATOR,
    PAUSES_ALL,
    REVOKING,
    SESSIONS,
    StoredAppPassword,
    StoredClients,
    StoredSession,
    StoredToken,
)
from penncloud.services.identity.passwords import BadPassword
from penncloud.services.identity.rows import (
    ADMINISTRATOR_DELETED,
    DELETION_ROW,
    GUEST,
    TAGS,
    USER_INDEX_ROW,
    USER_NAMES,
    USER_ROWS,
    Guest,
)
from tests.harness.memory_table import READS, WRITES
from tests.services.identity.identity_case import PASSWORD, IdentityCase

NEW_PASSWORD = "another good password"
LINK = ProviderLink("https://id.example", "s1", ends=2e6)
GUEST_NAME = "_0123456789ab"


class AccountCase(IdentityCase):
    def setUp(self):
        super().setUp()
        self.do(self.accounts.set_administrator("ann", True))
        self.row, self.logouts, self.enabled = USER_ROWS.open(self.table, "bob"), [], []

        async def log_out(name):
            self.logouts.append(name)

        async def enable(name):
            self.enabled.append(name)

        self.accounts.logout_listeners[:], self.accounts.before_enabling[:] = [log_out], [enable]


class CreationTests(AccountCase):
    def test_refusals_give_their_reason(self):
        self.do(self.cloud.groups.create("lab"))
        self.do(self.cloud.mail.aliases.put("info", ["ann"]))
        self.do(self.cloud.renaming.rename("ann", "bob", "rob"))
        for name, error, reason in (
            ("a@example.org", BadName, "not an address in a domain"),
            ("lab", NameTaken, "(group)"),
            ("info", NameTaken, "(alias)"),
            ("ann", NameTaken, "is taken"),
            ("rob", NameTaken, "is taken"),
        ):
            self.assertIn(reason, str(self.refused(error, self.accounts.check_new(name, PASSWORD))))
        self.refused(BadPassword, self.accounts.check_new("eve", "x"))
        self.refused(BadPassword, self.accounts.set_password("bob", "x"))

    def test_name_of_a_deleted_account_stays_reserved(self):
        self.do(self.cloud.deletions.start("bob", "", actor="ann"))
        self.do(self.accounts.delete("bob"))
        self.refused(NameTaken, self.accounts.create("bob", PASSWORD))

    def test_rename_during_the_creation_wins(self):
        self.before_next_write(self.cloud.renaming.rename("ann", "bob", "rob"))
        self.refused(NameTaken, self.accounts.create("rob", PASSWORD))
        self.assertEqual(self.collect(self.accounts.names()), ["ann", "bob", "carl", "dora"])

    def test_later_owners_of_a_name_have_another_identity(self):
        for name in ("eve", "lab"):
            self.do(DELETION_ROW.open(self.table).put(TAGS[name], "2"))
        account = self.do(self.accounts.create("eve", PASSWORD))
        self.assertEqual((account, account.creator), (self.account("eve"), ""))
        for owner in (account, self.do(self.cloud.groups.create("lab"))):
            self.assertEqual(self.do(find_identity(self.table, owner.name)), owner.identity)
            self.assertNotEqual(owner.identity, owner.name)
        self.assertEqual(self.do(find_identity(self.table, "nobody")), "nobody")
        self.assertEqual([each.name for each in self.do(self.cloud.people.suggest("eve"))], ["eve"])

    def test_cell_has_neither_the_name_nor_the_version(self):
        cell = self.do(self.table.get(b"user/ann", b"account"))
        self.assertNotRegex(cell.value, b'"name"|"version"')

    def test_impossible_name_needs_no_read(self):
        self.table.unavailable = True
        self.assertIsNone(self.account("A/b"))
        self.assertEqual(self.do(find_identity(self.table, "A/b")), "A/b")
        self.assertIsNone(self.do(authority_of(self.table, "A/b", self.now)))
        self.assertFalse(self.do(self.accounts.has_reset_token("A/b")))

    def test_guest_has_a_stand_in_that_is_disabled_during_the_removal(self):
        self.assertEqual(
            [is_person_name(x) for x in ("bob", GUEST_NAME, "_x")], [True, True, False]
        )
        self.assertEqual(self.do(find_person_account(self.table, "bob")), self.account("bob"))
        for is_leaving in (False, True):
            guest = Guest("g@example.org", 5, is_leaving=is_leaving)
            self.do(USER_ROWS.open(self.table, GUEST_NAME).put(GUEST, guest))
            found = self.do(find_person_account(self.table, GUEST_NAME))
            self.assertEqual((found.disabled, found.is_leaving), (is_leaving, is_leaving))

    def test_kinds_of_accounts(self):
        invited = self.do(self.accounts.create_invited("eve", ""))
        questions = "has_password has_local_password awaits_first_password is_invited is_linked"
        for account, expected in (
            (self.account("bob"), "has_password has_local_password"),
            (self.do(self.accounts.create_from_ldap("fay", "id", "1")), "has_password"),
            (self.do(self.accounts.create_without_password("gus")), ""),
            (invited, "awaits_first_password is_invited"),
            (replace(invited, link=LINK), "awaits_first_password is_linked"),
            (replace(invited, link=replace(LINK, subject="")), "awaits_first_password"),
        ):
            self.assertEqual(
                [x for x in questions.split() if getattr(account, x)], expected.split()
            )

    def test_deletion_leaves_nothing(self):
        self.do(self.accounts.delete("bob"))
        self.assertIsNone(self.account("bob"))
        self.assertEqual(self.collect(self.accounts.names()), ["ann", "carl", "dora"])

    def test_first_administrator_is_created_only_once(self):
        def needs(name="admin"):
            return self.do(self.accounts.needs_first_administrator(name))

        self.assertFalse(needs())
        self.do(self.accounts.set_administrator("ann", False))
        self.assertEqual((needs(), needs("bob")), (True, False))
        self.do(DELETION_ROW.open(self.table).mark(ADMINISTRATOR_DELETED))
        self.assertFalse(needs())

    def test_default_password(self):
        old = self.account("bob")
        self.do(self.accounts.set_quota("bob", 1))
        self.do(self.accounts.mark_default_password(old))
        self.assertFalse(self.do(self.accounts.has_default_password("bob")))
        self.do(self.accounts.mark_default_password(self.account("bob")))
        self.assertTrue(self.do(self.accounts.has_default_password("bob")))
        self.assertFalse(self.do(self.accounts.has_default_password("nobody")))


class EndingTests(AccountCase):
    def ended_by(self, change):
        """Return the kinds of bob's credentials that a change ends, and whether a logout is announced."""
        cells = {
            "session": (SESSIONS["1"], StoredSession(0, 3e6)),
            "token": (API_TOKENS["1"], StoredToken("1", "", (), 0)),
            "app": (APP_PASSWORDS["1"], StoredAppPassword("", 0)),
            "clients": (KNOWN_CLIENTS, StoredClients()),
        }
        self.do(
            self.row.mutate([REVOKING.delete(), *(x.put(value) for x, value in cells.values())])
        )
        self.logouts.clear()
        self.do(change)
        ended = [name for name, (x, value) in cells.items() if self.do(self.row.get(x)) != value]
        return " ".join(ended + ["logout" for _ in self.logouts])

    def test_what_each_change_ends(self):
        accounts, keeping = self.accounts, Revocation(frozenset({"webhooks/1"}))
        for number, (expected, change) in enumerate(
            (
                ("", lambda _: accounts.set_quota("bob", 1)),
                ("", lambda _: accounts.set_recovery_address("bob", "b@example.org")),
                ("", lambda bob: accounts.renew_link(bob, LINK)),
                ("session logout", lambda _: accounts.set_link("bob", None)),
                ("session logout", lambda _: accounts.set_administrator("bob", False)),
                ("session logout", accounts.mark_default_password),
                ("session clients logout", lambda _: accounts.set_password("bob", NEW_PASSWORD)),
                ("session token app clients", lambda _: accounts.revoke("bob", Revocation())),
                ("session clients", lambda _: accounts.revoke("bob", keeping)),
                ("session token logout", lambda _: accounts.set_enabled("bob", False)),
                ("", lambda _: accounts.set_enabled("bob", True)),
                ("clients", lambda bob: accounts.link_to_ldap(bob, "id", "1", end_sessions=False)),
                ("session token logout", lambda bob: accounts.set_enabled_by_ldap(bob, False)),
                ("", lambda bob: accounts.set_enabled_by_ldap(bob, True)),
                ("session clients logout", accounts.unlink_from_ldap),
                ("session token logout", lambda _: accounts.lock("bob", "")),
            )
        ):
            self.assertEqual(self.ended_by(change(self.account("bob"))), expected, number)

    def test_more_sessions_than_one_mutation_can_delete(self):
        for number in range(300):
            self.do(self.row.put(SESSIONS[str(number)], StoredSession(0, 3e6)))
        self.do(self.accounts.set_enabled("bob", False))
        self.assertEqual(self.do(self.row.keys(SESSIONS)), [])

    def test_only_an_administrators_password_ends_a_lockout_by_wrong_codes(self):
        def times():
            self.now += 1
            found = self.do(self.row.get_many([PASSWORD_SET, PASSWORD_SET_BY_ADMINISTRATOR]))
            return [each == self.now - 1 for each in found]

        self.do(self.accounts.change_password(self.account("bob"), NEW_PASSWORD))
        self.assertEqual(times(), [True, False])
        self.do(self.accounts.set_password("bob", NEW_PASSWORD))
        self.assertEqual(times(), [True, True])
        for ends in (False, True):
            self.do(self.accounts.link_to_ldap(self.account("bob"), "id", "1", end_sessions=ends))
            self.assertEqual(times(), [ends, False])

    def test_marks_of_a_revocation(self):
        kept = frozenset({PENDING_WORK_KEY})
        self.assertEqual(self.do(find_unrevoked(self.table, "bob")), self.account("bob"))
        self.do(self.accounts.revoke("bob", Revocation(kept)))
        self.assertIsNone(self.do(find_unrevoked(self.table, "bob")))
        marks = self.do(self.row.get_many([KEPT_BY_REVOCATION, PAUSES_ALL]))
        self.assertEqual((marks, self.do(revocation_id(self.table, "bob"))), ([[*kept], None], b""))
        self.do(self.accounts.revoke("bob", Revocation(kept, pauses_all=True)))
        self.assertTrue(self.do(self.row.get(PAUSES_ALL)))
        self.assertNotEqual(self.do(revocation_id(self.table, "bob")), b"")

    def test_revoked_link_keeps_its_deadline_and_only_administrators_free_it(self):
        def revoke(link, **options):
            return Revocation(**options).applied_to(Account("", 0, link=link)).link

        revoked = replace(LINK, subject="", former_subject="s1")
        free = replace(revoked, is_replaceable=True)
        self.assertEqual([revoke(x) for x in (LINK, revoked, free)], [revoked, revoked, free])
        self.assertEqual(revoke(LINK, is_by_administrator=True), free)
        self.assertTrue(revoke(replace(LINK, ends=0)).is_replaceable)
        self.assertEqual(revoke(LINK, kept={"provider_links/s1"}), LINK)

    def test_recovery_address_can_be_kept(self):
        account = Account("", 0, recovery_address="b@b.b")
        self.assertEqual(Revocation({"recovery_addresses/b@b.b"}).applied_to(account), account)


class LapseTests(AccountCase):
    def test_all_lapse_but_administrators_with_a_password(self):
        user = replace(self.account("bob"), link=LINK)
        administrator = replace(user, administrator=True)
        accounts = user, administrator, replace(administrator, password_hash="!")
        self.assertEqual([each.access_ends for each in accounts], [LINK.ends, 0, LINK.ends])

    def test_access_ends_on_time_even_in_a_cache(self):
        async def is_suspended():
            return (await self.accounts.get("bob")).is_suspended(self.now)

        self.do(self.accounts.set_link("bob", LINK))
        cached = self.cached(is_suspended)
        self.assertFalse(cached())
        self.now = LINK.ends
        self.assertTrue(cached())
        cached, requests = self.cached(is_suspended), self.table.record(READS)
        self.assertEqual((cached(), [each.kind for each in requests]), (True, ["stamps"]))


class AdministratorTests(AccountCase):
    def authority(self, actor):
        return self.do(authority_of(self.table, actor, self.now))

    def administrators(self):
        return [each.name for each in self.do(self.accounts.administrators())]

    def test_who_has_authority(self):
        self.do(self.accounts.create_without_password("eve", replace(LINK, ends=self.now)))
        for name in ("carl", "dora", "eve"):
            self.do(self.accounts.set_administrator(name, True))
        self.do(self.accounts.set_enabled("carl", False))
        self.do(self.accounts.revoke("dora", Revocation()))
        self.assertEqual([self.authority(x) for x in (SYSTEM, f"root{COMMAND_SUFFIX}")], ["", ""])
        names = "ann", "bob", "carl", "dora", "eve", "nobody"
        self.assertEqual([each for each in names if self.authority(each) is not None], ["ann"])

    def test_list_follows_own_changes_at_once_and_others_within_a_minute(self):
        self.assertEqual(self.administrators(), ["ann"])
        self.do(self.accounts.set_administrator("bob", True))
        self.assertEqual(self.administrators(), ["ann", "bob"])
        self.do(self.accounts.set_administrator("bob", False))
        self.assertEqual(self.administrators(), ["ann"])
        self.do(self.accounts.set_enabled("ann", False))
        cached = self.cached(self.accounts.administrators)
        self.do(
            self.table.put(
                b"user/bob", b"account", b'{"password":"","created":1,"administrator":true}'
            )
        )
        self.do(self.accounts.set_quota("carl", 1))
        self.assertEqual(cached(), [])
        self.clock.advance(60)
        self.assertEqual([each.name for each in cached()], ["bob"])


class ResetLinkTests(AccountCase):
    def token(self, creator="ann", name="bob", **options):
        return self.do(self.accounts.create_reset_token(name, creator, **options))

    def state(self):
        methods = self.accounts.has_reset_token, self.accounts.has_valid_reset_token
        return [self.do(each("bob")) for each in methods]

    def made_by_ann(self):
        return [account.name for account, _ in self.collect(self.accounts.links_made_by("ann"))]

    def test_link_expires(self):
        self.assertEqual(self.state(), [False, False])
        token = self.token()
        self.do(self.accounts.set_administrator("dora", True))
        self.token("dora", "carl")
        self.do(USER_INDEX_ROW.open(self.table).mark(USER_NAMES["abandoned"]))
        self.now += RESET_LINK_S - 1
        self.assertEqual((self.state(), self.made_by_ann()), ([True, True], ["bob"]))
        self.now += 1
        self.assertEqual((self.state(), self.made_by_ann()), ([True, False], []))
        self.refused(InvalidLink, self.accounts.check_reset_token("bob", token))

    def test_link_ends_with_the_authority_of_its_creator(self):
        self.token("carl")
        self.assertEqual(self.state(), [False, False])
        self.token()
        self.do(self.cloud.revocations.revoke("ann", "ann"))
        self.assertEqual((self.state(), self.made_by_ann()), ([False, False], []))

    def test_link_goes_only_to_the_present_recovery_address(self):
        self.do(self.accounts.set_recovery_address("bob", "b@b.b"))
        self.refused(
            AccountChanged, self.accounts.create_reset_token("bob", SYSTEM, sent_to="c@c.c")
        )
        self.token(SYSTEM, sent_to="b@b.b")
        self.do(self.accounts.set_recovery_address("bob", "c@c.c"))
        self.assertEqual(self.state(), [False, False])

    def test_only_the_link_of_an_administrator_ends_the_recovery_address(self):
        self.do(self.accounts.set_recovery_address("bob", "b@b.b"))
        for creator, expected in (SYSTEM, "b@b.b"), ("ann", ""):
            account = self.do(
                self.accounts.reset_password("bob", self.token(creator), NEW_PASSWORD)
            )
            self.assertEqual(account.recovery_address, expected)


class DirectoryTests(AccountCase):
    def test_password_is_changed_only_in_the_directory(self):
        self.assertEqual(self.account("bob").ldap_stamp, "")
        self.do(self.accounts.mark_default_password(self.account("bob")))
        bob = self.do(self.accounts.link_to_ldap(self.account("bob"), "id", "1", end_sessions=True))
        self.assertEqual((bob.ldap_id, bob.ldap_stamp, bob.default_password), ("id", "1", False))
        self.assertIsNone(self.do(self.accounts.verify("bob", PASSWORD)))
        self.refused(ManagedByDirectory, self.accounts.set_password("bob", NEW_PASSWORD))
        self.refused(ManagedByDirectory, self.accounts.create_reset_token("bob", SYSTEM))

    def test_who_has_disabled_an_account_decides_who_can_enable_it(self):
        def state(change):
            account = self.do(change)
            return account.disabled, account.is_disabled_by_ldap, account.mail

        def by_directory(enabled):
            return state(self.accounts.set_enabled_by_ldap(self.account("bob"), enabled))

        self.assertEqual(by_directory(False), (True, True, "keep"))
        self.refused(ManagedByDirectory, self.accounts.set_enabled("bob", True))
        self.assertEqual(
            state(self.accounts.set_enabled("bob", False, "forward")), (True, True, "forward")
        )
        self.assertEqual(self.enabled, [])
        self.assertEqual(by_directory(True), (False, False, "refuse"))
        by_directory(False)
        self.assertEqual(state(self.accounts.set_enabled("bob", False)), (True, False, "keep"))
        for _ in range(2):
            self.assertEqual(
                state(self.accounts.set_enabled("bob", True)), (False, False, "refuse")
            )
        self.assertEqual(self.enabled, ["bob", "bob"])
        by_directory(False)
        self.assertEqual(
            state(self.accounts.unlink_from_ldap(self.account("bob"))), (True, False, "keep")
        )


class LockTests(AccountCase):
    def test_locked_account_cannot_be_changed_until_it_is_as_before(self):
        self.do(self.accounts.set_enabled("carl", False))
        for name in ("bob", "carl"):
            before = self.account(name)
            for new_owner in ("ann", "dora"):
                self.do(self.accounts.lock(name, new_owner))
                self.assertEqual(
                    (self.account(name).disabled, self.account(name).new_owner), (True, new_owner)
                )
            self.refused(AccountLeaving, self.accounts.set_enabled(name, True))
            self.refused(AccountLeaving, self.accounts.check_changeable(name))
            self.do(self.accounts.unlock(name))
            self.assertEqual(replace(self.account(name), version=before.version), before)
            self.assertEqual(self.account(name).new_owner, "")
        self.assertEqual(self.enabled, ["bob"])

    def test_nothing_is_written_without_a_reason(self):
        self.do(self.accounts.lock("bob", "ann"))
        writes = self.table.record(WRITES)
        for name in ("bob", "nobody"):
            self.do(self.accounts.lock(name, "ann"))
        for name in ("carl", "nobody"):
            self.do(self.accounts.unlock(name))
            self.assertFalse(self.do(self.accounts.close_locked(name)))
        self.assertEqual(writes, [])
        self.refused(NoSuchAccount, self.accounts.check_changeable("nobody"))

    def test_closed_account_returns_without_access(self):
        def close(name):
            self.do(self.accounts.lock(name, ""))
            self.assertTrue(self.do(self.accounts.close_locked(name)))
            self.do(self.accounts.unlock(name))
            account = self.account(name)
            self.assertTrue(account.disabled)
            self.assertFalse(account.is_admin or account.is_disabled_by_ldap)
            return account.has_password, account.mail

        self.assertEqual(close("ann"), (False, "keep"))
        self.do(
            self.accounts.set_enabled_by_ldap(
                self.do(self.accounts.create_from_ldap("eve", "i", "1")), False
            )
        )
        self.do(self.accounts.set_enabled("eve", False, "forward"))
        self.assertEqual(close("eve"), (True, "forward"))
