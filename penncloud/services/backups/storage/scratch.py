"""Temporary storage for backup cells that may not fit into memory."""

from __future__ import annotations

import sqlite3
from collections.abc import Iterable, Iterator
from types import GenericAlias
from typing import Any, Final

import msgspec
import zstandard

from penncloud.platform.errors import ConfigurationError

# Items that are compressed together, at least.
_SPOOLED_ITEMS: Final = 500


class Scratch[T]:
    """A key-value map that spills to an anonymous temporary file above 16 MB. Add all items before reading.

    The methods raise ConfigurationError if that file cannot be written. Threads may take turns to use it.
    """

    def __init__(self, kind: type[T]) -> None:
        self._decode = msgspec.msgpack.Decoder(kind).decode
        self._is_indexed = False
        self._database = sqlite3.connect("", check_same_thread=False)
        self._database.execute("PRAGMA cache_size = -16000")
        self._database.execute("CREATE TABLE items (key, value)")

    def add(self, items: Iterable[tuple[bytes, T]]) -> None:
        encoded = ((key, msgspec.msgpack.encode(value)) for key, value in items)
        try:
            self._database.executemany("INSERT INTO items VALUES (?, ?)", encoded)
        except sqlite3.OperationalError as error:
            raise _no_space(error) from error

    def get(self, key: bytes) -> T | None:
        found = self._select("SELECT value FROM items WHERE key = ?", key).fetchone()
        return self._decode(found[0]) if found else None

    def values(self) -> Iterator[T]:
        """Yield one value for each key, in the order of the keys."""
        for (value,) in self._select("SELECT value FROM items GROUP BY key ORDER BY key"):
            yield self._decode(value)

    def close(self) -> None:
        self._database.close()

    def _select(self, query: str, *values: bytes) -> Any:
        try:
            if not self._is_indexed:
                # Sorting once is much faster than inserting at random places.
                self._database.execute("CREATE INDEX keys ON items (key)")
                self._is_indexed = True
            return self._database.execute(query, values)
        except sqlite3.OperationalError as error:
            raise _no_space(error) from error


class Spool[T]:
    """A compressed list in a `Scratch`. Add all items before reading."""

    def __init__(self, kind: type[T]) -> None:
        self._decode = msgspec.msgpack.Decoder(GenericAlias(list, kind)).decode
        self._compressor = zstandard.ZstdCompressor(level=1)
        self._parts = Scratch(bytes)
        self._count = 0
        self._pending: list[T] = []

    def add(self, items: Iterable[T]) -> None:
        self._pending += items
        if len(self._pending) >= _SPOOLED_ITEMS:
            part = self._compressor.compress(msgspec.msgpack.encode(self._pending))
            self._parts.add([(self._count.to_bytes(8), part)])
            self._count += 1
            self._pending = []

    def items(self) -> Iterator[T]:
        for part in self._parts.values():
            yield from self._decode(zstandard.decompress(part))
        yield from self._pending

    def close(self) -> None:
        self._parts.close()


def _no_space(error: sqlite3.Error) -> ConfigurationError:
    return ConfigurationError(f"cannot write a temporary file in TMPDIR or /var/tmp: {error}")
