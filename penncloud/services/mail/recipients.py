"""Suggestions for recipients: people to whom a user has written, and the users of the cloud."""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Final

from attrs import frozen

from penncloud.services.base.addresses import NamedAddress
from penncloud.services.identity.accounts import Accounts
from penncloud.services.mail.local_delivery import LocalDelivery
from penncloud.services.mail.mailbox_storage import JsonCell

MAX_RECENT: Final = 200
_MAX_SUGGESTIONS: Final = 8
# Longer names and addresses are not remembered, so that the cell stays small.
_MAX_CHARS: Final = 100


@frozen
class RecipientSuggestions:
    """Finds recipients by the beginning of a name or address."""

    _local_delivery: LocalDelivery
    _accounts: Accounts

    async def find(self, user: str, text: str) -> list[NamedAddress]:
        """Return the best suggestions for a text. Reads one cell and one page of the list of users."""
        text = text.lower()
        recent = await self.recent(user)
        names = await self._find_users(text)
        matching = [each for each in recent if _matches(each, text)]
        exact = [each for each in names if each.address == f"{text}@{self._local_delivery.domain}"]
        found: dict[str, NamedAddress] = {}
        for each in (*exact, *matching, *names):
            found.setdefault(each.address.lower(), each)
        return list(found.values())[:_MAX_SUGGESTIONS]

    async def _find_users(self, text: str) -> list[NamedAddress]:
        names = await self._accounts.find_names(text, _MAX_SUGGESTIONS)
        return [NamedAddress("", f"{name}@{self._local_delivery.domain}") for name in names]

    async def recent(self, user: str) -> list[NamedAddress]:
        """Return the people to whom the user has written, the latest first."""
        return [NamedAddress(name, address) for name, address in await self._cell(user).read()]

    async def add(self, user: str, recipients: Iterable[NamedAddress]) -> None:
        """Remember to whom the user has written."""
        latest = {
            each.address.lower(): (each.name, each.address)
            for each in recipients
            if max(len(each.name), len(each.address)) <= _MAX_CHARS
        }

        def change(recent: list[tuple[str, str]]) -> list[tuple[str, str]]:
            others = (each for each in recent if each[1].lower() not in latest)
            return [*latest.values(), *others][:MAX_RECENT]

        await self._cell(user).change(change)

    def _cell(self, user: str) -> JsonCell[list[tuple[str, str]]]:
        row = self._local_delivery.mailbox(user).row
        return JsonCell(row, b"recent-recipients", list[tuple[str, str]])


def _matches(recipient: NamedAddress, text: str) -> bool:
    """Return whether the text is the beginning of the name, the address, or a word in them."""
    name, address = recipient.name.lower(), recipient.address.lower()
    words = re.split(r"[\s.@_-]+", f"{name} {address}")
    return any(each.startswith(text) for each in (name, address, *words))
