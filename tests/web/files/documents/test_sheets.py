"""A spreadsheet from the socket to its file."""

from itertools import count
from random import Random

from penncloud.services.files.feature import FilesFeature
from penncloud.services.files.sheets import saving
from penncloud.services.files.sheets.rows import SHEET, SHEET_LOG, TIP
from penncloud.services.files.sheets.service import KEPT_S
from penncloud.services.files.tree.entries import ROOT, Item
from penncloud.services.files.tree.rows import CLEANUP
from penncloud.services.previews.renderer import RenderingFailed
from penncloud.services.sheets.spreadsheets import CannotOpen
from penncloud.store.table import Unavailable
from tests.harness.memory_table import WRITES
from tests.services.sheets import workbooks
from tests.services.sheets.workbooks import LEDGER
from tests.web.files.documents.sheet_case import TABLE, SheetCase, insertion, setting

LAST_EDITS = "a.csv (last edits).txt"


class EditingTests(SheetCase):
    def test_opening_changes_nothing(self):
        self.assertEqual(self.load().json["workbook"]["sheets"][0]["cells"][1], ["Ada", "007"])
        self.sheet().disconnect()
        self.run_jobs_after(60)
        self.assertEqual(self.entry().version, self.file.version)

    def test_changes_and_selections_reach_another_frontend_and_an_authors_saves_share_a_version(
        self,
    ):
        ann, bob = self.sheet(), self.sheet("bob", frontend=1)
        ann.edit(setting(2, 1, "3"))
        ann.send("cursor", cursor="B3")
        self.check_text(TABLE.replace("2", "3"))
        self.assertEqual(bob.operations, [setting(2, 1, "3")])
        self.assertIn("B3", [each["cursor"] for each in bob.people.values()])
        bob.edit(setting(2, 1, "4"))
        self.check_text(TABLE.replace("2", "4"))
        bob.edit(setting(2, 1, "5"))
        self.check_text(TABLE.replace("2", "5"))
        self.assertEqual(self.versions(), [TABLE.encode(), TABLE.replace("2", "3").encode()])
        self.assertTrue(self.entry().author.startswith("bob"))

    def test_xlsx_is_saved_with_calculated_values_and_is_still_no_text(self):
        file = self.put(workbooks.apply(b"", setting(0, 0, 2)), "b.xlsx")
        self.document_id = self.open_sheet(file)
        self.sheet().edit(setting(0, 1, {"f": "A1*3"}))
        self.settle()
        self.assertEqual(workbooks.values(self.content(self.entry("b.xlsx"))), [[2, 6]])
        self.assertNotIn(
            "data-document", self.request("ann", f"GET /file/edit?id=ann/{file.id}").body
        )

    def test_appended_rows_join_the_table_above_them(self):
        self.put(LEDGER, "a.xlsx")
        self.cells("PUT", "range=G3:G5", [[None]] * 3, name="a.xlsx")
        self.poison(b"Pen", Unavailable("busy"))  # The second request finds the first in the log.
        for rows in ([["Pen", 1]], [["Cup", 2], ["Map", 3, 0]]):
            self.cells("POST", "", rows, name="a.xlsx")
        read = self.cells("GET", "range=C1:J7", name="a.xlsx").json["values"]
        self.assertEqual(read[0][-3:], [66, 126, 132])
        self.assertEqual([row[:2] for row in read[4:]], [[2, 61], [4, 63], [0, 66]])

    def test_only_a_change_that_crosses_a_move_or_appended_rows_is_sent_back(self):
        ann, bob = self.sheet(), self.sheet("bob")
        ann.edit(setting(1, 1, "1"))
        bob.edit(setting(2, 1, "1"), base=0)
        self.wait()
        ann.edit(insertion(0))
        bob.edit(setting(2, 1, "wrong"), base=2)
        self.wait()
        self.cells("POST", "", [["Cy"]])
        for row in (4, 3):
            bob.edit(setting(row, 0, "Di"), base=3)
            self.wait()
        self.assertEqual(bob.answers, ["stored", "behind", "behind", "stored"])

    def test_a_comment_is_sent_back_if_its_cell_has_got_another(self):
        self.document_id = self.open_sheet(self.put(LEDGER, "a.xlsx"))
        ann, bob = self.sheet(), self.sheet("bob")
        note = {"op": "comment", "sheet": 1, "row": 0, "column": 0, "text": "a"}
        for editor, row in ((ann, 0), (bob, 1), (bob, 0)):
            editor.edit(note | {"row": row}, base=0)
            self.wait()
        self.assertEqual(bob.answers, ["stored", "behind"])

    def test_sort_is_sent_back_for_a_value_beside_its_range(self):
        ann, bob = self.sheet(), self.sheet("bob")
        for base, column in ((0, 1), (2, 2)):
            ann.edit(setting(1, column, "x"))
            bob.edit(
                {"op": "reorder", "sheet": 1, "range": [1, 0, 2, 1], "order": [1, 0]}, base=base
            )
            self.wait()
        self.assertEqual(bob.answers, ["stored", "behind"])

    def test_change_that_two_frontends_get_is_stored_once(self):
        editors = self.sheet(), self.sheet(), self.sheet(frontend=1)
        for each in editors:
            each.edit(setting(0, 0, "x"), id="same", base=0)
            self.wait()
        self.assertEqual([(x.answers, x.position) for x in editors], [(["stored"], 1)] * 3)

    def test_invalid_changes_are_refused_and_later_ones_saved(self):
        ann = self.sheet()
        for each in (
            {"op": "reorder", "sheet": 1, "range": [0, 0, 1, 1], "order": [0, 0]},
            {"op": "freeze", "sheet": 1, "rows": 1, "columns": 0},
            insertion(0, 1_048_575),
            setting(-1, 0, "x"),
            setting(0, 0, "\ud800"),
            setting(2, 1, "3"),
        ):
            ann.edit(each)
        self.check_text(TABLE.replace("2", "3"))
        self.assertEqual(len(ann.refusals), 5)

    def test_a_change_that_makes_the_file_too_large_is_not_confirmed(self):
        column = {"op": "set", "sheet": 1, "cells": [[row, 0, 1] for row in range(700)]}
        self.document_id = self.open_sheet(self.put(workbooks.apply(b"", column), "b.xlsx"))
        ann = self.sheet()
        ann.edit(insertion(0, 16_000) | {"axis": "columns"})
        bold = {"op": "style", "sheet": 1, "style": {"bold": True}}
        ann.edit(bold | {"range": [0, 16_000, 700, 16_000]})
        ann.edit(setting(0, 16_000, "fits"))
        self.settle()
        answer = self.cells("PUT", "range=XFD1", [[1]] * 700, name="b.xlsx")
        self.settle()
        self.assertEqual(answer.json["error"]["code"], "too_large")
        self.assertEqual((len(ann.refusals), ann.operations), (2, [setting(0, 16_000, "fits")]))

    def test_only_an_editor_that_has_seen_a_state_gets_the_changes_since(self):
        ann, tip = self.sheet(), self.load().json["tip"]
        for each in "abc":
            ann.edit(setting(0, 0, each))
            self.settle()
        self.assertEqual(self.sheet("bob", tip=tip).entries, ann.entries)
        for position in (0, 2, 3, 4):
            late = self.sheet("bob", tip={"position": position, "key": ""})
            self.assertEqual((late.entries, late.answers), ([], ["expired"]))

    def test_an_edit_does_not_change_the_code_page_but_an_upload_does(self):
        self.put("Łódź;Gdańsk\nPaweł;Kęty\n".encode("cp1250"))
        self.cells("PUT", "range=A1", [["a", "b"], ["c"]])
        self.assertEqual(self.cells("GET").json["values"], [["a", "b"], ["c", "Kęty"]])
        for each in ("only ASCII", "ę"):
            self.cells("PUT", "range=B2", [[each]])
        self.assertEqual(self.downloaded(), "a;b\nc;ę\n".encode("cp1250"))
        self.assertEqual(self.load().json["workbook"]["sheets"][0]["cells"][1], ["c", "ę"])
        self.put("Käse".encode())
        self.assertEqual(self.cells("GET").json["values"], [["Käse"]])

    def test_tsv_file_gets_tabs(self):
        for name, content in (("empty.tsv", b""), ("names.TSV", b"Lee, Ada\r\n")):
            self.put(content, name)
            self.cells("POST", "", [["a,b", 1]], name=name)
            self.assertEqual(self.content(self.entry(name)), content + b"a,b\t1\r\n")

    def test_damaged_file_gets_a_message(self):
        self.document_id = self.open_sheet(self.put(b"PK\0broken", "b.xlsx"))
        self.assertIn("damaged", self.load().json["error"])


