"""The texts about invitations in mail and notifications."""

from __future__ import annotations

from datetime import datetime, timedelta, tzinfo
from typing import Final

from penncloud.services.base.notifications import Period
from penncloud.services.calendars.ical.components import Component
from penncloud.services.calendars.ical.links import attachments_of
from penncloud.services.calendars.ical.series import Occurrence
from penncloud.services.calendars.ical.times import Time, instant, later, zone_of
from penncloud.services.calendars.scheduling.participants import answer_of, label_of
from penncloud.services.formats.times import period_text, weekday_text

_OF_ORGANIZER: Final = {
    "invited": ("Invitation", "has invited you to"),
    "changed": ("Updated invitation", "has changed"),
    "cancelled": ("Canceled", "has canceled"),
}
_OF_ATTENDEE: Final = {
    "ACCEPTED": ("Accepted", "has accepted"),
    "TENTATIVE": ("Tentative", "may attend"),
    "DECLINED": ("Declined", "has declined"),
}
REPEATING: Final = ", repeating"
_MAX_TITLE_CHARACTERS: Final = 150


def title_of(event: Component) -> str:
    return " ".join(event.text("SUMMARY").split())[:_MAX_TITLE_CHARACTERS] or "(no title)"


def time_span(start: Time, end: Time, zone: tzinfo | None = None) -> str:
    """Return the day, the times and the name of the zone, which by default is that of the start."""
    if not isinstance(start, datetime) or not isinstance(end, datetime):
        last = later(end, timedelta(days=-1))
        days = (start,) if last <= start else (start, last)
        return " \N{EN DASH} ".join(map(weekday_text, days))
    if start.tzinfo is not None:
        start, end = (each.astimezone(zone or start.tzinfo) for each in (start, end))
    return period_text(start, end) + (f" ({zone_of(start)})" if zone_of(start) else "")


def period_of(start: Time, end: Time, written: str) -> Period | None:
    """Return None for whole days and floating times, which are the same in every zone."""
    return Period(int(instant(start)), int(instant(end)), written) if zone_of(start) else None


def when(about: Occurrence, zone: tzinfo | None = None) -> str:
    repeats = about.recurrence_id is None and about.component.get("RRULE")
    return time_span(about.start, about.end, zone) + (REPEATING if repeats else "")


def headline(news: str, event: Component) -> tuple[str, str]:
    """Return a subject and a sentence for the first component of a message."""
    author = event.get("ATTENDEE" if news == "answered" else "ORGANIZER")
    if news == "answered" and author:
        word, verb = _OF_ATTENDEE.get(answer_of(author), ("Reply", "has not decided on"))
    else:
        word, verb = _OF_ORGANIZER[news]
    return f"{word}: {title_of(event)}", f"{label_of(author)} {verb} “{title_of(event)}”"


def mail_text(news: str, event: Component, time: str) -> str:
    lines = [headline(news, event)[1] + ".", "", f"When: {time}"]
    if place := event.text("LOCATION"):
        lines.append(f"Where: {place}")
    if news in ("invited", "changed"):
        lines += [f"Attachment: {x.name} <{x.url}>" for x in attachments_of(event) if x.url]
        lines.append("Who: " + ", ".join(map(label_of, event.all("ATTENDEE"))))
        lines += ["", event.text("DESCRIPTION")]
    return "\n".join(lines).strip() + "\n"
