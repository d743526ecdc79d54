"""/api/v1/cells"""

import json
from random import Random

from twisted.internet.task import deferLater

from penncloud.services.base.concurrency import gather
from penncloud.services.base.rights import Edit
from penncloud.services.files.documents.access import User
from penncloud.services.files.feature import FilesFeature
from penncloud.services.files.sheets.cells import Cells, Place
from penncloud.services.sheets.spreadsheets import CannotOpen
from tests.harness.memory_table import WRITES
from tests.services.sheets import workbooks
from tests.web.files.documents.sheet_case import TABLE, SheetCase, setting


class CellTests(SheetCase):
    def test_values_are_calculated_and_strings_stay_text(self):
        added = {"op": "add_sheet", "sheet": 2, "name": "Ann's costs", "at": 1}
        formula = setting(0, 0, {"f": "'Ann''s costs'!B2*2"})
        self.put(workbooks.apply(b"", added, formula), "b.xlsx")
        values = [[1.5, "=1+1", "007"], [True, None, "2027-01-01"]]
        answer = self.cells("PUT", "range=ann's+costs!b2", values, name="b.xlsx", user="bob")
        self.assertEqual(answer.json, {"range": "'Ann''s costs'!B2:D3"})
        self.assertEqual(
            self.cells("GET", "range='Ann''s+costs'!B2:D3", name="b.xlsx").json, {"values": values}
        )
        self.assertEqual(workbooks.values(self.content(self.entry("b.xlsx"))), [[3]])

    def test_scripts_and_editors_see_each_other_at_once(self):
        ann = self.sheet()
        ann.edit(setting(2, 0, None), setting(2, 1, None))
        self.wait()
        self.assertEqual(self.cells("GET", "range=A:A").json["values"], [["name"], ["Ada"]])
        self.assertTrue(self.cells("POST", "range=B:B", [[5]]).json["range"].endswith("!B3"))
        self.wait()
        self.assertEqual(ann.operations[-1], setting(2, 1, "5"))

    def test_mistakes_are_named_and_change_nothing(self):
        self.put(b"PK\0broken", "b.xlsx")
        self.poison(b"bad", CannotOpen("damaged"))
        for code, answer in (
            ("bad_range", self.cells("GET", "range=Other!A1")),
            ("bad_range", self.cells("PUT", "range=", [[1]])),
            ("bad_range", self.cells("PUT", "range=A0", [[1]])),
            ("bad_range", self.cells("PUT", "range=A1:B1", [[1], [2]])),
            ("bad_range", self.cells("PUT", "range=XFD1", [[1, 2]])),
            ("bad_range", self.cells("POST", "", [[]])),
            ("not_editable", self.cells("GET", name="a.md")),
            ("not_editable", self.cells("GET", name="")),
            ("not_editable", self.cells("POST", "", [[1]], name="b.xlsx")),
            ("no_such_file", self.cells("GET", user="eve")),
            ("too_large", self.cells("POST", "", [["bad"]])),
        ):
            self.assertEqual(answer.json["error"]["code"], code)
        self.check_text(TABLE)

    def test_values_that_no_cell_can_hold_are_refused(self):
        """Excel counts an emoji as two characters, and offers to repair a file with a longer text."""
        for method in ("PUT", "POST"):
            for value in ("1e999", "-1e999", json.dumps("👍" * 16_384)):
                body = f'{{"values":[[{value}]]}}'
                answer = self.request(
                    "ann", f"{method} /api/v1/cells?path=/Lab/a.csv&range=A1 {body}"
                )
                self.assertEqual(answer.json.get("error", {}).get("code"), "invalid_request")
        self.check_text(TABLE)
        self.assertIn("range", self.cells("POST", "", [["👍" * 16_383 + "a"]]).json)

    def test_a_csv_file_refuses_a_null_character(self):
        for method in ("PUT", "POST"):
            answer = self.cells(method, "range=A1", [["a\0b"]])
            self.assertEqual(answer.json.get("error", {}).get("code"), "invalid_request")
        self.check_text(TABLE)

    def test_repeated_request_appends_once(self):
        answers = [
            self.cells("POST", "", [["Cy", 1]], **{"idempotency-key": key}).json for key in "aab"
        ]
        self.assertEqual([each["range"][-5:] for each in answers], ["A4:B4", "A4:B4", "A5:B5"])
        self.assertEqual(self.downloaded().decode(), TABLE + "Cy,1\nCy,1\n")

    def test_other_rows_with_a_used_key_are_refused(self):
        first, second = (self.cells("POST", "", [[x]], **{"idempotency-key": "a"}) for x in "AB")
        self.assertEqual((first.status, second.status), (200, 409))
        self.assertEqual(second.json["error"]["code"], "idempotency_key_reused")

    def test_requests_that_two_frontends_get_at_once_fill_one_row_each(self):
        chance, clock = Random(1), self.servers.clock
        self.table.before(WRITES, lambda _: deferLater(clock, chance.uniform(0, 0.01)))

        async def append(cloud, name):
            document = (await cloud.documents.open(User("ann"), self.document_id)).require(Edit)
            cells = Cells(cloud.feature(FilesFeature).sheets, document)
            return name, await cells.write(
                Place.parse(""), [[name, 1]], appends=True, request_id=name
            )

        clouds = self.cloud, self.other_frontend.context.cloud
        requests = [append(cloud, f"n{each}") for each in range(25) for cloud in clouds]
        chance.shuffle(requests)
        answers = set(self.do(gather(requests)))
        lines = self.downloaded().decode().split()
        self.assertEqual((len(answers), len(lines)), (25, 28))
        for name, written in answers:
            self.assertEqual(lines[int(written.rpartition("B")[2]) - 1], f"{name},1")


