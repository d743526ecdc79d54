"""The editor of spreadsheets and the API accept and refuse the same changes. No command edits cells."""

from penncloud.services.base.locks import Lock
from penncloud.services.sheets.model import MAX_TEXT_LENGTH
from tests.services.sheets import workbooks
from tests.web.files.documents.sheet_case import SheetCase, setting


class CellTests(SheetCase):
    def setUp(self):
        super().setUp()
        self.document_id = self.open_sheet(self.put(workbooks.LEDGER, "b.xlsx"))

    def accepted(self, value):
        """Set B2 in the editor and B3 through the API. Return whether each has succeeded."""
        editor = self.sheet("bob")
        editor.edit(setting(1, 1, value))
        self.settle()
        answer = self.cells("PUT", "range=B3", [[value]], user="bob", name="b.xlsx")
        return not editor.refusals, answer.status == 200

    def test_both_store_a_string_as_text_and_remove_the_old_value_from_the_chart(self):
        self.assertEqual(self.accepted("007"), (True, True))
        content = self.downloaded("b.xlsx")
        self.assertEqual([row[1] for row in workbooks.values(content)[1:3]], ["007", "007"])
        self.assertEqual(workbooks.unpack(content)["xl/charts/chart1.xml"].count("<c:v>"), 1)

    def test_both_refuse_a_text_that_is_too_long(self):
        self.assertEqual(self.accepted("x" * (MAX_TEXT_LENGTH + 1)), (False, False))

    def test_both_refuse_a_viewer(self):
        self.do(self.shares.share(self.folder, "bob", can_edit=False))
        self.assertEqual(self.accepted(1), (False, False))

    def test_both_refuse_a_locked_file(self):
        lock = Lock("token", ("Lab", "b.xlsx"), True, False, "", self.cloud.environment.now() + 60)
        self.do(self.cloud.files.trees.locks("ann", can_edit=True).add(lock))
        self.assertEqual(self.accepted(1), (False, False))
