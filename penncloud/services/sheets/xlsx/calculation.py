"""Calculates formulas with IronCalc.

The engine gets cells, not the file, many of which its reader refuses. Names and tables are replaced by what
they stand for. A formula that it cannot calculate becomes its stored value, with which the others go on.
So does one for which it contradicts the program that saved the file, until an edit changes its result.
"""

from __future__ import annotations

import math
import re
from bisect import bisect_left
from contextlib import suppress
from functools import cache, cached_property, partial
from itertools import pairwise, product
from typing import Final

from attrs import define

from penncloud.services.sheets.model import MAX_ROWS, MAX_TEXT_LENGTH, Range, Value
from penncloud.services.sheets.references import (
    BROKEN,
    copy_formula,
    parse_range,
    quote_sheet,
    range_name,
    ranges_in,
    unquote_sheet,
)
from penncloud.services.sheets.xlsx import formulas, layout
from penncloud.services.sheets.xlsx.book import Book
from penncloud.services.sheets.xlsx.corrections import corrected
from penncloud.services.sheets.xlsx.formulas import Token, words
from penncloud.services.sheets.xlsx.markup import is_true
from penncloud.services.sheets.xlsx.worksheet import Formula, StoredCell, Worksheet, shortest

try:
    import ironcalc
except ImportError:  # It has no wheels for some systems, see pyproject.toml.
    HAS_ENGINE = False
else:
    HAS_ENGINE = True

# What the engine gives for what it cannot parse, for what it lacks, and for circles.
_FAILURES: Final = ("#ERROR!", "#N/IMPL!", "#N/IMPL", "#CIRC!")
# They would describe the server, or formulas as the engine has them.
_LACKING: Final = words("CELL INFO FORMULATEXT")
# The engine counts days only from 1900.
_DATES: Final = re.compile(
    r"DATE.*|DAY|DAYS360|EDATE|EOMONTH|.*WEEK.*|MONTH|.*WORKDAY.*|NOW|TODAY|YEAR.*|TEXT|VALUE"
    r"|(ACCRINT|AMOR|COUP|ODD[FL]|PRICE|TBILL|YIELD).*|M?DURATION|DISC|INTRATE|RECEIVED"
)
_WHOLE_COLUMNS: Final = re.compile(r"(\$?[A-Z]+):(\$?[A-Z]+)")
_LONG_NUMBER: Final = re.compile(r"(?<![\d.])(?=[\d.]{17})\d+\.\d+", re.ASCII)
_VOLATILE: Final = re.compile(r"\b(RAND\w*|NOW|TODAY)\(", re.IGNORECASE)
_MAX_NAME_DEPTH: Final = 10
_MAX_COMPARISONS: Final = 3


class _Lacking(Exception):
    """The engine cannot calculate a formula."""


@define
class _Task:
    index: int
    sheet: Worksheet
    row: int
    column: int
    stored: StoredCell
    formula: Formula
    text: str = ""  # for the engine

    @property
    def place(self) -> tuple[int, int, int]:
        return self.index, self.row + 1, self.column + 1

    def places(self) -> list[tuple[int, int]]:
        top, left, bottom, right = self.formula.range_at(self.row, self.column)
        return list(product(range(top, bottom + 1), range(left, right + 1)))


def calculate(book: Book, *, uses_engine: bool = True) -> None:
    """Give each formula its value, or mark it as kept."""
    tasks = [
        _Task(index, sheet, *each)
        for index, sheet in enumerate(book.sheets)
        for each in sheet.formulas()
    ]
    for task in tasks:
        task.formula.is_kept = True
    if tasks and uses_engine and HAS_ENGINE:
        try:
            _Calculation(book, tasks).run()
        except MemoryError:
            raise
        except BaseException as error:
            # Rust's panics have a class that cannot be imported.
            if type(error).__name__ not in ("PanicException", "WorkbookError"):
                raise
            for task in tasks:
                task.formula.is_kept = True
    results = _results_of(tasks)
    for sheet in book.sheets:
        for row, cells in sheet.cells.items():
            for column in [at for at, x in cells.items() if x.is_result and id(x) not in results]:
                sheet.put(row, column, StoredCell())


def _results_of(tasks: list[_Task]) -> set[int]:
    """Return the identities of the cells that array formulas fill."""
    return {
        id(cell)
        for task in tasks
        if task.formula.array
        for _, _, cell in task.sheet.within(task.formula.range_at(task.row, task.column))
    }


