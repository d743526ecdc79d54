"""Parsers for HTML forms: `application/x-www-form-urlencoded`, and `multipart/form-data` for uploads."""

from __future__ import annotations

import uuid
from collections.abc import Mapping, Sequence
from typing import Final
from urllib.parse import parse_qsl

from attrs import frozen
from python_multipart.exceptions import FormParserError
from python_multipart.multipart import MultipartParser, parse_options_header

from penncloud.platform.i18n import Number, tr
from penncloud.web.core.errors import WebError

# Twice the largest selection on a page.
MAX_FIELDS: Final = 2000
# Files and fields of a multipart form.
MAX_PARTS: Final = 10_000
# The fields of a multipart form together, without its file.
MAX_TEXT_BYTES: Final = 1024 * 1024
# Headers of one part of a multipart form. Browsers send two short ones.
_MAX_HEADER_BYTES: Final = 8 * 1024


@frozen
class Form:
    """Fields of a form or a query string: all values by name."""

    fields: Mapping[str, list[str]]

    def text(self, name: str, default: str | None = None) -> str:
        """Return the first value or `default`. Raises WebError if there is neither."""
        values = self.fields.get(name)
        if values:
            return values[0]
        if default is None:
            raise WebError(400, tr("The field “{name}” is missing.", name=name))
        return default

    def require(self, name: str) -> None:
        """Refuse a request without a field. Call it before a list that is not sent counts as empty."""
        self.text(name)

    def all(self, name: str) -> list[str]:
        return list(self.fields.get(name, ()))

    def integer(self, name: str, default: int, low: int, high: int) -> int:
        """Return a decimal number from `low` to `high`. Raises WebError."""
        value = self.text(name, "")
        if not value:
            return default
        number = parse_number(value.removeprefix("-"))
        if number is None:
            raise WebError(400, tr("The field “{name}” is not a number.", name=name))
        if value.startswith("-"):
            number = -number
        if not low <= number <= high:
            raise WebError(
                400,
                tr(
                    "The field “{name}” must be between {low} and {high}.",
                    name=name,
                    low=low,
                    high=high,
                ),
            )
        return number


def uid_of(form: Form, *values: object) -> str:
    """Derive the UID of the object that a form creates from its `nonce` field and `values`.

    Return "" if the form has no `nonce`. A form that is resent after a lost response gets the same UID.
    Different values give a different UID, because users also go back to a form to create the next object.
    """
    nonce = form.text("nonce", "")
    return str(uuid.uuid5(uuid.NAMESPACE_OID, repr((nonce, values)))) if nonce else ""


def parse_number(text: str) -> int | None:
    """Return a decimal number of 1 to 19 digits, or None if the text is anything else.

    `int` accepts signs, spaces and the digits of other scripts, and fails for thousands of digits.
    """
    return int(text) if text.isascii() and text.isdecimal() and len(text) < 20 else None


def parse_form(data: bytes) -> Form:
    """Parse a URL-encoded form. Raises WebError if it is invalid or has more than MAX_FIELDS fields."""
    if data.count(b"&") >= MAX_FIELDS:
        raise WebError(
            400,
            tr(
                "A form can have at most {limit} fields.", limit=Number(MAX_FIELDS, has_commas=True)
            ),
        )
    fields: dict[str, list[str]] = {}
    try:
        pairs = parse_qsl(data.decode("ascii"), keep_blank_values=True, errors="strict")
    except ValueError as error:
        raise WebError(400, tr("Invalid form data.")) from error
    for name, value in pairs:
        # Browsers send line breaks of text areas as CRLF.
        fields.setdefault(name, []).append(value.replace("\r\n", "\n"))
    return Form(fields)


@frozen
class PartBegins:
    """Start of a part: a field, or a file if `filename` is not None."""

    name: str
    filename: str | None
    content_type: str = ""


@frozen
class PartData:
    data: bytes


@frozen
class PartEnds:
    pass


PartEvent = PartBegins | PartData | PartEnds


