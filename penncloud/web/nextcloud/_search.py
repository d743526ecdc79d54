"""Searches of the phone apps: photos and videos by date, favourites, recent files, and names.

Requests are SEARCH with a query in XML (RFC 5323), or REPORT with a list of rules.
"""

from __future__ import annotations

import fnmatch
import glob
import heapq
import operator
import re
from collections.abc import Callable, Mapping
from functools import partial
from typing import Any, Final, cast
from xml.etree.ElementTree import Element

from penncloud.services.base.locks import Path
from penncloud.services.base.media_types import media_type
from penncloud.services.files.entries import FAVOURITE, Entry, Folder
from penncloud.services.files.favourites import Favourites, is_shared
from penncloud.services.files.service import Files
from penncloud.web.core.application import Application
from penncloud.web.core.errors import WebError
from penncloud.web.core.forms import parse_number
from penncloud.web.core.request import WebRequest
from penncloud.web.dav.core.call import Call, run
from penncloud.web.dav.core.propfind import Listing, below
from penncloud.web.dav.core.server import WebDav
from penncloud.web.dav.core.xml import PropertyQuery, parse, property_names
from penncloud.web.dav.files.properties import File
from penncloud.web.dav.files.times import creation_time, parse_any_time
from penncloud.web.nextcloud._addresses import base_url
from penncloud.web.nextcloud._files import FILES_URL, NC, OC, SyncedFiles
from penncloud.web.nextcloud._ids import file_number
from penncloud.web.nextcloud._ocs import ocs_route

_Condition = Callable[[Entry], bool]

_DAV: Final = "{DAV:}"
_MAX_RESULTS: Final = 5000
# Results of a search for names in one response.
_MAX_NAMES: Final = 100
_MAX_CONDITIONS: Final = 100
_MAX_LITERAL_CHARS: Final = 500

# How a time is read from an entry. If it is not known, the time of modification counts.
_TIMES: Final[Mapping[str, Callable[[Entry], float | None]]] = {
    f"{_DAV}getlastmodified": lambda entry: entry.modified,
    # Photos have no date of their own, but clients upload them with the time at which they were taken.
    f"{NC}metadata-photos-original_date_time": lambda entry: entry.modified,
    f"{_DAV}creationdate": creation_time,
    f"{NC}creation_time": creation_time,
    f"{NC}upload_time": lambda entry: entry.uploaded,
}
_COMPARISONS: Final[Mapping[str, Callable[[float, float], bool]]] = {
    f"{_DAV}lt": operator.lt,
    f"{_DAV}lte": operator.le,
    f"{_DAV}gt": operator.gt,
    f"{_DAV}gte": operator.ge,
    f"{_DAV}eq": operator.eq,
}


def mount_search(app: Application, dav: WebDav[SyncedFiles], files: Files) -> None:
    async def search(request: WebRequest) -> bytes | None:
        """Respond to a query for files below a folder."""
        query = parse(request, "searchrequest")
        query = None if query is None else query.find(f"{_DAV}basicsearch")
        where = None if query is None else query.find(f"{_DAV}where")
        if query is None or where is None or len(where) != 1:
            raise WebError(400, "The query has no condition.")
        scope = query.findtext(f"{_DAV}from/{_DAV}scope/{_DAV}href", "")
        names = [name for name in scope.partition("/files/")[2].split("/") if name]
        if not names or not dav.is_own_name(request, names[0]):
            raise WebError(403, "Only your own files can be searched.")
        tree = dav.open(request, dav.root(request, FILES_URL, names[0]))
        number = parse_number(query.findtext(f"{_DAV}limit/{_DAV}nresults", ""))
        limit = _MAX_RESULTS if number is None else min(number, _MAX_RESULTS)
        condition = _Compiler(tree.user, tree.favourites).condition(where[0])
        if where.find(f".//{FAVOURITE}") is not None:
            await tree.favourites.load_all()
        prop = query.find(f"{_DAV}select/{_DAV}prop")
        return await run(partial(_list_latest, prop, condition, limit), tree, tuple(names[1:]))

    async def find_names(request: WebRequest) -> dict[str, Any]:
        """Return files and folders whose names contain all words. `cursor` is the number of earlier ones."""
        start = request.query.integer("cursor", 0, 0, _MAX_RESULTS)
        stop = start + min(request.query.integer("limit", 5, 1, _MAX_RESULTS), _MAX_NAMES)
        home = files.home(request.login.name)
        # One more tells whether there is another page.
        found = await home.search(request.query.text("term", ""), stop + 1)
        return {
            "name": "Files",
            "isPaginated": True,
            "entries": [_describe(request, *each) for each in found[start:stop]],
            "cursor": stop if len(found) > stop else None,
        }

    dav.route("/remote.php/dav", ["SEARCH"], search)
    # What the search field of the apps can find.
    ocs_route(app, "/search/providers")(lambda _: [{"id": "files", "name": "Files", "order": 0}])
    ocs_route(app, "/search/providers/files/search")(find_names)


