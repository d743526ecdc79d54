"""The tablet map. A tablet is a range of the hash space and holds the rows whose hash is in it.

The hash is MurmurHash3 (x86, 32 bit, unsigned) with seed 0.

The column is not part of the hash, so that a mutation can change a row atomically. A row is therefore never
split, and large data needs several rows.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterable
from itertools import pairwise
from typing import Final

import mmh3
from attrs import frozen

HASH_SPACE: Final = 2**32


def row_hash(row: bytes) -> int:
    """Return the hash of a row, in [0, HASH_SPACE)."""
    return mmh3.hash(row, 0, signed=False)


@frozen
class Tablet:
    """The tablet of the rows with lo <= row_hash < hi.

    `primary` and `members` are ids of storage servers; `primary` is empty while there is none. `epoch`
    increases with each change of them.
    """

    id: int
    lo: int
    hi: int
    epoch: int
    primary: str
    members: tuple[str, ...]


class TabletMap:
    """All tablets of a cluster, ordered by `lo`. Immutable.

    Raises ValueError if they do not cover the hash space exactly once.
    """

    def __init__(self, version: int, tablets: Iterable[Tablet]) -> None:
        self.version = version
        self.tablets = tuple(sorted(tablets, key=lambda tablet: tablet.lo))
        self._starts = [tablet.lo for tablet in self.tablets]
        primaries = {tablet.primary for tablet in self.tablets}
        # The primary of all tablets, if they have the same one.
        self.only_primary = primaries.pop() if len(primaries) == 1 else ""
        end = 0
        for tablet in self.tablets:
            if tablet.lo != end or tablet.hi <= tablet.lo:
                raise ValueError("the tablets have a gap or an overlap")
            end = tablet.hi
        if self.tablets and end != HASH_SPACE:
            raise ValueError("the tablets do not cover the whole hash space")

    def find(self, row: bytes) -> Tablet | None:
        """Return the tablet of a row; None if the cluster has no tablets yet."""
        index = bisect_right(self._starts, row_hash(row)) - 1
        return self.tablets[index] if index >= 0 else None


def even_ranges(count: int) -> list[tuple[int, int]]:
    """Divide the hash space into `count` ranges of equal size."""
    edges = [HASH_SPACE * i // count for i in range(count + 1)]
    return list(pairwise(edges))
