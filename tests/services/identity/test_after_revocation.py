"""What a revocation does to shares, to the shares of items in the trash, and to requests in progress."""

from __future__ import annotations

from types import SimpleNamespace

from attrs import evolve
from msgspec.structs import replace

from penncloud.platform.i18n import translate
from penncloud.services.base.records import valid_until
from penncloud.services.base.rights import SYSTEM
from penncloud.services.identity.accounts import NoSuchAccount, ProviderLink, Revocation
from penncloud.services.identity.given_access import (
    RECENT_S,
    Given,
    GivenSource,
    given_id,
    share_label,
)
from penncloud.services.identity.logins.requesters import AccessChanged, account_for
from penncloud.services.identity.logins.sessions import Session
from penncloud.services.identity.restored_access import (
    check_grantee,
    check_stamp,
    credentials_stamp,
)
from tests.harness.guests import add_guest
from tests.services.identity.identity_case import IdentityCase


class Shares(GivenSource):
    """`shares` has the owner, the makers and the time of each ID."""

    def __init__(self, shares):
        self.shares, self.paused = shares, set()

    async def given(self, owner):
        valid_until(0)  # They are not in the table.
        return [self._given(id_) for id_, share in self.shares.items() if share[0] == owner]

    def _given(self, id_):
        async def pause():
            self.paused.add(id_)

        async def resume(user):
            self.paused.remove(id_)

        return Given(id_, id_, *self.shares[id_][1:], id_ in self.paused, pause, resume)


class PauseTests(IdentityCase):
    """bob edits in `lab`, reads in `club`, and has left `choir`."""

    def setUp(self):
        super().setUp()
        groups, self.is_on = self.cloud.groups, True
        for name, members in ("lab", ["bob"]), ("club", ["bob"]), ("choir", []):
            self.do(groups.create(name, members=members))
        self.do(groups.update("club", readers=["bob"]))
        self.source = Shares(
            {
                "old": ("bob", (), self.now - RECENT_S - 1),
                "own": ("bob", (), self.now - RECENT_S),
                "lab": ("lab", ("bob",), self.now),
                "other maker": ("lab", ("carl",), self.now - 1),
                "club": ("club", ("bob",), self.now),
                "choir": ("choir", ("bob",), self.now),
                "other owner": ("ann", (), self.now),
            }
        )
        parts = SimpleNamespace(is_on=lambda: self.is_on)
        self.access = evolve(self.cloud.given_access, parts=parts, sources=[self.source])

    def test_recent_shares_of_the_user_are_paused_once(self):
        self.assertEqual([self.do(self.access.pause("bob", ())) for _ in range(2)], [4, 0])
        self.assertEqual(self.source.paused, {"own", "lab", "club", "choir"})

    def test_old_shares_are_paused_on_request(self):
        self.do(self.accounts.revoke("bob", Revocation(pauses_all=True)))
        self.do(self.access.pause("bob", ()))
        self.assertIn("old", self.source.paused)

    def test_user_can_keep_only_what_the_user_may_share(self):
        choices = self.do(self.access.revocable("bob"))
        self.assertEqual([each.id for each in choices], ["lab", "own"])
        self.do(self.access.pause("bob", [each.key for each in choices]))
        self.assertEqual(self.source.paused, {"club", "choir"})

    def test_user_resumes_only_what_the_user_may_share(self):
        self.source.paused = {"own", "lab", "club", "other owner"}
        self.do(self.access.resume("bob", ["own", "club", "other owner"]))
        self.assertEqual(self.source.paused, {"lab", "club", "other owner"})
        self.assertEqual([each.id for each in self.do(self.access.paused("bob"))], ["lab"])
        self.is_on = False
        self.assertEqual(self.do(self.access.paused("bob")), [])

    def test_ids_and_labels(self):
        self.assertRegex(given_id("bob", "secret"), "^[0-9a-f]{20}$")
        labels = [translate(share_label("A", "ann", can_edit=each)) for each in (True, False)]
        self.assertEqual(labels, ["“A”: ann can edit", "“A”: ann can view"])


class TrashTests(IdentityCase):
    def test_shares_do_not_return_after_a_revocation(self):
        for _ in range(2):
            stamp = self.do(credentials_stamp(self.table, "bob"))
            self.assertEqual(self.do(check_stamp(self.table, stamp)), "")
            self.do(self.accounts.revoke("bob", Revocation()))
            self.assertIn("revoked", self.do(check_stamp(self.table, stamp)))

    def test_shares_return_only_to_the_same_active_grantee(self):
        guest, lab = self.do(add_guest(self.cloud)), self.do(self.cloud.groups.create("lab"))
        self.do(self.accounts.set_enabled("carl", False))
        self.do(
            self.accounts.set_link("dora", ProviderLink("https://id.example", "s", ends=self.now))
        )
        deleted = "The user or group has been deleted."
        for grantee, deleted_at, expected in (
            ("bob", self.now, ""),
            ("bob", self.now - 1, deleted),
            ("carl", self.now, "The account is disabled."),
            ("dora", self.now, "The account is disabled."),
            ("lab", self.now, ""),
            (replace(lab, tag="earlier").identity, self.now, deleted),
            (guest, self.now, ""),
            ("_000000000000", self.now, "The guest's access has ended."),
        ):
            self.assertEqual(
                self.do(check_grantee(self.table, grantee, deleted_at, self.now)), expected
            )


class RequesterTests(IdentityCase):
    def assertMayAdd(self, requester):
        self.assertEqual(self.do(account_for(self.table, "bob", requester)), self.account("bob"))

    def assertMayNotAdd(self, requester):
        self.refused(AccessChanged, account_for(self.table, "bob", requester))

    def test_session_counts_until_it_ends(self):
        session = self.do(self.cloud.sessions.start(self.account("bob")))
        session = Session("bob", session.id, account=self.account("bob"))
        self.assertMayAdd(session)
        self.do(self.accounts.set_administrator("bob", False))
        self.assertMayNotAdd(session)
        self.assertMayNotAdd(Session("bob"))

    def test_program_counts_until_its_login_would_fail(self):
        for change in (
            self.cloud.revocations.revoke,
            lambda _, name: self.accounts.set_password(name, "another good password"),
            lambda _, name: self.accounts.set_enabled(name, False),
        ):
            account = self.account("bob")
            self.assertMayAdd(account)
            self.do(self.accounts.set_quota("bob", 1))
            self.assertMayAdd(account)
            self.assertMayAdd(Session("bob", account=account))
            self.do(change("ann", "bob"))
            self.assertMayNotAdd(account)

    def test_command_waits_for_the_end_of_a_revocation(self):
        self.assertMayAdd(SYSTEM)
        self.do(self.accounts.revoke("bob", Revocation()))
        self.assertMayNotAdd(SYSTEM)

    def test_missing_account(self):
        self.refused(NoSuchAccount, account_for(self.table, "nobody", SYSTEM))
        self.table.unavailable = True
        self.refused(NoSuchAccount, account_for(self.table, "A/b", SYSTEM))
