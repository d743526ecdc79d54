"""Dates in searches, as each region writes them."""

# ruff: noqa: RUF001

from datetime import UTC, datetime

import msgspec
from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.i18n.locales import choose_locale
from penncloud.services.base.text_index.dates import BadDate, parse_period
from penncloud.services.formats.folding import fold
from penncloud.services.mail.search.query import Circumstances, parse_query

APRIL_3 = datetime(2026, 4, 3, tzinfo=UTC).timestamp()
APRIL_4 = APRIL_3 + 24 * 3600


def period(text, accepted):
    return parse_period(fold(text), UTC, APRIL_4, choose_locale(accepted))


class RegionalDateTests(SynchronousTestCase):
    def test_forms_of_one_day(self):
        for accepted, texts in {
            "": ["3 April 2026"],
            "en-US": ["04/03/2026", "4/3/26", "3.4.26", "April 3rd, 2026"],
            "en-GB": ["03/04/2026"],
            "de": ["03.04.26", "gestern", "26年04月03日"],
            "fr": ["03/04/2026", "3 avr. 2026", "Hier"],
            "es": ["3 de abril de 2026", "03-04-2026", "ayer"],
            "zh-CN": ["２０２６年４月３日", "2026年四月3号", "26/04/03", "2026。4。3", "昨天"],
        }.items():
            for text in (*texts, "2026-04-03", "3.4.2026"):
                self.assertEqual(period(text, accepted), (APRIL_3, APRIL_4), (accepted, text))

    def test_local_words(self):
        for accepted, text, same in (
            ("de", "März 2026", "2026-03"),
            ("de-AT", "Jänner 2026", "2026-01"),
            ("de", "October 2026", "2026-10"),
            ("fr", "1er août 2026", "2026-08-01"),
            ("fr", "aujourd’hui", "today"),
            ("zh", "2026年十一月", "2026-11"),
        ):
            self.assertEqual(period(text, accepted), period(same, ""), text)

    def test_doubtful_dates_are_refused(self):
        for accepted, text in (
            ("", "03/04/2026"),
            ("en", "03/04/2026"),
            ("zh-CN", "03/04/2026"),
            ("zh-CN", "26.04.03"),
            ("de", "26-04-03"),
            ("fr", "3 jui 2026"),
            ("zh-CN", "4月3日"),
        ):
            self.assertRaises(BadDate, period, text, accepted)

    def test_stored_search_keeps_its_region(self):
        stored = msgspec.json.encode(Circumstances(region="en-US"))
        query = parse_query("on:04/03/2026", msgspec.json.decode(stored, type=Circumstances))
        self.assertEqual(query, parse_query("on:2026-04-03"))
