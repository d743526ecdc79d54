"""CalDAV scheduling: schedule tags and free/busy requests (RFC 6638). The service sends the messages."""

from __future__ import annotations

from typing import Final

from penncloud.services.calendars.ical.components import (
    Component,
    Property,
    new_calendar,
    parse_calendar,
)
from penncloud.services.calendars.ical.rules import TooManyRepetitions
from penncloud.services.calendars.ical.times import DAY_S, instant
from penncloud.services.calendars.ical.zones import Zones
from penncloud.services.calendars.scheduling.participants import address_of
from penncloud.services.calendars.scheduling.reception import TAG, schedule_tag
from penncloud.services.calendars.view import Item
from penncloud.services.collections.collections import BadObject
from penncloud.web.core.errors import WebError, sentence
from penncloud.web.core.request import WebRequest
from penncloud.web.dav.calendars.boxes import Box
from penncloud.web.dav.calendars.filters import TimeRange
from penncloud.web.dav.calendars.reports import free_busy
from penncloud.web.dav.core.call import Call
from penncloud.web.dav.core.errors import DavError, not_allowed
from penncloud.web.dav.core.xml import document, escape
from penncloud.web.dav.homes.names import OUTBOX, href
from penncloud.web.dav.homes.tree import Folder, Node

MAX_ASKED_ATTENDEES: Final = 100
MAX_ASKED_DAYS: Final = 400


def tag_of(node: Node[Folder] | None) -> str | None:
    """Return the schedule tag with its quotes. Only events with an organizer have one."""
    item = node.stored if node and not isinstance(node.folder, Box) else None
    if isinstance(item, Item) and (TAG in item.notes or b"\nORGANIZER" in item.data):
        return f'"{schedule_tag(item)}"'
    return None


def check_tag(request: WebRequest, node: Node[Folder] | None) -> bool:
    """Check the `If-Schedule-Tag-Match` header (RFC 6638, 8.3), and return whether it is present.

    Raises WebError if it doesn't match.
    """
    expected = request.getHeader("if-schedule-tag-match")
    if node and not node.is_collection and node.stored is None:
        return expected is not None  # The tag of a damaged event is lost with it.
    if expected is not None and '"{}"'.format(expected.strip().strip('"')) != tag_of(node):
        raise WebError(412, "The event has been changed in the meantime.")
    return expected is not None


async def post(call: Call) -> bytes:
    """Respond to a free/busy request for attendees (RFC 6638, 5)."""
    if call.path != (OUTBOX,):
        raise not_allowed("Only the outbox takes this method.", call.tree.methods)
    cloud, user = call.tree.cloud, call.tree.user
    asked, span = _read_request(call.request.data)
    organizer = asked.get("ORGANIZER")
    if organizer is None or not await cloud.scheduling.addresses.speaks_for(
        user, address_of(organizer)
    ):
        raise DavError(403, "The organizer has to be the user.", "<cal:valid-organizer/>")
    responses = []
    for line in asked.all("ATTENDEE"):
        status, data = "3.7;Invalid calendar user", ""
        try:
            times = await cloud.scheduling.availability.busy(
                user, address_of(line), *span, without_uid=asked.text("X-CALENDARSERVER-MASK-UID")
            )
        except TooManyRepetitions:
            status, times = "5.1;Service unavailable", None
        if times is not None:
            answer = free_busy(call.request.environment, span, times)
            answer.set(asked.get("UID") or answer.properties[0])
            answer.properties += [organizer, line]
            calendar = new_calendar([answer])
            calendar.properties.append(Property("METHOD", "REPLY"))
            text = escape(calendar.encode().decode()).replace("\r", "&#13;")
            status, data = "2.0;Success", f"<cal:calendar-data>{text}</cal:calendar-data>"
        responses.append(
            f"<cal:response><cal:recipient>{href(line.value)}</cal:recipient>"
            f"<cal:request-status>{status}</cal:request-status>{data}</cal:response>"
        )
    return document(call.request, "schedule-response", "".join(responses), "cal")


def _read_request(data: bytes) -> tuple[Component, TimeRange]:
    try:
        calendar = parse_calendar(data)
        asked = next(iter(calendar.named("VFREEBUSY")), Component("VFREEBUSY"))
        lines = filter(None, map(asked.get, ("DTSTART", "DTEND")))
        times = [instant(Zones(calendar).time(each)) for each in lines]
    except BadObject as error:
        raise DavError(400, sentence(error), "<cal:valid-calendar-data/>") from error
    if calendar.word("METHOD") != "REQUEST" or len(times) != 2:
        text = "The outbox takes only a REQUEST with a VFREEBUSY, which has a start and an end."
        raise DavError(400, text, "<cal:valid-scheduling-message/>")
    if len(asked.all("ATTENDEE")) > MAX_ASKED_ATTENDEES:
        text = f"Ask for at most {MAX_ASKED_ATTENDEES} attendees."
        raise DavError(403, text, "<cal:max-attendees-per-instance/>")
    if times[1] - times[0] > MAX_ASKED_DAYS * DAY_S:
        raise DavError(403, f"Ask for at most {MAX_ASKED_DAYS} days.", "<cal:max-date-time/>")
    return asked, TimeRange(*times)
