"""What guests are given, after docs/using/guests.md. Each thing is a folder, a channel and a calendar.

Only the holder and the guest try these rows. The other modules show that the guest reaches nothing else.
"""

from tests.rights.rows import calendars, chat, documents, files, word
from tests.rights.rows.documents import URL
from tests.rights.rows.files import FILE, ITEM
from tests.rights.table import (
    ADMIN,
    EDIT,
    GUEST,
    HOLD,
    READ,
    Section,
    Thing,
    changes,
    does,
    hears,
    sees,
)

# Not the owner, whose requests `tests.cells.costs` counts.
_BOTH = {ADMIN, GUEST}
EDITABLE = Thing("items_that_a_guest_edits", ADMIN, {READ: _BOTH, EDIT: _BOTH})
READABLE = Thing("items_that_a_guest_reads", ADMIN, {READ: _BOTH, EDIT: {ADMIN}})
ENDED = Thing("former_items_of_a_guest", ADMIN, EDITABLE.rights, frozenset({GUEST}))

CHANNEL, CALENDAR = chat.PAGE, calendars.PAGE


def build(world):
    for thing in (EDITABLE, READABLE, ENDED):
        share = _add_folder(world, thing)
        calendars.name_calendar(world, thing, thing.word)
        world.make(thing, f"MKCALENDAR {calendars.DAV}")
        calendars.add_event(world, thing)
        right = "read" if thing is READABLE else "write"
        world.make(thing, f"POST {CALENDAR}/sharing names=$guest_address&right={right}")
    for thing in (EDITABLE, ENDED):
        _add_channel(world, thing)
    for path in (
        f"/api/v1/shares/{share}",
        f"{calendars.API}/shares/$guest",
        f"{chat.API}/members/$guest",
    ):
        world.end_with(ADMIN, f"DELETE {path}", ENDED)


def _add_folder(world, thing):
    world.make(thing, f"MKCOL /dav/{thing.name}")
    files.add_files(world, thing, thing.name)
    share = files.add_share(world, thing, thing.name, "$guest_address", thing is not READABLE)
    files.add_version(world, thing)
    for user in sorted(_BOTH):
        folder = world.send(user, "GET /files/$path/", thing).find(r'data-folder="([^"]+)"')
        world.define(thing, user, folder=folder, root=folder.partition(":")[0])
    world.define(thing, GUEST, trashed=world.fill("$root:$trashed", thing, GUEST))
    if thing is not READABLE:
        # The recipient of a share can restore only their own deletions.
        world.make(thing, "PUT /dav/$path/undone x")
        deleted = world.send(GUEST, "POST /file/delete folder=$folder&item=:undone", thing)
        world.define(thing, GUEST, trashed=deleted.json["trash_ids"][0])
    world.define(
        thing, version=world.make(thing, f"GET /file/details?{FILE}").find(r"number=(\d+)")
    )
    world.make(thing, "PUT /dav/$path/together.md $secret")
    world.define(thing, top=thing.name, edited_name="/together.md")
    documents.open_file(world, thing, "$path", "together.md")
    documents.add_sheet(world, thing)
    word.add_file(world, thing)
    return share


def _add_channel(world, thing):
    world.make(thing, "POST /chat/new name=$word&private=1&members=$guest_address,newcomer")
    world.define(thing, channel=world.make(thing, "GET /api/v1/chat/channels/$word").json["id"])
    file = world.make(thing, f"POST {chat.API}/attachments?filename=a.txt $secret").json["id"]
    message = f'POST {chat.API}/messages {{"text": "$word $secret", "attachments": ["{file}"]}}'
    world.define(thing, file=file, message=world.make(thing, message).json["id"])
    created = world.make(thing, f"POST {CHANNEL}/document id=1&title=Minutes")
    world.define(thing, minutes=created.find(documents.ADDRESS))


