"""The choice of a later time."""

from __future__ import annotations

from datetime import datetime
from zoneinfo import ZoneInfo

from twisted.trial.unittest import SynchronousTestCase

from penncloud.web.core.errors import WebError
from penncloud.web.core.time_zones import later_time

_BERLIN = ZoneInfo("Europe/Berlin")
# A Saturday. The clocks go forward in the following night.
_NOW = "2026-03-28T23:30:20+01:00"


def _chosen(preset: str, typed: str = "", now: str = _NOW) -> str:
    unix_s = later_time(preset, typed, _BERLIN, datetime.fromisoformat(now).timestamp())
    return datetime.fromtimestamp(unix_s, _BERLIN).isoformat()


class LaterTests(SynchronousTestCase):
    def test_presets_follow_the_clocks_of_the_zone(self) -> None:
        self.assertEqual(_chosen("hour"), "2026-03-29T00:30:00+01:00")
        self.assertEqual(_chosen("hours"), "2026-03-29T03:30:00+02:00")
        self.assertEqual(_chosen("tomorrow"), "2026-03-29T08:00:00+02:00")
        self.assertEqual(_chosen("monday"), "2026-03-30T08:00:00+02:00")

    def test_on_a_monday_the_next_one_is_a_week_later(self) -> None:
        chosen = _chosen("monday", now="2026-03-30T00:30:00+02:00")
        self.assertEqual(chosen, "2026-04-06T08:00:00+02:00")

    def test_a_typed_time_is_in_the_zone_unless_it_names_one(self) -> None:
        self.assertEqual(_chosen("typed", "2026-04-01T09:15"), "2026-04-01T09:15:00+02:00")
        self.assertEqual(_chosen("typed", " 2026-04-01 09:15Z"), "2026-04-01T11:15:00+02:00")

    def test_a_refusal_names_the_cause(self) -> None:
        for typed, cause in (
            ("", "Choose a date"),
            ("soon", "Choose a date"),
            ("2026-03-28T23:30", "has passed"),
            ("0001-01-01T00:00", "has passed"),
            ("9999-12-31T23:59", "within a year"),
        ):
            error = self.assertRaises(WebError, _chosen, "typed", typed)
            self.assertIn(cause, error.message)
