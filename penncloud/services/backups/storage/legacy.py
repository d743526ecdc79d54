"""Earlier releases: the unsorted and uncompressed backups of 0.5."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from penncloud.services.backups.storage.files import Files
from penncloud.services.backups.storage.layers import (
    CellName,
    SavedCell,
    find_layers,
    layer_path,
    read_frames,
)
from penncloud.store.placement.tablets import row_hash
from penncloud.store.server.backup_messages import DELETED

# Follows the cluster's id in the file of a manifest, so that 0.5 does not continue the backup. It would
# copy the cells without their `compressed_size`, and no release could read their values.
COMPRESSED_MARK: Final = "+zstd"


def cells_without_layers(files: Files, backup: str, tablet: int) -> Iterator[SavedCell]:
    """Yield the cells of a tablet in a backup of 0.3 or before."""
    for frame in read_frames(files, f"backups/{backup}/{tablet}.cells", list[SavedCell]):
        yield from frame


def cells_without_index(files: Files, top: str, lo: int, hi: int) -> Iterator[SavedCell]:
    """Yield a tablet's cells from a chain of old backup files (layers) that have no index.

    Only rows with lo <= hash < hi are included. The chain begins at `top`.
    """
    layers = list(find_layers(files, top))
    covered: set[CellName] = set()
    for layer in layers:
        is_wider, is_lowest = (layer.lo, layer.hi) != (lo, hi), layer is layers[-1]
        for frame in read_frames(files, layer_path(layer.name), list[SavedCell], skip=1):
            for cell in frame:
                name = cell.row, cell.col
                if name in covered or (is_wider and not lo <= row_hash(cell.row) < hi):
                    continue
                if not is_lowest:
                    covered.add(name)
                if cell.size != DELETED:
                    yield cell
