"""Encoder and decoder of requests."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from penncloud.store.wire.decoder import Decoder, FramingError, Parser
from penncloud.store.wire.fast_path import parse_simple_requests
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
from penncloud.store.wire.limits import (
    MAX_CLIENT_BYTES,
    MAX_COUNTER,
    MAX_DISCARD_BYTES,
    MAX_MUTATION_BYTES,
    MAX_MUTATIONS,
    MAX_PREFIX_BYTES,
    MAX_ROW_BYTES,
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
from penncloud.store.wire.read_requests import parse_get_many, parse_scan, parse_stamps

# -- encoding ------------------------------------------------------------------------------------


def encode_request(request: Request) -> bytes:
    return _ENCODERS[type(request)](request)


def encode_parts(request: Request) -> tuple[bytes, ...]:
    """Return the parts of an encoded request, without copying the value of a Put."""
    if type(request) is Put:
        names = quote(request.row), quote(request.col)
        # Refuse other types here. In the transport, the request would already wait for the next reply.
        value = b"" + request.value
        return b"PUTV;%b;%b;%d;" % (*names, len(value)), value, b"\r\n"
    return (encode_request(request),)


def _encode_get_many(r: GetMany) -> bytes:
    # As a value, the list can be longer than a line. It contains no CRLF, so a server that does not know
    # the command sends a single error.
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


def _size(text: bytes) -> int:
    """Parse the size of a value. If it is invalid, the start of the next message is unknown."""
    try:
        return parse_number(text)
    except InvalidField as error:
        raise FramingError("SIZE", "a size must be a decimal number") from error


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
    b"SCAN": ((4, 5), lambda f: parse_scan(f, False)),
    b"SCANR": ((4, 5), lambda f: parse_scan(f, True)),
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


class RequestDecoder(Decoder[Request]):
    """Decodes requests. Invalid ones are returned as `Malformed`."""

    def _parse_fast(self, data: bytes, output: list[Request | Malformed]) -> int:
        return parse_simple_requests(data, output)

    def _parse_message(self) -> Parser[Request | Malformed]:
        (command,), ended = yield from self._read_fields(1)
        try:
            if command in _WITH_VALUES and not ended:
                return (yield from self._parse_with_values(command))
            if command == b"MUTA" and not ended:
                return (yield from self._parse_mutate())
            return (yield from self._parse_simple(command, ended))
        except InvalidField as error:
            return Malformed("FORMAT", str(error))

    def _parse_simple(self, command: bytes, ended: bool) -> Parser[Request | Malformed]:
        fields = yield from self._read_line(ended)
        if command in _WITH_VALUES or command == b"MUTA":
            raise InvalidField(f"{command.decode()} needs more fields")
        if command == b"STAMPS":
            return parse_stamps(fields)
        if command not in _SIMPLE:
            return Malformed("COMMAND", "unknown command")
        counts, construct = _SIMPLE[command]
        if len(fields) not in counts:
            raise InvalidField(f"{command.decode()} takes {' or '.join(map(str, counts))} fields")
        return construct(fields)

    def _parse_with_values(self, command: bytes) -> Parser[Request]:
        fields, ended = yield from self._read_fields(_WITH_VALUES[command])
        if ended:
            raise InvalidField(f"{command.decode()} needs more fields")
        if command == b"CPUT":
            expected, value = yield from self._read_values(_size(fields[2]), _size(fields[3]))
            return CompareAndPut(parse_row(fields[0]), parse_col(fields[1]), expected, value)
        (value,) = yield from self._read_values(_size(fields[-1]))
        if command == b"GETM":
            return parse_get_many(fields, value)
        if command == b"PUTV":
            return Put(parse_row(fields[0]), parse_col(fields[1]), value)
        version = parse_number(fields[2])
        return CompareVersionAndPut(parse_row(fields[0]), parse_col(fields[1]), version, value)

    def _read_values(self, *sizes: int) -> Parser[list[bytes]]:
        """Read the values at the end of a line. Values that are too large are skipped."""
        if max(sizes) > MAX_VALUE_BYTES:
            if sum(sizes) > MAX_DISCARD_BYTES:
                raise FramingError("SIZE", f"a value can have at most {MAX_VALUE_BYTES} bytes")
            yield from self._skip_bytes(sum(sizes) + len(sizes) - 1)
            yield from self._expect(b"\r\n")
            raise InvalidField(f"a value can have at most {MAX_VALUE_BYTES} bytes")
        values: list[bytes] = []
        for size in sizes:
            if values:
                yield from self._expect(b";")
            values.append((yield from self._read_bytes(size)))
        yield from self._expect(b"\r\n")
        return values

    def _parse_mutate(self) -> Parser[Request]:
        fields, _ = yield from self._read_fields(0)
        if len(fields) != 2:
            raise FramingError("FORMAT", "MUTA takes 2 fields")
        count = _size(fields[1])
        if not 0 < count <= MAX_MUTATIONS:
            raise FramingError("LIMIT", f"MUTA takes 1 to {MAX_MUTATIONS} sub-operations")
        # After an invalid sub-operation, read the others to find the next request.
        first_error: InvalidField | None = None
        operations: list[SubOperation] = []
        total_bytes = 0
        for _ in range(count):
            try:
                operation = yield from self._parse_sub_operation()
                total_bytes += len(getattr(operation, "value", b""))
                if total_bytes > MAX_MUTATION_BYTES:
                    operations.clear()
                    raise InvalidField(
                        f"the values of a MUTA can have at most {MAX_MUTATION_BYTES} bytes"
                    )
                operations.append(operation)
            except InvalidField as error:
                first_error = first_error or error
        if first_error is not None:
            raise first_error
        if not appends_are_numbered(operations):
            raise InvalidField("APN needs an ADD to its counter before it")
        return Mutate(parse_row(fields[0]), tuple(operations))

    def _parse_sub_operation(self) -> Parser[SubOperation]:
        (kind,), ended = yield from self._read_fields(1)
        if kind in _SUB_WITH_VALUES and not ended:
            fields, ended = yield from self._read_fields(_SUB_WITH_VALUES[kind])
            if ended:
                raise FramingError("FORMAT", f"{kind.decode()} needs more fields")
            (value,) = yield from self._read_values(_size(fields[-1]))
            if kind == b"PUT":
                return PutCell(parse_col(fields[0]), value)
            if kind == b"IFE":
                return IfValue(parse_col(fields[0]), value)
            prefix = parse_name(fields[0], MAX_PREFIX_BYTES, "prefix", can_be_empty=True)
            return AppendCell(prefix, value, parse_col(fields[1]) if kind == b"APN" else None)
        fields = yield from self._read_line(ended)
        match kind, fields:
            case b"DEL", [col]:
                return DeleteCell(parse_col(col))
            case b"ADD", [col, amount]:
                return AddToCell(parse_col(col), parse_signed_number(amount))
            case b"ADD", [col, amount, maximum]:
                numbers = parse_signed_number(amount), parse_signed_number(maximum)
                return AddToCell(parse_col(col), *numbers)
            case b"IFV", [col, version]:
                return IfVersion(parse_col(col), parse_number(version))
        raise FramingError("COMMAND", "unknown sub-operation of MUTA")
