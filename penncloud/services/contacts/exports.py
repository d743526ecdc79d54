"""Exports an address book as a vCard file, or as a CSV file with Google's headings."""

from __future__ import annotations

from collections.abc import AsyncGenerator, AsyncIterator, Sequence
from typing import Final

from penncloud.platform.scheduling.long_work import Pace
from penncloud.services.base.rights import Read
from penncloud.services.contacts.books import AddressBook
from penncloud.services.contacts.csv_reader import SEPARATOR
from penncloud.services.contacts.fields import Fields, fields_of, is_group
from penncloud.services.contacts.groups import CardGroups
from penncloud.services.contacts.vcard import read_card
from penncloud.services.contacts.versions import as_version
from penncloud.services.formats.csv_tables import write_rows

_PIECE_BYTES: Final = 64 * 1024
_SIMPLE: Final = {
    "Name": "full_name",
    "First Name": "first_name",
    "Middle Name": "middle_name",
    "Last Name": "last_name",
    "Name Prefix": "prefix",
    "Name Suffix": "suffix",
    "Nickname": "nickname",
    "Organization Name": "organization",
    "Organization Title": "job_title",
    "Organization Department": "department",
    "Birthday": "birthday",
    "Notes": "note",
}
_VALUE: Final = {"Value": "value"}
_ADDRESS: Final = {
    "Street": "street",
    "City": "city",
    "PO Box": "po_box",
    "Region": "region",
    "Postal Code": "postal_code",
    "Country": "country",
    "Extended Address": "extended",
}
# Heading, field, number of items with own columns, and these columns. The last item takes all the rest.
_LISTS: Final = (
    ("E-mail", "emails", 5, _VALUE),
    ("Phone", "phones", 8, _VALUE),
    ("Address", "addresses", 3, _ADDRESS),
    ("Website", "websites", 3, _VALUE),
)


def as_vcards(book: AddressBook[Read], version: str = "") -> AsyncGenerator[bytes]:
    """Yield all cards in one of the `VERSIONS`, or as they are stored."""

    async def cards() -> AsyncIterator[bytes]:
        async for each in book.all_objects():
            yield (as_version(each.data, version) if version else each.data).strip() + b"\r\n"

    return _in_pieces(book, cards())


def as_csv(book: AddressBook[Read]) -> AsyncGenerator[bytes]:
    async def rows() -> AsyncIterator[bytes]:
        numbered = (
            f"{heading} {number + 1} - {part}"
            for heading, _, count, parts in _LISTS
            for number in range(count)
            for part in ("Label", *parts)
        )
        yield write_rows([[*_SIMPLE, "Labels", *numbered]])
        groups = await CardGroups.read(book)
        async for each in book.all_objects():
            if not is_group(card := read_card(each.data)):
                yield write_rows([_row(fields_of(card), groups.of(each.uid))], is_start=False)

    return _in_pieces(book, rows())


def _row(fields: Fields, groups: Sequence[str]) -> list[str]:
    row = [getattr(fields, each) for each in _SIMPLE.values()]
    row.append(SEPARATOR.join(dict.fromkeys((*fields.groups, *groups))))
    for _, field, count, parts in _LISTS:
        items = getattr(fields, field)
        for number in range(count):
            own = items[number : number + 1] if number < count - 1 else items[number:]
            row.append(own[0].label if len({each.label for each in own}) == 1 else "")
            row += [SEPARATOR.join(getattr(x, part) for x in own) for part in parts.values()]
    return row


async def _in_pieces(book: AddressBook[Read], parts: AsyncIterator[bytes]) -> AsyncGenerator[bytes]:
    pace, piece = Pace(book.environment), bytearray()
    async for part in parts:
        piece += part
        if len(piece) >= _PIECE_BYTES:
            yield bytes(piece)
            piece.clear()
        await pace.step()
    yield bytes(piece)
