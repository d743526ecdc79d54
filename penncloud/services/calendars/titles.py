"""The titles of events as they are shown. Those that the cloud has written are stored in English."""

from __future__ import annotations

from typing import Final

from penncloud.platform.i18n import tr, trc
from penncloud.services.calendars.ical.components import Component
from penncloud.services.calendars.view import BusyTimes, CalendarView, Item

BIRTHDAY_OF: Final = "Birthday of "
BUSY: Final = trc("has no time", "Busy")


def event_title(
    view: CalendarView[BusyTimes], item: Item, event: Component, max_chars: int | None = None
) -> str:
    """Return a message, the author's text, or "" if there is none."""
    if item.is_masked:
        return BUSY
    title = event.text("SUMMARY")[:max_chars].strip()
    if title.startswith(BIRTHDAY_OF) and view.has_birthdays:
        return tr("Birthday of {name}", name=title.removeprefix(BIRTHDAY_OF))
    return title