def _contradicts(value: Value, cell: StoredCell | None) -> bool:
    if cell is None or cell.value is None or cell.is_error:
        return False
    if value is None or isinstance(value, str) or isinstance(cell.value, str):
        return value != cell.value
    return not math.isclose(value, cell.value, rel_tol=1e-7, abs_tol=1e-7)


def _independent(tasks: list[_Task]) -> list[_Task]:
    """Return the formulas that name no cell of the others."""
    taken: dict[str, dict[int, list[int]]] = {}  # rows by sheet and column
    for row, column, name in sorted(
        (*at, x.sheet.name.lower()) for x in tasks for at in x.places()
    ):
        taken.setdefault(name, {}).setdefault(column, []).append(row)
    return [
        task
        for task in tasks
        if not any(
            left <= column <= right and bisect_left(rows, top) < bisect_left(rows, bottom + 1)
            for sheet, (top, left, bottom, right) in ranges_in(task.text)
            for column, rows in taken.get((sheet or task.sheet.name).lower(), {}).items()
        )
    ]


def _has_function(name: str) -> bool:
    return name not in _LACKING and _try_function(name, 1) != "#NAME?"


def _has_wrong_call(formula: str) -> bool:
    """Return whether a function has the wrong number of arguments. Excel refuses such a file."""
    return any(
        _try_function(token.calls[-1], token.argument + (before.kind != "open")) == "#ERROR!"
        for before, token in pairwise(formulas.tokenize(formula))
        if token.text == ")" and token.calls[-1] not in ("", "LET", "LAMBDA")
    )


@cache
def _try_function(name: str, arguments: int) -> Value:
    engine = ironcalc.create("")
    engine.update_cell_with_formula(0, 1, 1, f"={name}({','.join(['B1'] * arguments)})")
    engine.evaluate()
    return engine.get_cell_value(0, 1, 1)


