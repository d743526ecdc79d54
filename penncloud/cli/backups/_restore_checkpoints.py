"""Records the progress of a restore into a new data directory, in `Layout.unfinished_tables`.

checkpoints/backup   the backup from which the tablets come; without it, they cannot be used
checkpoints/NUMBER   an `Ingested` for each complete tablet
checkpoints/copies   a `Copies`, once the servers' directories lack only the tables and values
"""

from __future__ import annotations

from contextlib import suppress
from itertools import count
from typing import Final

import msgspec

from penncloud.deploy.data_directory.layout import Layout
from penncloud.platform.disks.plain_files import replace_file, sync_directory
from penncloud.services.backups.storage.checking import identity_of
from penncloud.services.backups.storage.ingestion import Ingested
from penncloud.services.backups.storage.repository import Manifest

_BACKUP: Final = "backup"
_COPIES: Final = "copies"
_MODE: Final = 0o600


class Copies(msgspec.Struct, frozen=True):
    """The servers that get each file, and the names of what is missing. `request` has led to them."""

    request: str
    holders: dict[str, list[str]]
    missing: list[str]


class Checkpoints:
    """Implements `ingestion.Checkpoints`. `options` describes the options that affect the last steps."""

    def __init__(self, layout: Layout, manifest: Manifest, options: str) -> None:
        self._directory = layout.unfinished_tables / "checkpoints"
        self._backup = identity_of(manifest)
        self._request = f"{self._backup} {options}"

    def has_tablets(self) -> bool:
        with suppress(OSError):
            return (self._directory / _BACKUP).read_bytes() == self._backup.encode()
        return False

    def tablets(self) -> list[Ingested]:
        found: list[Ingested] = []
        with suppress(FileNotFoundError, msgspec.MsgspecError):
            for number in count(1) if self.has_tablets() else ():
                content = (self._directory / str(number)).read_bytes()
                found.append(msgspec.msgpack.decode(content, type=Ingested))
        return found

    def add_tablet(self, number: int, tablet: Ingested) -> None:
        self._write(str(number), msgspec.msgpack.encode(tablet))
        if number == 1:
            self._write(_BACKUP, self._backup.encode())

    def forget_tablets(self) -> None:
        with suppress(FileNotFoundError):
            (self._directory / _BACKUP).unlink()
            sync_directory(self._directory)

    def copies(self) -> Copies | None:
        with suppress(OSError, msgspec.MsgspecError):
            found = msgspec.msgpack.decode((self._directory / _COPIES).read_bytes(), type=Copies)
            return found if found.request == self._request else None
        return None

    def add_copies(self, holders: dict[str, list[str]], missing: list[str]) -> None:
        self._write(_COPIES, msgspec.msgpack.encode(Copies(self._request, holders, missing)))

    def _write(self, name: str, content: bytes) -> None:
        self._directory.mkdir(exist_ok=True)
        replace_file(self._directory / name, content, _MODE)