async def list_favourites(call: Call, rules: Element) -> None:
    """Respond to a report of the favourites of the user below a folder."""
    if rules.find(f"{OC}filter-rules/{FAVOURITE}") is None:
        raise WebError(400, "Only favourites can be listed.")
    favourites = cast(SyncedFiles, call.tree).favourites
    await favourites.load_all()
    await _list_latest(rules.find(f"{_DAV}prop"), favourites.includes, _MAX_RESULTS, call)


async def _list_latest(prop: Element | None, condition: _Condition, limit: int, call: Call) -> None:
    """Respond with the latest entries below a folder that fulfil the condition."""
    listing = Listing(call, PropertyQuery("prop", [] if prop is None else property_names(prop)))
    found: list[tuple[float, Path, File]] = []
    async for page in below(call.tree, await call.tree.lookup(call.path), is_deep=True):
        for file in page:
            if condition(file.entry):
                heapq.heappush(found, (file.modified, file.path, file))
                if len(found) > limit:
                    heapq.heappop(found)
    await listing.add([file for _, _, file in sorted(found, reverse=True)])
    await listing.stream.finish()


def _describe(request: WebRequest, folder: Folder, entry: Entry) -> dict[str, Any]:
    number = file_number(entry, request.login.name)
    return {
        "title": entry.name,
        "subline": "/".join(folder.names),
        "resourceUrl": f"{base_url(request)}/index.php/f/{number}",
        "thumbnailUrl": "",
        "icon": "icon-folder" if entry.is_folder else "icon-file",
        "rounded": False,
        "attributes": {"fileId": str(number), "path": "/" + "/".join((*folder.names, entry.name))},
    }


class _Compiler:
    """Turns the condition of a query into a function."""

    def __init__(self, user: str, favourites: Favourites) -> None:
        self._user = user
        self._favourites = favourites
        self._count = 0

    def condition(self, element: Element) -> _Condition:
        """Raises WebError for conditions that are not supported."""
        self._count += 1
        if self._count > _MAX_CONDITIONS:
            raise WebError(400, f"The query has more than {_MAX_CONDITIONS} conditions.")
        kind = element.tag
        if kind == f"{_DAV}is-collection":
            return lambda entry: entry.is_folder
        if kind in (f"{_DAV}and", f"{_DAV}or", f"{_DAV}not"):
            parts = [self.condition(part) for part in element]
            if kind == f"{_DAV}and":
                return lambda entry: all(part(entry) for part in parts)
            if kind == f"{_DAV}or":
                return lambda entry: any(part(entry) for part in parts)
            return lambda entry: not any(part(entry) for part in parts)
        prop = element.find(f"{_DAV}prop")
        name = prop[0].tag if prop is not None and len(prop) else ""
        literal = (element.findtext(f"{_DAV}literal") or "").strip()
        if len(literal) > _MAX_LITERAL_CHARS:
            raise WebError(
                400, f"A text in the query has more than {_MAX_LITERAL_CHARS} characters."
            )
        return self._comparison(kind, name, literal)

    def _comparison(self, kind: str, name: str, literal: str) -> _Condition:
        if name == FAVOURITE:
            expected = literal.lower() in ("1", "yes", "true")
            return lambda entry: self._favourites.includes(entry) == expected
        if name == f"{OC}fileid":
            # Some clients send the whole id, which begins with the number.
            number = re.match(r"\d*", literal, re.ASCII)
            expected_number = int(number[0] or 0) if number and len(number[0]) < 20 else 0
            return lambda entry: file_number(entry, self._user) == expected_number
        if name == f"{OC}owner-id":
            return lambda entry: (entry.owner if is_shared(entry) else self._user) == literal
        if name in (f"{_DAV}displayname", f"{_DAV}getcontenttype"):
            pattern = glob.escape(literal)
            if kind == f"{_DAV}like":
                pattern = pattern.replace("%", "*")
            matches = re.compile(fnmatch.translate(pattern), re.IGNORECASE).match
            if name == f"{_DAV}displayname":
                return lambda entry: matches(entry.name) is not None
            return lambda entry: not entry.is_folder and matches(media_type(entry.name)) is not None
        compare = _COMPARISONS.get(kind)
        if compare is not None and name in _TIMES:
            time = parse_any_time(literal)
            if time is None:
                raise WebError(400, "The query has an invalid date.")
            return lambda entry: compare(_time(entry, name), time)
        if compare is not None and name in (f"{OC}size", f"{_DAV}getcontentlength"):
            size = parse_number(literal)
            if size is None:
                raise WebError(400, "The query has an invalid size.")
            return lambda entry: compare(entry.size, size)
        raise WebError(400, "The query has a condition that is not supported.")


def _time(entry: Entry, name: str) -> float:
    time = _TIMES[name](entry)
    return entry.modified if time is None else time
