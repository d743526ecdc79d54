"""Encoder and decoder of replies."""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Any

from penncloud.store.wire.fields import parse_number, parse_signed_number, quote, unescape, unquote
from penncloud.store.wire.framing import (
    TOO_LARGE,
    TOO_LONG,
    WRONG_SIZE,
    FramingError,
    PartialLine,
    before_value,
    parse_size,
)
from penncloud.store.wire.limits import (
    MAX_COUNTER,
    MAX_GET_CELLS,
    MAX_HEADER_BYTES,
    MAX_SCAN_CELLS,
    MAX_TEXT_BYTES,
    MAX_VALUE_BYTES,
)
from penncloud.store.wire.messages import (
    At,
    Busy,
    CellLine,
    Cells,
    Changed,
    Error,
    Malformed,
    Mismatch,
    Missing,
    Moved,
    Ok,
    OutOfRange,
    Reply,
    TabletLine,
    Tablets,
    Unknown,
    Value,
)

# Limit of what a client accepts from a faulty coordinator.
_MAX_TABLETS = 1_000_000

# -- encoding ------------------------------------------------------------------------------------


def encode_reply(reply: Reply) -> bytes:
    return _ENCODERS[type(reply)](reply)


def _encode_ok(r: Ok) -> bytes:
    local = b";local" if r.local else b""
    return b"+OK;%d%b%b\r\n" % (r.version, local, b"".join([b";%d" % total for total in r.sums]))


def _encode_mismatch(r: Mismatch) -> bytes:
    if r.value is None:
        return b"-MISMATCH;0;-1;\r\n"
    return b"-MISMATCH;%d;%d;%b\r\n" % (r.version, len(r.value), r.value)


def _encode_cells(r: Cells) -> bytes:
    lines = [b"+CELLS;%d;%d\r\n" % (len(r.cells), r.more)]
    row = row_text = b""
    for cell in r.cells:
        if cell.row != row:
            row, row_text = cell.row, quote(cell.row)
        value = cell.value
        fields = row_text, quote(cell.col), cell.version, cell.size, len(value), value
        lines.append(b"%b;%b;%d;%d;%d;%b\r\n" % fields)
    return b"".join(lines)


def _encode_tablets(r: Tablets) -> bytes:
    lines = [b"+MAP;%d;%d\r\n" % (r.version, len(r.tablets))]
    for t in r.tablets:
        lines.append(b"%d;%d;%d;%d;%b\r\n" % (t.tablet, t.lo, t.hi, t.epoch, t.address.encode()))
    return b"".join(lines)


def _encode_text(text: str) -> bytes:
    """Return the text as one line of limited length."""
    line = text[:MAX_TEXT_BYTES].encode("ascii", "replace")
    return line.replace(b"\r", b" ").replace(b"\n", b" ")


_ENCODERS: dict[type[Any], Callable[[Any], bytes]] = {
    Ok: lambda r: _encode_ok(r) if r.local or r.sums else b"+OK;%d\r\n" % r.version,
    Value: lambda r: b"+VAL;%d;%d;%b\r\n" % (r.version, len(r.value), r.value),
    Missing: lambda r: b"-MISSING\r\n",  # noqa: ARG005
    Mismatch: _encode_mismatch,
    OutOfRange: lambda r: b"-RANGE;%b;%d\r\n" % (quote(r.col), r.value),
    Moved: lambda r: b"-MOVED;%b;%d\r\n" % (r.address.encode(), r.epoch),
    Busy: lambda r: b"-BUSY;%d\r\n" % r.retry_ms,
    Unknown: lambda r: b"-UNKNOWN\r\n",  # noqa: ARG005
    Error: lambda r: b"-ERR;%b;%b\r\n" % (r.code.encode(), _encode_text(r.text)),
    Cells: _encode_cells,
    At: lambda r: b"+AT;%d;%d;%b\r\n" % (r.tablet, r.epoch, r.address.encode()),
    Tablets: _encode_tablets,
    Changed: lambda r: b"!CHANGED;%b;%d\r\n" % (quote(r.row), r.version),
}

