"""Text that was removed from a document before somebody got access does not reach them."""

import json
import re
from io import BytesIO
from zipfile import ZipFile

from msgspec.structs import replace

from penncloud.services.files.documents.history.rows import INDEX
from penncloud.services.files.documents.history.states import PAUSE_S
from penncloud.services.files.shares.shares import CannotShare
from penncloud.services.files.tree.entries import ROOT, Item
from penncloud.services.files.writing.uploads import Uploads
from tests.services.sheets import workbooks
from tests.web.files.documents.feature_cases import CommentCase, HistoryCase
from tests.web.files.documents.sheet_case import SheetCase, setting

SECRET = "salaries"


class PastCase(CommentCase, HistoryCase):
    def share_with_eve(self):
        self.do(self.shares.share(self.entry(), "eve", can_edit=True))

    def edit(self, text, replacing=""):
        editor = self.editor("ann")
        editor.type(text, replacing=replacing)
        self.settle()
        editor.disconnect()
        self.wait()

    def revisions(self, user, keys=None):
        """Return the pages of all revisions that a user gets, of the listed ones or of `keys`."""
        pages = (
            self.history(f"/state?segment={x}&number={n}", user) for x, n in keys or self.keys(user)
        )
        return "".join(each.body for each in pages)

    def keys(self, user):
        return re.findall(r'data-segment="(\w+)" data-number="(\d+)"', self.history(user=user).text)


class HistoryTests(PastCase):
    def setUp(self):
        super().setUp()
        self.edit(SECRET)
        self.run_jobs_after(PAUSE_S)

    def check_hidden_from(self, user):
        keys = self.keys("ann")
        self.assertIn(SECRET, self.revisions("ann"))
        self.assertNotIn(SECRET, self.revisions(user, keys))

    def test_history_begins_with_the_text_that_was_shared(self):
        self.edit("clean", replacing=SECRET)
        self.share_with_eve()
        self.assertEqual(
            re.findall(r'data-cause="(\w+)"', self.history(user="eve").text), ["earlier"]
        )
        self.edit("later", replacing="clean")
        self.check_hidden_from("eve")
        self.assertRegex(self.revisions("eve"), r"<del [^>]*>clean")
        self.assertIn(SECRET, self.revisions("bob"))

    def test_removal_by_an_app_that_the_document_learns_of_after_the_share(self):
        self.put(b"clean")
        self.share_with_eve()
        self.put(b"later")
        self.check_hidden_from("eve")

    def test_editor_gets_no_deleted_text(self):
        self.edit("clean", replacing=SECRET)
        self.share_with_eve()
        self.assertNotIn(SECRET.encode(), self.editor("eve").doc.get_update())

    def test_editor_gets_no_text_that_an_app_has_replaced(self):
        self.put(b"clean")
        self.share_with_eve()
        self.assertEqual(self.editor("eve").text, "clean")

    def test_recipient_who_moves_the_file_out_gets_no_history(self):
        self.edit("clean", replacing=SECRET)
        keys, row = self.keys("ann"), self.cloud.documents.row(self.document_id)
        index = self.do(row.get(INDEX))
        [segment] = index.segments
        *older, last = segment.states
        states = *(replace(each, moment=None) for each in older), last
        self.do(row.put(INDEX, replace(index, segments=(replace(segment, states=states),))))
        self.do(self.shares.share(self.folder, "eve", can_edit=True))
        eve = self.cloud.files.home("eve")
        self.do(eve.move([Item(self.do(eve.lookup(["Lab"])).id, "a.md")], ROOT)).single()
        self.assertIn("clean", self.revisions("eve"))
        self.assertNotIn(SECRET, self.revisions("eve", keys))

    def test_owner_who_moves_the_file_to_somebody_else_keeps_the_history(self):
        self.edit("clean", replacing=SECRET)
        inbox = self.do(self.cloud.files.home("eve").create_folder(ROOT, "In"))
        self.do(self.cloud.files.shares("eve").share(inbox, "ann", can_edit=True))
        target = self.do(self.home.lookup(["In"]))
        self.do(self.home.move([Item(self.folder.id, "a.md")], target.id)).single()
        self.check_hidden_from("eve")


