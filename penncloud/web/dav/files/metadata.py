"""Times and checksums that clients set for files and folders, with headers and with properties."""

from __future__ import annotations

import hashlib
import re
from collections.abc import AsyncIterator
from datetime import UTC, datetime
from typing import Final

from attrs import frozen

from penncloud.services.files.tree.entries import Entry
from penncloud.services.formats.times import parse_http_date
from penncloud.web.core.errors import WebError
from penncloud.web.core.request import WebRequest
from penncloud.web.dav.core.xml import stored_text

# The names in `hashlib`. Checksums of other kinds are ignored.
_ALGORITHMS: Final = {"SHA1": "sha1", "MD5": "md5", "SHA256": "sha256", "SHA3-256": "sha3_256"}

# The properties of WebDAV, Nextcloud and Windows, in this order.
MODIFIED: Final = (
    "{DAV:}getlastmodified",
    "{DAV:}lastmodified",
    "{urn:schemas-microsoft-com:}Win32LastModifiedTime",
)
CREATED: Final = (
    "{DAV:}creationdate",
    "{http://nextcloud.org/ns}creation_time",
    "{urn:schemas-microsoft-com:}Win32CreationTime",
)

_UNIX_TIME: Final = re.compile(r"[-+]?[0-9]{1,20}(?:\.[0-9]{0,30})?(?:[Ee][-+]?[0-9]{1,2})?")
# Windows counts from 1601. Dates in HTTP have years of four digits.
_EARLIEST: Final = datetime(1601, 1, 1, tzinfo=UTC).timestamp()
_LATEST: Final = datetime(9999, 12, 31, tzinfo=UTC).timestamp()


@frozen
class Times:
    """The times in the headers of a request, in Unix seconds. None: the client has sent no valid one."""

    modified: float | None
    created: float | None

    @staticmethod
    def of(request: WebRequest) -> Times:
        modified, created = request.getHeader("x-oc-mtime"), request.getHeader("x-oc-ctime")
        return Times(
            parse_time(modified) if modified else None, parse_time(created) if created else None
        )

    def confirm(self, request: WebRequest) -> None:
        """Set the response headers that tell the client which of its times were accepted.

        The client sets the other times with PROPPATCH, or shows an error.
        """
        if self.modified is not None:
            request.setHeader("x-oc-mtime", "accepted")
        if self.created is not None:
            request.setHeader("x-oc-ctime", "accepted")


def parse_time(text: str) -> float | None:
    """Parse a file timestamp into Unix time, or return None if it is invalid or out of range."""
    seconds = parse_any_time(text.strip())
    return seconds if seconds is not None and _EARLIEST <= seconds <= _LATEST else None


def parse_any_time(text: str) -> float | None:
    """Return the Unix time for Unix seconds, a date of RFC 3339 or one of HTTP, or None if it is invalid."""
    if _UNIX_TIME.fullmatch(text):
        return float(text)
    try:
        date = datetime.fromisoformat(text.upper())
    except ValueError:
        return parse_http_date(text)
    return (date if date.tzinfo else date.replace(tzinfo=UTC)).timestamp()


def creation_time(entry: Entry) -> float | None:
    """Return when a file or folder was created, or None if that is not known."""
    if entry.created is not None or not entry.properties:
        return entry.created
    # An entry without `created` can have a client's time as a dead property.
    stored = (entry.properties[name] for name in CREATED if name in entry.properties)
    return next((parse_time(stored_text(xml)) for xml in stored), None)


class Checksum:
    """Verifies uploaded content against the first supported checksum in the `OC-Checksum` header.

    `text` is like "SHA1:0f32…", or empty. The property `oc:checksums` has the same form.
    """

    def __init__(self, header: str | None) -> None:
        self.text = ""
        self._digest = None
        for each in (header or "").split():
            kind, _, value = each.upper().partition(":")
            if kind in _ALGORITHMS and value:
                self.text = f"{kind}:{value.lower()}"
                self._digest = hashlib.new(_ALGORITHMS[kind])
                break

    def update(self, data: bytes) -> None:
        if self._digest is not None:
            self._digest.update(data)

    @property
    def is_right(self) -> bool:
        return self._digest is None or self._digest.hexdigest() == self.text.partition(":")[2]

    def check(self) -> None:
        """Raise WebError if the data doesn't match the checksum."""
        if not self.is_right:
            raise WebError(400, "The file was damaged during the upload. Please try again.")


async def compute_checksum(kind: str, content: AsyncIterator[bytes]) -> str:
    """Return a checksum in the form of `Checksum.text`. Raises WebError for an unknown kind."""
    kind = kind.strip().upper()
    if kind not in _ALGORITHMS:
        raise WebError(400, f"The checksum must be one of {', '.join(_ALGORITHMS)}.")
    digest = hashlib.new(_ALGORITHMS[kind])
    async for piece in content:
        digest.update(piece)
    return f"{kind}:{digest.hexdigest()}"
