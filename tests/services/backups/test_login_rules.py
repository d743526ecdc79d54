"""What a restore does with each difference in an account and its credentials."""

from functools import partial

from msgspec.structs import replace

from penncloud.services.identity.accounts import ProviderLink, _Leaving
from penncloud.services.identity.credentials import (
    KnownClient,
    ResetLink,
    StoredAppPassword,
    StoredClients,
    StoredSession,
    StoredToken,
)
from penncloud.services.identity.logins.app_logins import APP_LOGIN_ROW
from penncloud.services.identity.logins.two_factor import Passkey, SecondFactors
from penncloud.services.identity.rows import USER_ROWS, Guest
from tests.services.backups.carry_case import NOW, USER, CarryCase

LINK = ProviderLink("https://id.example", "s1", ends=5)
BY_LDAP = {"disabled": True, "is_disabled_by_ldap": True}
IN_LDAP = {"password_hash": "!ldap id 1"}
KEY, OTHER_KEY = Passkey("1", "", b"1", 0), Passkey("2", "", b"2", 0)


class AccountTests(CarryCase):
    def check(self, saved, present, changes, kinds, **options):
        """`saved` and `present` have the fields that differ from `USER`, and `changes` from `saved`."""
        saved, present = replace(USER, **saved), replace(USER, **present)
        carry = partial(self.carry, USER_ROWS, "account")
        self.assertKeepsClosed(carry, saved, present, replace(saved, **changes), kinds, **options)

    def test_access_that_both_have_stays(self):
        both = {
            "administrator": True,
            "recovery_address": "a@b.c",
            "link": LINK,
            "two_factor": True,
        }
        self.check(both, {**both, "quota": 1}, {}, "", trusts_new_secrets=True)
        self.check({}, {"quota": 1}, {}, "")

    def test_access_that_was_added_is_not_restored(self):
        self.check({}, {"administrator": True, "recovery_address": "a@b.c", "link": LINK}, {}, "")
        self.check({"link": replace(LINK, subject="")}, {"link": LINK}, {}, "")

    def test_deleted_account_returns_disabled(self):
        self.check({}, {}, {"disabled": True}, "account", owner="eve")
        self.assertIn("bounces", self.text)
        gone = self.carry(USER_ROWS, "account", USER, None)
        self.assertEqual(gone, (replace(USER, disabled=True), "account"))
        self.check(
            {**BY_LDAP, "mail": "keep"}, {}, {"is_disabled_by_ldap": False}, "account", owner="eve"
        )
        self.assertNotIn("bounces", self.text)

    def test_canceled_deletion_stays_canceled(self):
        for was_disabled in (False, True):
            saved = replace(USER, disabled=True, leaving=_Leaving("", was_disabled))
            expected = replace(USER, disabled=was_disabled), ""
            self.assertEqual(self.carry(USER_ROWS, "account", saved, USER), expected)

    def test_directory_cannot_enable_whom_an_administrator_has_disabled(self):
        self.check({}, {"disabled": True}, {"disabled": True}, "account")
        self.check({}, BY_LDAP, BY_LDAP, "account")
        self.check(BY_LDAP, {"disabled": True}, {"is_disabled_by_ldap": False}, "account")
        self.check({"disabled": True}, BY_LDAP, {}, "")

    def test_mail_is_forwarded_only_if_both_do_that(self):
        def disabled(mail):
            return {"disabled": True, "mail": mail}

        self.check(disabled("forward"), disabled("forward"), {}, "")
        self.check(disabled("forward"), disabled("refuse"), {"mail": "keep"}, "forwarding")
        self.check(disabled("keep"), disabled("forward"), {}, "forwarding")
        self.check(disabled("keep"), disabled("refuse"), {}, "")
        self.check({}, {"mail": "keep"}, {}, "")

    def test_lost_rights_stay_lost(self):
        self.check({"administrator": True}, {}, {"administrator": False}, "administrator")
        address = {"recovery_address": "a@b.c"}
        self.check(
            address, {"recovery_address": "x@b.c"}, {"recovery_address": ""}, "recovery-email"
        )
        unlinked = {"link": replace(LINK, subject="", former_subject="s1")}
        for link in (None, replace(LINK, subject="s2")):
            self.check({**address, "link": LINK}, {**address, "link": link}, unlinked, "provider")

    def test_second_factor_is_needed_if_either_needs_it(self):
        on, off = {"two_factor": True}, {"two_factor": False}
        self.check(off, on, on, "second-factor")
        self.assertIn("still needs", self.text)
        self.check(on, off, {}, "")
        self.check(on, off, off, "second-factor", trusts_new_secrets=True)

    def test_changed_password_is_disabled(self):
        new, none = {"password_hash": "new"}, {"password_hash": "!"}
        self.check({"default_password": True}, new, {**none, "default_password": False}, "password")
        self.check({}, new, new, "password", trusts_new_secrets=True)
        self.check({"password_hash": "!invited"}, new, {}, "password")
        self.check({**IN_LDAP, **BY_LDAP}, new, {**none, "is_disabled_by_ldap": False}, "password")
        self.check(IN_LDAP, {"password_hash": "!ldap id 2"}, {}, "")


