"""Incremental parser for the multistatus responses of a DAV server (RFC 4918, 13). No I/O."""

from __future__ import annotations

import re
from typing import Any, Final
from urllib.parse import quote, unquote, urljoin, urlsplit
from xml.etree.ElementTree import Element, ParseError, TreeBuilder

import msgspec
from defusedxml.ElementTree import DefusedXMLParser

from penncloud.platform.i18n import tr
from penncloud.services.formats.sources import Unreadable
from penncloud.services.mail.message.headers import parse_date
from penncloud.services.moving.failures import UnreadableNow

NAMESPACES: Final = {
    "d": "DAV:",
    "cal": "urn:ietf:params:xml:ns:caldav",
    "card": "urn:ietf:params:xml:ns:carddav",
    "ical": "http://apple.com/ns/ical/",
    "oc": "http://owncloud.org/ns",
    "nc": "http://nextcloud.org/ns",
}
MAX_RESOURCE_BYTES: Final = 20_000_000
_MAX_RESOURCE_ELEMENTS: Final = 50_000
_MAX_RESOURCES: Final = 200_000


class Resource(msgspec.Struct, frozen=True, gc=False):
    """A DAV resource, such as a file, folder or calendar, with the properties that the server sent."""

    url: str
    is_readable: bool
    types: tuple[str, ...]  # such as "collection", without their namespaces
    title: str
    size: int | None
    modified: float | None
    etag: str
    is_task: bool
    data: str  # the content of an event or contact
    color: str
    principal: str  # principal URL of the logged-in user
    homes: tuple[str, ...]  # home collections of a principal's calendars and address books
    # Only Nextcloud and ownCloud have these:
    permissions: str
    is_encrypted: bool
    has_own_permissions: bool  # it is in a team folder with "advanced permissions"
    owner: str
    invited: tuple[tuple[str, bool], ...]  # principals, and whether they can write

    @property
    def name(self) -> str:
        return "".join(names_in(self.url)[-1:])

    @property
    def is_folder(self) -> bool:
        return "collection" in self.types

    @property
    def has_objects(self) -> bool:
        return "calendar" in self.types or "addressbook" in self.types


def names_in(url: str) -> tuple[str, ...]:
    """Return the decoded path segments of a URL, because servers encode paths in different ways."""
    parts = filter(None, urlsplit(url).path.split("/"))
    return tuple(unquote(each, errors="surrogateescape") for each in parts)


def encoded(path: str) -> str:
    """Percent-encode the characters that a server or user has left unencoded in a URL path."""
    return quote(re.sub("%(?![0-9a-fA-F]{2})", "%25", path), "%/:@!$&'()*+,;=", errors="replace")


class Multistatus:
    """Parses the response to a request for `url` into `resources`. The methods raise Unreadable.

    `earlier` is the number of resources on the previous pages of the same listing.
    """

    def __init__(self, url: str, earlier: int = 0) -> None:
        self._earlier = earlier
        self.resources: list[Resource] = []
        self.is_cut_off = False
        self._url = url
        self._parser: Any = DefusedXMLParser(target=self)
        self._builder = TreeBuilder()
        self._depth = self._elements = self._bytes = 0
        self._has_begun = False

    def feed(self, piece: bytes) -> None:
        """Parse the next piece of the response. An empty piece marks the end."""
        self._bytes += len(piece)
        try:
            if not piece:
                self._parser.close()
            elif self._has_begun or (piece := piece.lstrip()):  # PHP often sends an empty line.
                self._has_begun = True
                self._parser.feed(piece)
        except (ParseError, ValueError, LookupError) as error:
            raise malformed() from error
        if (
            self._bytes > MAX_RESOURCE_BYTES
            or self._elements > _MAX_RESOURCE_ELEMENTS
            or self._earlier + len(self.resources) > _MAX_RESOURCES
        ):
            raise too_large()

    # The parser calls these three.

    def start(self, tag: str, _: object) -> None:
        if self._depth:
            self._builder.start(tag, {})
        elif tag != "{DAV:}multistatus":
            raise malformed()
        self._depth += 1
        self._elements += 1

    def data(self, text: str) -> None:
        if self._depth > 1:
            self._builder.data(text)

    def end(self, tag: str) -> None:
        self._depth -= 1
        if self._depth:
            element = self._builder.end(tag)
            if self._depth == 1:
                if " 507" in element.findtext("{DAV:}status", ""):  # RFC 6578, 3.6
                    self.is_cut_off = True
                elif tag == "{DAV:}response":
                    self.resources.append(_resource(self._url, element))
                self._builder, self._elements, self._bytes = TreeBuilder(), 0, 0


def too_large() -> Unreadable:
    return Unreadable(tr("it is too large; divide it on the old server"))


def malformed() -> Unreadable:
    return UnreadableNow(tr("the server's response is damaged, or is not WebDAV"))


def _resource(base: str, response: Element) -> Resource:
    found = Element("")
    for each in response.findall("{DAV:}propstat"):
        if " 200" in each.findtext("{DAV:}status", " 200"):
            found.extend(each.findall("{DAV:}prop/*"))
    texts = {each.tag.rpartition("}")[2]: (each.text or "").strip() for each in found}

    def urls(name: str) -> list[str]:
        return [
            _joined(base, x.text) for x in found.findall(f"{name}/d:href", NAMESPACES) if x.text
        ]

    size = texts.get("getcontentlength") or texts.get("size", "")
    # Behind a proxy, a server can name its members with its inner host.
    path = urlsplit(_joined(base, response.findtext("{DAV:}href", ""))).path
    return Resource(
        url=urlsplit(base)._replace(path=path, query="").geturl(),
        is_readable=bool(texts),
        types=tuple(x.tag.rpartition("}")[2] for x in found.findall("{DAV:}resourcetype/*")),
        title=texts.get("displayname", ""),
        size=int(size) if re.fullmatch("[0-9]{1,18}", size) else None,
        modified=parse_date(texts.get("getlastmodified", "")),
        etag=texts.get("getetag", ""),
        is_task="vtodo" in texts.get("getcontenttype", "").lower(),
        data=texts.get("calendar-data") or texts.get("address-data", ""),
        color=texts.get("calendar-color", ""),
        principal="".join(urls("d:current-user-principal")[:1]),
        homes=(*urls("cal:calendar-home-set"), *urls("card:addressbook-home-set")),
        permissions=texts.get("permissions", ""),
        is_encrypted=texts.get("is-encrypted") in ("1", "true"),
        has_own_permissions=texts.get("acl-enabled") in ("1", "true"),
        owner=texts.get("owner-principal", ""),
        invited=tuple(
            (x.findtext("{DAV:}href", ""), bool(x.findall("oc:access/oc:read-write", NAMESPACES)))
            for x in found.findall("oc:invite/oc:user", NAMESPACES)
        ),
    )


def _joined(base: str, href: str) -> str:
    host = re.match(r"\s*(https?://[^/]*)?", href)
    assert host is not None
    path = encoded(href[host.end() :].rstrip())
    return urljoin(host[1] or base, re.sub("^/+", "/", path) if path[:1] == "/" else f"./{path}")