_COMMENT = '{"thread": "t", "comment": "t", "text": "x", "place": {"passage": {"quote": "x", "length": 1}}}'
FILES = [
    sees("GET /files/$path/(|a.txt|a.txt?preview=1)", READ),
    sees("GET /file/(list|zip|picker)?folder=$folder", READ),
    does(f"GET /file/(entry|details|activity)?{FILE}", READ),
    sees(f"GET /file/(edit|version)?{FILE}&number=$version&plain=1", READ),
    sees("GET (/file/search|/search)?q=$word&kind=file", READ),
    sees("GET /file/shared-with-me", {GUEST}, shows="$top"),
    does(f"POST /file/(star|unstar|zip|selection) {ITEM}&do=copy", READ),
    changes("POST /file/folder folder=$folder&name=new", EDIT),
    changes(f"POST /file/(rename|restore-version) {FILE}&new_name=b.txt&number=$version", EDIT),
    changes(f"POST /file/(move|copy|delete) {ITEM}&target_path=$path/sub", EDIT),
    changes("POST /file/trash/restore id=$trashed", EDIT),
    changes('POST /file/(note|edit) {"folder": "$folder", "name": "new.md"}', EDIT),
    changes("POST /file/sheet folder=$folder&name=new.csv", EDIT),
    changes("POST /file/word folder=$folder&name=new", EDIT),
    does(f"POST /file/sheet/convert {FILE}", EDIT, status=409),
    changes("PUT /file/content?folder=$folder&name=new text", EDIT),
    changes("POST /file/upload multipart folder=$folder&file=text", EDIT),
    changes("POST /files/tus", EDIT, files.TUS_NEW),
    hears("share:$root", {GUEST}, "PUT /dav/$path/$fresh x"),
    changes(f"POST /file/move {ITEM}&target_path=/", HOLD),
    changes(f"POST /file/share {FILE}&do=(share|create-link)&user=newcomer", HOLD),
    changes(f"POST /file/delete-version {FILE}&number=all", HOLD),
    sees("GET (/dav/|/api/v1/text?path=/)$path/a.txt", HOLD),
    *documents.USERS,
    sees(documents.WORKBOOK, READ),
    *documents.SHEETS,
    *word.USERS,
    does(f"GET (/f/$edited_address|{URL}/history|{URL}/comments)", READ),
    changes(f"POST {URL}/comments/write {_COMMENT}", EDIT),
    sees(f"GET {URL}/comments/people?q=@new", HOLD, shows="@newcomer"),
]
CHAT = [
    sees(f"GET {CHANNEL}(|/messages|/panel?thread=$message|/attachments/$file/a.txt)", READ),
    does(f"GET {CHANNEL}/(details|changes|suggestions?q=@e)", READ),
    sees("GET /search?q=$word&kind=message", READ),
    sees("GET /file/edit?id=$minutes", READ, shows="data-document"),
    sees(f'POST /chat/previews {{"links": ["{CHANNEL}?m=$message"]}}', READ),
    changes(f"POST {CHANNEL}/(messages {chat.NEW}|typing|attachments?name=a.txt text|leave)", EDIT),
    changes(
        f'POST {CHANNEL}/messages/$message/(pin {{|reactions {{"emoji": "\\u2705", )"on": true}}',
        EDIT,
    ),
    does(f'POST {CHANNEL}/(read {{"message": "$message"}}|level level=muted)', READ),
    does("POST /chat/saved channel=$channel&message=$message", READ),
    hears("channel:$channel", READ, chat.WRITE),
    hears("typing:$channel", READ, f"POST {CHANNEL}/typing"),
    changes(f'POST {CHANNEL}/messages/$message(|/delete) {{"text": "New"}}', HOLD),
    changes(
        f"POST {CHANNEL}/(add members=colleague|remove member=newcomer|settings topic=a)", HOLD
    ),
    changes(f"POST {CHANNEL}/(archive|webhooks name=New|document id=$fresh&title=Plan)", HOLD),
]
EVENTS = [
    sees(f"GET (/calendar?view=agenda|{CALENDAR}/events/$event|{CALENDAR}/export)", READ),
    sees("GET /search?q=$word&kind=event", READ),
    does(f"(GET /calendar/event?uid=$uid|POST {CALENDAR}/visibility)", READ),
    sees(f"GET {CALENDAR}/edit/$event", EDIT),
    changes(f"POST (/calendar/new|{CALENDAR}/edit/$event) {calendars.FORM}&opened=$opened", EDIT),
    changes(
        f"POST {CALENDAR}/(move|delete)/$event etag=$etag&start=2023-11-16T10:00&end=2023-11-16T11:00",
        EDIT,
    ),
    changes(f"POST /calendar/undo undo={calendars.UNDO}", EDIT),
    changes(f"POST {CALENDAR}/(sharing|link|notes/$event) names=newcomer&right=read", HOLD),
    sees("GET /search?q=$word&kind=task", HOLD),
]
SECTIONS = [
    Section("files", (EDITABLE, READABLE, ENDED), "files", FILES),
    Section("chat", (EDITABLE, ENDED), "chat", CHAT),
    Section("events", (EDITABLE, READABLE, ENDED), "calendars", EVENTS),
]
