"""The calculated values of a whole sheet, from which ranges are cut without reading the file again."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

import msgspec
from attrs import frozen

from penncloud.services.sheets.model import Range, SheetOutline
from penncloud.services.sheets.protocol import Result
from penncloud.services.sheets.references import overlap, parse_range, range_name

_ITEMS: Final = msgspec.json.Decoder(list[msgspec.Raw])
_ROW_BYTES: Final = 64  # of the object that points to a row's JSON


@frozen
class SheetValues:
    _rows: Sequence[msgspec.Raw]
    _sheets: list[SheetOutline]
    _uncertain: Sequence[Range]
    size_bytes: int

    @staticmethod
    def of(whole: Result) -> SheetValues:
        rows = _ITEMS.decode(whole.data)
        uncertain = list(filter(None, map(parse_range, whole.uncertain)))
        size_bytes = len(whole.data) + _ROW_BYTES * (len(rows) + len(uncertain))
        size_bytes += len(msgspec.json.encode(whole.sheets))
        return SheetValues(rows, whole.sheets, uncertain, size_bytes)

    def within(self, wanted: Range) -> Result:
        """Return what `Spreadsheets.values` would for a range."""
        width = len(_ITEMS.decode(self._rows[0])) if self._rows else 0
        area = overlap((0, 0, len(self._rows) - 1, width - 1), wanted)
        if area is None:
            return Result(b"[]", self._sheets)
        top, left, bottom, right = area
        rows: Sequence[msgspec.Raw | bytes] = self._rows[top : bottom + 1]
        if right - left + 1 < width:
            rows = [msgspec.json.encode(_ITEMS.decode(each)[left : right + 1]) for each in rows]
        uncertain = [range_name(part) for each in self._uncertain if (part := overlap(each, area))]
        return Result(b"[%b]" % b",".join(rows), self._sheets, uncertain)
