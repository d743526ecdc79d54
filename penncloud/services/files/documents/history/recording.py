"""Records edits in a document's history. They are stored with the next snapshot, and thus exactly once.

A segment's updates are stored in compressed *parts*. The latest updates wait in the *tail* of the history's
index until they fill a part.
"""

from __future__ import annotations

import zlib
from collections.abc import Sequence
from typing import Final

import msgspec
from attrs import define, field
from msgspec.structs import replace

from penncloud.platform.environment import Environment
from penncloud.services.base.records import Slot
from penncloud.services.files.documents.history.rows import (
    INDEX,
    PARTS,
    AuthoredUpdate,
    Index,
    Segment,
)
from penncloud.services.files.documents.history.states import (
    superfluous_segments,
    with_edits,
    with_outside_change,
)
from penncloud.services.files.documents.replica import DocumentState
from penncloud.services.files.documents.rows import Change, read_parts, split_parts
from penncloud.services.files.tree.entries import Moment
from penncloud.store.table import AppendCell, PutCell, SubOperation
from penncloud.store.wire.limits import MAX_MUTATION_BYTES

# Each save rewrites the tail, until it is large enough for a part.
_TAIL_BYTES: Final = 16 * 1024
# The rest is for the names of the columns.
_MAX_VALUES_BYTES: Final = MAX_MUTATION_BYTES - 64 * 1024


@define
class Recording:
    """Builds the store operations that add newly saved changes to a document's revision history."""

    _environment: Environment
    _cut: DocumentState
    _slot: Slot[Index]
    _new: Index
    _puts: list[SubOperation] = field(factory=list)

    @staticmethod
    async def of_edits(
        environment: Environment, cut: DocumentState, position: int, moment: Moment
    ) -> Recording:
        slot = await cut.row.read(INDEX)
        new = await with_edits(environment, slot.value_or(Index()), cut, position, moment)
        return Recording(environment, cut, slot, new)

    @staticmethod
    async def of_file(
        environment: Environment, cut: DocumentState, change: Change, time: float, moment: Moment
    ) -> Recording:
        slot = await cut.row.read(INDEX)
        new = with_outside_change(slot.value_or(Index()), cut, change, time, moment)
        return Recording(environment, cut, slot, new)

    async def added_to(self, others: Sequence[SubOperation]) -> list[SubOperation]:
        """Return the operations `others` plus those that update the document's history. Raises Conflict.

        If that is too large for one mutation, the history is marked as having a gap instead.
        """
        operations = [*others, *await self._operations()]
        values = (each.value for each in operations if isinstance(each, PutCell | AppendCell))
        if sum(map(len, values)) <= _MAX_VALUES_BYTES:
            return operations
        return [*others, *self._slot.replace(replace(self._slot.value_or(Index()), has_gap=True))]

    async def _operations(self) -> list[SubOperation]:
        old, cut = self._slot.value_or(Index()), self._cut
        if self._new == old:
            return []
        segments, tail = list(self._new.segments), self._new.tail
        if len(segments) > len(old.segments):
            if old.tail:
                segments[-2] = await self._add_updates(segments[-2], old.tail)
            base = await read_parts(cut.row, cut.head.snapshot.columns)
            segments[-1] = self._add_parts(segments[-1], 0, base)
        if sum(len(author) + len(update) for author, update in tail) > _TAIL_BYTES:
            segments[-1], tail = await self._add_updates(segments[-1], tail), ()
        dropped = superfluous_segments(segments)
        kept = tuple(each for each in segments if each not in dropped)
        return [
            *self._slot.replace(replace(self._new, segments=kept, tail=tail)),
            *self._puts,
            *(column.delete() for each in dropped for column in each.columns),
        ]

    async def _add_updates(self, segment: Segment, updates: Sequence[AuthoredUpdate]) -> Segment:
        data = await self._environment.run_in_thread(zlib.compress, msgspec.msgpack.encode(updates))
        parts = split_parts(data)
        segment = self._add_parts(segment, len(segment.columns), parts)
        return replace(segment, update_parts=segment.update_parts + len(parts))

    def _add_parts(self, segment: Segment, first: int, parts: Sequence[bytes]) -> Segment:
        self._puts += [PARTS[segment.id, at].put(part) for at, part in enumerate(parts, first)]
        return replace(segment, stored_bytes=segment.stored_bytes + sum(map(len, parts)))


def unpack(parts: Sequence[bytes]) -> tuple[bytes, list[AuthoredUpdate]]:
    """Decompress a segment's parts, a series of zlib streams, into its Yjs state and its updates."""
    data, streams = b"".join(parts), []
    while data:
        stream = zlib.decompressobj()
        streams.append(stream.decompress(data))
        data = stream.unused_data
    lists = (msgspec.msgpack.decode(each, type=list[AuthoredUpdate]) for each in streams[1:])
    return streams[0], [update for each in lists for update in each]
