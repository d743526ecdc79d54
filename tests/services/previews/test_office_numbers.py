"""The formats of cells."""

from hypothesis import given, settings, strategies
from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.previews.office_format_codes import built_in_code, region_of_names
from penncloud.services.previews.office_numbers import format_number, format_text

JUNE_3 = 47637.6
ACCOUNTING = r'_-* #,##0.00\ "€"_-;\-* #,##0.00\ "€"_-;_-* "-"??\ "€"_-;_-@_-'
GERMAN = (
    (0.30000000000000004, "General", "0,3"),
    (1250, 3, "1.250"),
    (-1234567.125, 4, "-1.234.567,13"),
    (0.125, "0%", "13%"),
    (12, '0"%"', "12%"),
    (-1234.5, r"#,##0.00\ [$€-407];[Red]\-#,##0.00", "-1.234,50"),
    (1234.5, "[$$-409]#,##0.00", "$1.234,50"),
    (1234.5, ACCOUNTING, "1.234,50 €"),
    (0, ACCOUNTING, "- €"),
    (-5, "0;(0)", "(5)"),
    (-0.001, "0.00", "0,00"),
    (3, '0 "days; or so"', "3 days; or so"),
    (501, "00000", "00501"),
    (1500, '0.0,"k"', "1,5k"),
    (0.5, "#.0#", ",5"),
    (2155551234, r"[<=9999999]###\-####;\(###\)\ ###\-####", "(215) 555-1234"),
    (99999, 11, "1,00E+05"),
    (0.0123, 48, "12,3E-3"),
    (2.75, 12, "2 3/4"),
    (0.5, "?/8", "4/8"),
    (1.96875, "# ??/32", "1 31/32"),
    (-1.96, 13, "-1 24/25"),
    (1.99, 12, "2"),
    (3.01, "?/?", "3/1"),
    (7, "@", "7"),
    (4006381333931, "General", "4006381333931"),
    (7, "[$-409]", "7"),
    (-1.5, "[$-409]", "-1,5"),
    (-1.5, "[Red]", "-1,5"),
    (-1.5, "*-_)", "-1,5"),
    (4006381333931, "[Color 3]General", "4006381333931"),
    (7, ";;;", ""),
    (1.5, "0 km", "1,5"),
    (JUNE_3, 14, "03.06.2030"),
    (JUNE_3, 15, "03. Jun 30"),
    (JUNE_3, 22, "03.06.2030 14:24"),
    (JUNE_3, 18, "2:24 PM"),
    (JUNE_3, "dd/mm/yyyy", "03.06.2030"),
    (JUNE_3, "m/d/yyyy", "6/3/2030"),
    (JUNE_3, "ddd m/d", "Mo. 6/3"),
    (JUNE_3, "dd/mm/ hh:mm", "03.06. 14:24"),
    (JUNE_3, "[$-809]dd/mm/yyyy", "03/06/2030"),
    (JUNE_3, "[$-FC22]d mmmm", "3 червня"),
    (JUNE_3, r"dddd\,\ d\.\ mmmm", "Montag, 3. Juni"),
    (JUNE_3, "[$-40C]d mmmm yy;@", "3 juin 30"),
    (JUNE_3, "[$-ru-RU]d mmmm", "3 июня"),
    (JUNE_3, r"[$-F800]dddd\,\ mmmm\ dd\,\ yyyy", "Montag, 3. Juni 2030"),
    (JUNE_3, r"[$-F400]h:mm:ss\ AM/PM", "14:24:00"),
    (-365, "yyyy-mm-dd", "1898-12-30"),
    (1.5, "[h]:mm", "36:00"),
    (-0.25, "[h]:mm", "-6:00"),
    (-0.26, "[h]:mm", "-6:14"),
    (0.001, 47, "01:26,4"),
    (-0.001, 45, "-01:26"),
    (47637.999999, 22, "04.06.2030 00:00"),
    (JUNE_3, "d/m/bbbb", "3.6.2573"),
    (JUNE_3, '上午/下午h"时"', "下午2时"),
    (1e9, 14, "1000000000"),
)


def shown(value, code, region):
    code = built_in_code(code, region) if isinstance(code, int) else code
    return format_number(str(value), code, region)


class NumberFormatTests(SynchronousTestCase):
    def test_codes(self):
        for value, code, text in GERMAN:
            self.assertEqual(shown(value, code, "de"), text, code)

    def test_built_in_formats_follow_the_region(self):
        for region, *texts in (
            ("", "2030-06-03", "1,250.00"),
            ("en-US", "6/3/2030", "1,250.00"),
            ("en-GB", "03/06/2030", "1,250.00"),
            ("en-ZA", "2030/06/03", "1\xa0250,00"),
            ("fr", "03/06/2030", "1\u202f250,00"),
            ("zh-Hans-CN", "2030/6/3", "1,250.00"),
        ):
            self.assertEqual([shown(JUNE_3, 14, region), shown(1250, 4, region)], texts)

    def test_a_date_with_a_language_has_its_separator(self):
        self.assertEqual(shown(JUNE_3, r"[$-407]d/\ mmmm\ yyyy;@", "en-US"), "3. Juni 2030")

    def test_only_the_beginning_of_an_overlong_code_is_searched(self):
        self.assertEqual(region_of_names("0" * 500 + "[$-407]", "fr"), "fr")

    def test_dates_of_old_macs_count_from_1904(self):
        self.assertEqual(format_number("1", "yyyy-mm-dd", is_from_1904=True), "1904-01-02")
        self.assertEqual(format_number("1.5", "[h]:mm", is_from_1904=True), "36:00")

    def test_texts_have_their_own_section(self):
        codes = ("0.0", '"Dr. "@', ACCOUNTING, ";;;")
        self.assertEqual([format_text("Who", x) for x in codes], ["Who", "Dr. Who", "Who", ""])

    @settings(derandomize=True, deadline=None, database=None)
    @given(strategies.floats(), strategies.text('0#?/,.%"\\[]$;_ dhmsE+<1@'))
    def test_every_format_gives_a_text(self, number, code):
        self.assertIsInstance(shown(number, code, "de"), str)
