"""The method PROPPATCH (RFC 4918, 9.2): sets times, favourites and dead properties."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection
from typing import Final
from xml.etree.ElementTree import Element

from attrs import define, field

from penncloud.services.files import Entry
from penncloud.services.files.favourites import FAVOURITE, Favourites
from penncloud.web.core.conditions import check_conditions
from penncloud.web.dav.core.call import Call
from penncloud.web.dav.core.properties import CHECKSUMS, propstat
from penncloud.web.dav.core.xml import Tag, multistatus, parse_proppatch
from penncloud.web.dav.files.times import CREATED, MODIFIED, parse_time

# Statuses of properties (RFC 4918, 9.2.1).
_OK: Final = "200 OK"
_PROTECTED: Final = "403 Forbidden"
_BAD_VALUE: Final = "409 Conflict"
_NOT_TRIED: Final = "424 Failed Dependency"
_BOOLEANS: Final = {"1": True, "true": True, "0": False, "false": False, "": False}


@define
class _Changes:
    """Collects the changes of one request. `live` has the names of the live properties."""

    entry: Entry
    live: Collection[str]
    modified: float | None = None
    created: float | None = None
    is_favourite: bool | None = None
    dead: dict[str, str | None] = field(factory=dict)

    def add(self, name: str, element: Element | None, xml: str) -> str:
        """Note the new element of a property, or None to remove it. Return the status."""
        text = "" if element is None else " ".join(element.itertext()).strip()
        if name == FAVOURITE:
            self.is_favourite = _BOOLEANS.get(text.lower())
            return _BAD_VALUE if self.is_favourite is None else _OK
        if name == CHECKSUMS:
            # rclone repeats the checksum with each new time, because ownCloud would forget it.
            is_same = self.entry.checksum.lower() in text.lower().split()
            return _OK if is_same else _PROTECTED
        if not self.entry.name:
            return _PROTECTED  # The root has no stored entry.
        if element is not None and name in (*MODIFIED, *CREATED):
            return self._add_time(name, parse_time(text))
        if name in self.live:
            return _PROTECTED
        self.dead[name] = None if element is None else xml
        return _OK

    def _add_time(self, name: str, time: float | None) -> str:
        if time is None:
            return _BAD_VALUE
        if name in MODIFIED:
            self.modified = time
        else:
            self.created = time
        return _OK


async def proppatch(call: Call, live: Collection[str], favourites: Favourites) -> bytes:
    """Respond to PROPPATCH. `live` has the names of the live properties."""
    requested = parse_proppatch(call.request)
    entry = await call.entry()
    check_conditions(call.request, entry)
    changes = _Changes(entry, live)
    statuses: dict[str, str] = {}
    for name, element, xml in requested:
        if statuses.get(name, _OK) == _OK:
            statuses[name] = changes.add(name, element, xml)
    # All changes are made, or none.
    is_valid = all(status == _OK for status in statuses.values())
    if is_valid:
        await _apply(call, changes, favourites)
    by_status: defaultdict[str, list[str]] = defaultdict(list)
    for name, status in statuses.items():
        by_status[status if is_valid or status != _OK else _NOT_TRIED].append(Tag.of(name).empty)
    details = {_PROTECTED: "<d:cannot-modify-protected-property/>"}
    text = "".join(
        propstat(tags, status, details.get(status, "")) for status, tags in by_status.items()
    )
    href = call.root.href(call.path, is_folder=entry.is_folder)
    return multistatus(call.request, f"<d:response><d:href>{href}</d:href>{text}</d:response>\n")


async def _apply(call: Call, changes: _Changes, favourites: Favourites) -> None:
    if changes.dead or changes.modified is not None or changes.created is not None:
        await call.check_locks(call.path)
        await call.home.change(
            call.item(changes.entry),
            modified=changes.modified,
            created=changes.created,
            properties=changes.dead,
        )
    # A favourite is no part of the file, so it needs neither its lock nor the right to edit.
    if changes.is_favourite is not None:
        await favourites.mark(changes.entry, is_favourite=changes.is_favourite)
