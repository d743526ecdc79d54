"""Renames that meet another change or a limit, and what a preview says."""

from __future__ import annotations

from penncloud.services.base.consequences import Consequence, Preview
from penncloud.services.identity.accounts import AccountLeaving, NameTaken, ProviderLink
from penncloud.services.identity.cloud_settings import RENAMED_USERS, SETTINGS_ROW
from penncloud.services.identity.renamed_users import AccountNames
from penncloud.services.identity.renaming import MAX_LATER_NAMES, TooManyNames
from tests.harness.memory_table import WRITES
from tests.services.identity.identity_case import IdentityCase


class GuardTests(IdentityCase):
    def setUp(self):
        super().setUp()
        self.renaming, self.settings = self.cloud.renaming, SETTINGS_ROW.open(self.table)

    def rename(self, old, new):
        return self.renaming.rename("ann", old, new)

    def stored(self):
        return self.do(self.settings.get(RENAMED_USERS))

    def preview(self, name):
        return {each.kind for each in self.do(self.renaming.preview(name, "new")).consequences}

    def test_only_one_of_two_simultaneous_renames_gets_a_name(self):
        self.before_next_write(self.rename("carl", "rob"))
        self.refused(NameTaken, self.rename("bob", "rob"))
        self.assertEqual(self.stored(), {"carl": AccountNames("rob", ("rob",))})

    def test_group_that_is_created_during_a_rename_wins(self):
        self.do(self.rename("bob", "bobby"))
        self.before_next_write(self.cloud.groups.create("rob"))
        self.refused(NameTaken, self.rename("bob", "rob"))
        self.assertEqual(self.stored(), {"bob": AccountNames("bobby", ("bobby",))})

    def test_simultaneous_renames_do_not_exceed_the_limit_of_the_cloud(self):
        names = tuple(f"n{number}" for number in range(MAX_LATER_NAMES - 1))
        self.do(self.settings.put(RENAMED_USERS, {"dora": AccountNames("dora", names)}))
        self.before_next_write(self.rename("carl", "charles"))
        self.refused(TooManyNames, self.rename("bob", "rob"))
        self.refused(TooManyNames, self.renaming.preview("bob", "rob"))

    def test_name_is_not_released_and_taken_back_at_once(self):
        for name in ("rob", "robert", "bobby"):
            self.do(self.rename("bob", name))
        self.before_next_write(self.rename("bob", "rob"))
        self.refused(NameTaken, self.renaming.release_unused("ann", "rob"))
        self.before_next_write(self.renaming.release_unused("ann", "robert"))
        self.refused(NameTaken, self.rename("bob", "robert"))
        self.assertEqual(self.stored(), {"bob": AccountNames("rob", ("rob", "bobby"))})

    def test_only_an_unused_name_of_a_remaining_account_is_released(self):
        for name in ("rob", "robert", "bobby"):
            self.do(self.rename("bob", name))
        release = self.renaming.release_unused
        self.assertEqual([self.do(release("ann", x)) for x in ("bobby", "rob")], [False, True])
        self.do(self.accounts.lock("bob", ""))
        self.assertFalse(self.do(release("ann", "robert")))
        self.assertEqual(self.do(self.cloud.audit.page()).entries[0].action, "release name")

    def test_only_a_changed_choice_about_old_names_is_previewed_and_logged(self):
        def effects(new, **choice):
            found = self.do(self.renaming.preview("bob", new, **choice)).consequences
            return [(x.subject, x.effect == "loss") for x in found if x.kind == "login"]

        self.do(self.renaming.rename("ann", "carl", "carl", hides_old=True))
        self.do(self.renaming.rename("ann", "bob", "rob", hides_old=True))
        self.assertEqual(effects("rob"), [])
        self.assertEqual(effects("rob", hides_old=False), [("bob", False)])
        self.assertEqual(effects("bob"), [("rob", True)])
        for _ in range(2):
            self.now += 1
            self.do(self.renaming.rename("ann", "bob", "rob", hides_old=False))
        actions = [each.action for each in self.do(self.cloud.audit.page()).entries]
        self.assertEqual(actions[0], "accept old names")
        self.assertCountEqual(actions[1:], ["rename user", "refuse old names"])

    def test_account_that_is_being_deleted_is_left_alone(self):
        self.do(self.accounts.lock("bob", ""))
        self.refused(AccountLeaving, self.rename("bob", "rob"))
        self.do(self.cloud.groups.create("rob"))
        names = {key: AccountNames("rob", ("rob",)) for key in ("bob", "gone")}
        for key, each in names.items():
            self.do(self.settings.put(RENAMED_USERS, {key: each}))
            self.do(self.cloud.settings.read_renamed())
            writes = self.table.record(WRITES)
            self.do(self.renaming.follow(key))
            self.assertEqual((writes, self.do(self.renaming.findings())), ([], []))

    def test_findings_see_the_renames_of_other_servers(self):
        self.do(self.cloud.groups.create("rob"))
        self.do(self.settings.put(RENAMED_USERS, {"bob": AccountNames("rob", ("rob", "bobby"))}))
        self.clock.advance(600)
        self.assertEqual([each.key for each in self.do(self.renaming.findings())], ["name-rob"])

    def test_only_a_change_is_audited(self):
        self.assertEqual(self.do(self.renaming.preview("bob", "bob")), Preview())
        for _ in range(2):
            self.do(self.rename("bob", "rob"))
        entries = self.do(self.cloud.audit.page()).entries
        self.assertEqual([(x.action, x.target) for x in entries], [("rename user", "bob to rob")])

    def test_release_leaves_nothing(self):
        self.do(self.rename("bob", "rob"))
        writes = self.table.record(WRITES)
        self.do(self.renaming.release("carl"))
        self.assertEqual(writes, [])
        self.do(self.renaming.release("bob"))
        self.assertIsNone(self.stored())

    def test_preview_has_the_consequences_of_other_features(self):
        async def previewer(key, new):
            yield Consequence("loss", f"{key} to {new}", "", "")

        self.renaming.previewers.append(previewer)
        self.assertIn("bob to new", self.preview("bob"))

    def test_preview_mentions_only_what_applies(self):
        usual = {"username", "address", "login"}
        self.do(self.accounts.set_link("carl", ProviderLink("https://id.example", "s1")))
        self.do(self.accounts.create_from_ldap("eve", "id", "1"))
        self.do(self.cloud.people.update("eve", full_name="Eve Miller"))
        self.assertEqual(self.preview("bob"), usual)
        self.assertEqual([self.preview(x) - usual for x in ("carl", "eve")], [{"directory"}] * 2)
