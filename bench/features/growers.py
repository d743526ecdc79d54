"""What makes the cloud grow. Each grower adds the items with some numbers, through the API or a service."""

from __future__ import annotations

import json
from collections.abc import Callable
from datetime import date, timedelta

from attrs import frozen

from bench.features.contents import Contents
from penncloud.platform.scheduling.long_work import chunks
from tests.cells.scenario import receive
from tests.rights.rows import (
    booking,
    calendars,
    chat,
    contacts,
    documents,
    files,
    forms,
    group_contacts,
    lists,
    mail,
)
from tests.rights.table import ADMIN, MANAGER, OWNER, READER, Thing
from tests.rights.ways import Answer
from tests.rights.world import COLLEAGUE, World

DIMENSIONS = ITEMS, PEOPLE, GROUPS, SHARES, HISTORY = (
    "items",
    "people",
    "groups",
    "shares",
    "history",
)

# Those who send most of the timed requests, and the things that they use.
_USERS = OWNER, MANAGER, READER
_FOLDERS = files.OWN, files.SHARED, files.TEAM
_MAILBOXES = mail.OWN, mail.SHARED
_CHANNELS = chat.PRIVATE, chat.GROUP
_CALENDARS = calendars.OWN, calendars.SHARED, calendars.GROUP
_BOOKS = contacts.BOOK, group_contacts.BOOK
_FORMS = forms.OWN, forms.GROUP
_CELLS = "/api/v1/cells?path=/$path/together.csv"
_PAUSE_S = 0.5  # Chat allows two messages a second.


@frozen
class Site:
    """Sends requests one after the other. Keyword arguments become a body in JSON."""

    world: World
    contents: Contents

    def send(
        self, user: str, request: str, thing: Thing | None = None, /, **body: object
    ) -> Answer:
        self.pause()
        return self.world.send(user, f"{request} {json.dumps(body)}" if body else request, thing)

    def make(self, thing: Thing, request: str, /, **body: object) -> Answer:
        return self.send(thing.holder, request, thing, **body)

    def pause(self) -> None:
        """The wall clock is held back, so that nothing expires that a row needs."""
        servers = self.world.servers
        servers.clock_error_s -= 0.99 * _PAUSE_S
        servers.clock.advance(_PAUSE_S)


@frozen
class Grower:
    dimension: str
    usual: float
    add: Callable[[Site, range], None]


GROWERS: list[Grower] = []


def grows(dimension: str, usual: float) -> Callable[[Callable[[Site, range], None]], None]:
    """Declare a grower, with its number of items at the usual size."""
    return lambda add: GROWERS.append(Grower(dimension, usual, add))


def _person(number: int) -> str:
    return f"person{number}"


# -- people --------------------------------------------------------------------------------------------


@grows(PEOPLE, 150)
def accounts(site: Site, numbers: range) -> None:
    cloud, wait = site.world.servers.cloud, site.world.servers.wait
    for name in map(_person, numbers):
        wait(cloud.accounts.create_invited(name, f"{name}@example.org"))
        wait(cloud.people.update(site.world.key(name), full_name=site.contents.name()))
    if not numbers.start:
        wait(cloud.groups.create("everybody"))
    wait(cloud.groups.add("everybody", *(site.world.key(_person(each)) for each in numbers)))


@grows(PEOPLE, 20)
def members(site: Site, numbers: range) -> None:
    for name in map(_person, numbers):
        site.send(ADMIN, f"PUT /api/v1/groups/lab/members/{name}")
        site.make(chat.PRIVATE, f"PUT {chat.API}/members/{name}")


@grows(PEOPLE, 20)
def subscribers(site: Site, numbers: range) -> None:
    text = "\n".join(f"reader{number}@example{number % 7}.org" for number in numbers)
    site.make(lists.LIST, f"POST {lists.API}/subscribers", text=text)


@grows(PEOPLE, 4)
def guests_and_aliases(site: Site, numbers: range) -> None:
    for number in numbers:
        site.send(ADMIN, "POST /api/v1/guests", address=f"guest{number}@outside.test")
        site.send(ADMIN, f"PUT /api/v1/aliases/alias{number}", targets=[_person(number)])


# -- groups --------------------------------------------------------------------------------------------


@grows(GROUPS, 10)
def own_groups(site: Site, numbers: range) -> None:
    parts = dict.fromkeys(("folder", "mailbox", "channel", "calendar", "address_book"), True)
    for number in numbers:
        site.send(ADMIN, "POST /api/v1/groups", name=f"team{number}", members=[*_USERS, COLLEAGUE])
        site.send(ADMIN, f"PATCH /api/v1/groups/team{number}", **parts)


