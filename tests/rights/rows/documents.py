"""The editor in which people write together: its page, socket, pictures and links."""

from functools import partial

from attrs import evolve

from penncloud.services.base.notifications import Notification
from tests.rights import table
from tests.rights.rows import calendars, chat
from tests.rights.rows.files import LEFT, OWN, SHARED, SINGLE, TEAM
from tests.rights.table import (
    EDIT,
    HOLD,
    LINK,
    MEMBERS,
    NOBODY,
    READ,
    VISIT,
    Section,
    changes,
    does,
    is_notified,
    sees,
)

URL = "/file/document/$edited"
ADDRESS = r"/file/edit\?id=(\w+/\w+)"
_FOLDERS = (OWN, SHARED, TEAM, LEFT)
_NEWS = "PUT /dav/$path$edited_name $fresh news $secret"
WORKBOOK = "GET /file/document/$sheet/workbook"
_SHEET = "/file/document/$sheet/socket?as=sheet&key=$sheet_key"
_CELLS = "/api/v1/cells?path=/$path/together.csv"
_NEW_CELL = f'PUT {_CELLS}&range=B1 {{"values": [["$fresh news $secret"]]}}'


def build(world):
    for thing in _FOLDERS:
        world.make(thing, "PUT /dav/$path/together.md $secret")
        world.define(thing, edited_name="/together.md", beside="p.png")
        open_file(world, thing, "$path", "together.md")
        add_sheet(world, thing)
    key = world.fill("files/edits/$sheet/1", SHARED, SHARED.holder)
    for user in sorted(table.USERS - {SHARED.holder}):
        news = Notification(key, "unsaved_edits", "Not saved", "", "")
        world.servers.wait(world.servers.cloud.notifications.add(world.key(user), news))
    world.define(SINGLE, edited_name="", beside="in/p.png")
    open_file(world, SINGLE, "Own", "single.txt")
    request = 'POST /api/v1/links {"path": "/$path/together.md", "can_edit": true}'
    for thing in (OWN, TEAM, LEFT):
        world.define(thing, my_link_to_edit="0" * 32)
        for role in sorted(thing.rights[VISIT]):
            link = world.send(thing.holder if role == LINK else role, request, thing)
            world.define(thing, role, my_link_to_edit=link.json["id"])
    world.define(OWN, my_link_to_sheet="0" * 32)
    for role in sorted(OWN.rights[VISIT]):
        link = world.send(OWN.holder if role == LINK else role, request.replace(".md", ".csv"), OWN)
        world.define(OWN, role, my_link_to_sheet=link.json["id"])
    event = calendars.event("minuted").replace("202311", "202309")
    world.make(calendars.GROUP, f"PUT {calendars.DAV}/minuted.ics {event}")
    for thing, request in (
        (chat.PRIVATE, f"POST {chat.PAGE}/document id=1&title=Minutes"),
        (calendars.GROUP, f"POST {calendars.PAGE}/notes/minuted.ics"),
    ):
        define(world, thing, world.make(thing, request).find(ADDRESS))


def add_sheet(world, thing):
    world.make(thing, "PUT /dav/$path/together.csv $secret")
    page = world.make(thing, f"GET /file/edit?id={_address(world, thing, '$path', 'together.csv')}")
    world.define(thing, sheet=page.find('data-document="(.+?)"'))
    world.define(thing, sheet_key=world.make(thing, WORKBOOK).json["tip"]["key"])


def open_file(world, thing, path, name):
    define(world, thing, _address(world, thing, path, name))


def _address(world, thing, path, name):
    folder = world.make(thing, f"GET /files/{path}/").find(r'data-folder="([^"]+)"')
    picker = world.make(thing, f"GET /file/picker?folder={folder}")
    return picker.find(rf'data-name="{name}" data-url="/f/([^"]+)"')


