"""Calendars, after docs/using/calendar-sharing.md and invitations.md."""

import html
import json
from datetime import UTC, datetime
from urllib.parse import quote

from tests.rights.rows.dav import make, patch, report, sync, to
from tests.rights.table import (
    ADMIN,
    ANYBODY,
    DISABLED,
    EDIT,
    EDITOR,
    EDITORS,
    FORMER,
    HOLD,
    LINK,
    MANAGE,
    MANAGER,
    MANAGERS,
    MEMBERS,
    NOBODY,
    OWNER,
    READ,
    USERS,
    VISIT,
    WITH_GUEST,
    Section,
    Thing,
    changes,
    does,
    finds,
    hears,
    is_notified,
    sees,
)
from tests.rights.ways import base64

SEE_TIMES, DELETE = "see busy times", "delete the calendar"
_OF_OWNER = {x: {OWNER} for x in (SEE_TIMES, READ, EDIT, MANAGE, DELETE)} | {VISIT: {LINK}}
_SHARED = {SEE_TIMES: MEMBERS | {OWNER}, READ: MEMBERS | {OWNER}, EDIT: EDITORS | {OWNER}}
_OF_GROUP = {SEE_TIMES: MEMBERS, READ: MEMBERS, EDIT: EDITORS, MANAGE: MANAGERS}
_LEFT = {SEE_TIMES: {EDITOR}, READ: {EDITOR}, EDIT: {EDITOR}, VISIT: {LINK}}

OWN = Thing("own_calendar", OWNER, _OF_OWNER)
SHARED = Thing("shared_calendar", OWNER, _OF_OWNER | _SHARED)
BUSY = Thing("busy_times", OWNER, _OF_OWNER | {SEE_TIMES: MEMBERS | {OWNER}, VISIT: NOBODY})
PRIVATE = Thing("private_event", OWNER, {READ: {OWNER}, EDIT: {OWNER}})  # in the shared calendar
GROUP = Thing("group_calendar", MANAGER, _OF_GROUP | {VISIT: {FORMER}})  # who has made its link
LEFT = Thing("calendar_of_disabled_user", DISABLED, _LEFT, ANYBODY)
INVITATION = Thing("invitation", OWNER, {READ: {OWNER}})


def event(uid, *more, title="New", method="", kind="VEVENT"):
    """Return an event on the day after that of the world."""
    head = ["BEGIN:VCALENDAR", "VERSION:2.0", "PRODID:test"] + [f"METHOD:{method}"] * bool(method)
    times = "DTSTAMP:20231101T000000Z", "DTSTART:20231115T100000Z", "DTEND:20231115T110000Z"
    lines = f"BEGIN:{kind}", f"UID:{uid}", f"SUMMARY:{title}", *times, *more, f"END:{kind}"
    return "\r\n".join([*head, *lines, "END:VCALENDAR", ""])


PAGE = "/calendar/$key"
API = "/api/v1/calendars/$key"
DAV = "/calendars/$me/$key"
DAYS = "start=2023-11-14T00:00:00Z&end=2023-11-17T00:00:00Z"
TIMES = '{"start": "2023-11-16T10:00:00", "end": "2023-11-16T11:00:00"}'
WHEN = "start_date=2023-11-15&start_time=12:00&end_date=2023-11-15&end_time=13:00"
FORM = f"calendar=$key&title=$word&{WHEN}"
DATA = "c:calendar-data"
QUERY = report("c:calendar-query", DATA, '<c:filter><c:comp-filter name="VCALENDAR"/></c:filter>')
MULTIGET = report("c:calendar-multiget", DATA, f"<href>{DAV}/$event</href>")
RANGE = '<c:time-range start="20231114T000000Z" end="20231117T000000Z"/>'
UNDO = json.dumps(
    [{"calendar": "$key", "name": "n.ics", "etag": "", "earlier": base64(event("n"))}]
)
_TO_OWNER = "ORGANIZER:mailto:$me@penncloud", "ATTENDEE:mailto:owner@penncloud"
FREE_BUSY = event("ask", *_TO_OWNER, method="REQUEST", kind="VFREEBUSY")


