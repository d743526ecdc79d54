"""The conversions of the feature `calendars`."""

from __future__ import annotations

from penncloud.services.migrations.converter import Converter


class CalendarsConverter(Converter):
    feature = "calendars"
