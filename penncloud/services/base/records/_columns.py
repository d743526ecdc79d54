"""Typed columns, column ranges (spans), and the cells read from them. No I/O.

Requests make many of these objects, and a `Struct` is the fastest to make.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from functools import cached_property
from operator import call
from typing import Any, Final, Literal, TypeVar, overload

from msgspec import Struct

from penncloud.services.base.records._codecs import Codec
from penncloud.store.table import (
    AddToCell,
    AppendCell,
    Cell,
    Conflict,
    DeleteCell,
    IfValue,
    IfVersion,
    PutCell,
    Range,
    SubOperation,
    after,
    prefix_stop,
)
from penncloud.store.wire.limits import MAX_COL_BYTES, MAX_COUNTER

K = TypeVar("K")
V = TypeVar("V")
A = TypeVar("A")
B = TypeVar("B")
C = TypeVar("C")
D = TypeVar("D")

_NOT_DECODED: Final[Any] = object()


class Column[V](Struct, eq=False):
    """One column with values of a type. Most methods return an operation for a mutation."""

    name: bytes
    encode: Callable[[V], bytes]
    decode: Callable[[Cell], V]

    def put(self, value: V) -> PutCell:
        return PutCell(self.name, self.encode(value))

    def mark(self: Column[Literal[True]]) -> PutCell:
        return PutCell(self.name, b"")

    def add(self: Column[int], amount: int, maximum: int = MAX_COUNTER) -> AddToCell:
        return AddToCell(self.name, amount, maximum)

    def delete(self) -> DeleteCell:
        return DeleteCell(self.name)

    def if_missing(self) -> IfVersion:
        return IfVersion(self.name, 0)

    def if_version(self, version: int) -> IfVersion:
        return IfVersion(self.name, version)

    def if_value(self, value: V) -> IfValue:
        """Return a condition that compares the cell's bytes. Other releases may encode JSON differently."""
        return IfValue(self.name, self.encode(value))

    def as_read(self, value: V, version: int) -> Slot[V]:
        """Wrap a known value and version as a read result (`Slot`) of this column, without reading it."""
        data = self.encode(value)
        return Slot(self, Cell(self.name, version, data, len(data)))

    def found_by(self, conflict: Conflict) -> Slot[V]:
        """Return the cell as it was when a condition on this column failed."""
        value = conflict.value
        cell = None if value is None else Cell(self.name, conflict.version, value, len(value))
        return Slot(self, cell)

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Column) and other.name == self.name

    def __ne__(self, other: object) -> bool:
        return not self == other  # `Struct` has its own, which compares identities.

    def __hash__(self) -> int:
        return hash(self.name)


class KeyFormat:
    """The format of a column name's key: its variable parts, each with the literal that follows it.

    A part ends at the first occurrence of its literal; the one with the index `longest`, at the last.
    """

    def __init__(self, parts: Sequence[tuple[Codec[Any], bytes]], longest: int = -1) -> None:
        self.parts = parts
        self._longest = longest

    @cached_property
    def rest(self) -> KeyFormat:
        """The format of the same composite key without its first component."""
        return KeyFormat(self.parts[1:], self._longest - 1)

    @cached_property
    def expression(self) -> re.Pattern[bytes]:
        groups = (
            (b"(.*)" if index in (self._longest, len(self.parts) - 1) else b"(.*?)")
            + re.escape(literal)
            for index, (_, literal) in enumerate(self.parts)
        )
        return re.compile(b"".join(groups), re.DOTALL)

    @cached_property
    def encode(self) -> Callable[[Any], bytes]:
        """The function that encodes a key as bytes. It avoids loops, since listings call it per item."""
        form = b"".join(b"%b" + literal for _, literal in self.parts)
        match [codec.encode for codec, _ in self.parts]:
            case [only]:
                return only if form == b"%b" else lambda key: form % only(key)
            case [first, second]:
                return lambda key: form % (first(key[0]), second(key[1]))
            case many:
                return lambda key: form % tuple(map(call, many, key, strict=False))

    @cached_property
    def decode(self) -> Callable[[bytes], Any]:
        (codec, literal), *others = self.parts
        if self.parts[-1][1] or len(others) > 1 or (others and self._longest == 0):
            return self._parse
        if not others:
            return codec.decode
        first, second = codec.decode, others[0][0].decode

        def split(data: bytes) -> tuple[Any, Any]:
            left, right = data.split(literal, 1)
            return first(left), second(right)

        return split

    def _parse(self, data: bytes) -> Any:
        match = self.expression.fullmatch(data)
        if match is None:
            raise ValueError(f"{data!r} is not the key of such a column")
        key = [codec.decode(match[number]) for number, (codec, _) in enumerate(self.parts, 1)]
        return key[0] if len(key) == 1 else tuple(key)


