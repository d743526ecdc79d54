"""Reads the filters of a search for files, and finds the entries that match them by name."""

from __future__ import annotations

import re
from typing import Final

from penncloud.platform.i18n import Listed, message_of, reader_locale, tr
from penncloud.services.base.concurrency import gather
from penncloud.services.base.text_index.dates import BadDate, filtered_period
from penncloud.services.base.text_index.query import BadQuery, SearchQuery, without_filters
from penncloud.services.files.finding import Bounds, Query, find_latest
from penncloud.services.files.home.home import Home
from penncloud.services.files.home.sorting import is_shown
from penncloud.services.files.search.filters import NAMES, TYPES, FileFilter, parse_types
from penncloud.services.files.search.name_search import name_words
from penncloud.services.files.service import Files
from penncloud.services.files.tree.entries import (
    ROOT,
    Entry,
    FilesError,
    Folder,
    NoSuchEntry,
    if_exists,
)
from penncloud.services.formats.folding import fold

# A limit of the time, even this one, lets the search use the index by time.
_YEAR_9999_S: Final = 253_370_764_800
_LETTERS: Final = re.compile(r"[^\W_]+")


class UnknownFilter(BadQuery):
    """A filter means nothing for files. It may be meant for mail or chat."""


async def read_filter(files: Files, user: str, query: SearchQuery) -> FileFilter:
    """Return the filter of a user's query. Raises BadQuery."""
    if not query.filters:
        return FileFilter()
    types = parse_types(query.filters.get("is", ()))
    if not NAMES.issuperset(query.filters):
        raise UnknownFilter(tr("Files can be filtered with “is:”, “in:” and dates."))
    if not types <= TYPES.keys():
        raise UnknownFilter(tr("The types of files are {types}.", types=Listed.of([*TYPES], ", ")))
    common = files.trees.storage.common
    zone = (await common.people.get(user)).zone
    try:
        period = filtered_period(query.filters, zone, common.environment.now(), reader_locale.get())
    except BadDate as error:
        raise BadQuery(message_of(error)) from error
    folder = await _folder(files.home(user), query.filters.get("in", [""])[-1])
    return FileFilter(types, *period, folder)


async def _folder(home: Home, text: str) -> tuple[str, ...]:
    """Return the path of the folder that a user has typed, in any case. Raises UnknownFilter."""
    folder_id = ROOT
    try:
        for name in filter(None, text.split("/")):
            entry = await _find_in_any_case(home, folder_id, name)
            if entry is None or not entry.is_folder:
                raise NoSuchEntry
            folder_id = entry.id
        return (await home.folder(folder_id)).names
    except FilesError as error:
        raise UnknownFilter(tr("There is no folder “{name}”.", name=text)) from error


async def _find_in_any_case(home: Home, folder_id: str, name: str) -> Entry | None:
    if exact := await home.find(folder_id, name):
        return exact
    place = await home.places.place(folder_id)
    similar = await place.tree.find_in_any_case(place.folder_id, name)
    return await home.find(folder_id, similar.name) if similar else None


async def find_filtered(
    files: Files, user: str, query: SearchQuery, wanted: FileFilter, limit: int
) -> list[tuple[Folder, Entry]]:
    """Return the newest entries that pass a filter, and whose names contain the query's words."""
    words = name_words(without_filters(query.text, NAMES))

    def matches(entry: Entry) -> bool:
        if not wanted.accepts(entry) or (query.is_for_page and not is_shown(entry)):
            return False
        name = fold(entry.name)
        return all(each in name for each in words)

    bounds = Bounds(
        earliest=wanted.start_s,
        latest=min(wanted.end_s, _YEAR_9999_S),
        only_media=bool(wanted.types) and wanted.types <= {"image", "video"},
        word=max(_LETTERS.findall(" ".join(words)), key=len, default=""),
    )
    found = await if_exists(find_latest(files, user, wanted.folder, Query(matches, limit, bounds)))
    entries = [entry for _, entry in found or ()]
    ids, home = sorted({each.folder for each in entries}), files.home(user)
    folders = dict(zip(ids, await gather(if_exists(home.folder(x)) for x in ids), strict=True))
    return [(folder, each) for each in entries if (folder := folders[each.folder])]
