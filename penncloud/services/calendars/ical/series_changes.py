"""Moves, splits and edits recurring series. Each function returns the components of a new object.

The *master* component has the recurrence rule, and an *override* replaces one occurrence. A *position*
identifies an occurrence by its original start, see `series`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from datetime import UTC, datetime, time, timedelta
from itertools import takewhile
from math import inf

from attrs import evolve

from penncloud.services.calendars.ical.components import Component, Property
from penncloud.services.calendars.ical.objects import CalendarObject
from penncloud.services.calendars.ical.rules import (
    WEEKDAYS,
    Budget,
    is_on_one_day,
    month_end_day,
    month_end_parts,
    parse_rule,
    rule_parts,
    rule_text,
)
from penncloud.services.calendars.ical.series import MAX_QUERY_STEPS, Occurrence
from penncloud.services.calendars.ical.times import (
    EARLIEST,
    LATEST,
    Time,
    instant,
    later,
    time_property,
    time_text,
    wall_clock,
    zone_of,
)


def set_times(event: Component, start: Time, end: Time) -> None:
    if event.name == "VTODO":  # It keeps the kinds of times that it has.
        for name, value in (("DTSTART", start), ("DUE", end)):
            if event.get(name):
                event.set(time_property(name, value))
        return
    event.set(time_property("DTSTART", start))
    event.remove("DURATION", "DTEND")
    if end != start:  # RFC 5545, 3.8.2.2
        event.set(time_property("DTEND", end))


def set_rule(event: Component, rule: str, start: Time) -> None:
    """Set or remove RRULE. Its UNTIL gets the form that RFC 5545, 3.3.10 requires. Raises BadCalendarData."""
    rule = rule.strip().upper().removeprefix("RRULE:")
    if not rule:
        event.remove("RRULE")
        return
    parts, until = rule_parts(rule), parse_rule(rule, start).until
    parts = {name: value for name, value in parts.items() if not name.startswith("X-")}
    if until is not None:
        parts["UNTIL"] = time_text(_like(start, until))
    event.set(Property("RRULE", rule_text({"FREQ": parts["FREQ"]} | parts)))


def as_override(occurrence: Occurrence) -> Component:
    """Return an override component that describes only this occurrence."""
    event = occurrence.component.copy()
    event.remove("RRULE", "RDATE", "EXRULE", "EXDATE")
    event.set(time_property("RECURRENCE-ID", occurrence.original))
    set_times(event, occurrence.start, occurrence.end)
    return event


def without_override(content: CalendarObject, occurrence: Occurrence) -> list[Component]:
    """Return an object's components without one occurrence's override, keeping its effect on later ones."""
    series, position = content.series, occurrence.position
    kept = [series.master.copy()] if series.master else []
    kept += [each.component.copy() for key, each in series.overrides.items() if key != position]
    if position in series.overrides and series.range_at(position) is series.overrides[position]:
        for each in series.between(-inf, inf):
            if each.component is occurrence.component and each.position > position:
                kept.append(_as_range(each))
                break
            if each.position > position and each.position not in series.overrides:
                break
    return kept


def without_occurrence(content: CalendarObject, occurrence: Occurrence) -> list[Component]:
    kept = without_override(content, occurrence)
    if content.series.master is not None:
        kept[0].properties.append(time_property("EXDATE", occurrence.original))
    return kept


def before(content: CalendarObject, occurrence: Occurrence) -> list[Component]:
    """Return the components of the part of a series before an occurrence."""
    series, position = content.series, occurrence.position
    kept = [each.component.copy() for key, each in series.overrides.items() if key < position]
    if series.first is None or instant(series.first.start) >= position:
        return kept
    master, start = series.first.component.copy(), series.first.start
    last = wall_clock(occurrence.recurrence_id or start) - timedelta(seconds=1)
    master.remove("RRULE")
    for source in series.first.component.all("RRULE"):
        parts = rule_parts(source.value)
        if parts and any(
            parse_rule(source.value, start).between(last, LATEST, Budget(MAX_QUERY_STEPS))
        ):
            parts |= {"COUNT": "", "UNTIL": time_text(_like(start, last))}
        master.properties.append(source._replace(value=rule_text(parts)))
    map_dates(content, master, lambda each: each if instant(each) < position else None)
    return [master, *kept]


def following(content: CalendarObject, occurrence: Occurrence) -> list[Component]:
    """Return the components of the part of a series from an occurrence on."""
    series, position = content.series, occurrence.position
    kept = [each.component.copy() for key, each in series.overrides.items() if key >= position]
    if (first := series.first) is None:
        return kept
    start = occurrence.recurrence_id or first.start
    master = first.component.copy()
    set_times(master, start, later(start, first.end - first.start))
    master.remove("RRULE")
    for source in first.component.all("RRULE"):
        parts = rule_parts(source.value)
        if parts and (rule := parse_rule(source.value, first.start)).count:
            left = sum(1 for _ in rule.between(wall_clock(start), LATEST, Budget(MAX_QUERY_STEPS)))
            parts = parts | {"COUNT": str(left)} if left else {}
        if parts:
            master.properties.append(source._replace(value=rule_text(parts)))
    map_dates(content, master, lambda each: each if instant(each) >= position else None)
    if series.range_at(position) and position not in series.overrides:
        kept.append(_as_range(occurrence))
    return [master, *kept]


def moved(
    content: CalendarObject, occurrence: Occurrence, start: Time, end: Time, rule: str | None
) -> list[Component]:
    """Move the whole series so that `occurrence` gets `start` and `end`. `rule` None keeps the rule.

    The other occurrences get only what has changed for this one: the day, the time of day, or the length.
    With the same rule, the third occurrence stays the third, with its override or exclusion. With another
    rule, these stay on their days, and overrides of days without an occurrence are dropped.
    """
    series, first = content.series, content.series.first
    assert first is not None
    master, old_rule = first.component.copy(), first.component.text("RRULE")
    if rule == "" or not series.repeats:
        master.remove("RDATE", "EXDATE", "EXRULE")
        set_times(master, start, end)
        set_rule(master, rule or "", start)
        return [master]
    has_new_clock = _clock_of(start) != _clock_of(occurrence.start)
    shown, wanted = occurrence.start, start
    if has_new_clock and not first.is_all_day:
        shown = series.aligned(shown)
        if zone_of(start) is not None and zone_of(start) == zone_of(occurrence.start):
            wanted = series.aligned(start)
    days = wall_clock(wanted).date() - wall_clock(shown).date()
    is_moved = (time_property("", start), end) != (
        time_property("", occurrence.start),
        occurrence.end,
    )
    new_start, length = later(first.start, days), first.end - first.start
    if has_new_clock:
        new_start = later(wanted, wall_clock(first.start).date() - wall_clock(shown).date())
    has_new_length = end - start != occurrence.end - occurrence.start
    is_timed = isinstance(new_start, datetime)
    if is_timed == first.is_all_day or (has_new_length and is_timed == isinstance(start, datetime)):
        length = end - start
    text = _moved_rule(old_rule, first.start, wanted, days) if rule is None else rule
    if text and (days or rule is not None):
        new_start = _nearest(text, new_start, is_new_rule=rule is not None)
    set_times(master, new_start, later(new_start, length))
    if text != old_rule or is_moved:
        set_rule(master, text, new_start)
    pairs = _pairs(content, text, new_start) if rule is None and text else {}

    def translate(old: Time) -> Time:
        shifted = later(old, days if rule is None else timedelta())
        if has_new_clock:
            shifted = later(new_start, wall_clock(shifted).date() - wall_clock(new_start).date())
        return pairs.get(instant(old)) or shifted

    map_dates(content, master, translate)
    components, check = [master], rebuilt(content, [master]).series
    positions = {check.position(translate(x.original)) for x in series.overrides.values()}
    given = positions if rule is None else check.given_among(positions)
    for position, override in series.overrides.items():
        old = override.original
        event, new = override.component.copy(), translate(old)
        if check.position(new) in given:
            scope = (event.get("RECURRENCE-ID") or Property("", "")).parameter("RANGE")
            event.set(time_property("RECURRENCE-ID", new).with_parameters(range=scope))
            if position == occurrence.position:
                set_times(event, start, end)
            elif (override.start, override.end - override.start) == (old, first.end - first.start):
                set_times(event, new, later(new, length))
            components.append(event)
    return components


def _clock_of(value: Time) -> tuple[time, str] | None:
    """Return the time of day with the name of its zone, or None for a date."""
    return (value.time(), str(value.tzinfo)) if isinstance(value, datetime) else None


def rebuilt(content: CalendarObject, components: list[Component]) -> CalendarObject:
    """Return an object with other components. Raises BadObject."""
    others = [each for each in content.calendar.children if each.name != content.kind]
    calendar = Component("VCALENDAR", list(content.calendar.properties), others + components)
    return CalendarObject.build(calendar)


def _as_range(occurrence: Occurrence) -> Component:
    event = as_override(occurrence)
    event.set(event.all("RECURRENCE-ID")[0].with_parameters(range="THISANDFUTURE"))
    return event


def _like(start: Time, local: datetime) -> Time:
    """Convert a wall-clock time to the form of `start`: a date, a floating time, or a time in its zone."""
    return local.replace(tzinfo=start.tzinfo) if isinstance(start, datetime) else local.date()


def map_dates(
    content: CalendarObject,
    master: Component,
    translate: Callable[[Time], Time | None],
    names: tuple[str, ...] = ("RDATE", "EXDATE"),
) -> None:
    """Replace or drop each RDATE and EXDATE."""
    sources = [line for name in names for line in master.all(name)]
    master.remove(*names)
    for source in sources:
        for text in filter(str.strip, source.value.split(",")):
            begin, is_period, finish = text.partition("/")
            old = content.series.aligned(content.zones.time(source, begin))
            if (new := translate(old)) is None:
                continue
            line = time_property(source.name, new)
            if is_period and isinstance(new, datetime):
                if "P" not in finish.upper():
                    length = content.series.aligned(content.zones.time(source, finish)) - old
                    finish = time_property("", later(new, length)).value
                line = line._replace(value=f"{line.value}/{finish}").with_parameters(value="PERIOD")
            master.properties.append(line)


def _moved_rule(rule: str, old_start: Time, start: Time, days: timedelta) -> str:
    """Return the rule for a series of which one occurrence has moved by some days to `start`."""
    parts = rule_parts(rule)
    if parts.get("UNTIL"):
        old = parse_rule(rule, old_start)
        assert old.until is not None
        low = wall_clock(later(old.until, timedelta(days=-400)))
        last = max(old.between(low, LATEST, Budget(MAX_QUERY_STEPS)), default=old.until)
        # The second Tuesday and the second Friday of a month are not always three days apart.
        slack = timedelta(days=14 if days and parts["FREQ"] in ("MONTHLY", "YEARLY") else 0)
        parts["UNTIL"] = time_text(later(last.date(), days + slack))
    if not days:
        return rule_text(parts)
    weekdays = [each for each in parts.get("BYDAY", "").split(",") if each]
    if parts.get("FREQ") in ("DAILY", "WEEKLY") and weekdays:

        def shifted(day: str) -> str:
            return WEEKDAYS[(WEEKDAYS.index(day[-2:]) + days.days) % 7]

        parts["BYDAY"] = ",".join(map(shifted, weekdays))
        if len(weekdays) > 1 and parts.get("INTERVAL", "1") != "1":
            parts["WKST"] = shifted(parts.get("WKST") or "MO")
    elif len(weekdays) == 1 and (len(weekdays[0]) > 2 or parts.get("BYSETPOS")):
        was_last = "-" in weekdays[0] + parts.pop("BYSETPOS", "")
        is_last = later(start, timedelta(days=7)).month != start.month
        week = -1 if is_last and (was_last or start.day > 28) else (start.day + 6) // 7
        parts["BYDAY"] = f"{week}{WEEKDAYS[start.weekday()]}"
    return _on_new_date(parts, old_start, start) if parts else ""


def _on_new_date(parts: dict[str, str], old_start: Time, start: Time) -> str:
    """Return a rule with the day and month of `start`, if it names a single one."""
    is_at_end = bool(month_end_day(parse_rule(rule_text(parts), old_start)))
    if is_at_end:
        parts |= {"BYMONTHDAY": str(start.day), "BYSETPOS": ""}
    for name, value in (("BYMONTHDAY", start.day), ("BYMONTH", start.month)):
        if parts.get(name) and "," not in parts[name]:
            parts[name] = str(value)
    frequency = parts["FREQ"]
    # A series that has left out no month leaves out none on its new day.
    had_gaps = not is_at_end and month_end_parts(frequency, old_start.month, old_start.day)
    if not had_gaps and is_on_one_day(parse_rule(rule_text(parts), start)):
        parts |= month_end_parts(frequency, start.month, start.day)
    return rule_text(parts)


def first_of_rule(rule: str, start: Time) -> Time:
    """Return the first time of a rule, so that a series on Mondays does not begin with a Sunday."""
    return _nearest(rule, start, is_new_rule=True)


def _nearest(rule: str, start: Time, *, is_new_rule: bool) -> Time:
    parts = rule_parts(rule.strip().upper().removeprefix("RRULE:")) | {
        "COUNT": "",
        "UNTIL": "",
        "INTERVAL": "",
    }
    local, week = wall_clock(start), timedelta(days=0 if is_new_rule else 7)
    parsed = evolve(parse_rule(rule_text(parts), start), start=wall_clock(later(local, -week)))
    found = parsed.between(EARLIEST, LATEST, Budget(MAX_QUERY_STEPS))
    near = [next(found, local), *takewhile(lambda each: each <= local + week, found)]
    return _like(start, min(near, key=lambda each: abs(each - local)))


def _pairs(content: CalendarObject, rule: str, start: Time) -> dict[float, Time]:
    """Map each old occurrence start to its new start after a change of the recurrence rule.

    The map ends at the series' last exception.
    """
    series = content.series
    if not series.rules or (last := series.last_exception()) is None:
        return {}
    assert series.first is not None
    olds = series.rules[0].between(EARLIEST, last, Budget(MAX_QUERY_STEPS))
    news: Iterator[datetime] = parse_rule(rule, start).between(
        EARLIEST, LATEST, Budget(2 * MAX_QUERY_STEPS)
    )
    zone = zone_of(series.first.start) or UTC
    return {instant(old, zone): _like(start, new) for old, new in zip(olds, news, strict=False)}
