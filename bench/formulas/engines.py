"""Calculates formulas with this checkout, with earlier releases, and with LibreOffice.

To compare with a further release, add it to `RELEASES`.
"""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import sys
from collections.abc import Callable, Iterator, Sequence
from importlib.util import find_spec
from pathlib import Path
from typing import Final, NamedTuple

import msgspec

from bench.formulas.results import value_of
from bench.spreadsheet_files import convert, load
from penncloud.services.sheets.model import (
    MAX_CELLS,
    Cell,
    Content,
    SetCells,
    Sheet,
    Style,
    Value,
    Workbook,
)
from penncloud.services.sheets.xlsx.book import Book
from tests.packaging import releases

Cells = list[tuple[int, int, Content]]
Rows = list[list[Content]]

_HERE: Final = Path(__file__).resolve().parent
ROOT: Final = _HERE.parents[1]
# The formulas are below each other in this column, each with room for a square of results.
_COLUMN: Final = 18
_ROOM: Final = 12
_FORMULAS_OF_A_SHEET: Final = 1000
# The page of 0.6 takes minutes for large counts, and throws an exception for LOOKUP without a range.
_STOPS_THE_PAGE: Final = re.compile(r"^(BINOM\.INV|CRITBINOM)\(|^LOOKUP\(.*(\{|,\))")


class Result(NamedTuple):
    rows: list[list[Value]]  # none if the formula is not calculated
    is_marked: bool = False


class Batch(NamedTuple):
    """The contents of one sheet."""

    inputs: Cells
    formulas: list[Cell]

    def cells(self) -> Cells:
        return self.inputs + [(at * _ROOM, _COLUMN, x) for at, x in enumerate(self.formulas)]

    def without(self, pattern: re.Pattern[str]) -> Batch:
        return Batch(self.inputs, [Cell() if pattern.search(x.f) else x for x in self.formulas])

    def workbook(self) -> Workbook:
        cells = self.cells()
        rows: Rows = [[] for _ in range(max(row for row, _, _ in cells) + _ROOM)]
        for row, column, content in cells:
            rows[row] += [None] * (column + 1 - len(rows[row]))
            rows[row][column] = content
        return Workbook("xlsx", [Sheet(1, "Sheet1", cells=rows)], [Style()])

    def results_in(self, rows: Rows) -> Iterator[Result]:
        for top in range(0, len(self.formulas) * _ROOM, _ROOM):
            yield Result(_trimmed([row[_COLUMN:] for row in rows[top : top + _ROOM]]))


def batches(inputs: Cells, formulas: list[Cell]) -> list[Batch]:
    starts = range(0, len(formulas), _FORMULAS_OF_A_SHEET)
    return [Batch(inputs, formulas[at : at + _FORMULAS_OF_A_SHEET]) for at in starts]


def _trimmed(rows: Rows) -> list[list[Value]]:
    """Return the values without the empty cells at the right and at the bottom."""
    values = [[value_of(each) for each in row] for row in rows]
    for row in values:
        while row and row[-1] is None:
            row.pop()
    while values and not values[-1]:
        values.pop()
    return values


def _run(command: list[str | Path], checkout: Path, inputs: Sequence[object]) -> list[bytes]:
    lines = b"".join(msgspec.json.encode(each) + b"\n" for each in inputs)
    environment = os.environ | {"PYTHONPATH": str(checkout)}
    return subprocess.check_output(command, input=lines, cwd=checkout, env=environment).splitlines()


def calculator(checkout: Path, work: list[Batch]) -> Iterator[Result]:
    workbooks = [each.workbook() for each in work]
    for line in _run(["node", "bench/formulas/calculate.js"], checkout, workbooks):
        outcomes = sorted(msgspec.json.decode(line), key=lambda each: each[1])
        for _, _, column, rows, problem, is_uncertain, *_ in outcomes:
            if column == _COLUMN:
                yield Result([] if problem else _trimmed(msgspec.convert(rows, Rows)), is_uncertain)


def _server_of_0_6(checkout: Path, work: list[Batch]) -> Iterator[Result]:
    lines = _run([sys.executable, _HERE / "server_of_0_6.py"], checkout, [x.cells() for x in work])
    for batch, line in zip(work, lines, strict=True):
        yield from batch.results_in(msgspec.json.decode(line, type=Rows))


def _page_of_0_6(checkout: Path, work: list[Batch]) -> Iterator[Result]:
    command: list[str | Path] = ["node", _HERE / "page-of-0.6.js", str(_COLUMN + _ROOM)]
    lines = _run(command, checkout, [each.without(_STOPS_THE_PAGE).workbook() for each in work])
    for batch, line in zip(work, lines, strict=True):
        yield from batch.results_in(msgspec.json.decode(line, type=Rows))


def libreoffice(scratch: Path, work: list[Batch]) -> Iterator[Result]:
    paths = [scratch / f"calls-{number}.xlsx" for number in range(len(work))]
    for batch, path in zip(work, paths, strict=True):
        book = Book(b"", MAX_CELLS)
        book.apply([SetCells(1, batch.cells())])
        path.write_bytes(book.save())
    converted = convert(paths, scratch)
    for batch, path in zip(work, paths, strict=True):
        yield from batch.results_in(load(converted / path.name).for_calculation().sheets[0].cells)


class Engine(NamedTuple):
    release: releases.Release
    calculate: Callable[[Path, list[Batch]], Iterator[Result]] = calculator

    def check_out(self, scratch: Path) -> Path:
        """Return a folder with the code of the release, which uses the libraries of this checkout."""
        folder = scratch / self.release.version
        if not folder.exists():
            self.release.export(folder)
        return folder


RELEASES: Final = {
    "0.6 server": Engine(releases.RELEASES["0.6"], _server_of_0_6),
    "0.6 page": Engine(releases.RELEASES["0.6"], _page_of_0_6),
    "0.7": Engine(releases.RELEASES["0.7"]),
    "0.8": Engine(releases.RELEASES["0.8"]),
    "0.9": Engine(releases.RELEASES["0.9"]),
}


def missing_requirement() -> str:
    """Return why the engines cannot run here, or ""."""
    for program in ("node", "soffice", "tar"):
        if not shutil.which(program):
            return f"{program} is not installed"
    if not find_spec("ironcalc"):
        return "the Python package ironcalc is not installed"
    for engine in RELEASES.values():
        if missing := engine.release.missing_requirement():
            return missing
    return ""
