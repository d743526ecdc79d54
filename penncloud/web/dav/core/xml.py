"""XML of WebDAV requests and responses (RFC 4918, 14).

A property has the name `{NAMESPACE}NAME`, as in `xml.etree`.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager
from typing import Final, Literal
from xml.etree.ElementTree import Element, ParseError, register_namespace, tostring
from xml.parsers.expat import ExpatError, ParserCreate, XMLParserType

from attrs import define, field, frozen
from defusedxml.ElementTree import DefusedXMLParser, fromstring

from penncloud.platform.cache import memoized
from penncloud.platform.scheduling.long_work import Pace, paced
from penncloud.web.core.errors import ClientGone, WebError
from penncloud.web.core.request import WebRequest

HEADER: Final = '<?xml version="1.0" encoding="utf-8"?>\n'
CONTENT_TYPE: Final = "application/xml; charset=utf-8"

# Maximum body of all requests except PUT.
MAX_XML_BYTES: Final = 128 * 1024
MAX_ELEMENTS: Final = 5000
MAX_DEPTH: Final = 100
# A namespace is copied into each name that uses it, and `xml:lang` into each property.
MAX_NAMESPACE_CHARS: Final = 500
# Properties in one request. The response repeats their names for each resource.
MAX_PROPERTIES: Final = 256
MAX_NAMES_CHARS: Final = 32 * 1024
# Part of a multistatus response that is collected before it is sent. Until then, an error can set the status.
_FIRST_HELD_CHARS: Final = 1024 * 1024
_HELD_CHARS: Final = 128 * 1024
# Resources of a response that never yields to other requests.
_FEW_RESOURCES: Final = 50
# Part of a large body that is parsed without yielding.
_PARSED_BYTES: Final = 8 * 1024
# Each client sends a few bodies of PROPFIND again and again.
_REMEMBERED_QUERIES: Final = 64
_REMEMBERED_QUERY_BYTES: Final = 8 * 1024
_REMEMBERED_TAGS: Final = 100

# Statuses of properties (RFC 4918, 9.2.1).
OK: Final = "200 OK"
PROTECTED: Final = "403 Forbidden"
BAD_VALUE: Final = "409 Conflict"

# Prefixes that are declared in the root element of each response.
_PREFIXES: Final = {
    "DAV:": "d",
    "http://sabredav.org/ns": "s",
    "http://owncloud.org/ns": "oc",
    "http://nextcloud.org/ns": "nc",
    "urn:ietf:params:xml:ns:caldav": "cal",
    "urn:ietf:params:xml:ns:carddav": "card",
    "http://calendarserver.org/ns/": "cs",
}
_DECLARATIONS: Final = [f' xmlns:{prefix}="{namespace}"' for namespace, prefix in _PREFIXES.items()]
DECLARATIONS: Final = "".join(_DECLARATIONS)
_MULTISTATUS_START: Final = f"{HEADER}<d:multistatus{DECLARATIONS}>\n"
_MULTISTATUS_END: Final = "</d:multistatus>\n"
_LANGUAGE: Final = "{http://www.w3.org/XML/1998/namespace}lang"
# So that the stored properties of clients have these prefixes, too.
for _namespace, _prefix in list(_PREFIXES.items())[:4]:
    register_namespace(_prefix, _namespace)
# Characters that have to be escaped, and characters that XML does not allow.
_SPECIAL: Final = re.compile('[&<>"\x00-\x08\x0b\x0c\x0e-\x1f\ud800-\udfff\ufffe\uffff]')
_ESCAPED: Final = {"&": "&amp;", "<": "&lt;", ">": "&gt;", '"': "&quot;"}


def escape(text: str) -> str:
    """Return text for XML. Characters that are not allowed in XML are replaced."""
    if _SPECIAL.search(text) is None:
        return text
    return _SPECIAL.sub(lambda match: _ESCAPED.get(match[0], "\ufffd"), text)


@frozen
class Tag:
    """Start and end tag of the element with a name."""

    start: str
    end: str
    empty: str

    @staticmethod
    @memoized(_REMEMBERED_TAGS)
    def of(name: str) -> Tag:
        namespace, _, local = name.removeprefix("{").rpartition("}")
        prefix = _PREFIXES.get(namespace)
        if prefix is not None:
            tag, declaration = f"{prefix}:{local}", ""
        elif namespace:
            # Nextcloud's iOS app finds `share-permissions` only by the prefix that sabre/dav gives it.
            tag, declaration = f"x1:{local}", f' xmlns:x1="{escape(namespace)}"'
        else:
            tag, declaration = local, ""
        return Tag(f"<{tag}{declaration}>", f"</{tag}>", f"<{tag}{declaration}/>")


def parse(request: WebRequest, root: str = "") -> Element | None:
    """Parse the XML request body, or return None if it is empty.

    Raises WebError if it is invalid or its root element is not `DAV:root`.
    """
    return _parse(request.data, root)


def _parse(data: bytes, root: str) -> Element | None:
    if not data.strip():
        return None
    # XML allows no space before its declaration, but templates in programs often begin with a new line.
    data = data.lstrip(b" \t\r\n")
    with _invalid_xml_refused():
        _limit_checker(MAX_ELEMENTS).Parse(data, True)
        element: Element = fromstring(data, forbid_dtd=True)
    if root and element.tag != f"{{DAV:}}{root}":
        raise WebError(400, f"The body is not a {root} element.")
    return element


async def parse_large(request: WebRequest, max_elements: int) -> Element | None:
    """Parse a large XML body like `parse`, but yield to other requests meanwhile."""
    data = request.data.lstrip(b" \t\r\n")
    if not data:
        return None
    checker, parser = _limit_checker(max_elements), DefusedXMLParser(forbid_dtd=True)
    with _invalid_xml_refused():
        async for start in paced(request.environment, range(0, len(data), _PARSED_BYTES)):
            checker.Parse(data[start : start + _PARSED_BYTES], False)
            parser.feed(data[start : start + _PARSED_BYTES])
        element: Element = parser.close()
    return element


@contextmanager
def _invalid_xml_refused() -> Iterator[None]:
    try:
        yield
    except (ExpatError, ParseError, ValueError, LookupError) as error:
        raise WebError(400, f"The body is not valid XML: {error}.") from error


def _limit_checker(max_elements: int) -> XMLParserType:
    """Return a parser that refuses XML which is too large with expanded namespaces. It expands none."""
    count = depth = 0

    def start(_: str, attributes: dict[str, str]) -> None:
        nonlocal count, depth
        count, depth = count + 1, depth + 1
        if count > max_elements:
            raise WebError(413, f"The XML has more than {max_elements:,} elements.")
        if depth > MAX_DEPTH:
            raise WebError(400, "The XML has too many nested elements.")
        for name, value in attributes.items():
            if name.startswith(("xmlns", "xml:lang")) and len(value) > MAX_NAMESPACE_CHARS:
                text = f"A namespace or language has more than {MAX_NAMESPACE_CHARS} characters."
                raise WebError(413, text)

    def end(_: str) -> None:
        nonlocal depth
        depth -= 1

    def document_type(*_: object) -> None:
        raise WebError(400, "The XML contains a document type or entities.")

    parser = ParserCreate()
    parser.StartElementHandler, parser.EndElementHandler = start, end
    parser.StartDoctypeDeclHandler = document_type
    return parser


def serialize(element: Element, language: str | None = None) -> str:
    """Return an element of a request as text for a response, which has `DECLARATIONS`."""
    element.tail = None
    if language and _LANGUAGE not in element.attrib:
        element.set(_LANGUAGE, language)
    text = tostring(element, encoding="unicode")
    start, end, rest = text.partition(">")
    for declaration in _DECLARATIONS:
        start = start.replace(declaration, "")
    return start + end + rest


def stored_element(xml: str) -> Element:
    """Parse XML that `serialize` wrote back into an element."""
    element: Element = fromstring(f"<stored{DECLARATIONS}>{xml}</stored>")[0]
    return element


def stored_text(xml: str) -> str:
    """Return the text content of XML that `serialize` wrote."""
    return "".join(fromstring(f"<stored{DECLARATIONS}>{xml}</stored>").itertext())


def document(request: WebRequest, root: str, content: str, prefix: str = "d") -> bytes:
    """Set the content type, and return a body with the element `root`."""
    request.setHeader("content-type", CONTENT_TYPE)
    return f"{HEADER}<{prefix}:{root}{DECLARATIONS}>{content}</{prefix}:{root}>\n".encode()


def multistatus(responses: Iterable[str]) -> bytes:
    """Return a complete multistatus body with these `response` elements."""
    return "".join((_MULTISTATUS_START, *responses, _MULTISTATUS_END)).encode()


def begin_multistatus(request: WebRequest) -> None:
    request.setResponseCode(207, b"Multi-Status")
    request.setHeader(b"content-type", CONTENT_TYPE)


@define
class MultistatusStream:
    """A multistatus response of any length, which is sent while it is written. Methods raise ClientGone."""

    _request: WebRequest
    _added_together: int = 1  # resources
    _held: list[str] = field(factory=list, init=False)
    _held_chars: int = field(default=0, init=False)
    _pace: Pace = field(init=False)

    def __attrs_post_init__(self) -> None:
        self._pace = Pace(self._request.environment, _FEW_RESOURCES // self._added_together)

    async def add(self, response: str) -> None:
        await self.add_all((response,))

    async def add_all(self, responses: Iterable[str]) -> None:
        """Add up to `added_together` responses, and then yield to other requests if that is due."""
        for response in responses:
            self._held.append(response)
            self._held_chars += len(response)
            if self._held_chars > (
                _HELD_CHARS if self._request.startedWriting else _FIRST_HELD_CHARS
            ):
                await self.flush()
        await self._pace.step()

    async def flush(self) -> None:
        if not self._request.startedWriting:
            begin_multistatus(self._request)
            self._held.insert(0, _MULTISTATUS_START)
        data = "".join(self._held).encode()
        self._held, self._held_chars = [], 0
        await self._request.send(data)

    async def finish(self) -> None:
        request = self._request
        if request.startedWriting or self._held_chars > _HELD_CHARS:
            self._held.append(_MULTISTATUS_END)
            await self.flush()
        else:
            # A short response needs neither chunks nor flow control.
            await request.rights.confirm()
            if request.is_gone:
                raise ClientGone("the client closed the connection")
            body = multistatus(self._held)
            begin_multistatus(request)
            request.setHeader(b"content-length", b"%d" % len(body))
            request.write(body)
        request.finish()


@frozen
class PropertyQuery:
    """Body of PROPFIND: which properties the client wants. `allprop` can name additional ones."""

    kind: Literal["prop", "allprop", "propname"]
    names: Sequence[str] = ()


def parse_propfind(request: WebRequest) -> PropertyQuery:
    is_short = len(request.data) <= _REMEMBERED_QUERY_BYTES
    return (_propfind_query if is_short else _propfind_query.__wrapped__)(request.data)


@memoized(_REMEMBERED_QUERIES)
def _propfind_query(data: bytes) -> PropertyQuery:
    root = _parse(data, "propfind")
    query = PropertyQuery("allprop") if root is None else property_query(root)
    if query is None:
        raise WebError(400, "The body selects no properties.")
    return query


def property_query(root: Element) -> PropertyQuery | None:
    """Return the properties that the body of PROPFIND or REPORT selects."""
    prop = root.find("{DAV:}prop")
    if prop is not None:
        return PropertyQuery("prop", property_names(prop))
    if root.find("{DAV:}propname") is not None:
        return PropertyQuery("propname")
    if root.find("{DAV:}allprop") is not None:
        include = root.find("{DAV:}include")
        return PropertyQuery("allprop", () if include is None else property_names(include))
    return None


def property_names(elements: Iterable[Element]) -> list[str]:
    """Return the names of properties without repetitions. Raises WebError if there are too many."""
    names = list(dict.fromkeys(each.tag for each in elements))
    if len(names) > MAX_PROPERTIES:
        raise WebError(413, f"A request can name at most {MAX_PROPERTIES} properties.")
    if sum(map(len, names)) > MAX_NAMES_CHARS:
        text = f"The names of the properties have more than {MAX_NAMES_CHARS:,} characters."
        raise WebError(413, text)
    return names


@frozen
class PropertyChange:
    """The new element of a property as XML, or None to remove it, and the text in that element."""

    name: str
    xml: str | None = None
    text: str = ""


def parse_proppatch(request: WebRequest) -> list[PropertyChange]:
    """Parse a PROPPATCH body into its property changes. Raises WebError."""
    root = parse(request, "propertyupdate")
    changes = [] if root is None else property_changes(root)
    if not changes:
        raise WebError(400, "The body changes no properties.")
    return changes


def property_changes(root: Element) -> list[PropertyChange]:
    """Return the changes in the elements `set` and `remove` of a body. Raises WebError."""
    property_names(root.iterfind("*/{DAV:}prop/*"))
    changes = []
    for action in root:
        if action.tag not in ("{DAV:}set", "{DAV:}remove"):
            continue
        for prop in action.findall("{DAV:}prop"):
            language = prop.get(_LANGUAGE) or action.get(_LANGUAGE)
            for element in prop:
                if action.tag == "{DAV:}set":
                    text = " ".join(element.itertext()).strip()
                    changes.append(PropertyChange(element.tag, serialize(element, language), text))
                else:
                    changes.append(PropertyChange(element.tag))
    return changes
