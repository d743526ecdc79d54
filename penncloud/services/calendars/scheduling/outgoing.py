"""Computes the iTIP messages for an organizer's or attendee's edit, and adjusts the edit (RFC 6638, 3.2).

A *draft* is a mutable copy of the edited event, before it is stored. An attendee is *served* if the server,
and not the user's app, sends the messages. Bare section numbers refer to RFC 6638.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from typing import Final, Literal

from attrs import evolve, frozen

from penncloud.services.calendars.ical.components import Component, Property, new_calendar
from penncloud.services.calendars.ical.fields import REQUIRED, visitor_language
from penncloud.services.calendars.ical.locations import place_of, write_place, write_rooms
from penncloud.services.calendars.ical.objects import CalendarObject, is_private
from penncloud.services.calendars.ical.series import Occurrence, sequence_of
from penncloud.services.calendars.ical.series_changes import rebuilt
from penncloud.services.calendars.ical.times import Time, instant, stamp_property, time_property
from penncloud.services.calendars.scheduling.absences import Absences, latest_occurrences, removed
from penncloud.services.calendars.scheduling.participants import (
    REPLY_STAMP,
    UNANSWERED,
    address_of,
    answer_of,
    attendees,
    find_attendee,
    is_served,
    is_uninvited,
    state_of,
    without_bookkeeping,
)
from penncloud.services.calendars.scheduling.versions import (
    PRIVATE,
    RULES,
    as_component,
    as_private,
    changed_exclusions,
    counterpart,
    differs,
    draft_of,
    is_cancelled,
    is_moved,
    organizer_line,
    taken_occurrences,
    written,
)

# `refreshed`: only details such as the list of attendees have changed, and nobody is notified.
News = Literal["invited", "changed", "cancelled", "answered", "refreshed"]
# If more occurrences change at once, the whole series is sent.
MAX_SINGLE_MESSAGES: Final = 5
_MAX_COMPARED_DATES: Final = 100
_OF_ORGANIZER_ONLY: Final = ("X-MOZ-", "X-APPLE-TRAVEL", "CATEGORIES", "COLOR")
_IN_REPLY: Final = ("UID", "ORGANIZER", "SEQUENCE", "SUMMARY", "RECURRENCE-ID", "RRULE")
_TIMES: Final = ("DTSTART", "DTEND", "DURATION")
# `differs` compares the times by their meaning. Each attendee has their own TRANSP.
_NOT_COMPARED: Final = (
    *(*_TIMES, *RULES, "RECURRENCE-ID"),
    *("TRANSP", "DTSTAMP", "CREATED", "LAST-MODIFIED", "SEQUENCE"),
)


@frozen
class Message:
    """An iTIP message to send. `about` is the master or occurrence that its human-readable text describes."""

    news: News
    content: CalendarObject
    about: Occurrence


def revise_as_organizer(
    old: CalendarObject | None, draft: CalendarObject, own: Collection[str]
) -> None:
    """Copy the stored replies into a draft. Where times moved, reset them and increment SEQUENCE (3.2.8)."""
    for each in written(draft):
        event, before = each.component, counterpart(old, each.recurrence_id)
        earlier = attendees(before.component) if before else {}
        has_moved = before is None or is_moved(before, each)
        if old is not None:
            least = sequence_of(before.component if before else old.main)
            least += has_moved or bool(earlier.keys() - attendees(event).keys())
            if sequence_of(event) < least:
                event.set(Property("SEQUENCE", str(least)))
        for index, line in enumerate(event.properties):
            if line.name == "ATTENDEE" and is_served(line) and address_of(line) not in own:
                known = None if has_moved else earlier.get(address_of(line))
                asked = Property("ATTENDEE", "", f";PARTSTAT={UNANSWERED};RSVP=TRUE")
                state = state_of(known or asked)
                # An app can drop this parameter, which keeps the member out of mail to outsiders.
                if (stored := earlier.get(address_of(line))) and stored.parameter("MEMBER"):
                    state["MEMBER"] = stored.parameter("MEMBER")
                event.properties[index] = line.with_parameters(**state)


def update_answered(old: CalendarObject | None, draft: CalendarObject) -> None:
    """Copy a series' new title, description and place to the occurrences that were answered on their own.

    The reply of a room or a person has made them overrides, and an app changes only the master. Their own
    texts stay.
    """
    if old is None or old.series.master is None or draft.series.master is None:
        return
    former, master = old.series.master, draft.series.master
    answered = {each.key for some in taken_occurrences(old).values() for each in some}
    answered |= {x.key for x in old.series.overrides.values() if _has_own_reply(x, former)}
    old_place, new_place = place_of(former), place_of(master, former)
    for each in written(draft) if answered else ():
        before = counterpart(old, each.recurrence_id)
        if before is None or each.key not in answered:
            continue
        for name in ("SUMMARY", "DESCRIPTION"):
            is_inherited = (
                each.component.text(name) == before.component.text(name) == former.text(name)
            )
            if is_inherited and master.text(name) != former.text(name):
                each.component.set_text(name, master.text(name))
        places = {place_of(each.component, before.component), place_of(before.component)}
        if places == {old_place} and new_place != old_place:
            write_place(each.component, new_place)


def _has_own_reply(override: Occurrence, master: Component) -> bool:
    """Return whether somebody has replied to an occurrence that the organizer has not moved."""
    usual = attendees(master)
    return override.start == override.original and any(
        line.parameter(REPLY_STAMP)
        and address in usual
        and answer_of(line) != answer_of(usual[address])
        for address, line in attendees(override.component).items()
    )


def locate_in_rooms(
    old: CalendarObject | None, draft: CalendarObject, rooms: Collection[str]
) -> None:
    """Write a draft's rooms into its location. Those at the addresses `rooms` count until they decline.

    A room of a restored meeting counts only when it accepts, or any save would send the meeting again.
    """
    for each in written(draft):
        before = counterpart(old, each.recurrence_id)
        earlier = before.component if before else None
        lines = attendees(each.component) if rooms else {}
        stored = attendees(earlier) if rooms and earlier else {}
        invited_rooms = [
            x for x in rooms if x in lines and not (x in stored and is_uninvited(stored[x]))
        ]
        asked = [lines[x] for x in invited_rooms if answer_of(lines[x]) == UNANSWERED]
        write_rooms(each.component, list(filter(is_served, asked)), earlier)


def revise_as_attendee(old: CalendarObject, draft: CalendarObject, own: Collection[str]) -> None:
    """Copy the organizer's revision and the other attendees' replies into an attendee's draft.

    Apps increment SEQUENCE and DTSTAMP when they save, which would make the next update look outdated.
    """
    for each in written(draft):
        event, before = each.component, counterpart(old, each.recurrence_id)
        model = before.component if before else old.main
        for name in ("SEQUENCE", "DTSTAMP"):
            if line := model.get(name):
                event.set(line)
            elif name == "SEQUENCE":
                event.remove(name)
        others = {key: line for key, line in attendees(model).items() if key not in own}
        for index, line in enumerate(event.properties):
            known = others.get(address_of(line)) if line.name == "ATTENDEE" else None
            if known and answer_of(known) != answer_of(line):
                event.properties[index] = line.with_parameters(partstat=answer_of(known))


def invited(content: CalendarObject | None) -> dict[str, frozenset[str]]:
    """Return the attendees to whom the server sends messages, each with the keys of their components."""
    found: dict[str, set[str]] = {}
    for each in written(content) if content else ():
        for address, line in attendees(each.component).items():
            if is_served(line) and not is_cancelled(each.component):
                found.setdefault(address, set()).add(each.key)
    return {address: frozenset(keys) for address, keys in found.items()}


def only_served(content: CalendarObject | None) -> CalendarObject | None:
    """Return an event with only the attendees to whom the server sends scheduling messages.

    If that removes nobody, the same object is returned.
    """
    if content is None or not any(map(_unserved, content.components)):
        return content
    draft = draft_of(content)
    for event in draft.components:
        unserved = _unserved(event)
        event.properties = [
            x for x in event.properties if x.name != "ATTENDEE" or address_of(x) not in unserved
        ]
    return CalendarObject.build(draft.calendar)


def without_attendees(message: CalendarObject, addresses: Collection[str]) -> CalendarObject:
    if not addresses:
        return message
    calendar = message.calendar.copy()
    for event in calendar.named("VEVENT"):
        event.properties = [
            x for x in event.properties if x.name != "ATTENDEE" or address_of(x) not in addresses
        ]
    return CalendarObject.build(calendar)


def _unserved(event: Component) -> set[str]:
    return {address for address, line in attendees(event).items() if not is_served(line)}


def messages_to(
    addresses: Collection[str],
    old: CalendarObject | None,
    new: CalendarObject | None,
    stamp_s: float,
    *,
    is_mail: bool,
) -> list[Message]:
    """Return the messages that the attendee with these addresses gets for an organizer's change.

    A calendar of this cloud always gets all that the attendee is invited to. Gmail and Outlook expect a
    message for each occurrence that has changed.
    """
    has_new_privacy = bool(old and new and old.is_private != new.is_private)
    if old and new and new.is_private:
        old = as_private(old)  # A canceled copy stays in the attendee's calendar.
    had = [each for each in written(old) if _attends(each, addresses)] if old else []
    has = [each for each in written(new) if _attends(each, addresses)] if new else []
    if new is None or not has:
        ended = had[:1] if had and had[0].recurrence_id is None else had
        return [_cancellation(old, ended, stamp_s)] if old and ended else []
    whole = _message("REQUEST", new, _series_for(new, has), stamp_s)
    if old is None or not had:
        return [Message("invited", whole, has[0])]
    master, former = (x[0] if x[0].recurrence_id is None else None for x in (has, had))
    if former and not master and is_mail:
        return [_cancellation(old, [former], stamp_s), Message("invited", whole, has[0])]
    dates = changed_exclusions(old, new)
    if has_new_privacy or _is_news(former, master) or len(dates) > _MAX_COMPARED_DATES:
        return [Message("changed", whole, has[0])]
    singles = list(_single_messages(addresses, old, new, dates, stamp_s))
    if len(singles) > (MAX_SINGLE_MESSAGES if is_mail else 1):
        return [Message("changed", whole, has[0])]
    if is_mail and not singles and _has_other_hosts(had[0], has[0], addresses):
        return [Message("changed", whole, has[0])]
    if is_mail:
        return singles
    if singles:
        return [Message(singles[0].news, whole, singles[0].about)]
    is_same = _shared_lines(had) == _shared_lines(has)
    return [] if is_same else [Message("refreshed", whole, has[0])]


def reply_for(
    old: CalendarObject | None,
    new: CalendarObject | None,
    own: Collection[str],
    stamp_s: float,
    *,
    absences: tuple[Absences, Absences],
) -> Message | None:
    """Return the reply for a change by an attendee. Deleting declines (3.2.2.3, 3.2.2.4).

    absences: those before and after the change.
    """
    source = new or old
    assert source is not None
    deleted, restored = (removed(old, new), removed(new, old)) if old and new else ([], [])
    had_long_rest, has_long_rest = (bool(each.long_rests) for each in absences)
    answered = _newly_answered(old, new, own)
    if restored or had_long_rest != has_long_rest:
        # The organizer lets occurrences follow the series only if one reply has answered for both.
        answered = written(source) + restored
    is_for_series = any(each.recurrence_id is None for each in answered)
    if is_for_series and (had_long_rest or has_long_rest):
        answered += latest_occurrences(source if has_long_rest else old or source)
    answers = {
        x.key: (x, _answer(x, own) if new else "DECLINED") for x in answered if _answer(x, own)
    }
    if has_long_rest and "" in answers:
        answers[""] = answers[""][0], "DECLINED"
    answers |= {x.key: (x, "DECLINED") for x in deleted if _answer(x, own) not in ("", "DECLINED")}
    if not answers:
        return None
    about = next(iter(answers.values()))[0]
    if old and has_long_rest and not had_long_rest:
        about = old.find(absences[1].long_rests[0]) or about
    return Message("answered", reply(source, answers.values(), own, stamp_s), about)


def _newly_answered(
    old: CalendarObject | None, new: CalendarObject | None, own: Collection[str]
) -> list[Occurrence]:
    source, found = new or old, list[Occurrence]()
    assert source is not None
    has_series_changed = False
    for each in written(source):
        before = counterpart(old, each.recurrence_id)
        answer = _answer(each, own) and (_answer(each, own) if new else "DECLINED")
        # The organizer applies an answer for the series to the overrides that the reply leaves out.
        if answer and (has_series_changed or answer != (_answer(before, own) or UNANSWERED)):
            found.append(each)
            has_series_changed |= each.recurrence_id is None
    return found


def reply(
    source: CalendarObject,
    answers: Iterable[tuple[Occurrence, str]],
    own: Collection[str],
    stamp_s: float,
) -> CalendarObject:
    """Build a REPLY message. It includes the dates, without which Outlook cannot show it."""
    events = []
    for occurrence, answer in answers:
        event = as_component(occurrence)
        if line := find_attendee(event, own):
            event.properties = [x for x in event.properties if x.name in _IN_REPLY + _TIMES]
            event.properties.append(line.with_parameters(partstat=answer, rsvp=""))
            events.append(event)
    return _message("REPLY", source, events, stamp_s)


def split_for_mail(answer: Message) -> list[Message]:
    """Return a REPLY for a few occurrences as one for each, which is what Gmail and Outlook expect."""
    events = answer.content.components
    if answer.content.series.master or not 1 < len(events) <= MAX_SINGLE_MESSAGES:
        return [answer]
    return [
        Message(answer.news, rebuilt(answer.content, [each.component]), each)
        for each in written(answer.content)
    ]


def sent_from(answer: Message, attendee: Property) -> Message:
    """Return a REPLY as that of another attendee."""
    draft = draft_of(answer.content)
    for event in draft.components:
        for line in event.all("ATTENDEE"):
            event.set(attendee.with_parameters(partstat=answer_of(line), rsvp=""))
    return evolve(answer, content=CalendarObject.build(draft.calendar))


def declined_counter(
    source: CalendarObject, occurrence: Occurrence, address: str, stamp_s: float
) -> CalendarObject:
    """Return the DECLINECOUNTER for one attendee (RFC 5546, 3.2.8)."""
    event = as_component(occurrence)
    line = find_attendee(event, [address])
    event.properties = [x for x in event.properties if x.name in _IN_REPLY + _TIMES or x is line]
    return _message("DECLINECOUNTER", source, [event], stamp_s)


def _answer(occurrence: Occurrence | None, own: Collection[str]) -> str:
    if occurrence is None or is_cancelled(occurrence.component):
        return ""
    line = find_attendee(occurrence.component, own)
    return answer_of(line) if line else ""


def _attends(occurrence: Occurrence, addresses: Collection[str]) -> bool:
    lines = attendees(occurrence.component)
    is_listed = any(each in lines and is_served(lines[each]) for each in addresses)
    return is_listed and not is_cancelled(occurrence.component)


def _shared_lines(occurrences: Iterable[Occurrence]) -> set[tuple[object, ...]]:
    """Return all that the attendees' copies take from the organizer, besides the times."""
    return {
        (each.key, *_meaning(line))
        for each in occurrences
        for line in each.component.properties
        if not line.name.startswith(_OF_ORGANIZER_ONLY + _NOT_COMPARED)
    }