# -- decoding ------------------------------------------------------------------------------------

_REPLY_BEFORE_VALUE = before_value({b"+VAL": 2, b"-MISMATCH": 2})
# Two printable names and three numbers. A page has many cells, so the pattern checks their fields at once.
_CELL_BEFORE_VALUE = re.compile(rb"[ -:<-~]*+;" * 2 + rb"[0-9]{1,19};" * 3)


def _reply_without_value(line: list[bytes]) -> Reply:
    match line:
        case b"+OK", version:
            return Ok(parse_number(version))
        case b"+OK", version, *rest:
            is_local = rest[0] == b"local"
            sums = tuple(map(parse_signed_number, rest[is_local:]))
            return Ok(parse_number(version), is_local, sums)
        case b"-ERR", code, *text:
            return Error(code.decode("ascii"), b";".join(text).decode("ascii"))
        case [b"-MISSING"]:
            return Missing()
        case b"!CHANGED", row, version:
            return Changed(unquote(row), parse_number(version))
        case b"-RANGE", col, number:
            return OutOfRange(unquote(col), parse_signed_number(number))
        case b"-MOVED", address, epoch:
            return Moved(address.decode("ascii"), parse_number(epoch))
        case b"-BUSY", retry_ms:
            return Busy(parse_number(retry_ms))
        case [b"-UNKNOWN"]:
            return Unknown()
        case b"+AT", tablet, epoch, address:
            return At(parse_number(tablet), parse_number(epoch), address.decode("ascii"))
    raise ValueError(f"unknown reply {line[0][:40]!r}")


def _check_length(line: bytes) -> None:
    """Raise FramingError if the first field of a line, or what follows it, is too long."""
    if max(map(len, line.split(b";", 1))) > MAX_HEADER_BYTES:
        raise FramingError("LINE", TOO_LONG)


