"""The targets for Word files. The child reports every error as damage, so this calls its modules."""

from contextlib import suppress
from xml.etree.ElementTree import ParseError
from xml.parsers.expat import ExpatError

import msgspec

from penncloud.services.word.comparison import compare
from penncloud.services.word.contents import Contents
from penncloud.services.word.inspection import inspect
from penncloud.services.word.leftovers import without_leftovers
from penncloud.services.word.package import Package
from penncloud.services.word.protocol import Refused, Response
from tests.harness.fuzzing.time_limits import LIMIT
from tests.services.word.documents import ITEMS, comment, document, paragraph

_BODY = paragraph('<w:commentRangeStart w:id="1"/>', "One two", *ITEMS.values())
# Each has the kind of its part before "|". Without one, it is the body.
PARTS = [
    *(f"|{paragraph('One ', each, 'two')}".encode() for each in ITEMS.values()),
    f"|{_BODY}".encode(),
    b"comments|" + comment(1, "Why?", 'w:author="Ann" w:date="2026-07-01T09:30:00Z"').encode(),
    b'commentsExtended|<x:commentEx x:paraId="P1" x:paraIdParent="P1" x:done="1"/>',
    b'settings|<w:trackRevisions w:val="on"/><w:documentProtection w:edit="forms" w:enforcement="1"/>',
]
_KINDS = ("comments", "commentsExtended", "settings")


def _document_with(given):
    kind, _, xml = given.decode(errors="replace").partition("|")
    return document(_BODY, **{kind: xml}) if kind in _KINDS else document(xml)


def docx_part(given):
    """A file that opens has a valid response, loses nothing against itself, and can be compared."""
    LIMIT.leave_reactor()
    content = _document_with(given)
    with suppress(Refused, ParseError, ExpatError):
        response = inspect(Package(content))
        contents, usual = Contents(Package(content)), Contents(Package(document(_BODY)))
        if compare(contents, contents):
            raise AssertionError("an unchanged file has lost something")
        response.losses = compare(contents, usual) | compare(usual, contents)
        msgspec.json.decode(msgspec.json.encode(response), type=Response)


def docx_leftovers(given):
    """Removing the leftovers of a file that opens takes parts and comments, but nothing from its text."""
    LIMIT.leave_reactor()
    content = _document_with(given)
    try:
        inspect(Package(content))
        contents = Contents(Package(content))
    except Refused, ParseError, ExpatError:
        return
    with suppress(Refused):
        cleaned = without_leftovers(Package(content)) or content
        assert set(compare(contents, Contents(Package(cleaned)))) <= {"part", "comment"}
