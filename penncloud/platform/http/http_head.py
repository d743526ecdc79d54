"""The heads of HTTP/1.1 requests and responses, parsed by llhttp (through httptools). No I/O.

Twisted creates a request before it reads the headers, but a load balancer needs them to know whose request
it is. Twisted also accepts some requests whose end is ambiguous, and a proxy that reads them differently
could be made to take part of a body for the next request (RFC 9112, 11.2).

A parser of httptools gets only a head, and `http_body` decodes what follows. Otherwise it would lose the
body of a request with `Upgrade: h2c`, wait for a body after a response to HEAD, and parse all pipelined
requests at once.
"""

from __future__ import annotations

from typing import Final

import msgspec
from httptools import HttpParserError, HttpParserUpgrade, HttpRequestParser, HttpResponseParser
from twisted.web.http_headers import Headers

from penncloud.platform.cache import memoized
from penncloud.platform.errors import PennCloudError

# Of a target, or of one header. Forms and cookies of ours are far smaller.
MAX_LINE_BYTES: Final = 16 * 1024
MAX_HEAD_BYTES: Final = 32 * 1024
MAX_HEADERS: Final = 100
_MAX_RESPONSE_HEAD_BYTES: Final = 256 * 1024
# Digits of a Content-Length: more than any limit on a body needs, and less than int() refuses.
_LENGTH_DIGITS: Final = 18
# No header that we read has a longer name. Twisted would keep 10,000 such names in memory for ever.
_MAX_NAME_BYTES: Final = 100
_END_OF_HEAD: Final = b"\r\n\r\n"
_VERSIONS: Final = {"1.0": b"HTTP/1.0", "1.1": b"HTTP/1.1"}
_TOO_LARGE: Final = b"431 Request Header Fields Too Large"

# Values of headers by their `field_name`, as in Twisted's `Headers`.
Fields = dict[bytes, list[bytes]]


@memoized(256)
def field_name(name: bytes | str) -> bytes:
    """Return the usual spelling of a header's name, such as b"Content-Length". Raises InvalidHeaderName."""
    headers = Headers()
    headers.setRawHeaders(name, [])
    return next(headers.getAllRawHeaders())[0]


class InvalidHead(PennCloudError):
    """A head is malformed or too large. A request is refused with `status`."""

    def __init__(self, status: bytes = b"400 Bad Request") -> None:
        super().__init__(status.decode())
        self.status = status


class Head(msgspec.Struct):
    method: bytes
    target: bytes
    version: bytes
    fields: Fields
    length: int | None = 0  # of the body; None if it is chunked
    cookies: dict[bytes, bytes] = {}

    def first(self, name: bytes) -> bytes:
        """Return the first value of the header with this `field_name`, or b""."""
        values = self.fields.get(name)
        return values[0] if values else b""

    @property
    def expects_continue(self) -> bool:
        return self.first(b"Expect").lower() == b"100-continue" and self.version == b"HTTP/1.1"


class ResponseHead(msgspec.Struct):
    """The names of the headers are in lower case."""

    version: bytes
    code: int
    phrase: bytes
    headers: list[tuple[bytes, bytes]]


class _Parts:
    """Collects the parts of a head through the callbacks of httptools."""

    def __init__(self) -> None:
        # The target of a request, or the reason phrase of a response.
        self.text = b""
        self.headers: list[tuple[bytes, bytes]] = []
        self.complete_heads = 0

    def on_url(self, piece: bytes) -> None:
        self.text += piece

    on_status = on_url

    def on_header(self, name: bytes, value: bytes) -> None:
        self.headers.append((name, value.rstrip(b" \t")))

    def on_headers_complete(self) -> None:
        self.complete_heads += 1


