"""Tables of contacts and people are read correctly, or a note names the line."""

from hypothesis import given, settings
from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.contacts.fields import Labelled
from penncloud.services.formats.import_notes import MAX_NOTES, ImportNotes
from penncloud.services.joining.people_lists import read_people
from tests.services.contacts.cards import read


def people(source):
    found = read_people(source, ["cloud.example"])
    return found.people, found.notes.sentences()


class BothReadersTests(SynchronousTestCase):
    def test_a_detected_encoding_is_named_with_some_words(self):
        [found], [note] = people("Name,Email\nJürgen Müller,a@x.org".encode("cp1252"))
        self.assertEqual(found.full_name, "Jürgen Müller")
        self.assertIn("read as Windows-1252: “Jürgen Müller”", note)

    def test_damage_is_named_with_its_line(self):
        for row, said in (
            ("a@x.org,JÃ¼rgen,", "garbled characters"),
            ("a@x.org,J\ufffdrgen,", "garbled characters"),
            ("a@x.org,Wa??sa,", "lost characters"),
            ("a@x.org,#NAME?,", "error #NAME?"),
            ("a@x.org,=A1&B1,", "a formula"),
            ("a@x.org,NULL,", "read as empty"),
            ("a@x.org,Ada,Mar-26", "a date"),
            ('a@x.org,"Ada,', "not closed"),
            ('a@x.org,"Ada,\nb@x.org,Bob",', "joined rows"),
            ("a@x.org,Lovelace, Ada,", "more cells than headings"),
            ("a@x.org,Lovelace,Ada,", "more cells than headings"),
            ("a@x.org,lab", "fewer cells"),
        ):
            for reader in (read, people):
                _, notes = reader(f"Our lab\nEmail,Name,Groups\nk@x.org,Kim,lab\n{row}")
                self.assertEqual(notes[0], "Line 1: skipped as a title above the headings.")
                self.assertRegex(notes[1], f"^Line 4: .*{said}")

    def test_rows_that_quotes_have_joined_in_any_column_are_named(self):
        for heading in ("Notes", "Shoe size"):
            joined = f'Name,Email,{heading}\nAda,a@x.org,"tall\nBob,b@x.org,\nCy,c@x.org,5"'
            written = f'Name,Email,{heading}\nAda,a@x.org,"tall, fast\nand kind"'
            for reader in (read, people):
                self.assertRegex(" ".join(reader(joined)[1]), "Line 2: [^.]*joined rows")
                self.assertNotIn("joined rows", " ".join(reader(written)[1]))

    def test_table_from_markdown(self):
        for reader in (read, people):
            self.assertEqual(len(reader("```csv\nName,Email\nAda,a@x.org\n```")[0]), 1)

    def test_name_next_to_surname(self):
        for reader in (read, people):
            for name in ("Ada", "Ada Lovelace"):
                [ada], notes = reader(f"Name,Surname,Email\n{name},Lovelace,ada@example.net")
                self.assertEqual((ada.full_name, notes), ("Ada Lovelace", []))

    @settings(derandomize=True, database=None, deadline=None, max_examples=100)
    @given(st.lists(st.sampled_from([*',,;"\n =/-1@\x81é', "Dec", "31", "a@x.org", "bot"])))
    def test_any_later_rows_leave_a_sound_row_as_it_is(self, parts):
        text = "sep=,\nName,Birthday,Email,Status\nAda,1985-12-10,ada@x.org,\n" + "".join(parts)
        contact, person = (reader(text.encode("latin-1"))[0][0] for reader in (read, people))
        self.assertEqual(
            (contact.full_name, contact.birthday, contact.emails),
            ("Ada", "1985-12-10", (Labelled("ada@x.org"),)),
        )
        self.assertEqual((person.line, person.full_name, person.address), (3, "Ada", "ada@x.org"))


