"""Operations change what they concern in an xlsx file, and keep the rest."""

import re
from xml.etree import ElementTree

from hypothesis import given, settings
from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.sheets import model
from penncloud.services.sheets.model import Delete, Insert, SetStyle, Style
from tests.services.sheets.workbooks import MAIN, apply, pack, read, typed, unpack, values, workbook

_SHAPE = (
    '<v:shape id="a"><br><x:Anchor>2, 5, 1, 5, 4, 5, 6, 5</x:Anchor>'
    "<x:Row>2</x:Row><x:Column>1</x:Column></v:shape>"
)
FULL = workbook(
    '<row><c t="s"><v>0</v></c><c t="s"><v>1</v></c></row>'
    '<row><c t="s"><v>2</v></c><c><v>5</v></c></row><row><c t="s"><v>3</v></c><c><v>7</v></c></row>'
    '<row r="5"><c r="B5"><f>SUM(Costs[Price])+B3</f><v>19</v></c></row>',
    '<mergeCells count="1"><mergeCell ref="D2:D3"/></mergeCells>'
    '<conditionalFormatting sqref="B2:B3"><cfRule><formula>B2=$B$5</formula></cfRule></conditionalFormatting>'
    '<dataValidations count="1"><dataValidation sqref="A3"><formula1>$E$5:$E$6</formula1></dataValidation>'
    '</dataValidations><hyperlinks><hyperlink ref="A3" location="Data!B5"/></hyperlinks>'
    '<tableParts count="1"><tablePart r:id="table"/></tableParts>'
    '<extLst><ext xmlns:n="urn:new" xmlns:unused="urn:unused"><n:future n:a="1"/></ext></extLst>',
    '<definedNames><definedName name="Total">Data!$B$5</definedName>'
    '<definedName name="Own" localSheetId="1">Other!$A$9</definedName></definedNames>',
    [
        (
            "book",
            "sharedStrings",
            "<sst><si><t>Item</t></si><si><t>Price</t></si><si><t>secret</t></si>"
            "<si><r><rPr><b/></rPr><t>T</t></r><r><t>ea</t></r></si></sst>",
        ),
        ("book", "calcChain", "<calcChain/>"),
        (
            "book",
            "pivotCacheDefinition",
            '<p><cacheSource><worksheetSource ref="A1:B3" sheet="Data"/></cacheSource></p>',
        ),
        (
            "data",
            "table",
            '<table displayName="Costs" ref="A1:B3"><autoFilter ref="A1:B3"/><tableColumns count="2">'
            '<tableColumn id="1" name="Item"/><tableColumn id="2" name="Price"/></tableColumns></table>',
        ),
        ("data", "comments", '<comments><commentList><comment ref="B3"/></commentList></comments>'),
        ("data", "vmlDrawing", _SHAPE),
        ("data", "drawing", "<d><a><from><row>6</row></from><to><row>9</row></to><chart/></a></d>"),
        ("drawing", "chart", "<c:space xmlns:c='urn:c'><c:f>Data!$B$2:$B$3</c:f></c:space>"),
        ("data", "unknown", "no XML"),
    ],
)
_INDEX, _SHEET, _AXIS = (
    st.integers(0, 5),
    st.sampled_from([1, 1, 1, 2]),
    st.sampled_from(["rows", "columns"]),
)
_RANGE = st.tuples(_INDEX, _INDEX, _INDEX, _INDEX)
_CONTENT = st.sampled_from([None, 1.5, True, "Item", model.Cell(f="Data!H9+1")])
_OPERATION = st.one_of(
    st.builds(model.SetCells, _SHEET, st.lists(st.tuples(_INDEX, _INDEX, _CONTENT), max_size=3)),
    *(st.builds(each, _SHEET, _AXIS, _INDEX, st.integers(1, 3)) for each in (Insert, Delete)),
    st.builds(model.Reorder, _SHEET, st.just((0, 0, 2, 1)), st.permutations(range(3))),
    st.builds(SetStyle, _SHEET, _RANGE, st.just(Style(bold=True))),
    st.builds(model.Merge, _SHEET, _RANGE, st.booleans()),
    st.builds(model.SetFilter, _SHEET, st.builds(model.Filter, _RANGE)),
    st.builds(model.AddSheet, _SHEET, st.just("Other"), _INDEX),
    st.builds(model.RemoveSheet, _SHEET),
)


