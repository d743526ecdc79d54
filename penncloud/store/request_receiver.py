"""Reads requests of the key-value protocol with Twisted's `LineReceiver`.

Line mode handles each line that ends in LF or CRLF, with its value if that is short and has no LF. Any other
value continues in raw mode, for as many bytes as its size says. Only the size decides where a value ends,
so it can end in CR.

A value follows its fields without a line break. So the start of a binary value arrives in `lineReceived`,
that of a long one in `lineLengthExceeded`, and that of a slow one at the end of `dataReceived`.
"""

from __future__ import annotations

from collections import deque
from typing import Final

from twisted.protocols.basic import LineReceiver

from penncloud.store.wire.framing import TOO_LARGE, TOO_LONG, WRONG_SIZE, FramingError, PartialLine
from penncloud.store.wire.limits import MAX_HEADER_BYTES
from penncloud.store.wire.messages import Malformed, Request
from penncloud.store.wire.requests import RequestParser, SkipValue

# What can be between a value and the LF that ends its line.
_AFTER_VALUE: Final = (b"\r", b"")
_LF: Final = memoryview(b"\n")


class RequestReceiver(LineReceiver):
    """Adds the requests to `received`, and invalid ones as `Malformed`. A fatal one ends the input."""

    delimiter = b"\n"
    MAX_LENGTH = MAX_HEADER_BYTES + len(b"\r")

    def __init__(self) -> None:
        self.received: deque[Request | Malformed] = deque()
        # The line whose value or ending has not arrived yet.
        self.partial: PartialLine | None = None
        self._parser = RequestParser()
        self._has_unread_data = False

    @property
    def is_between_requests(self) -> bool:
        """Whether the last complete line was the end of a request."""
        return self.partial is None and not self._parser.is_in_mutation

    def requests_received(self) -> None:
        """Handle `received`. It is called once for the data of each read, so that replies share a write."""

    def feed(self, data: bytes) -> list[Request | Malformed]:
        """Take the requests that are complete with `data`. This needs no connection."""
        self.dataReceived(data)
        requests = list(self.received)
        self.received.clear()
        return requests

    def ignore_input(self) -> None:
        """Discard the incomplete request, and all further data."""
        self.partial = None
        self.clearLineBuffer()
        self.setRawMode()

    # -- LineReceiver -------------------------------------------------------------------------

    def dataReceived(self, data: bytes) -> None:
        super().dataReceived(data)
        # LineReceiver returns after `lineLengthExceeded`, even if that has handed data back.
        while self._has_unread_data:
            self._has_unread_data = False
            super().dataReceived(b"")
        # A wrong size is refused at once, also if the client waits before it sends the value.
        unfinished = self.clearLineBuffer()
        if unfinished and (self.partial is not None or not self._continue_raw(unfinished)):
            super().dataReceived(unfinished)
        self.requests_received()

    def lineReceived(self, line: bytes) -> None:
        try:
            if self.partial is not None:
                self._end_value(self.partial, line)
            elif head := self._parser.before_value.match(line):
                self._read_value(line, head.end())
            else:
                line = line.removesuffix(b"\r")
                if len(line) > MAX_HEADER_BYTES:
                    raise FramingError("LINE", TOO_LONG)
                self._parse(line.split(b";"), None)
        except FramingError as error:
            self._fail(error)

    def lineLengthExceeded(self, line: bytes) -> None:
        """Continue in raw mode if a value makes the line so long. `line` has all unread data."""
        if self.partial is not None:
            self._fail(FramingError("FRAMING", WRONG_SIZE))
        elif self._continue_raw(line):
            self._has_unread_data = True
        else:
            self._fail(FramingError("LINE", TOO_LONG))

    def rawDataReceived(self, data: bytes) -> None:
        if self.partial is not None:  # Otherwise the input is ignored.
            self._add_to_value(self.partial, memoryview(data))

    # -- values -------------------------------------------------------------------------------

    def _read_value(self, line: bytes, start: int) -> None:
        """Handle a line whose value begins at `start`."""
        partial = self._begin_value(line[: start - 1].split(b";"))
        end = start + partial.missing_bytes
        if end > len(line):
            # The LF that has ended the line is part of the value.
            partial.add(memoryview(line)[start:])
            self.partial = partial
            self.setRawMode()
            self._add_to_value(partial, _LF)
        elif line[end:] in _AFTER_VALUE:
            self._parse(partial.fields, line[start:end])
        else:
            raise FramingError("FRAMING", WRONG_SIZE)

    def _continue_raw(self, data: bytes) -> bool:
        """Switch to raw mode if `data` begins with a line that has a value. Return whether it does."""
        head = self._parser.before_value.match(data, 0, self.MAX_LENGTH)
        if head is None:
            return False
        try:
            self.partial = self._begin_value(data[: head.end() - 1].split(b";"))
        except FramingError as error:
            self._fail(error)
        else:
            self.setRawMode()
            self._add_to_value(self.partial, memoryview(data)[head.end() :])
        return True

    def _begin_value(self, fields: list[bytes]) -> PartialLine:
        try:
            return PartialLine(fields, self._parser.value_size(fields))
        except SkipValue as skip:
            return PartialLine(fields, skip.size, is_skipped=True)

    def _add_to_value(self, partial: PartialLine, data: memoryview) -> None:
        """Add data to a value. After its last byte, return to line mode for the line ending."""
        missing_bytes = partial.missing_bytes
        partial.add(data[:missing_bytes])
        if not partial.missing_bytes:
            self.setLineMode()
            super().dataReceived(bytes(data[missing_bytes:]))

    def _end_value(self, partial: PartialLine, rest_of_line: bytes) -> None:
        if rest_of_line not in _AFTER_VALUE:
            raise FramingError("FRAMING", WRONG_SIZE)
        self.partial = None
        if not partial.is_skipped:
            self._parse(partial.fields, b"".join(partial.pieces))
        elif (refused := self._parser.refuse_line(TOO_LARGE)) is not None:
            self.received.append(refused)

    # -- requests -----------------------------------------------------------------------------

    def _parse(self, fields: list[bytes], value: bytes | None) -> None:
        try:
            request = self._parser.parse_line(fields, value)
        except ValueError as error:
            request = self._parser.refuse_line(str(error))
        if request is not None:
            self.received.append(request)

    def _fail(self, error: FramingError) -> None:
        self.received.append(Malformed(error.code, error.text, fatal=True))
        self.ignore_input()
