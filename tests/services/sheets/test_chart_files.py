"""What other programs and the standard make of our charts. Each test skips without its tool.

OOXML_SCHEMAS names a folder with the transitional schemas of ECMA-376, which xmllint applies.
EXCEL_CHARTS names a folder of workbooks whose charts Excel has saved, such as those in XlsxWriter's tests.
"""

import os
import shutil
import subprocess
from importlib import import_module
from importlib.util import find_spec
from io import BytesIO
from itertools import cycle, permutations
from pathlib import Path

from msgspec.structs import replace
from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.sheets.chart_model import Anchor
from penncloud.services.sheets.model import AddChart, EditChart, RemoveChart
from tests.services.sheets.sample_charts import (
    KINDS,
    MEASURED,
    changing_to,
    chart_of,
    charts_in,
)
from tests.services.sheets.workbooks import apply, read, unpack
from tests.tiers import second_tier

_SCHEMAS = os.environ.get("OOXML_SCHEMAS", "")
_EXCEL_CHARTS = os.environ.get("EXCEL_CHARTS", "")
_CAN_VALIDATE = bool(_SCHEMAS and shutil.which("xmllint"))
_SCHEMA_NAMES = {
    "xl/charts/chart": "dml-chart.xsd",
    "xl/drawings/drawing": "dml-spreadsheetDrawing.xsd",
    "xl/theme/theme": "dml-main.xsd",
    "xl/worksheets/sheet": "sml.xsd",
}


def _with_all_kinds():
    return apply(MEASURED, *(AddChart(1, at, chart_of(kind)) for at, kind in enumerate(KINDS, 1)))


@second_tier
class ChartFileTests(SynchronousTestCase):
    def schema_errors(self, workbooks):
        """Return the lines that xmllint writes for the invalid parts of some named workbooks."""
        errors = []
        for start, schema in _SCHEMA_NAMES.items():
            folder = Path(self.mktemp()).absolute()
            folder.mkdir()
            for name, content in workbooks.items():
                for part, text in unpack(content).items():
                    if part.startswith(start):
                        (folder / f"{name}@{Path(part).name}").write_text(text)
            command = ["xmllint", "--nonet", "--noout", "--schema", Path(_SCHEMAS, schema)]
            run = subprocess.run(
                [*command, *os.listdir(folder)],
                cwd=folder,
                capture_output=True,
                text=True,
                check=False,
            )
            self.assertIn(" validates", run.stderr)
            errors += [each for each in run.stderr.splitlines() if " error : " in each]
        return errors

    def test_new_and_converted_charts_are_valid(self):
        if not _CAN_VALIDATE:
            self.skipTest("needs xmllint and OOXML_SCHEMAS")
        workbooks = {"new": _with_all_kinds()}
        for old, new in permutations(KINDS, 2):
            edits = AddChart(1, 7, chart_of(old)), changing_to(chart_of(new))
            workbooks[f"{old}-{new}"] = apply(MEASURED, *edits)
        self.assertEqual(self.schema_errors(workbooks), [])

    def test_charts_of_excel_stay_valid_and_show_the_edits(self):
        if not _CAN_VALIDATE or not _EXCEL_CHARTS:
            self.skipTest("needs xmllint, OOXML_SCHEMAS and EXCEL_CHARTS")
        originals, edited = {}, {}
        for path, kind in zip(sorted(Path(_EXCEL_CHARTS).glob("*.xlsx")), cycle(KINDS)):
            content = originals[path.stem] = path.read_bytes()
            sheet = read(content).sheets[0]
            chart = next((each for each in sheet.charts if each.is_writable()), None)
            if chart is None:
                continue
            other = replace(chart_of(kind), id=chart.id)
            edits = {
                "titled": [
                    EditChart(sheet.id, chart.id, Anchor((1, 1, 0, 0), (9, 9, 0, 0)), '"T"')
                ],
                "converted": [replace(changing_to(other), sheet=sheet.id)],
                "restored": [RemoveChart(sheet.id, chart.id), AddChart(sheet.id, chart.id, chart)],
            }
            shown = {}
            for name, operations in edits.items():
                saved = edited[f"{path.stem}@{name}"] = apply(content, *operations)
                shown[name] = next(each for each in charts_in(saved) if each.id == chart.id)
            self.assertEqual(
                replace(shown["titled"], anchor=chart.anchor), replace(chart, title='"T"'), path
            )
            self.assertEqual(changing_to(shown["converted"]), changing_to(other), path)
            drawn = [
                replace(x, trend="", shows_equation=False) if x.trend == "other" else x
                for x in chart.series
            ]
            self.assertEqual(
                changing_to(shown["restored"]), changing_to(replace(chart, series=drawn)), path
            )
        known = {
            (x.partition("@")[0], x.partition(" error : ")[2])
            for x in self.schema_errors(originals)
        }
        errors = self.schema_errors(edited)
        self.assertEqual(
            [x for x in errors if (x.partition("@")[0], x.partition(" error : ")[2]) not in known],
            [],
        )

    def test_openpyxl_reads_the_charts(self):
        if not find_spec("openpyxl"):
            self.skipTest("needs openpyxl")
        found = import_module("openpyxl").load_workbook(BytesIO(_with_all_kinds())).active._charts
        self.assertEqual([x.tagname for x in found], [f"{x}Chart" for x in ("bar", *KINDS[1:])])
        (series,) = found[-1].series
        self.assertEqual(series.yVal.numRef.f, "Sheet1!$B$2:$B$4")
        self.assertEqual(series.trendline.trendlineType, "linear")

    def test_libreoffice_reads_the_charts(self):
        if not shutil.which("soffice"):
            self.skipTest("needs LibreOffice")
        folder = Path(self.mktemp()).absolute()
        folder.mkdir()
        (folder / "a.xlsx").write_bytes(_with_all_kinds())
        profile = f"-env:UserInstallation={(folder / 'profile').as_uri()}"
        command = [
            "soffice",
            profile,
            "--headless",
            "--convert-to",
            "xlsx",
            "--outdir",
            "out",
            "a.xlsx",
        ]
        subprocess.run(command, cwd=folder, capture_output=True, check=True)

        def facts(chart):
            (series,) = chart.series
            return (
                chart.title,
                chart.legend,
                series.kind,
                series.values,
                series.categories,
                series.trend,
            )

        saved = charts_in((folder / "out" / "a.xlsx").read_bytes())
        self.assertEqual(list(map(facts, saved)), [facts(chart_of(each)) for each in KINDS])
