"""The cluster records (`store.coordinator.cluster_records`) of a cloud that uses PostgreSQL.

Frontends have the database's password. So private records are encrypted, and public ones are signed, with a
key that only the holders of an `admin` certificate have. A record that this key has not written counts as
missing. Whoever can write the database can still delete a record, or put an earlier value back.

Each key has records of its own. So a new data directory can take a database over whose machines are lost, and
one that is started there by mistake destroys nothing.

While the key is replaced, machines have both keys. The records are copied, and one further write makes all
machines use the copies.
"""

from __future__ import annotations

import hmac
from collections.abc import Sequence
from typing import Final, Protocol

from attrs import evolve, field, frozen
from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from penncloud.platform.environment import Environment
from penncloud.rpc.errors import CallFailed
from penncloud.store.coordinator.cluster_records import (
    MAX_ATTEMPTS,
    PUBLIC,
    check_size,
    read_record,
)
from penncloud.store.coordinator.state import ClusterRecord
from penncloud.store.table import Cell, Conflict

KEY_BYTES: Final = 32
_NONCE_BYTES: Final = 12
_SIGNATURE_BYTES: Final = 32
# The record with the id of the key from which all records have been copied.
_REPLACES: Final = "replaces-key"


class RecordCells(Protocol):
    """Storage for records outside the table, hidden from backups and raw views. Methods raise Unavailable."""

    async def scan_records(self, key_id: bytes, prefix: bytes, deadline_s: float) -> Sequence[Cell]:
        """Atomically read the records with a name prefix that were written with the key `key_id`.

        An empty `key_id` means the key that wrote last.
        """
        ...

    async def put_record(
        self, key_id: bytes, name: bytes, version: int, value: bytes, deadline_s: float
    ) -> None:
        """Set a cell that has this version, or delete it if `value` is empty. Raises Conflict."""
        ...


@frozen
class RecordsKey:
    """The key that signs and encrypts the records. During a rotation, `secret` also holds the `other` key."""

    secret: bytes = field(repr=False)

    @property
    def own(self) -> RecordsKey:
        return RecordsKey(self.secret[:KEY_BYTES])

    @property
    def other(self) -> RecordsKey | None:
        return RecordsKey(self.secret[KEY_BYTES:]) if self.secret[KEY_BYTES:] else None

    @property
    def id(self) -> bytes:
        return self._derive(b"id")[:8]

    def signature(self, name: bytes, value: bytes) -> bytes:
        return hmac.digest(self._derive(b"sign " + name), value, "sha256")

    def has_signed(self, name: bytes, value: bytes, signature: bytes) -> bool:
        keys = filter(None, (self, self.other))
        return any(hmac.compare_digest(each.signature(name, value), signature) for each in keys)

    def seal(self, name: bytes, value: bytes, nonce: bytes) -> bytes:
        if name.startswith(PUBLIC.encode()):
            return self.signature(name, value) + value
        return nonce + self._cipher(name).encrypt(nonce, value, None)

    def unseal(self, name: bytes, sealed: bytes) -> bytes:
        """Decrypt or verify a stored record and return its value; b"" if that fails for this key and name."""
        if name.startswith(PUBLIC.encode()):
            value = sealed[_SIGNATURE_BYTES:]
            return value if self.has_signed(name, value, sealed[:_SIGNATURE_BYTES]) else b""
        try:
            return self._cipher(name).decrypt(sealed[:_NONCE_BYTES], sealed[_NONCE_BYTES:], None)
        except InvalidTag, ValueError:
            return b""

    def _cipher(self, name: bytes) -> AESGCM:
        return AESGCM(self._derive(b"encrypt " + name))

    def _derive(self, purpose: bytes) -> bytes:
        return hmac.digest(self.secret[:KEY_BYTES], purpose, "sha256")


@frozen
class DatabaseRecords:
    """Implements `ClusterRecords`. Without the key, it only reads public records, and cannot verify them."""

    _environment: Environment
    _cells: RecordCells
    _key: RecordsKey | None
    _deadline_s: float

    async def read_records(self, prefix: str) -> dict[str, ClusterRecord]:
        key = None if self._key is None and prefix.startswith(PUBLIC) else await self._key_in_use()
        key_id = key.id if key else b""
        records = {}
        for cell in await self._cells.scan_records(key_id, prefix.encode(), self._deadline_s):
            if value := key.unseal(cell.col, cell.value) if key else cell.value[_SIGNATURE_BYTES:]:
                records[cell.col.decode(errors="replace")] = ClusterRecord(value, cell.version)
        return records

    async def write_record(self, name: str, value: bytes, expected_version: int) -> None:
        key, col = await self._key_in_use(), name.encode()
        check_size(name, value)
        sealed = value and key.seal(col, value, self._environment.entropy(_NONCE_BYTES))
        version = expected_version or await self._version_of_forgery(key, col)
        try:
            await self._cells.put_record(key.id, col, version, sealed, self._deadline_s)
        except Conflict as error:
            raise CallFailed("STALE", f"the record {name} was changed meanwhile") from error

    async def has_moved(self, old: RecordsKey, new: RecordsKey) -> bool:
        return (await read_record(evolve(self, key=new), _REPLACES)).value == old.id

    async def move(self, old: RecordsKey, new: RecordsKey) -> None:
        """Copy the cluster records from encryption key `old` to `new`, for a key rotation.

        Machines that have both keys then switch to the copies.
        Idempotent.
        """
        if await self.has_moved(old, new):
            return
        source, target = evolve(self, key=old), evolve(self, key=new)
        # Agents renew leases and reports meanwhile. They write those again if the last change is lost.
        for _ in range(MAX_ATTEMPTS):
            wanted = await source.read_records("")
            wanted.pop(_REPLACES, None)
            if not await target._adopt(wanted):
                break
        await target.write_record(_REPLACES, old.id, 0)

    async def delete_all(self, key: RecordsKey) -> None:
        await evolve(self, key=key)._adopt({})

    async def _adopt(self, wanted: dict[str, ClusterRecord]) -> bool:
        """Make the stored records equal to `wanted`. Return whether any differed."""
        present, has_differed = await self.read_records(""), False
        for name in sorted(present.keys() | wanted.keys()):
            old, new = present.get(name, ClusterRecord()), wanted.get(name, ClusterRecord())
            if old.value != new.value:
                await self.write_record(name, new.value, old.version)
                has_differed = True
        return has_differed

    async def _version_of_forgery(self, key: RecordsKey, col: bytes) -> int:
        """Return the version of a forged cell, which counts as a missing record, or 0."""
        cells = await self._cells.scan_records(key.id, col, self._deadline_s)
        return next((c.version for c in cells if c.col == col and not key.unseal(col, c.value)), 0)

    async def _key_in_use(self) -> RecordsKey:
        if self._key is None:
            raise CallFailed(
                "FORBIDDEN",
                "with PostgreSQL, this needs --data with the directory of a machine that"
                " `penncloud up`, `setup` or `join` of this release has started",
            )
        own, other = self._key.own, self._key.other
        return other if other is not None and await self.has_moved(own, other) else own
