"""The conversions of the feature `contacts`."""

from __future__ import annotations

from typing import Final

from penncloud.platform.stored import Stored
from penncloud.services.base.records import json_of
from penncloud.services.collections.cells import with_data
from penncloud.services.contacts.books import CONTACT_ROWS
from penncloud.services.migrations.converter import Converter


class _Deleted(Stored, frozen=True):
    book: str
    name: str
    time: float


_UNDO: Final = CONTACT_ROWS.column(
    "undo",
    with_data(json_of(_Deleted)),
    "version 0.6: the card that was last deleted, for the button “Undo”",
)


class ContactsConverter(Converter):
    feature = "contacts"

    async def convert_old_owner(self, owner: str, version: int) -> None:
        """Remove the deleted card that 0.6 kept for an hour."""
        row = CONTACT_ROWS.open(self._common.table, owner)
        if await row.read(_UNDO):
            await row.delete(_UNDO)
