"""Base class of the incremental decoders for requests and replies.

The parser is a generator that runs as long as the connection. It yields when it needs more bytes than
have arrived, and continues when they are there. So nothing is parsed twice, however the stream is split.
"""

from __future__ import annotations

from collections.abc import Generator
from typing import Any, Final, Generic, TypeVar

from penncloud.store.wire.limits import MAX_HEADER_BYTES
from penncloud.store.wire.messages import Malformed

_T = TypeVar("_T")

# Smaller pieces of a value go to the buffer, because each piece needs additional memory.
_MIN_PIECE_BYTES: Final = 4096
# Data is added to the buffer in steps, because it may contain the beginning of a large value.
_STEP_BYTES: Final = 32 * 1024

Parser = Generator[None, None, _T]


class FramingError(Exception):
    """The start of the next message is unknown."""

    def __init__(self, code: str, text: str) -> None:
        super().__init__(code, text)
        self.code = code
        self.text = text


class Decoder(Generic[_T]):
    """Decodes a stream of messages. Subclasses parse one message at a time."""

    def __init__(self) -> None:
        self._buffer = bytearray()
        self._start = 0  # of the data in the buffer that has not been parsed
        self._needed_bytes = 1  # in the buffer, before the parser can continue
        # The received part of an incomplete value. It bypasses the buffer, so that it is copied only once.
        self._value_pieces: list[bytearray | memoryview] = []
        self._output: list[_T | Malformed] = []
        self._has_failed = False
        self._is_between_messages = False
        self._parser: Parser[Any] = self._parse()
        next(self._parser)

    def feed(self, data: bytes) -> list[_T | Malformed]:
        """Return the messages that are complete with `data`.

        After a `Malformed` message that is fatal, all further data is ignored.
        """
        if self._has_failed:
            return []
        start = self._parse_fast(data, self._output) if self._is_between_messages else 0
        if start < len(data):
            self._parse_rest(memoryview(data)[start:])
        output, self._output = self._output, []
        return output

    @property
    def buffered_bytes(self) -> int:
        """The size of the incomplete message in the buffer."""
        return len(self._buffer) - self._start + sum(map(len, self._value_pieces))

    def _parse_fast(self, data: bytes, output: list[_T | Malformed]) -> int:
        """Decode simple messages at the beginning of `data`, and return their end."""
        raise NotImplementedError

    def _parse_message(self) -> Parser[_T | Malformed]:
        """Parse a message. Raises FramingError."""
        raise NotImplementedError

    def _parse_rest(self, data: memoryview) -> None:
        while data and not self._has_failed:
            size = min(len(data), self._needed_bytes)
            if self._value_pieces and size >= _MIN_PIECE_BYTES and not self._buffer:
                self._value_pieces.append(data[:size])
                self._needed_bytes -= size
            else:
                size = _STEP_BYTES
                self._resume(data[:size])
            data = data[size:]

    def _resume(self, data: memoryview) -> None:
        self._buffer += data
        if len(self._buffer) - self._start < self._needed_bytes:
            return
        try:
            self._parser.send(None)
        except FramingError as error:
            self._has_failed = True
            self._buffer.clear()
            self._output.append(Malformed(error.code, error.text, fatal=True))
        else:
            del self._buffer[: self._start]
        self._start = 0

    def _parse(self) -> Parser[None]:
        while True:
            if len(self._buffer) == self._start:
                self._is_between_messages = True
                yield
                self._is_between_messages = False
            message = yield from self._parse_message()
            self._output.append(message)

    # -- for subclasses --------------------------------------------------------------------------

    def _wait_for(self, size: int) -> Parser[None]:
        """Wait until `size` bytes are in the buffer."""
        while len(self._buffer) - self._start < size:
            self._needed_bytes = size
            yield
        self._needed_bytes = 1

    def _read_fields(self, count: int) -> Parser[tuple[list[bytes], bool]]:
        """Read the next `count` fields of a line, or fewer if it ends before. 0 reads the whole line.

        Return them, and whether the end of the line has been read.
        """
        scanned = 0
        while True:
            buffer, start = self._buffer, self._start
            end = buffer.find(b"\r\n", start + max(scanned - 1, 0), start + MAX_HEADER_BYTES + 2)
            limit = end if end >= 0 else len(buffer)
            if count:
                head = bytes(buffer[start : min(limit, start + MAX_HEADER_BYTES)])
                parts = head.split(b";", count)
                if len(parts) > count:
                    self._start = start + len(head) - len(parts[count])
                    return parts[:count], False
            if end >= 0:
                line = bytes(buffer[start:end])
                self._start = end + 2
                return line.split(b";"), True
            # The byte after the longest line may be the first one of CRLF.
            if len(buffer) - start > MAX_HEADER_BYTES + 1:
                raise FramingError("LINE", f"a line is longer than {MAX_HEADER_BYTES} bytes")
            scanned = len(buffer) - start
            yield from self._wait_for(scanned + 1)

    def _read_line(self, ended: bool) -> Parser[list[bytes]]:
        """Read the remaining fields of a line, unless its end has been read."""
        if ended:
            return []
        fields, _ = yield from self._read_fields(0)
        return fields

    def _read_bytes(self, size: int) -> Parser[bytes]:
        """Read a value. A large one is returned when the separator after it arrives."""
        missing_bytes = self._start + size - len(self._buffer)
        if missing_bytes > 0:
            self._value_pieces.append(self._buffer[self._start :])
            self._start = len(self._buffer)
            self._needed_bytes = missing_bytes
            yield
            size = self._needed_bytes  # the rest, which is in the buffer
            self._needed_bytes = 1
        with memoryview(self._buffer) as buffer:
            value = b"".join((*self._value_pieces, buffer[self._start : self._start + size]))
        self._value_pieces.clear()
        self._start += size
        return value

    def _skip_bytes(self, size: int) -> Parser[None]:
        """Discard `size` bytes without buffering them."""
        while size > 0:
            available = min(size, len(self._buffer) - self._start)
            self._start += available
            size -= available
            if size:
                del self._buffer[: self._start]
                self._start = 0
                self._needed_bytes = 1
                yield

    def _expect(self, separator: bytes) -> Parser[None]:
        found = yield from self._read_bytes(len(separator))
        if found != separator:
            raise FramingError("FRAMING", "a value does not end where its size says")
