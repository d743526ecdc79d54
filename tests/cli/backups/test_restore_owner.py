"""What `penncloud restore --user` restores, and what it says about the rest."""

import contextlib
import copy
import io
from functools import partial
from pathlib import Path

from twisted.trial.unittest import SynchronousTestCase

from penncloud.cli._main import run
from penncloud.services.backups.storage.create import create_backup
from penncloud.services.backups.storage.repository import Repository
from penncloud.services.base.declarations import Feature, convert_old_data
from penncloud.services.base.records import TEXT, RowKind
from penncloud.services.cloud import DECLARATIONS
from penncloud.services.files.tree.entries import ROOT, team_folder_id
from penncloud.services.files.writing.editing import Editor
from penncloud.services.mail.settings.filters import FilterCondition, MailFilter
from penncloud.services.mail.settings.mail_settings import (
    MailSettings,
    change_settings,
    read_settings,
)
from tests.harness.chat import attach
from tests.harness.jobs import run_due_jobs
from tests.harness.memory_connector import MemoryConnector
from tests.harness.memory_table import MemoryTable
from tests.services.backups.case import MemorySnapshot
from tests.services.chat.case import ChatCase
from tests.services.leaving_world import PASSWORD, LeavingWorld


class FolderTests(SynchronousTestCase):
    def test_a_path_without_the_team_folder_gets_a_hint(self):
        world, target = LeavingWorld(), self.mktemp()
        connector = MemoryConnector(world.cloud, finish=world.run)

        def command(code, *words):
            with contextlib.redirect_stdout(io.StringIO()) as output:
                self.assertEqual(run([*words, "--coordinators=127.0.0.1:1"], connector), code)
            return output.getvalue()

        command(0, "group", "create", "lab")
        command(0, "group", "set", "lab", "--folder")
        with contextlib.closing(Repository(Path(target))) as repository:
            repository.open_to_write()
            saved = MemorySnapshot(world.table, 3), repository, world.environment
            world.run(create_backup(*saved, "c", lambda _: None, features=DECLARATIONS))
        restore = "restore", target, "--user=lab"
        self.assertIn("begin with “lab/”", command(1, *restore, "--folder=Plans"))
        self.assertNotIn("begin with", command(1, *restore, "--folder=lab/Plans"))


