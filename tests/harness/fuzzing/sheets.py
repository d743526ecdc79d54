"""The targets for spreadsheets. A file that opens must take a change, and have it when it opens again."""

from contextlib import suppress
from xml.parsers.expat import ExpatError, ParserCreate

import msgspec

from penncloud.services.sheets import engine
from penncloud.services.sheets.model import (
    MAX_CELLS,
    Cell,
    CopySheet,
    Delete,
    Insert,
    SetComment,
    Sheet,
    Workbook,
)
from penncloud.services.sheets.protocol import Refused
from penncloud.services.sheets.xlsx.book import Book
from tests.harness.fuzzing.time_limits import LIMIT
from tests.services.sheets.workbooks import LINKS, apply, read, typed, values, workbook

CSV_FILES = [b'sep=;\r\na;"b\n""c"""\r\n\xe4;1,5', "a\tb\n1\t2\n".encode("utf-16"), b"a,b\r1,2\r"]
# The rows, and after "|" what follows them.
WORKSHEETS = [
    b'<row r="1" ht="20"><c r="A1" s="0"><v>1.5</v></c><c t="inlineStr"><is><t>_x000A_</t></is></c></row>'
    b'|<autoFilter ref="A1:B2"/><mergeCells><mergeCell ref="C3:D4"/></mergeCells>',
    b'<row><c><f t="shared" si="0" ref="A1:B1">Other!$A2+1</f></c><c t="b"><f t="shared" si="0"/><v>1</v>'
    b"</c></row>",
    b"<row><c><v>1</v></c></row><row><c><v>2</v></c></row><row><c><f>SUM(A1:A2)</f></c></row>",
]
# Each has the kind of its part before "|". Without one, it follows the cells of the sheet.
PARTS = [
    b'|<conditionalFormatting sqref="A1:B3"><cfRule type="cellIs" operator="equal" dxfId="0" priority="1">'
    b'<formula>$A1</formula></cfRule><cfRule type="colorScale"><colorScale><cfvo type="min"/>'
    b'<cfvo type="num" val="5"/><color theme="1" tint="0.5"/><color rgb="FF00FF00"/></colorScale></cfRule>'
    b"</conditionalFormatting>",
    b'|<dataValidations><dataValidation type="list" sqref="A2 B:B"><formula1>Other!A1:A2</formula1>'
    b'</dataValidation></dataValidations><pageSetup scale="50"/><rowBreaks><brk id="2" man="1"/></rowBreaks>',
    b"drawing|<twoCellAnchor><from><col>1</col><row>1</row><rowOff>9</rowOff></from><to><col>3</col>"
    b'<row>4</row></to><cNvPr id="2"/><chart r:id="chart"/></twoCellAnchor>',
    b'chart|<chart><plotArea><lineChart><ser><tx><v>a</v></tx><dPt><idx val="1"/><spPr><solidFill>'
    b'<srgbClr val="FF0000"><tint val="500"/></srgbClr></solidFill></spPr></dPt><cat><strLit><pt idx="1">'
    b"<v>_x000A_</v></pt></strLit></cat><val><numRef><f>Data!$A$1:$A$3</f></numRef></val></ser>"
    b'<axId val="1"/></lineChart><valAx><axId val="1"/><scaling><max val="1E3"/></scaling></valAx>'
    b"</plotArea></chart>",
    b'comments|<authors><author>a</author></authors><commentList><comment ref="B2" authorId="0"><text>'
    b"<t>b</t></text></comment></commentList>",
    b'threadedComment|<threadedComment ref="A3" personId="a"><text>b</text></threadedComment>',
    b'vmlDrawing|<o:idmap data="1"/><v:shape id="_x0000_s1025"><x:ClientData ObjectType="Note"><x:Anchor>'
    b"2, 0, 1, 0, 4, 0, 5, 0</x:Anchor><x:Row>1</x:Row><x:Column>1</x:Column></x:ClientData></v:shape>",
    b'table|<autoFilter ref="A1:B3"><filterColumn colId="1"/></autoFilter><tableColumns><tableColumn id="1" '
    b'name="a"/><tableColumn id="2" name="b"><calculatedColumnFormula>T[[#This Row],[a]]'
    b"</calculatedColumnFormula></tableColumn></tableColumns>",
]
# A string, and after the first line break a regular expression or an XPath for it.
PATTERNS = [
    b"ab 12.5\n(?i)^(?<word>[[:alpha:]]+?)\\s(?=\\d{1,3})(\\d++|\\1)\\Q.\\E",
    b'<a k="1"><b>x&amp;</b><b><![CDATA[2]]></b></a>\n//b[contains(.,"x") or position()=last()]|//@k',
]
# The definition of a pivot table, and after "|" that of its cache.
PIVOTS = [
    b'<location ref="A1:C4" firstDataRow="1" firstDataCol="1"/><pivotFields><pivotField axis="axisRow">'
    b'<items><item x="0" n="b"/><item t="default"/></items></pivotField><pivotField/></pivotFields>'
    b'<rowFields><field x="0"/></rowFields><rowItems><i><x/></i><i t="grand" r="0"><x v="0"/></i></rowItems>'
    b'<colFields><field x="-2"/></colFields><pageFields><pageField fld="1" item="0"/></pageFields>'
    b'<dataFields><dataField name="Sum" fld="1"/></dataFields>'
    b'|<cacheFields><cacheField name="a"><sharedItems><s v="b"/><d v="2026-01-09T00:00:00"/></sharedItems>'
    b'</cacheField><cacheField name="c"><fieldGroup><rangePr groupBy="months"/></fieldGroup></cacheField>'
    b"</cacheFields>"
]
_USUAL_PARTS = dict(each.decode().split("|") for each in PARTS)
_CHANGES = [
    Insert(1, "rows", 1, 2),
    Delete(1, "columns", 0, 1),
    SetComment(1, 50, 9, "new"),
    CopySheet(3, "Copy", 2, 1),
]


