"""Charts in the log of a spreadsheet."""

from penncloud.rpc.registration import COMPATIBILITY_FLOOR
from penncloud.services.base.migrations import DataVersion
from tests.services.sheets.sample_charts import MEASURED
from tests.web.files.documents.sheet_case import SheetCase, insertion

_SERIES = {"kind": "pie", "values": "Sheet1!$B$2:$B$4"}


def _adding(*series):
    chart = {"anchor": {"start": [1, 3, 0, 0], "size": [300, 480]}, "series": list(series)}
    return {"op": "add_chart", "sheet": 1, "id": 7, "chart": chart}


class ChartLogTests(SheetCase):
    def send(self, *operations):
        """Return the kinds of the operations that the server stores of a change."""
        self.document_id = self.open_sheet(self.put(MEASURED, "a.xlsx"))
        editor = self.sheet()
        editor.edit(*operations)
        self.wait()
        return [each["op"] for each in editor.operations]

    def test_a_chart_is_stored(self):
        self.assertEqual(self.send(_adding(_SERIES)), ["add_chart"])
        self.assertEqual(self.load().json["workbook"]["sheets"][0]["charts"][0]["id"], 7)

    def test_a_chart_that_no_file_can_have_is_refused(self):
        for series in ([], [_SERIES, _SERIES | {"kind": "line"}], [_SERIES | {"color": '"/>'}]):
            self.assertEqual(self.send(_adding(*series)), [])

    def test_the_previous_release_meets_no_chart_operation(self):
        self.do(self.cloud.migrations.advance(DataVersion(*[COMPATIBILITY_FLOOR] * 3)))
        self.assertEqual(self.send(_adding(_SERIES)), [])
        repair = {"op": "edit_chart", "sheet": 1, "id": 7, "series": [_SERIES]}
        self.assertEqual(self.send(insertion(1), repair), ["insert"])
