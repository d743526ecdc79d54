"""Finds the present title and privacy of what a trash entry is a copy of.

An entry is a snapshot. Its *original* can live on: the series of a deleted occurrence, or an event that an
app has moved or added again. The original can also have been deleted later. A user sees an entry only if
the original is not hidden from that user either.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from typing import Final

from attrs import frozen

from penncloud.services.base.trash import NotInTrash
from penncloud.services.calendars.deleted_occurrences import has_own_content, keys_of
from penncloud.services.calendars.ical.objects import CalendarObject
from penncloud.services.calendars.view import AUTHOR, WITH_FOLLOWING, is_private, label_title
from penncloud.services.collections.collections import BadObject, Collection, StoredObject
from penncloud.services.collections.trash import Trash, Trashed

# The number of later entries of a calendar among which a deleted original is looked for.
MAX_LATER_ENTRIES: Final = 1000


@frozen
class Original:
    """The latest known version of an event or task. `author` is "" unless it is private."""

    title: str
    author: str
    calendar_id: str

    @classmethod
    def of(cls, calendar: Collection, stored: StoredObject) -> Original:
        title = ""
        with suppress(BadObject):
            title = label_title(CalendarObject(stored.data))
        return cls(title, stored.notes.get(AUTHOR, ""), calendar.id)


async def deleted_originals(trash: Trash, entries: Sequence[Trashed]) -> dict[str, Original]:
    """Return the originals that were deleted after these entries of one calendar, by the entries' keys."""
    oldest = min(entries, key=lambda each: each.stamp)
    later = await trash.later(oldest, MAX_LATER_ENTRIES)
    last = {each.entry.uid: each for each in later if not keys_of(each)}
    return {
        each.key: Original(found.label.title, found.label.notes.get(AUTHOR, ""), found.place)
        for each in entries
        if (found := last.get(each.entry.uid)) and found.stamp > each.stamp
    }


def present_title(trashed: Trashed, original: Original | None) -> str:
    """Return the title that the series of an entry will have after restoring."""
    return original.title if original and _rejoins_series(trashed) else trashed.label.title


async def is_hidden(
    trash: Trash, user: str, trashed: Trashed, original: Original | None, readable: set[str]
) -> bool:
    """Return whether an entry's text is withheld from a user who can read the calendars `readable`."""
    if user == trashed.owner:
        return False
    if original is None:
        return is_private(trashed, user)
    if original.author not in ("", user) or original.calendar_id not in readable:
        return True
    if not is_private(trashed, user):
        return False
    if _rejoins_series(trashed):
        with suppress(NotInTrash):
            return has_own_content(trashed, await trash.object(trashed))
    return True


def _rejoins_series(trashed: Trashed) -> bool:
    return bool(keys_of(trashed)) and WITH_FOLLOWING not in trashed.label.notes
