"""What a restore assumes to be revoked if the old cloud is gone, and how it reports that."""

from msgspec import defstruct
from msgspec.structs import replace
from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.backups.storage.closed_access import (
    ASSUMPTIONS,
    HOW_TO_REOPEN,
    is_reopenable,
    reworded,
    summary,
)
from penncloud.services.base.access_rules import Reopenable
from penncloud.services.base.audit.entries import AuditEntry
from penncloud.services.base.consequences import Consequence
from penncloud.services.identity.accounts import _Leaving
from penncloud.services.identity.cloud_settings import DEFAULT_SETTINGS
from penncloud.services.identity.grants import Grant
from penncloud.services.identity.logins.two_factor import Passkey, SecondFactors
from penncloud.services.identity.rows import Deletion, Group, Guest
from tests.services.backups.carry_case import NOW, USER


def loss(kind, name):
    return Reopenable.of(kind, name, "It stays closed.")


class AssumptionTests(SynchronousTestCase):
    def check(self, pattern, saved, feature="identity", **changes):
        self.assertEqual(ASSUMPTIONS[feature][pattern](saved, NOW), replace(saved, **changes))

    def test_account_loses_all_access_but_not_its_mail(self):
        closed = {"disabled": True, "mail": "keep", "password_hash": "!"}
        saved = replace(USER, administrator=True, recovery_address="a@b.c")
        self.check("account", saved, **closed, administrator=False, recovery_address="")
        self.check("account", replace(USER, disabled=True, mail="forward"), **closed)
        saved = replace(USER, password_hash="!ldap id 1", disabled=True, is_disabled_by_ldap=True)
        self.check("account", saved, is_disabled_by_ldap=False)
        self.check("account", replace(USER, leaving=_Leaving("", False)))

    def test_other_access_ends(self):
        self.check("two-factor", SecondFactors("app", 0, (Passkey("", "", b"", 0),)), passkeys=())
        for expires, expected in (None, NOW), (5, 5):
            self.check("guest", Guest("g@b.c", 0, expires=expires), expires=expected)
        self.check("NAME", Group(("ada",), outside=("a@b.c",)), outside=())
        for mode, expected in ("open", "invitation"), ("closed", "closed"):
            self.check("settings", replace(DEFAULT_SETTINGS, sign_up=mode), sign_up=expected)
        self.assertEqual(ASSUMPTIONS["mail"]["LOCAL\0DOMAIN"](("ada", "a@b.c"), NOW), ("ada",))

    def test_only_the_grant_to_a_channel_stays(self):
        self.check("to/FEATURE/ITEM/GRANTEE", Grant(0, audience="chat:a"))
        self.assertIsNone(ASSUMPTIONS["identity"]["to/FEATURE/ITEM/GRANTEE"](Grant(0), NOW))

    def test_only_a_confidential_client_loses_its_secret(self):
        client = defstruct("Client", ["secret_hash"])
        self.check("client/ID", client("hash"), "applications", secret_hash="!")
        self.check("client/ID", client(""), "applications")

    def test_deletion_is_paused_while_it_can_be_canceled(self):
        deletion = Deletion(AuditEntry(0, "", "", ""), "ada")
        self.check("owner/NAME", deletion, "leaving", is_paused=True)
        self.check("owner/NAME", replace(deletion, stage="deleting"), "leaving")


class ReportTests(SynchronousTestCase):
    def test_no_change_of_a_secret_is_claimed(self):
        text = "The password of ada does not work. [password:ada]"
        self.assertEqual(reworded(loss("password", "ada")).text, text)
        self.assertEqual(reworded(loss("share", "ada")), loss("share", "ada"))

    def test_wording_does_not_decide_what_can_be_reopened(self):
        self.assertTrue(is_reopenable(replace(loss("share", "ada"), text="Other words.")))
        self.assertTrue(is_reopenable(reworded(loss("password", "ada"))))
        self.assertFalse(is_reopenable(Consequence("loss", "share", "ada", "Gone: [share:ada]")))

    def test_summary_counts_what_can_be_reopened(self):
        note, reopened = (Consequence("change", kind, "", "") for kind in ("mail", "reopened"))
        self.assertEqual(list(summary([note, reopened])), [note])
        counts = Consequence(
            "loss", "closed", "", "Closed until you reopen it: link (1), share (2)."
        )
        found = summary([loss("share", "a"), note, loss("share", "b"), loss("link", "a")])
        self.assertEqual(list(found), [note, counts, HOW_TO_REOPEN])
