"""The data of a deleted user or group is kept for 14 days, without any access to it."""

from __future__ import annotations

from penncloud.services.base.rights import SYSTEM
from penncloud.services.files.history.trash import Trash
from penncloud.services.files.shares.links import NoSuchLink
from penncloud.services.files.tree.entries import ROOT, Item, team_folder_id
from penncloud.services.forms.feature import FormsFeature
from penncloud.services.forms.questions import Design
from penncloud.services.identity.accounts import NameTaken
from penncloud.services.identity.groups import NoSuchGroup
from penncloud.services.leaving.deletions import DELETION, DeletionRefused
from tests.services.leaving_world import DAY_S, LARGE, PASSWORD, KeptCase


class UserTests(KeptCase):
    def test_access_ends_at_once_and_the_name_is_reserved(self):
        self.delete("leavy")
        status = self.status("leavy")
        self.assertEqual((status.stage, status.can_restore), ("deleted", True))
        self.assertEqual((status.erase_at - status.started).days, 14)
        self.assertTrue(self.do(self.cloud.accounts.get("leavy")).disabled)
        self.assertEqual(self.do(self.world.names("other")), ["theirs.txt"])
        self.fails(NoSuchLink, self.cloud.files.open_link(self.world.link.token))
        self.assertEqual([self.do(self.world.receivers(x)) for x in ("leavy", "solo")], [[], []])
        self.assertTrue(self.do(self.cloud.people.identify(["leavy"]))["leavy"].is_disabled)
        self.fails(NameTaken, self.cloud.accounts.create("leavy", PASSWORD))
        refusal = self.fails(DeletionRefused, self.deletions.release("leavy", actor="admin"))
        self.assertIn("penncloud user erase leavy", refusal)

    def test_account_can_be_restored_on_the_last_day(self):
        self.delete("leavy")
        self.wait(13.9)
        self.do(self.deletions.hurry("leavy"))
        self.do(self.deletions.cancel("leavy", actor="admin"))
        self.wait(1)
        self.assertFalse(self.do(self.cloud.accounts.get("leavy")).disabled)
        self.assertEqual(self.do(self.world.read("other", "Größe", "large.bin")), LARGE)
        self.assertEqual(self.do(self.world.receivers("solo")), ["leavy"])
        self.assertIn("leavy", self.do(self.cloud.groups.get("team")).members)
        self.assertIn(b"Only mine", self.exported("leavy")["mail/INBOX.mbox"])

    def test_api_tokens_do_not_return_with_the_account(self):
        tokens = self.cloud.api_tokens
        self.do(tokens.create("leavy", "script", ["files"], 30, actor="leavy", requester=SYSTEM))
        self.delete("leavy")
        self.do(self.deletions.cancel("leavy", actor="admin"))
        self.assertFalse(self.do(tokens.all("leavy")))

    def test_data_is_erased_after_14_days(self):
        self.delete("leavy")
        self.wait(14)
        self.assertEqual(self.world.rows(b"files/leavy") + self.world.rows(b"user/leavy"), [])
        status = self.status("leavy")
        self.assertEqual((status.erase_at, status.can_restore), (None, False))
        self.do(self.deletions.release("leavy", actor="admin"))

    def test_correcting_a_clock_that_was_a_year_behind_erases_nothing(self):
        self.delete("leavy")
        self.world.clock_error_s = 365 * DAY_S
        self.wait(13)
        self.assertTrue(self.status("leavy").can_restore)
        self.assertEqual(
            self.status("leavy").erase_at.timestamp(), self.world.environment.now() + DAY_S
        )
        self.wait(1)
        self.assertEqual(self.world.rows(b"files/leavy"), [])

    def test_erasing_early(self):
        self.delete("leavy")
        self.do(self.deletions.erase("leavy", actor="admin"))
        self.wait(0)
        self.assertEqual(self.world.rows(b"files/leavy"), [])
        self.assertIn(
            ("admin", "erase deleted data", "leavy", "done"), self.do(self.world.audited())
        )

    def test_previous_release_finds_no_job_that_would_erase_the_data(self):
        self.delete("leavy")
        self.do(self.deletions.retry("leavy"))
        self.assertIsNone(self.do(self.cloud.jobs.find(DELETION, "leavy")))