class ContactTests(SynchronousTestCase):
    def test_stray_comma_gives_nobody_a_wrong_address(self):
        for name, expected in (("Lovelace, Ada", "Lovelace, Ada"), ("Lovelace,Ada", "Lovelace")):
            (ada, _), notes = read(f"Name,Email\n{name},ada@x.org\nGrace Hopper,g@x.org")
            self.assertEqual((ada.full_name, ada.emails), (expected, (Labelled("ada@x.org"),)))
            self.assertIn("Line 2: more cells than headings", notes[0])

    def test_groups_are_divided_except_in_googles_files(self):
        found, _ = read('Name,Groups\nA,"lab, board"\nB,lab; board')
        self.assertEqual([each.groups for each in found], [("lab", "board")] * 2)
        self.assertEqual(read('Name,Labels\nA,"lab, old"')[0][0].groups, ("lab, old",))

    def test_dates(self):
        dates = {
            "3/4/80": "1980-03-04",
            "12/25/55": "1955-12-25",
            "0/0/00": "",
            "25-Dec": "--12-25",
            "1/2/28": "1928-01-02",
            "10-Dec-85": "1985-12-10",
            "31391": "1985-12-10",
            "12/25/2026": "2026-12-25",
            "3. März 1980": "1980-03-03",
            "12/10/1985 12:00:00 AM": "1985-12-10",
        }
        found, notes = read("Name,Birthday\n" + "\n".join(f"P{x},{x}" for x in dates))
        self.assertEqual([each.birthday for each in found], list(dates.values()))
        self.assertEqual([each[:6] for each in notes], ["Line 6", "Line 8", "Line 9"])

    def test_numbers_that_a_spreadsheet_has_changed(self):
        found, notes = read(
            'Name,Phone,Zip\nA,="0171",\'01067\nB,4.91711E+11,\nC,1711234567,\nD,-654,\nE,,1067'
        )
        self.assertEqual(found[0].phones[0].value, "0171")
        self.assertEqual(found[0].addresses[0].postal_code, "01067")
        self.assertEqual([each[:6] for each in notes], [f"Line {x}" for x in range(3, 7)])

    def test_dropped_values_and_rows_are_named(self):
        _, notes = read("Name,Gender\nA,Unspecified\nB,female\nA,")
        self.assertRegex("".join(notes), "^Line 3: “Gender” was left out.Line 4: the same contact")

    def test_titles_and_contacts_are_not_taken_for_headings(self):
        found, _ = read("Mail list,\nName,Where\nRoyal Mail,High Street")
        self.assertEqual([each.full_name for each in found], ["Royal Mail"])


class PeopleTests(SynchronousTestCase):
    def test_degrees_stay_after_the_name(self):
        names = ["Martin King, Jr.", "Jane Roe, PhD", "Ann Lee, RN", "Lee, AJ", "DE LA CRUZ, ANA"]
        found, notes = people("Name,Email\n" + "\n".join(f'"{x}",a@x.org' for x in names))
        self.assertEqual([x.full_name for x in found], [*names[:3], "AJ Lee", "ANA DE LA CRUZ"])
        self.assertIn("Lines 5-6: the name was read as “last name, first name”.", notes)

    def test_guessed_column_and_dropped_values_are_named(self):
        _, notes = people("Name,Posti,Password,\nA,a@x.org b@x.org,=x,\nB,c@x.org,#REF!,lab")
        self.assertEqual([each[:6] for each in notes], ["Line 1", "Line 2", "Line 3"])


class NotesTests(SynchronousTestCase):
    def test_many_notes_stay_short(self):
        notes = ImportNotes()
        for line in (1, *range(2, 2001, 2)):
            notes.add(line, "same")
            notes.add(line, f"other {line}")
        first, *others, last = notes.sentences()
        self.assertRegex(first, r"^Lines 1-2, 4, .*, 40 and 980 more: same\.$")
        self.assertEqual((len(others), last), (MAX_NOTES - 1, "More notes: 902."))
