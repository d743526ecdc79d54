"""Finds the cells from which charts and pivot tables have copied their data."""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from functools import cached_property
from typing import Final, NamedTuple

from attrs import define

from penncloud.services.sheets.model import Range, Value
from penncloud.services.sheets.references import AREA, SHEET, ranges_in
from penncloud.services.sheets.xlsx.tables import Table
from penncloud.services.sheets.xlsx.worksheet import Worksheet

_REFERENCE: Final = re.compile(rf"(?:{SHEET})!{AREA}")


class Source(NamedTuple):
    sheet: Worksheet
    area: Range


@define(slots=False)
class Sources:
    """The cells of a workbook. The functions look up its defined names and tables."""

    sheets: Sequence[Worksheet]
    _definition: Callable[[str, Worksheet], str | None]
    _table: Callable[[str], Table | None]

    def find(self, formula: str) -> Source | None:
        """Return the cells of a table, of one range such as `Costs!B2:B9`, or of a name for one."""
        if table := self._table(formula):
            return Source(table.sheet, table.range)
        reference = self._definition(formula, self.sheets[0]) or formula
        if _REFERENCE.fullmatch(reference):
            for name, area in ranges_in(reference):
                for sheet in self.sheets:
                    if sheet.name.lower() == name.lower():
                        return Source(sheet, area)
        return None

    def has(self, value: Value) -> bool:
        """Return whether any cell has a value."""
        return _key(value) in self._keys

    @cached_property
    def _keys(self) -> set[Value]:
        return {_key(cell.value) for sheet in self.sheets for _, _, cell in sheet.within()}


def _key(value: Value) -> Value:
    if isinstance(value, str):
        return value.lower()
    # Programs write different numbers of digits, and a time only to the second.
    return round(value, 4) if isinstance(value, float) else value
