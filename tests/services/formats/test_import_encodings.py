"""Calendars and contacts in a chosen encoding. Another choice makes no duplicates."""

from io import BytesIO
from zipfile import ZipFile

from penncloud.services.calendars.importing import calendar_readings, import_file
from penncloud.services.collections.file_ledger import FileLedger
from penncloud.services.contacts.imports import contact_readings, import_contacts
from tests.services.calendars.case import CalendarCase, component, ics
from tests.services.contacts.cards import card

NINE = "DTSTART:20260105T090000Z"
NAMES = {
    "Jürgen Möller": "cp850",
    "Émile Côté": "mac-roman",
    "Tomáš Nováková": "cp852",
    "Юлия Смирнова": "cp866",
}


class RepeatedImportTests(CalendarCase):
    def test_events_and_their_calendar_are_found_in_each_reading(self):
        for name, codec in NAMES.items():
            title = f"SUMMARY:{name}"
            events = (
                component(NINE, title, uid=""),
                component(NINE, title, uid=name),
                component(NINE, title, uid="shared"),
                component("DTSTART:20260106T090000Z", title, uid="shared"),
            )
            data = ics([f"X-WR-CALNAME:{name}"], *events).decode().encode(codec)
            ledger = FileLedger()
            for each in calendar_readings(data)[:4]:
                self.do(import_file(self.calendars, "ann", data, ledger, codec=each.codec))
            self.assertEqual((ledger.total.added, ledger.total.failed), (4, 0), name)

    def test_contacts_are_found_in_the_right_reading_after_the_detected_one_and_before_it(self):
        for name, codec in NAMES.items():
            cards = (
                card(f"FN:{name}") + card("FN:A", "UID:1") + card(f"FN:{name}", "TEL:1", "UID:1")
            )
            for text, count in ((f"Name,Phone\n{name},1", 1), (cards.decode(), 3)):
                for order in (("", codec), (codec, "")):
                    book = self.do(
                        self.cloud.address_books.create("ann", title=f"{text}{order}"[-40:])
                    )
                    ledger = FileLedger()
                    for each in order:
                        self.do(import_contacts(book, text.encode(codec), ledger, each))
                    self.assertEqual(ledger.total.added, count, (text, order))


class ReadingTests(CalendarCase):
    def test_only_text_without_a_charset_needs_a_choice(self):
        for line, example in (
            (b"FN;CHARSET=windows-1252:M\xfcller", None),
            (b"FN;ENCODING=QUOTED-PRINTABLE:M=C3=\r\n=BCller", None),
            (b"FN:M\xc3\r\n \xbcller", None),
            (b"FN;ENCODING=QUOTED-PRINTABLE:M=FC=\r\nller", "Müller"),
            (b"FN:M\xfcller\r\nORG:K\xc3\xb6ln", "Müller"),
        ):
            readings = contact_readings(card("FN:X").replace(b"FN:X", line))
            self.assertEqual(readings[0].example if readings else None, example, line)

    def test_the_choice_applies_to_a_zip_file_and_to_quoted_printable(self):
        lines = ("SUMMARY;ENCODING=QUOTED-PRINTABLE:M=81ller", "LOCATION:Köln")
        with ZipFile(packed := BytesIO(), "w") as archive:
            archive.writestr("a.ics", ics(component(NINE, *lines)).decode().encode("cp850"))
        data = packed.getvalue()
        self.assertIn("Müller Köln", [each.example for each in calendar_readings(data)])
        self.do(import_file(self.calendars, "ann", data, FileLedger(), self.view, codec="cp850"))
        event = self.do(self.view.find("one")).content.main
        self.assertEqual((event.text("SUMMARY"), event.text("LOCATION")), ("Müller", "Köln"))
