"""A renamed user's old names can be hidden, and a name from a mistaken rename can be released."""

from __future__ import annotations

from penncloud.services.base.records import name_of
from penncloud.services.identity.accounts import NameTaken, find_identity
from penncloud.services.leaving.deletions import DeletionRefused
from penncloud.services.mail.list_feature import ListsFeature
from tests.renaming.case import RenamingCase


class ReleaseTests(RenamingCase):
    def setUp(self):
        super().setUp()
        self.rename("bob", "meant")
        self.rename("meant", "bob")

    def release(self, name):
        return self.cloud.deletions.release(name, actor="ann")

    def test_the_name_of_a_mistaken_rename_goes_to_the_right_user(self):
        self.refused(NameTaken, self.cloud.renaming.rename("ann", "carl", "meant"))
        self.run_now(self.release("meant"))
        self.assertEqual(self.cloud.renamed.all_names("bob"), ["bob"])
        self.assertEqual(self.owners_of("meant"), [])
        self.rename("carl", "meant")
        self.assertEqual(self.owners_of("meant"), ["carl"])

    def test_a_new_account_with_the_name_is_not_its_first_owner(self):
        self.run_now(self.release("meant"))
        self.run_now(self.cloud.accounts.create("meant", "correct horse"))
        identity = self.run_now(find_identity(self.table, "meant"))
        self.assertEqual(name_of(identity), "meant")
        self.assertNotEqual(identity, "meant")

    def test_a_subscription_stays_with_the_user(self):
        self.run_now(self.groups.create("club", members=["ann"]))
        self.run_now(self.groups.update("club", is_list=True))
        lists = self.cloud.feature(ListsFeature)
        roster = lists.subscriptions.roster(self.run_now(lists.subscriptions.open("club")))
        self.run_now(roster.subscribe(self.address("meant+news")))
        self.run_now(self.release("meant"))
        self.rename("carl", "meant")
        found = self.run_now(roster.find(self.address("bob")))
        self.assertEqual(found and found.address, self.address("bob+news"))
        self.assertIsNone(self.run_now(roster.find(self.address("meant"))))

    def test_the_first_and_the_current_name_stay(self):
        self.rename("bob", "rob")
        for name in ("bob", "rob"):
            self.refused(DeletionRefused, self.release(name))
        self.run_now(self.release("meant"))
        self.assertEqual(self.cloud.renamed.all_names("bob"), ["rob", "bob"])


class HidingTests(RenamingCase):
    def choose(self, new, *, hides_old):
        self.run_now(self.cloud.renaming.rename("ann", "bob", new, hides_old=hides_old))

    def found(self, text):
        return [each.name for each in self.run_now(self.cloud.people.suggest(text))]

    def test_searches_accept_only_the_current_name_and_mail_still_arrives(self):
        self.choose("rob", hides_old=True)
        self.assertEqual((self.found("bob"), self.found("rob")), ([], ["bob"]))
        self.assertEqual(self.owners_of("bob"), ["bob"])

    def test_the_choice_outlasts_a_rename_and_can_be_undone(self):
        self.choose("rob", hides_old=True)
        self.rename("rob", "robert")
        accepted = [
            x for x in ("bob", "rob", "robert") if self.cloud.renamed.parse_accepted(x) == "bob"
        ]
        self.assertEqual(accepted, ["robert"])
        self.choose("robert", hides_old=False)
        self.assertEqual(self.found("bob"), ["bob"])

    def test_the_preview_lists_each_login_that_ends(self):
        self.rename("bob", "rob")
        preview = self.run_now(self.cloud.renaming.preview("bob", "robert", hides_old=True))
        lost = {each.subject for each in preview.consequences if each.effect == "loss"}
        self.assertEqual(lost, {"bob", "rob"})
