"""The size at which a tablet is split. Pure.

A small cloud splits early, to spread its work. Further tablets only make writes, failovers and the map more
costly, so the limit grows with their number. Rows are spread by hash: a tablet that covers a sixteenth of the
hash space knows that there are about sixteen, without asking anybody.

    tablets     limit of each   cells in all, at most
    1 to 4      50 MB           200 MB
    8           200 MB          1.6 GB
    16          800 MB          13 GB
    512         800 MB          400 GB

A tablet with large values can be much larger, unless the coordinators need smaller ones to fill the disks
evenly (see `capacity.Space.tablet_bytes`).
"""

from __future__ import annotations

from typing import Final

from attrs import frozen

from penncloud.store.placement.tablets import HASH_SPACE

FIRST_SPLIT_BYTES: Final = 50_000_000
_MIN_SPLIT_BYTES: Final = 2_000_000
# Up to this number of tablets, or one for each server, the first limit applies.
_FEW_TABLETS: Final = 4
# So many cells are merged within a minute.
_MAX_CELL_BYTES: Final = 800_000_000
# Compactions skip large values, so a tablet can have this many times its limit with them.
_VALUE_FACTOR: Final = 200
# So much is copied in five minutes, at the default rate.
_MAX_SIZE_BYTES: Final = 20_000_000_000


def first_split_bytes(disk_bytes: int) -> int:
    """Return the limit of the first tablets. It is lower on a small disk, whose reserve must hold a merge."""
    return max(_MIN_SPLIT_BYTES, min(FIRST_SPLIT_BYTES, disk_bytes // 100))


@frozen
class SplitPolicy:
    """Decides when a tablet is large enough to split.

    `split_bytes` is the configured limit, or 0. `reserve_bytes` is the disk space that stays free.
    `first_bytes` is the limit of the first tablets.
    """

    split_bytes: int
    reserve_bytes: int
    first_bytes: int = FIRST_SPLIT_BYTES

    def fullness(self, cell_bytes: int, size_bytes: int, hashes: int, servers: int) -> float:
        """Return the size of a tablet relative to its limit. Above 1, it is split.

        `size_bytes` includes large values, `cell_bytes` does not. `hashes` is the length of its range.
        """
        if self.split_bytes:
            return max(cell_bytes, size_bytes / _VALUE_FACTOR) / self.split_bytes
        growth = (HASH_SPACE / hashes / max(_FEW_TABLETS, servers)) ** 2
        # A full disk gets the space of deleted data back only if a merge fits into the reserve.
        largest = min(_MAX_CELL_BYTES, self.reserve_bytes * 3 // 4)
        limit = max(self.first_bytes, min(self.first_bytes * growth, largest))
        return max(cell_bytes / limit, size_bytes / min(_VALUE_FACTOR * limit, _MAX_SIZE_BYTES))
