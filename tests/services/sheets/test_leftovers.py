"""What was removed from a workbook is in no part of the saved file."""

import shutil
from pathlib import Path

from twisted.trial.unittest import SkipTest, SynchronousTestCase

from bench.spreadsheet_files import convert
from penncloud.services.sheets.model import (
    Delete,
    Filter,
    RemoveSheet,
    RenameSheet,
    SetFilter,
)
from tests.services.sheets.workbooks import (
    LEDGER,
    LINKS,
    MAIN,
    apply,
    pack,
    read,
    typed,
    unpack,
    values,
    workbook,
)
from tests.tiers import second_tier

_CACHE = f"""<pivotCacheDefinition {MAIN} xmlns:r="{LINKS}" r:id="pivotCacheRecords" recordCount="2">
<cacheSource type="worksheet"><worksheetSource ref="A1:C3" sheet="Data"/></cacheSource><cacheFields>
<cacheField name="Who"><sharedItems><s v="Ada"/><s v="Secret"/></sharedItems></cacheField>
<cacheField name="Salary"><sharedItems containsNumber="1" minValue="5" maxValue="98765"/></cacheField>
<cacheField name="Born"><sharedItems><d v="2026-01-09T00:00:00"/><d v="1987-06-05T00:00:00"/></sharedItems>
</cacheField></cacheFields></pivotCacheDefinition>"""
_RECORDS = '<pivotCacheRecords><r><x v="1"/><n v="98765"/></r></pivotCacheRecords>'


def _with_relationship(content, listing, attributes):
    parts = unpack(content)
    old = parts.get(listing, "<Relationships></Relationships>")
    parts[listing] = old.replace(
        "</Relationships>", f"<Relationship {attributes}/></Relationships>"
    )
    return pack(parts)


