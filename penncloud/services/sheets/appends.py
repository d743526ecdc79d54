"""Merges the requests of a script that appends rows, so that a save handles many of them like one.

Each insertion, and each extension of ranges, rewrites all formulas of a workbook. Without merging, a save
would take a time in proportion to the rows of the file, multiplied by the number of requests.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import groupby

from msgspec.structs import replace

from penncloud.services.sheets.model import (
    Appended,
    Cell,
    Content,
    ExtendRanges,
    Insert,
    Operation,
    SetCells,
)
from penncloud.services.sheets.references import extend_formula, shift_formula

_Growth = Insert | ExtendRanges


def merged(
    changes: Iterable[Operation | Appended], name_of: Callable[[int], str]
) -> Iterator[Operation]:
    """Yield operations that have the effect of `changes`.

    `name_of` returns the name that a sheet has after the operations yielded so far.
    """
    for _, group in groupby(changes, type):
        series: list[Appended] = []
        for each in group:
            if not isinstance(each, Appended):
                yield each
                continue
            if series and not _continues(series[-1], each):
                yield from _as_one(series, name_of)
                series = []
            series.append(each)
        yield from _as_one(series, name_of)


def _growth(change: Appended) -> list[_Growth]:
    return [each for each in change.operations if isinstance(each, _Growth)]


def _continues(earlier: Appended, later: Appended) -> bool:
    """Return whether two requests add adjacent rows to the same list."""
    first, second = _growth(earlier), _growth(later)
    return len(first) == len(second) > 0 and all(map(_is_next, first, second, strict=True))


def _is_next(earlier: _Growth, later: _Growth) -> bool:
    if isinstance(earlier, Insert) and isinstance(later, Insert):
        return later == replace(earlier, at=earlier.at + earlier.count, count=later.count)
    if isinstance(earlier, ExtendRanges) and isinstance(later, ExtendRanges):
        _, left, bottom, right = earlier.range
        return later == replace(earlier, range=(bottom + 1, left, later.range[2], right))
    return False


def _through(first: _Growth, last: _Growth) -> _Growth:
    """Return one operation for a series, of which each `_is_next` to the one before."""
    end = last.at + last.count if isinstance(last, Insert) else last.range[2] + 1
    if isinstance(first, Insert):
        return replace(first, count=end - first.at)
    top, left, _, right = first.range
    return replace(first, range=(top, left, end - 1, right))


def _as_one(series: Sequence[Appended], name_of: Callable[[int], str]) -> Iterator[Operation]:
    """Yield the operations that make room for all rows of a series, and then one that fills these."""
    if len(series) < 2:
        yield from (x for each in series for x in each.operations)
        return
    last = _growth(series[-1])
    sheet = last[0].sheet
    # For each request, the growth from there to the end.
    remaining = [list(map(_through, _growth(each), last, strict=True)) for each in series]
    cells: list[tuple[int, int, Content]] = []
    for change, later in zip(series, [*remaining[1:], []], strict=True):
        for each in change.operations:
            if isinstance(each, SetCells):
                cells += (_after(cell, later, name_of(sheet)) for cell in each.cells)
            elif not isinstance(each, _Growth):
                yield each
    yield from remaining[0]
    yield SetCells(sheet, cells)


def _after(
    cell: tuple[int, int, Content], growth: Sequence[_Growth], sheet_name: str
) -> tuple[int, int, Content]:
    """Return a new cell as it is after further rows were added below it."""
    row, column, content = cell
    if not isinstance(content, Cell) or not (formula := content.f):
        return cell
    for each in growth:
        if isinstance(each, Insert):
            formula = shift_formula(formula, each, sheet_name, is_local=True)
        else:
            formula = extend_formula(formula, each, sheet_name, is_local=True, place=(row, column))
    return row, column, replace(content, f=formula)