class OutsideTests(SheetCase):
    def cross(self, content):
        ann = self.sheet()
        ann.edit(setting(2, 1, "3"))
        self.wait()
        self.put(content.encode())
        return ann

    def test_upload_that_changes_other_rows_is_merged(self):
        ann = self.cross(TABLE.replace("Ada", "Eva"))
        self.check_text("name,paid\nEva,007\nBo,3\n")
        self.assertTrue(ann.entries[-1]["reloads"])
        self.assertEqual(self.unsaved_news("ann"), [])

    def test_upload_that_moves_the_row_replaces_the_sheet_which_stays_as_a_version(self):
        self.cross(turned := "name,paid\nBo,2\nAda,007\n")
        self.check_text(turned)
        self.assertEqual(self.versions()[-1].decode(), TABLE.replace("2", "3"))

    def test_upload_that_is_no_spreadsheet_ends_the_editors(self):
        ann = self.cross("\0\1\2\3\0")
        self.check_text("\0\1\2\3\0")
        self.assertIn("replaced", ann.ending)
        self.assertEqual(self.versions()[-1].decode(), TABLE.replace("2", "3"))

    def test_values_are_listed_if_their_workbook_is_gone(self):
        self.cross("other\n")
        self.assertTrue(self.request("ann", "POST /file/storage/delete-versions a=1").is_ok)
        self.check_text("other\n")
        self.assertIn(b"!B3\n3\n", self.content(self.entry(LAST_EDITS)))

    def test_uploads_leave_nothing_to_save_if_only_scripts_read(self):
        for each in "abc":
            self.put(each.encode())
            self.assertEqual(self.cells("GET").json["values"], [[each]])
        self.assertEqual(self.do(self.cloud.documents.row(self.document_id).get(SHEET)).position, 2)

    def test_csv_file_can_be_open_as_a_text_too(self):
        self.assertEqual(self.open_page(f"ann/{self.file.id}"), self.document_id)
        grid, text = self.sheet(), self.editor("bob")
        for number, (old, new) in enumerate([("Ada", "Eva"), ("Eva", "Ida")]):
            edits = [(grid.edit, [setting(2, 1, str(number))]), (text.type, [new, None, old])]
            for edit, arguments in edits[:: 1 if number else -1]:
                edit(*arguments)
                self.wait(0.6)
            self.settle()
            self.check_text(f"name,paid\n{new},007\nBo,{number}\n", text)
        text.type("Name", replacing="name")
        self.settle()
        text.type("Uma", replacing="Ida")  # This save keeps no version.
        self.wait(0.6)
        grid.edit(setting(2, 1, "5"))
        self.settle()
        self.check_text("Name,paid\nUma,007\nBo,5\n", text)
        self.assertEqual((len(grid.people), len(text.people)), (1, 1))


