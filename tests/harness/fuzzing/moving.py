"""The targets for the files and answers of the systems from which people move in."""

import gzip
import struct
from contextlib import suppress
from datetime import UTC
from types import SimpleNamespace

from compressed_rtf import compress

from penncloud.services.formats.archive_members import Member, read_members
from penncloud.services.formats.csv_tables import NotATable, decode_table
from penncloud.services.formats.sources import Skipped, SourceError, Unreadable
from penncloud.services.mail.imports import imap_responses
from penncloud.services.mail.imports.exported_settings import read_settings
from penncloud.services.mail.imports.imap_listing import Inventory
from penncloud.services.mail.imports.imap_states import RemoteFolder
from penncloud.services.mail.imports.logins import read_google_key
from penncloud.services.moving.dav import multistatus, nextcloud_shares
from penncloud.services.moving.outlook import child, items
from penncloud.services.moving.plans.people_lists import read_people
from penncloud.services.moving.plans.systems import BadMigration
from penncloud.services.moving.takeout import calendars_and_cards
from penncloud.services.moving.takeout.index import Index
from penncloud.services.moving.takeout.tasks import task_batches
from tests.harness.fuzzing.time_limits import LIMIT
from tests.services.formats.archives import tar_of, zip_of
from tests.services.moving.destination_case import card, event
from tests.services.moving.pst_files import BERLIN, at, pattern, typed
from tests.services.moving.takeout_case import index, repeating_task, tasks

_PROPERTY = struct.Struct("<IH")
_BETWEEN = b"|||"


def _item(kind, values):
    pairs = ((key, *typed(each)) for key, each in ({0x1A: f"IPM.{kind}"} | values).items())
    return _BETWEEN.join(_PROPERTY.pack(key, type_) + data for key, type_, data in pairs)


PLANS = [b'Staff\r\naccount;login;password\r\nada;a@b.test;"c;""d"\r\n', b"A <a@b.test>, c@d.test"]
JSON_FILES = [
    b'{"type":"service_account","client_email":"a@b.test","private_key":"\\n"}',
    b'{"signature":"a","signatures":{"b@c":{"html":"<b>"}},"labels":[{"keyword":"d","name":"e","colour":1}]}',
    b'{"ocs":{"data":[{"share_type":1,"permissions":7,"uid_file_owner":"ada","item_type":"folder",'
    b'"path":"/a","expiration":"2030-01-01 00:00:00","attributes":"[{\\"key\\":\\"download\\"}]"}]}}',
]
_FILES = {"a/": b"", "a/ü": b"text" * 9}
ARCHIVES = [
    zip_of(_FILES),
    zip_of(_FILES, 0),
    tar_of({"a": b"b"})[:2048],
    gzip.compress(tar_of(_FILES), mtime=0),
]
TAKEOUT_FILES = [
    index(DRIVE=["Drive", "a/b", "c.pdf"]),
    event("1", "a", "X-WR-CALNAME:b"),
    card("1", "A"),
]
TASKS = [
    tasks({"id": "1", "parent": "2", "due": "2026-03-01T00:00:00Z", "links": [{"link": "a"}]}),
    repeating_task(
        {"weekly": {"day_of_week": ["FRIDAY"]}}, end_condition={"date_boundary": "2027-01-01"}
    ),
    repeating_task({"monthly": {"day_of_month": 27}, "interval_multiplier": 2}),
]
OUTLOOK_ITEMS = [
    _item(
        "Note", {0x7D: "To: a\r\n b", 0x37: (0x1E, b"\xe4"), 0x3FDE: 1251, 0x39: at("2020-01-02")}
    ),
    _item(
        "Note", {0x1009: compress(rb"{\rtf1 a}"), 0x65: "a@b.test", items.CATEGORIES: ["a", "b"]}
    ),
    _item("Appointment", {0x8216: pattern(3, 1, [0x3E, 5], "2030-01-31"), 0x8233: BERLIN}),
    _item("Appointment", {0x820D: at("2030-01-01"), 0x8217: 1, 0x3003: "b@a.test", 0x825E: BERLIN}),
    _item("Task", {0x8105: at("2030-01-07"), 0x8116: pattern(1, 2, [3], "2030-01-07")}),
    _item("Contact", {0x3A11: "A;B", 0x8084: "a@b.test", 0x3A42: at("1990-01-01")}),
]
IMAP_RESPONSES = [
    b'1 FETCH (UID 2 FLAGS (\\Seen \xc3\xa4) INTERNALDATE " 1-Jan-2020 10:00:00 +0100" BODY[] {3})',
    b"7 UIDFETCH (RFC822.SIZE 3 BODY[HEADER.FIELDS (MESSAGE-ID SUBJECT)] {3} X-GM-LABELS (a))",
    b'LIST (\\Noselect) "\\\\" "a\\"b"',
]
DAV_LISTINGS = [
    b'<multistatus xmlns="DAV:"><response><href>http://[::1]/a%20b/</href><propstat><prop><resourcetype>'
    b"<calendar/></resourcetype><getcontentlength>1</getcontentlength><getlastmodified>1 Jan 2020 10:00 GMT"
    b'</getlastmodified><o:invite xmlns:o="http://owncloud.org/ns"><o:user><href>groups/a</href></o:user>'
    b"</o:invite></prop><status>HTTP/1.1 200</status></propstat></response></multistatus>"
]