@grows(GROUPS, 20)
def groups_of_others(site: Site, numbers: range) -> None:
    for number in numbers:
        names = [_person(each) for each in site.contents.sample(range(100), 5)]
        site.send(ADMIN, "POST /api/v1/groups", name=f"circle{number}", members=names)


# -- items ---------------------------------------------------------------------------------------------


def _message(site: Site, key: str, thread: str) -> str:
    text = (
        f"From: {site.contents.name()} <sender{site.contents.randrange(50)}@example.org>\r\n"
        f"Message-ID: <{key}@example.org>\r\nReferences: <{thread}@example.org>\r\n"
        f"Subject: {site.contents.words(4)}\r\n\r\n{site.contents.words(60)}\r\n"
    )
    return f"{{{len(text)}+}}\r\n{text}"


@grows(ITEMS, 120)
def mails(site: Site, numbers: range) -> None:
    """Conversations have three messages. Most messages are read, and a fifth has a label."""
    for thing in _MAILBOXES:
        for number in numbers:
            flags = ["\\Seen"] * bool(number % 4) + ["work"] * (number % 5 == 0)
            message = _message(site, f"m{number}", f"t{number // 3}")
            site.make(thing, f"IMAP APPEND $inbox ({' '.join(flags)}) {message}")


@grows(ITEMS, 4)
def mail_folders(site: Site, numbers: range) -> None:
    for thing in _MAILBOXES:
        for number in numbers:
            site.make(thing, f"IMAP CREATE ${{prefix}}Folder{number}")
            site.make(thing, f"POST $mail/settings/labels name=Label{number}")
            site.make(
                thing, f"POST $mail/settings/filters field=subject&text=x{number}&mark_read=1"
            )
            site.make(thing, f"POST {mail.INBOX}/messages/1/notes", text=site.contents.words(8))


@grows(ITEMS, 0.7)
def delegates(site: Site, numbers: range) -> None:
    for name in map(_person, numbers):
        site.make(mail.OWN, f"PUT /api/v1/mail/delegates/{name}", until="2023-12-01T00:00:00Z")


@grows(ITEMS, 1.2)
def merges(site: Site, numbers: range) -> None:
    rows = "".join(f"\n{site.contents.name()},to{each}@outside.test" for each in range(20))
    for _ in numbers:
        table = {"csv": f"Name,Email{rows}"}
        site.make(mail.OWN, "POST /api/v1/mail/merges", table=table, folder="drafts", uid=1)


@grows(ITEMS, 100)
def files_in_folder(site: Site, numbers: range) -> None:
    for thing in _FOLDERS:
        for number in numbers:
            site.make(thing, f"PUT /dav/$path/report-{number}.txt {site.contents.words(40)}")


@grows(ITEMS, 5)
def folders_and_stars(site: Site, numbers: range) -> None:
    for thing in _FOLDERS:
        for number in numbers:
            site.make(thing, f"MKCOL /dav/$path/Folder{number}")
            site.make(thing, f"POST /file/star folder=$folder&item=:report-{number}.txt")


@grows(ITEMS, 200)
def sheet_rows(site: Site, numbers: range) -> None:
    for thing in _FOLDERS:
        for some in chunks(numbers, 500):
            rows = [[site.contents.name(), number, site.contents.words(3)] for number in some]
            site.make(thing, f"POST {_CELLS}", values=rows)


@grows(ITEMS, 20)
def paragraphs(site: Site, numbers: range) -> None:
    for thing in _FOLDERS:
        text = site.make(thing, "GET /dav/$path/together.md").body
        more = "".join(f"\n\n{site.contents.words(40)}" for _ in numbers)
        site.make(thing, f"PUT /dav/$path/together.md {text}{more}")


@grows(ITEMS, 5)
def comments(site: Site, numbers: range) -> None:
    place = {"passage": {"quote": "x", "length": 1}}
    for thing in _FOLDERS:
        for key in (f"t{number}" for number in numbers):
            request, text = f"POST {documents.URL}/comments/write", site.contents.words(10)
            site.make(thing, request, thread=key, comment=key, text=text, place=place)


@grows(ITEMS, 100)
def chat_messages(site: Site, numbers: range) -> None:
    for thing in (*_CHANNELS, chat.GENERAL):
        for _ in numbers:
            site.send(COLLEAGUE, f"POST {chat.API}/messages", thing, text=site.contents.words(10))