class FailureTests(SheetCase):
    def test_change_that_cannot_be_saved_is_listed_and_blocks_no_other(self):
        for error in (CannotOpen("damaged"), RenderingFailed("killed")):
            self.setUp()
            self.poison(b"bad", error)
            ann = self.sheet()
            for row, value in enumerate(["before", "bad", "after"]):
                ann.edit(setting(row, 1, value))
            self.check_text("name,before\nAda,007\nBo,after\n")
            self.assertIn(b"!B2\nbad\n", self.content(self.entry(LAST_EDITS)))
            self.assertTrue(ann.entries[-1]["reloads"])

    def test_values_after_an_insertion_that_cannot_be_saved_land_in_no_wrong_cell(self):
        self.poison(b"insert", CannotOpen("damaged"))
        ann = self.sheet()
        ann.edit(insertion(1))
        ann.edit(setting(1, 0, "Cy"))
        self.check_text(TABLE)
        self.assertIn(b"!A2\nCy\n", self.content(self.entry(LAST_EDITS)))
        ann.edit(setting(2, 1, "3"))
        self.check_text(TABLE.replace("2", "3"))

    def test_author_who_has_left_and_owner_are_led_to_values_that_can_be_pasted(self):
        self.poison(b"bad", CannotOpen("damaged"))
        self.put(b"earlier", LAST_EDITS)
        bob = self.sheet("bob")
        cells = [[1, 0, "bad"], [1, 1, "a\tb"], [2, 0, None], [2, 1, "4"], [2, 3, "apart"]]
        bob.edit({"op": "set", "sheet": 1, "cells": cells})
        self.wait()
        bob.disconnect()
        self.settle()
        listed = self.entry("a.csv (last edits) (2).txt")
        self.assertIn(b'!A2\nbad\t"a\tb"\n\t4\n\nSheet1!D3\napart\n', self.content(listed))
        for user in ("ann", "bob"):
            self.assertEqual([x.url for x in self.unsaved_news(user)], [f"/f/ann/{listed.id}"])

    def test_author_learns_of_a_skipped_change_without_values(self):
        self.poison(b"insert", CannotOpen("damaged"))
        self.sheet().edit(insertion(1))
        self.check_text(TABLE)
        self.assertEqual([each.text for each in self.unsaved_news("ann")], ["a.csv"])

    def test_changes_wait_while_no_process_can_be_started(self):
        async def fail(*_):
            raise RenderingFailed("cannot start a process")

        self.sheet().edit(setting(2, 1, "3"))
        patches = [self.patch(self.sheets.spreadsheets, each, fail) for each in ("read", "apply")]
        self.check_text(TABLE)
        for each in patches:
            each.restore()
        self.check_text(TABLE.replace("2", "3"))

    def die_at(self, step, editors):
        """Let writes fail from a step on, and return whether any did. A write and its answer are steps."""
        numbers = count()

        def lose_answer(*_):
            if next(numbers) >= step:
                raise Unavailable("no answer")

        hooks = (
            self.table.refuse(WRITES, lambda _: next(numbers) >= step),
            self.table.after(WRITES, lose_answer),
        )
        self.wait(2.5)
        for each in editors:
            each.disconnect()
        for each in hooks:
            each.stop()
        return next(numbers) > step

    def test_each_confirmed_change_is_saved_once_if_frontends_die_at_any_step(self):
        for step in count():
            self.setUp()
            chance = Random(step)
            editors = [self.sheet(frontend=chance.randrange(2)) for _ in range(3)]
            for name in "wxyz":
                chance.choice(editors).edit(insertion(0), setting(0, 0, name), setting(0, 1, "1"))
            has_died = self.die_at(step, editors)
            self.run_jobs_after(30)
            seen = max((each.entries for each in editors), key=len)
            lines = [each["operations"][1]["cells"][0][2] + ",1\n" for each in reversed(seen)]
            self.assertTrue(self.content().decode().endswith("".join(lines) + TABLE), step)
            for each in editors:
                each.connect()
            self.settle()
            added = self.content().decode().removesuffix(TABLE).split()
            self.assertEqual(sorted(added), ["w,1", "x,1", "y,1", "z,1"], step)
            if not has_died:
                break
        self.assertGreater(step, 12)

    def test_edits_that_an_upload_replaces_are_one_version_if_the_frontend_dies_at_any_step(self):
        for step in count():
            self.setUp()
            ann = self.sheet()
            ann.edit(setting(2, 1, "3"))
            self.wait()
            self.put(b"other\n")
            has_died = self.die_at(step, [ann])
            self.run_jobs_after(30)
            self.assertEqual(self.versions(), [TABLE.encode(), TABLE.replace("2", "3").encode()])
            self.assertEqual(self.cells("GET").json["values"], [["other"]])
            [news] = self.unsaved_news("ann")
            self.assertIn("Restore", self.request("ann", f"GET {news.url}").body)
            if not has_died:
                break
        self.assertGreater(step, 4)


