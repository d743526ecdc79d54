"""Encoder and decoder of replies."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from penncloud.store.wire.decoder import Decoder, FramingError, Parser
from penncloud.store.wire.fast_path import parse_simple_cells, parse_simple_replies
from penncloud.store.wire.fields import parse_number, parse_signed_number, quote, unquote
from penncloud.store.wire.limits import (
    MAX_GET_CELLS,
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

# Replies without values: number of fields, and constructor.
_SIMPLE: dict[bytes, tuple[int, Callable[[list[bytes]], Reply]]] = {
    b"-MISSING": (0, lambda f: Missing()),  # noqa: ARG005
    b"-RANGE": (2, lambda f: OutOfRange(unquote(f[0]), parse_signed_number(f[1]))),
    b"-MOVED": (2, lambda f: Moved(f[0].decode("ascii"), parse_number(f[1]))),
    b"-BUSY": (1, lambda f: Busy(parse_number(f[0]))),
    b"-UNKNOWN": (0, lambda f: Unknown()),  # noqa: ARG005
    b"+AT": (3, lambda f: At(parse_number(f[0]), parse_number(f[1]), f[2].decode("ascii"))),
    b"!CHANGED": (2, lambda f: Changed(unquote(f[0]), parse_number(f[1]))),
}


class ReplyDecoder(Decoder[Reply]):
    """Decodes replies. Every error is fatal, because the server is faulty."""

    def _parse_fast(self, data: bytes, output: list[Reply | Malformed]) -> int:
        return parse_simple_replies(data, output)

    def _parse_message(self) -> Parser[Reply]:
        try:
            return (yield from self._parse_reply())
        except ValueError as error:
            raise FramingError("FORMAT", str(error)) from error

    def _parse_reply(self) -> Parser[Reply]:
        (kind,), ended = yield from self._read_fields(1)
        if not ended:
            if kind == b"+VAL":
                version, size = yield from self._read_fields_before_value(2)
                return Value(parse_number(version), (yield from self._read_value(size)))
            if kind == b"-MISMATCH":
                return (yield from self._parse_mismatch())
            if kind == b"-ERR":
                (code,), ended = yield from self._read_fields(1)
                text = yield from self._read_line(ended)
                return Error(code.decode("ascii"), b";".join(text).decode("ascii"))
            if kind == b"+CELLS":
                return (yield from self._parse_cells())
            if kind == b"+MAP":
                return (yield from self._parse_tablets())
        fields = yield from self._read_line(ended)
        if kind == b"+OK" and fields:
            is_local = fields[1:2] == [b"local"]
            sums = tuple(map(parse_signed_number, fields[1 + is_local :]))
            return Ok(parse_number(fields[0]), is_local, sums)
        if kind not in _SIMPLE or _SIMPLE[kind][0] != len(fields):
            raise FramingError("FORMAT", f"unknown reply {kind[:40]!r}")
        return _SIMPLE[kind][1](fields)

    def _parse_mismatch(self) -> Parser[Mismatch]:
        version, size = yield from self._read_fields_before_value(2)
        if size == b"-1":
            yield from self._expect(b"\r\n")
            return Mismatch(0, None)
        return Mismatch(parse_number(version), (yield from self._read_value(size)))

    def _parse_cells(self) -> Parser[Cells]:
        (count_text, more), _ = yield from self._read_fields(0)
        count = parse_number(count_text)
        if count > MAX_SCAN_CELLS + MAX_GET_CELLS:
            raise FramingError("LIMIT", f"a reply cannot have {count} cells")
        cells: list[CellLine] = []
        while True:
            # The buffer holds at most a step of the data, so the copy is small.
            rest = bytes(self._buffer[self._start :])
            self._start += parse_simple_cells(rest, 0, count - len(cells), cells)
            if len(cells) == count:
                return Cells(tuple(cells), more == b"1")
            row, col, version, size, shown = yield from self._read_fields_before_value(5)
            value = yield from self._read_value(shown)
            names = unquote(row), unquote(col)
            cells.append(CellLine(*names, parse_number(version), parse_number(size), value))

    def _parse_tablets(self) -> Parser[Tablets]:
        (version, count_text), _ = yield from self._read_fields(0)
        count = parse_number(count_text)
        if count > _MAX_TABLETS:
            raise FramingError("LIMIT", f"the map has more than {_MAX_TABLETS} tablets")
        tablets = []
        for _ in range(count):
            (*numbers, address), _ = yield from self._read_fields(0)
            tablet, lo, hi, epoch = map(parse_number, numbers)
            tablets.append(TabletLine(tablet, lo, hi, epoch, address.decode("ascii")))
        return Tablets(parse_number(version), tuple(tablets))

    def _read_fields_before_value(self, count: int) -> Parser[list[bytes]]:
        fields, ended = yield from self._read_fields(count)
        if ended:
            raise FramingError("FORMAT", "incomplete reply")
        return fields

    def _read_value(self, size_text: bytes) -> Parser[bytes]:
        size = parse_number(size_text)
        if size > MAX_VALUE_BYTES:
            raise FramingError("SIZE", f"a value has more than {MAX_VALUE_BYTES} bytes")
        value = yield from self._read_bytes(size)
        yield from self._expect(b"\r\n")
        return value
