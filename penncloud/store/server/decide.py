"""Decides what a mutation changes and what its reply is. Without I/O.

The primary decides each mutation once, when it gives the mutation its version. It reads the committed cells
and the changes of earlier mutations that are still in flight. The log has the decision, so all replicas apply
the same changes. `store.table` describes the rules.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final, TypeAlias

import msgspec

from penncloud.store.lsm.entry import DeleteEffect, Effect, PutEffect
from penncloud.store.wire.fields import InvalidField, parse_signed_number, quote
from penncloud.store.wire.limits import MAX_COUNTER
from penncloud.store.wire.messages import (
    AddToCell,
    AppendCell,
    CompareAndPut,
    CompareVersionAndPut,
    Delete,
    DeleteCell,
    Error,
    IfValue,
    IfVersion,
    Mismatch,
    Missing,
    Mutate,
    Mutation,
    Ok,
    OutOfRange,
    Put,
    PutCell,
    SubOperation,
    appended_column,
)

# Version and value of a cell. A function stands for a large value, which is read only if it is needed.
CellState: TypeAlias = tuple[int, bytes | Callable[[], bytes | None] | None]
ReadCell: TypeAlias = Callable[[bytes], CellState]
MutationReply: TypeAlias = Ok | Missing | Mismatch | OutOfRange | Error

NO_CELL: Final[CellState] = (0, None)


class RowReader:
    """Reads cells of a row by column. `newest_version` is the highest version that it has read."""

    __slots__ = ("_read", "_row", "newest_version")

    def __init__(self, read: Callable[[bytes, bytes], CellState], row: bytes) -> None:
        """Read `row` with `read(row, col)`, which may return a deletion's version with the value None."""
        self._read = read
        self._row = row
        self.newest_version = 0

    def __call__(self, col: bytes) -> CellState:
        cell = self._read(self._row, col)
        self.newest_version = max(self.newest_version, cell[0])
        return NO_CELL if cell[1] is None else cell


class Decision(msgspec.Struct, frozen=True):
    """Reply to a mutation, and its changes: at most one for each column.

    If the mutation fails, it has no changes, and `failed_col` is the column of the cell that prevents it.
    """

    reply: MutationReply
    effects: tuple[Effect, ...]
    failed_col: bytes | None = None


def decide(mutation: Mutation, read_cell: ReadCell, version: int) -> Decision:
    """Return the reply and the changes of a mutation, which gets `version` if it succeeds."""
    row = mutation.row
    if isinstance(mutation, Put):  # faster than `match`
        return Decision(Ok(version), (PutEffect(row, mutation.col, mutation.value),))
    if isinstance(mutation, Mutate):
        failure = _check_conditions(mutation.operations, read_cell)
        return failure or _change(row, mutation.operations, read_cell, version)
    match mutation:
        case CompareAndPut(_, col, expected, value):
            failure = _check_conditions((IfValue(col, expected),), read_cell)
            return failure or Decision(Ok(version), (PutEffect(row, col, value),))
        case CompareVersionAndPut(_, col, expected_version, value):
            failure = _check_conditions((IfVersion(col, expected_version),), read_cell)
            return failure or Decision(Ok(version), (PutEffect(row, col, value),))
        case Delete(_, col):
            if read_cell(col)[1] is None:
                return Decision(Missing(), (), col)
            return Decision(Ok(version), (DeleteEffect(row, col),))


def _check_conditions(operations: tuple[SubOperation, ...], read_cell: ReadCell) -> Decision | None:
    """Return the decision if a condition fails, or None."""
    for operation in operations:
        if type(operation) is IfVersion:
            cell = read_cell(operation.col)
            if cell[0] != operation.version:
                return Decision(Mismatch(cell[0], _value_of(cell)), (), operation.col)
        elif type(operation) is IfValue:
            cell = read_cell(operation.col)
            if (value := _value_of(cell)) != operation.value:
                return Decision(Mismatch(cell[0], value), (), operation.col)
    return None


def _value_of(cell: CellState) -> bytes | None:
    value = cell[1]
    return value() if callable(value) else value


def _change(
    row: bytes, operations: tuple[SubOperation, ...], read_cell: ReadCell, version: int
) -> Decision:
    """Decide the changes of a mutation whose conditions are fulfilled."""
    # New values by column; None: the cell is deleted.
    changes: dict[bytes, bytes | None] = {}
    numbers: dict[bytes | None, int] = {None: version}
    sums: list[int] = []
    for operation in operations:
        if type(operation) is PutCell:
            changes[operation.col] = operation.value
        elif type(operation) is DeleteCell:
            changes[operation.col] = None
        elif type(operation) is AddToCell:
            col = operation.col
            total = _add(operation, changes[col] if col in changes else _value_of(read_cell(col)))
            if not isinstance(total, int):
                return Decision(total, (), col)
            changes[col] = b"%d" % total
            numbers[col] = total
            sums.append(total)
        elif type(operation) is AppendCell:
            changes[appended_column(operation.prefix, numbers[operation.counter])] = operation.value
    effects = [
        DeleteEffect(row, col) if value is None else PutEffect(row, col, value)
        for col, value in changes.items()
    ]
    return Decision(Ok(version, sums=tuple(sums)), tuple(effects))


def _add(operation: AddToCell, value: bytes | None) -> int | OutOfRange | Error:
    """Return the sum of a counter and an amount, or the reply if the addition is impossible."""
    try:
        number = 0 if value is None else parse_signed_number(value)
    except InvalidField:
        return Error("INTEGER", f"the value is not an integer: {quote(operation.col).decode()}")
    total = number + operation.amount
    if (operation.amount > 0 and total > operation.maximum) or total < -MAX_COUNTER:
        return OutOfRange(operation.col, number)
    return total
