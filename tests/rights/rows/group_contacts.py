"""The address book of a group, after docs/using/contacts.md."""

from tests.rights.rows.contacts import API, CARD, DATA, PAGE, QUERY
from tests.rights.rows.dav import patch, sync, to
from tests.rights.table import (
    EDIT,
    EDITORS,
    MANAGE,
    MANAGER,
    MANAGERS,
    MEMBERS,
    READ,
    Section,
    Thing,
    changes,
    finds,
    sees,
)

BOOK = Thing("team_contacts", MANAGER, {READ: MEMBERS, EDIT: EDITORS, MANAGE: MANAGERS})
DAV = "/addressbooks/$me/$key"


def build(world):
    world.define(BOOK, key="lab~default")
    world.servers.wait(world.servers.cloud.groups.update("lab", has_address_book=True))
    fields = '{"full_name": "$word $secret", "emails": [{"value": "donor@example.org"}]}'
    world.define(BOOK, card=world.make(BOOK, f"POST {API}/contacts {fields}").json["name"])


ROWS = [
    sees("GET (/contacts|/api/v1/contacts)(|?book=$key)", READ),
    sees("GET /offline/items/contacts?key=$key", READ),
    sees("GET /mail/recipients?q=$word", READ),
    sees(f"GET ({PAGE}/cards/$card|{PAGE}/cards/$card/download|{API}/contacts/$card)", READ),
    sees(f"GET ({PAGE}|{API})/export", READ),
    sees(f"GET {PAGE}/cards/$card/edit", EDIT),
    finds("contact"),
    changes("POST /contacts/new book=$key&first_name=New", EDIT),
    changes(f"POST {PAGE}/cards/$card/(edit base=&first_name=New|delete)", EDIT),
    changes(f"POST {PAGE}/cards/$card/undo", EDIT, given=f"POST {PAGE}/cards/$card/delete"),
    changes(f"POST /contacts/import multipart book=$key&file={CARD}", EDIT),
    changes(f'(POST {API}/contacts|PATCH {API}/contacts/$card) {{"full_name": "New"}}', EDIT),
    changes(f"POST {API}/import {CARD}", EDIT),
    changes(f"DELETE {API}/contacts/$card", EDIT),
    changes(f"POST {PAGE}/rename title=New", MANAGE),
    changes(f'PATCH {API} {{"title": "New"}}', MANAGE),
    sees(f"(GET {DAV}/$card|REPORT {DAV} {QUERY}|REPORT {DAV} {sync(DATA)})", READ),
    changes(f"(PUT {DAV}/new.vcf {CARD}|DELETE {DAV}/$card)", EDIT),
    changes(f"MOVE {DAV}/$card", EDIT, to("/addressbooks/$me/default/new.vcf")),
    changes(f"PROPPATCH {DAV} {patch('displayname')}", MANAGE),
]

SECTIONS = [Section("all_ways", [BOOK], "contacts", ROWS)]
