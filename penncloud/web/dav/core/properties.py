"""The WebDAV properties that all resources have, and the `response` elements that carry properties."""

from __future__ import annotations

from collections.abc import Hashable, Mapping, Sequence
from itertools import islice
from typing import Any, Final

from twisted.web.http import datetimeToString

from penncloud.services.base.locks import Lock
from penncloud.services.base.records import valid_until
from penncloud.web.dav.core.resources import Property, Resource, ResourceTree
from penncloud.web.dav.core.xml import OK, PropertyQuery, Tag, escape

LOCKDISCOVERY: Final = "{DAV:}lockdiscovery"
# For one resource. A listing repeats the locks of a collection for each member (RFC 4918, 15.8).
MAX_LISTED_LOCKS: Final = 20

_RESPONSE_START: Final = "<d:response><d:href>"
_SUPPORTED_LOCKS: Final = "".join(
    f"<d:lockentry><d:lockscope><d:{scope}/></d:lockscope><d:locktype><d:write/></d:locktype></d:lockentry>"
    for scope in ("exclusive", "shared")
)


def _lock_discovery(resource: Resource, tree: ResourceTree[Any]) -> str:
    if not resource.locks:
        return ""
    locks = (lock for lock in resource.locks if lock.covers(resource.path))
    return "".join(active_lock(lock, resource, tree) for lock in islice(locks, MAX_LISTED_LOCKS))


STANDARD: Final[Mapping[str, Property]] = {
    "{DAV:}resourcetype": Property(
        lambda r, _: "<d:collection/>" if r.is_collection else "", is_common=True
    ),
    "{DAV:}getetag": Property(lambda r, _: f'"{r.etag}"'),
    "{DAV:}getlastmodified": Property(lambda r, _: datetimeToString(r.modified).decode()),
    "{DAV:}supportedlock": Property(lambda *_: _SUPPORTED_LOCKS, is_common=True),
    LOCKDISCOVERY: Property(_lock_discovery),
}


def active_lock(lock: Lock, resource: Resource, tree: ResourceTree[Any]) -> str:
    """Return the `activelock` element of a lock that covers a resource."""
    scope = "exclusive" if lock.is_exclusive else "shared"
    valid_until(0)
    remaining_s = max(0, round(lock.expires - tree.cloud.environment.now()))
    is_collection = resource.is_collection or lock.path != resource.path
    href = escape(tree.root.href(lock.path, is_collection=is_collection))
    return (
        f"<d:activelock><d:locktype><d:write/></d:locktype><d:lockscope><d:{scope}/></d:lockscope>"
        f"<d:depth>{'infinity' if lock.is_deep else 0}</d:depth>{lock.owner}"
        f"<d:timeout>Second-{remaining_s}</d:timeout>"
        f"<d:locktoken><d:href>{lock.token}</d:href></d:locktoken>"
        f"<d:lockroot><d:href>{href}</d:href></d:lockroot></d:activelock>"
    )


class Responses:
    """Writes the XML `response` element of each resource for a WebDAV property query.

    `names` are the live and dead properties that the query asks for.

    For `allprop` and `propname`, each resource adds its dead properties.
    """

    def __init__(
        self, tree: ResourceTree[Any], properties: Mapping[str, Property], query: PropertyQuery
    ) -> None:
        self._tree = tree
        self._is_prop = query.kind == "prop"
        self._names_only = query.kind == "propname"
        self._properties = properties
        names = query.names
        if not self._is_prop:
            live = (
                name for name, each in properties.items() if each.in_allprop or self._names_only
            )
            names = list(dict.fromkeys([*live, *names]))
        self.names = frozenset(names)
        # Only properties that the client has named are reported as missing (RFC 4918, 9.1).
        named = frozenset(query.names)
        self._dead = [(name, Tag.of(name).empty) for name in names if name not in properties]
        self._live, self._individual = [], []
        for index, name in enumerate(each for each in names if each in properties):
            tag = Tag.of(name)
            step = index, properties[name].value, tag, tag.empty if name in named else ""
            self._live.append(step)
            if not properties[name].is_common:
                self._individual.append(step)
        # The elements of the last resource: one for each live property, and then all dead ones together.
        self._found = [""] * (len(self._live) + 1)
        self._missing = self._found.copy()
        self._likeness: Hashable = None

    def response(self, resource: Resource) -> str:
        """Return the `response` element for one resource."""
        tree, found, missing, steps = self._tree, self._found, self._missing, self._individual
        if resource.likeness is None or resource.likeness != self._likeness:
            self._likeness, steps = resource.likeness, self._live
            found[-1], missing[-1] = self._dead_elements(resource)
        has_values = not self._names_only
        for index, value_of, tag, if_missing in steps:
            value = value_of(resource, tree)
            if value is None:
                found[index], missing[index] = "", if_missing
            else:
                found[index] = f"{tag.start}{value}{tag.end}" if value and has_values else tag.empty
                missing[index] = ""
        href = tree.root.href(resource.path, is_collection=resource.is_collection)
        absent = propstat(missing, "404 Not Found") if any(missing) else ""
        present = propstat(found, OK) if not absent or any(found) else ""
        return f"{_RESPONSE_START}{href}</d:href>{present}{absent}</d:response>\n"

    def _dead_elements(self, resource: Resource) -> tuple[str, str]:
        """Return the dead properties that a resource has, and those that it lacks."""
        found = missing = ""
        for name, empty in self._dead:
            stored = resource.properties.get(name)
            if stored is None:
                missing += empty
            elif self._is_prop:
                found += stored
        if not self._is_prop:
            for name, xml in resource.properties.items():
                # A live property hides a stored one of the same name.
                if name not in self._properties:
                    found += Tag.of(name).empty if self._names_only else xml
        return found, missing


def response_start(href: str) -> str:
    """Return how the `response` elements of a collection and of all its members begin."""
    return _RESPONSE_START + href


def propstat(elements: Sequence[str], status: str, detail: str = "") -> str:
    """Return a `propstat` element. `detail` is the content of its `error` element."""
    error = f"<d:error>{detail}</d:error>" if detail else ""
    return (
        f"<d:propstat><d:prop>{''.join(elements)}</d:prop>"
        f"<d:status>HTTP/1.1 {status}</d:status>{error}</d:propstat>"
    )
