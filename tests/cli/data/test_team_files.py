"""`penncloud folder` and `penncloud share`."""

import json

from penncloud.services.files.shares.shares import NoSuchShare
from penncloud.services.files.sharing import NotYours
from penncloud.services.files.tree.entries import Item, NoSuchEntry, NotOwner
from penncloud.services.files.tree.rows import INDEXING
from penncloud.services.identity.accounts import NoSuchAccount
from tests.cli.command_case import CommandCase


class TeamFileTests(CommandCase):
    """Bob manages the group lab, and Carol has deleted its file `old.txt`."""

    def setUp(self):
        super().setUp()
        self.successResultOf(self.fill())

    async def fill(self):
        await self.world.cloud.groups.create("lab", members=["bob", "carol"])
        await self.world.cloud.groups.create("guests")
        await self.world.cloud.groups.update("lab", managers=["bob"], has_folder=True)
        home = self.world.cloud.files.home("carol")
        top = await home.lookup(["lab"])
        for name in ("old.txt", "plan.txt"):
            await home.create_file(top.id, name, b"text")
        await home.delete([Item(top.id, "old.txt")])

    def listed(self, *words):
        [found] = json.loads(self.run_command(*words, "--json")).values()
        return found

    def test_activity(self):
        shown = self.run_command("folder", "activity", "Bob", "lab/")
        self.assertRegex(shown, r"carol +deleted +/lab/old.txt")
        self.assertEqual(len(self.listed("folder", "activity", "bob", "/lab")), 3)
        self.assertRaises(NoSuchAccount, self.run_command, "folder", "activity", "lab", "/")

    def test_access_names_its_source_and_a_removal_says_what_remains(self):
        self.run_command("share", "add", "bob", "/lab/plan.txt", "carol")
        shown = self.run_command("share", "access", "bob", "/lab/plan.txt")
        self.assertRegex(
            shown, r"carol +edit +team +lab +/lab\ncarol +view +user +carol +/lab/plan"
        )
        kept = "carol still has access: The team folder of lab."
        self.assertIn(kept, self.run_command("share", "remove", "bob", "/lab/plan.txt", "carol"))
        self.assertIn(kept, self.run_command("audit"))

    def test_reindex(self):
        jobs = self.world.cloud.jobs
        self.successResultOf(jobs.cancel(INDEXING, "lab"))
        self.run_command("folder", "reindex", "Lab")
        self.assertIsNotNone(self.successResultOf(jobs.find(INDEXING, "lab")))
        self.assertRaises(NoSuchAccount, self.run_command, "folder", "reindex", "nobody")

    def test_restore(self):
        line = self.run_command("folder", "trash", "bob", "lab").splitlines()[1]
        self.assertRegex(line, r"carol +/lab/old.txt")
        told = self.run_command("folder", "restore", "bob", "lab", line.split()[0])
        self.assertEqual(told, "Restored /lab/old.txt.\n")
        self.assertEqual(self.listed("folder", "trash", "bob", "lab"), [])
        self.assertIn("restore from trash as bob", self.run_command("audit"))

    def test_only_a_manager_purges_and_a_former_member_sees_nothing(self):
        [entry] = self.listed("folder", "trash", "carol", "lab")
        self.assertRaises(
            NotOwner, self.run_command, "folder", "purge", "carol", "lab", entry["id"]
        )
        self.run_command("folder", "purge", "bob", "lab", entry["id"])
        self.assertEqual(self.listed("folder", "trash", "carol", "lab"), [])
        for wrong in (entry["id"], "nonsense", ""):
            self.assertRaises(
                NoSuchEntry, self.run_command, "folder", "restore", "bob", "lab", wrong
            )
        self.run_command("group", "remove", "lab", "carol")
        self.assertRaises(NoSuchEntry, self.run_command, "folder", "trash", "carol", "lab")

    def test_names_in_tables_cannot_control_the_terminal(self):
        self.run_command("group", "set", "lab", "--description", "a\x1b[2J\x9b\nb")
        self.assertIn("a [2J  b\n", self.run_command("group", "list"))

    def test_share_with_a_group(self):
        for path in ("/lab", "/lab/plan.txt"):
            self.run_command("share", "add", "carol", path, "Guests", "--edit")
            self.assertRegex(
                self.run_command("share", "list", "bob"), f"guests +edit +lab +{path}\n"
            )
            self.run_command("share", "remove", "bob", path, "guests")
            self.assertEqual(self.listed("share", "list", "bob"), [])
        self.assertRaises(NoSuchShare, self.run_command, "share", "remove", "bob", "/lab", "guests")
        self.run_command("group", "set", "lab", "--readers", "carol")
        self.assertRaises(NotYours, self.run_command, "share", "add", "carol", "/lab", "guests")
