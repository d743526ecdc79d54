"""Revocations: what they end and keep, what they report, and how a job finishes them."""

from __future__ import annotations

from types import SimpleNamespace

from attrs import define, field

from penncloud.platform.i18n import translate
from penncloud.services.base.declarations import Feature
from penncloud.services.base.revocable import PENDING_WORK_KEY, Revocable, pending_work
from penncloud.services.base.rights import SYSTEM
from penncloud.services.formats.times import utc_time
from penncloud.services.identity.accounts import InvalidLink, ProviderLink, Revocation
from penncloud.services.identity.credentials import PAUSES_ALL, REVOKING
from penncloud.services.identity.given_access import EVERY_SHARE, PAUSED_PAGE, PAUSED_SHARES
from penncloud.services.identity.logins.revocation import (
    END_ADMINISTRATION,
    FINISH_REVOCATION,
    Revocations,
    Revoked,
)
from penncloud.services.identity.logins.ways import LoginMethod
from penncloud.services.identity.rows import USER_ROWS
from tests.harness.memory_table import WRITES
from tests.services.identity.identity_case import PASSWORD, IdentityCase

NEW_PASSWORD = "another good password"
HOOK = Revocable("webhooks", "1", "Webhook")
FORWARD = Revocable("forwarding_addresses", "1", "Forwarding", "/forwarding")
SHARE = Revocable(PAUSED_SHARES, "1", "Share")
SUMMARY_PAGE = "/file/shared"


class Keys(LoginMethod):
    name = "app_passwords"
    label = "keys"
    page = "/keys"

    def __init__(self, *ids):
        self.ids = list(ids)

    async def held(self, user):
        return list(self.ids)

    async def revocable(self, user):
        return [Revocable(self.name, each, "Key") for each in self.ids]

    async def end(self, user, id_):
        self.ids.remove(id_)


class Things(Feature):
    name = "things"

    def __init__(self, table):
        super().__init__(table)
        self.things, self.calls = [], []

    async def revocable(self, user):
        return self.things

    async def revoke(self, user, kept):
        ended = {each.kind: 1 for each in self.things if each.key not in kept}
        self.things = [each for each in self.things if each.key in kept]
        return ended

    async def end_administration(self, user):
        self.calls.append(f"demoted {user}")
        return {"invitations": 1}

    async def account_disabled(self, user):
        self.calls.append(f"disabled {user}")


@define
class Announcer:
    """Stands in for the `CredentialIssuer`."""

    pages: list = field(factory=list)
    told_outside: list = field(factory=list)
    delivered: list = field(factory=list)

    async def announce(self, user, title, page, text, *, tells_outside):
        self.pages.append(page)
        if tells_outside:
            self.told_outside.append(page)

    async def tell_listeners(self, account):
        self.told_outside.append(account.recovery_address)

    async def announce_postponed(self, user):
        self.delivered.append(user)


class RevocationCase(IdentityCase):
    def setUp(self):
        super().setUp()
        self.keys, self.feature, self.announcer = Keys(), Things(self.table), Announcer()
        self.ways = [self.keys]
        self.revocations = Revocations(
            self.table,
            self.accounts,
            self.cloud.jobs,
            self.cloud.audit,
            self.announcer,
            SimpleNamespace(ways=self.ways),
            [self.feature],
        )
        self.do(self.accounts.set_administrator("ann", True))

    def revoke(self, name="bob", *arguments, **options):
        return self.do(self.revocations.revoke("ann", name, *arguments, **options))

    def change_password(self, *kept, name="bob"):
        self.do(self.revocations.change_password(self.account(name), NEW_PASSWORD, kept))

    def reset_password(self, name):
        token = self.do(self.accounts.create_reset_token(name, SYSTEM))
        self.do(self.revocations.reset_password(name, token, NEW_PASSWORD, client=""))

    def audit_log(self):
        entries = reversed(self.do(self.cloud.audit.page()).entries)
        return [(each.action, each.target, each.outcome) for each in entries]

    def jobs(self, kind):
        return [key for key, _ in self.collect(self.cloud.jobs.all(kind))]