@grows(ITEMS, 6)
def replies(site: Site, numbers: range) -> None:
    for thing in _CHANNELS:
        for _ in numbers:
            text = site.contents.words(10)
            reply = site.send(
                COLLEAGUE, f"POST {chat.API}/messages", thing, text=text, thread="$message"
            )
            site.make(thing, f"POST /chat/saved channel=$channel&message={reply.json['id']}")


@grows(ITEMS, 5)
def channels(site: Site, numbers: range) -> None:
    for number in numbers:
        site.send(MANAGER, f"POST /chat/new name=topic{number}&members={OWNER},{READER}")
        site.send(MANAGER, "POST /api/v1/chat/conversations", people=[_person(number)])


@grows(ITEMS, 3)
def calls(site: Site, numbers: range) -> None:
    for number in numbers:
        site.send(MANAGER, "POST /api/v1/call-rooms")
        for thing in _CHANNELS:
            for step in ("sync", "leave"):
                site.make(
                    thing, f"POST /call/c-$channel/{step}", secret=f"the-window-of-{number:04}"
                )


def _event(site: Site, uid: str, number: int, kind: str = "VEVENT") -> str:
    """Return an event before the month that the rows look at."""
    day = date(2023, 10, 20) - timedelta(number // 2)
    text = calendars.event(uid, title=site.contents.words(3), kind=kind)
    return text.replace("20231115", f"{day:%Y%m%d}")


@grows(ITEMS, 60)
def events(site: Site, numbers: range) -> None:
    for thing in _CALENDARS:
        for number in numbers:
            site.make(
                thing, f"PUT {calendars.DAV}/e{number}.ics {_event(site, f'e{number}', number)}"
            )


@grows(ITEMS, 10)
def cards(site: Site, numbers: range) -> None:
    for thing in _CALENDARS:
        for number in numbers:
            task = _event(site, f"card{number}", number, "VTODO").replace("DTEND", "DUE")
            site.make(thing, f"PUT {calendars.DAV}/card{number}.ics {task}")
            column = site.contents.choice(["doing", "done"])
            site.make(
                thing, f"POST {calendars.API}/board/cards/card{number}.ics/move", column=column
            )


@grows(ITEMS, 2)
def calendars_and_booking_pages(site: Site, numbers: range) -> None:
    for number in numbers:
        site.send(ADMIN, f"PUT /api/v1/rooms/room{number}", title=site.contents.name())
        site.send(OWNER, "POST /api/v1/calendars", title=site.contents.name())
        site.send(OWNER, "POST /api/v1/contacts/books", title=site.contents.name())
        for thing in (booking.OWN, booking.GROUP):
            settings = {"time_zone": "UTC", "hours": ["09-17"] * 7, "calendar": "$calendar"}
            site.make(thing, f"POST {booking.API}", title=site.contents.name(), **settings)


@grows(ITEMS, 5)
def bookings(site: Site, numbers: range) -> None:
    """One a day, from December on."""
    settings = {"time_zone": "UTC", "hours": ["03-04"] * 7, "calendar": "$calendar"}
    site.make(booking.OWN, f"PUT {booking.API}/$linked", title="Hours", horizon_days=90, **settings)
    for number in numbers:
        start_s = booking.START_S + (15 + number) * 86400
        secret = f"{number:032x}"
        booking.add_request(site.world, secret, start_s, f"visitor{number}@example.org")
        site.world.visit(f"POST /book/owner/booking/{secret} start={start_s}", booking.OWN)


@grows(ITEMS, 60)
def address_cards(site: Site, numbers: range) -> None:
    """A tenth has a birthday."""
    for thing in _BOOKS:
        for number in numbers:
            born = f"BDAY:{date(1980, 1, 1) + timedelta(number % 270)}\r\n" * (number % 10 == 0)
            fields = f"UID:c{number}\r\nFN:{site.contents.name()}\r\nEMAIL:c{number}@example.org"
            card = f"BEGIN:VCARD\r\nVERSION:3.0\r\n{fields}\r\n{born}END:VCARD\r\n"
            site.make(thing, f"PUT /addressbooks/$me/$key/c{number}.vcf {card}")


@grows(ITEMS, 3)
def more_forms(site: Site, numbers: range) -> None:
    for thing in _FORMS:
        for _ in numbers:
            design = {"title": site.contents.name()}
            site.make(thing, "POST /api/v1/forms", owner="$form_owner", design=design)


@grows(ITEMS, 20)
def answers(site: Site, numbers: range) -> None:
    for thing in _FORMS:
        for number in numbers:
            fields = f"q-a={site.contents.words(8)}&name={site.contents.name()}&nonce=n{number}"
            site.world.visit(f"POST $public {fields}", thing)


# -- shares --------------------------------------------------------------------------------------------


@grows(SHARES, 10)
def received_folders(site: Site, numbers: range) -> None:
    """Half of them come through the group."""
    for number in numbers:
        site.send(COLLEAGUE, f"MKCOL /dav/Received{number}")
        site.send(COLLEAGUE, f"PUT /dav/Received{number}/plan.txt {site.contents.words(20)}")
        for recipient in (OWNER, "lab") if number % 2 else _USERS:
            site.send(
                COLLEAGUE, "POST /api/v1/shares", path=f"/Received{number}", recipient=recipient
            )


@grows(SHARES, 10)
def given_files(site: Site, numbers: range) -> None:
    for thing in (files.SHARED, files.TEAM):
        site.make(thing, f"MKCOL /dav/$path/sub/Given{numbers.start}")
        for number in numbers:
            path = f"/$path/sub/Given{numbers.start}/{number}.txt"
            site.make(thing, f"PUT /dav{path} {site.contents.words(20)}")
            site.make(thing, "POST /api/v1/shares", path=path, recipient=_person(number % 50))
            site.make(thing, "POST /api/v1/links", path=path)


@grows(SHARES, 3)
def recipients(site: Site, numbers: range) -> None:
    for name in map(_person, numbers):
        site.make(files.SHARED, "POST /api/v1/shares", path="/Project", recipient=name)
        site.make(calendars.SHARED, f"PUT {calendars.API}/shares/{name}", right="read")


@grows(SHARES, 2)
def received_calendars(site: Site, numbers: range) -> None:
    for _ in numbers:
        key = site.send(COLLEAGUE, "POST /api/v1/calendars", title=site.contents.name()).json["key"]
        for recipient in (OWNER, "lab"):
            site.send(COLLEAGUE, f"PUT /api/v1/calendars/{key}/shares/{recipient}", right="read")


# -- history -------------------------------------------------------------------------------------------


@grows(HISTORY, 4)
def versions(site: Site, numbers: range) -> None:
    for number in numbers:
        site.world.servers.clock.advance(130)  # A quicker change replaces the last version.
        for thing in _FOLDERS:
            site.make(thing, f"PUT /dav/$path/a.txt $word $secret {number}")
            text = site.make(thing, "GET /dav/$path/together.md").body.rpartition(" ")[0]
            site.make(thing, f"PUT /dav/$path/together.md {text} {number}")


@grows(HISTORY, 20)
def deleted_items(site: Site, numbers: range) -> None:
    for number in numbers:
        for thing in _FOLDERS:
            site.make(thing, f"PUT /dav/$path/old{number}.txt {site.contents.words(20)}")
            site.make(thing, f"DELETE /dav/$path/old{number}.txt")
        for thing in _CALENDARS:
            path = f"{calendars.DAV}/old{number}.ics"
            site.make(thing, f"PUT {path} {_event(site, f'old{number}', number)}")
            site.make(thing, f"DELETE {path}")
        for thing in _BOOKS:
            card = site.make(thing, f"POST {contacts.API}/contacts", full_name=site.contents.name())
            site.make(thing, f"DELETE {contacts.API}/contacts/{card.json['name']}")


@grows(HISTORY, 30)
def past_mail(site: Site, numbers: range) -> None:
    """Mail that has passed the log, the notifications and the inbox. Half of it is still in the trash."""
    for thing in _MAILBOXES:
        for number in numbers:
            receive(
                site.world.servers, site.world.fill("$box", thing, OWNER), site.contents.words(60)
            )
            removal = (
                "MOVE * ${prefix}Trash" if number % 2 else r"STORE * +FLAGS (\Deleted) ; EXPUNGE"
            )
            site.make(thing, f"{mail.OPEN} {removal}")


@grows(HISTORY, 20)
def chat_edits(site: Site, numbers: range) -> None:
    for thing in _CHANNELS:
        for _ in numbers:
            site.make(thing, f"PATCH {chat.API}/messages/$my_message", text=site.contents.words(10))
            gone = site.send(COLLEAGUE, f"POST {chat.API}/messages", thing, text="@manager").json[
                "id"
            ]
            site.send(COLLEAGUE, f"DELETE {chat.API}/messages/{gone}", thing)


@grows(HISTORY, 10)
def cell_edits(site: Site, numbers: range) -> None:
    for thing in (files.SHARED, files.TEAM):
        for number in numbers:
            site.make(thing, f"PUT {_CELLS}&range=C1", values=[[number]])


@grows(HISTORY, 100)
def audit_entries(site: Site, numbers: range) -> None:
    for number in numbers:
        site.send(ADMIN, f"POST /admin/users/{_person(number % 50)}/quota quota={number + 1}GB")
