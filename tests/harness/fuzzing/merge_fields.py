"""The targets for mail merges: their tables, and their fields in HTML and in Word files."""

from contextlib import suppress
from io import BytesIO
from xml.etree.ElementTree import fromstring
from zipfile import ZipFile

from penncloud.services.formats.csv_tables import NotATable
from penncloud.services.formats.merge_fields import BrokenField, field_key, fill_html
from penncloud.services.formats.tables.sources import TableFile
from penncloud.services.mail.merge.records import BadMerge
from penncloud.services.mail.merge.tables import MergeTable
from penncloud.services.mail.message import html
from tests.harness.fuzzing.time_limits import LIMIT
from tests.services.word.documents import ITEMS, document, paragraph
from tests.services.word.letters import letters

HTML = [
    b'<p>Dear {{<b>Na</b>me}} &amp; <a href="https://x.test/?a={{ID}}" title="{{a}}>">x</a></p>'
]
BODIES = [paragraph("{{Na", each, "me}}").encode() for each in ITEMS.values()]


def fields_in_html(given):
    """A value never becomes an element."""
    LIMIT.leave_reactor()
    source, _ = html.clean([given.decode(errors="replace")])
    with suppress(BrokenField):
        if fill_html(source, lambda _: '"><script>').count("<script") > source.count("<script"):
            raise AssertionError("a value has become markup")


def fields_in_docx(given):
    """Letters are refused, or are well-formed XML."""
    LIMIT.leave_reactor()
    _, file = letters(document(given.decode(errors="replace")))
    if file:
        fromstring(ZipFile(BytesIO(file)).read("word/document.xml"))


def merge_table(given):
    """Each heading names its own column."""
    LIMIT.leave_reactor()
    with suppress(BadMerge, NotATable):
        table = MergeTable.read(TableFile(given))
        assert len(set(map(field_key, table.headings))) == len(table.headings)
