"""Inputs that the fuzzer has found."""

import re
from datetime import UTC
from unittest.mock import Mock

from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.config import parse_address
from penncloud.platform.errors import ConfigurationError
from penncloud.services.calendars.ical.components import Component, Property
from penncloud.services.calendars.ical.value_repairs import standardize
from penncloud.services.chat.text import _dialect
from penncloud.services.contacts.fields import fields_of
from penncloud.services.contacts.vcard import read_card
from penncloud.services.formats.csv_tables import read_rows
from penncloud.services.formats.sources import Unreadable
from penncloud.services.mail.imports import mbox_splitter
from penncloud.services.moving.dav.nextcloud_shares import file_shares
from penncloud.services.previews import office_html
from penncloud.services.previews.documents import read_text
from penncloud.services.push.protocol import retry_after_s
from penncloud.services.sheets import references
from penncloud.services.sheets.protocol import Refused
from penncloud.services.sheets.xlsx import formulas
from tests.harness.call_counts import calls_made_by
from tests.harness.fuzzing.previews import office_files


def card(lines, version="2.1"):
    return read_card(f"BEGIN:VCARD\r\nVERSION:{version}\r\n{lines}\r\nEND:VCARD\r\n".encode())


class CountedList(list):
    passes = 0

    def __iter__(self):
        self.passes += 1
        return super().__iter__()


class FindingTests(SynchronousTestCase):
    def test_deeply_nested_list_of_shares_is_refused(self):
        self.assertRaises(Unreadable, list, file_shares(b'{"a":' * 100_000, "ada", UTC))

    def test_empty_agent_does_not_swallow_the_rest_of_a_card(self):
        found = card("AGENT:\r\nFN:Ada", "3.0")
        self.assertEqual((found.text("FN"), found.is_clean), ("Ada", True))

    def test_retry_after_with_unusual_white_space(self):
        self.assertEqual(retry_after_s("11\x1c", 0.0), 11)

    def test_surplus_parts_of_a_name_cost_no_calls(self):
        few, many = (
            calls_made_by(lambda n=n: fields_of(card("N:a" + ";" * n))) for n in (10, 10_000)
        )
        self.assertLess(many, 2 * few)

    def test_escapes_in_a_calendar_cost_no_calls(self):
        line = Property("SUMMARY", r"A\n\N\\n\,\x" * 1000)
        self.assertEqual(line.text, "A\n\n\\n,\\x" * 1000)
        self.assertLess(calls_made_by(lambda: line.text), 100)

    def test_start_is_not_searched_for_each_rule(self):
        lines = CountedList([Property("RRULE", "FREQ=DAILY")] * 100)
        standardize(Component("VTODO", lines))
        self.assertLess(lines.passes, 10)

    def test_a_value_can_begin_with_two_slashes(self):
        found = card("FN:Ada\r\nNOTE://server/share\r\nhttps://a.test\r\nHTTP://b.test", "3.0")
        self.assertEqual(found.text("FN"), "Ada")
        self.assertEqual(found.text("NOTE"), "//server/share\nhttps://a.test\nHTTP://b.test")

    def test_the_parameters_of_a_line_are_read_once(self):
        line = Property(
            "ATTENDEE", "mailto:a@b.test", ";CN=E" * 10_000 + ';X=";ROLE=no";role=CHAIR'
        )
        for name, value in (("CN", "E"), ("ROLE", "CHAIR"), ("RSVP", "")):
            self.assertEqual(line.parameter(name), value)
            self.assertLess(calls_made_by(lambda name=name: line.parameter(name)), 100)

    def test_port_with_thousands_of_digits(self):
        self.assertRaises(ConfigurationError, parse_address, "a.test:" + "5" * 5000)

    def test_empty_rows_of_a_table_cost_no_calls(self):
        text = "a;b\n" + "; \r\n\n" * 5000 + ";c"
        rows = [(each.line, each.cells) for each in read_rows(text)]
        self.assertEqual(rows, [(1, ["a", "b"]), (10_002, ["", "c"])])
        self.assertLess(calls_made_by(lambda: list(read_rows(text))), text.count("\n"))

    def test_a_sheet_has_no_columns_before_the_first(self):
        cells = b'<c number-columns-repeated="-5"/><c><p>a</p></c>'
        _, _, sheet, *_ = office_files(b"<table-row>%b</table-row>" % cells)
        self.assertIn(b'<th scope="col">A</th>', office_html.render(sheet))

    def test_an_unfinished_tag_is_not_parsed_again_from_each_bracket(self):
        page = b"R&amp;D <p>at AT&T" + b"<m" * 2000
        self.assertEqual(read_text("html", page), (b"R&D at AT&T", ""))
        self.assertEqual(read_text("html", b"at AT&T"), (b"at AT&T", ""))
        self.assertLess(calls_made_by(lambda: read_text("html", page)), 1000)

    def test_a_chat_message_is_searched_for_a_diff_once(self):
        pattern = Mock(wraps=_dialect._DIFF)
        self.patch(_dialect, "_DIFF", pattern)
        _dialect.parse("- a\n" * 20)
        self.assertEqual(pattern.search.call_count, 1)

    def test_the_header_after_zero_bytes_in_an_mbox_file_ends_at_the_next_such_line(self):
        counting = Mock(wraps=mbox_splitter.count_usual_fields)
        self.patch(mbox_splitter, "count_usual_fields", counting)
        text = b"From 26\nFrom: a@b\n\0" * 100
        self.assertEqual(len(list(mbox_splitter.Splitter(iter([text]), 10_000).messages())), 100)
        self.assertLess(sum(len(each.args[0]) for each in counting.call_args_list), len(text))

    def test_a_formula_is_searched_once_for_the_ends_of_its_intersections(self):
        def stored():
            tokens = formulas.tokenize("@(" * 200 + "A:A" + ")" * 200)
            return formulas.as_stored(tokens, "", is_array=True)

        self.assertEqual(stored(), "_xlfn.SINGLE((" * 200 + "A:A" + "))" * 200)
        self.assertLess(calls_made_by(stored), 20_000)

    def test_the_name_of_a_sheet_does_not_begin_within_doubled_apostrophes(self):
        """Otherwise the pattern would scan the rest of the formula once for each pair."""
        self.assertIsNone(re.compile(references.QUOTED).match("a''b''c'", 2))

    def test_a_formula_with_more_levels_than_excel_allows_characters_is_refused(self):
        refusal = self.assertRaises(Refused, formulas.tokenize, "{" * 9000)
        self.assertEqual(refusal.problem, "too_large")

    def test_an_intersection_has_only_one_sign(self):
        self.assertFalse(formulas.is_well_formed(formulas.tokenize("@@A:A")))

    def test_a_column_with_thousands_of_letters_is_no_huge_number(self):
        self.assertTrue(references.MAX_COLUMNS <= references.column_index("A" * 5000) < 2**32)