class _Calculation:
    def __init__(self, book: Book, tasks: list[_Task]) -> None:
        self._book, self._tasks = book, tasks
        self._indexes = {sheet.name.lower(): index for index, sheet in enumerate(book.sheets)}
        self._filtered = {
            sheet.name.lower()
            for sheet in book.sheets
            if any(len(x) for _, x in layout.filters(sheet))
        }
        self._height = max(max(sheet.cells, default=0) for sheet in book.sheets) + 2
        self._functions: dict[str, str] = {}  # the names that stand for a LAMBDA
        self._ends: dict[tuple[int, int, Range], int] = {}

    def run(self) -> None:
        for task in self._tasks:
            with suppress(_Lacking):
                task.text = "=" + self._translate(task.formula.text, task)
                task.formula.is_kept = False
        engine = self._evaluate()
        if failed := self._failed(engine):
            # Most have only inherited the failure.
            for task in self._failing_alone(failed) or failed:
                task.formula.is_kept = True
            engine = self._evaluate()
            for task in self._failed(engine):
                task.formula.is_kept = True
        done = [each for each in self._tasks if not each.formula.is_kept]
        if self._book.has_current_values:
            self._compare(engine, done)
        if wrong := [
            x
            for x in done
            if x.formula.wrong_results and x.formula.wrong_results == self._results(engine, x)
        ]:
            for task in wrong:
                task.formula.is_kept = True
            engine, done = self._evaluate(), [x for x in done if not x.formula.is_kept]
        self._measure_spills(engine, [each for each in done if each.formula.spills])
        for task in done:
            for row, column in task.places():
                self._store(engine, task, row, column)

    def _compare(self, first: ironcalc.Model, tasks: list[_Task]) -> None:
        """Set `wrong_results` where a difference from the stored values has its cause."""

        def differs(engine: ironcalc.Model, task: _Task) -> bool:
            cells = (task.sheet.get(*place) for place in task.places())
            return any(map(_contradicts, self._results(engine, task), cells))

        suspects = [x for x in tasks if differs(first, x) and not _VOLATILE.search(x.text)]
        causes = [each for each in tasks if _VOLATILE.search(each.text)]
        for _ in range(_MAX_COMPARISONS):
            for task in causes:
                task.formula.is_kept = True
            suspects = [each for each in suspects if not each.formula.is_kept]
            if causes and suspects:
                engine = self._evaluate()
                suspects = [each for each in suspects if differs(engine, each)]
            causes = _independent(suspects) or suspects
            for task in causes:
                task.formula.wrong_results = self._results(first, task)
        for task in tasks:
            task.formula.is_kept = False

    def _results(self, engine: ironcalc.Model, task: _Task) -> list[Value]:
        return [self._result(engine, task, *place) for place in task.places()]

    def _result(self, engine: ironcalc.Model, task: _Task, row: int, column: int) -> Value:
        value: Value = engine.get_cell_value(task.index, row + 1, column + 1)
        if isinstance(value, str) and any(x in task.text for x in ("&", "CONCAT", "TEXTJOIN")):
            return _LONG_NUMBER.sub(self._with_15_digits, value)
        return value

    def _with_15_digits(self, number: re.Match[str]) -> str:
        """The engine joins 0.1+0.2 to a text as 0.30000000000000004."""
        if str(float(number[0])) != number[0] or number[0] in self._numbers_in_texts:
            return number[0]
        return f"{float(number[0]):.15g}"

    @cached_property
    def _numbers_in_texts(self) -> set[str]:
        cells = (x for sheet in self._book.sheets for _, _, x in sheet.within() if not x.is_result)
        texts = (each.formula.text if each.formula else each.value for each in cells)
        return {x for text in texts if isinstance(text, str) for x in _LONG_NUMBER.findall(text)}

    def _translate(self, formula: str, task: _Task, depth: int = 0) -> str:
        tokens = formulas.tokenize(formula)
        if depth > _MAX_NAME_DEPTH or not tokens:
            raise _Lacking
        if "FORMULATEXT(" in formula:
            self._insert_formula_texts(tokens, task)
        if not task.formula.array and not depth:
            formulas.mark_intersections(tokens, self._book.range_test(task.sheet))
        own = formulas.parameters(tokens) if "_xl" in formula else set()
        for at, token in enumerate(tokens):
            if token.kind == "area":
                token.text = self._area(token)
            elif token.kind == "error" and token.text.endswith(BROKEN):
                token.text = BROKEN
            elif own and token.text.strip("[](").lower() in own:
                continue
            elif token.kind == "name":
                token.text = self._name(token.text, task, depth)
            elif token.function:
                self._check_function(token, task, depth)
            is_union = token.kind == "comma" and token.calls[-1:] == ("",) and not own
            if is_union or (
                at
                and token.kind in ("area", "name")
                and tokens[at - 1].kind in ("area", "name", "close")
            ):
                raise _Lacking  # The engine would ignore the second range of an intersection.
        self._leave_out_filtered_rows(tokens, task)
        shorten = partial(self._without_empty_end, task)
        return corrected(tokens, shorten, is_array=bool(task.formula.array))

    def _leave_out_filtered_rows(self, tokens: list[Token], task: _Task) -> None:
        """Rewrite SUBTOTAL to skip the hidden rows of a filtered sheet, because IronCalc ignores filters."""
        for at, token in enumerate(tokens if self._filtered else ()):
            if token.kind == "value" and token.calls[-1:] == ("SUBTOTAL",) and not token.argument:
                sheet = next((name for name, _ in ranges_in(formulas.join(tokens[at:]))), "")
                if (sheet or task.sheet.name).lower() in self._filtered:
                    token.text = f"MOD({token.text},100)+100"

    def _insert_formula_texts(self, tokens: list[Token], task: _Task) -> None:
        """Replace FORMULATEXT of a single cell with its result in parentheses."""
        for start, argument, end in zip(tokens, tokens[1:], tokens[2:], strict=False):
            if (start.function, argument.kind, end.kind) != ("FORMULATEXT", "area", "close"):
                continue
            name, mark, cells = argument.text.rpartition("!")
            index = self._indexes.get(unquote_sheet(name).lower()) if mark else task.index
            if index is None or (area := parse_range(cells)) is None or area[:2] != area[2:]:
                continue
            cell = self._book.sheets[index].get(*area[:2])
            start.text, argument.kind, argument.text = "(", "value", "#N/A"
            if cell and (found := cell.formula):
                text = "=" + formulas.as_typed(formulas.tokenize(found.text)).replace('"', '""')
                argument.text = f'"{{{text}}}"' if found.array and not found.spills else f'"{text}"'

    def _without_empty_end(self, task: _Task, reference: str, function: str) -> str:
        """Let the range of a lookup end with the last value of the column or row that it searches."""
        name, mark, cells = reference.strip().rpartition("!")
        index = self._indexes.get(unquote_sheet(name).lower()) if mark else task.index
        if index is None or (area := parse_range(cells)) is None:
            return reference
        top, left, bottom, right = area
        axis = int(function == "HLOOKUP" or (function != "VLOOKUP" and top == bottom))
        searched = (top, left, top, right) if axis else (top, left, bottom, left)
        if (key := (index, axis, searched)) not in self._ends:
            found = self._book.sheets[index].within(searched)
            places = [(at, x) for *at, x in found if x.formula or x.value is not None]
            can_grow = any(x.is_result or (x.formula and x.formula.spills) for _, x in places)
            self._ends[key] = 0 if can_grow else max((at[axis] for at, _ in places), default=0)
        if not area[axis] < (end := self._ends[key]) < area[axis + 2]:
            return reference
        return (
            name + mark + range_name((top, left, bottom, end) if axis else (top, left, end, right))
        )

    def _area(self, token: Token) -> str:
        sheet, mark, area = token.text.rpartition("!")
        # A million rows would take seconds for each formula.
        if {"SUMPRODUCT", "FILTER"}.intersection(token.calls) and (
            whole := _WHOLE_COLUMNS.fullmatch(area)
        ):
            area = f"{whole[1]}$1:{whole[2]}${min(self._height, MAX_ROWS)}"
        if not mark:
            return area
        if sheet == "#REF":
            return BROKEN
        ends = [self._indexes.get(each, -1) for each in unquote_sheet(sheet).lower().split(":")]
        if "[" in sheet or (len(ends) > 1 and not token.calls):
            raise _Lacking
        if -1 in ends:
            return BROKEN
        return ",".join(
            f"{quote_sheet(x.name)}!{area}" for x in self._book.sheets[min(ends) : max(ends) + 1]
        )

    def _name(self, text: str, task: _Task, depth: int) -> str:
        if text.upper() in ("TRUE", "FALSE"):
            return text
        name, bracket, rest = text.partition("[")
        if table := self._book.table(name):
            return table.resolve(bracket + rest, task.row)
        formula = self._book.definition(text, task.sheet)
        if formula is None:
            if bracket or _has_function(text.upper()):
                raise _Lacking
            return "#NAME?"
        # The relative references of a name are written for A1, and can wrap around the grid.
        moved = copy_formula(formula, task.row, task.column)
        if BROKEN in moved and BROKEN not in formula:
            raise _Lacking
        result = self._translate(moved, task, depth + 1)
        return result if len(formulas.tokenize(moved)) == 1 else f"({result})"

    def _check_function(self, token: Token, task: _Task, depth: int) -> None:
        name = token.function
        if self._book.shared.is_from_1904 and _DATES.fullmatch(name):
            raise _Lacking
        if name in ("SINGLE", "ANCHORARRAY"):
            token.text = f"_xlfn.{name}("
        elif not _has_function(name) and name not in self._functions:
            self._functions[name] = ""  # It may call itself.
            try:
                self._functions[name] = self._translate(
                    self._book.definition(name, task.sheet) or "", task, depth + 1
                )
            except _Lacking:
                del self._functions[name]
                raise

    def _new_engine(self) -> ironcalc.Model:
        engine = ironcalc.create("")
        engine.rename_sheet(0, self._book.sheets[0].name)
        for sheet in self._book.sheets[1:]:
            engine.add_sheet(sheet.name)
        for name, formula in self._functions.items():
            with suppress(ironcalc.WorkbookError):
                engine.new_defined_name(name, None, formula)
        return engine

    def _evaluate(self) -> ironcalc.Model:
        engine = self._new_engine()
        kept = _results_of([each for each in self._tasks if each.formula.is_kept])
        needs_hidden_rows = any("SUBTOTAL(" in each.text for each in self._tasks)
        for index, sheet in enumerate(self._book.sheets):
            for row, column, cell in sheet.within():
                value = cell.value
                if (
                    value is None
                    or (cell.formula and not cell.formula.is_kept)
                    or (cell.is_result and id(cell) not in kept)
                ):
                    continue
                if isinstance(value, bool):
                    engine.update_cell_with_bool(index, row + 1, column + 1, value)
                elif not isinstance(value, str):
                    engine.update_cell_with_number(index, row + 1, column + 1, value)
                elif cell.is_error and value.startswith("#"):
                    engine.set_user_input(index, row + 1, column + 1, value)
                else:
                    engine.update_cell_with_text(index, row + 1, column + 1, value)
            for row, properties in sheet.rows.items() if needs_hidden_rows else ():
                if is_true(properties.get("hidden")):
                    engine.set_row_hidden(index, row + 1, True)
        for task in self._tasks:
            try:
                self._enter(engine, task)
            except (ironcalc.WorkbookError, _Lacking):
                task.formula.is_kept = True
        engine.evaluate()
        return engine

    def _enter(self, engine: ironcalc.Model, task: _Task) -> None:
        formula = task.formula
        if formula.is_kept:
            if task.stored.value is None:  # Other formulas must not take it for 0.
                engine.set_user_input(*task.place, "#NAME?")
        # The engine has to recognize a subtotal, which others leave out.
        elif formula.spills or (not formula.array and task.text.startswith("=SUBTOTAL(")):
            engine.update_cell_with_formula(*task.place, task.text)
        elif formula.array:
            if math.prod(formula.array) > self._book.spare_cells():
                raise _Lacking
            engine.set_user_array_formula(
                *task.place, formula.array[1], formula.array[0], task.text
            )
        else:
            engine.update_cell_with_formula(*task.place, f"=_xlfn.SINGLE({task.text[1:]})")

    def _failed(self, engine: ironcalc.Model) -> list[_Task]:
        def has_failed(task: _Task) -> bool:
            value = engine.get_cell_value(*task.place)
            # The text that INDIRECT gets can be a name, which the engine does not have.
            return value in _FAILURES or (
                value == BROKEN and "INDIRECT(" in task.text and not task.stored.is_error
            )

        return [each for each in self._tasks if not each.formula.is_kept and has_failed(each)]

    def _failing_alone(self, tasks: list[_Task]) -> list[_Task]:
        engine, found = self._new_engine(), []
        for task in tasks:
            engine.update_cell_with_formula(*task.place, task.text)
            engine.evaluate()
            value = engine.get_cell_value(*task.place)
            engine.clear_cell_contents(*task.place)
            if value in (*_FAILURES, BROKEN):
                found.append(task)
            if value == "#ERROR!" and task.formula.is_new and _has_wrong_call(task.formula.text):
                typed = formulas.as_typed(formulas.tokenize(task.formula.text))
                task.sheet.put(task.row, task.column, StoredCell(value=f"={typed}"))
        return found

    def _measure_spills(self, engine: ironcalc.Model, tasks: list[_Task]) -> None:
        if not tasks:
            return
        sizes, spare = ironcalc.UserModel.from_bytes(engine.to_bytes()), self._book.spare_cells()
        for task in tasks:
            structure = sizes.get_cell_array_structure(*task.place)
            width, height = (
                structure.get("DynamicAnchor", (1, 1)) if isinstance(structure, dict) else (1, 1)
            )
            spare -= max(width * height - math.prod(task.formula.array or ()), 0)
            if spare < 0:
                raise ironcalc.WorkbookError("the results have too many cells")
            task.sheet.is_changed |= task.formula.array != (height, width)
            task.formula.array = height, width

    def _store(self, engine: ironcalc.Model, task: _Task, row: int, column: int) -> None:
        place = task.index, row + 1, column + 1
        value = self._result(engine, task, row, column)
        cell, is_error = task.sheet.require(row, column), False
        if isinstance(value, str):
            value, is_error = (
                value[:MAX_TEXT_LENGTH],
                engine.get_cell_type(*place) == ironcalc.CellType.ErrorValue,
            )
        elif isinstance(value, float):
            value, is_error = (shortest(value), False) if math.isfinite(value) else ("#NUM!", True)
        cell.is_result = cell.formula is None
        if (value, type(value), is_error) != (cell.value, type(cell.value), cell.is_error):
            cell.value, cell.is_error, cell.string, cell.rich_text = value, is_error, None, ""
            task.sheet.is_changed = True
            if cell.properties:
                cell.properties.pop("vm", None)  # It describes the earlier value.