def build(world):
    for user in sorted(USERS):
        world.send(user, f"PUT /calendars/$me/default/mine.ics {event('mine')}")
    for thing, name in ((OWN, "own"), (SHARED, "shared"), (BUSY, "busy"), (LEFT, "left")):
        name_calendar(world, thing, name)
        world.make(thing, f"MKCALENDAR {DAV}")
    name_calendar(world, PRIVATE, "shared")
    world.define(GROUP, key="lab~default")
    for thing in (OWN, SHARED, BUSY, PRIVATE, GROUP, LEFT):
        add_event(world, thing)
        _share(world, thing, "newcomer", "busy")
        right, maker = "busy" if thing is BUSY else "read", FORMER if thing is GROUP else None
        link = world.send(maker or thing.holder, f'PUT {API}/link {{"right": "{right}"}}', thing)
        address = link.find(r'/public/calendars/([^".]+)')
        world.define(thing, my_link=f"{address.partition('/')[0]}/{'0' * 32}")
        world.define(thing, maker or LINK, my_link=address)
    _share(world, SHARED, "lab", "read")
    for user in sorted(EDITORS):
        _share(world, SHARED, user, "write")
    world.end_with(OWNER, f"DELETE {API}/shares/former", SHARED)
    # This must not outlast the membership.
    world.send(FORMER, f'PUT {API}/shares/former {{"right": "write"}}', GROUP)
    _share(world, BUSY, "lab", "busy")
    _share(world, LEFT, EDITOR, "write")
    _add_invitations(world)
    _add_reminders(world)
    _add_proposals(world)
    for user in sorted(MEMBERS):
        giver = EDITOR if user == MANAGER else MANAGER
        world.send(
            giver, f"POST /calendar/tasks calendar=$key&title=$secret&assignee={user}", GROUP
        )
    world.send(ADMIN, 'PUT /api/v1/rooms/hall {"title": "Hall"}')
    feed = world.make(OWN, 'POST /api/v1/calendar-subscriptions {"url": "https://feed.test/a"}')
    world.define(OWN, feed=feed.find(r'"(?:key|id|calendar)":"([^"]+)'))


def name_calendar(world, thing, name):
    world.define(thing, key=f"{thing.holder}~{name}")
    world.define(thing, thing.holder, key=name)


def _share(world, thing, name, right):
    world.make(thing, f'PUT {API}/shares/{name} {{"right": "{right}"}}')


def add_event(world, thing):
    world.define(thing, event=f"{thing.name}.ics", uid=thing.name)
    privacy = "CLASS:PRIVATE" if thing is PRIVATE else "CLASS:PUBLIC"
    world.make(thing, f"PUT {DAV}/$event {event(thing.name, privacy, title='$word $secret')}")
    task = event("task-$uid", privacy, title="$word $secret", kind="VTODO").replace("DTEND", "DUE")
    world.make(thing, f"PUT {DAV}/task-$event {task}")
    form = world.make(thing, f"GET {PAGE}/edit/$event").find('name="opened" value="([^"]+)"')
    etag = world.make(thing, f"GET {API}/events/$event").json["etag"]
    # Without the secret, which the answer to a refused form would repeat.
    world.define(
        thing, opened=quote(html.unescape(form).replace(f" {thing.secret}", "")), etag=etag
    )


def _add_invitations(world):
    """The owner is invited to one event, and has an answer to another."""
    for host, guest in ((OWNER, "newcomer"), ("newcomer", OWNER)):
        people = f"ORGANIZER:mailto:{host}@penncloud", f"ATTENDEE:mailto:{guest}@penncloud"
        text = event(host, *people, title=INVITATION.secret)
        world.send(host, f"PUT /calendars/$me/default/sent.ics {text}")
        events = world.send(guest, f"GET /api/v1/calendars/default/events?{DAYS}").json["events"]
        [name] = {each["name"] for each in events} - {"mine.ics", "sent.ics"}
        if host == OWNER:
            world.send(guest, f"POST /calendar/default/answer/{name} answer=ACCEPTED")
    name_calendar(world, INVITATION, "default")
    world.define(INVITATION, event=name)


def _add_reminders(world):
    due = datetime.fromtimestamp(world.servers.cloud.environment.now() + 200, UTC)
    trigger = f"TRIGGER;VALUE=DATE-TIME:{due:%Y%m%dT%H%M%SZ}"
    alarm = "BEGIN:VALARM", "ACTION:DISPLAY", "DESCRIPTION:Soon", trigger, "END:VALARM"
    for thing in (SHARED, GROUP):
        for user in sorted(thing.rights[EDIT]):
            world.send(
                user, f"PUT {DAV}/soon.ics {event('soon-$uid', *alarm, title='$secret')}", thing
            )


def _add_proposals(world):
    for thing in (SHARED, GROUP):
        people = f"ORGANIZER:mailto:{thing.holder}@penncloud", "ATTENDEE:mailto:newcomer@penncloud"
        world.make(thing, f"PUT {DAV}/asked.ics {event('asked-$uid', *people)}")
        counter = event("asked-$uid", *people, method="COUNTER").replace("1115T", "1116T")
        mail = f"From: newcomer@penncloud\r\nContent-Type: text/calendar\r\n\r\n{counter}"
        world.send("newcomer", f"SMTP newcomer@penncloud {thing.holder}@penncloud {mail}", thing)
        page = world.make(thing, f"GET {PAGE}/events/asked.ics")
        world.define(thing, proposal=page.find('name="proposal" value="([^"]+)"'))