class LeftoverTests(SynchronousTestCase):
    def check_gone(self, content, operations, *markers):
        """Apply operations, and return the parts of the result."""

        def found(file):
            return [x for x in markers if any(x in text for text in unpack(file).values())]

        saved = apply(content, *operations)
        self.assertEqual((found(content), found(saved)), (list(markers), []))
        read(saved)
        return unpack(saved)

    def test_a_chart_has_the_present_values(self):
        content = apply(LEDGER, typed(B3=98765))
        self.assertIn("98765", unpack(content)["xl/charts/chart1.xml"])
        for operation in (typed(B3=None), typed(B3="text"), Delete(1, "columns", 1, 1)):
            self.check_gone(content, [operation], "98765")
        chart = unpack(apply(content, typed(B3=None)))["xl/charts/chart1.xml"]
        self.assertIn('<c:v>10</c:v></c:pt><c:pt idx="2"><c:v>20</c:v></c:pt></c:numCache>', chart)

    def test_other_copies_in_charts_and_text_boxes(self):
        chart = """<chartSpace><strRef><f>Data!$A$1</f><strCache><ptCount val="1"/><pt idx="0"><v>Secret</v>
        </pt></strCache></strRef><multiLvlStrRef><f>Data!A1:B2</f><multiLvlStrCache>
        <lvl><pt><v>Secret</v></pt></lvl></multiLvlStrCache></multiLvlStrRef>
        <strDim><f>_xlchart.v1.0</f><lvl><pt>Secret</pt></lvl></strDim>
        <numRef><f>[1]Far!A1</f><numCache><pt><v>4321</v></pt></numCache></numRef></chartSpace>"""
        box = '<wsDr><sp textlink="$A$1"><p><fld type="TxLink"><t>Secret</t></fld></p></sp></wsDr>'
        content = workbook(parts=[("data", "drawing", box), ("drawing", "chart", chart)])
        parts = self.check_gone(content, [typed(A1="New")], "Secret")
        self.assertIn("4321", parts["chart.xml"])
        self.assertIn("<t>New</t>", parts["drawing.xml"])

    def test_a_pivot_cache(self):
        content = workbook(
            parts=[
                ("book", "pivotCacheDefinition", _CACHE),
                ("pivotCacheDefinition", "pivotCacheRecords", _RECORDS),
            ]
        )
        operation = typed(A1="Who", A2="Ada", B2=5, C1="Born", C2=46031)
        parts = self.check_gone(content, [operation], "Secret", "98765", "1987", "Salary")
        for each in ('"Ada"', '"Born"', "2026-01-09", 'refreshOnLoad="1"'):
            self.assertIn(each, parts["pivotCacheDefinition.xml"])

    def test_the_cells_of_a_pivot_table_go_when_its_source_loses_a_value(self):
        table = f'<pivotTableDefinition {MAIN}><location ref="A1:B2"/></pivotTableDefinition>'
        parts = [("other", "pivotTable", table), ("pivotTable", "pivotCacheDefinition", _CACHE)]
        shown = typed(2, A1="Secret", B1=98765, D1="=B1", D2="Note")
        content = apply(workbook(parts=parts), typed(A1="Who", A2="Secret", B2=98765), shown)
        for operation in (typed(A2=None, B2=0), Delete(1, "rows", 1, 1)):
            saved = self.check_gone(content, [operation], "Secret", "98765")
            self.assertIn('refreshOnLoad="1"', saved["pivotCacheDefinition.xml"])
            self.assertIn("Note", "".join(saved.values()))
        for operation in (typed(A3="Ada", B3=5), RemoveSheet(1)):
            self.assertIn("98765", unpack(apply(content, operation))["other.xml"])

    def test_a_filter_keeps_only_what_its_columns_show(self):
        cells = typed(A2="Secret", A3="Ada", B2=98765, B3=1234.567, C2=31933, C3=46031)
        shown = [["Secret", "Ada"], ["98.765,00 €", "1.234,57 €"], ["6/5/1987", "1/9/2026"]]
        content = apply(b"", cells, SetFilter(1, Filter((0, 0, 2, 2), list(enumerate(shown)))))
        clearing = typed(A2=None, B2=None, C2=None)
        self.check_gone(content, [clearing], "Secret", "98.765", "1987")
        (sheet,) = read(apply(content, clearing)).sheets
        self.assertEqual([texts for _, texts in sheet.filter.columns], [x[1:] for x in shown])

    def test_the_target_of_a_link(self):
        rows = '<row r="1"><c r="A1" t="inlineStr"><is><t>secret@example.org</t></is></c></row>'
        link = (
            '<hyperlinks><hyperlink ref="A1" r:id="url" display="secret@example.org"/></hyperlinks>'
        )
        target = f'Id="url" Type="{LINKS}/hyperlink" Target="mailto:secret@example.org" TargetMode="External"'
        content = _with_relationship(workbook(rows, link), "_rels/data.xml.rels", target)
        for operation in (typed(A1=None), typed(A1="other"), Delete(1, "rows", 0, 1)):
            self.check_gone(content, [operation], "secret")
        for operation in (typed(B1=1), typed(A1="secret@example.org")):
            self.assertIn("secret", unpack(apply(content, operation))["_rels/data.xml.rels"])

    def test_the_headings_totals_and_formulas_of_a_table(self):
        self.check_gone(LEDGER, [Delete(2, "rows", 9, 1)], '"All"')
        self.check_gone(LEDGER, [Delete(2, "rows", 6, 1)], "Left")
        self.check_gone(LEDGER, [typed(2, C7=None, C10=None)], "Left")
        self.check_gone(LEDGER, [typed(C2=None, C3=None, C4=None)], "]]*Rate")

    def test_the_name_of_a_sheet(self):
        for operation in (RenameSheet(3, "Other"), RemoveSheet(3)):
            self.check_gone(LEDGER, [operation], ">Form<")

    def test_the_thumbnail_tracked_changes_and_unused_cells_of_other_workbooks(self):
        cells = "<sheetDataSet><sheetData><row>Far</row></sheetData></sheetDataSet>"
        far = f"<externalLink><externalBook>{cells}</externalBook></externalLink>"
        content = workbook(
            '<row r="1"><c r="A1"><f>[1]Prices!A1</f><v>1</v></c></row>',
            book='<externalReferences><externalReference r:id="externalLink"/></externalReferences>',
            parts=[("book", "revisionHeaders", "<old>Secret</old>"), ("book", "externalLink", far)],
        )
        content = pack(unpack(content) | {"first.jpeg": "Pixels"})
        thumbnail = 'Id="t" Type="metadata/thumbnail" Target="first.jpeg"'
        content = _with_relationship(content, "_rels/.rels", thumbnail)
        self.check_gone(content, [typed(A1=None)], "Secret", "Pixels", "Far")
        self.assertIn("Far", unpack(apply(content, typed(B1=1)))["externalLink.xml"])

    def test_a_picture_within_a_cell(self):
        blocks = '<bk><rvb i="0"/></bk><bk><rvb i="1"/></bk>'
        records = '<bk><rc t="1" v="0"/></bk><bk><rc t="1" v="1"/></bk>'
        metadata = (
            f'<futureMetadata name="XLRICHVALUE">{blocks}</futureMetadata><valueMetadata>{records}'
        )
        keys = '<k n="_rvRel:LocalImageIdentifier"/><k n="Text"/>'
        rich = '<rv s="0"><v>0</v><v>Caption</v></rv><rv s="0"><v>1</v><v>Logo</v></rv>'
        content = workbook(
            '<row r="1"><c r="A1" vm="1"><v>0</v></c><c r="B1" vm="2"><v>0</v></c></row>',
            parts=[
                ("book", "sheetMetadata", f"<metadata>{metadata}</valueMetadata></metadata>"),
                ("book", "rdRichValue", f"<rvData>{rich}</rvData>"),
                ("book", "rdRichValueStructure", f"<all><s>{keys}</s></all>"),
                ("book", "richValueRel", '<all><rel r:id="image"/><rel r:id="other"/></all>'),
                ("richValueRel", "image", "Pixels"),
            ],
        )
        content = pack(unpack(content) | {"logo.png": "Stays"})
        logo = f'Id="other" Type="{LINKS}/image" Target="logo.png"'
        content = _with_relationship(content, "_rels/richValueRel.xml.rels", logo)
        parts = self.check_gone(content, [typed(A1=None)], "Pixels", "Caption")
        self.assertEqual(parts["logo.png"], "Stays")

    @second_tier
    def test_libreoffice_opens_the_result(self):
        if not shutil.which("soffice"):
            raise SkipTest("LibreOffice is not installed")
        scratch = Path(self.mktemp()).absolute()
        scratch.mkdir()
        saved = apply(LEDGER, typed(B3=None, G3=None), Delete(2, "rows", 6, 1), RemoveSheet(3))
        (scratch / "a.xlsx").write_bytes(saved)
        copy = (convert([scratch / "a.xlsx"], scratch) / "a.xlsx").read_bytes()
        self.assertEqual(values(copy), values(saved))
        self.assertEqual(len(read(copy).sheets[0].charts), 1)