def csv_sheet(given):
    LIMIT.leave_reactor()
    with suppress(Refused, UnicodeDecodeError):  # `sheets.child` reports a damaged file.
        assert values(apply(given, typed(A1="new"), kind="csv"), kind="csv")[0][0] == "new"


def xlsx_sheet(given):
    """The input is the XML in a file, whose checksums no mutation would pass."""
    LIMIT.leave_reactor()
    rows, _, after = given.decode(errors="replace").partition("|")
    try:
        file = Book(workbook(rows, after), MAX_CELLS)
        file.workbook()
    except MemoryError:
        raise
    except Exception:  # `sheets.child` reports a damaged file.
        if given in WORKSHEETS:
            raise
        return
    with suppress(Refused):
        file.outline()
        file.apply([typed(A1="new")])
        assert Book(file.save(), 2 * MAX_CELLS).values(1, range(1), range(1)) == [["new"]]


def _workbook_with(kind, content):
    """Return a file with all usual parts, of which one has this content."""
    contents = _USUAL_PARTS | {kind: content}
    parts = []
    for name in filter(None, _USUAL_PARTS):
        source = "drawing" if name == "chart" else "data"
        attributes = 'id="1" name="T" displayName="T" ref="A1:B3"' if name == "table" else ""
        xml = f'<{name} xmlns:r="{LINKS}" {attributes}>{contents[name]}</{name}>'
        parts.append((source, name, xml))
    return workbook(after=contents[""], parts=parts)


def _is_well_formed(content):
    try:
        ParserCreate().Parse(f"<part>{content}</part>", True)
    except ExpatError:
        return False
    return True


def xlsx_part(given):
    """No chart, comment, rule or table in well-formed XML keeps a file from opening or changing."""
    LIMIT.leave_reactor()
    kind, _, content = given.decode(errors="replace").partition("|")
    if kind not in _USUAL_PARTS or not _is_well_formed(content):
        return
    with suppress(Refused):
        file = Book(_workbook_with(kind, content), MAX_CELLS)
        msgspec.json.encode(file.workbook())
        file.apply(_CHANGES)
        copy = Book(file.save(), MAX_CELLS).workbook().sheets[2]
        assert "new" in [each.text for each in copy.comments]


def pivot_table(given):
    """No pivot table in well-formed XML keeps a file from opening, or a formula from being calculated."""
    LIMIT.leave_reactor()
    table, _, cache = given.decode(errors="replace").partition("|")
    if not (_is_well_formed(table) and _is_well_formed(cache)):
        return
    parts = [
        ("data", "pivotTable", f"<part>{table}</part>"),
        ("pivotTable", "pivotCacheDefinition", f"<part>{cache}</part>"),
    ]
    formulas = typed(2, A1='=GETPIVOTDATA("Sum",Data!A1,"a","b")', A2="=2*3")
    with suppress(Refused):
        *_, last = engine.calculate(read(workbook(parts=parts), formulas), "none")
        assert last.results == [[6]]


def formula_pattern(given):
    """No regular expression, XML or XPath keeps another formula from being calculated."""
    LIMIT.leave_reactor()
    text, _, pattern = given.decode(errors="replace").partition("\n")
    formulas = ("REGEXREPLACE(A1,B1,A1)", "COUNTA(FILTERXML(A1,B1))", "2*3")
    sheet = Sheet(1, "Data", [[text, pattern, *(Cell(f=each) for each in formulas)]])
    *_, last = engine.calculate(Workbook("xlsx", [sheet], []), "none")
    assert last.results == [[6]]