class WaitingEditTests(PastCase):
    def share(self, entry):
        return self.cloud.sharing.share("ann", entry, ["eve"], can_edit=False)

    def test_edit_reaches_the_file_before_a_share_of_its_folder(self):
        self.put(SECRET.encode())
        self.editor("ann").type("clean", replacing=SECRET)
        self.wait()
        self.do(self.share(self.folder))
        self.assertEqual(self.content(), b"clean")

    def test_edit_reaches_the_file_before_an_upload_link_shows_its_folder(self):
        link = self.do(self.shares.create_link(self.folder, can_upload=True))
        self.put(SECRET.encode())
        self.editor("ann").type("clean", replacing=SECRET)
        self.wait()
        self.do(self.cloud.sharing.change_link("ann", link.token, can_upload=False))
        self.assertEqual(self.content(), b"clean")

    def private_file_with_waiting_edit(self):
        """Return Ann's home, her file with its version, and the id of another folder."""
        self.put(SECRET.encode())
        self.editor("ann").type("clean" * 100, replacing=SECRET)
        self.wait()
        home, file = self.cloud.files.home("ann"), self.entry()
        other = self.do(home.create_folder(ROOT, "other"))
        return home, Item(file.folder, file.name, file.version), other

    def test_edit_reaches_the_file_before_a_move_into_a_shared_folder(self):
        home, item, other = self.private_file_with_waiting_edit()
        self.do(self.share(other))
        moved = self.do(home.rename(item, item.name, other.id))
        self.assertEqual(self.content(moved), b"clean" * 100)

    def test_edit_reaches_the_file_before_a_copy_into_a_shared_folder(self):
        home, item, other = self.private_file_with_waiting_edit()
        self.do(self.share(other))
        self.assertEqual(self.content(self.do(home.copy(item, other.id))), b"clean" * 100)

    def test_edit_that_cannot_be_written_stops_only_a_move_to_new_readers(self):
        home, item, other = self.private_file_with_waiting_edit()
        inner = self.do(home.create_folder(other.id, "inner"))
        self.do(self.share(other))
        self.do(self.cloud.accounts.set_quota("ann", 20))
        for each in (item, Item(ROOT, self.folder.name)):
            self.assertRaises(CannotShare, self.do, home.rename(each, each.name, inner.id))
        self.do(home.rename(item, item.name, ROOT))

    def test_nothing_new_is_shared_while_an_edit_cannot_be_written(self):
        self.put(SECRET.encode())
        self.editor("ann").type("clean" * 100, replacing=SECRET)
        self.do(self.cloud.accounts.set_quota("ann", 20))
        self.wait()
        sharing = self.cloud.sharing
        link = sharing.create_link(
            "ann", self.entry(), last_day=None, password="", can_upload=False
        )
        for request in (self.share(self.entry()), link):
            self.assertRaises(CannotShare, self.do, request)
        self.do(sharing.share("ann", self.folder, ["bob"], can_edit=False))


class SheetTests(SheetCase):
    def test_edit_reaches_the_file_before_a_share(self):
        self.sheet().edit(setting(1, 1, "clean"))
        self.wait()
        self.do(self.cloud.sharing.share("ann", self.entry(), ["eve"], can_edit=False))
        self.assertIn(b"clean", self.content())

    def test_copies_of_values_that_an_earlier_release_has_left_go_before_a_share(self):
        chart = (
            "<chartSpace><strRef><f>Data!$A$1</f><strCache><ptCount val='1'/>"
            f"<pt idx='0'><v>{SECRET}</v></pt></strCache></strRef></chartSpace>"
        )
        parts = [("data", "drawing", "<wsDr/>"), ("drawing", "chart", chart)]
        uploads, content = (
            Uploads(self.cloud.files.as_owner("ann")),
            workbooks.workbook(parts=parts),
        )
        self.do(uploads.write_file(self.folder.id, "b.xlsx", content, is_typed=True))
        self.cells("GET", name="b.xlsx")
        self.do(self.cloud.sharing.share("ann", self.folder, ["eve"], can_edit=False))
        self.assertNotIn(SECRET, workbooks.unpack(self.content(self.entry("b.xlsx")))["chart.xml"])

    def test_log_is_not_sent_to_an_editor_who_has_not_seen_its_start(self):
        ann = self.sheet()
        for value in (SECRET, "clean"):
            ann.edit(setting(1, 1, value))
            self.settle()
        self.do(self.shares.share(self.entry(), "eve", can_edit=True))
        self.assertEqual(self.sheet("eve", tip={"position": 0, "key": ""}).entries, [])
        self.assertNotIn(SECRET, self.load("eve").body)

    def test_last_values_of_an_author_stay_in_a_version(self):
        for user, values in (("ann", ("draft", "final")), ("bob", ("stale", "stale again"))):
            editor = self.sheet(user)
            for value in values:
                editor.edit(setting(1, 1, value))
                self.settle()
        self.assertIn(b"final", b"".join(self.versions()))


