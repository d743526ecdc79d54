"""Filling in PDF files, after docs/using/pdf.md."""

from tests.rights.rows.files import OWN, SHARED, TEAM
from tests.rights.table import EDIT, LINK, NOBODY, VISIT, Section, changes

_SAVE = f"POST /file/pdf?id=$pdf_id&base=$pdf_etag&upload={'u' * 16}"


def build(world):
    for thing in (OWN, SHARED, TEAM):
        world.make(thing, "PUT /dav/$path/form.pdf text")
        page = world.make(thing, "GET /files/$path/form.pdf?edit=1", {"accept": "text/html"})
        etag = world.make(thing, "PROPFIND /dav/$path/form.pdf").find(r"getetag>\W*(?:quot;)?(\w+)")
        world.define(thing, pdf_id=page.find(r"/file/pdf\?id=(.+?)&"), pdf_etag=etag)
    request = (
        'POST /api/v1/links {"path": "/$path/form.pdf", "can_edit": true, "can_edit_pdf": true}'
    )
    world.define(OWN, my_link_to_pdf="0" * 32)
    for role in sorted(OWN.rights[VISIT]):
        link = world.send(OWN.holder if role == LINK else role, request, OWN)
        world.define(OWN, role, my_link_to_pdf=link.json["id"])


LINKS = [
    changes(f"{_SAVE}&link=$my_link_to_pdf filled", VISIT),
    changes(f"{_SAVE}&link=($my_link|$my_link_in|$my_link_to_edit) filled", NOBODY),
]

SECTIONS = [
    Section("pdf", (SHARED, TEAM), "files", [changes(f"{_SAVE} filled", EDIT)]),
    Section("pdf", [OWN], "files", LINKS),
]
