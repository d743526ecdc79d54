"""Tests of renaming a user: the names, their limits, mail, and the command."""

from __future__ import annotations

import json
from contextlib import redirect_stderr, redirect_stdout
from io import StringIO

import msgspec

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import Listed, account_name, tr, translate
from penncloud.services.applications.access import find_standing
from penncloud.services.base.records import AccountKey
from penncloud.services.chat.posting.mentions import resolve_names
from penncloud.services.formats.addresses import parse_address
from penncloud.services.identity.accounts import BadName, NameTaken, NoSuchAccount
from penncloud.services.identity.cloud_settings import HAS_APPLICATIONS, RENAMED_USERS, SETTINGS_ROW
from penncloud.services.identity.feature import IdentityFeature
from penncloud.services.identity.renamed_users import AccountNames
from penncloud.services.identity.renaming import MAX_LATER_NAMES_PER_ACCOUNT, TooManyNames
from penncloud.services.identity.rows import USER_INDEX_ROW, USER_NAMES
from penncloud.services.mail.addresses.aliases import BadAlias
from penncloud.services.mail.mailbox.folders import Folder, remove_folder
from penncloud.web.core.errors import sentence
from tests.harness.memory_connector import MemoryConnector
from tests.renaming.case import RenamingCase


class NameTests(RenamingCase):
    def test_every_name_leads_to_the_account(self):
        self.rename("bob", "rob")
        self.assertEqual(self.rename("rob", f" <{self.address('Robert')}>"), "robert")
        for name in ("bob", "rob", "robert"):
            self.assertEqual(self.cloud.renamed.parse(self.address(name.title())), "bob")
            self.assertEqual(self.owners_of(name), ["bob"])
            self.assertEqual(self.owners_of(f"{name}+tag"), ["bob"])
        self.assertEqual(self.run_now(self.cloud.people.get("bob")).label, "robert")
        self.assertEqual([x.name for x in self.run_now(self.cloud.people.suggest("robe"))], ["bob"])

    def test_renaming_back(self):
        self.rename("bob", "rob")
        self.rename("rob", "bob")
        self.assertEqual(self.run_now(self.cloud.people.get("bob")).label, "bob")
        self.assertEqual(self.cloud.renamed.address("bob"), self.address("bob"))
        self.assertEqual(self.owners_of("rob"), ["bob"])

    def test_a_name_in_use_is_refused(self):
        self.run_now(self.cloud.mail.aliases.put("info", ["ann"]))
        self.rename("carl", "charles")
        self.run_now(self.cloud.deletions.start("dora", "", actor="ann", erase_now=True))
        for name in ("ann", "lab", "info", "carl", "charles", "postmaster", "dora"):
            self.refused(NameTaken, self.cloud.renaming.rename("ann", "bob", name))
        for name in ("", "b b", "room+a", "bob@elsewhere.test"):
            self.refused(BadName, self.cloud.renaming.rename("ann", "bob", name))
        self.refused(NoSuchAccount, self.cloud.renaming.rename("ann", "lab", "labs"))
        self.assertEqual(self.cloud.renamed.all_names("bob"), ["bob"])

    def test_nobody_else_gets_the_new_name(self):
        self.rename("bob", "rob")
        self.refused(NameTaken, self.cloud.accounts.create("rob", "a good password"))
        self.refused(NameTaken, self.groups.create("rob"))
        self.refused(BadAlias, self.cloud.mail.aliases.put("rob", ["ann"]))

    def test_an_account_that_is_being_created_wins(self):
        self.run_now(USER_INDEX_ROW.open(self.table).mark(USER_NAMES["rob"]))
        self.refused(NameTaken, self.cloud.renaming.rename("ann", "bob", "rob"))
        self.run_now(self.cloud.accounts.create("rob", "a good password"))
        self.assertEqual(self.cloud.renamed.parse("rob"), "rob")

    def rename_before_next_write(self, old, new):
        def rename(_):
            hook.stop()
            self.rename(old, new)

        hook = self.table.before(["mutate"], rename)

    def test_a_group_that_is_created_during_the_rename_is_withdrawn(self):
        self.rename_before_next_write("bob", "rob")
        self.refused(NameTaken, self.groups.create("rob", members=["ann"]))
        self.assertEqual(self.owners_of("rob"), ["bob"])
        self.assertEqual(self.run_now(self.groups.of("ann")), [])

    def test_an_alias_that_is_created_during_the_rename_is_withdrawn(self):
        self.rename_before_next_write("bob", "rob")
        self.refused(BadAlias, self.cloud.mail.aliases.put("rob", ["ann"]))
        self.assertEqual(self.owners_of("rob"), ["bob"])

    def test_an_own_alias_can_become_the_name(self):
        aliases = self.cloud.mail.aliases
        self.run_now(aliases.put("rob", ["bob"]))
        self.run_now(aliases.put("both", ["bob", "ann"]))
        self.refused(NameTaken, self.cloud.renaming.rename("ann", "bob", "both"))
        self.rename_before_next_write("bob", "rob")
        self.refused(BadAlias, aliases.put("rob", ["ann"]))
        self.assertEqual(
            (self.cloud.renamed.username("bob"), self.owners_of("rob")), ("rob", ["bob"])
        )

    def test_the_release_frees_all_names(self):
        self.rename("bob", "rob")
        self.rename("rob", "robert")
        self.run_now(self.cloud.deletions.start("bob", "", actor="ann", erase_now=True))
        self.run_now(self.cloud.deletions.complete("bob"))
        self.run_now(self.cloud.deletions.release("bob", actor="ann"))
        for name in ("bob", "rob", "robert"):
            self.assertEqual(self.owners_of(name), [])
            self.run_now(self.cloud.accounts.create_without_password(name))
            self.assertEqual(self.owners_of(name), [name])
            self.assertEqual(self.cloud.renamed.all_names(name), [name])

    def test_names_are_limited_but_earlier_ones_stay_available(self):
        for number in range(MAX_LATER_NAMES_PER_ACCOUNT):
            self.rename("bob", f"bob{number}")
        self.refused(TooManyNames, self.cloud.renaming.rename("ann", "bob", "rob"))
        self.assertEqual(self.rename("bob", "bob3"), "bob3")

    def test_a_deletion_reserves_all_names_until_the_release(self):
        self.rename("bob", "rob")
        self.run_now(self.cloud.deletions.start("bob", "carl", actor="ann", erase_now=True))
        self.run_now(self.cloud.deletions.complete("bob"))
        self.assertEqual(self.owners_of("rob"), ["carl"])
        self.refused(NameTaken, self.cloud.accounts.create("rob", "a good password"))
        self.run_now(self.cloud.deletions.release("bob", actor="ann"))
        self.run_now(self.cloud.accounts.create("rob", "a good password"))
        self.assertEqual(self.cloud.renamed.parse("rob"), "rob")