class XlsxTests(SynchronousTestCase):
    def test_formulas_that_differ_only_in_digits_get_their_own_intersections(self):
        names = '<definedName name="Item1">Other!$A$1</definedName>'
        names += '<definedName name="Item2">Other!$A$1:$A$9</definedName>'
        texts = ["Item1*2", "@Item2*2", "@C1:C3*2", "@C2:C4*2", "SUM(C1:C3)", "SUM(C2:C4)"]
        rows = "".join(f"<row><c><f>{each.lstrip('@')}</f></c></row>" for each in texts)
        content = workbook(rows, book=f"<definedNames>{names}</definedNames>")
        self.assertEqual([row[0].f for row in read(content).sheets[0].cells], texts)

    def assert_has(self, content, **pieces):
        parts = unpack(content)
        for part, texts in pieces.items():
            for text in texts:
                self.assertIn(text, parts[f"{part}.xml"])

    def test_a_change_of_a_cell_keeps_everything_else(self):
        before, after = unpack(FULL), unpack(apply(FULL, typed(B2=6)))
        changed = {name for name in before if before[name] != after.get(name)}
        self.assertEqual(
            changed,
            {"data.xml", "book.xml", "calcChain.xml", "[Content_Types].xml", "_rels/book.xml.rels"},
        )
        self.assertEqual(
            *(each["data.xml"].partition("</sheetData>")[2] for each in (before, after))
        )
        self.assertNotIn("calcChain", str(after))

    def test_a_deleted_text_leaves_the_file_and_fonts_within_others_stay(self):
        content = apply(FULL, typed(A2=None))
        self.assertNotIn("secret", str(unpack(content)))
        self.assert_has(content, sharedStrings=["<b/></rPr><t>T</t>"])

    def test_any_text_stays_a_text(self):
        texts = ["=1+1", " <a> & ", "a\r\nb\x01", "_x0041_", "007", "#N/A", "😀"]
        content = apply(b"", model.SetCells(1, [(0, at, each) for at, each in enumerate(texts)]))
        self.assertEqual(read(content).sheets[0].cells, [texts])

    def test_everything_follows_an_insertion(self):
        self.assert_has(
            apply(FULL, Insert(1, "rows", 2, 1), Insert(1, "rows", 2, 1)),
            data=[
                "+B5<",
                '"D2:D5"',
                '"B2:B5"',
                "B2=$B$7",
                'sqref="A5"',
                "$E$7:$E$8",
                '"A5" location="Data!B7"',
            ],
            book=["Data!$B$7", "Other!$A$9"],
            table=['ref="A1:B5"><autoFilter ref="A1:B5"'],
            comments=['"B5"'],
            vmlDrawing=["2, 5, 3, 5, 4, 5, 8, 5", "Row>4<"],
            drawing=[">8<", ">11<"],
            chart=["<c:f>Data!$B$2:$B$5"],
            pivotCacheDefinition=["A1:B5"],
        )

    def test_sparklines_page_breaks_and_controls_follow_their_cells(self):
        content = workbook(
            after='<rowBreaks count="2"><brk id="1" man="1"/><brk id="4" man="1"/></rowBreaks>'
            "<controls><control><controlPr><anchor><from><row>5</row></from><to><row>6</row></to>"
            "</anchor></controlPr></control></controls>"
            "<extLst><ext><sparklineGroups><sparklineGroup><colorSeries/><sparklines><sparkline>"
            "<f>Data!A3:C3</f><sqref>D3</sqref></sparkline></sparklines></sparklineGroup>"
            "</sparklineGroups></ext></extLst>",
            parts=[
                ("data", "ctrlProp", '<formControlPr fmlaLink="$A$6"/>'),
                (
                    "data",
                    "vmlDrawing",
                    '<v:shape id="a"><x:Anchor>1, 0, 5, 0, 2, 0, 6, 0</x:Anchor>'
                    "<x:FmlaLink>$A$6</x:FmlaLink></v:shape>",
                ),
            ],
        )
        self.assert_has(
            apply(content, Insert(1, "rows", 2, 2)),
            data=['id="1"', 'id="6"', "<from><row>7<", "<to><row>8<", "A5:C5</f><sqref>D5<"],
            ctrlProp=["$A$8"],
            vmlDrawing=["1, 0, 7, 0, 2, 0, 8, 0", "$A$8"],
        )
        self.assertIn(
            ("sparkline", (2, 3, 2, 3)), [(x.kind, x.range) for x in read(content).sheets[0].parts]
        )
        self.assertNotIn("extLst", unpack(apply(content, Delete(1, "rows", 2, 1)))["data.xml"])

    def test_a_rule_outlives_its_first_cell(self):
        self.assert_has(
            apply(FULL, Delete(1, "rows", 1, 1)), data=['"B2"><cfRule><formula>B2=$B$4']
        )

    def test_what_a_deletion_removes_is_declared_and_leaves_no_empty_list(self):
        declared = {
            (x.kind, x.range) for x in read(FULL).sheets[0].parts if "delete" in x.damaged_by
        }
        self.assertLessEqual({("link", (2, 0, 2, 0)), ("chart", (1, 1, 2, 1))}, declared)
        saved = str(unpack(apply(FULL, Delete(1, "rows", 2, 1))))
        self.assertEqual(re.findall("dataValid|hyperlink|mergeCell|<comment |v:shape", saved), [])

    def test_what_undo_cannot_bring_back_is_declared(self):
        def declared(content, operation, sheet=0):
            parts = read(content).sheets[sheet].parts
            return {(x.kind, x.range) for x in parts if operation in x.damaged_by}

        self.assertLessEqual(
            {
                ("name", (4, 1, 4, 1)),
                ("conditional_format", (4, 1, 4, 1)),
                ("rich_text", (2, 0, 2, 0)),
                ("pivot_table", (0, 0, 2, 1)),
            },
            declared(FULL, "delete"),
        )
        self.assertIn(("name", None), declared(FULL, "remove_sheet", 1))
        content = workbook(
            '<row r="2" outlineLevel="1"/>',
            '<sheetProtection/><conditionalFormatting sqref="A1 A5 A9"/>'
            '<pageSetup orientation="landscape"/>',
            parts=[("data", "unknown", "")],
        )
        self.assertIn(("conditional_format", (4, 0, 4, 0)), declared(content, "delete"))
        self.assertEqual(
            {kind for kind, _ in declared(content, "remove_sheet")},
            {"group", "protection", "conditional_format", "print_setup", "other"},
        )
        filtered = apply(b"", model.SetFilter(1, model.Filter((0, 0, 5, 2))))
        self.assertEqual(declared(filtered, "remove_sheet"), set())

    def test_sorting_moves_formulas_comments_and_links(self):
        content = apply(FULL, typed(C3="=B3*$B$5"), model.Reorder(1, (1, 0, 2, 2), [1, 0]))
        self.assertEqual(values(content)[1][:2], ["Tea", 7])
        self.assert_has(content, data=['"C2"><f>B2*$B$5', 'link ref="A2"'], comments=['"B2"'])

    def test_sorted_rows_keep_what_they_take_from_other_sheets(self):
        rows = typed(A1=2, B1="=Other!A1+A1", A2=1, B2="=Other!A2+data!A2")
        sort = model.Reorder(1, (0, 0, 1, 1), [1, 0])
        self.assertEqual(values(workbook(), typed(2, A1=20, A2=10), rows, sort), [[1, 11], [2, 22]])

    def test_the_columns_of_a_table_follow_its_headings(self):
        for operation, columns, formula in (
            (typed(B1="No. #"), ["Item", "No. #"], "SUM(Costs[No. '#])+B3"),
            (typed(B1="item"), ["Item", "item2"], "SUM(Costs[item2])+B3"),
            (Insert(1, "columns", 1, 1), ["Item", "Column1", "Price"], "SUM(Costs[Price])+C3"),
            (Delete(1, "columns", 0, 1), ["Price"], "SUM(Costs[Price])+A3"),
        ):
            book = read(apply(FULL, operation))
            cells = book.sheets[0].cells
            self.assertEqual(
                (book.tables[0].columns, cells[0], cells[4][-1].f), (columns, columns, formula)
            )

    def test_sheets(self):
        content = apply(
            FULL,
            model.RenameSheet(1, "A & B"),
            model.AddSheet(77, "other", 0),
            model.MoveSheet(1, 9),
        )
        self.assertEqual(
            [(x.id, x.name) for x in read(content).sheets],
            [(77, "other (2)"), (2, "Other"), (1, "A & B")],
        )
        self.assert_has(content, chart=["'A &amp; B'!"], pivotCacheDefinition=["A &amp; B"])
        content = apply(content, *map(model.RemoveSheet, (1, 77, 2)))
        self.assertEqual(
            read(content).names, [model.Name("Total", "#REF!"), model.Name("Own", "Other!$A$9", 2)]
        )
        self.assertNotIn("chart.xml", unpack(content))

    def test_styles_of_cells_rows_and_columns_add_up(self):
        own = {
            "format": "0.0",
            "fill": "#ffcc00",
            "top": "thin #000000",
            "align": "right",
            "size": 9,
            "font": "Arial",
        }
        column, row = (0, 1, model.MAX_ROWS - 1, 1), (1, 0, 1, model.MAX_COLUMNS - 1)
        content = apply(b"", SetStyle(1, column, Style(bold=True)), SetStyle(1, row, Style(**own)))
        book = read(apply(content, typed(A2=1)))
        self.assertEqual(
            [book.styles[x.s] for x in book.sheets[0].cells[1]],
            [Style(**own), Style(bold=True, **own)],
        )

    def test_the_layout_is_saved_in_the_order_of_the_schema(self):
        content = apply(
            workbook(after="<pageMargins/>"),
            model.Merge(1, (8, 0, 8, 1), True),
            typed(C2="a"),
            model.SetFilter(1, model.Filter((0, 0, 5, 2), [(2, ["a", ""])])),
            model.Freeze(1, 1, 2),
            model.Resize(1, "columns", 1, 2, size=100),
            model.Resize(1, "rows", 3, 1, hidden=True),
            Insert(1, "columns", 1, 1),
        )
        sheet = read(content).sheets[0]
        self.assertEqual((sheet.merges, sheet.frozen), ([(8, 0, 8, 2)], (1, 3)))
        self.assertEqual(sheet.filter, model.Filter((0, 0, 5, 3), [(3, ["a", ""])]))
        self.assertEqual(
            sheet.columns + sheet.rows, [model.Span(2, 2, 100), model.Span(3, 1, hidden=True)]
        )
        tags = (
            x.tag.partition("}")[2] for x in ElementTree.fromstring(unpack(content)["data.xml"])
        )
        self.assertEqual(
            " ".join(tags), "dimension sheetViews cols sheetData autoFilter mergeCells pageMargins"
        )

    def test_elements_with_a_prefix(self):
        sheet = f"<worksheet {MAIN}><sheetData><row><c><v>1</v></c></row></sheetData></worksheet>"
        sheet = re.sub("</?", r"\g<0>x:", sheet).replace("xmlns", "xmlns:x")
        content = apply(
            pack(unpack(workbook()) | {"data.xml": sheet}), typed(B1=2), model.Freeze(1, 1, 0)
        )
        self.assertEqual(values(content), [[1, 2]])
        self.assertEqual(
            {x.tag[0] for x in ElementTree.fromstring(unpack(content)["data.xml"]).iter()}, {"{"}
        )

    @settings(max_examples=60, derandomize=True, deadline=None, database=None)
    @given(st.lists(_OPERATION, min_size=2, max_size=6))
    def test_it_does_not_matter_when_the_file_is_saved(self, operations):
        content = FULL
        for each in operations:
            content = apply(content, each)
        nothing = typed()  # Reading our own file without a change calculates nothing.
        self.assertEqual(read(content, nothing), read(FULL, *operations, nothing))
