"""Finds the blobs and cells that stored data refers to, so that a backup can check it has them all."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any, ClassVar, TypeVar

import msgspec
from attrs import define, frozen

from penncloud.services.base.blobs import BlobRef
from penncloud.services.base.records import Column, RowKind, Span
from penncloud.store.table import Cell

_K = TypeVar("_K")
_T = TypeVar("_T")


@frozen
class Reference:
    """Content that a file or message needs: a blob, or the row and column of a missing cell."""

    needed_by: str
    content: BlobRef | tuple[bytes, bytes]

    @classmethod
    def missing(cls, needed_by: str, kind: RowKind, name: str, column: Column[Any]) -> Reference:
        """Return a `Reference` which reports that a backup lacks a cell that a file or message needs.

        `name` fills the placeholder in the row's name.
        """
        return cls(needed_by, (kind.row(name), column.name))


@define
class BackupCell:
    """A cell in a backup, whose value is read only when it is needed.

    Programs can store their own cells in any row, so what has an unknown format is None.
    """

    _row: bytes
    _name: bytes
    _read: Callable[[], bytes]
    _find: Callable[[bytes, bytes], BackupCell | None] = lambda _row, _name: None

    def other(self, kind: RowKind, name: str, column: Column[Any]) -> BackupCell | None:
        """Look up another cell in the same backup by row and column; return None if it is missing.

        `name` fills the row's placeholder.

        The column must be in `ReferenceFinder.contents` or `links`.
        """
        return self._find(kind.row(name), column.name)

    def row_of(self, kind: RowKind) -> str | None:
        """Return the first variable in the cell's row name, such as the owner; None for another row type."""
        try:
            values = kind.values_of(self._row)
        except UnicodeDecodeError:
            return None
        return None if values is None else "".join(values[:1])

    def is_in(self, columns: Column[Any] | Span[Any, Any]) -> bool:
        return (
            columns.name == self._name if isinstance(columns, Column) else columns.has(self._name)
        )

    def key(self, columns: Span[_K, Any]) -> _K | None:
        """Return the cell's key if the cell belongs to the given columns, else None."""
        try:
            return columns.key_of(self._name) if self.is_in(columns) else None
        except ValueError:
            return None

    def value(self, columns: Column[_T] | Span[Any, _T]) -> _T | None:
        """Return the cell's decoded value if the cell belongs to the given columns, else None."""
        if not self.is_in(columns):
            return None
        value = self._read()
        try:
            return columns.decode(Cell(self._name, 0, value, len(value)))
        except msgspec.MsgspecError, ValueError, LookupError:
            return None


class ReferenceFinder:
    """Base class with which a feature reports the content that its cells in a backup refer to.

    It gets cells in any order: first `remember`, then `find`. They are all cells, or those that have changed
    since the previous backup. Blobs that are being written or deleted may be incomplete, so they are no
    references.
    """

    # The columns that `find` and `remember` need. Without them, each cell of a backup costs a call.
    referring: ClassVar[Sequence[Column[Any] | Span[Any, Any]] | None] = None
    remembered: ClassVar[Sequence[Column[Any] | Span[Any, Any]] | None] = None
    # The columns that `BackupCell.other` finds: without their values, and with them.
    contents: ClassVar[Sequence[Column[Any]]] = ()
    links: ClassVar[Sequence[Column[Any]]] = ()

    def remember(self, cell: BackupCell) -> None:
        """Cache data from a backup cell that `find` will need when it examines other cells.

        Use it only for a few cells.
        """

    def find(self, cell: BackupCell) -> Reference | None:
        return None


def prefixes_of(columns: Sequence[Column[Any] | Span[Any, Any]] | None) -> tuple[bytes, ...]:
    """Return the name prefixes of some columns. None stands for all columns."""
    if columns is None:
        return (b"",)
    return tuple(each.name if isinstance(each, Column) else each.prefix for each in columns)
