"""Makes and changes workbooks in the process of a test."""

from functools import cache
from io import BytesIO
from pathlib import Path
from zipfile import ZIP_DEFLATED, ZipFile

import msgspec

from penncloud.services.previews import javascript
from penncloud.services.sheets import child
from penncloud.services.sheets.model import Cell, SetCells, Workbook
from penncloud.services.sheets.protocol import Request
from penncloud.services.sheets.references import parse_range
from tests import IS_TEST_RUN

MAIN = 'xmlns="http://schemas.openxmlformats.org/spreadsheetml/2006/main"'
LINKS = "http://schemas.openxmlformats.org/officeDocument/2006/relationships"
LEDGER = Path(__file__).with_name("ledger.xlsx").read_bytes()  # see test_objects.py

if IS_TEST_RUN:
    # Compiling the formula engine takes far longer than most calculations. A page keeps its engine, too.
    javascript.load = cache(javascript.load)


class LocalRenderer:
    """Lets `Spreadsheets` work without processes."""

    async def render(self, client, kind, path, content):
        return child.answer(b"".join([each async for each in content]), lambda _: None)

    def lack_for_conversion(self, component):
        return "libreoffice"


def _perform(action, content, operations, kind):
    return child.perform(
        Request(action, kind, msgspec.Raw(msgspec.json.encode(operations))), content
    ).data


def apply(content, *operations, kind="xlsx"):
    return _perform("apply", content, operations, kind)


def read(content, *operations, kind="xlsx"):
    return msgspec.json.decode(_perform("read", content, operations, kind), type=Workbook)


def values(content, *operations, kind="xlsx"):
    return msgspec.json.decode(_perform("values", content, operations, kind))


def typed(sheet=1, **cells):
    """Return the operation for cells such as `A1=2, B1="=A1*2"`."""
    return SetCells(
        sheet,
        [
            (*parse_range(name)[:2], Cell(f=x[1:]) if str(x).startswith("=") else x)
            for name, x in cells.items()
        ],
    )


def unpack(content):
    archive = ZipFile(BytesIO(content))
    return {
        name: archive.read(name).decode(errors="surrogateescape") for name in archive.namelist()
    }


def pack(parts):
    result = BytesIO()
    with ZipFile(result, "w", ZIP_DEFLATED) as archive:
        for name, text in parts.items():
            archive.writestr(name, text)
    return result.getvalue()


def workbook(rows="", after="", book="", parts=()):
    """Return a file with the sheets Data and Other, whose parts are data.xml and other.xml.

    rows, after: the XML in and after Data's cells. book: that after the list of sheets.
    parts: the stem of its source, the kind and the content of each further part, which is KIND.xml.
    """
    sheet = f'<worksheet {MAIN} xmlns:r="{LINKS}"><sheetData>%s</sheetData>%s</worksheet>'
    files = {
        "[Content_Types].xml": "<Types/>",
        "book.xml": f'<workbook {MAIN} xmlns:r="{LINKS}"><sheets><sheet name="Data" sheetId="1" r:id="data"/>'
        f'<sheet name="Other" sheetId="2" r:id="other"/></sheets>{book}</workbook>',
        "data.xml": sheet % (rows, after),
        "other.xml": sheet % ("", ""),
    }
    links = {
        "": {"book": "officeDocument"},
        "book.xml": {"data": "worksheet", "other": "worksheet"},
    }
    for source, kind, content in parts:
        files[f"{kind}.xml"] = content
        links.setdefault(f"{source}.xml", {})[kind] = kind
    for source, targets in links.items():
        items = (
            f'<Relationship Id="{x}" Type="{LINKS}/{kind}" Target="{x}.xml"/>'
            for x, kind in targets.items()
        )
        files[f"_rels/{source}.rels"] = f"<Relationships>{''.join(items)}</Relationships>"
    return pack(files)


def uncertain(content, *operations):
    request = Request("values", "xlsx", msgspec.Raw(msgspec.json.encode(operations)))
    return child.perform(request, content).uncertain
