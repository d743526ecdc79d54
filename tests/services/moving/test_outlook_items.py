"""What the items and folders of Outlook become."""

import contextlib
import struct
from datetime import UTC, datetime
from email import message_from_bytes, policy

from compressed_rtf import compress
from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.calendars.ical.objects import CalendarObject
from penncloud.services.moving.outlook.child import convert
from penncloud.services.moving.outlook.folders import arrange
from penncloud.services.moving.outlook.items import CATEGORIES, MEETING, Attachment, Damaged, Item
from penncloud.services.moving.outlook.wire import FolderFacts
from tests.services.moving.pst_files import BERLIN, at, minutes, pattern, typed


def item(values, **more):
    return Item({key: typed(each) for key, each in values.items()}, **more)


def attached(values, content):
    return [Attachment(item(values), lambda: content)]


def mail(values, **more):
    return message_from_bytes(convert(item(values, **more)).data, policy=policy.default)


def text_of(kind, values, **more):
    return convert(item({0x1A: f"IPM.{kind}"} | values, **more)).data.decode()


def starts(text):
    found = sorted(x.span()[0] for x in CalendarObject(text.encode()).occurrences(0, 3e9))
    return ", ".join(f"{datetime.fromtimestamp(each, UTC):%m-%d %H}" for each in found)


class MailTests(SynchronousTestCase):
    def test_the_original_header_stays_without_its_content_fields(self):
        header = (
            "Microsoft Mail Internet Headers Version 2.0\r\nReceived: a\r\n b\r\nSubject: old\r\n"
            "Content-Type: multipart/mixed;\r\n boundary=x\r\n\r\n--x\r\nX-Part: 1"
        )
        message = mail({0x7D: header, 0x37: "new", 0x39: at("2020-01-02"), 0x1000: "text"})
        self.assertEqual(message.keys()[:4], ["Received", "Subject", "Date", "MIME-Version"])
        self.assertEqual((message["Received"], message.get_content()), ("a b", "text"))

    def test_a_subject_adds_no_field(self):
        self.assertRegex(mail({0x37: "\1\5Re: ü\r\nBcc: x"})["Subject"], "^Re: ü +Bcc: x$")

    def test_code_pages(self):
        subject, html = (0x1E, "Привет".encode("cp1251")), "<p>Мир".encode("koi8-r")
        message = mail({0x37: subject, 0x1013: html, 0x3FDE: 20866})
        self.assertEqual((message["Subject"], message.get_content()), ("Привет", "<p>Мир"))

    def test_addresses_of_exchange(self):
        author = {0x42: "Lovelace, Ada", 0x65: "/O=LAB/CN=ADA"}
        copy = item({0x0C15: 2, 0x3003: "/o=lab/cn=ada", 0x39FE: "ada@a.org"})
        for message in (mail(author | {0x5D02: "ada@a.org"}), mail(author, recipients=[copy])):
            self.assertEqual(message["From"], '"Lovelace, Ada" <ada@a.org>')
        self.assertIn("From: =?utf-8?q?Lovelace=2C_Ada?=\r\n", text_of("Note", author))

    def test_rich_text(self):
        text, file = mail({0x1009: compress(rb"{\rtf1 caf\'e9}")}).iter_parts()
        self.assertEqual((text.get_content(), file.get_filename()), ("café", "rtf-body.rtf"))
        html = mail({0x1009: compress(rb"{\rtf1\fromhtml1 {\*\htmltag <b>}x}")})
        self.assertEqual((html.get_content_type(), html.get_content()), ("text/html", "<b>x"))
        self.assertIn("damaged", str(convert(item({0x1009: b"bad"})).notes[0]))

    def test_pictures_stay_in_the_text(self):
        message = mail({0x1013: '<img src="cid:a">'}, attachments=attached({0x3712: "a"}, b"x"))
        self.assertEqual(message.get_content_type(), "multipart/related")

    def test_a_signed_body_keeps_its_bytes(self):
        body = "Content-Type: multipart/signed; boundary=x\r\n\r\n--x--"
        text = text_of("Note.SMIME.MultipartSigned", {}, attachments=attached({}, body.encode()))
        self.assertTrue(text.endswith(f"1.0\r\n{body}"))

    def test_flags_do_not_make_another_message(self):
        old, new = convert(item({})), convert(item({0x0E07: 1, 0x1090: 2, 0x1081: 103}))
        self.assertEqual((old.flags, new.flags), (set(), {"\\Seen", "\\Flagged", "\\Answered"}))
        self.assertEqual((old.uid, old.data), (new.uid, new.data))


