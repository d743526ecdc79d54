"""Fast decoding of the most frequent requests and replies.

Nearly all requests are reads, PUTV, MUTA and their prefixes, and arrive completely. Regular expressions
decode such a message much faster than the general parsers in `requests.py` and `replies.py`. Those handle
everything that does not match, including all errors.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Final

from penncloud.store.wire.fields import InvalidField, unescape
from penncloud.store.wire.limits import (
    MAX_CLIENT_BYTES,
    MAX_COL_BYTES,
    MAX_COUNTER,
    MAX_HEADER_BYTES,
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
    CellLine,
    Cells,
    DeleteCell,
    Get,
    IfValue,
    IfVersion,
    Malformed,
    Missing,
    Mutate,
    Ok,
    Put,
    PutCell,
    Reply,
    Request,
    RequestId,
    SubOperation,
    TraceId,
    Value,
    appends_are_numbered,
)
from penncloud.store.wire.read_requests import parse_get_many, parse_scan, parse_stamps

# A character of an encoded name; see `fields.quote`. Decoding never makes a name longer.
_CHARACTER: Final = rb"[\x20-\x3a\x3c-\x7e]"
_NAME: Final = _CHARACTER + rb"{1,%d}"
_ROW: Final = _NAME % MAX_ROW_BYTES
_COL: Final = _NAME % MAX_COL_BYTES
_PREFIX: Final = _CHARACTER + rb"{0,%d}" % MAX_PREFIX_BYTES
_CLIENT: Final = _NAME % MAX_CLIENT_BYTES
_TRACE: Final = _NAME % MAX_TRACE_BYTES
# The number of the last matched group identifies the request or reply.
_REQUEST: Final = re.compile(
    rb"GET;(%b);(%b)\r\n|PUTV;(%b);(%b);([0-9]{1,7});|RQID;(%b);([0-9]{1,19})\r\n|TRAC;(%b)\r\n"
    rb"|MUTA;(%b);([0-9]{1,3})\r\n|GETM;(%b;[0-9]{0,7};[0-9]);([0-9]{1,6});|(SCANR?|STAMPS);([ -~]{1,%d})\r\n"
    % (_ROW, _COL, _ROW, _COL, _CLIENT, _TRACE, _ROW, _ROW, MAX_HEADER_BYTES - len("STAMPS;"))
)
# Numbers of 18 digits are never too large.
_SUB_OPERATION: Final = re.compile(
    rb"PUT;(%b);([0-9]{1,7});|IFE;(%b);([0-9]{1,7});|APP;(%b);([0-9]{1,7});|APN;(%b);(%b);([0-9]{1,7});"
    rb"|IFV;(%b);([0-9]{1,18})\r\n|DEL;(%b)\r\n|ADD;(%b);(-?[0-9]{1,18})(?:;(-?[0-9]{1,18}))?\r\n"
    % (_COL, _COL, _PREFIX, _PREFIX, _COL, _COL, _COL, _COL)
)
_REPLY: Final = re.compile(
    rb"\+VAL;([0-9]{1,19});([0-9]{1,7});|\+OK;([0-9]{1,19})\r\n|(-MISSING)\r\n"
    rb"|\+CELLS;([0-9]{1,3});([01])\r\n|\+OK;([0-9]{1,18}(?:;-?[0-9]{1,18}){1,256})\r\n"
)
# Values with a size of 6 digits are never too large.
_CELL: Final = re.compile(rb"(%b);(%b);([0-9]{1,18});([0-9]{1,7});([0-9]{1,6});" % (_ROW, _COL))
_GET: Final = 2
_PUT: Final = 5
_REQUEST_ID: Final = 7
_TRACE_ID: Final = 8
_MUTATE: Final = 10
_GET_MANY: Final = 12
# By the number of the last matched group, which is the size of the value for the first ones.
_SUB_OPERATIONS: Final[dict[int, Callable[[re.Match[bytes], bytes], SubOperation]]] = {
    2: lambda found, value: PutCell(unescape(found[1]), value),
    4: lambda found, value: IfValue(unescape(found[3]), value),
    6: lambda found, value: AppendCell(unescape(found[5]), value),
    9: lambda found, value: AppendCell(unescape(found[7]), value, unescape(found[8])),
    11: lambda found, _: IfVersion(unescape(found[10]), int(found[11])),
    12: lambda found, _: DeleteCell(unescape(found[12])),
    14: lambda found, _: AddToCell(unescape(found[13]), int(found[14])),
    15: lambda found, _: AddToCell(unescape(found[13]), int(found[14]), int(found[15])),
}
_LAST_WITH_VALUE: Final = 9
_VALUE: Final = 2
_OK: Final = 3
_MISSING: Final = 4
_CELLS: Final = 6


def parse_simple_requests(data: bytes, output: list[Request | Malformed]) -> int:
    """Append the simple requests at the beginning of `data` to `output`, and return their end."""
    position, size = 0, len(data)
    try:
        while position < size:
            found = _REQUEST.match(data, position)
            if found is None:
                break
            end, kind = found.end(), found.lastindex
            if kind == _GET:
                output.append(Get(unescape(found[1]), unescape(found[2])))
            elif kind == _TRACE_ID:
                output.append(TraceId(unescape(found[8])))
            elif kind == _REQUEST_ID:
                number = int(found[7])
                if number > MAX_COUNTER:
                    break
                output.append(RequestId(unescape(found[6]), number))
            elif kind == _PUT:
                length = int(found[5])
                start, end = end, end + length + 2
                if length > MAX_VALUE_BYTES or data[end - 2 : end] != b"\r\n":
                    break
                output.append(Put(unescape(found[3]), unescape(found[4]), data[start : end - 2]))
            elif (parsed := _parse_compound(data, found)) is not None:
                request, end = parsed
                output.append(request)
            else:
                break
            position = end
    except InvalidField:
        pass
    return position


def _parse_compound(data: bytes, found: re.Match[bytes]) -> tuple[Request, int] | None:
    """Decode a MUTA, GETM, STAMPS or scan, whose beginning was found. Return it and its end, or None."""
    end = found.end()
    if found.lastindex == _MUTATE:
        mutation = _parse_operations(data, end, int(found[10]))
        return mutation and (Mutate(unescape(found[9]), mutation[0]), mutation[1])
    if found.lastindex == _GET_MANY:
        start, end = end, end + int(found[12]) + 2
        if data[end - 2 : end] != b"\r\n":
            return None
        return parse_get_many(found[11].split(b";"), data[start : end - 2]), end
    fields = found[14].split(b";")
    if found[13] == b"STAMPS":
        return parse_stamps(fields), end
    return (parse_scan(fields, found[13] == b"SCANR"), end) if len(fields) in (4, 5) else None


def _parse_operations(
    data: bytes, position: int, count: int
) -> tuple[tuple[SubOperation, ...], int] | None:
    """Decode the operations of a MUTA that begin at `position`. Return them and their end, or None."""
    if not 0 < count <= MAX_MUTATIONS:
        return None
    operations: list[SubOperation] = []
    total_bytes = 0
    for _ in range(count):
        found = _SUB_OPERATION.match(data, position)
        if found is None:
            return None
        kind, position = found.lastindex or 0, found.end()
        value = b""
        if kind <= _LAST_WITH_VALUE:
            size, start = int(found[kind]), position
            position += size + 2
            total_bytes += size
            if size > MAX_VALUE_BYTES or data[position - 2 : position] != b"\r\n":
                return None
            value = data[start : position - 2]
        operations.append(_SUB_OPERATIONS[kind](found, value))
    if total_bytes > MAX_MUTATION_BYTES or not appends_are_numbered(operations):
        return None
    return tuple(operations), position


def parse_simple_replies(data: bytes, output: list[Reply | Malformed]) -> int:
    """Append the simple replies at the beginning of `data` to `output`, and return their end."""
    position, size = 0, len(data)
    while position < size:
        found = _REPLY.match(data, position)
        if found is None:
            break
        end, kind = found.end(), found.lastindex
        if kind == _VALUE:
            version, length = int(found[1]), int(found[2])
            start, end = end, end + length + 2
            is_complete = data[end - 2 : end] == b"\r\n"
            if version > MAX_COUNTER or length > MAX_VALUE_BYTES or not is_complete:
                break
            output.append(Value(version, data[start : end - 2]))
        elif kind == _OK:
            version = int(found[3])
            if version > MAX_COUNTER:
                break
            output.append(Ok(version))
        elif kind == _MISSING:
            output.append(Missing())
        elif kind == _CELLS:
            cells: list[CellLine] = []
            count = int(found[5])
            end = parse_simple_cells(data, end, count, cells)
            if len(cells) < count:
                break
            output.append(Cells(tuple(cells), found[6] == b"1"))
        else:
            version, *sums = map(int, found[7].split(b";"))
            output.append(Ok(version, sums=tuple(sums)))
        position = end
    return position


def parse_simple_cells(data: bytes, position: int, count: int, cells: list[CellLine]) -> int:
    """Append up to `count` complete cells of a page that begin at `position`, and return their end."""
    match = _CELL.match
    row_text = row = b""
    try:
        for _ in range(count):
            found = match(data, position)
            if found is None:
                break
            text, col, version, size, shown = found.groups()
            start = found.end()
            end = start + int(shown)
            if data[end : end + 2] != b"\r\n":
                break
            if text != row_text:
                row_text, row = text, unescape(text)
            cells.append(CellLine(row, unescape(col), int(version), int(size), data[start:end]))
            position = end + 2
    except InvalidField:
        pass
    return position
