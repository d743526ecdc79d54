"""Encoder of requests, and the parser of their lines. `store.request_receiver` finds the lines."""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Any

from attrs import define, field

from penncloud.store.wire.fields import (
    InvalidField,
    parse_bound,
    parse_col,
    parse_limit,
    parse_name,
    parse_number,
    parse_row,
    parse_signed_number,
    quote,
)
from penncloud.store.wire.framing import (
    TOO_LARGE,
    WRONG_SIZE,
    FramingError,
    before_value,
    parse_size,
)
from penncloud.store.wire.limits import (
    MAX_CLIENT_BYTES,
    MAX_COUNTER,
    MAX_DISCARD_BYTES,
    MAX_GET_CELLS,
    MAX_GET_RANGES,
    MAX_MUTATION_BYTES,
    MAX_MUTATIONS,
    MAX_PREFIX_BYTES,
    MAX_ROW_BYTES,
    MAX_SCAN_CELLS,
    MAX_STAMP_ROWS,
    MAX_TRACE_BYTES,
    MAX_VALUE_BYTES,
)
from penncloud.store.wire.messages import (
    AddToCell,
    AppendCell,
    CompareAndPut,
    CompareVersionAndPut,
    Delete,
    DeleteCell,
    Get,
    GetMany,
    IfValue,
    IfVersion,
    Malformed,
    Map,
    Mutate,
    Put,
    PutCell,
    Range,
    Request,
    RequestId,
    Scan,
    ScanTablet,
    Stamps,
    SubOperation,
    TraceId,
    Unwatch,
    Watch,
    Where,
    appends_are_numbered,
)

# -- encoding ------------------------------------------------------------------------------------


def encode_request(request: Request) -> bytes:
    return _ENCODERS[type(request)](request)


def encode_parts(request: Request) -> tuple[bytes, ...]:
    """Encode a store request as a sequence of byte strings, so that a Put's value is not copied."""
    if type(request) is Put:
        names = quote(request.row), quote(request.col)
        # Refuse other types here. In the transport, the request would already wait for the next reply.
        value = b"" + request.value
        return b"PUTV;%b;%b;%d;" % (*names, len(value)), value, b"\r\n"
    return (encode_request(request),)


def _encode_get_many(r: GetMany) -> bytes:
    # As a value, the list can be longer than a line.
    ranges = [b"%b;%b;%d" % (quote(each.start), quote(each.stop), each.limit) for each in r.ranges]
    names = b";".join([*ranges, *map(quote, r.cols)])
    cut = b"" if r.max_value is None else b"%d" % r.max_value
    return b"GETM;%b;%b;%d;%d;%b\r\n" % (quote(r.row), cut, len(ranges), len(names), names)


def _encode_cput(r: CompareAndPut) -> bytes:
    names = quote(r.row), quote(r.col)
    sizes = len(r.expected), len(r.value)
    return b"CPUT;%b;%b;%d;%d;%b;%b\r\n" % (*names, *sizes, r.expected, r.value)


def _encode_scan(r: Scan) -> bytes:
    command = b"SCANR" if r.reverse else b"SCAN"
    names = quote(r.row), quote(r.start), quote(r.stop)
    cut = b"" if r.max_value is None else b";%d" % r.max_value
    return b"%b;%b;%b;%b;%d%b\r\n" % (command, *names, r.limit, cut)


def _encode_mutate(r: Mutate) -> bytes:
    head = b"MUTA;%b;%d\r\n" % (quote(r.row), len(r.operations))
    return head + b"".join([_SUB_ENCODERS[type(op)](op) for op in r.operations])


def _encode_add(o: AddToCell) -> bytes:
    maximum = b"" if o.maximum == MAX_COUNTER else b";%d" % o.maximum
    return b"ADD;%b;%d%b\r\n" % (quote(o.col), o.amount, maximum)


def _encode_append(o: AppendCell) -> bytes:
    if o.counter is None:
        return b"APP;%b;%d;%b\r\n" % (quote(o.prefix), len(o.value), o.value)
    names = quote(o.prefix), quote(o.counter)
    return b"APN;%b;%b;%d;%b\r\n" % (*names, len(o.value), o.value)


