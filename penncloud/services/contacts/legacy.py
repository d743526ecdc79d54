"""Handles the deleted card that release 0.6 keeps, and reads a CSV file as 0.4 does, with its mistakes.

The UID of an imported row follows from how it was read. So an import needs this reading to recognize the
contacts that 0.4 has made of the same file. Nothing of it is stored.
"""

from __future__ import annotations

import calendar
import re
from collections import defaultdict
from collections.abc import Callable, Iterator
from contextlib import suppress
from itertools import islice, zip_longest
from typing import Any, Final

import msgspec

from penncloud.platform.scheduling.long_work import chunks, threaded
from penncloud.platform.text.decoding import decode, detect_charset
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.records import json_of
from penncloud.services.base.rights import Edit, Read
from penncloud.services.collections.cells import with_data
from penncloud.services.collections.collections import BadObject
from penncloud.services.contacts.books import CONTACT_ROWS, AddressBook
from penncloud.services.contacts.csv_columns import IGNORED, CsvColumn, columns_of
from penncloud.services.contacts.csv_reader import MAIL, groups_of, items_of
from penncloud.services.contacts.dates import NO_DATE, iso_date, make_date
from penncloud.services.contacts.fields import Fields
from penncloud.services.contacts.index import put_of
from penncloud.services.contacts.vcard import read_card
from penncloud.services.formats.csv_tables import read_rows, unguarded
from penncloud.services.identity.profiles import words_of
from penncloud.store.table import Table

_MAX_COLUMNS: Final = 500
_MAX_VALUES: Final = 100
_MAX_TITLE_ROWS: Final = 5
_NAMING: Final = frozenset({"full_name", "first_name", "last_name", "emails", "organization"})
_DATE: Final = re.compile(
    r"([0-9]{1,2})([./-]) ?([0-9]{1,2})[./-] ?([0-9]{4}|[0-9]{2})?(?: [0-9:]+)?"
)
_YEAR_FIRST: Final = re.compile(r"([0-9]{4})[./-]([0-9]{1,2})[./-]([0-9]{1,2})")
_NAMED_MONTH: Final = re.compile(
    r"(?:([0-9]{1,2})[. -]+([A-Za-z]{3,9})\.?|([A-Za-z]{3,9})[. ]+([0-9]{1,2}))(?:[, -]+([0-9]{4}))?"
)
_MONTHS: Final = [each.lower() for each in calendar.month_name[1:]]
_LATER_HEADINGS: Final = re.compile(
    "fullname|displayname|contact name|givenname|forename|first|last|apellido|familienname"
    "|birth ?date|dob|geburtsdatum|fecha de nacimiento|group|gruppen?|groupes|grupos"
)
_UIDS_PER_READ: Final = 100

_UidOf = Callable[[Fields], str]


async def imported_uids(
    book: AddressBook[Read], data: bytes, year: int, uid_of: _UidOf
) -> dict[int, str]:
    """Return the UIDs of the contacts that release 0.4 has made of a table, by their lines."""
    if not book.collection.count:
        return {}
    rows = [x async for x in threaded(book.environment, _earlier_uids(data, year, uid_of)) if x[1]]
    found: dict[int, str] = {}
    for chunk in chunks(rows, _UIDS_PER_READ):
        known = await book.stored().names_of([uid for _, uid in chunk])
        found |= {line: uid for line, uid in chunk if uid in known}
    return found


def _earlier_uids(data: bytes, year: int, uid_of: _UidOf) -> Iterator[tuple[int, str]]:
    """Yield each row's line and UID. Items without a UID only mark other steps of the work."""
    for line, fields in read_table(data, year):
        uid = ""
        if fields is not None:
            with suppress(BadObject):
                uid = uid_of(fields)
        yield line, uid


def read_table(data: bytes, year: int) -> Iterator[tuple[int, Fields | None]]:
    """Like `csv_reader.read_table`. Yields nothing for a file without headings."""
    is_from_mac = (
        b"\r" in data and b"\n" not in data and not detect_charset(data).startswith("utf-")
    )
    text = data.decode("mac_roman") if is_from_mac else decode(data).text
    rows = read_rows(text)
    for first in islice(rows, _MAX_TITLE_ROWS):
        headings = [each.strip() for each in first.cells[:_MAX_COLUMNS]]
        columns = _columns(headings)
        if any(x and x.field in _NAMING for x in columns) and "@" not in "".join(headings):
            break
    else:
        return
    born = next((i for i, x in enumerate(columns) if x and x.field == "birthday"), None)
    orders = set[bool]()
    for row in read_rows(text) if born is not None else ():
        found = _DATE.fullmatch("".join(row.cells[born:][:1]).strip())
        if found and (found[2] == "." or max(int(found[1]), int(found[3])) > 12):
            orders.add(int(found[3]) <= 12)
        yield row.line, None
    is_english = born is not None and headings[born].lower() == "birthday"
    is_day_first = next(iter(orders)) if len(orders) == 1 else not is_english
    for row in rows:
        cells = [unguarded(each).strip() for each in row.cells[:_MAX_COLUMNS]]
        values, notes = _values(headings, columns, cells)
        typed = values.pop("birthday", "")
        parts = [values.pop(f"birth_{each}", "") for each in ("year", "month", "day")]
        if any(parts):
            typed = f"{parts[0] or '0000'}-{parts[1]}-{parts[2]}"
        birthday = _date(typed, year, is_day_first=is_day_first)
        if typed and not birthday and not NO_DATE.fullmatch(typed):
            notes.append(f"Birthday: {typed}")
        values["note"] = "\n".join(filter(None, [values.get("note"), *notes]))
        fields = Fields(birthday=birthday, **values)
        yield row.line, None if fields == Fields() else fields