class ByAdministratorTests(RevocationCase):
    def test_everything_ends_and_is_counted(self):
        self.keys.ids, self.feature.things = ["1", "2"], [HOOK]
        self.do(self.accounts.set_recovery_address("bob", "bob@example.org"))
        self.do(self.cloud.sessions.start(self.account("bob")))
        ended = {"sessions": 1, "app_passwords": 2, "recovery_addresses": 1, "webhooks": 1}
        self.assertEqual(self.revoke(), Revoked(ended, True, False, None))
        self.assertEqual((self.keys.ids, self.feature.things, self.feature.calls), ([], [], []))
        self.assertEqual(self.announcer.told_outside, ["bob@example.org"])
        outcome = "ended sessions (1), keys (2), recovery addresses (1), webhooks (1)"
        self.assertEqual(self.audit_log(), [("revoke access", "bob", outcome)])
        self.assertIsNone(self.do(USER_ROWS.open(self.table, "bob").get(REVOKING)))

    def test_password_changes_only_if_one_is_given(self):
        for given, valid in (None, PASSWORD), (NEW_PASSWORD, NEW_PASSWORD):
            self.revoke("bob", given)
            self.assertIsNotNone(self.do(self.accounts.verify("bob", valid)))

    def test_second_factors_survive(self):
        self.keys.ids, self.keys.survives_revocation = ["1"], True
        self.assertEqual((self.revoke().ended, self.keys.ids), ({}, ["1"]))

    def test_link_to_a_provider_is_recorded_and_keeps_its_deadline(self):
        self.do(self.accounts.set_link("bob", ProviderLink("https://id.example", "s1", ends=2e6)))
        self.assertEqual(self.revoke().access_ends, utc_time(2e6))
        self.assertTrue(self.account("bob").link.is_replaceable)
        self.revoke()
        self.assertEqual([each[1] for each in self.audit_log()], ["bob, linked to s1", "bob"])

    def test_user_is_told_what_is_worth_knowing(self):
        for things, pages in (
            ([Revocable("push_devices", "1", "Phone")], []),
            ([SHARE], [PAUSED_PAGE]),
            ([HOOK], [SUMMARY_PAGE]),
            ([FORWARD], ["/forwarding", SUMMARY_PAGE]),
        ):
            self.feature.things, self.announcer.pages = things, []
            self.revoke()
            self.assertEqual((self.announcer.pages, self.announcer.told_outside), (pages, []))

    def test_login_method_tells_only_users_who_lose_something(self):
        self.keys.revocation_notice = "Keys removed", "Make new ones."
        self.revoke()
        self.keys.ids = ["1"]
        self.revoke()
        self.assertEqual(self.announcer.pages, [SUMMARY_PAGE, "/keys"])
        self.assertEqual(self.announcer.told_outside, [])

    def test_sentences(self):
        def sentences(*fields):
            return [translate(each) for each in self.revocations.sentences(Revoked(*fields), "bob")]

        self.assertEqual(sentences({}, True, False, None), ["Ended: nothing."])
        found = sentences({"new_kind": 2, PAUSED_SHARES: 3}, False, True, utc_time(2e6))
        starts = (
            "Ended: new kind (2).",
            "3 shares",
            "bob has no password",
            "Two-factor",
            "Access ends",
        )
        self.assertEqual(
            [x[: len(start)] for x, start in zip(found, starts, strict=False)], [*starts]
        )