class SecondFactorTests(CarryCase):
    def setUp(self):
        super().setUp()
        self.factors = partial(self.carry, USER_ROWS, "two-factor")

    def check(self, saved, present, expected, **options):
        self.assertKeepsClosed(self.factors, saved, present, expected, "second-factor", **options)

    def test_only_accounts_that_both_have_are_merged(self):
        saved, present = SecondFactors("old"), SecondFactors("new")
        self.assertEqual(self.factors(saved, present, owner="eve"), (saved, ""))
        self.assertEqual(self.factors(None, present, owner="nia"), (None, ""))

    def test_counters_and_a_first_app_stay(self):
        saved = SecondFactors("app", 1, (KEY,), ("a",))
        present = replace(saved, last_step=2, passkeys=(replace(KEY, sign_count=1),))
        self.assertEqual(self.factors(saved, present), (present, ""))
        self.check(None, SecondFactors("app"), SecondFactors("app"))

    def test_removed_factors_stay_removed(self):
        saved = SecondFactors("app", 0, (KEY,), ("a", "b"))
        for removal in ({"app_secret": ""}, {"passkeys": ()}, {"recovery_codes": ("b",)}):
            self.check(saved, replace(saved, **removal), replace(saved, **removal))
            self.assertNotIn("None is left", self.text)
        self.check(saved, None, SecondFactors())
        self.assertIn("None is left", self.text)

    def test_added_factors_work_only_on_request(self):
        for saved in (SecondFactors("app"), SecondFactors(passkeys=(KEY,))):
            present = SecondFactors("new", 0, (*saved.passkeys, OTHER_KEY), ("a",))
            self.assertEqual(self.factors(saved, present)[0], replace(saved, app_secret=""))
            self.check(saved, present, present, trusts_new_secrets=True)
        self.check(None, SecondFactors(passkeys=(KEY,)), SecondFactors())


class CredentialTests(CarryCase):
    def rule(self, pattern):
        return partial(self.carry, USER_ROWS, pattern)

    def test_guest(self):
        saved = Guest("g@b.c", 0)
        for present, expires in (
            (None, NOW),
            (replace(saved, is_leaving=True), NOW),
            (replace(saved, expires=5), 5),
        ):
            self.assertKeepsClosed(
                self.rule("guest"), saved, present, replace(saved, expires=expires), "guest"
            )

    def test_session(self):
        session, saved = self.rule("session/HASH"), StoredSession(0, NOW + 1)
        self.assertEqual(session(saved, replace(saved, expires=NOW + 2)), (saved, ""))
        self.assertKeepsClosed(session, saved, None, None, "session")
        self.assertEqual(session(replace(saved, expires=NOW), None), (None, ""))

    def test_app_password(self):
        saved = StoredAppPassword("", 0)
        self.assertEqual(self.rule("app/HASH")(saved, replace(saved, used=1)), (saved, ""))
        self.assertKeepsClosed(self.rule("app/HASH"), saved, None, None, "app-password")

    def test_token(self):
        saved = StoredToken("1", "", ("a", "b"), 0)
        limited = replace(saved, scopes=("a",))
        for present, expected in (None, None), (replace(saved, hash="2"), None), (limited, limited):
            self.assertKeepsClosed(self.rule("token/ID"), saved, present, expected, "token")

    def test_reset_link(self):
        saved = ResetLink("1", 5)
        self.assertEqual(self.rule("reset")(saved, replace(saved, is_mailed=True)), (saved, ""))
        for present in (None, ResetLink("2", 5)):
            self.assertKeepsClosed(self.rule("reset"), saved, present, None, "reset-link")

    def test_codes_and_devices(self):
        saved = {"a": 1, "b": 1}
        for present, expected in (None, None), ({"b": 2, "c": 2}, {"b": 1}):
            self.assertEqual(self.rule("pending-logins")(saved, present), (expected, ""))
            self.assertKeepsClosed(
                self.rule("trusted-devices"), saved, present, expected, "session"
            )
        self.assertEqual(
            [self.carry(APP_LOGIN_ROW, "DAY/ID", "a", x)[0] for x in (None, "b")], [None, "a"]
        )

    def test_known_clients(self):
        saved = StoredClients({"a": KnownClient(1, False)})
        self.assertEqual(
            self.rule("known-clients")(saved, None), (StoredClients(was_reset=True), "")
        )
        self.assertEqual(self.rule("known-clients")(saved, saved), (saved, ""))

    def test_later_revocation_stays_only_for_the_same_account(self):
        for owner, present, expected in (
            ("ada", 2, 2),
            ("ada", None, 1),
            ("eve", 2, 1),
            ("nia", 2, 1),
        ):
            self.assertEqual(self.rule("revoked")(1, present, owner=owner), (expected, ""))
