"""Suggestions for recipients: people to whom a user has written, and the users of the cloud."""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Final

import msgspec
from attrs import frozen

from penncloud.services.base.addresses import NamedAddress
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.identity.accounts import Accounts
from penncloud.services.mail.mailbox_reader import mailbox_row
from penncloud.store.table import Cell, Table

MAX_RECENT: Final = 200
_MAX_SUGGESTIONS: Final = 8
# Longer names and addresses are not remembered, so that the cell stays small.
_MAX_CHARS: Final = 100
_RECENT: Final = b"recent-recipients"


@frozen
class RecipientSuggestions:
    """Finds recipients by the beginning of a name or address."""

    _table: Table
    _accounts: Accounts
    _domain: str

    async def find(self, user: str, text: str) -> list[NamedAddress]:
        """Return the best suggestions for a text. Reads one cell and one page of the list of users."""
        text = text.lower()
        recent, _ = await self._read(user)
        names = await self._find_users(text)
        matching = [each for each in recent if _matches(each, text)]
        exact = [each for each in names if each.address == f"{text}@{self._domain}"]
        found: dict[str, NamedAddress] = {}
        for each in (*exact, *matching, *names):
            found.setdefault(each.address.lower(), each)
        return list(found.values())[:_MAX_SUGGESTIONS]

    async def _find_users(self, text: str) -> list[NamedAddress]:
        names = await self._accounts.find_names(text, _MAX_SUGGESTIONS)
        return [NamedAddress("", f"{name}@{self._domain}") for name in names]

    @retry_on_conflict
    async def add(self, user: str, recipients: Iterable[NamedAddress]) -> None:
        """Remember to whom the user has written."""
        recent, version = await self._read(user)
        latest: dict[str, NamedAddress] = {}
        for each in recipients:
            if max(len(each.name), len(each.address)) <= _MAX_CHARS:
                latest[each.address.lower()] = each
        for each in recent:
            latest.setdefault(each.address.lower(), each)
        value = msgspec.json.encode(
            [(each.name, each.address) for each in latest.values()][:MAX_RECENT]
        )
        await self._table.put_if_version(mailbox_row(user), _RECENT, version, value)

    async def _read(self, user: str) -> tuple[list[NamedAddress], int]:
        """Return the recent recipients, and the version of their cell."""
        cell: Cell | None = await self._table.get(mailbox_row(user), _RECENT)
        if cell is None:
            return [], 0
        pairs = msgspec.json.decode(cell.value, type=list[tuple[str, str]])
        return [NamedAddress(name, address) for name, address in pairs], cell.version


def _matches(recipient: NamedAddress, text: str) -> bool:
    """Return whether the text is the beginning of the name, the address, or a word in them."""
    name, address = recipient.name.lower(), recipient.address.lower()
    words = re.split(r"[\s.@_-]+", f"{name} {address}")
    return any(each.startswith(text) for each in (name, address, *words))
