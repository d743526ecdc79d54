"""Invitations: links with which one person each can create an account, while their creator administers."""

from __future__ import annotations

import hashlib
from typing import Final

import msgspec
from attrs import frozen

from penncloud.platform.environment import Environment
from penncloud.platform.errors import PennCloudError
from penncloud.services.identity.accounts import authority_of
from penncloud.store.table import Conflict, Table, scan_all

VALID_S: Final = 14 * 86400.0
_ROW: Final = b"invitations"


class InvalidInvitation(PennCloudError):
    """The invitation has expired, was used, or never existed."""


class _Record(msgspec.Struct, frozen=True):
    creator: str
    created: float  # Unix seconds
    note: str = ""
    # Username for which it is reserved. The same name can be tried again after a lost response.
    reserved_for: str = ""


@frozen
class Invitation:
    """Description of an invitation. `id` does not reveal the token."""

    id: str
    creator: str
    note: str
    expires: float


class Invitations:
    """All invitations. Every method raises Unavailable."""

    def __init__(self, table: Table, environment: Environment) -> None:
        self._table = table
        self._environment = environment

    async def create(self, creator: str, note: str = "") -> str:
        """Create an invitation and return its token. `note` reminds the administrator of the person."""
        token = self._environment.entropy(24).hex()
        record = _Record(creator, self._environment.now(), note.strip()[:200])
        await self._table.put(_ROW, _column(token), msgspec.json.encode(record))
        return token

    async def all(self) -> list[Invitation]:
        """Return the valid invitations, the latest first."""
        found = []
        async for cell in scan_all(self._table, _ROW):
            record = msgspec.json.decode(cell.value, type=_Record)
            if await self._is_valid(record):
                expires = record.created + VALID_S
                found.append(Invitation(cell.col.decode(), record.creator, record.note, expires))
        return sorted(found, key=lambda each: -each.expires)

    async def revoke(self, id_: str) -> None:
        await self._table.delete(_ROW, id_.encode())

    async def check(self, token: str) -> None:
        """Raise InvalidInvitation unless the token is valid."""
        await self._find(token)

    async def reserve(self, token: str, name: str) -> None:
        """Reserve an invitation for creating the account `name`. Raises InvalidInvitation."""
        record, version = await self._find(token)
        if record.reserved_for not in ("", name):
            raise InvalidInvitation("This invitation has already been used.")
        reserved = msgspec.structs.replace(record, reserved_for=name)
        try:
            await self._table.put_if_version(
                _ROW, _column(token), version, msgspec.json.encode(reserved)
            )
        except Conflict as conflict:
            raise InvalidInvitation("This invitation has already been used.") from conflict

    async def delete(self, token: str) -> None:
        """Delete an invitation, because the account exists."""
        await self._table.delete(_ROW, _column(token))

    async def delete_of(self, name: str) -> int:
        """Delete the invitations that a user has created or has used. Return their number."""
        count = 0
        async for cell in scan_all(self._table, _ROW):
            record = msgspec.json.decode(cell.value, type=_Record)
            if name in (record.creator, record.reserved_for):
                count += await self._table.delete(_ROW, cell.col)
        return count

    async def _find(self, token: str) -> tuple[_Record, int]:
        cell = await self._table.get(_ROW, _column(token))
        if cell is not None:
            record = msgspec.json.decode(cell.value, type=_Record)
            if await self._is_valid(record):
                return record, cell.version
        raise InvalidInvitation("This invitation is no longer valid. Please ask for a new one.")

    async def _is_valid(self, record: _Record) -> bool:
        now = self._environment.now()
        if now >= record.created + VALID_S:
            return False
        return await authority_of(self._table, record.creator, now) is not None


def _column(token: str) -> bytes:
    return hashlib.sha256(b"invitation\0" + token.encode()).hexdigest().encode()