class ReplyDecoder:
    """Decodes replies, however the stream is split. Every error is fatal, because the server is faulty."""

    # Matches the next line up to its value, if it has one. A match that contains CRLF does not count.
    _before_value: re.Pattern[bytes]
    # Gets the fields and the value of that line, and returns the reply if this is its last line.
    # Raises ValueError, FramingError.
    _parse_line: Callable[[list[bytes], bytes | None], Reply | None]

    def __init__(self) -> None:
        self._unread = b""
        self._partial: PartialLine | None = None
        self._output: list[Reply | Malformed] = []
        self._has_failed = False
        self._before_value, self._parse_line = _REPLY_BEFORE_VALUE, self._parse_reply
        # Of a reply with a list: the items so far, the number of the others, and its constructor.
        self._items: list[Any] = []
        self._missing_items = 0
        self._construct: Callable[[tuple[Any, ...]], Reply]
        # The cells of a page usually have the same row.
        self._encoded_row = self._row = b""

    def feed(self, data: bytes) -> list[Reply | Malformed]:
        """Return the replies that are complete with `data`. After `Malformed`, all data is ignored."""
        if self._has_failed:
            return []
        data = self._unread + data
        try:
            self._unread = data[self._read_lines(data) :]
        except FramingError as error:
            self._has_failed = True
            self._unread, self._partial = b"", None
            self._output.append(Malformed(error.code, error.text, fatal=True))
        output, self._output = self._output, []
        return output

    def _read_lines(self, data: bytes) -> int:
        """Decode as much of `data` as possible, and return where the rest begins."""
        size = len(data)
        start = 0 if self._partial is None else self._continue_line(self._partial, data, 0)
        while start < size and self._partial is None:
            head = self._before_value.match(data, start)
            head_end = head.end() if head else size
            end = data.find(b"\r\n", start, head_end)
            if has_value := head and end < 0:
                end = head_end - 1
            elif end < 0:
                _check_length(data[start:-1])  # The last byte may be the first one of CRLF.
                break
            if end - start > MAX_HEADER_BYTES:
                _check_length(data[start:end])
            fields, value = data[start:end].split(b";"), None
            if has_value:
                start = end + 1
                end = start + self._value_size(fields)
                if data[end : end + 2] != b"\r\n":
                    return self._continue_line(PartialLine(fields, end - start), data, start)
                value = data[start:end]
            self._end_line(fields, value)
            start = end + 2
        return start

    def _continue_line(self, line: PartialLine, data: bytes, start: int) -> int:
        """Read more of a value from `start` on, and return where the rest of `data` begins."""
        end = min(start + line.missing_bytes, len(data))
        line.add(memoryview(data)[start:end])
        if end + 2 > len(data):
            self._partial = line
            return end
        if data[end : end + 2] != b"\r\n":
            raise FramingError("FRAMING", WRONG_SIZE)
        self._partial = None
        self._end_line(line.fields, b"".join(line.pieces))
        return end + 2

    def _end_line(self, fields: list[bytes], value: bytes | None) -> None:
        try:
            reply = self._parse_line(fields, value)
        except ValueError as error:
            raise FramingError("FORMAT", str(error)) from error
        if reply is not None:
            self._output.append(reply)

    def _value_size(self, fields: list[bytes]) -> int:
        if self._before_value is _CELL_BEFORE_VALUE:
            size = int(fields[-1])
        elif fields[0] == b"-MISMATCH" and fields[-1] == b"-1":
            size = 0
        else:
            size = parse_size(fields[-1])
        if size > MAX_VALUE_BYTES:
            raise FramingError("SIZE", TOO_LARGE)
        return size

    def _parse_reply(self, line: list[bytes], value: bytes | None) -> Reply | None:
        match line:
            case b"+VAL", version, _ if value is not None:
                return Value(parse_number(version), value)
            case b"-MISMATCH", version, size if value is not None:
                if size == b"-1":
                    return Mismatch(0, None)
                return Mismatch(parse_number(version), value)
            case b"+CELLS", count, more:
                self._before_value, self._parse_line = _CELL_BEFORE_VALUE, self._parse_cell
                self._construct = lambda cells: Cells(cells, more == b"1")
                return self._begin_list(parse_number(count), MAX_SCAN_CELLS + MAX_GET_CELLS)
            case b"+MAP", version, count:
                self._parse_line = self._parse_tablet
                self._construct = lambda tablets: Tablets(parse_number(version), tablets)
                return self._begin_list(parse_number(count), _MAX_TABLETS)
        return _reply_without_value(line)

    def _begin_list(self, count: int, limit: int) -> Reply | None:
        if count > limit:
            raise FramingError("LIMIT", f"a reply cannot have {count} lines")
        self._missing_items = count
        return None if count else self._end_list()

    def _parse_cell(self, line: list[bytes], value: bytes | None) -> Reply | None:
        if value is None:
            raise ValueError("invalid cell")
        row, col, version, size, _ = line
        if row != self._encoded_row:
            self._encoded_row, self._row = row, unescape(row)
        cell = CellLine(self._row, unescape(col), int(version), int(size), value)
        if cell.version > MAX_COUNTER or cell.size > MAX_COUNTER:
            raise ValueError("a number is too large")
        self._items.append(cell)
        self._missing_items -= 1
        return None if self._missing_items else self._end_list()

    def _parse_tablet(self, line: list[bytes], _value: bytes | None) -> Reply | None:
        tablet, lo, hi, epoch = map(parse_number, line[:-1])
        self._items.append(TabletLine(tablet, lo, hi, epoch, line[-1].decode("ascii")))
        self._missing_items -= 1
        return None if self._missing_items else self._end_list()

    def _end_list(self) -> Reply:
        self._before_value, self._parse_line = _REPLY_BEFORE_VALUE, self._parse_reply
        items, self._items = self._items, []
        return self._construct(tuple(items))
