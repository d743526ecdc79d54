"""An import of contacts names each guess with its line."""

from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.i18n import Locale, speaking
from penncloud.services.contacts.fields import fields_of
from penncloud.services.contacts.imports import read_file
from penncloud.services.contacts.vcard import read_card
from tests.services.contacts.cards import card, puts_among, read


class RepairTests(SynchronousTestCase):
    def test_indented_lines_are_properties(self):
        for data, lines in (
            (card("  FN:A", "  TEL:5", "   55"), "Lines 3-4"),
            (card("\tFN:A", "\tTEL:555"), "Lines 3-4"),
            (b"  " + card("FN:A", "TEL:555").replace(b"\n", b"\n  "), "Lines 1-5"),
        ):
            (fields,), notes = read(data)
            self.assertEqual((fields.label, fields.phones[0].value), ("A", "555"))
            self.assertEqual(
                notes, [f"{lines}: an indented line is read as a property of its own."]
            )

    def test_each_guess_is_named(self):
        for data, note in (
            (card("FN:B", " TEL:555"), "Line 9: a line that begins with a space continues"),
            (card("FN:B", "NOTE:a", "b c"), "Line 10: a line that is not a property"),
            (card("FN:B\2"), "Line 8: control characters"),
            (card("FN;CHARSET=UTF-8;QUOTED-PRINTABLE:B=C3"), "Line 8: some characters are damaged"),
            (card("FN:B", "UID:1"), "Line 6: a contact with a duplicate UID"),
            (card(), "Line 6: a card has no name"),
            (card("FN:B")[1:], "Line 6: text outside of the cards"),
            (b"\r\nFN:B\r\n" + card("FN:C"), "Line 7: text outside of the cards"),
        ):
            _, (found,) = read(card("FN:A", "UID:1") + data)
            self.assertIn(note, found)

    def test_mail_address_in_the_place_of_a_number_is_named(self):
        _, notes = read(b"Name,Email,Phone,Notes\nShift, Ann,ann@x.test,555\n")
        self.assertRegex("\n".join(notes), "Line 2: .*Phone.* has an email address.*shifted")


class DateTests(SynchronousTestCase):
    def test_dates_with_one_meaning_are_read(self):
        for born, texts in {
            "1985-12-25": "25.12.1985|25/12/1985|12/25/1985|1985/12/25|Dec 25\\, 1985|1985년 12월 25일",
            "1985-04-03": "3. 4. 1985|3 avril 1985|1985年4月3日|1985. 04. 03.|03.04.1985 00:00",
            "--12-25": "25.12.|25. Dezember|12月25日",
        }.items():
            for data in (card("FN:A", f"BDAY:{each}") for each in texts.split("|")):
                (fields,), notes = read(data)
                self.assertEqual((fields.birthday, notes), (born, []), data)
                self.assertEqual(fields_of(read_card(data)).birthday, born)

    def test_a_word_for_year_and_spaces_in_chinese_dates_are_ignored(self):
        for text in "25.12.1985 \u0440.", "25 грудня 1985 року", "1985 年 12 月 25 日":
            with speaking(Locale("en", "uk")):
                (fields,), notes = read(card("FN:A", f"BDAY:{text}"))
            self.assertEqual((fields.birthday, notes), ("1985-12-25", []), text)

    def test_unclear_dates_are_named(self):
        for text in "3/4/1985", "25.12.85", "31.02.1985", "circa 1800":
            (fields,), (note,) = read(card("FN:A", f"BDAY:{text}"))
            self.assertEqual(fields.birthday, "")
            self.assertIn(f"Line 1: the date “{text}” is unclear", note)

    def test_apps_get_the_standard_form_and_the_uid_is_that_of_the_original(self):
        data = card("FN:A", "BDAY:25 grudnia 1985", "item1.X-ABDATE:1.6.2010")
        (unread,) = puts_among(read_file(data, 2026))
        with speaking(Locale("en", "pl")):
            (put,) = puts_among(read_file(data, 2026))
        self.assertIn(b"BDAY:1985-12-25\r\nitem1.X-ABDATE:2010-06-01", put.data)
        self.assertIn(b"BDAY:25 grudnia 1985", unread.data)
        self.assertEqual(put.uid, unread.uid)