class LifecycleTests(SheetCase):
    def leave_unsaved(self):
        self.do(self.cloud.accounts.set_quota("ann", 9))
        ann = self.sheet()
        ann.edit(setting(2, 1, "unsaved"))
        self.check_text(TABLE)
        self.assertTrue(ann.status["lacks_space"])
        ann.disconnect()
        return TABLE.replace("2", "unsaved").encode()

    def log(self):
        return self.do(self.cloud.documents.row(self.document_id).keys(SHEET_LOG))

    def test_edits_wait_for_space_and_are_exported_meanwhile(self):
        async def export():
            async for each in self.cloud.feature(FilesFeature).export("ann"):
                if each.path == "home/Lab/a.csv":
                    return b"".join([piece async for piece in each.content])
            return None

        edited = self.leave_unsaved()
        self.assertEqual(self.do(export()), edited)
        self.do(self.cloud.accounts.set_quota("ann", None))
        self.run_jobs_after(30)
        self.assertEqual(self.content(), edited)

    def test_edits_follow_their_file_to_another_owner(self):
        edited, bob = self.leave_unsaved(), self.cloud.files.home("bob")
        self.do(bob.move([Item(self.do(bob.lookup(["Lab"])).id, "a.csv")], ROOT)).single()
        self.run_jobs_after(CLEANUP.delay_s + 1)
        self.assertEqual(self.content(self.do(bob.lookup(["a.csv"]))), edited)

    def test_log_is_deleted_with_its_owner(self):
        self.leave_unsaved()
        self.do(self.cloud.feature(FilesFeature).delete("ann"))
        self.assertFalse(self.do(self.cloud.documents.row(self.document_id).has_any()))

    def test_saved_log_is_bounded_and_ends_with_the_versions_or_after_a_week(self):
        self.patch(saving, "KEPT_BYTES", 1000)
        for each in range(7):
            self.cells("PUT", "range=A1", [[each]])
            self.downloaded()
        self.assertEqual(self.log(), [5, 6, 7])
        self.request("ann", "POST /file/storage/delete-versions a=1")
        self.cells("PUT", "range=A1", [["last"]])
        self.downloaded()
        self.assertEqual(self.log(), [8])
        self.run_jobs_after(KEPT_S + 1)
        self.assertEqual(self.log(), [])

    def test_file_counts_if_a_backup_has_an_older_log(self):
        self.load()
        row = self.cloud.documents.row(self.document_id)
        head, tip = self.do(row.get_many([SHEET, TIP]))
        self.cells("POST", "", [["Cy", 1]])
        self.do(row.mutate([SHEET.put(head), TIP.put(tip), SHEET_LOG[1].delete()]))
        self.cells("POST", "", [["Di", 2]])
        self.check_text(TABLE + "Cy,1\nDi,2\n")
