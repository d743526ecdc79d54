"""The targets for files and texts that are shown as HTML."""

import re
from contextlib import suppress
from io import BytesIO
from xml.etree.ElementTree import ParseError
from zipfile import ZipFile

from penncloud.services.files.documents.relative_paths import parse_path
from penncloud.services.formats import links
from penncloud.services.previews import office_html, texts
from penncloud.services.previews.office_numbers import format_number
from penncloud.services.sheets import model, references
from penncloud.services.sheets.xlsx import formulas
from tests.harness.fuzzing.time_limits import LIMIT

OFFICE_BODIES = [
    b'<p><pPr><pStyle val="Heading1"/></pPr><r><t>&lt;img a</t><tab/></r></p>'
    b'<tbl><tr><tc><tcPr><gridSpan val="2"/></tcPr><p><t>1</t></p></tc></tr></tbl>',
    b'<col min="2" max="3" hidden="1"/><row r="2"><c r="A2"><v>1.5</v></c><c r="D2" t="str">'
    b"<v>_x003C_img </v></c><c><f>A2</f></c></row>",
    b'<page><h outline-level="2">a</h><list-item><p>b<s/><note><p>c</p></note></p></list-item></page>',
    b'<table name="&quot;"><table-column number-columns-repeated="2" visibility="collapse"/><table-row '
    b'number-rows-repeated="2"><table-cell number-columns-repeated="3"><p>a</p></table-cell>'
    b"</table-row></table>",
]
FORMATTED_NUMBERS = [
    b'-1234.5|[$EUR-407] #,##0.0#"x"_);[Red]\\-0',
    b"45000.5|yyyy-mm-dd h:mm",
    b"1e3|[h]:mm",
    b".5|0.00%",
]
FORMULAS = [b"SUM('a b'!$A1:B2,2:3,T[[#All],[c]])&\"d\"", b"LET(x,@A:A,x%+B1#*{1,2;3,#N/A})"]
MARKDOWN = [
    b"# a\n\n- [x] **b** ~~c~~ `d` ![e](../f%20g.png#h) [i][j]\n\n[j]: //k.test\n\nl|m\n-|-:\nn|o\n",
    b"> ```py\n> a\n> ```\n<details><a href='javascript:b'>c</a> www.d.test/(e), f@g.test http://[::1]:8/",
]

_UNSAFE = re.compile(rb'<script|<\w+(?: [\w-]+="[^"]*")* (?:on\w+=|href="javascript:)')
_OFFICE_TAG = re.compile(
    rb'</?(?:div|p|h[2-6]|bdi|span|t(?:able|head|body|[rhd]))(?: (?!on)[\w-]+="[^"<]*")*>'
)


def _relationship(kind, target):
    return f'<Relationship Id="1" Type="/{kind}" Target="{target}"/>'


def _packages(body):
    """Yield the parts of each kind of office file with this body."""
    for kind in b"text", b"presentation", b"spreadsheet":
        yield {"content.xml": b"<%b>%b</%b>" % (kind, body, kind)}
    root = {"_rels/.rels": _relationship("officeDocument", "main")}
    yield root | {"main": b"<document>%b</document>" % body}
    for kind, item, part in ("workbook", "sheet", "worksheet"), ("presentation", "sldId", "slide"):
        yield root | {
            "main": f'<{kind} xmlns:r="urn:/relationships"><{item} r:id="1"/></{kind}>',
            "_rels/main.rels": _relationship(part, "part"),
            "part": b"<sld>%b</sld>" % body,
        }


def office_files(body):
    for parts in _packages(body):
        packed = BytesIO()
        with ZipFile(packed, "w") as archive:
            for name, content in parts.items():
                archive.writestr(name, content)
        yield packed.getvalue()


def office_file(given):
    """The input is the XML in the files, whose checksums no mutation would pass."""
    LIMIT.leave_reactor()
    for content in office_files(given):
        # For these, `render_child` reports a damaged file.
        with suppress(ParseError, ValueError, LookupError, OverflowError, RecursionError):
            assert b"<" not in _OFFICE_TAG.sub(b"", office_html.render(content))


def formatted_number(given):
    # XML cannot contain NUL.
    value, _, code = given.decode(errors="replace").replace("\0", "").partition("|")
    # As in Excel, an empty section and optional digits can show nothing.
    assert format_number(value, code) or not value or re.search("[;#?]", code)


def typed_formula(given):
    text = given.decode(errors="replace")[: model.MAX_FORMULA_LENGTH]
    references.shift_formula(text, model.Delete(1, "rows", 1, 1), "a b", is_local=True)
    assert references.rename_sheet(text, "\ud800", "other") == text
    if formulas.is_well_formed(tokens := formulas.tokenize(text)):
        formulas.as_typed(formulas.tokenize(formulas.as_stored(tokens, "T", is_array=True)))


def markdown_file(given):
    LIMIT.leave_reactor()
    content = given.decode(errors="replace").replace("\0", "").encode()
    assert not _UNSAFE.search(texts.render("/files/a/b.md", content))


def linked_text(given):
    text = given.decode(errors="replace")
    for link in links.find_links(text):
        assert text.startswith(link.text, link.start)
        assert links.is_harmless(link.url)
    assert not _UNSAFE.search(links.linked_html(text).encode())
    assert links.is_harmless(links.link_target(text) or "https://a.test")
    assert ".." not in re.sub(r"\A(\.\.(/|\Z))*", "", parse_path(text)).split("/")


def regional_number(given):
    value, _, code = given.decode(errors="replace").replace("\0", "").partition("|")
    region = ("de-CH", "fr-FR", "zh-CN", "ar-EG")[len(given) % 4]
    format_number(value, code, region, is_from_1904=len(given) % 3 == 0).encode()
