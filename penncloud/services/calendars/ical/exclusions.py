"""Finds the occurrences that an edit removes from a series, with EXDATE or by an earlier end."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from itertools import islice
from math import inf

from penncloud.services.calendars.ical.components import Property
from penncloud.services.calendars.ical.objects import CalendarObject
from penncloud.services.calendars.ical.rules import TooManyRepetitions, rule_parts
from penncloud.services.calendars.ical.series import sequence_of
from penncloud.services.calendars.ical.series_changes import map_dates, rebuilt
from penncloud.services.calendars.ical.times import Time, instant, parse_time


def exclusions_of(content: CalendarObject | None) -> dict[float, Time]:
    """Return the EXDATE values of a series, keyed by `Series.position`."""
    if content is None or content.series.master is None:
        return {}
    times = [
        content.series.aligned(content.zones.time(line, text))
        for line in content.series.master.all("EXDATE")
        for text in filter(str.strip, line.value.split(","))
    ]
    return {instant(each): each for each in times}


def deleted_keys(old: CalendarObject, new: CalendarObject, limit: int) -> list[str]:
    """Return the keys of up to `limit` occurrences that only the new version excludes."""
    if not new.main.get("EXDATE") or not _starts_alike(old, new):
        return []
    excluded = exclusions_of(new)
    added = sorted(excluded.keys() - exclusions_of(old).keys())
    found = (old.series.find(excluded[each]) for each in added)
    keys = []
    with suppress(TooManyRepetitions):
        for key in islice((each.key for each in found if each and each.key), limit):
            keys.append(key)
    return keys


def first_cut_off(old: CalendarObject, new: CalendarObject) -> str:
    """Return the key of the first occurrence beyond the end of a shortened series, or ""."""
    if all(old.main.all(name) == new.main.all(name) for name in ("RRULE", "RDATE")):
        return ""
    if not _starts_alike(old, new) or new.bounds[1] == inf:
        return ""
    if not _frequencies(new) <= _frequencies(old):
        return ""  # The rule is replaced, not shortened.
    beyond = []
    with suppress(TooManyRepetitions):
        last = max((each.position for each in new.series.between(-inf, inf)), default=-inf)
        for each in old.series.between(-inf, inf):
            if each.position > last:
                beyond.append(each)
                # The overrides come first, and then the others in order.
                if each.position not in old.series.overrides:
                    break
    return min(beyond, key=lambda each: each.position).key if beyond else ""


def _frequencies(content: CalendarObject) -> set[str]:
    return {rule_parts(each.value).get("FREQ", "") for each in content.main.all("RRULE")}


def _starts_alike(old: CalendarObject, new: CalendarObject) -> bool:
    """Return whether a series has kept its start. Otherwise its exclusions and its end move with it."""
    before, after = old.series.first, new.series.first
    return before is not None and after is not None and before.position == after.position


def without_exclusions(content: CalendarObject, keys: Sequence[str]) -> CalendarObject:
    """Return a series that no longer excludes some occurrences. Raises BadObject."""
    positions = {content.series.position(parse_time(each)) for each in keys}
    components = [each.copy() for each in content.components]
    for each in components:
        map_dates(content, each, lambda x: None if instant(x) in positions else x, ("EXDATE",))
        # Otherwise vdirsyncer takes it for the version before its own upload, and does not fetch it.
        if not (each.get("ORGANIZER") or each.get("RECURRENCE-ID")):
            each.set(Property("SEQUENCE", str(sequence_of(each) + 1)))
    return rebuilt(content, components)
