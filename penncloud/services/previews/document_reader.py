"""Sends documents to child processes that extract their text for the search, see `documents`."""

from __future__ import annotations

import re
from collections.abc import AsyncGenerator, Callable, Sequence
from contextlib import aclosing
from typing import Annotated, Final

import msgspec
from attrs import frozen

from penncloud.platform.errors import PennCloudError
from penncloud.services.base.blobs import is_lost
from penncloud.services.formats.media_types import UNKNOWN, extension_of, media_type
from penncloud.services.previews.documents import HTML, MAX_TEXT_BYTES
from penncloud.services.previews.renderer import CannotRender, Renderer, RenderingFailed

MAX_DOCUMENT_BYTES: Final = 100_000_000
# A file of an unknown type is read if it is small, because it may be a text, such as README or source code.
MAX_UNKNOWN_BYTES: Final = 250_000
# Formats that are read whole, because their text can be anywhere in the file.
_DOCUMENTS: Final = re.compile(
    r"pdf|rtf|epub|(doc|dot|xls|xlt|ppt|pps|pot)[xm]|f?od[tspg]|ot[tspg]|odm"
)
# Pages that browsers save begin with much code.
_MAX_HTML_BYTES: Final = 5 * MAX_TEXT_BYTES
_OTHER_TEXTS: Final = re.compile(r"json|ipynb|xs[ld]|php|c?sh|tcl|(la)?tex|texi|man")
_Results = list[tuple[Annotated[bytes, msgspec.Meta(max_length=MAX_TEXT_BYTES)], str] | None]


@frozen
class Source:
    """A document to read. `content` yields its first `size` bytes, see `bytes_to_read`."""

    name: str
    size: int
    content: Callable[[], AsyncGenerator[bytes]]


@frozen
class DocumentText:
    """The words of a document in one line. If there are none, `problem` tells why."""

    text: str
    problem: str = ""


def bytes_to_read(name: str, size: int) -> int:
    """Return how much of a file is needed for its text; 0 if it has none, or is too large."""
    extension, kind = extension_of(name), media_type(name)
    if _DOCUMENTS.fullmatch(extension):
        return size if size <= MAX_DOCUMENT_BYTES else 0
    if extension in HTML:
        return min(size, _MAX_HTML_BYTES)
    if kind.startswith("text/") or _OTHER_TEXTS.fullmatch(extension):
        return min(size, MAX_TEXT_BYTES)
    return size if kind == UNKNOWN and size <= MAX_UNKNOWN_BYTES else 0


async def read_documents(
    renderer: Renderer, client: str, sources: Sequence[Source], *, is_last_try: bool = False
) -> list[DocumentText | None]:
    """Extract the text of at least one of the documents. Those that have to wait get None.

    client: as in `Renderer.render`.
    is_last_try: count RenderingFailed as a problem of the document, so that it delays no others.

    Raises RenderingFailed, QueueFull and the errors of the store.
    """
    try:
        output = await renderer.render(client, "words", "", _request(sources))
        return _decode(output, len(sources))
    except PennCloudError as error:
        is_given_up = is_last_try and isinstance(error, RenderingFailed)
        if not (isinstance(error, CannotRender) or is_lost(error) or is_given_up):
            raise
        if len(sources) == 1:
            return [DocumentText("", str(error))]
    # One of them has ended the process.
    half = sources[: len(sources) // 2]
    texts = await read_documents(renderer, client, half, is_last_try=is_last_try)
    return texts + [None] * (len(sources) - len(half))


async def _request(sources: Sequence[Source]) -> AsyncGenerator[bytes]:
    yield msgspec.json.encode([(extension_of(each.name), each.size) for each in sources]) + b"\n"
    for source in sources:
        async with aclosing(source.content()) as pieces:
            async for piece in pieces:
                yield piece


def _decode(output: bytes, count: int) -> list[DocumentText | None]:
    """Parse the child's output, and validate it, since a malicious document may have hijacked the child."""
    try:
        results = msgspec.msgpack.decode(output, type=_Results)
    except msgspec.DecodeError:
        results = []
    if len(results) != count or not any(results):
        raise CannotRender("this file is damaged")
    return [
        each and DocumentText(each[0].decode("utf-8", "ignore"), each[1][:200]) for each in results
    ]
