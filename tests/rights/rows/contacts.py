"""Address books, after docs/using/contacts.md."""

from tests.rights.rows.dav import make, patch, report, sync, to
from tests.rights.table import (
    HOLD,
    NOBODY,
    OWNER,
    READ,
    USERS,
    Section,
    Thing,
    changes,
    does,
    finds,
    sees,
)

BOOK = Thing("address_book", OWNER, {READ: {OWNER}})

PAGE = "/contacts/books/$key"
API = "/api/v1/contacts/books/$key"
DAV = "/addressbooks/owner/friends"
CARD = "BEGIN:VCARD\r\nVERSION:3.0\r\nUID:new\r\nFN:New\r\nEND:VCARD\r\n"
DATA = "a:address-data"
QUERY = report("a:addressbook-query", DATA, "<a:filter/>")
MULTIGET = report("a:addressbook-multiget", DATA, f"<href>{DAV}/$card</href>")


def build(world):
    world.define(BOOK, key="owner~friends")
    world.define(BOOK, OWNER, key="friends")
    world.make(BOOK, f"MKCOL {DAV} {make('a:addressbook')}")
    world.make(BOOK, f"POST {PAGE}/rename title=$secret")
    fields = '{"full_name": "$word $secret", "groups": ["club", "$secret"], "photo": "$photo"}'
    card = world.make(BOOK, f"POST {API}/contacts {fields}").json
    world.define(BOOK, card=card["name"])


ROWS = [
    sees("GET /contacts(|/books|/new)", HOLD),
    sees("GET /offline/items/contacts?key=$key", HOLD),
    sees(f"GET {PAGE}/cards/$card(|/download|/edit)", HOLD),
    does(f"GET {PAGE}/cards/$card/photo", HOLD),
    sees(f"GET ({PAGE}|{API})/export", HOLD),
    changes("POST /contacts/(books|groups) group=club&title=New", HOLD),
    changes("POST /contacts/(new book=$key&first_name=New|sender address=a@example.org)", HOLD),
    changes(f"POST {PAGE}/cards/$card/(edit base=&first_name=New|delete)", HOLD),
    changes(f"POST {PAGE}/cards/$card/undo", HOLD, given=f"POST {PAGE}/cards/$card/delete"),
    changes(f"POST {PAGE}/(rename title=New|delete)", HOLD),
    changes(f"POST /contacts/import multipart book=$key&file={CARD}", HOLD),
    sees("GET /api/v1/contacts(|/groups|/books|/books/$key/contacts/$card)", HOLD),
    changes(f'(POST /api/v1/contacts/books|PATCH {API}) {{"title": "New"}}', HOLD),
    changes(f'(POST {API}/contacts|PATCH {API}/contacts/$card) {{"full_name": "New"}}', HOLD),
    changes(f"POST {API}/import {CARD}", HOLD),
    changes(f"DELETE {API}(|/contacts/$card)", HOLD),
    finds("contact"),
    does(f"OPTIONS {DAV}", HOLD),
    sees(f"(PROPFIND {DAV}|GET {DAV}/$card)", HOLD),
    sees(f"REPORT ({DAV}|/addressbooks/$me/$key) ({QUERY}|{MULTIGET}|{sync(DATA)})", HOLD),
    changes(f"PUT {DAV}/new.vcf {CARD}", HOLD),
    changes(f"PROPPATCH {DAV} {patch('displayname')}", HOLD),
    changes(f"MKCOL {DAV}-2 {make('a:addressbook')}", HOLD),
    changes(f"(COPY|MOVE) {DAV}/$card", HOLD, to("/addressbooks/$me/default/new.vcf")),
    changes(f"DELETE {DAV}(|/$card)", HOLD),
    does("PROPFIND /addressbooks/$me/people", USERS),
    does(f"PUT /addressbooks/$me/people/new.vcf {CARD}", NOBODY),
]

SECTIONS = [Section("all_ways", [BOOK], "contacts", ROWS)]
