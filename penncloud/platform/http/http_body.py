"""Decodes the body of an HTTP/1.1 request or response, and finds its end. No I/O."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from httptools import HttpParserError, HttpRequestParser

# llhttp decodes chunks only behind a head.
_CHUNKED_HEAD: Final = b"PUT / HTTP/1.1\r\nConnection: close\r\nTransfer-Encoding: chunked\r\n\r\n"
# Of chunk extensions and trailers, which are ignored, without content between them. llhttp has no limit.
_MAX_FRAMING_BYTES: Final = 64 * 1024

_OnData = Callable[[bytes], None]


def body_decoder(
    length: int | None, on_data: _OnData, on_end: _OnData, on_invalid: Callable[[], None]
) -> _OnData:
    """Return a function that decodes a body of this length, or a chunked body if the length is None.

    `on_end` gets the data behind the body. After `on_end` or `on_invalid`, do not call the function again.
    """
    if length is None:
        return _ChunkedBody(on_data, on_end, on_invalid).decode
    return _CountedBody(length, on_data, on_end).decode


class _CountedBody:
    """A body with `Content-Length`. It needs no parser, which would copy it."""

    def __init__(self, length: int, on_data: _OnData, on_end: _OnData) -> None:
        self._missing_bytes = length
        self._on_data = on_data
        self._on_end = on_end

    def decode(self, data: bytes) -> None:
        content, rest = data[: self._missing_bytes], data[self._missing_bytes :]
        self._missing_bytes -= len(content)
        if content:
            self._on_data(content)
        if not self._missing_bytes:
            self._on_end(rest)


class _Chunks:
    """Collects what one read contains through the callbacks of httptools."""

    def __init__(self) -> None:
        self.pieces: list[bytes] = []
        self.on_body = self.pieces.append
        # Line ends after the size of a chunk and after its content. The end of the body counts, too.
        self.line_ends = 0
        self.is_complete = False

    def on_chunk_header(self) -> None:
        self.line_ends += 1

    on_chunk_complete = on_chunk_header

    def on_message_complete(self) -> None:
        self.is_complete = True


class _ChunkedBody:
    def __init__(self, on_data: _OnData, on_end: _OnData, on_invalid: Callable[[], None]) -> None:
        self._on_data = on_data
        self._on_end = on_end
        self._on_invalid = on_invalid
        self._chunks = _Chunks()
        self._llhttp = HttpRequestParser(self._chunks)
        # With `Connection: close`, this makes llhttp ignore the data behind the body.
        self._llhttp.set_dangerous_leniencies(lenient_data_after_close=True)
        self._llhttp.feed_data(_CHUNKED_HEAD)
        self._framing_bytes = 0
        # The last two bytes of the earlier reads.
        self._tail = b"\r\n"

    def decode(self, data: bytes) -> None:
        chunks = self._chunks
        chunks.line_ends = 0
        try:
            self._llhttp.feed_data(data)
        except HttpParserError:
            self._on_invalid()
            return
        pieces = chunks.pieces.copy()
        chunks.pieces.clear()
        for piece in pieces:
            self._on_data(piece)
        if chunks.is_complete:
            self._on_end(self._data_behind(data, pieces))
            return
        self._tail = (self._tail + data[-2:])[-2:]
        self._framing_bytes = 0 if pieces else self._framing_bytes + len(data)
        if self._framing_bytes > _MAX_FRAMING_BYTES:
            self._on_invalid()

    def _data_behind(self, data: bytes, pieces: list[bytes]) -> bytes:
        """Return what follows the body in its last read. httptools does not say where a message ends.

        It ends with the first empty line after the last chunk, whose position follows from the line ends.
        """
        chunk_lines = self._chunks.line_ends - 1 + sum(piece.count(b"\n") for piece in pieces)
        chunk_bytes = len(data) - len(data.split(b"\n", chunk_lines)[-1])
        # The trailers, with the two bytes before them.
        trailers = (self._tail + data)[chunk_bytes:]
        return trailers.partition(b"\n\r\n")[2]
