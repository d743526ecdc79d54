"""The editor of Word files, after docs/using/word.md."""

from hashlib import sha256
from io import BytesIO
from zipfile import ZipFile, ZipInfo

from tests.rights.rows.files import OWN, SHARED, TEAM
from tests.rights.table import EDIT, LINK, NOBODY, READ, VISIT, Section, changes, does, hears, sees
from tests.services.word.documents import comment, paragraph, parts_of

_URL = "/file/document/$word_id/word"
_TAB = f"tab={'t' * 16}"
_SAVE = f"{_TAB}&session={'s' * 16}&base=$word_digest"


def _package(text, remark):
    """Return a Word file in which a text can be seen, because it is not compressed."""
    body = paragraph(text, '<w:r><w:commentReference w:id="1"/></w:r>')
    result = BytesIO()
    with ZipFile(result, "w") as archive:
        for name, content in parts_of(body, comments=comment(1, remark)).items():
            archive.writestr(ZipInfo(name), content)
    return result.getvalue()


def add_file(world, thing):
    old, new = _package(thing.secret, thing.secret), _package("new", thing.secret)
    world.define(thing, word_old=old.decode("latin-1"), word_new=new.decode("latin-1"))
    world.make(thing, "PUT /dav/$path/together.docx $word_old")
    page = world.make(thing, "GET /files/$path/together.docx?open=1", {"accept": "text/html"})
    world.define(thing, word_id=page.find('data-document="(.+?)"'))
    world.define(thing, word_digest=sha256(old).hexdigest())


def build(world):
    for thing in (OWN, SHARED, TEAM):
        add_file(world, thing)
    request = 'POST /api/v1/links {"path": "/$path/together.docx", "can_edit": true, "can_edit_docx": true}'
    world.define(OWN, my_link_to_word="0" * 32)
    for role in sorted(OWN.rights[VISIT]):
        link = world.send(OWN.holder if role == LINK else role, request, OWN)
        world.define(OWN, role, my_link_to_word=link.json["id"])


def _reads(query, may):
    return [
        does(f"GET {_URL}?{_TAB}{query}", may),
        sees(f"GET {_URL}/(inspection|content)?{_TAB}{query}", may),
    ]


def _edits(query, may):
    return [
        changes(f'POST {_URL}/lock?{_TAB}{query} {{"action": "(hold|ask)"}}', may),
        does(f'POST {_URL}/lock?{_TAB}{query} {{"action": "unlock"}}', may),
        changes(f"POST {_URL}/content?{_SAVE}{query} $word_new", may),
    ]


USERS = [
    *_reads("", READ),
    *_edits("", EDIT),
    hears("word:$word_id", READ, "PUT /dav/$path/together.docx $fresh"),
]
LINKS = [
    *_reads("&link=($my_link|$my_link_to_word)", VISIT),
    *_reads("&link=($my_link_in|$my_link_to_edit|$link)", NOBODY),
    *_edits("&link=$my_link_to_word", VISIT),
    *_edits("&link=$my_link", NOBODY),
]

SECTIONS = [Section("word", (SHARED, TEAM), "files", USERS), Section("word", [OWN], "files", LINKS)]
