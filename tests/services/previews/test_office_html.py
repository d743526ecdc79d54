"""The text of office files as HTML."""

import re
from xml.parsers.expat import ExpatError

from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.i18n import Locale, speaking
from penncloud.services.previews.office_html import render
from tests.services.previews.office_files import (
    changed,
    open_document,
    packed,
    sample,
    sheet,
    texts,
)
from tests.services.sheets.workbooks import workbook

SHEET = "xl/worksheets/sheet1.xml"


class TextTests(SynchronousTestCase):
    def test_documents_have_headings_paragraphs_tables_and_footnotes(self):
        for name in ("report.docx", "report.odt"):
            html = render(sample(name)).decode()
            self.assertRegex(html, "Freezer report</h2>.*Привет office</p>.*left</td>.*right</td>")
            self.assertIn("Footnoted", html)

    def test_slides_and_sheets_are_the_same_in_both_formats(self):
        for name in ("talk.pptx", "talk.odp"):
            self.assertEqual(texts(sample(name)), "Slide 1|Welcome\nZürich|Slide 2|Questions")
        for name in ("budget.xlsx", "budget.ods"):
            self.assertEqual(
                texts(sample(name)), "One|A|B|C|1|Pipettes|4711|Zürich|Two|A|1|東京大学"
            )

    def test_what_the_author_has_hidden_is_left_out(self):
        for word, name, *change in (
            ("Pipettes", "budget.xlsx", "xl/workbook.xml", '"visible"', '"hidden"'),
            (
                "4711",
                "budget.xlsx",
                SHEET,
                "<sheetData>",
                '<col min="2" max="2" hidden="1"/><sheetData>',
            ),
            ("Pipettes", "budget.ods", "content.xml", 'display="true"', 'display="false"'),
            ("Welcome", "talk.pptx", "ppt/slides/slide1.xml", "<p:sld ", '<p:sld show="0" '),
        ):
            self.assertNotIn(word, texts(changed(name, *change)))

    def test_markup_stays_text(self):
        markup = "&quot;&gt;&lt;img&gt;"
        for kind, body in (
            ("spreadsheet", sheet(markup, [markup])),
            ("text", f"<text:p>{markup}</text:p>"),
        ):
            html = render(open_document(kind, body)).decode()
            self.assertIn(markup, html)
            self.assertNotIn("<img", html)

    def test_entities_are_refused_but_a_document_type_is_not(self):
        def document(doctype, text, encoding):
            xml = f"{doctype}<document-content><body><text><p>{text}</p></text></body></document-content>"
            return packed({"content.xml": xml.encode(encoding)})

        for encoding in ("utf-8", "utf-16"):
            harmless = document('<!DOCTYPE a PUBLIC "b" "office.dtd">', "word", encoding)
            self.assertEqual(texts(harmless), "word")
            for padding in ("", f"<!-- {'x' * 100_000} -->"):
                doctype = f'{padding}<!DOCTYPE a [<!ENTITY b "word">]>'
                self.assertRaises(ExpatError, render, document(doctype, "&b;", encoding))

    def test_cells_keep_their_places(self):
        row = '<row r="9"><c r="AB9" t="inlineStr"><is><t>far</t></is></c><c><f>B1*2</f></c></row>'
        content = changed("budget.xlsx", SHEET, "</sheetData>", f"{row}</sheetData>")
        self.assertIn("C|AB|AC|1|Pipettes|4711|Zürich|9|far|=B1*2", texts(content))

    def test_results_that_may_be_outdated_are_marked(self):
        row = (
            '<row><c><f>1+1</f><v>2</v></c><c><f t="array" ref="B1:C1" ca="1">OWN()</f><v>3</v></c>'
            "<c><v>4</v></c><c><v>5</v></c></row>"
        )
        for settings, marked in (
            ('calcId="191029"', []),
            ('calcId="7" fullCalcOnLoad="1"', ["3", "4"]),
            ('calcId="124519" fullCalcOnLoad="1"', ["2", "3", "4"]),
        ):
            html = render(workbook(row, book=f"<calcPr {settings}/>")).decode()
            self.assertEqual(re.findall(r"(\d)<sup>", html), marked, settings)
            self.assertEqual("may be outdated" in html, bool(marked))

    def test_open_document_values_follow_the_reader_unless_their_style_names_a_language(self):
        number = '<number decimal-places="1" grouping="true"/>'
        date = "<month/><text>/</text><day/><text>/</text><year/>"
        head = (
            f'<number-style name="a">{number}</number-style><number-style name="b"><text>(</text>{number}'
            '<text>)</text><map condition="value()&gt;=0" apply-style-name="a"/></number-style>'
            f'<date-style name="c" automatic-order="true">{date}</date-style>'
            f'<date-style name="d" language="en">{date}</date-style>'
        ) + "".join(f'<style name="{each}" data-style-name="{each}"/>' for each in "bcd")
        cells = "".join(
            f"<table-cell {each}><p>saved</p></table-cell>"
            for each in (
                'value-type="float" value="-1250"',
                'value-type="float" value="0.5"',
                'value-type="date" date-value="2030-06-03" style-name="c"',
                'value-type="date" date-value="2030-06-03" style-name="d"',
            )
        )
        body = f'<table><table-column default-cell-style-name="b"/><table-row>{cells}</table-row></table>'
        content = open_document(
            "spreadsheet", body, head=f"<automatic-styles>{head}</automatic-styles>"
        )
        with speaking(Locale("en", "de")):
            self.assertIn("|(1.250,0)|0,5|03.06.2030|saved", texts(content))

    def test_open_document_numbers_have_a_point_only_before_decimals(self):
        head = (
            '<automatic-styles><number-style name="a"><number decimal-places="2" min-decimal-places="0"/>'
            '</number-style><style name="a" data-style-name="a"/></automatic-styles>'
        )
        cells = "".join(
            f'<table-cell value-type="float" value="{each}" style-name="a"/>' for each in (7, 7.5)
        )
        body = f"<table><table-row>{cells}</table-row></table>"
        self.assertIn("|7|7.5", texts(open_document("spreadsheet", body, head=head)))

    def test_open_document_styles_with_four_sections(self):
        number = '<number decimal-places="1"/>'
        conditions = (("&gt;0", "a"), ("&lt;0", "b"), ("=0", "a"))
        maps = "".join(
            f'<map condition="value(){x}" apply-style-name="{y}"/>' for x, y in conditions
        )
        head = (
            f'<automatic-styles><number-style name="a">{number}</number-style><number-style name="b">'
            f'<text>-</text>{number}</number-style><text-style name="c"><text-content/>{maps}'
            '</text-style><style name="c" data-style-name="c"/></automatic-styles>'
        )
        cell = '<table-cell value-type="float" value="-7" style-name="c"/>'
        body = f"<table><table-row>{cell}</table-row></table>"
        self.assertIn("|-7.0", texts(open_document("spreadsheet", body, head=head)))

    def test_a_long_sheet_is_cut_and_the_next_one_is_shown(self):
        shown = texts(open_document("spreadsheet", sheet("Long", "x", 10**9) + sheet("Next", "y")))
        self.assertIn("The rows after row 2,000 are not shown.", shown)
        self.assertEqual(shown[-17:], "2000|x|Next|A|1|y")

    def test_long_damaged_and_empty_documents_say_so(self):
        paragraph = f"<text:p>{'word ' * 20_000}</text:p>"
        for body, problem in (
            (paragraph * 40, "too long to be shown in full.|word"),
            (paragraph + "<<", "Only its beginning can be read.|word"),
            ("", "This file has no text."),
        ):
            self.assertIn(problem, texts(open_document("text", body))[:100])
