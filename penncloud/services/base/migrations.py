"""Migrations: numbered conversions of stored data."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import Final

from attrs import frozen

from penncloud.store.table import Table

_MAX_REMEMBERED: Final = 20_000

# Converts the data of an owner. It notices by itself what is converted already, and can run twice at once.
Conversion = Callable[[str], Awaitable[None]]


@frozen
class Migration:
    """A change of the format. `number` is unique among all features; `purpose` is for administrators."""

    number: int
    purpose: str


class Migrations:
    """The version of the data, and the conversions that lead to it."""

    def __init__(self, table: Table) -> None:
        self._table = table
        self._converted: dict[tuple[int, str], None] = {}

    async def ensure(self, migration: Migration, owner: str, convert: Conversion) -> None:
        """Convert the data of an owner now, unless this process knows that it is converted."""
        if (migration.number, owner) in self._converted:
            return
        await convert(owner)
        self._converted[migration.number, owner] = None
        if len(self._converted) > _MAX_REMEMBERED:
            del self._converted[next(iter(self._converted))]
