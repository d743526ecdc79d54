"""The journal of an export: an SQLite database beside the output, with the files and the losses so far."""

from __future__ import annotations

import os
import sqlite3
from collections.abc import Iterator
from pathlib import Path
from typing import Final

import msgspec

from penncloud.platform.errors import DirectoryLocked

_SCHEMA: Final = """
    PRAGMA locking_mode = EXCLUSIVE;
    PRAGMA journal_mode = WAL;
    PRAGMA synchronous = NORMAL;
    BEGIN EXCLUSIVE;
    CREATE TABLE IF NOT EXISTS notes (name PRIMARY KEY, text);
    CREATE TABLE IF NOT EXISTS files (key PRIMARY KEY, record, run);
    CREATE TABLE IF NOT EXISTS losses (key, line, UNIQUE (key, line));
    COMMIT;
"""


class Record(msgspec.Struct, array_like=True):
    """The progress of one file or folder. `size` and `modified` are those of the `ExportedFile`."""

    size: int | None
    modified: float | None
    is_done: bool = False
    bookmark: int = 0
    written_bytes: int = 0
    place: bytes = b""  # where the output has put it, in a format of its own


_DECODER: Final = msgspec.msgpack.Decoder(Record)


def make_private_directory(path: Path) -> None:
    """Create the directory for a journal, or use that of an earlier run. Raises OSError."""
    path.mkdir(0o700, exist_ok=True)
    # Its name is predictable, so another user may have made it. Some file systems have no owners.
    owners = os.geteuid(), path.parent.stat().st_uid
    if path.is_symlink() or path.stat().st_uid not in owners:
        raise OSError(f"{path} belongs to another user")


class Journal:
    """A journal, which one process can use at a time. Changes are lost without `commit`.

    The methods raise sqlite3.Error.
    """

    def __init__(self, path: Path) -> None:
        """Open or create the file. Raises DirectoryLocked."""
        path.touch(0o600)
        self._database = sqlite3.connect(path, timeout=0)
        try:
            self._database.executescript(_SCHEMA)
        except sqlite3.Error as error:
            self._database.close()
            if error.sqlite_errorcode == sqlite3.SQLITE_BUSY:
                raise DirectoryLocked(f"{path.parent}: another command is writing here") from None
            raise
        self._run = int(self.note("runs") or 0) + 1
        self.set_note("runs", str(self._run))

    def note(self, name: str) -> str:
        found = self._database.execute("SELECT text FROM notes WHERE name = ?", (name,)).fetchone()
        return found[0] if found else ""

    def set_note(self, name: str, text: str) -> None:
        self._database.execute("REPLACE INTO notes VALUES (?, ?)", (name, text))

    def key_for(self, path: str) -> str:
        """Return the key of a file. It is its path, with a mark if this run has met that path before."""
        query = "SELECT 1 FROM files WHERE key = ? AND run = ?"
        while self._database.execute(query, (path, self._run)).fetchone():
            path += "\n"
        self._database.execute("UPDATE files SET run = ? WHERE key = ?", (self._run, path))
        return path

    def get(self, key: str) -> Record | None:
        found = self._database.execute("SELECT record FROM files WHERE key = ?", (key,)).fetchone()
        return _DECODER.decode(found[0]) if found else None

    def put(self, key: str, record: Record) -> None:
        values = key, msgspec.msgpack.encode(record), self._run
        self._database.execute("REPLACE INTO files VALUES (?, ?, ?)", values)

    def records(self) -> Iterator[tuple[str, Record]]:
        """Yield all keys and records, in the order in which they were last changed."""
        for key, record in self._database.execute("SELECT key, record FROM files ORDER BY rowid"):
            yield key, _DECODER.decode(record)

    def forget_unseen(self) -> None:
        """Forget the files that only earlier runs have met, and their losses. They are moved or deleted."""
        unseen = "SELECT key FROM files WHERE run != ?"
        self._database.execute(f"DELETE FROM losses WHERE key IN ({unseen})", (self._run,))
        self._database.execute("DELETE FROM files WHERE run != ?", (self._run,))

    def add_loss(self, key: str, line: str) -> None:
        """Record a loss in the file `key`. Other losses have the key "", and each run finds them anew."""
        self._database.execute("INSERT OR IGNORE INTO losses VALUES (?, ?)", (key, line))

    def has_losses(self, key: str) -> bool:
        return bool(self._database.execute("SELECT 1 FROM losses WHERE key = ?", (key,)).fetchone())

    def forget_losses(self, key: str) -> None:
        self._database.execute("DELETE FROM losses WHERE key = ?", (key,))

    def losses(self) -> Iterator[str]:
        query = "SELECT line FROM losses GROUP BY line ORDER BY min(rowid)"
        return (line for (line,) in self._database.execute(query))

    def clear(self) -> None:
        for table in ("notes", "files", "losses"):
            self._database.execute(f"DELETE FROM {table}")
        self.set_note("runs", str(self._run))

    def commit(self) -> None:
        self._database.commit()

    def close(self) -> None:
        self._database.close()