EVENTS = [
    sees("GET /calendar?view=week&date=2023-11-15", READ),
    sees(f"GET ({PAGE}|{API})/(events/$event|export)", READ),
    sees(f"GET {API}/events?{DAYS}", READ),
    sees("GET /offline/items/calendars?key=(agenda|tasks)", READ),
    sees(f"GET {DAV}/$event", READ),
    sees(f"REPORT {DAV} ({QUERY}|{MULTIGET}|{sync(DATA)})", READ),
    sees("GET /public/calendars/$my_link(|.ics)", VISIT),
    finds("event"),
    finds("task"),
    sees(f"GET (/tasks|/tasks?list=$key|{PAGE}/tasks/task-$event)", READ),
    changes(
        f"POST {PAGE}/tasks/task-$event (opened={{}}&title=New|opened={{}}&calendar=default|delete=1)",
        EDIT,
    ),
    changes(f"POST {PAGE}/tick/task-$event is_done=on(|&subtasks=1)", EDIT),
    sees(f"GET (/tasks?list=$key&board=1|{API}/board)", READ),
    changes(f"POST {PAGE}/cards/task-$event column=(doing|done)", EDIT),
    changes(f'POST {API}/board/cards/task-$event/move {{"column": "(doing|done)"}}', EDIT),
    does(f"POST {PAGE}/reminders/$event reminder=10", READ),
    sees(f"GET {PAGE}/edit/$event", EDIT),
    sees(f"GET {PAGE}/duplicate/$event", READ),
    changes(f"POST {PAGE}/edit/$event opened=$opened&{FORM}", EDIT),
    changes(
        f"POST {PAGE}/move/$event etag=$etag&start=2023-11-16T10:00&end=2023-11-16T11:00", EDIT
    ),
    changes(f"POST {PAGE}/notes/$event", EDIT),
    sees(
        f'POST /chat/previews {{"links": ["({PAGE}/events/$event|/calendar/event?uid=$uid)"]}}',
        READ,
    ),
    changes(f"POST {PAGE}/delete/$event etag=$etag", EDIT),
    changes(f'PATCH {API}/events/$event(|?move_to=default) {{"title": "New"}}', EDIT),
    changes(f"DELETE ({API}/events|{DAV})/$event", EDIT),
    changes(f"PUT {DAV}/$event {event('$uid')}", EDIT),
    changes(f"MOVE {DAV}/$event", EDIT, to("/calendars/$me/default/new.ics")),
]
CALENDAR = [
    sees("(GET /api/v1/calendars|PROPFIND /calendars/$me)", SEE_TIMES, shows="$key"),
    does(f"GET ({PAGE}/settings|{API}/busy-times?{DAYS})", SEE_TIMES),
    does(f"PROPFIND {DAV}", SEE_TIMES),
    does(f"REPORT {DAV} <c:free-busy-query>{RANGE}</c:free-busy-query>", SEE_TIMES),
    does(f"POST {PAGE}/visibility", SEE_TIMES),
    does(f"POST {PAGE}/reminders reminder=10", READ),
    changes(f"POST /calendar/new opened=$opened&{FORM}", EDIT),
    does("GET /calendar/event?uid=$uid", SEE_TIMES),
    changes("POST /calendar/tasks calendar=$key&title=New", EDIT),
    changes(f"POST {PAGE}/columns(|/doing) name=New", EDIT),
    changes(f"POST {PAGE}/columns/doing delete=1", EDIT),
    changes(f'(POST {API}/board/columns|PATCH {API}/board/columns/doing) {{"name": "New"}}', EDIT),
    changes(f"DELETE {API}/board/columns/doing", EDIT),
    changes(f"POST /calendar/undo undo={UNDO}", EDIT),
    changes(f"POST /calendar/import multipart calendar=$key&file={event('new')}", EDIT),
    changes(f"POST /api/v1/calendar-imports?calendar=$key {event('new')}", EDIT),
    changes(f"POST {API}/events {TIMES}", EDIT),
    changes(f"PUT {DAV}/new.ics {event('new')}", EDIT),
    changes("(COPY|MOVE) /calendars/$me/default/mine.ics", EDIT, to(f"{DAV}/new.ics")),
    sees(f"GET ({PAGE}/sharing|{API}/shares)", MANAGE, shows="newcomer"),
    does(f"GET {API}/link", MANAGE),
    changes(f"POST {PAGE}/sharing (names=stranger&right=read|remove=newcomer)", MANAGE),
    changes(f"POST {PAGE}/sharing names=newcomer&right=read&base=x:y", MANAGE),
    changes(f'(PUT|DELETE) {API}/shares/newcomer {{"right": "write"}}', MANAGE),
    does(f'(POST {PAGE}/link right=busy|PUT {API}/link {{"right": "busy"}})', MANAGE),
    changes(f"(POST {PAGE}/link revoke=1|DELETE {API}/link)", MANAGE),
    changes(f"(POST {PAGE}/delete confirmed=1|DELETE {API}|DELETE {DAV})", DELETE),
]
NEWS = [
    is_notified("reminder", EDIT),
    hears("calendars", READ, f"POST {API}/events {TIMES}"),
]
SHARES = [
    # Others change only the name that they see themselves.
    changes(f'(POST {PAGE}/settings title=New|PATCH {API} {{"title": "New"}})', HOLD),
    changes(f"PROPPATCH {DAV} {patch('displayname')}", HOLD),
    is_notified("calendar_share", MEMBERS, "shared"),
    changes(f"POST {PAGE}/leave", EDITORS),  # with whom it is shared by name
]
ANSWERS = [
    is_notified("(invitation|invitation_answer)", HOLD),
    sees("REPORT /calendars/owner/inbox " + QUERY, HOLD),
    changes(f"POST {PAGE}/answer/$event answer=ACCEPTED", HOLD),
    changes(f'PUT {API}/events/$event/answer {{"answer": "ACCEPTED"}}', HOLD),
]
PROPOSALS = [
    sees(f"GET {PAGE}/events/asked.ics", EDIT, shows="proposes"),
    changes(f"POST {PAGE}/proposal/asked.ics proposal=$proposal&decision=(accept|decline)", EDIT),
]
HOME = [
    does("GET /calendar/new", WITH_GUEST),
    does("GET /calendar/(add|import|rooms|subscriptions|preferences)", USERS),
    does("POST /calendar/preferences work_start=08:00&work_end=16:00&work_days=0", USERS),
    does(f"GET /api/v1/(rooms|busy-times/owner@penncloud?{DAYS})", USERS),
    does(f"POST /calendar/free-rooms quick=on&title=&{WHEN}", USERS),
    does(f"POST /calendar/free-times attendees=owner&{WHEN}", USERS),
    does(f"POST /calendars/$me/outbox {FREE_BUSY}", USERS),
    does("POST /calendar/rooms name=hall&show=1", USERS),
    does('PUT /api/v1/rooms/hall/shown {"shown": true}', USERS),
    changes('POST (/calendar/add title=New|/api/v1/calendars {"title": "New"})', HOLD),
    does("(OPTIONS|PROPFIND) /calendars/owner/own", HOLD),
    changes("POST /tasks title=New", HOLD),
    changes("POST /tasks/from-message title=New&link=/mail/inbox/1", HOLD),
    changes("MKCALENDAR /calendars/owner/new", HOLD),
    changes(f"MKCOL /calendars/owner/new {make('c:calendar')}", HOLD),
    sees("GET /api/v1/calendar-subscriptions", HOLD, shows="feed.test"),
    changes("POST /calendar/subscriptions url=https://feed.test/b", HOLD),
    changes('POST /api/v1/calendar-subscriptions {"url": "https://feed.test/b"}', HOLD),
    does("POST /calendar/subscriptions/(refresh|remove) key=$feed", HOLD),
    does("POST /api/v1/calendar-subscriptions/$feed/refresh", HOLD),
    changes(f"PUT /calendars/$me/$feed/new.ics {event('new')}", NOBODY),
]

NOTES = [
    does(f"POST {PAGE}/notes-guests/$event withdraw=yes", EDIT, given=f"POST {PAGE}/notes/$event"),
    does(f"(PUT|DELETE) {API}/events/$event/notes/guests", EDIT, given=f"POST {PAGE}/notes/$event"),
]

SECTIONS = [
    Section("notes", (OWN, SHARED, BUSY, GROUP), "calendars", NOTES),
    Section("news", (SHARED, GROUP), "calendars", NEWS),
    Section("assignments", [GROUP], "calendars", [is_notified("task", READ)]),
    Section("shares", [SHARED], "calendars", SHARES),
    Section("events", (OWN, SHARED, BUSY, PRIVATE, GROUP, LEFT), "calendars", EVENTS),
    Section("calendar", (OWN, SHARED, BUSY, GROUP, LEFT), "calendars", CALENDAR),
    Section("answers", [INVITATION], "calendars", ANSWERS),
    Section("proposals", (SHARED, GROUP), "calendars", PROPOSALS),
    Section("home", [OWN], "calendars", HOME),
]
