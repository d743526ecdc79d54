"""Builds the requests that read several cells or stamps from their fields. Raises InvalidField."""

from __future__ import annotations

from penncloud.store.wire.fields import (
    InvalidField,
    parse_bound,
    parse_col,
    parse_limit,
    parse_number,
    parse_row,
)
from penncloud.store.wire.limits import (
    MAX_GET_CELLS,
    MAX_GET_RANGES,
    MAX_SCAN_CELLS,
    MAX_STAMP_ROWS,
)
from penncloud.store.wire.messages import GetMany, Range, Scan, Stamps


def parse_get_many(fields: list[bytes], text: bytes) -> GetMany:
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


def parse_scan(fields: list[bytes], reverse: bool) -> Scan:
    max_value = parse_number(fields[4]) if len(fields) == 5 else None
    bounds = parse_bound(fields[1]), parse_bound(fields[2])
    return Scan(parse_row(fields[0]), *bounds, parse_limit(fields[3]), reverse, max_value)


def parse_stamps(fields: list[bytes]) -> Stamps:
    if not 0 < len(fields) <= MAX_STAMP_ROWS:
        raise InvalidField(f"STAMPS takes 1 to {MAX_STAMP_ROWS} rows")
    return Stamps(tuple(map(parse_row, fields)))
