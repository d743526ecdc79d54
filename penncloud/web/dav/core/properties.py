"""Properties of files and folders in the responses to PROPFIND.

`PROPERTIES` has the live properties, whose values the server computes. All others are dead properties:
clients set them with PROPPATCH, and they are stored with the entry.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Mapping, Sequence
from datetime import UTC, datetime
from itertools import islice
from typing import Final

from attrs import define, frozen

from penncloud.services.base.http_dates import http_date
from penncloud.services.base.media_types import media_type
from penncloud.services.files import Entry
from penncloud.services.files.favourites import FAVOURITE, Favourites
from penncloud.services.files.locks import Lock, Path
from penncloud.services.identity.quotas import Usage
from penncloud.web.dav.core.addresses import Root
from penncloud.web.dav.core.xml import PropertyQuery, Tag, escape
from penncloud.web.dav.files.times import CREATED, MODIFIED, creation_time

LOCKDISCOVERY: Final = "{DAV:}lockdiscovery"
QUOTA_AVAILABLE: Final = "{DAV:}quota-available-bytes"
QUOTA_USED: Final = "{DAV:}quota-used-bytes"
CHECKSUMS: Final = "{http://owncloud.org/ns}checksums"
OWNER_ID: Final = "{http://owncloud.org/ns}owner-id"
OWNER_NAME: Final = "{http://owncloud.org/ns}owner-display-name"

# For one file. A listing repeats the locks of a folder for each file in it (RFC 4918, 15.8).
MAX_LISTED_LOCKS: Final = 20

_SUPPORTED_LOCKS: Final = "".join(
    f"<d:lockentry><d:lockscope><d:{scope}/></d:lockscope><d:locktype><d:write/></d:locktype></d:lockentry>"
    for scope in ("exclusive", "shared")
)


@frozen
class Context:
    """Data for properties besides the entry, which is read only if the client requests them.

    user: sends the request.
    sharer: owns the entry, if that is another user. `locks` and `usage` are those of the owner.
    """

    root: Root
    now: float
    user: str = ""
    sharer: str = ""
    locks: Sequence[Lock] = ()
    usage: Usage | None = None
    favourites: Favourites | None = None


@define
class Resource:
    """A file or folder in a response."""

    entry: Entry
    path: Path
    context: Context


@frozen
class Property:
    """A live property.

    value: returns the content of its element as XML, or None if the resource does not have the property.
    in_allprop: clients that want all properties get it, too.
    """

    value: Callable[[Resource], str | None]
    in_allprop: bool = True


def _lock_discovery(resource: Resource) -> str:
    context = resource.context
    if not context.locks:
        return ""
    locks = (lock for lock in context.locks if lock.covers(resource.path))
    return "".join(active_lock(lock, resource) for lock in islice(locks, MAX_LISTED_LOCKS))


def _available(resource: Resource) -> str | None:
    usage = resource.context.usage
    has_quota = usage is not None and usage.quota
    return str(usage.free) if usage and has_quota and resource.entry.is_folder else None


def _used(resource: Resource) -> str | None:
    """Return the size of a folder, as Nextcloud does. The root includes all that counts in the quota."""
    usage = resource.context.usage
    if usage is None or not resource.entry.is_folder:
        return None
    return str(resource.entry.size if resource.path else usage.total)


def _created(write: Callable[[int], str], *, in_allprop: bool = False) -> Property:
    def value(resource: Resource) -> str | None:
        seconds = creation_time(resource.entry)
        return None if seconds is None else write(math.floor(seconds))

    return Property(value, in_allprop)


def _rfc_3339_date(unix_s: int) -> str:
    return datetime.fromtimestamp(unix_s, UTC).isoformat()[:19] + "Z"


def _favourite(resource: Resource) -> str | None:
    favourites = resource.context.favourites
    return None if favourites is None else str(int(favourites.includes(resource.entry)))


def _checksums(resource: Resource) -> str | None:
    checksum = resource.entry.checksum
    return f"<oc:checksum>{escape(checksum)}</oc:checksum>" if checksum else None


PROPERTIES: Final[Mapping[str, Property]] = {
    "{DAV:}resourcetype": Property(lambda r: "<d:collection/>" if r.entry.is_folder else ""),
    "{DAV:}displayname": Property(lambda r: escape(r.entry.name or r.context.user)),
    # Some phone apps need a number for folders, too.
    "{DAV:}getcontentlength": Property(lambda r: str(r.entry.size)),
    "{DAV:}getcontenttype": Property(
        lambda r: None if r.entry.is_folder else media_type(r.entry.name)
    ),
    "{DAV:}getetag": Property(lambda r: f'"{r.entry.etag}"'),
    **{
        name: Property(lambda r: http_date(r.entry.modified), in_allprop=name == MODIFIED[0])
        for name in MODIFIED
    },
    CREATED[0]: _created(_rfc_3339_date, in_allprop=True),
    CREATED[1]: _created(str),
    CREATED[2]: _created(http_date),
    "{DAV:}supportedlock": Property(lambda _: _SUPPORTED_LOCKS),
    LOCKDISCOVERY: Property(_lock_discovery),
    # RFC 4331, 2: not for clients that want all properties.
    QUOTA_AVAILABLE: Property(_available, in_allprop=False),
    QUOTA_USED: Property(_used, in_allprop=False),
    # With it, rclone and others compare files without downloading them.
    CHECKSUMS: Property(_checksums, in_allprop=False),
    FAVOURITE: Property(_favourite, in_allprop=False),
}


def requested_names(properties: Mapping[str, Property], query: PropertyQuery) -> Sequence[str]:
    """Return the requested names. For `allprop` and `propname`, each entry adds its dead properties."""
    if query.kind == "propname":
        return list(properties)
    if query.kind == "allprop":
        standard = [name for name, each in properties.items() if each.in_allprop]
        return list(dict.fromkeys([*standard, *query.names]))
    return query.names


def active_lock(lock: Lock, resource: Resource) -> str:
    """Return the `activelock` element of a lock that covers a file or folder."""
    context = resource.context
    scope = "exclusive" if lock.is_exclusive else "shared"
    remaining_s = max(0, round(lock.expires - context.now))
    is_folder = resource.entry.is_folder or lock.path != resource.path
    href = escape(context.root.href(lock.path, is_folder=is_folder))
    return (
        f"<d:activelock><d:locktype><d:write/></d:locktype><d:lockscope><d:{scope}/></d:lockscope>"
        f"<d:depth>{'infinity' if lock.is_deep else 0}</d:depth>{lock.owner}"
        f"<d:timeout>Second-{remaining_s}</d:timeout>"
        f"<d:locktoken><d:href>{lock.token}</d:href></d:locktoken>"
        f"<d:lockroot><d:href>{href}</d:href></d:lockroot></d:activelock>"
    )


class Responses:
    """Writes the `response` elements of a multistatus response to PROPFIND."""

    def __init__(
        self, properties: Mapping[str, Property], query: PropertyQuery, context: Context
    ) -> None:
        self._context = context
        self._is_prop = query.kind == "prop"
        self._names_only = query.kind == "propname"
        self._properties = properties
        names = requested_names(properties, query)
        # Only properties that the client has named are reported as missing (RFC 4918, 9.1).
        self._named = frozenset(Tag.of(name).empty for name in query.names)
        self._live = [(properties[name], Tag.of(name)) for name in names if name in properties]
        self._dead = [(name, Tag.of(name).empty) for name in names if name not in properties]

    def response(self, entry: Entry, path: Path) -> str:
        """Return the element for one file or folder."""
        resource = Resource(entry, path, self._context)
        found: list[str] = []
        missing: list[str] = []
        for live, tag in self._live:
            value = live.value(resource)
            if value is None:
                if tag.empty in self._named:
                    missing.append(tag.empty)
            elif self._names_only or not value:
                found.append(tag.empty)
            else:
                found.append(f"{tag.start}{value}{tag.end}")
        for name, empty in self._dead:
            stored = entry.properties.get(name)
            if stored is None:
                missing.append(empty)
            elif self._is_prop:
                found.append(stored)
        if entry.properties and not self._is_prop:
            # Version 0.3 stored some properties that are live now.
            found += [
                Tag.of(name).empty if self._names_only else xml
                for name, xml in entry.properties.items()
                if name not in self._properties
            ]
        href = self._context.root.href(path, is_folder=entry.is_folder)
        text = f"<d:response><d:href>{href}</d:href>"
        if found or not missing:
            text += propstat(found, "200 OK")
        if missing:
            text += propstat(missing, "404 Not Found")
        return text + "</d:response>\n"


def propstat(elements: Sequence[str], status: str, detail: str = "") -> str:
    """Return a `propstat` element. `detail` is the content of its `error` element."""
    error = f"<d:error>{detail}</d:error>" if detail else ""
    return (
        f"<d:propstat><d:prop>{''.join(elements)}</d:prop>"
        f"<d:status>HTTP/1.1 {status}</d:status>{error}</d:propstat>"
    )