def _member(given):
    return Member(("a",), len(given), None, lambda _: filter(None, (given[:99], given[99:])))


def move_plan(given):
    LIMIT.leave_reactor()
    with suppress(NotATable, BadMigration):
        assert all(each.user.encode() for each in read_people(decode_table(given)))


def imported_json(given):
    with suppress(SourceError):
        read_google_key(given).private_key.encode()
    with suppress(Unreadable):
        read_settings(given).signature.encode()
    with suppress(Unreadable):
        list(nextcloud_shares.file_shares(given, "ada", UTC))


def archive(given):
    LIMIT.leave_reactor()
    file = SimpleNamespace(size=len(given), read_at=lambda start, size: given[start : start + size])
    with suppress(Unreadable):
        for each in read_members(file):
            assert not {"", ".", ".."} & set(each.path)
            with suppress(Unreadable):
                assert sum(map(len, each.read(0))) == each.size


def takeout_file(given):
    LIMIT.leave_reactor()
    member = _member(given)
    Index(member.read(0), ["b"])
    assert b"".join(data for _, data in calendars_and_cards.calendar_batches(member)) == given
    assert b"".join(calendars_and_cards.card_batches(member, set())).strip() == given.strip()


def takeout_tasks(given):
    LIMIT.leave_reactor()
    with suppress(Unreadable):
        for each in task_batches(_member(given), ""):
            if not isinstance(each, Skipped):
                assert each[1].count(b"\nUID:") == each[1].count(b"\nEND:VTODO")


def outlook_item(given):
    """The input has the properties of an item. libpff, which finds them in a file, may crash."""
    LIMIT.leave_reactor()
    values = {}
    for each in given.split(_BETWEEN):
        key, type_ = _PROPERTY.unpack_from(each.ljust(_PROPERTY.size))
        values[key] = type_, each[_PROPERTY.size :]
    inner = items.Item(values)
    items.named_keys(inner)
    attachments = [items.Attachment(inner, lambda: inner), items.Attachment(inner, lambda: b"a")]
    with suppress(items.Damaged, ValueError, OverflowError):
        result = child.convert(items.Item(values, recipients=[inner], attachments=attachments))
        assert result.data or result.notes


def imap_response(given):
    LIMIT.leave_reactor()
    response = imap_responses.Response(given, [b"abc"])
    response.listed()
    if response.fetched_uid() or response.fetched_number() or response.is_a(b"STATUS"):
        for each in response.items().values():
            imap_responses.as_number(each)
            imap_responses.as_seconds(each)
            assert all(flag.isascii() for flag in imap_responses.as_flags(each))
        folder = RemoteFolder("All", b"All", "All", "Archive", is_all_mail=True, has_labels=True)
        Inventory(None, folder)._listed(1, response.items())


def dav_listing(given):
    listing = multistatus.Multistatus("https://old.test/dav/")
    with suppress(Unreadable):
        for piece in (*_member(given).read(0), b""):
            listing.feed(piece)
    for each in listing.resources:
        assert f"{each.url}/".startswith("https://old.test/")
        list(nextcloud_shares.collection_shares(each, ""))