class FeatureTests(RenamingCase):
    def test_the_new_address_is_the_first_sender(self):
        self.rename("bob", "rob")
        addresses = self.cloud.mail.addresses
        senders = self.run_now(addresses.sender_addresses("bob"))
        self.assertEqual(senders, [self.address(each) for each in ("rob", "bob", "lab")])
        for name in ("rob", "bob"):
            sender = parse_address(self.address(name))
            self.assertTrue(self.run_now(addresses.can_send_from("bob", sender)))
            self.assertFalse(self.run_now(addresses.can_send_from("ann", sender)))
            self.assertEqual(addresses.author_of(str(sender)).user, "bob")

    def test_messages_name_users_but_leave_other_texts(self):
        self.rename("bob", "rob")
        bob = account_name("bob")
        text = tr("{user} and {names} lose {name}", user=bob, names=Listed.of([bob]), name="bob")
        self.show_usernames()
        self.assertEqual(translate(text), "rob and rob lose bob")

    def test_a_folder_with_the_old_name_of_a_user_keeps_its_name_in_errors(self):
        self.rename("bob", "rob")
        self.show_usernames()
        parent, child = (
            Folder(id=x, name=x, created=1, is_selectable=False) for x in ("bob", "bob/old")
        )
        error = self.assertRaises(PennCloudError, remove_folder, [parent, child], "bob")
        self.assertEqual(sentence(error), "The folder bob contains other folders.")

    def test_responses_convert_only_the_fields_with_the_type(self):
        class Item(msgspec.Struct):
            owner: str
            maker: AccountKey | None
            votes: dict[str, tuple[AccountKey, ...]]
            folders: dict[AccountKey, str]

        self.rename("bob", "rob")
        document = {"user": "bob", "items": [Item("bob", "bob", {"a": ("bob",)}, {"a": "bob"})]}
        self.assertEqual(
            self.cloud.renamed.with_usernames(document),
            {"user": "bob", "items": [Item("bob", "rob", {"a": ["rob"]}, {"a": "bob"})]},
        )

    def test_applications_keep_the_subject(self):
        before = self.run_now(find_standing(self.cloud, "bob"))
        self.rename("bob", "rob")
        after = self.run_now(find_standing(self.cloud, "bob"))
        self.assertEqual((after.subject, after.epoch), (before.subject, before.epoch))
        self.assertEqual((after.person.username, after.address), ("rob", self.address("rob")))

    def test_both_names_mention_the_user_once(self):
        self.rename("bob", "rob")
        for text in ("@rob", "@bob", "@rob @bob"):
            names = self.run_now(resolve_names(self.table, self.cloud.renamed, "ann", text))
            self.assertEqual(names.mentions, ("bob",))


