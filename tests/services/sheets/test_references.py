"""References follow insertions, deletions, copies and the names of sheets."""

from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.sheets.model import Delete, Insert
from penncloud.services.sheets.references import copy_formula, rename_sheet, shift_formula
from penncloud.services.sheets.xlsx.tables import replace_references


class ReferenceTests(SynchronousTestCase):
    def test_shifts(self):
        insert, delete = Insert(1, "rows", 1, 2), Delete(1, "rows", 1, 2)
        for shift, before, after in (
            (insert, "A1+$A$2+SUM(A1:B2,2:3,A:A)", "A1+$A$4+SUM(A1:B4,4:5,A:A)"),
            (insert, "'it''s'!A2+Other!A2+A2:'It''s'!A3", "'it''s'!A4+Other!A2+A4:'It''s'!A5"),
            (insert, "A1048576+SUM(A2:A1048576)", "#REF!+SUM(A4:A1048576)"),
            (delete, "A2+SUM(A1:A2,A3:A9,A2:A3)", "#REF!+SUM(A1:A1,A2:A7,#REF!)"),
            (Insert(1, "columns", 1, 1), "SUM(A:B,Z1,1:1)", "SUM(A:C,AA1,1:1)"),
        ):
            self.assertEqual(shift_formula(before, shift, "It's", is_local=True), after)

    def test_what_only_looks_like_a_reference_stays(self):
        formula = "LOG10(1E5)&\"A2\"&T[A2]&T[[#All],[Q2]]&Tax_A2&ZZZ2&[1]S!A2&S!#REF!&'A2'!A1&äA2"
        self.assertEqual(
            shift_formula(formula, Insert(1, "rows", 0, 1), "S", is_local=True), formula
        )

    def test_copies(self):
        self.assertEqual(copy_formula("A2+$A2+A$2+S!A:A+A1", -1, 1), "B1+$A1+B$2+S!B:B+#REF!")

    def test_sheets(self):
        self.assertEqual(rename_sheet('a!B1&"a!B1"&A!Tax', "A", "Q1"), "'Q1'!B1&\"a!B1\"&'Q1'!Tax")
        removed = rename_sheet(
            "Jan!A1+SUM(Jan:Mar!A1)+Jan!#REF!", "Jan", None, ["Jan", "Feb", "Mar"]
        )
        self.assertEqual(removed, "#REF!+SUM(Feb:Mar!A1)+#REF!")


class TableReferenceTests(SynchronousTestCase):
    def test_a_long_name_of_a_sheet_is_read_once(self):
        """Reading it again from each letter would take hours."""
        sheet = "Costs" * 1_000_000
        replaced = replace_references(f"{sheet}!A1+Costs[Net]", "Costs", "Bills{}".format)
        self.assertEqual(replaced.removeprefix(sheet), "!A1+Bills[Net]")
