"""Reads a large JSON object only after it has changed.

A large value begins with a digest of its content. A process that has decoded it reads only that beginning
from then on. So each use still asks the store and sees every confirmed change, at a cost that does not depend
on the size. Versions alone would not do, because a backup or a restored cloud can repeat them.

A `RowCache` result depends only on the cells that are read here by name, and not on the rest of their row.
"""

from __future__ import annotations

import hashlib
from collections.abc import Callable, Sequence
from typing import Final

from attrs import evolve

from penncloud.platform.cache import Cache
from penncloud.services.base.records._cache import HEAD_BYTES, current_reading
from penncloud.services.base.records._codecs import Codec
from penncloud.services.base.records._columns import Column, Slot, Span
from penncloud.services.base.records._rows import ReadOnlyRow, UntrackedRow
from penncloud.store.table import Cell
from penncloud.store.wire.limits import MAX_VALUE_BYTES

_DIGEST_START: Final = b'{"digest":"'
_DIGEST_CHARS: Final = 32
_DIGEST_BYTES: Final = len(b'"digest":"",') + _DIGEST_CHARS
# Memory for a decoded value, for each stored byte.
_MEMORY_FACTOR: Final = 12


def with_digest[V](codec: Codec[V]) -> Codec[V]:
    """Return a codec that adds a digest to large values. Their struct needs an omitted field `digest`."""

    def encode(value: V) -> bytes:
        data = codec.encode(value)
        if not _needs_digest(len(data)):
            return data
        digest = hashlib.sha256(data).hexdigest()[:_DIGEST_CHARS].encode()
        return b'%s%s",%s' % (_DIGEST_START, digest, data[1:])

    return evolve(codec, encode=encode)


def lacks_digest[V](slot: Slot[V]) -> bool:
    """Return whether a cell is large and has no digest. Writing its value again adds one."""
    cell = slot.cell
    return bool(cell and _needs_digest(cell.size) and not cell.value.startswith(_DIGEST_START))


def _needs_digest(size: int) -> bool:
    return HEAD_BYTES < size <= MAX_VALUE_BYTES - _DIGEST_BYTES


def _untracked(row: ReadOnlyRow) -> ReadOnlyRow:
    return UntrackedRow(row.table, row.name, row.deadline_s)


def _tracked[V](row: ReadOnlyRow, slots: list[Slot[V]]) -> list[Slot[V]]:
    """Return slots, after making the running `RowCache` computation depend on their cells."""
    if (reading := current_reading()) is not None:
        for slot in slots:
            cell = slot.cell
            if cell and cell.size > HEAD_BYTES and not cell.value.startswith(_DIGEST_START):
                reading.add((row.name,), 0)
            else:
                reading.add_cell(row.name, slot.column.name, cell)
    return slots


class LargeValues[V]:
    """Reads columns whose codec is `with_digest`, and keeps their large values. These must be immutable.

    `prepare` converts a value before it is kept. The slots that are returned can have a truncated cell.
    """

    def __init__(self, name: str, max_bytes: int, prepare: Callable[[V], V]) -> None:
        self._kept: Cache[bytes, tuple[Cell, V]] = Cache(name, max_bytes)
        self._prepare = prepare

    async def read(self, row: ReadOnlyRow, column: Column[V]) -> Slot[V]:
        if self._kept.peek(column.name) is None:
            return _tracked(row, [self._keep(await _untracked(row).read(column))])[0]
        return (await self.read_many(row, [column]))[0]

    async def read_many(self, row: ReadOnlyRow, columns: list[Column[V]]) -> list[Slot[V]]:
        row = _untracked(row)
        has_kept = any(self._kept.peek(each.name) for each in columns)
        slots = await row.read_many(columns, max_value=HEAD_BYTES if has_kept else None)
        return _tracked(row, await self._complete(row, slots))

    async def values(self, row: ReadOnlyRow, span: Span[str, V]) -> list[V]:
        """Return all values of a span whose length is bounded."""
        found: list[V] = []
        async for page in row.pages(span, max_value=HEAD_BYTES if self._kept else None):
            slots = await self._complete(row, [Slot(each.column, each.cell) for each in page])
            found += [each.value for each in slots if each.value is not None]
        return found

    async def _complete(self, row: ReadOnlyRow, slots: Sequence[Slot[V]]) -> list[Slot[V]]:
        """Give truncated slots their kept values, or else read them whole."""
        found = {each.column.name: self._recognize(each) for each in slots}
        unknown = [each.column for each in slots if found[each.column.name] is None]
        whole = {each.column.name: self._keep(each) for each in await row.read_many(unknown)}
        known = {name: each for name, each in found.items() if each is not None} | whole
        return [known[each.column.name] for each in slots]

    def _recognize(self, slot: Slot[V]) -> Slot[V] | None:
        """Return the slot with its value, or None if its cell is truncated and not the kept one."""
        cell = slot.cell
        if cell is None or len(cell.value) == cell.size:
            return self._keep(slot)
        head, value = self._kept.peek(cell.col) or (None, None)
        if head != cell or value is None:
            return None
        self._kept.lookups.hits += 1
        return Slot(slot.column, cell, value)

    def _keep(self, slot: Slot[V]) -> Slot[V]:
        """Keep the value of a cell that was read whole, if it has a digest."""
        cell = slot.cell
        if cell is None or cell.size <= HEAD_BYTES or not cell.value.startswith(_DIGEST_START):
            self._kept.discard(slot.column.name)
            return slot
        self._kept.lookups.misses += 1
        head = evolve(cell, value=cell.value[:HEAD_BYTES])
        value = self._prepare(slot.column.decode(cell))
        self._kept.put(cell.col, (head, value), size_bytes=_MEMORY_FACTOR * cell.size)
        return Slot(slot.column, cell, value)
