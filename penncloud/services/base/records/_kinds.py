"""Declarations of row kinds and their columns, also shown on the data model page and in the raw view."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping, Sequence
from functools import cached_property
from typing import Any, Final, TypeVar, overload

from attrs import frozen
from msgspec import DecodeError

from penncloud.services.base.records._codecs import COUNTER, TEXT, Codec
from penncloud.services.base.records._columns import Column, Columns, KeyFormat
from penncloud.services.base.records._rows import Row
from penncloud.store.table import Cell, Table, prefix_stop

V = TypeVar("V")
A = TypeVar("A")
B = TypeVar("B")
C = TypeVar("C")
D = TypeVar("D")

_PART: Final = re.compile("[A-Z]+")
_PLACEHOLDER: Final = re.compile(r"\{\w+\}")


@frozen
class Declaration:
    """Describes the columns that match one name pattern. `parts` has the codecs of its placeholders."""

    pattern: str
    codec: Codec[Any]
    meaning: str
    parts: Mapping[str, Codec[Any]]
    matches: Callable[[bytes], bool]


class Layout:
    """A schema fragment: a group of column declarations that row types can include.

    A mechanism that stores cells in the rows of others has a layout, which their kinds include.

    A module declares its layout beside the types of the values.
    """

    def __init__(self, includes: Sequence[Layout] = ()) -> None:
        self._includes = includes
        self._declared: dict[str, Declaration] = {}

    def column(self, name: str, codec: Codec[V], meaning: str) -> Column[V]:
        """Declare a column with a fixed name."""
        self._declare(Declaration(name, codec, meaning, {}, name.encode().__eq__))
        return Column(name.encode(), codec.encode, _value_decoder(codec))

    @overload
    def columns(
        self,
        pattern: str,
        codec: Codec[V],
        meaning: str,
        *,
        complete: Callable[[V, str, int], V] | None = None,
    ) -> Columns[str, V]: ...
    @overload
    def columns(
        self,
        pattern: str,
        codec: Codec[V],
        meaning: str,
        *,
        key: Codec[A],
        complete: Callable[[V, A, int], V] | None = None,
    ) -> Columns[A, V]: ...
    @overload
    def columns(
        self,
        pattern: str,
        codec: Codec[V],
        meaning: str,
        *,
        key: tuple[Codec[A], Codec[B]],
        complete: Callable[[V, tuple[A, B], int], V] | None = None,
        longest: str = "",
    ) -> Columns[tuple[A, B], V]: ...
    @overload
    def columns(
        self,
        pattern: str,
        codec: Codec[V],
        meaning: str,
        *,
        key: tuple[Codec[A], Codec[B], Codec[C]],
        complete: Callable[[V, tuple[A, B, C], int], V] | None = None,
        longest: str = "",
    ) -> Columns[tuple[A, B, C], V]: ...
    @overload
    def columns(
        self,
        pattern: str,
        codec: Codec[V],
        meaning: str,
        *,
        key: tuple[Codec[A], Codec[B], Codec[C], Codec[D]],
    ) -> Columns[tuple[A, B, C, D], V]: ...
    def columns(
        self,
        pattern: str,
        codec: Codec[V],
        meaning: str,
        *,
        key: Codec[Any] | tuple[Codec[Any], ...] = TEXT,
        complete: Callable[[V, Any, int], V] | None = None,
        longest: str = "",
    ) -> Columns[Any, V]:
        """Declare the columns of a pattern such as `memo/BOOK/ID`, whose capitals are the parts of a key.

        key: the type of each part. Only the last one, or the one named by `longest`, can contain separators.
        complete: gets a decoded value, its key and its version, and returns it with the fields for these.
        """
        names = _PART.findall(pattern)
        prefix, *literals = (each.encode() for each in _PART.split(pattern))
        codecs = key if isinstance(key, tuple) else (key,)
        parts = list(zip(codecs, literals, strict=True))
        form = KeyFormat(parts, names.index(longest) if longest else -1)
        decode = _value_decoder(codec)
        if complete is not None:
            decode = _completing_decoder(codec, form, len(prefix), complete)
        columns: Columns[Any, V] = Columns(
            prefix=prefix,
            format=form,
            encode=codec.encode,
            decode=decode,
            start=prefix,
            stop=prefix_stop(prefix),
        )
        by_name = dict(zip(names, codecs, strict=True))
        self._declare(Declaration(pattern, codec, meaning, by_name, columns.has))
        return columns

    def declarations(self) -> list[Declaration]:
        """Return the declarations, with those of the included layouts, in the order of their patterns."""
        included = (each for layout in self._includes for each in layout.declarations())
        return sorted([*self._declared.values(), *included], key=lambda each: each.pattern)

    def declaration_of(self, column: bytes) -> Declaration | None:
        """Return the most specific declaration that matches the name of a column."""
        matching = (each for each in self.declarations() if each.matches(column))
        return max(
            matching, key=lambda x: (not x.parts, len(_PART.sub("", x.pattern))), default=None
        )

    def _declare(self, declaration: Declaration) -> None:
        if self._declared.setdefault(declaration.pattern, declaration) is not declaration:
            raise ValueError(f"the column {declaration.pattern} is declared twice")


class RowKind(Layout):
    """A type of row: a name pattern, and the columns that such rows have.

    pattern: the name of the rows, with placeholders such as `{owner}` or `{id}`.
    contents: one sentence about what such a row is.
    is_counted: the row has the counter `USED`, which counts towards the owner's quota.
    """

    def __init__(
        self,
        pattern: str,
        contents: str,
        *,
        includes: Sequence[Layout] = (),
        is_counted: bool = False,
    ) -> None:
        super().__init__([*includes, _COUNTED] if is_counted else includes)
        self.pattern = pattern
        self.contents = contents
        self.is_counted = is_counted
        # Whether each owner has exactly one such row.
        self.is_owned = _PLACEHOLDER.findall(pattern) == ["{owner}"]
        self._form = _PLACEHOLDER.sub("%s", pattern)

    def open(self, table: Table, *values: str) -> Row:
        """Return the row with a value for each placeholder. Nothing is read."""
        return Row(table, (self._form % values).encode())

    def row(self, *values: str) -> bytes:
        """Return the row name that results from filling the pattern's placeholders with `values`.

        This is for mechanisms that work on the rows of others.
        """
        return (self._form % values).encode()

    def values_of(self, row: bytes) -> tuple[str, ...] | None:
        """Return the placeholder values in a row name, or None if the row is of another kind."""
        match = self._expression.fullmatch(row)
        return None if match is None else tuple(each.decode() for each in match.groups())

    def matches(self, row: bytes) -> bool:
        return self._expression.fullmatch(row) is not None

    @cached_property
    def _expression(self) -> re.Pattern[bytes]:
        literals = _PLACEHOLDER.split(self.pattern)
        return re.compile("(.+)".join(map(re.escape, literals)).encode(), re.DOTALL)


def _value_decoder[V](codec: Codec[V]) -> Callable[[Cell], V]:
    decode_known = codec.decode_known or codec.decode

    def decode(cell: Cell) -> V:
        try:
            return decode_known(cell.value)
        except DecodeError:
            return codec.decode(cell.value)

    return decode


def _completing_decoder[V](
    codec: Codec[V], form: KeyFormat, start: int, complete: Callable[[V, Any, int], V]
) -> Callable[[Cell], V]:
    decode_known = codec.decode_known or codec.decode
    key_of = form.decode

    def decode(cell: Cell) -> V:
        try:  # Lists call this for each item, so it repeats `_value_decoder`.
            value = decode_known(cell.value)
        except DecodeError:
            value = codec.decode(cell.value)
        return complete(value, key_of(cell.col[start:]), cell.version)

    return decode


_COUNTED: Final = Layout()
USED: Final = _COUNTED.column("used", COUNTER, "the bytes that count towards the owner's quota")
