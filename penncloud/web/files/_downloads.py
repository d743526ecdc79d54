"""Downloads: the content of a file, or a range of it (RFC 9110, 13 and 14)."""

from __future__ import annotations

import re
from functools import partial
from typing import Final

from attrs import frozen
from twisted.web.http import datetimeToString

from penncloud.platform.i18n import tr
from penncloud.services.base.rights import Read
from penncloud.services.files.home.home import Home
from penncloud.services.files.home.latest import unwritten_content
from penncloud.services.files.tree.entries import Denied, Entry, Use, share_of
from penncloud.services.files.tree.reading import Reader
from penncloud.services.files.tree.tree import Tree
from penncloud.services.formats.media_types import media_type
from penncloud.web.core.conditions import check_conditions, is_cached
from penncloud.web.core.errors import WebError, sentence
from penncloud.web.core.request import WebRequest
from penncloud.web.core.security import disposition, download_type
from penncloud.web.files._entries import inline_type, viewer_kind

# Displayed files cannot run scripts, submit forms or access this site.
_SANDBOX: Final = (
    "sandbox; default-src 'none'; img-src 'self'; media-src 'self'; style-src 'unsafe-inline'"
)
_ONE_RANGE: Final = re.compile(r"bytes=[ ,]*([0-9]{0,39})-([0-9]{0,39})[ ,]*", re.IGNORECASE)


async def send_content(request: WebRequest, home: Reader, entry: Entry, view: bool) -> None:
    """Respond to GET or HEAD with a file. `view`: display it if its type is safe."""
    # The viewer needs the content of these. It gets texts as a part of its page.
    is_viewed = view and viewer_kind(entry.name) in ("image", "pdf", "audio", "video")
    if not is_viewed or entry.hides_view:
        check_download(entry)
    etag = f'"{entry.etag}"'
    check_conditions(request, entry)
    _set_headers(request, entry, etag, view)
    if is_cached(request, entry):
        request.setResponseCode(304)
        request.finish()
        return
    if view and entry.size and (inline_type(entry.name) or "").startswith("text/plain"):
        request.setHeader("content-type", f"text/plain; charset={await home.charset(entry)}")
    requested = _requested_range(request, entry, etag)
    if requested is None:
        requested = Range(0, entry.size)
    else:
        # Also if the range is the whole file: clients take 200 to mean that ranges are not supported.
        request.setResponseCode(206)
        request.setHeader("content-range", requested.content_range(entry.size))
    request.setHeader("content-length", str(requested.length))
    if request.method == b"HEAD" or requested.length == 0:
        request.write(b"")
        request.finish()
        return
    if isinstance(home, Home) and (shared := share_of(entry)):
        uses: tuple[Use, ...] = () if is_viewed else ("download",)
        request.rights.hold(partial(home.places.confirm_share, shared, *uses))
    await request.send_all(home.read(entry, requested.start, requested.length))


async def send_file(request: WebRequest, files: Home | Tree[Read], file: Entry, view: bool) -> None:
    """Like `send_content`. With `?download=1`, include the edits that wait for space or for a lock."""
    content = None
    if request.query.text("download", "") and not view and request.getHeader("range") is None:
        check_download(file)
        content = await unwritten_content(files, file)
    if content is None:
        await send_content(request, files, file, view)
        return
    _set_content_headers(request, file, view=False)
    # No ETag describes this content.
    request.setHeader("cache-control", "no-store")
    await request.send_large(content)


def check_download(entry: Entry) -> None:
    """Raise WebError if the share or link of an entry hides downloads."""
    if not entry.can_download:
        raise WebError(403, sentence(Denied("download")))


def _set_content_headers(request: WebRequest, entry: Entry, view: bool) -> None:
    displayed = inline_type(entry.name) if view else None
    kind = "attachment" if displayed is None else "inline"
    request.setHeader("content-type", displayed or download_type(media_type(entry.name)))
    request.setHeader("content-disposition", disposition(kind, entry.name))
    request.setHeader("content-security-policy", _SANDBOX)
    request.setHeader("x-content-type-options", "nosniff")


def _set_headers(request: WebRequest, entry: Entry, etag: str, view: bool) -> None:
    _set_content_headers(request, entry, view)
    request.setHeader("accept-ranges", "bytes")
    request.setHeader("etag", etag)
    request.setHeader("last-modified", datetimeToString(entry.modified))
    # Browsers have to ask each time whether the file has changed.
    request.setHeader("cache-control", "private, no-cache")


def _requested_range(request: WebRequest, entry: Entry, etag: str) -> Range | None:
    header = request.getHeader("range")
    # RFC 9110, 14.2: only GET has ranges.
    if header is None or request.method != b"GET":
        return None
    if not is_unmodified(request.getHeader("if-range"), etag, entry.modified):
        return None
    try:
        return parse_range(header, entry.size)
    except NotSatisfiable as error:
        raise WebError(
            416,
            tr("The requested range is beyond the end of the file."),
            {"content-range": f"bytes */{entry.size}"},
        ) from error


@frozen
class Range:
    """Range of the bytes of a file. It has at least one byte, unless the file is empty."""

    start: int
    length: int

    def content_range(self, size: int) -> str:
        return f"bytes {self.start}-{self.start + self.length - 1}/{size}"


class NotSatisfiable(Exception):
    """The range begins after the end of the file."""


def parse_range(header: str, size: int) -> Range | None:
    """Return the range in a Range header, or None if the whole file has to be sent. Raises NotSatisfiable.

    Invalid headers, other units and several ranges are ignored, as RFC 9110, 14.2 allows.
    """
    match = _ONE_RANGE.fullmatch(header.strip())
    if match is None or not (match[1] or match[2]):
        return None
    first, last = match[1], match[2]
    if not first:
        if int(last) == 0:
            raise NotSatisfiable
        # RFC 9110, 14.1.2: the end of an empty file is satisfiable, but Content-Range cannot describe it.
        length = min(int(last), size)
        return Range(size - length, length) if length else None
    start = int(first)
    if last and int(last) < start:
        return None
    if start >= size:
        raise NotSatisfiable
    stop = min(int(last) + 1, size) if last else size
    return Range(start, stop - start)


def is_unmodified(if_range: str | None, etag: str, modified: float) -> bool:
    """Return whether an If-Range header matches (RFC 9110, 13.1.5)."""
    if if_range is None:
        return True
    value = if_range.strip()
    return value in (etag, datetimeToString(modified).decode())