_SUB_ENCODERS: dict[type[Any], Callable[[Any], bytes]] = {
    PutCell: lambda o: b"PUT;%b;%d;%b\r\n" % (quote(o.col), len(o.value), o.value),
    AddToCell: _encode_add,
    AppendCell: _encode_append,
    DeleteCell: lambda o: b"DEL;%b\r\n" % quote(o.col),
    IfVersion: lambda o: b"IFV;%b;%d\r\n" % (quote(o.col), o.version),
    IfValue: lambda o: b"IFE;%b;%d;%b\r\n" % (quote(o.col), len(o.value), o.value),
}

_ENCODERS: dict[type[Any], Callable[[Any], bytes]] = {
    Get: lambda r: b"GET;%b;%b\r\n" % (quote(r.row), quote(r.col)),
    GetMany: _encode_get_many,
    Stamps: lambda r: b"STAMPS;%b\r\n" % b";".join(map(quote, r.rows)),
    Put: lambda r: b"".join(encode_parts(r)),
    CompareAndPut: _encode_cput,
    CompareVersionAndPut: lambda r: (
        b"CPUV;%b;%b;%d;%d;%b\r\n" % (quote(r.row), quote(r.col), r.version, len(r.value), r.value)
    ),
    Delete: lambda r: b"DELE;%b;%b\r\n" % (quote(r.row), quote(r.col)),
    RequestId: lambda r: b"RQID;%b;%d\r\n" % (quote(r.client), r.seq),
    TraceId: lambda r: b"TRAC;%b\r\n" % quote(r.id),
    Scan: _encode_scan,
    ScanTablet: lambda r: (
        b"SCANT;%d;%b;%b;%d;%d\r\n" % (r.tablet, quote(r.row), quote(r.col), r.limit, r.max_value)
    ),
    Mutate: _encode_mutate,
    Watch: lambda r: b"WATCH;%b\r\n" % quote(r.row),
    Unwatch: lambda r: b"UNWATCH;%b\r\n" % quote(r.row),
    Where: lambda r: b"WHERE;%b;%b\r\n" % (quote(r.row), quote(r.col)),
    Map: lambda r: b"MAP\r\n",  # noqa: ARG005
}

# -- decoding ------------------------------------------------------------------------------------


def _get_many(fields: list[bytes], text: bytes) -> GetMany:
    count = parse_number(fields[2])
    if count > MAX_GET_RANGES:
        raise InvalidField(f"GETM takes up to {MAX_GET_RANGES} ranges")
    end = 3 * count
    names = text.split(b";", end + MAX_GET_CELLS)
    if not end <= len(names) <= end + MAX_GET_CELLS:
        raise InvalidField(f"GETM takes 3 fields for each range, and up to {MAX_GET_CELLS} columns")
    ranges = [
        Range(parse_bound(names[at]), parse_bound(names[at + 1]), parse_limit(names[at + 2]))
        for at in range(0, end, 3)
    ]
    if sum([each.limit for each in ranges]) > MAX_SCAN_CELLS:
        raise InvalidField(f"the limits of the ranges can add up to {MAX_SCAN_CELLS}")
    max_value = parse_number(fields[1]) if fields[1] else None
    return GetMany(
        parse_row(fields[0]), tuple(map(parse_col, names[end:])), max_value, tuple(ranges)
    )


def _scan(fields: list[bytes], reverse: bool) -> Scan:
    max_value = parse_number(fields[4]) if len(fields) == 5 else None
    bounds = parse_bound(fields[1]), parse_bound(fields[2])
    return Scan(parse_row(fields[0]), *bounds, parse_limit(fields[3]), reverse, max_value)


def _stamps(fields: list[bytes]) -> Stamps:
    if not 0 < len(fields) <= MAX_STAMP_ROWS:
        raise InvalidField(f"STAMPS takes 1 to {MAX_STAMP_ROWS} rows")
    return Stamps(tuple(map(parse_row, fields)))


def _scan_tablet(fields: list[bytes]) -> ScanTablet:
    row = parse_name(fields[1], MAX_ROW_BYTES, "row", can_be_empty=True)
    numbers = parse_limit(fields[3]), parse_number(fields[4])
    return ScanTablet(parse_number(fields[0]), row, parse_bound(fields[2]), *numbers)


