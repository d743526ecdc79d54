"""References from cells to contents, with which a backup checks that it has all contents."""

from __future__ import annotations

from collections.abc import Callable
from typing import TypeVar

import msgspec
from attrs import frozen

from penncloud.services.base.blobs import BlobRef

_T = TypeVar("_T")


@frozen
class Reference:
    """A content that a file or message needs: a blob, or the row and column of a cell that is missing."""

    needed_by: str
    content: BlobRef | tuple[bytes, bytes]


class ReferenceFinder:
    """Finds the references of a feature in the cells of one backup.

    It gets all cells twice, in any order: first `remember`, then `find`. `read` returns the value. Blobs that
    are being written or deleted may be incomplete, so they are no references. A cell with an unknown format
    is ignored, because programs can store their own cells in any row.
    """

    def remember(self, row: bytes, col: bytes, read: Callable[[], bytes]) -> None:
        """Record what `find` has to know about other cells."""

    def find(self, row: bytes, col: bytes, read: Callable[[], bytes]) -> Reference | None:
        return None


def decode_or_none(value: bytes, kind: type[_T]) -> _T | None:
    try:
        return msgspec.json.decode(value, type=kind)
    except (msgspec.MsgspecError, UnicodeDecodeError):
        return None
