"""Merges of tables, and the messages between the server and the child process that executes them."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final, Literal

import msgspec

from penncloud.store.lsm.block import RawCell, encode_cell, is_tombstone
from penncloud.store.lsm.memtable import Tombstone
from penncloud.store.lsm.merging import merged_runs
from penncloud.store.lsm.table import Table

_TOMBSTONE: Final = encode_cell(b"", Tombstone(0))


def surviving(
    tables: Sequence[Table], low: bytes, high: bytes, drop_tombstones: bool, hiding: int = 0
) -> Iterator[list[RawCell]]:
    """Merge the cells of tables with low <= key < high. Returns lists of cells, in order.

    `tables` are ordered from new to old. The keys of the first `hiding` ones are left out, and then
    tombstones are, too.
    """
    sources = [table.raw_runs(low, high) for table in tables]
    for index in range(hiding):
        sources[index] = ([(key, _TOMBSTONE) for key, _ in run] for run in sources[index])
    runs = merged_runs(sources)
    if not hiding and not (drop_tombstones and any(x.properties.tombstones for x in tables)):
        return runs
    return ([cell for cell in run if not is_tombstone(cell[1])] for run in runs)


class MergeJob(msgspec.Struct, frozen=True):
    """A merge of the tables `inputs`, ordered from new to old. Paths are relative to the data directory."""

    inputs: list[str]
    output: str
    low: bytes
    high: bytes
    drop_tombstones: bool
    salt: int
    block_bytes: int
    bloom_bits_per_key: int
    compression: Literal["none", "zstd"]
    # See `surviving`.
    hiding: int = 0


class MergeRequest(msgspec.Struct, frozen=True):
    """Input of the child process. `directory` is the data directory."""

    directory: str
    job: MergeJob


class Merged(msgspec.Struct, frozen=True, tag="merged"):
    """Result of a successful merge. `written` is False if no cells were left."""

    written: bool


class InputDamaged(msgspec.Struct, frozen=True, tag="damaged"):
    """Result if a table is damaged."""

    path: str
    offset: int
    reason: str


class MergeFailed(msgspec.Struct, frozen=True, tag="failed"):
    """Result if another error occurred. `full`: there was no space on the disk."""

    full: bool
    text: str