def _meaning(line: Property) -> tuple[str, ...]:
    if line.name in ("ATTENDEE", "ORGANIZER"):
        role = line.parameter("ROLE").upper() or REQUIRED
        return line.name, address_of(line), line.parameter("CN"), role, answer_of(line)
    return line.name, line.parameters, line.text


def _has_other_hosts(before: Occurrence, after: Occurrence, addresses: Collection[str]) -> bool:
    """Return whether an attendee is the visitor of a booking, and now meets other people."""
    is_visitor = bool(visitor_language(find_attendee(before.component, addresses)))
    return is_visitor and attendees(before.component).keys() != attendees(after.component).keys()


def _is_news(before: Occurrence | None, after: Occurrence | None) -> bool:
    return differs(before, after) if before and after else before is not after


def _single_messages(
    addresses: Collection[str],
    old: CalendarObject,
    new: CalendarObject,
    dates: Iterable[Time],
    stamp_s: float,
) -> Iterator[Message]:
    overridden = [each.recurrence_id for each in written(old) + written(new)]
    originals = {instant(each): each for each in (*dates, *overridden) if each}
    count = 0
    for _, original in sorted(originals.items()):
        before, after = (
            each if (each := x.series.find(original)) and _attends(each, addresses) else None
            for x in (old, new)
        )
        if count <= MAX_SINGLE_MESSAGES and _is_news(before, after):
            count += 1
            if after:
                content = _message("REQUEST", new, [as_component(after)], stamp_s)
                yield Message("changed" if before else "invited", content, after)
            elif before:
                yield _cancellation(old, [before], stamp_s)