class TransferTests(KeptCase):
    def test_transfer_is_prompt_and_the_rest_can_be_exported(self):
        self.do(self.cloud.files.home("leavy").delete([Item(ROOT, "note.txt")]))
        self.delete("leavy", "heir")
        self.assertEqual(self.do(self.world.read("heir", "leavy", "Größe", "large.bin")), LARGE)
        self.assertEqual(self.do(self.world.receivers("leavy")), ["heir"])
        status = self.status("leavy")
        self.assertEqual((status.stage, status.can_restore), ("deleted", False))
        self.do(self.cloud.files.home("heir").delete([Item(ROOT, "leavy")]))
        self.do(Trash(self.cloud.files.as_owner("heir")).empty())
        self.wait(1)
        self.wait(12)
        found = self.exported("leavy")
        self.assertEqual(found["files/trash/1/note.txt"], b"a note")
        self.assertNotIn("MISSING.txt", found)
        self.wait(1)
        self.assertEqual(self.world.rows(b"files/leavy"), [])
        self.assertEqual(self.do(self.world.names("heir")), [])

    def test_erasure_leaves_the_transferred_data(self):
        self.delete("leavy", "heir")
        self.wait(14)
        self.wait(1)
        self.assertEqual(self.do(self.world.names("heir")), ["leavy"])
        self.assertEqual(self.do(self.world.read("other", "Größe", "large.bin")), LARGE)
        self.assertIn(b"Only mine", b"".join(self.exported("heir").values()))

    def test_address_follows_its_alias(self):
        self.delete("leavy", "heir")
        self.delete("heir", "other")
        self.assertEqual(self.do(self.world.receivers("leavy")), ["other"])
        self.do(self.cloud.mail.aliases.put("leavy", ["admin"]))
        self.assertEqual(self.do(self.world.receivers("leavy")), ["admin"])

    def test_next_owner_of_the_heirs_name_gets_no_mail(self):
        self.delete("leavy", "heir")
        self.do(self.world.delete("heir"))
        self.do(self.deletions.release("heir", actor="admin"))
        self.do(self.cloud.accounts.create("heir", PASSWORD))
        self.do(self.deletions.hurry("leavy"))
        self.assertEqual(self.do(self.world.receivers("leavy")), [])


class GroupTests(KeptCase):
    def setUp(self):
        super().setUp()
        self.before = self.do(self.cloud.groups.update("team", has_folder=True, managers=["leavy"]))
        file = self.do(self.world.upload("team", "plan.txt", b"plan", team_folder_id("team")))
        self.link = self.do(self.cloud.files.shares("team").create_link(file))
        self.do(self.cloud.files.shares("team").share(file, "heir", can_edit=False))
        self.forms = self.cloud.feature(FormsFeature).forms
        self.form = self.do(self.forms.create("other", Design("Fair", ()), owner="team")).form
        self.delete("team", is_group=True)

    def test_access_ends_at_once(self):
        self.assertIsNone(self.do(self.forms.find("heir", self.form.address)))
        self.assertNotIn("team", self.do(self.world.names("other")))
        self.assertEqual(self.do(self.world.names("heir")), [])
        self.fails(NoSuchLink, self.cloud.files.open_link(self.link.token))
        self.assertEqual(self.do(self.world.receivers("team")), [])
        self.fails(NoSuchGroup, self.cloud.groups.add("team", "heir"))
        self.fails(NameTaken, self.cloud.groups.create("team"))
        self.do(self.cloud.groups.create("zoo"))
        self.assertEqual([x.name for x in self.do(self.cloud.groups.following("", 1))], ["zoo"])

    def test_restoring(self):
        self.wait(13)
        self.do(self.deletions.cancel("team", actor="admin"))
        self.assertEqual(self.do(self.cloud.groups.get("team")), self.before)
        self.assertTrue(self.do(self.forms.find("heir", self.form.address)))
        self.assertEqual(self.do(self.world.read("other", "team", "plan.txt")), b"plan")
        self.assertEqual(self.do(self.cloud.files.open_link(self.link.token)).owner, "team")

    def test_member_who_was_erased_meanwhile_does_not_return(self):
        self.do(self.world.delete("leavy"))
        self.do(self.deletions.cancel("team", actor="admin"))
        group = self.do(self.cloud.groups.get("team"))
        self.assertEqual((group.members, group.managers), (("other",), ()))

    def test_data_is_erased_after_14_days(self):
        self.wait(14)
        self.assertEqual(self.world.rows(b"files/team"), [])
        self.do(self.deletions.release("team", actor="admin"))
        self.do(self.cloud.groups.create("team"))