class WholeOwnerTests(ChatCase):
    def converted_rows(self):
        """Return a copy of the rows after the conversion with which the first command begins."""
        self.do(convert_old_data(self.cloud.features))
        return copy.deepcopy(self.table.rows())

    def command(self, *words, code=0):
        connector = MemoryConnector(self.cloud, finish=self.do)
        with contextlib.redirect_stdout(io.StringIO()) as output:
            self.assertEqual(run([*words, "--coordinators=127.0.0.1:1"], connector), code)
        return output.getvalue()

    def back_up(self):
        target = self.mktemp()
        with contextlib.closing(Repository(Path(target))) as repository:
            repository.open_to_write()
            saved = MemorySnapshot(self.table, 3), repository, self.world.environment
            self.do(create_backup(*saved, "c", lambda _: None, features=DECLARATIONS))
        return partial(self.command, "restore", target)

    def release(self, name):
        self.do(self.cloud.deletions.complete(name))
        self.clock.advance(4000)
        self.do(self.cloud.deletions.release(name, actor="admin"))

    def replace_anna(self):
        self.do(self.cloud.deletions.start("anna", actor="admin", erase_now=True))
        self.release("anna")
        self.do(self.cloud.accounts.create("anna", PASSWORD))

    def create_lab(self, *members):
        self.do(self.cloud.groups.create("lab"))
        self.do(self.cloud.groups.add("lab", *members))
        self.do(self.cloud.groups.update("lab", has_channel=True))

    def replace_lab(self, *members):
        self.do(self.cloud.deletions.start_group("lab", actor="admin", erase_now=True))
        self.release("lab")
        self.create_lab(*members)

    def test_a_transferred_channel_does_not_keep_the_own_one_from_returning(self):
        self.create_lab("berta")
        self.say("Plan", "berta", channel="lab")
        self.do(self.cloud.groups.update("lab", has_folder=True))
        self.do(self.cloud.groups.create("team", members=["carl"]))
        self.do(self.cloud.groups.update("team", has_channel=True))
        self.say("Old", "carl", channel="team")
        self.do(self.cloud.deletions.start_group("team", "lab", actor="admin"))
        self.do(self.cloud.deletions.complete("team"))
        restore = self.back_up()
        self.do(self.cloud.groups.update("lab", has_channel=False))
        self.do(self.chat.admin.delete("admin", "lab"))
        self.do(self.cloud.groups.update("lab", has_channel=True))
        restore("--user=lab")
        self.assertEqual(self.texts(self.open("berta", "lab").channel), ["Plan"])

    def test_nothing_is_restored_into_an_account_that_waits_to_be_erased(self):
        restore = self.back_up()
        self.do(self.cloud.deletions.start("anna", actor="admin"))
        with contextlib.redirect_stderr(io.StringIO()) as errors:
            restore("--user=anna", code=1)
        self.assertIn("user delete anna --cancel", errors.getvalue())

    def test_the_next_owner_of_a_name_gets_nothing_without_the_option(self):
        self.create_lab("berta")
        self.say("Secret", "berta", channel="lab")
        self.do(self.cloud.people.update("anna", full_name="Anna Berg"))
        restore = self.back_up()
        self.replace_anna()
        self.replace_lab("carl")
        before = self.converted_rows()
        for options in (["--user=anna"], ["--user=anna", "--only=identity"], ["--user=lab"]):
            with contextlib.redirect_stderr(io.StringIO()) as errors:
                restore(*options, "--replace", code=1)
            self.assertIn("--into-new-owner", errors.getvalue())
        self.assertEqual(self.table.rows(), before)
        restore("--user=berta")
        with contextlib.redirect_stderr(io.StringIO()):
            restore("--into-new-owner", code=2)

    def test_a_dry_run_names_what_the_real_one_restores_and_changes_nothing(self):
        home = self.cloud.files.home("anna")
        upload = self.do(home.upload(ROOT, "large.bin"))
        self.do(upload.write(b"x" * 3_000_000))
        self.do(upload.finish())
        self.do(self.cloud.people.update("anna", full_name="Anna Berg"))
        restore = partial(self.back_up(), "--user=anna", "--into-new-owner")
        self.replace_anna()
        before = self.converted_rows()
        output = restore("--dry-run")
        self.assertEqual(self.table.rows(), before)
        self.assertRegex(output, "(?s)files: 1 to restore.*large.bin returns.*Nothing was changed")
        with contextlib.redirect_stderr(io.StringIO()) as errors:
            self.assertIn("files: 1 restored", restore())
        previewed = [line for line in output.splitlines() if line.startswith("~")]
        self.assertEqual(errors.getvalue().splitlines(), previewed)

    def test_a_backup_from_before_a_rename_is_restored_by_the_new_name(self):
        upload = self.do(self.cloud.files.home("anna").upload(ROOT, "notes.txt"))
        self.do(upload.finish())
        restore = partial(self.back_up(), "--user=berg", "--into-new-owner")
        self.replace_anna()
        self.do(self.cloud.renaming.rename("admin", "anna", "berg"))
        self.assertIn("files: 1 to restore", restore("--dry-run"))
        with contextlib.redirect_stderr(io.StringIO()):
            self.assertIn("files: 1 restored", restore())
        self.assertEqual(self.do(self.cloud.people.get("anna")).username, "berg")

    def test_a_group_of_another_cloud_is_another_owner(self):
        self.create_lab()
        restore = self.back_up()
        self.clock.advance(60)
        for row in [each for each in self.table.rows() if each.startswith(b"user/")]:
            del self.table.rows()[row]
        with contextlib.redirect_stderr(io.StringIO()) as errors:
            restore("--user=lab", code=1)
        self.assertIn("--into-new-owner", errors.getvalue())

    def test_a_new_account_gets_its_settings_and_the_rest_is_named(self):
        self.create_lab("anna")
        mailbox = self.cloud.mail.mailbox("anna")
        folder = self.do(mailbox.folder_list.create("Bills"))
        rule = MailFilter(
            [FilterCondition("subject", "bill")], move_to=folder.id, forward_to=["eve@example.org"]
        )
        self.do(change_settings(mailbox, lambda _: MailSettings([rule], signature="Yours")))
        self.do(self.cloud.people.update("anna", full_name="Anna Berg"))
        message = self.say("Oops")
        restore = partial(self.back_up(), "--user=anna", "--into-new-owner")
        self.assertNotIn("also has", restore())

        self.do(change_settings(mailbox, lambda _: MailSettings()))
        self.do(self.messages.delete(self.open(), message.id))
        self.assertRegex(restore(), "(?s)also has.*mail filters.*signatures.*deleted chat messages")

        self.replace_anna()
        output = restore()
        self.assertRegex(output, "(?s)also has.*groups: lab.*forwarding.*memberships in channels")
        self.assertNotRegex(output, "filters|signatures")
        mailbox = self.cloud.mail.mailbox("anna")
        settings = self.do(read_settings(mailbox))
        self.assertEqual((settings.signature, settings.forwarding_targets), ("Yours", set()))
        self.assertEqual(self.do(mailbox.folder(settings.filters[0].move_to)).folder.name, "Bills")
        self.assertEqual(self.do(self.cloud.people.get("anna")).full_name, "Anna Berg")
        self.assertNotRegex(restore(), "[1-9] restored")

    def test_the_channel_of_a_deleted_group_returns_once(self):
        self.create_lab("anna", "berta", "carl")
        first = self.say("First", channel="lab")
        file = self.do(attach(self.cloud, "berta", "a.txt", b"x" * 2000, channel="lab"))
        berta = self.open("berta", "lab")
        reply = self.do(self.messages.post(berta, "", "a" * 8, thread=first.id, attachments=[file]))
        restore = partial(self.back_up(), "--user=lab", "--into-new-owner")
        self.replace_anna()
        self.replace_lab("anna", "berta")
        self.assertRegex(restore(), "(?s)chat: 1 restored.*members: carl")
        self.assertIn("chat: 0 restored, 1 still there", restore())
        self.clock.advance(100)
        self.do(run_due_jobs(self.cloud.jobs, self.table, self.cloud.environment))

        self.say("Later", channel="lab")
        berta, attachments = self.open("berta", "lab"), self.chat.attachments
        shown = [(x.author, x.text) for x in self.do(berta.history.latest()).messages]
        self.assertEqual(shown, [("anna (former member)", "First"), ("anna", "Later")])
        self.assertEqual(self.unread("berta")["lab"], 1)
        self.assertEqual(self.do(attachments.find(berta, file)).blob.size, 2000)
        self.assertEqual(self.do(attachments.used_bytes("berta")), 2000)
        self.do(self.messages.delete(berta, reply.id))
        self.assertEqual(self.do(attachments.used_bytes("berta")), 0)
        self.assertIn("deleted messages in #lab", restore())

    def test_it_tells_how_members_get_to_see_what_is_back(self):
        self.create_lab("anna")
        self.say("Old", channel="lab")
        restore = partial(self.back_up(), "--user=lab", "--into-new-owner")
        self.replace_lab("anna")
        self.do(self.cloud.groups.update("lab", has_channel=False))
        self.assertIn("penncloud group set lab --channel\n", restore())

    def test_the_team_folder_can_be_switched_on_afterwards(self):
        self.create_lab("anna")
        self.do(self.cloud.groups.update("lab", has_folder=True))
        files, top = self.cloud.files, team_folder_id("lab")
        self.do(Editor(files.as_owner("lab")).create_folder(top, "Plans"))
        restore = self.back_up()
        self.replace_lab("anna")
        restore("--user=lab", "--into-new-owner")
        self.assertIsNotNone(self.do(files.tree("lab").find(top, "Plans")))
        self.do(self.cloud.groups.update("lab", has_folder=True))
        self.assertEqual(self.do(files.tree("anna").find(ROOT, "lab")).owner, "lab")

    def upload(self, text, **options):
        upload = self.do(self.cloud.files.home("anna").upload(ROOT, "notes.txt", **options))
        self.do(upload.write(text))
        return self.do(upload.finish())

    def test_each_kind_that_is_named_with_only_is_restored(self):
        self.upload(b"old")
        self.do(self.cloud.people.update("anna", full_name="Anna Berg"))
        restore = partial(self.back_up(), "--user=anna", "--into-new-owner")
        self.replace_anna()
        with contextlib.redirect_stderr(io.StringIO()):
            output = restore("--only=files", "--only=identity")
        self.assertIn("files: 1 restored", output)
        self.assertNotIn("mail:", output)
        self.assertEqual(self.do(self.cloud.people.get("anna")).full_name, "Anna Berg")

    def test_the_name_of_the_copy_beside_a_changed_file_is_told(self):
        old = self.upload(b"old")
        restore = self.back_up()
        self.upload(b"newer", replace=old.version)
        output = restore("--user=anna", "--dry-run")
        self.assertRegex(output, r"notes.txt: .* gets the name “notes \(backup of [\d-]+\).txt”")

    def test_a_channel_in_use_stays_and_fails_the_command(self):
        self.create_lab("anna")
        self.say("Old", channel="lab")
        restore = partial(self.back_up(), "--user=lab", "--into-new-owner")
        self.replace_lab("anna")
        self.say("New", channel="lab")
        self.assertIn("Not restored: #lab", restore(code=1))
        restore("--only=chat", code=1)
        self.assertEqual(self.texts(self.open("anna", "lab").channel), ["New"])

    def test_a_feature_that_declares_nothing_is_named(self):
        kind = RowKind("memos/{owner}", "Memos.")

        class Memos(Feature):
            name, rows = "memos", (kind,)

        self.do(kind.open(self.table, "anna").put(kind.column("memo", TEXT, "a memo"), "Milk"))
        saved = Memos(self.table)
        self.assertEqual(self.do(Memos(MemoryTable()).not_restored(saved, "anna")), ["memos"])
        self.assertEqual(self.do(saved.not_restored(saved, "anna")), [])

    def test_the_declared_patterns_exist(self):
        for feature in DECLARATIONS:
            owned = {
                x.pattern for kind in feature.rows if kind.is_owned for x in kind.declarations()
            }
            self.assertEqual(dict(feature.left_in_backup or ()).keys() - owned - {""}, set())