# Commands without values: possible numbers of fields, and constructor.
_SIMPLE: dict[bytes, tuple[tuple[int, ...], Callable[[list[bytes]], Request]]] = {
    b"GET": ((2,), lambda f: Get(parse_row(f[0]), parse_col(f[1]))),
    b"DELE": ((2,), lambda f: Delete(parse_row(f[0]), parse_col(f[1]))),
    b"RQID": (
        (2,),
        lambda f: RequestId(parse_name(f[0], MAX_CLIENT_BYTES, "client"), parse_number(f[1])),
    ),
    b"TRAC": ((1,), lambda f: TraceId(parse_name(f[0], MAX_TRACE_BYTES, "trace id"))),
    b"SCAN": ((4, 5), lambda f: _scan(f, False)),
    b"SCANR": ((4, 5), lambda f: _scan(f, True)),
    b"SCANT": ((5,), _scan_tablet),
    b"WATCH": ((1,), lambda f: Watch(parse_row(f[0]))),
    b"UNWATCH": ((1,), lambda f: Unwatch(parse_row(f[0]))),
    b"WHERE": ((2,), lambda f: Where(parse_row(f[0]), parse_col(f[1]))),
    b"MAP": ((0,), lambda f: Map()),  # noqa: ARG005
}

# Commands with values: number of fields before the first value.
_WITH_VALUES: dict[bytes, int] = {b"GETM": 4, b"PUTV": 3, b"CPUT": 4, b"CPUV": 4}
# The same for the operations of MUTA.
_SUB_WITH_VALUES: dict[bytes, int] = {b"PUT": 2, b"APP": 2, b"APN": 3, b"IFE": 2}
_COMMAND_BEFORE_VALUE = before_value(_WITH_VALUES)
_OPERATION_BEFORE_VALUE = before_value(_SUB_WITH_VALUES)


def _request_with_value(command: bytes, fields: list[bytes], value: bytes) -> Request:
    if command == b"GETM":
        return _get_many(fields, value)
    if command == b"PUTV":
        return Put(parse_row(fields[0]), parse_col(fields[1]), value)
    if command == b"CPUV":
        version = parse_number(fields[2])
        return CompareVersionAndPut(parse_row(fields[0]), parse_col(fields[1]), version, value)
    # For CPUT, `value` contains both values and the `;` between them.
    end = parse_size(fields[2])
    if value[end : end + 1] != b";":
        raise FramingError("FRAMING", WRONG_SIZE)
    return CompareAndPut(parse_row(fields[0]), parse_col(fields[1]), value[:end], value[end + 1 :])


def _operation_with_value(fields: list[bytes], value: bytes) -> SubOperation:
    kind = fields[0]
    if kind == b"PUT":
        return PutCell(parse_col(fields[1]), value)
    if kind == b"IFE":
        return IfValue(parse_col(fields[1]), value)
    prefix = parse_name(fields[1], MAX_PREFIX_BYTES, "prefix", can_be_empty=True)
    return AppendCell(prefix, value, parse_col(fields[2]) if kind == b"APN" else None)


def _operation(fields: list[bytes]) -> SubOperation:
    match fields:
        case b"DEL", col:
            return DeleteCell(parse_col(col))
        case b"IFV", col, version:
            return IfVersion(parse_col(col), parse_number(version))
        case b"ADD", col, amount:
            return AddToCell(parse_col(col), parse_signed_number(amount))
        case b"ADD", col, amount, maximum:
            numbers = parse_signed_number(amount), parse_signed_number(maximum)
            return AddToCell(parse_col(col), *numbers)
        case kind, _, *_ if kind in _SUB_WITH_VALUES:
            raise FramingError("FORMAT", f"{kind.decode()} needs more fields")
    raise FramingError("COMMAND", "unknown sub-operation of MUTA")


@define
class _PartialMutation:
    """A multi-operation write request (`MUTA`) whose operations are still arriving."""

    encoded_row: bytes
    missing_lines: int
    operations: list[SubOperation] = field(factory=list)
    value_bytes: int = 0
    first_error: str = ""

    def finish(self) -> Mutate | Malformed:
        if self.first_error:
            return Malformed("FORMAT", self.first_error)
        if not appends_are_numbered(self.operations):
            raise InvalidField("APN needs an ADD to its counter before it")
        return Mutate(parse_row(self.encoded_row), tuple(self.operations))