class ObjectTests(SynchronousTestCase):
    def test_overlapping_categories_are_ignored(self):
        """If categories could overlap, a small file could make the import decode a text many times."""
        text = "Red".encode("utf-16-le")
        for offsets, expected in (((16, 18, 20), ["R", "e", "d"]), ((16, 22, 16), [])):
            values = {CATEGORIES: (0x101F, struct.pack("<4I", 3, *offsets) + text)}
            self.assertEqual(Item(values).categories, expected)

    def test_series(self):
        for data, expected in (
            (pattern(0, 2880, [], "2030-03-30", "2030-04-01"), "03-30 08, 04-01 07"),
            (pattern(1, 2, [0b11], "2030-01-07"), "01-07 08, 01-13 08, 01-21 08"),
            (pattern(2, 1, [30], "2030-01-30"), "01-30 08, 02-28 08, 03-30 08"),
            (pattern(3, 1, [0x3E, 5], "2030-01-31"), "01-31 08, 02-28 08, 03-29 08"),
            (pattern(2, 12, [29], "2028-02-29", frequency=0x200D), "02-29 08, 02-28 08, 02-28 08"),
            (pattern(10, 1, [1], "2030-01-06"), "01-06 08"),
        ):
            self.assertEqual(
                starts(text_of("Appointment", {0x8216: data, 0x8233: BERLIN})), expected
            )

    def test_exceptions(self):
        times = map(minutes, ("2030-01-05T12:00", "2030-01-05T13:00", "2030-01-02T09:00"))
        changes = struct.pack("<H3I3Hc4xI20xHH8x", 1, *times, 1, 2, 1, b"?", 4, 1, ord("Ж"))
        removed = ["2030-01-02", "2030-01-03"]
        data = pattern(0, 1440, [], "2030-01-01", removed=removed, changes=changes)
        own = attached({0x7FFB: at("2030-01-05T12:00")}, item({0x1000: "agenda"}))
        text = text_of("Appointment", {0x8216: data, 0x8233: BERLIN}, attachments=own)
        self.assertEqual(starts(text), "01-01 08, 01-05 11")
        self.assertIn("SUMMARY:Ж\r\nDESCRIPTION:agenda", text)
        for index in range(len(data)):
            with contextlib.suppress(Damaged, ValueError, OverflowError):
                text_of("Appointment", {0x8216: data[:index] + b"\xff" + data[index + 1 :]})

    def test_a_day_is_the_same_in_all_zones(self):
        for midnight in ("2030-01-01T11:00", "2030-01-01T23:00", "2030-01-02", "2030-01-02T10:00"):
            self.assertIn(
                "DATE:20300102", text_of("Appointment", {0x820D: at(midnight), 0x8215: 1})
            )
            self.assertIn("BDAY:2030-01-02", text_of("Contact", {0x3A42: at(midnight)}))

    def test_a_meeting_keeps_its_uid_and_answers(self):
        values = {0x820D: at("2030-01-01"), 0x8217: 1, 0x65: "ada@a.org"}
        values[MEETING + 3] = bytes(40) + b"vCal-Uid\1\0\0\0x@a.org\0"
        text = text_of("Appointment", values, recipients=[item({0x3003: "b@a.org", 0x5FFF: 3})])
        self.assertRegex(text, "(?s)UID:x@a.org\r.*ORGANIZER:mailto:ada@.*ACCEPTED:mailto:b@")

    def test_task(self):
        text = text_of("Task", {0x8101: 2, 0x8104: at("4501-01-01"), 0x8105: at("2030-01-02")})
        self.assertIn("STATUS:COMPLETED\r\nDUE;VALUE=DATE:20300102", text)

    def test_a_contact_has_the_time_of_its_last_change(self):
        self.assertIn("REV:20300102T000000Z", text_of("Contact", {0x3008: at("2030-01-02")}))

    def test_contact(self):
        text = text_of(
            "Contact", {0x3A11: "A;B", 0x8083: "/o=lab", 0x8084: "a@a.org", 0x3A1C: "01"}
        )
        self.assertIn("N:A\\;B;;;;\r\nTEL;TYPE=CELL:01\r\nEMAIL;TYPE=INTERNET:a@a.org", text)


class FolderTests(SynchronousTestCase):
    def test_an_old_ost_file_in_russian(self):
        names = {(): "", (0,): "IPM_SUBTREE", (0, 0): "Public", (1,): "IPM_SUBTREE"}
        names |= {(1, 0): "Отправленные", (1, 0, 0): "Я"}
        found = {
            route: FolderFacts(0, "", items=int(len(route) > 1), raw_name=name.encode("cp1251"))
            for route, name in names.items()
        }
        tree = arrange("a", found, {})
        self.assertEqual([each.target for each in tree.folders], ["Sent", "Sent/Я"])
        self.assertEqual([each.position for each in tree.notes], ["a/IPM_SUBTREE/Public"])

    def test_only_the_folders_that_the_file_names_expire(self):
        names = ("Deleted Items", "Bin", "Trash", "Spam")
        found = {(): FolderFacts(32, "")}
        found |= {(n,): FolderFacts(64 + 32 * n, name, items=1) for n, name in enumerate(names)}
        targets = [each.target for each in arrange("a", found, {64: "trash"}).folders]
        self.assertEqual(targets, ["Trash", "Bin", "Trash (imported)", "Junk"])

    def test_the_roles_of_the_file_count_at_every_level_and_in_every_language(self):
        folders = {
            (0,): ("Inbox", "INBOX"),
            (0, 0): ("Bulk", "Inbox/Bulk"),
            (1,): ("Deleted Items", "Trash"),
            (1, 0): ("Old", "Trash/Old"),
            (2,): ("Borttaget", "Borttaget"),
            (3,): ("[Gmail]", "[Gmail]"),
            (3, 0): ("Unwanted", "Junk"),
        }
        ids = {route: 64 + 32 * number for number, route in enumerate(folders)}
        found = {(): FolderFacts(32, "")}
        found |= {x: FolderFacts(ids[x], name, items=1) for x, (name, _) in folders.items()}
        tree = arrange("a", found, {ids[(1,)]: "trash", ids[3, 0]: "junk"})
        self.assertEqual(
            [x.target.lower() for x in tree.folders], [x.lower() for _, x in folders.values()]
        )
        self.assertEqual([x.route for x in tree.folders if x.is_deleted], [(1,), (1, 0)])