class TotalsTests(SheetCase):
    """In the ledger's sheet Sums, A1:D4 has totals in row 4, and so has the table A7:C10 in row 10."""

    def append(self, *rows, sheet="Sums"):
        return self.cells("POST", f"range={sheet}", rows, name="b.xlsx").json["range"]

    def read(self, area):
        return self.cells("GET", f"range={area}", name="b.xlsx").json["values"]

    def test_rows_go_above_the_totals_row_of_a_table_and_are_counted(self):
        self.put(workbooks.apply(workbooks.LEDGER, workbooks.typed(2, F1="=SUM(B8:B9)")), "b.xlsx")
        ((before,),) = self.read("Sums!B10")
        self.assertEqual(self.append(["Cy", 100], ["Di", 200]), "Sums!A10:B11")
        self.assertEqual(self.append(["Ed", 400]), "Sums!A12:B12")
        self.assertEqual([self.read("Sums!B13"), self.read("Sums!F1")], [[[before + 700]]] * 2)
        tables = workbooks.read(self.downloaded("b.xlsx")).tables
        self.assertEqual([x.range for x in tables if x.has_totals], [(6, 0, 12, 2)])

    def test_rows_go_above_plain_totals_and_get_the_formulas_of_the_rows_before(self):
        cells = workbooks.typed(
            A1="Rent", B1=1, C1="=B1/B$3", A2="Food", B2=3, C2="=B2/B$3", A3="Sum", B3="=SUM(B1:B2)"
        )
        self.put(workbooks.apply(b"", cells), "b.xlsx")
        self.assertEqual(self.append(["Tea", 4], sheet=""), "Sheet1!A3:B3")
        self.assertEqual(self.read("A3:C4"), [["Tea", 4, 0.5], ["Sum", 8, None]])

    def test_rows_go_above_an_empty_row_before_the_totals(self):
        self.put(workbooks.apply(b"", workbooks.typed(A1=1, A2=3, A4="=SUM(A1:A2)")), "b.xlsx")
        self.assertEqual(self.append([4], sheet=""), "Sheet1!A3")
        self.assertEqual(self.read("A3:A5"), [[4], [None], [8]])

    def test_rows_go_above_several_rows_of_totals(self):
        cells = workbooks.typed(A1=1, A2=3, A3="=SUM(A1:A2)", A4="=MAX(A1:A2)", A5="=A3*2")
        self.put(workbooks.apply(b"", cells), "b.xlsx")
        self.assertEqual(self.append([4], sheet=""), "Sheet1!A3")
        self.assertEqual(self.read("A3:A6"), [[4], [8], [4], [16]])

    def test_a_list_with_numbers_below_plain_totals_gets_the_rows(self):
        cells = workbooks.typed(A1=1, A2=3, A3="=SUM(A1:A2)", A5=7, B5="=A5*2")
        self.put(workbooks.apply(b"", cells), "b.xlsx")
        self.assertEqual(self.append([4], sheet=""), "Sheet1!A6")

    def test_rows_that_stand_directly_below_the_totals_do_not_hide_the_table(self):
        self.put(workbooks.apply(workbooks.LEDGER, workbooks.typed(2, A11="Cy", B11=1)), "b.xlsx")
        self.assertEqual(self.append(["Di", 2]), "Sums!A10:B10")

    def test_a_separate_list_further_below_gets_the_rows(self):
        cells = workbooks.typed(2, A12="Who", B12="Paid", A13="Cy", B13=1)
        self.put(workbooks.apply(workbooks.LEDGER, cells), "b.xlsx")
        self.assertEqual(self.append(["Di", 2]), "Sums!A14:B14")

    def test_notes_below_the_totals_hide_neither_a_table_nor_a_plain_list(self):
        notes = workbooks.typed(2, A12="Prices in EUR", A13="Rate", B13=1.08)
        self.put(workbooks.apply(workbooks.LEDGER, notes), "b.xlsx")
        self.assertEqual(self.append(["Di", 2]), "Sums!A10:B10")
        cells = workbooks.typed(A1=1, A2=3, A3="=SUM(A1:A2)", A5="Prices in EUR")
        self.put(workbooks.apply(b"", cells), "c.xlsx")
        self.assertEqual(self.cells("POST", "", [[4]], name="c.xlsx").json["range"], "Sheet1!A3")

    def test_a_running_sum_is_no_total(self):
        cells = workbooks.typed(A1=1, B1="=SUM(A$1:A1)", A2=2, B2="=SUM(A$1:A2)")
        self.put(workbooks.apply(b"", cells), "b.xlsx")
        self.assertEqual(self.append([3], sheet=""), "Sheet1!A3")