def _columns(headings: list[str]) -> list[CsvColumn | None]:
    # Without its brackets, a remark such as "[Required]" is a part of the heading.
    plain = [" ".join(words_of(each[:200])) for each in headings]
    columns = columns_of(["" if _LATER_HEADINGS.fullmatch(each) else each for each in plain])
    return [
        CsvColumn("full_name")
        if heading == "name" and column == CsvColumn("first_name")
        else column
        for heading, column in zip(plain, columns, strict=True)
    ]


def _values(
    headings: list[str], columns: list[CsvColumn | None], cells: list[str]
) -> tuple[dict[str, Any], list[str]]:
    """Return the arguments for `Fields`, and the lines for the note."""
    values: dict[str, Any] = {}
    slots: dict[tuple[str, str], dict[str, str]] = defaultdict(dict)
    notes = []
    for index, (heading, named, written) in enumerate(zip_longest(headings, columns, cells)):
        if not (cell := written) or (named and named.field == IGNORED):
            continue
        column = named or (
            CsvColumn("emails", "value", str(index)) if MAIL.fullmatch(cell) else None
        )
        if column and column.field == "emails" and cell.lower().startswith("/o="):
            shown = MAIL.findall("".join(cells[index + 2 : index + 3])[:1000].replace("(", " "))
            cell = shown[-1].rstrip(")") if shown else cell
        if column and column.part:
            slot = slots[column.field, column.slot]
            slot.setdefault("label", column.label)
            slot[column.part] = "\n".join(filter(None, (slot.get(column.part), cell)))
        elif column and column.field not in values:
            values[column.field] = cell
        elif not NO_DATE.fullmatch(cell):
            notes.append(f"{heading}: {cell}" if heading else cell)
    for (field, _), slot in slots.items():
        values[field] = (*values.get(field, ()), *items_of(field, slot))
    if text := values.pop("groups", ""):
        is_google = ":::" in text or text.startswith("* ") or "Labels" in headings
        values["groups"] = groups_of(text.split(":::" if is_google else ";")[:_MAX_VALUES])
    return values, notes


def _date(text: str, present_year: int, *, is_day_first: bool) -> str:
    if found := _YEAR_FIRST.fullmatch(text):
        return make_date(int(found[1]), int(found[2]), int(found[3]))
    if found := _NAMED_MONTH.fullmatch(text):
        name = (found[2] or found[3]).lower()
        month = next((i for i, each in enumerate(_MONTHS, 1) if each.startswith(name)), 0)
        return make_date(int(found[5] or 0), month, int(found[1] or found[4]))
    if not (found := _DATE.fullmatch(text)):
        return iso_date(text)
    day, month, year = int(found[1]), int(found[3]), int(found[4] or 0)
    if len(found[4] or "") == 2:
        year = present_year - (present_year - year) % 100
    if month > 12 or (not is_day_first and day <= 12):
        day, month = month, day
    return make_date(year, month, day)


class _Deleted(msgspec.Struct, frozen=True):
    book: str
    name: str
    time: float


_UNDO_S: Final = 3600
_UNDO: Final = CONTACT_ROWS.column(
    "undo",
    with_data(json_of(_Deleted)),
    "the card that was last deleted in the pages of release 0.6",
)


@retry_on_conflict
async def undo_earlier(table: Table, opened: AddressBook[Read], user: str, name: str) -> None:
    """Restore a deleted card if release 0.6 has saved it for "Undo"."""
    deleted, data = await CONTACT_ROWS.open(table, user).get(_UNDO) or (None, b"")
    if deleted and (deleted.book, deleted.name) == (opened.key, name):
        book = opened.require(Edit)
        await book.refresh()
        if not await book.objects([name]):
            await book.change([put_of(name, read_card(data), data)], (), [_UNDO.delete()])


@retry_on_conflict
async def expire_undo(table: Table, owner: str, now: float) -> float | None:
    """Remove the deleted card that release 0.6 saved for "Undo", or return its future expiry time."""
    row = CONTACT_ROWS.open(table, owner)
    kept = await row.read(_UNDO)
    if kept.value:
        if (end := kept.value[0].time + _UNDO_S) > now:
            return end
        await row.mutate(kept.replace(None))
    return None