def define(world, thing, address, servers=None):
    send = partial(world.send, thing.holder, thing=thing, servers=servers)
    page = send(f"GET /file/edit?id={address}")
    world.define(thing, edited_address=address, edited=page.find('data-document="(.+?)"'))
    world.define(thing, pasted=send(f"POST {URL}/picture $png$secret").json["path"])


def _follows(query, may):
    return sees(f"FOLLOW {URL}/socket?{query}", may, shows="news $secret", then=_NEWS)


def _types(query, may):
    # With `then`, a row has its own servers. So no other row is blamed when the editors leave.
    return changes(f"TYPE {URL}/socket?{query}", may, then="OPTIONS /dav")


USERS = [
    sees("GET /file/edit?id=$edited_address", READ, shows="data-document"),
    _follows("", READ),
    _types("", EDIT),
    sees(f"GET {URL}/picture?path=$pasted", READ),
    changes(f"POST {URL}/picture $png", EDIT),
]
BESIDE = f"GET {URL}/(picture|link)?path=$beside"
GUESTS = [
    _follows("link=($my_link|$my_link_to_edit)", VISIT),
    _follows("link=($my_link_in|$link)", NOBODY),
    _types("link=$my_link_to_edit", VISIT),
    _types("link=($my_link|$my_link_in)", NOBODY),
    sees(f"GET {URL}/picture?path=$pasted&link=($my_link|$my_link_to_edit)", VISIT),
    sees(f"GET {URL}/picture?path=$pasted&link=($my_link_in|$link)", NOBODY),
    changes(f"POST {URL}/picture?link=$my_link_to_edit $png", VISIT),
    changes(f"POST {URL}/picture?link=($my_link|$my_link_in) $png", NOBODY),
    does(f"{BESIDE}&link=$my_link", VISIT),
    does(f"{BESIDE}&link=($my_link_to_edit|$my_link_in|$link)", NOBODY),
]
# A disabled owner can send no request for `then`.
OF_DISABLED = [evolve(each, then="") for each in USERS + GUESTS if each.then != _NEWS]
# The documents of a channel and the notes of an event are only for those who can edit there.
OF_AUDIENCE = [
    sees("GET /file/edit?id=$edited_address", EDIT, shows="data-document"),
    _types("", EDIT),
    sees(f"GET {URL}/picture?path=$pasted", EDIT),
]
CELLS = [
    sees(WORKBOOK, READ),
    sees(f"GET {_CELLS}", READ),
    changes(f'(PUT|POST) {_CELLS}&range=B2 {{"values": [["$fresh"]]}}', EDIT),
]
SHEETS = [
    sees(f"FOLLOW {_SHEET}", READ, shows="news $secret", then=_NEW_CELL),
    changes(f"TYPE {_SHEET}", EDIT, then="OPTIONS /dav"),
]
SHEET_LINKS = [
    sees(f"{WORKBOOK}?link=($my_link|$my_link_to_sheet)", VISIT),
    sees(f"{WORKBOOK}?link=($my_link_in|$my_link_to_edit|$link)", NOBODY),
    changes(f"TYPE {_SHEET}&link=$my_link_to_sheet", VISIT, then="OPTIONS /dav"),
    changes(f"TYPE {_SHEET}&link=$my_link", NOBODY, then="OPTIONS /dav"),
]

SECTIONS = [
    Section("sheets", [SHARED], "files", [*CELLS, *SHEETS]),
    Section("news", [SHARED], "files", [is_notified("unsaved_edits", MEMBERS, "together.csv")]),
    Section("sheets", [OWN], "files", SHEET_LINKS),
    Section("sheets", (TEAM, LEFT), "files", CELLS),
    Section("audience", (chat.PRIVATE, calendars.GROUP), "files", OF_AUDIENCE),
    Section("editor", (OWN, SHARED, TEAM), "files", [*USERS, does(BESIDE, READ)]),
    Section("editor", [SINGLE], "files", [*USERS, does(BESIDE, HOLD)]),
    Section("guests", (OWN, TEAM), "files", GUESTS),
    Section("editor", [LEFT], "files", OF_DISABLED),
]
