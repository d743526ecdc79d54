"""Turns a room's verdict into its REPLY, into a text for the organizer, and into other invitations."""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress
from datetime import tzinfo

from attrs import frozen

from penncloud.platform.i18n import tr, translate
from penncloud.services.calendars.ical.objects import CalendarObject
from penncloud.services.calendars.ical.series import Occurrence
from penncloud.services.calendars.scheduling.collisions import Verdict
from penncloud.services.calendars.scheduling.incoming import apply_reply, method_of
from penncloud.services.calendars.scheduling.outgoing import reply
from penncloud.services.calendars.scheduling.participants import (
    COMMENT,
    answer_of,
    attendees,
    set_attendees,
    without_bookkeeping,
)
from penncloud.services.calendars.scheduling.texts import days_text
from penncloud.services.calendars.scheduling.versions import draft_of, stamp_of, written
from penncloud.services.collections.collections import BadObject


@frozen
class RoomReply:
    """The reply of the room `name` at `address`. `news` tells the organizer of a new refusal, or is ""."""

    name: str
    address: str
    message: CalendarObject
    news: str


def room_reply(
    name: str, address: str, request: CalendarObject, verdict: Verdict, zone: tzinfo
) -> RoomReply:
    """Build a reply with a component for each taken occurrence. Its comments are in the reader's language."""
    reasons = {each.key: (each, verdict.refusal) for each in written(request)}
    reasons |= {x.occurrence.key: (x.occurrence, x.reason) for x in verdict.taken}
    answers = [(each, "DECLINED" if reason else "ACCEPTED") for each, reason in reasons.values()]
    message = draft_of(reply(request, answers, [address], stamp_of(request.components[0])))
    for event, (_, reason) in zip(message.components, reasons.values(), strict=True):
        set_attendees(event, [address], **{COMMENT: translate(reason)})
    new = [why for each, why in reasons.values() if why and not _was_declined(each, address)]
    news = new[0] if new else ""
    if news and request.series.first and not verdict.refusal:
        news = tr(
            "It is taken on {days}, and booked for the other events.",
            days=days_text([each.occurrence for each in verdict.taken], zone),
        )
    return RoomReply(name, address, message, news)


def with_room_replies(message: CalendarObject, replies: Iterable[RoomReply]) -> CalendarObject:
    """Return an invitation that names a room as the location only where the room is booked."""
    if method_of(message) != "REQUEST":
        return message
    answered = message
    for each in replies:
        with suppress(BadObject):
            answered = apply_reply(answered, each.message, each.address) or answered
    if answered is message:
        return message
    draft = draft_of(answered)
    for event in draft.components:
        event.properties = list(map(without_bookkeeping, event.properties))
    return CalendarObject.build(draft.calendar)


def _was_declined(occurrence: Occurrence, address: str) -> bool:
    return answer_of(attendees(occurrence.component)[address]) == "DECLINED"