class SkipValue(Exception):
    """A value is too large. Its `size` bytes are discarded, and the next line is read."""

    def __init__(self, size: int) -> None:
        super().__init__(size)
        self.size = size


class RequestParser:
    """Builds requests from the fields of their lines. The two attributes change within a `MUTA`."""

    # Matches the next line up to its value, if it has one.
    before_value: re.Pattern[bytes]
    # Gets the fields and the value of that line, and returns the request if this is its last line.
    # Raises ValueError, FramingError.
    parse_line: Callable[[list[bytes], bytes | None], Request | Malformed | None]

    def __init__(self) -> None:
        self._expect_command()

    @property
    def is_in_mutation(self) -> bool:
        return self._mutation is not None

    def _expect_command(self) -> None:
        self._mutation: _PartialMutation | None = None
        self.before_value, self.parse_line = _COMMAND_BEFORE_VALUE, self._parse_command

    def value_size(self, fields: list[bytes]) -> int:
        """Return the size of the value after these fields. Raises FramingError, SkipValue."""
        size = parse_size(fields[-1])
        expected_size, separator = (parse_size(fields[-2]), 1) if fields[0] == b"CPUT" else (0, 0)
        if size > MAX_VALUE_BYTES or expected_size > MAX_VALUE_BYTES:
            if expected_size + size > MAX_DISCARD_BYTES:
                raise FramingError("SIZE", TOO_LARGE)
            raise SkipValue(expected_size + separator + size)
        return expected_size + separator + size

    def refuse_line(self, reason: str) -> Mutate | Malformed | None:
        """Count an invalid line, in place of `parse_line`."""
        if self._mutation is None:
            return Malformed("FORMAT", reason)
        # After an invalid operation, read the others to find the next request.
        self._mutation.first_error = self._mutation.first_error or reason
        return self._count_operation(self._mutation)

    def _parse_command(self, line: list[bytes], value: bytes | None) -> Request | Malformed | None:
        command, fields = line[0], line[1:]
        if value is not None:
            return _request_with_value(command, fields, value)
        if command in _SIMPLE:
            counts, construct = _SIMPLE[command]
            if len(fields) in counts:
                return construct(fields)
            raise InvalidField(f"{command.decode()} takes {' or '.join(map(str, counts))} fields")
        if command == b"STAMPS":
            return _stamps(fields)
        if command == b"MUTA" and fields:
            self._expect_operations(fields)
            return None
        if command in _WITH_VALUES or command == b"MUTA":
            raise InvalidField(f"{command.decode()} needs more fields")
        return Malformed("COMMAND", "unknown command")

    def _expect_operations(self, fields: list[bytes]) -> None:
        if len(fields) != 2:
            raise FramingError("FORMAT", "MUTA takes 2 fields")
        count = parse_size(fields[1])
        if not 0 < count <= MAX_MUTATIONS:
            raise FramingError("LIMIT", f"MUTA takes 1 to {MAX_MUTATIONS} sub-operations")
        self._mutation = _PartialMutation(fields[0], count)
        self.before_value, self.parse_line = _OPERATION_BEFORE_VALUE, self._parse_operation

    def _parse_operation(self, line: list[bytes], value: bytes | None) -> Mutate | Malformed | None:
        mutation = self._mutation
        assert mutation is not None
        if value is None:
            mutation.operations.append(_operation(line))
        else:
            mutation.operations.append(_operation_with_value(line, value))
            mutation.value_bytes += len(value)
        if mutation.value_bytes > MAX_MUTATION_BYTES:
            mutation.operations.clear()
            raise InvalidField(f"the values of a MUTA can have at most {MAX_MUTATION_BYTES} bytes")
        return self._count_operation(mutation)

    def _count_operation(self, mutation: _PartialMutation) -> Mutate | Malformed | None:
        """Count one received operation of a multi-operation write, and return the request once complete."""
        mutation.missing_lines -= 1
        if mutation.missing_lines:
            return None
        self._expect_command()
        return mutation.finish()