def _series_for(content: CalendarObject, attended: list[Occurrence]) -> list[Component]:
    """Return the components of an attendee, without the occurrences that are only for others (3.2.6)."""
    events, keys = [each.component.copy() for each in attended], {each.key for each in attended}
    if "" in keys:
        events[0].properties += [
            time_property("EXDATE", each.recurrence_id)
            for each in written(content)
            if each.recurrence_id and each.key not in keys
        ]
    return events


def _cancellation(source: CalendarObject, ended: list[Occurrence], stamp_s: float) -> Message:
    events = list(map(as_component, ended))
    for event in events:
        event.set(Property("SEQUENCE", str(sequence_of(event) + 1)))
        event.set(Property("STATUS", "CANCELLED"))
    return Message("cancelled", _message("CANCEL", source, events, stamp_s), ended[0])


def _message(
    method: str, source: CalendarObject, events: list[Component], stamp_s: float
) -> CalendarObject:
    organizer = organizer_line(source)
    for event in events:
        event.set(event.get("ORGANIZER") or organizer)
        # One private occurrence makes the series private, also for those who are not invited to it.
        if method in ("REQUEST", "CANCEL") and source.is_private and not is_private(event):
            event.set(PRIVATE)
        event.children = [each for each in event.children if each.name != "VALARM"]
        event.properties = [
            without_bookkeeping(line)
            for line in event.properties
            if not line.name.startswith(_OF_ORGANIZER_ONLY)
        ]
        event.set(stamp_property("DTSTAMP", stamp_s))
        event.set(Property("SEQUENCE", str(sequence_of(event))))
    calendar = new_calendar([*source.calendar.named("VTIMEZONE"), *events])
    calendar.properties.append(Property("METHOD", method))
    return CalendarObject.build(calendar)
