"""Tracks the occurrences that an attendee deletes from a series, so that updates do not bring them back.

The *rest* of a series is an occurrence with all following ones. Gmail and Outlook ignore RANGE in a reply,
and so do the organizer's apps. Therefore a short rest is declined occurrence by occurrence. For a long one,
the attendee declines the series, and answers for each earlier occurrence.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from itertools import islice
from math import inf
from typing import Final

from attrs import astuple, evolve, frozen

from penncloud.platform.i18n import tr
from penncloud.services.calendars.ical import series_changes
from penncloud.services.calendars.ical.exclusions import first_cut_off, without_exclusions
from penncloud.services.calendars.ical.fields import BadEvent
from penncloud.services.calendars.ical.objects import CalendarObject
from penncloud.services.calendars.ical.series import Occurrence
from penncloud.services.calendars.ical.times import instant, parse_time, time_property
from penncloud.services.calendars.scheduling.participants import (
    UNANSWERED,
    answer_of,
    find_attendee,
)
from penncloud.services.calendars.scheduling.versions import changed_exclusions, is_moved

# The most occurrences that a reply names for one deletion.
MAX_ANSWERED: Final = 100
_MAX_REMEMBERED: Final = 200
# Keys of `Item.notes`, in the order of the fields of `Absences`.
_NOTES: Final = ("deleted", "deleted-from", "declined-from", "deleted-until")


@frozen
class Absences:
    """The occurrences that an attendee has deleted, as keys.

    singles: those that were deleted on their own. rests: those that were deleted with the following ones.
    long_rests: the `rests` for which the series itself is declined. ends: the last occurrence of each other
    rest.
    """

    singles: tuple[str, ...] = ()
    rests: tuple[str, ...] = ()
    long_rests: tuple[str, ...] = ()
    ends: tuple[str, ...] = ()

    @classmethod
    def read(cls, notes: Mapping[str, str], copy: CalendarObject | None) -> Absences:
        """Read the deleted occurrences from the notes of a copy. Skip any that the copy contains again."""
        if copy is None:
            return cls()
        return cls(*(_missing(notes.get(name, "").split(), copy) for name in _NOTES))

    def write(self, notes: dict[str, str]) -> None:
        for name, keys in zip(_NOTES, astuple(self, recurse=False), strict=True):
            notes.pop(name, None)
            if keys:
                notes[name] = " ".join(sorted(set(keys))[-_MAX_REMEMBERED:])

    def after_edit(self, old: CalendarObject, new: CalendarObject, now_s: float) -> Absences:
        """Add what an attendee's edit deletes. Raises BadEvent if no reply could express it."""
        singles = (*self.singles, *(each.key for each in _removed_singles(old, new)))
        key = first_cut_off(old, new)
        if not key:
            return evolve(self, singles=singles)
        if self.long_rests:
            return Absences(singles, (*self.rests, key), self.long_rests)
        if len(rest := _rest(old, key)) <= MAX_ANSWERED:
            return Absences(singles, (*self.rests, key), (), (*self.ends, rest[-1].key))
        if len(list(islice(new.occurrences(now_s, inf), MAX_ANSWERED + 1))) > MAX_ANSWERED:
            raise BadEvent(
                tr(
                    "more than {limit} events would remain before the deleted ones; delete from an "
                    "earlier event on, or ask the organizer to remove you",
                    limit=MAX_ANSWERED,
                )
            )
        return Absences(singles, (*self.rests, key), (key,))

    def after_update(self, copy: CalendarObject, updated: CalendarObject) -> Absences:
        """Return the absences that outlast an organizer's update. A new time is a new invitation."""
        before, after = copy.series.first, updated.series.first
        if not before or not after or is_moved(before, after):
            return Absences()
        if self.long_rests or not (self.rests and self.ends):
            return self
        rest, end = _rest(updated, min(self.rests)), _position(updated, max(self.ends))
        declined = [each.key for each in rest if each.position <= end]
        # The dates that the organizer has added were never declined, so the series must reach them.
        return self if len(declined) == len(rest) else Absences((*self.singles, *declined))

    def applied_to(self, updated: CalendarObject, asked: Collection[float]) -> CalendarObject:
        """Return an updated copy without the deleted occurrences, except those at the positions `asked`."""
        first = updated.series.first
        if first is None or not (self.singles or self.rests):
            return updated
        if returning := [key for key in self.singles if _position(updated, key) in asked]:
            updated = without_exclusions(updated, returning)
        series, master = updated.series, updated.main.copy()
        end = inf
        if self.rests:
            start = series.aligned(parse_time(min(self.rests)))
            end = instant(start)
            master = series_changes.before(updated, evolve(first, recurrence_id=start))[0]
        originals = [series.aligned(parse_time(key)) for key in self.singles]
        deleted = series.given_among(set(map(instant, originals)).difference(asked))
        master.properties += [
            time_property("EXDATE", x) for x in originals if instant(x) in deleted
        ]
        overrides = [
            each.component
            for position, each in series.overrides.items()
            if position in asked or (position < end and position not in deleted)
        ]
        return series_changes.rebuilt(updated, [master, *overrides])


def asked_positions(
    copy: CalendarObject, message: CalendarObject, own: Collection[str]
) -> set[float]:
    """Return the positions of the overrides that an attendee has kept, or that a REQUEST asks about anew."""
    asked = {position for position, each in copy.series.overrides.items() if copy.find(each.key)}
    for each in message.series.overrides.values():
        line = find_attendee(each.component, own)
        if line is None or answer_of(line) == UNANSWERED:
            asked.add(copy.series.position(each.original))
    return asked


def removed(full: CalendarObject, short: CalendarObject) -> list[Occurrence]:
    """Return the occurrences that only `full` has. Of a long rest, those are only its overrides."""
    rest = _rest(full, key) if (key := first_cut_off(full, short)) else []
    if len(rest) > MAX_ANSWERED:
        rest = [each for each in rest if each.position in full.series.overrides]
    return [*rest, *_removed_singles(full, short)]


def latest_occurrences(content: CalendarObject) -> list[Occurrence]:
    """Return the occurrences of a series that get answers of their own before a long rest."""
    if content.bounds[1] == inf:
        return []
    return sorted(content.occurrences(-inf, inf), key=lambda x: x.position)[-MAX_ANSWERED:]


def _rest(content: CalendarObject, key: str) -> list[Occurrence]:
    """Return the occurrences from one on, but at most one more than `MAX_ANSWERED`."""
    position = _position(content, key)
    rest = (each for each in content.occurrences(-inf, inf) if each.position >= position)
    return sorted(islice(rest, MAX_ANSWERED + 1), key=lambda each: each.position)


def _removed_singles(full: CalendarObject, short: CalendarObject) -> list[Occurrence]:
    originals = changed_exclusions(full, short)[:MAX_ANSWERED]
    if full.series.first is None:
        originals = [each.original for each in full.series.overrides.values()]
    found = (full.series.find(each) for each in originals if short.series.find(each) is None)
    return [each for each in found if each]


def _missing(keys: Iterable[str], content: CalendarObject) -> tuple[str, ...]:
    positions = {key: _position(content, key) for key in keys}
    given = content.series.given_among(set(positions.values()))
    return tuple(key for key, position in positions.items() if position not in given)


def _position(content: CalendarObject, key: str) -> float:
    return content.series.position(parse_time(key))