class ByUserTests(RevocationCase):
    def test_choices(self):
        def choices(name):
            found = self.do(self.revocations.revocable(self.account(name)))
            return [(each.key, translate(each.label)[:20]) for each in found]

        self.assertEqual(choices("bob"), [])
        self.assertEqual(choices("ann"), [(PENDING_WORK_KEY, "Invitations, reset l")])
        self.feature.things = [pending_work("Mail"), HOOK, pending_work("Chat")]
        self.do(self.accounts.set_recovery_address("bob", "b@b.b"))
        address = "recovery_addresses/b@b.b", "Recovery email b@b.b"
        expected = [(HOOK.key, "Webhook"), address, (PENDING_WORK_KEY, "Mail; Chat")]
        self.assertEqual(choices("bob"), expected)

    def test_only_what_the_user_chooses_is_kept(self):
        self.keys.ids, self.feature.things = ["1", "2"], [HOOK, FORWARD, SHARE]
        self.change_password("app_passwords/2", FORWARD.key, EVERY_SHARE)
        self.assertEqual((self.keys.ids, self.feature.things), (["2"], [FORWARD, SHARE]))
        self.assertEqual(self.announcer.pages, [SUMMARY_PAGE])
        self.change_password(FORWARD.key)
        self.assertEqual((self.keys.ids, self.feature.things), ([], [FORWARD]))

    def test_kept_link_to_a_provider_is_not_recorded_as_ended(self):
        self.do(self.accounts.set_link("bob", ProviderLink("https://id.example", "s1")))
        self.feature.things = [Revocable("provider_links", "s1", "Link")]
        self.change_password("provider_links/s1")
        self.assertEqual(self.audit_log(), [("revoke access", "bob", "ended nothing")])

    def test_invitations_of_an_administrator_end_unless_they_are_kept(self):
        self.change_password(PENDING_WORK_KEY, name="ann")
        self.assertEqual(self.feature.calls, [])
        self.reset_password("ann")
        self.assertEqual(self.feature.calls, ["demoted ann"])
        actions = [each[0] for each in self.audit_log()]
        self.assertEqual(actions, ["change password", "revoke access"] * 2)

    def test_wrong_link_starts_nothing(self):
        self.refused(
            InvalidLink, self.revocations.reset_password("bob", "x", NEW_PASSWORD, client="")
        )
        self.assertEqual(self.jobs(FINISH_REVOCATION), [])

    def test_only_an_unused_account_keeps_what_was_prepared(self):
        for name in ("new", "used"):
            self.do(self.accounts.create_invited(name, ""))
        self.do(self.cloud.sessions.start(self.account("used")))
        for name, kept in ("new", [HOOK]), ("used", []), ("bob", []):
            self.keys.ids, self.feature.things = ["1"], [HOOK]
            self.reset_password(name)
            self.assertEqual((self.keys.ids, self.feature.things), ([], kept))
        self.assertEqual([each[1] for each in self.audit_log()], ["used", "bob"])

    def test_new_password_in_the_directory(self):
        self.do(self.accounts.create_from_ldap("eve", "id", "1"))
        session = self.do(self.cloud.sessions.start(self.account("eve")))
        self.keys.ids = ["1"]
        self.do(self.revocations.follow_directory("ldap", self.account("eve"), "2"))
        self.assertEqual((self.account("eve").ldap_stamp, self.keys.ids), ("2", []))
        self.assertIsNone(self.do(self.cloud.sessions.find(session.cookie)))


class JobTests(RevocationCase):
    def test_job_is_scheduled_before_the_first_change(self):
        self.table.refuse(WRITES, lambda request: request.row == b"user/bob")
        self.refused(Exception, self.revocations.revoke("ann", "bob"))
        self.assertEqual(self.jobs(FINISH_REVOCATION), ["bob"])

    def test_job_finishes_an_interrupted_revocation_once(self):
        self.do(self.accounts.revoke("bob", Revocation(pauses_all=True)))
        for expected in [], [HOOK]:
            self.feature.things = [HOOK]
            self.do(self.revocations.finish("bob"))
            self.assertEqual(self.feature.things, expected)
        self.assertEqual(
            (self.announcer.pages, self.announcer.delivered), ([SUMMARY_PAGE], ["bob"] * 2)
        )
        self.assertIsNone(self.do(USER_ROWS.open(self.table, "bob").get(PAUSES_ALL)))
        self.assertEqual(self.feature.calls, [])

    def test_choice_of_an_earlier_revocation_does_not_count(self):
        self.feature.things = [HOOK]
        for _ in range(2):
            self.do(self.accounts.revoke("bob", Revocation(frozenset({HOOK.key}))))
        self.do(self.revocations.finish("bob"))
        self.assertEqual(self.feature.things, [])

    def test_disabling(self):
        for name, calls in ("bob", ["disabled bob"]), ("ann", ["demoted ann", "disabled ann"]):
            self.feature.calls = []
            self.do(
                self.revocations.follow_disabling(self.do(self.accounts.set_enabled(name, False)))
            )
            self.do(self.revocations.finish(name))
            self.assertEqual(self.feature.calls, [*calls, f"disabled {name}"])
        self.assertEqual(self.jobs(FINISH_REVOCATION), ["ann", "bob"])
        self.assertEqual(self.jobs(END_ADMINISTRATION), ["ann"])

    def test_administration_ends_for_all_but_administrators(self):
        for name in ("ann", "bob", "gone"):
            self.do(self.revocations.end_administration(name))
            self.do(self.revocations.finish(name))
        self.assertEqual(self.feature.calls, ["demoted bob", "demoted gone"])
