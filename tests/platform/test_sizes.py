"""Sizes and quotas as people type them."""

from hypothesis import given, settings
from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.text.sizes import GB, BadSize, parse_quota, parse_size, quota_text

quick = settings(max_examples=200, derandomize=True, deadline=None, database=None)


class QuotaTests(SynchronousTestCase):
    def test_numbers_units_and_words_are_understood(self):
        for expected, texts in {
            1_500_000_000: ["1.5", "1,5", " 1,50 GB ", "1.500", "1500 MB", "1 500 MB", "1'500mb"],
            2 * GB: [
                "2",
                "2 GB",
                "2gb",
                "2G",
                "2\xa0GB",
                "2 Go",
                "2 gigabytes",
                "“2 GB”",
                "\uff12",
            ],
            GB // 2: ["500 MB", "500M", "0,5", ",5", ".5", "0,500", "500,000,000 B", "5e-1"],
            1000 * GB: ["1 TB", "1\u202f000", "1.000,0", "1,000.0 GB", "1_000"],
            2 * 1024**3: ["2GiB", "2 Gi", "2048 MiB"],
            100_000: ["100 kB", "100K", "100,000 bytes"],
            0: ["none", "None", "Unlimited", " no  limit", "∞"],
            None: ["default", "Default "],
        }.items():
            for text in texts:
                self.assertEqual(parse_quota(text), expected, text)

    def test_a_separator_that_may_be_for_thousands_is_asked_about(self):
        for text in ("1,500", "1,500 GB", "1.500 MB"):
            self.assertIn("1500 or 1.5?", str(self.assertRaises(BadSize, parse_quota, text)))

    def test_other_texts_are_refused(self):
        for text in (
            "",
            "0",
            "0 MB",
            "-1",
            "nan",
            "inf",
            "1e400",
            "2²",
            "1 5",
            "1,5,5",
            "5 10",
            "GB",
        ):
            self.assertRaises(BadSize, parse_quota, text)
        self.assertIn("unknown unit", str(self.assertRaises(BadSize, parse_quota, "2 GX")))

    def test_a_size_without_a_unit_is_in_bytes(self):
        self.assertEqual(parse_size("35,000"), 35_000)

    @quick
    @given(st.integers(0, 10**15 - 1))
    def test_a_quota_is_saved_as_it_is_shown(self, quota):
        self.assertEqual(parse_quota(quota_text(quota)), quota)

    @quick
    @given(st.text("0123456789.,' e+-_GMiB\u0663²", max_size=12))
    def test_any_text_is_a_positive_quota_or_refused(self, text):
        try:
            self.assertGreater(parse_quota(text), 0)
        except BadSize as error:
            self.assertIn(text.strip(), str(error))