class CommandTests(RenamingCase):
    def call(self, *words):
        with redirect_stdout(StringIO()) as output, redirect_stderr(StringIO()):
            self.assertEqual(MemoryConnector(self.cloud).call(*words), 0)
        return output.getvalue()

    def test_a_dry_run_warns_of_applications_and_changes_nothing(self):
        self.run_now(SETTINGS_ROW.open(self.table).put(HAS_APPLICATIONS, True))
        before = self.table.rows()
        output = self.call("user", "rename", "bob", "rob", "--dry-run")
        self.assertIn(f"~ {self.address('bob')} stays an alias", output)
        self.assertIn("? An application that recognizes people by username", output)
        self.assertEqual(self.table.rows(), before)

    def test_a_dry_run_says_that_the_full_name_stays(self):
        self.run_now(self.cloud.people.update("bob", full_name="Bob Miller"))
        output = self.call("user", "rename", "bob", "bob.king", "--dry-run")
        self.assertIn("~ The full name stays “Bob Miller”.", output)

    def test_a_name_that_a_crash_has_left_with_two_owners_is_reported_and_can_be_repaired(self):
        def conflicts():
            return [x.text for x in self.run_now(self.cloud.feature(IdentityFeature).findings())]

        self.run_now(self.groups.create("rob", members=["ann"]))
        self.run_now(self.cloud.mail.aliases.put("bobby", ["ann"]))
        self.run_now(self.cloud.mail.aliases.put("robert", ["bob"]))
        names = {"bob": AccountNames("robert", ("rob", "bobby", "robert"))}
        self.run_now(SETTINGS_ROW.open(self.table).put(RENAMED_USERS, names))
        self.run_now(self.cloud.settings.read_renamed())
        group, alias = conflicts()
        self.assertIn("the group rob", group)
        self.assertIn("the alias bobby", alias)
        self.call("group", "delete", "rob", "--yes")
        self.call("alias", "remove", "bobby")
        self.assertEqual(conflicts(), [])
        self.assertEqual([self.owners_of(x) for x in ("rob", "bobby")], [["bob"], ["bob"]])

    def test_commands_take_both_names_and_show_the_new_one(self):
        self.assertEqual(self.call("user", "rename", "bob", "rob"), "The username is now rob.\n")
        for name in ("bob", "rob"):
            self.assertEqual(
                json.loads(self.call("user", "profile", name, "--json"))["name"], "rob"
            )
        self.assertIn("members: rob carl\n", self.call("group", "show", "lab"))
        self.assertNotIn("bob", self.call("user", "list") + self.call("user", "list", "--json"))
        self.assertNotIn("bob", self.call("group", "list"))
        self.call("group", "remove", "lab", "rob")
        self.assertEqual(self.run_now(self.groups.get("lab")).members, ("carl",))
        self.call("user", "disable", "rob")
        self.assertIn("rob (bob)", self.call("audit"))
