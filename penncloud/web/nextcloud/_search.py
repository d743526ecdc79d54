"""Searches of the phone apps: photos and videos by date, favourites, recent files, and names.

Requests are SEARCH with a query in XML (RFC 5323), or REPORT with a list of rules.
"""

from __future__ import annotations

import fnmatch
import glob
import heapq
import operator
import re
from collections.abc import AsyncIterator, Callable, Mapping
from datetime import UTC, datetime
from typing import Any, Final
from xml.etree.ElementTree import Element

from attrs import frozen

from penncloud.services.base.concurrency import gather
from penncloud.services.files import Entry, Files, Folder, Home, NoSuchEntry, list_all
from penncloud.services.files.favourites import FAVOURITE, Favourites, is_shared
from penncloud.web.core.application import Application
from penncloud.web.core.errors import ClientGone, WebError
from penncloud.web.core.forms import parse_number
from penncloud.web.core.request import WebRequest
from penncloud.web.dav import (
    Call,
    MultistatusStream,
    PropertyQuery,
    Root,
    creation_time,
    error_body,
    parse,
    property_names,
)
from penncloud.web.files import media_type
from penncloud.web.nextcloud._addresses import base_url
from penncloud.web.nextcloud._files import NC, OC, SyncedFiles
from penncloud.web.nextcloud._ids import file_number
from penncloud.web.nextcloud._ocs import ocs_route

_Path = tuple[str, ...]
_Condition = Callable[[Entry], bool]

_DAV: Final = "{DAV:}"
_FILES: Final = "/remote.php/dav/files/"
_MAX_RESULTS: Final = 5000
# Results of a search for names in one response.
_MAX_NAMES: Final = 100
_MAX_CONDITIONS: Final = 100
_MAX_LITERAL_CHARS: Final = 500
# Folders that are read at the same time.
_PARALLEL: Final = 8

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


class SearchRoutes:
    def __init__(self, files: Files, synced: SyncedFiles) -> None:
        self._files = files
        self._synced = synced

    def mount(self, app: Application) -> None:
        for url, method, function in (
            ("/remote.php/dav", "SEARCH", self.search),
            (f"{_FILES}<user>", "REPORT", self.report),
            (f"{_FILES}<user>/<path:path>", "REPORT", self.report),
        ):
            app.route(url, methods=[method], access="program", error_body=error_body)(function)
        ocs_route(app, "/search/providers")(self.providers)
        ocs_route(app, "/search/providers/files/search")(self.find_names)

    async def search(self, request: WebRequest) -> bytes | None:
        """Respond to a query for files below a folder."""
        query = parse(request, "searchrequest")
        query = None if query is None else query.find(f"{_DAV}basicsearch")
        where = None if query is None else query.find(f"{_DAV}where")
        if query is None or where is None or len(where) != 1:
            raise WebError(400, "The query has no condition.")
        user = request.login.name
        scope = query.findtext(f"{_DAV}from/{_DAV}scope/{_DAV}href", "")
        names = [name for name in scope.partition("/files/")[2].split("/") if name]
        if not names or not self._synced.is_own_name(request, names[0]):
            raise WebError(403, "Only your own files can be searched.")
        limit = parse_number(query.findtext(f"{_DAV}limit/{_DAV}nresults", ""))
        favourites = Favourites(self._files.tree(user))
        condition = _Compiler(user, favourites).condition(where[0])
        if where.find(f".//{FAVOURITE}") is not None:
            await favourites.load_all()
        return await self._respond(
            request,
            self._synced.root(request, f"{_FILES}<user>", names[0]),
            query.find(f"{_DAV}select/{_DAV}prop"),
            tuple(names[1:]),
            condition,
            limit=_MAX_RESULTS if limit is None else min(limit, _MAX_RESULTS),
        )

    async def report(self, request: WebRequest, user: str, **_: str) -> bytes | None:
        """Respond to a request for the favourites of the user below a folder."""
        rules = parse(request, "filter-files", OC.strip("{}"))
        favourite = None if rules is None else rules.find(f"{OC}filter-rules/{FAVOURITE}")
        if rules is None or favourite is None:
            raise WebError(400, "Only favourites can be listed.")
        favourites = Favourites(self._files.tree(request.login.name))
        await favourites.load_all()
        root = self._synced.root(request, f"{_FILES}<user>", user)
        return await self._respond(
            request, root, rules.find(f"{_DAV}prop"), root.path(request.path), favourites.includes
        )

    def providers(self, request: WebRequest) -> list[dict[str, Any]]:
        """Return what the search field of the apps can find."""
        return [{"id": "files", "name": "Files", "order": 0}]

    async def find_names(self, request: WebRequest) -> dict[str, Any]:
        """Return files and folders whose names contain all words. `cursor` is the number of earlier ones."""
        start = request.query.integer("cursor", 0, 0, _MAX_RESULTS)
        stop = start + min(request.query.integer("limit", 5, 1, _MAX_RESULTS), _MAX_NAMES)
        home = self._files.home(request.login.name)
        # One more tells whether there is another page.
        found = await home.search(request.query.text("term", ""), stop + 1)
        return {
            "name": "Files",
            "isPaginated": True,
            "entries": [_describe(request, *each) for each in found[start:stop]],
            "cursor": stop if len(found) > stop else None,
        }

    async def _respond(
        self,
        request: WebRequest,
        root: Root,
        prop: Element | None,
        scope: _Path,
        condition: _Condition,
        *,
        limit: int = _MAX_RESULTS,
    ) -> bytes | None:
        """Return the latest entries below a folder that fulfil the condition."""
        query = PropertyQuery("prop", [] if prop is None else property_names(prop))

        async def respond(call: Call) -> None:
            found: list[_Found] = []
            async for path, entry in _walk(call.home, scope):
                if request.is_gone:
                    raise ClientGone("the client closed the connection")
                if condition(entry):
                    heapq.heappush(found, _Found(entry.modified, path, entry))
                    if len(found) > limit:
                        heapq.heappop(found)
            describer = await self._synced.describer(call, query)
            latest = [(each.path, each.entry) for each in sorted(found, reverse=True)]
            stream = MultistatusStream(request)
            await describer.describe(latest, stream)
            await stream.finish()

        return await self._synced.call(request, root, scope, respond)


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


@frozen(order=True)
class _Found:
    modified: float
    path: _Path
    entry: Entry


async def _walk(home: Home, scope: _Path) -> AsyncIterator[tuple[_Path, Entry]]:
    """Yield everything below a folder, with its path."""
    folders = [(scope, (await home.lookup(scope)).id)]
    while folders:
        batch = [folders.pop() for _ in range(min(_PARALLEL, len(folders)))]
        contents = await gather(_read(home, folder_id) for _, folder_id in batch)
        for (path, _), entries in zip(batch, contents, strict=True):
            for entry in entries:
                below = (*path, entry.name)
                yield below, entry
                if entry.is_folder:
                    folders.append((below, entry.id))


async def _read(home: Home, folder_id: str) -> list[Entry]:
    try:
        return [entry async for entry in list_all(home, folder_id)]
    except NoSuchEntry:
        return []  # It has just been deleted.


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
            time = _parse_time(literal)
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


def _parse_time(text: str) -> float:
    """Return the Unix time for Unix seconds or a date in ISO format. Raises WebError."""
    try:
        if re.fullmatch(r"-?\d{1,12}(\.\d+)?", text):
            return float(text)
        time = datetime.fromisoformat(text)
    except ValueError as error:
        raise WebError(400, "The query has an invalid date.") from error
    return (time if time.tzinfo else time.replace(tzinfo=UTC)).timestamp()