class Span[K, V](Struct, eq=False):
    """A contiguous range of `Columns` in byte order. A bound can be a key of any length."""

    prefix: bytes
    format: KeyFormat
    encode: Callable[[V], bytes]
    decode: Callable[[Cell], V]
    start: bytes
    stop: bytes  # empty: the end of the row

    def since(self, key: K) -> Span[K, V]:
        return self._between(max(self.start, self._bound(key)), self.stop)

    def after(self, key: K | Record[K, V] | None) -> Span[K, V]:
        """Return the part of this column range that follows a key or a record; for None, all of it."""
        if key is None:
            return self
        return self._between(max(self.start, after(self._bound(key))), self.stop)

    def before(self, key: K | Record[K, V] | None) -> Span[K, V]:
        """Return the sub-range before a key or a record; for None, the whole span."""
        return self if key is None else self._until(self._bound(key))

    def through(self, key: K | Record[K, V]) -> Span[K, V]:
        return self._until(after(self._bound(key)))

    def starting_with(self, text: str) -> Span[K, V]:
        """Return the sub-range whose encoded keys begin with a prefix."""
        start = (self.prefix + text.encode())[:MAX_COL_BYTES]
        return self._between(max(self.start, start), self.stop)._until(prefix_stop(start))

    def from_start_of(self, other: Span[Any, Any]) -> Span[K, V]:
        """Return the sub-range that begins where another span, such as `MARKS.under(day)`, begins."""
        return self._between(max(self.start, other.start), self.stop)

    def to_start_of(self, other: Span[Any, Any]) -> Span[K, V]:
        return self._until(other.start)

    def from_end_of(self, other: Span[Any, Any]) -> Span[K, V]:
        return self._between(max(self.start, other.stop), self.stop)

    def first(self, limit: int) -> Range:
        """Return a request for the first page of this span, to pass to `Row.load`."""
        return Range(self.start, self.stop, limit)

    def has(self, name: bytes) -> bool:
        """Return whether a column name lies in the span and matches its name pattern."""
        is_within = self.start <= name and (not self.stop or name < self.stop)
        return is_within and self.format.expression.fullmatch(name, len(self.prefix)) is not None

    def key_of(self, name: bytes) -> K:
        key: K = self.format.decode(name[len(self.prefix) :])
        return key

    def _bound(self, key: K | Record[K, V]) -> bytes:
        if isinstance(key, Record):
            return key.cell.col
        return (self.prefix + self.format.encode(key))[: MAX_COL_BYTES - 1]

    def _until(self, stop: bytes) -> Span[K, V]:
        return self._between(self.start, min(self.stop or stop, stop or self.stop))

    def _between(self, start: bytes, stop: bytes) -> Span[K, V]:
        return Span(
            prefix=self.prefix,
            format=self.format,
            encode=self.encode,
            decode=self.decode,
            start=start,
            stop=stop,
        )


class Columns(Span[K, V]):
    """All columns whose names differ only in a key. A key with several parts is a tuple."""

    def __getitem__(self, key: K) -> Column[V]:
        return Column(self.prefix + self.format.encode(key), self.encode, self.decode)

    @overload
    def under(self: Columns[tuple[A, B], V], first: A) -> Columns[B, V]: ...
    @overload
    def under(self: Columns[tuple[A, B, C], V], first: A) -> Columns[tuple[B, C], V]: ...
    @overload
    def under(self: Columns[tuple[A, B, C, D], V], first: A) -> Columns[tuple[B, C, D], V]: ...
    def under(self, first: Any) -> Columns[Any, V]:
        """Return the columns whose first key part has this value, keyed by the remaining parts."""
        codec, literal = self.format.parts[0]
        prefix = self.prefix + codec.encode(first) + literal
        stop = prefix_stop(prefix)
        return Columns(
            prefix=prefix,
            format=self.format.rest,
            encode=self.encode,
            decode=self.decode,
            start=prefix,
            stop=stop,
        )

    def append(self, value: V, counter: Column[int] | None = None) -> AppendCell:
        """Return an operation that appends a value under a new, increasing key that the server assigns.

        The key is the mutation's version or the value of `counter`, encoded as `HEX`.
        """
        return AppendCell(self.prefix, self.encode(value), counter.name if counter else None)

    def is_appended_by(self, operation: SubOperation) -> bool:
        return isinstance(operation, AppendCell) and operation.prefix.startswith(self.prefix)


class Slot[V](Struct, eq=False):
    """The result of reading one column. It is truthy if the cell exists; the value is decoded lazily."""

    column: Column[V]
    cell: Cell | None
    _value: V = _NOT_DECODED

    def __bool__(self) -> bool:
        return self.cell is not None

    @property
    def value(self) -> V | None:
        return self.value_or(None)

    def value_or(self, default: D) -> V | D:
        if self.cell is None:
            return default
        if self._value is _NOT_DECODED:
            self._value = self.column.decode(self.cell)
        return self._value

    @property
    def version(self) -> int:
        """The version of the cell, or 0 if it does not exist."""
        return 0 if self.cell is None else self.cell.version

    @property
    def size(self) -> int:
        return 0 if self.cell is None else self.cell.size

    def if_unchanged(self) -> IfVersion:
        return IfVersion(self.column.name, self.version)

    def replace(self, value: V | None) -> list[SubOperation]:
        """Return the operations that write a value, or delete it for None, if the cell is unchanged."""
        change = self.column.delete() if value is None else self.column.put(value)
        return [self.if_unchanged(), change]


class Record[K, V](Struct, eq=False):
    """A cell that was found in a span. Key and value are decoded when they are used."""

    _span: Span[K, V]
    cell: Cell
    _value: V = _NOT_DECODED

    @property
    def key(self) -> K:
        return self._span.key_of(self.cell.col)

    @property
    def value(self) -> V:
        if self._value is _NOT_DECODED:
            self._value = self._span.decode(self.cell)
        return self._value

    @property
    def version(self) -> int:
        return self.cell.version

    @property
    def size(self) -> int:
        return self.cell.size

    @property
    def column(self) -> Column[V]:
        return Column(self.cell.col, self._span.encode, self._span.decode)

    def if_unchanged(self) -> IfVersion:
        return IfVersion(self.cell.col, self.cell.version)

    def delete(self) -> DeleteCell:
        return DeleteCell(self.cell.col)

    def replace(self, value: V | None) -> list[SubOperation]:
        """Return the operations that rewrite or delete this cell if it is unchanged, like `Slot.replace`."""
        return Slot(self.column, self.cell).replace(value)
