"""The targets for spreadsheets. A file that opens must take a change, and have it when it opens again."""

from contextlib import suppress

from penncloud.services.sheets.model import MAX_CELLS
from penncloud.services.sheets.protocol import Refused
from penncloud.services.sheets.xlsx.book import Book
from tests.harness.fuzzing.time_limits import LIMIT
from tests.services.sheets.workbooks import apply, typed, values, workbook

CSV_FILES = [b'sep=;\r\na;"b\n""c"""\r\n\xe4;1,5', "a\tb\n1\t2\n".encode("utf-16"), b"a,b\r1,2\r"]
# The rows, and after "|" what follows them.
WORKSHEETS = [
    b'<row r="1" ht="20"><c r="A1" s="0"><v>1.5</v></c><c t="inlineStr"><is><t>_x000A_</t></is></c></row>'
    b'|<autoFilter ref="A1:B2"/><mergeCells><mergeCell ref="C3:D4"/></mergeCells>',
    b'<row><c><f t="shared" si="0" ref="A1:B1">Other!$A2+1</f></c><c t="b"><f t="shared" si="0"/><v>1</v>'
    b"</c></row>",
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
        file.apply([typed(A1="new")])
        assert Book(file.save(), 2 * MAX_CELLS).values(1, range(1), range(1)) == [["new"]]