class QuoteTests(PastCase):
    def setUp(self):
        super().setUp()
        self.edit(f"the {SECRET} are high")

    def comment_on(self, quote, text="Really?", thread="t", before=""):
        start = f"the {SECRET} are high".index(quote)
        anchor = [[1, start], [1, start + len(quote) - 1]]
        passage = {"quote": quote, "length": len(quote), "before": before}
        self.write("ann", text, thread=thread, place=self.place(anchor) | {"passage": passage})

    def quotes(self, visitor):
        response = self.ask(visitor)
        return sorted(each["passage"]["quote"] for each in response.json["threads"]), response.body

    def test_thread_on_removed_text_is_hidden_from_later_users_and_links(self):
        self.comment_on(SECRET)
        self.edit("", replacing=SECRET)
        self.share_with_eve()
        for visitor in ("eve", (self.link(can_edit=True), "secret")):
            listing = self.ask(visitor).json
            self.assertEqual((listing["threads"], listing["anchors"]), ([], {}))
        for user in ("ann", "bob"):
            self.assertEqual(self.quotes(user)[0], [SECRET])

    def test_reply_does_not_reveal_a_hidden_thread(self):
        self.comment_on(SECRET)
        self.edit("", replacing=SECRET)
        self.share_with_eve()
        self.write("eve", "What?", comment="reply")
        self.ask("eve", "/resolve", thread="t", is_resolved=True)
        self.assertEqual(self.quotes("eve")[0], [])
        self.assertEqual(self.texts(), ["Really?"])

    def test_recipient_who_moves_the_file_out_exports_no_removed_quote(self):
        self.comment_on(SECRET)
        self.comment_on(f"the {SECRET} are", "Too vague", thread="u")
        self.edit("", replacing=f"{SECRET} ")
        self.do(self.shares.share(self.folder, "eve", can_edit=True))
        eve = self.cloud.files.home("eve")
        self.do(eve.move([Item(self.do(eve.lookup(["Lab"])).id, "a.md")], ROOT)).single()

        async def read():
            return b"".join([x async for x in self.cloud.exports.zip("eve", actor="eve")])

        archive = ZipFile(BytesIO(self.do(read())))
        [name] = [each for each in archive.namelist() if each.endswith("a.md/comments.json")]
        self.assertEqual([each["quote"] for each in json.loads(archive.read(name))], ["the are"])

    def test_older_threads_quote_the_present_text(self):
        self.comment_on(f"the {SECRET} are")
        self.comment_on("high", thread="u", before=f"{SECRET} are ")
        self.comment_on(SECRET, "Look, @eve", thread="v")
        self.edit("", replacing=f"{SECRET} ")
        self.share_with_eve()
        quotes, body = self.quotes("eve")
        self.assertEqual(quotes, ["high", "the are", "…"])
        self.assertNotIn(SECRET, body)

    def test_thread_keeps_a_quote_that_was_removed_after_the_share(self):
        self.share_with_eve()
        self.comment_on(SECRET)
        self.edit("", replacing=SECRET)
        self.assertEqual(self.quotes("eve")[0], [SECRET])
