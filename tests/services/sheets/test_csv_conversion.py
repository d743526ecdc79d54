"""The xlsx copy of a CSV file."""

import msgspec
from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.sheets import child
from penncloud.services.sheets.protocol import Refused, Request
from tests.services.sheets.workbooks import values


def _converted(text):
    request = Request("convert", "csv", msgspec.Raw(b"[]"), "Data")
    return values(child.perform(request, text.encode()).data)


class ConversionTests(SynchronousTestCase):
    def test_numbers_and_iso_dates_become_values(self):
        rows = _converted("2027-01-08, -1.5,2e-3\n2027-01-09 10:30,1.234,7\n")
        self.assertEqual(rows, [["2027-01-08", -1.5, 0.002], ["2027-01-09T10:30:00", 1.234, 7]])

    def test_a_text_that_excel_would_cut_off_is_refused(self):
        self.assertEqual(_converted("a" * 32_767), [["a" * 32_767]])
        for text in ("a" * 32_768, "👍" * 16_384):
            self.assertRaises(Refused, _converted, text)

    def test_what_a_number_or_formula_would_change_stays_text(self):
        texts = [
            "007",
            "+4930123",
            "1234567890123456",
            "=1+1",
            "12E3",
            "1/2",
            "2027-02-30",
            "1.2.3",
        ]
        self.assertEqual(
            _converted("\n".join(f"{each},x" for each in texts)), [[x, "x"] for x in texts]
        )

    def test_the_decimal_mark_is_that_of_the_clear_numbers(self):
        self.assertEqual(_converted("1,234;0,5\n1.234;2\n"), [[1.234, 0.5], ["1.234", 2]])
        self.assertEqual(_converted("1,234;0.5\n1.234;2\n"), [["1,234", 0.5], [1.234, 2]])

    def test_an_empty_file_is_an_empty_workbook(self):
        self.assertEqual(_converted(""), [])
