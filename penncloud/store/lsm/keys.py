"""Keys of cells: row and column encoded as bytes, in the order of tables and tablets.

    4 bytes  hash of the row, big-endian (MurmurHash3, see `placement.tablets`)
    ...      row, with each byte 00 written as 00 FF
    2 bytes  00 01
    ...      column

The order of keys as bytes is the order of (hash, row, column). So the cells of a row are adjacent and ordered
by column, and a tablet is a range of keys, which can be split at any hash.
"""

from __future__ import annotations

from typing import Final

import mmh3

_ROW_END: Final = b"\x00\x01"
_AFTER_ROW_END: Final = b"\x00\x02"
HASH_SPACE: Final = 2**32
# Limit for a row or a column. The length of a key must fit in two bytes.
MAX_NAME_BYTES: Final = 16 * 1024
# Higher than all keys.
ABOVE_ALL: Final = b"\xff" * 2**16


def pack(row: bytes, col: bytes) -> bytes:
    """Return the key of a cell."""
    head = mmh3.hash(row, 0, False).to_bytes(4, "big")
    return head + row.replace(b"\0", b"\0\xff") + _ROW_END + col


def unpack(key: bytes) -> tuple[bytes, bytes]:
    """Return the row and column of a key. Raises ValueError if it is invalid."""
    end = key.find(_ROW_END, 4)
    # In the row, FF follows each 00, so the first 00 01 is its end.
    if end < 0:
        raise ValueError(f"invalid key: {key!r}")
    return key[4:end].replace(b"\0\xff", b"\0"), key[end + 2 :]


def row_interval(row: bytes, start: bytes, stop: bytes) -> tuple[bytes, bytes]:
    """Return the range of keys [first, last) for start <= column < stop. If `stop` is empty, to the end."""
    prefix = pack(row, b"")
    return prefix + start, prefix + stop if stop else prefix[:-2] + _AFTER_ROW_END


def hash_key(value: int) -> bytes:
    """Return a lower bound for the keys of rows with a hash of at least `value`."""
    return value.to_bytes(4, "big") if value < HASH_SPACE else ABOVE_ALL


def hash_of(key: bytes) -> int:
    """Return the hash of the row of a key."""
    return int.from_bytes(key[:4], "big")