class MultipartFormParser:
    """Incremental parser for `multipart/form-data` (RFC 7578). Raises WebError for other content types."""

    def __init__(self, content_type: str) -> None:
        kind, options = parse_options_header(content_type.encode())
        boundary = options.get(b"boundary", b"")
        if kind != b"multipart/form-data" or not 0 < len(boundary) <= 200:
            raise WebError(400, tr("Expected a form with files."))
        self.is_complete = False
        self._events: list[PartEvent] = []
        self._parts = 0
        self._header_name = b""
        self._header_value = b""
        self._header_bytes = 0
        self._disposition = b""
        self._content_type = b""
        self._parser = MultipartParser(
            boundary,
            {
                "on_part_begin": self._on_part_begin,
                "on_header_field": self._on_header_name,
                "on_header_value": self._on_header_value,
                "on_header_end": self._on_header_end,
                "on_headers_finished": self._on_headers_finished,
                "on_part_data": self._on_part_data,
                "on_part_end": lambda: self._events.append(PartEnds()),
                "on_end": self._on_end,
            },
        )

    def feed(self, data: bytes) -> Sequence[PartEvent]:
        """Parse more data and return the events in it. Raises WebError if it is invalid."""
        try:
            self._parser.write(data)
        except FormParserError as error:
            raise WebError(400, tr("Invalid form data.")) from error
        events, self._events = self._events, []
        return events

    def _on_part_begin(self) -> None:
        self._parts += 1
        if self._parts > MAX_PARTS:
            raise WebError(
                413,
                tr(
                    "A form can have at most {limit} files and fields.",
                    limit=Number(MAX_PARTS, has_commas=True),
                ),
            )
        self._header_bytes = 0
        self._disposition = b""
        self._content_type = b""

    def _on_header_name(self, data: bytes, start: int, end: int) -> None:
        self._header_name += self._header_data(data, start, end)

    def _on_header_value(self, data: bytes, start: int, end: int) -> None:
        self._header_value += self._header_data(data, start, end)

    def _header_data(self, data: bytes, start: int, end: int) -> bytes:
        self._header_bytes += end - start
        if self._header_bytes > _MAX_HEADER_BYTES:
            raise WebError(400, tr("Invalid form data."))
        return data[start:end]

    def _on_header_end(self) -> None:
        if self._header_name.lower() == b"content-disposition":
            self._disposition = self._header_value
        elif self._header_name.lower() == b"content-type":
            self._content_type = self._header_value
        self._header_name = self._header_value = b""

    def _on_headers_finished(self) -> None:
        _, options = parse_options_header(self._disposition)
        filename = options.get(b"filename")
        self._events.append(
            PartBegins(
                _decode_name(options.get(b"name", b"")),
                None if filename is None else _decode_name(filename),
                self._content_type.partition(b";")[0].strip().decode("ascii", "replace"),
            )
        )

    def _on_part_data(self, data: bytes, start: int, end: int) -> None:
        self._events.append(PartData(data[start:end]))

    def _on_end(self) -> None:
        self.is_complete = True


def parse_multipart(content_type: str, data: bytes) -> dict[str, list[bytes]]:
    """Return the fields and files of a whole multipart form by their names. Raises WebError."""
    parser = MultipartFormParser(content_type)
    parts: dict[str, list[list[bytes]]] = {}
    pieces: list[bytes] = []
    for event in parser.feed(data):
        if isinstance(event, PartBegins):
            parts.setdefault(event.name, []).append(pieces := [])
        elif isinstance(event, PartData):
            pieces.append(event.data)
    if not parser.is_complete:
        raise WebError(400, tr("The form is incomplete."))
    return {name: [b"".join(each) for each in values] for name, values in parts.items()}


def _decode_name(value: bytes) -> str:
    """Decode a name as browsers encode it (HTML standard, multipart/form-data encoding algorithm)."""
    for quoted, plain in ((b"%0D", b"\r"), (b"%0A", b"\n"), (b"%22", b'"')):
        value = value.replace(quoted, plain)
    try:
        return value.decode("utf-8")
    except UnicodeDecodeError as error:
        raise WebError(400, tr("A name in the form is not valid UTF-8.")) from error
