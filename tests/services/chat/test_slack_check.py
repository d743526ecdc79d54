"""Checks of imports from Slack."""

from contextlib import closing

from penncloud.services.base.rights import SYSTEM
from penncloud.services.chat.model import channel_row, message_column
from penncloud.services.chat.slack.check import ExportCheck
from penncloud.services.chat.slack.export import Export
from penncloud.services.chat.slack.records import IMPORT_MARKS, digest
from penncloud.services.formats.check_results import CheckResult
from penncloud.services.joining.feature import JoiningFeature
from tests.harness.memory_table import WRITES
from tests.services.chat.slack_case import (
    LONG_AGO,
    UPLOAD,
    Lines,
    SlackCase,
    file,
    post,
    room,
    write_zip,
)


class CheckTests(SlackCase):
    def check(self, files):
        ledger = Lines()
        with closing(Export(write_zip(self.mktemp(), files))) as export:
            invited = self.cloud.feature(JoiningFeature).addresses.user_at
            self.do(ExportCheck(self.cloud, self.chat, export, ledger).run(invited))
        return CheckResult.of(ledger)

    def test_a_check_writes_nothing(self):
        day = [post(1, "a", files=[file()]), post(2, "b", root=1)]
        self.run_import({"lab": day[:1]})
        self.table.before(WRITES, self.fail)
        self.assertEqual(
            self.check(self.files({"lab": day, "zoo": day}) | UPLOAD), CheckResult(1, missing=5)
        )

    def test_the_next_import_brings_what_is_missing(self):
        notice, call = post(8, "joined", subtype="channel_join"), post(9, "")
        reply, with_file = post(2, "reply", root=1), post(4, "", files=[file()])
        self.run_import({"lab": [reply, post(3, "old"), with_file]})
        edited = post(3, "new", edited={"ts": "1600000000"})
        day = [post(1, "root"), reply, edited, with_file, post(5, "later"), notice, call]
        export = self.files({"lab": day}) | UPLOAD
        self.assertEqual(self.check(export), CheckResult(2, missing=4))
        self.run_files(export)
        self.assertEqual(self.check(export), CheckResult(6))

    def test_edits_and_new_names_here_hide_nothing(self):
        export = self.files({"lab": [post(1, "a"), post(2, "<#CLAB>")]})
        self.run_files(export)
        self.do(self.messages.edit(self.open("anna", "lab"), self.stored()[0].id, "edited"))
        self.do(self.channels.update(self.open(SYSTEM, "lab"), name="work"))
        self.assertEqual(self.check(export), CheckResult(2))
        both = post(1, "there", edited={"ts": "9000000000"})
        self.assertEqual(self.check(self.files({"lab": [both]})), CheckResult(refused=1))

    def test_the_channel_decides_and_not_the_marks(self):
        export = self.files(
            {"lab": [post(1, "a"), post(2, "b"), post(3, "c"), post(4, "d", root=3)]}
        )
        self.run_files(export)
        access, (_, second, third) = self.open("anna", "lab"), self.stored()
        row = channel_row(self.table, access.channel.id)
        self.do(row.delete(IMPORT_MARKS.under(digest("CLAB"))[(LONG_AGO + 1) * 10**6 + 100]))
        self.do(row.delete(message_column(second.id)))
        self.do(self.messages.delete(access, third.id))
        self.assertEqual(self.check(export), CheckResult(2, deleted=2))

    def test_a_deleted_channel_is_not_missing(self):
        export = self.files({"lab": [post(1, "a"), post(2, "b")]})
        self.run_files(export)
        self.do(self.chat.admin.delete("test", "lab"))
        self.assertEqual(self.check(export), CheckResult(deleted=2))

    def test_a_message_of_another_workspace_does_not_count(self):
        self.run_import({"lab": [post(1, "a")]})
        other = self.files({"lab": [post(1, "b")]}, channels=[room("lab", id="2")])
        self.assertEqual(self.check(other), CheckResult(missing=1))

    def test_what_no_import_brings_is_refused(self):
        link, page = file("F0"), file("F2", size=9)
        days = {
            "lab": [post(1, "a", files=[link, page]), post(2, "b"), post(2, "b"), post(2, "c")],
            "zoo": b"[{",
            "unlisted": [post(1, "a")],
            "D1": [post(1, "a", "UCARL")],
        }
        export = self.files(
            days, channels=[room("lab"), room("zoo")], dms=[room("", "UCARL", id="D1")]
        )
        export |= UPLOAD | {"__uploads/F2/a": b"<!DOCTYPE html>"}
        self.run_files(export)
        self.assertEqual(self.check(export), CheckResult(2, refused=7))

    def test_a_channel_that_became_private_in_slack_keeps_what_it_has(self):
        self.run_import({"lab": [post(1, "a")]})
        export = self.files({"lab": [post(1, "a"), post(2, "b")]}, groups=[room("lab")])
        self.assertEqual(self.check(export), CheckResult(1, refused=1))
