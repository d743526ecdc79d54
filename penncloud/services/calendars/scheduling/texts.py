"""Builds the human-readable text about invitations for mail and notifications."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import UTC, datetime, timedelta, tzinfo
from typing import Final

from penncloud.platform.i18n import Listed, tr, translate, trc, trn
from penncloud.services.base.notifications import Period
from penncloud.services.calendars.ical.components import Component, Property
from penncloud.services.calendars.ical.links import attachments_of
from penncloud.services.calendars.ical.locations import location_of
from penncloud.services.calendars.ical.series import Occurrence
from penncloud.services.calendars.ical.times import Time, instant, later, zone_of
from penncloud.services.calendars.scheduling.participants import (
    answer_of,
    is_optional,
    is_resource,
    label_of,
)
from penncloud.services.formats.times import day_message, period_message, weekday_text

NO_TITLE: Final = tr("(no title)")
_REPEATING: Final = ", repeating"
_MAX_TITLE_CHARACTERS: Final = 150


def title_of(event: Component) -> str:
    return " ".join(event.text("SUMMARY").split())[:_MAX_TITLE_CHARACTERS] or NO_TITLE


def time_span(start: Time, end: Time, zone: tzinfo | None = None) -> str:
    """Format a time span as day, times and zone name. The zone defaults to that of the start."""
    if not isinstance(start, datetime) or not isinstance(end, datetime):
        last = later(end, timedelta(days=-1))
        days = (start,) if last <= start else (start, last)
        return Listed.of((day_message(x, "yMMMEd", weekday_text(x)) for x in days), " \N{EN DASH} ")
    if start.tzinfo is not None:
        start, end = (each.astimezone(zone or start.tzinfo) for each in (start, end))
    period = period_message(start, end)
    return Listed.of((period, f"({zone_of(start)})"), " ") if zone_of(start) else period


def days_text(occurrences: Sequence[Occurrence], zone: tzinfo, limit: int = 10) -> str:
    """List the days of the first `limit` occurrences, and count the others. UTC keeps their own zone."""
    starts = sorted((each.start for each in occurrences), key=instant)
    if zone is not UTC:
        starts = [x.astimezone(zone) if isinstance(x, datetime) and x.tzinfo else x for x in starts]
    days = [day_message(each) for each in starts[:limit]]
    if more := len(starts) - len(days):
        days.append(trn("{count} more day", "{count} more days", more))
    return Listed.of(days)


def period_of(start: Time, end: Time, written: str) -> Period | None:
    """Return an event's time range for display in each reader's zone; None if it is all-day or floating.

    Those times need no conversion. The result belongs in a notification.
    """
    return Period(int(instant(start)), int(instant(end)), str(written)) if zone_of(start) else None


def when(about: Occurrence, zone: tzinfo | None = None) -> str:
    repeats = about.recurrence_id is None and about.component.get("RRULE")
    time = time_span(about.start, about.end, zone)
    return tr("{time}, repeating", time=time) if repeats else time


def notified_time(start: Time, end: Time, time: str) -> tuple[str, Period | None]:
    """Return an event's time for a notification: as text, and as a range to show in the reader's zone.

    `time` is a result of `when` or `time_span`.
    """
    period = period_of(start, end, time.removesuffix(_REPEATING))
    if period is None:
        return time, None
    return (
        period.written if period.written == time else tr("{time}, repeating", time=period.written)
    ), period


def author_of(news: str, event: Component) -> Property | None:
    return event.get("ATTENDEE" if news == "answered" else "ORGANIZER")


def headline(news: str, event: Component) -> tuple[str, str]:
    """Return a subject and a sentence for the first component of a message."""
    author = author_of(news, event)
    name, title = label_of(author), title_of(event)
    match answer_of(author) if news == "answered" and author else news:
        case "invited":
            subject = tr("Invitation: {title}", title=title)
            sentence = tr("{name} has invited you to “{title}”", name=name, title=title)
        case "changed":
            subject = tr("Updated invitation: {title}", title=title)
            sentence = tr("{name} has changed “{title}”", name=name, title=title)
        case "cancelled":
            subject = tr("Canceled: {title}", title=title)
            sentence = tr("{name} has canceled “{title}”", name=name, title=title)
        case "ACCEPTED":
            subject = tr("Accepted: {title}", title=title)
            sentence = tr("{name} has accepted “{title}”", name=name, title=title)
        case "TENTATIVE":
            subject = tr("Tentative: {title}", title=title)
            sentence = tr("{name} may attend “{title}”", name=name, title=title)
        case "DECLINED":
            subject = tr("Declined: {title}", title=title)
            sentence = tr("{name} has declined “{title}”", name=name, title=title)
        case _:
            subject = tr("Reply: {title}", title=title)
            sentence = tr("{name} has not decided on “{title}”", name=name, title=title)
    return subject, sentence


def _sentence_for_visitor(news: str, event: Component) -> str:
    """Return a headline that does not name the organizer, because the visitor may have made the change."""
    title = title_of(event)
    match news:
        case "invited":
            return tr("Your booking “{title}” is confirmed", title=title)
        case "changed":
            return tr("Your booking “{title}” has changed", title=title)
        case "cancelled":
            return tr("Your booking “{title}” is canceled", title=title)
    return headline(news, event)[1]


def link_to_booking(url: str) -> str:
    return Listed.of((tr("To reschedule or cancel, open this link:"), url), "\n")


def mail_text(news: str, event: Component, time: str, *, is_for_visitor: bool = False) -> str:
    """Return the body text of an invitation mail, in the reader's language."""
    sentence = _sentence_for_visitor(news, event) if is_for_visitor else headline(news, event)[1]
    lines: list[str] = [
        Listed.of((sentence, trc("the end of a sentence", ".")), ""),
        "",
        tr("When: {time}", time=time),
    ]
    if place := location_of(event):
        lines.append(tr("Where: {place}", place=place))
    if news in ("invited", "changed"):
        lines += [
            tr("Attachment: {name} {link}", name=x.name, link=f"<{x.url}>")
            for x in attachments_of(event)
            if x.url
        ]
        people = [each for each in event.all("ATTENDEE") if not is_resource(each)]
        if required := [label_of(each) for each in people if not is_optional(each)]:
            lines.append(tr("Who: {names}", names=", ".join(required)))
        if optional := [label_of(each) for each in people if is_optional(each)]:
            lines.append(tr("Optional: {names}", names=", ".join(optional)))
        lines += ["", event.text("DESCRIPTION")]
    return "\n".join(map(translate, lines)).strip() + "\n"