class _HeadParser:
    """Parses one head. Each call gets all data since the beginning of that head."""

    _llhttp: HttpRequestParser | HttpResponseParser

    def __init__(self) -> None:
        self._parts = _Parts()
        self._size_bytes = 0

    def _feed(self, data: bytes, max_bytes: int) -> bool:
        """Parse new data up to the end of the head, and return whether it is complete. Raises InvalidHead."""
        start = self._size_bytes
        end = data.find(_END_OF_HEAD, max(0, start - len(_END_OF_HEAD)), max_bytes)
        is_complete = end >= 0
        self._size_bytes = end + len(_END_OF_HEAD) if is_complete else min(len(data), max_bytes)
        try:
            self._llhttp.feed_data(data[start : self._size_bytes])
        except HttpParserUpgrade:
            pass  # The response decides whether the protocol changes.
        except HttpParserError as error:
            raise InvalidHead from error
        # llhttp skips any number of empty lines before a head, and ends one of HTTP/0.9 earlier.
        if self._parts.complete_heads != int(is_complete):
            raise InvalidHead
        return is_complete

    def _version(self) -> bytes:
        if (version := _VERSIONS.get(self._llhttp.get_http_version())) is None:
            raise InvalidHead
        return version


class RequestParser(_HeadParser):
    """Parses the head of one request. A method that llhttp does not know is invalid."""

    _llhttp: HttpRequestParser

    def __init__(self) -> None:
        super().__init__()
        self._llhttp = HttpRequestParser(self._parts)

    def parse(self, data: bytes) -> tuple[Head | None, bytes]:
        """Return the head and the data behind it, or None and all of `data`. Raises InvalidHead."""
        is_complete = self._feed(data, MAX_HEAD_BYTES)
        target, headers = self._parts.text, self._parts.headers
        if len(target) > MAX_LINE_BYTES:
            raise InvalidHead(b"414 URI Too Long")
        if len(headers) > MAX_HEADERS or (not is_complete and len(data) >= MAX_HEAD_BYTES):
            raise InvalidHead(_TOO_LARGE)
        if not is_complete:
            return None, data
        head = Head(self._llhttp.get_method(), target, self._version(), _fields(headers))
        head.length, head.cookies = _body_length(head), _cookies(head.fields)
        return head, data[self._size_bytes :]


class ResponseParser(_HeadParser):
    """Parses the head of one response."""

    _llhttp: HttpResponseParser

    def __init__(self) -> None:
        super().__init__()
        self._llhttp = HttpResponseParser(self._parts)
        # A value can repeat a user's text. A control character there is no failure of the server.
        self._llhttp.set_dangerous_leniencies(lenient_headers=True)

    def parse(self, data: bytes) -> tuple[ResponseHead | None, bytes]:
        """Return the head and the data behind it, or None and all of `data`. Raises InvalidHead."""
        if not self._feed(data, _MAX_RESPONSE_HEAD_BYTES):
            if len(data) >= _MAX_RESPONSE_HEAD_BYTES:
                raise InvalidHead
            return None, data
        headers = [(name.lower(), value) for name, value in self._parts.headers]
        code = self._llhttp.get_status_code()
        head = ResponseHead(self._version(), code, self._parts.text, headers)
        return head, data[self._size_bytes :]


def _fields(headers: list[tuple[bytes, bytes]]) -> Fields:
    fields: Fields = {}
    for name, value in headers:
        if len(value) > MAX_LINE_BYTES:
            raise InvalidHead(_TOO_LARGE)
        if len(name) <= _MAX_NAME_BYTES:
            fields.setdefault(field_name(name), []).append(value)
    return fields


def _cookies(fields: Fields) -> dict[bytes, bytes]:
    cookies = {}
    for line in fields.get(b"Cookie", ()):
        for cookie in line.split(b";"):
            name, separator, value = cookie.lstrip().partition(b"=")
            if separator:
                cookies[name] = value
    return cookies


def _body_length(head: Head) -> int | None:
    """Return the length of the request body, or None if it is chunked (RFC 9112, 6.3). Raises InvalidHead.

    llhttp also accepts chunks with HTTP/1.0, and other codings before "chunked".
    """
    match head.fields.get(b"Content-Length"), head.fields.get(b"Transfer-Encoding"):
        case None, None:
            return 0
        case [length], None if len(length) <= _LENGTH_DIGITS:
            return int(length)
        case None, [coding] if coding.lower() == b"chunked" and head.version == b"HTTP/1.1":
            return None
    raise InvalidHead
