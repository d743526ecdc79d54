"""Reads contacts from a table. A value that has no field is added to the note. No I/O."""

from __future__ import annotations

import calendar
import re
from collections import defaultdict
from collections.abc import Callable, Iterator
from itertools import islice, zip_longest
from typing import Any, Final

from penncloud.platform.errors import PennCloudError
from penncloud.services.base.csv_tables import read_rows, unguarded
from penncloud.services.contacts.csv_columns import IGNORED, Column, columns_of
from penncloud.services.contacts.dates import iso_date, make_date
from penncloud.services.contacts.fields import LABELS, Fields, Labelled, PostalAddress

# Google puts this between several values in a cell.
SEPARATOR: Final = " ::: "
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
_NO_DATE: Final = re.compile(r"0{1,4}[./-]0{1,2}[./-]0{1,4}")  # as Outlook writes it
_MAIL: Final = re.compile(r"[^\s@<>,;:\"']++@[^\s@<>,;\"']++")


class NoHeadings(PennCloudError):
    """The table does not say what its columns are."""


def read_table(
    text: str, year: int, note: Callable[[str], None]
) -> Iterator[tuple[int, Fields | None]]:
    """Yield the line number and fields of each contact, and no fields after other steps of the work.

    `year` is the present one. `note` is told what was not understood. Raises NoHeadings.
    """
    rows = read_rows(text)
    for first in islice(rows, _MAX_TITLE_ROWS):
        headings = [each.strip() for each in first.cells[:_MAX_COLUMNS]]
        columns = columns_of(headings)
        if any(x and x.field in _NAMING for x in columns) and "@" not in "".join(headings):
            break
    else:
        raise NoHeadings("the first row has no heading such as “First Name” or “E-mail”")
    # A date such as 3/4/1980 is read like the others in its column.
    born = next((i for i, x in enumerate(columns) if x and x.field == "birthday"), None)
    orders = set[bool]()
    for row in read_rows(text) if born is not None else ():
        found = _DATE.fullmatch("".join(row.cells[born:][:1]).strip())
        if found and (found[2] == "." or max(int(found[1]), int(found[3])) > 12):
            orders.add(int(found[3]) <= 12)
        yield row.line, None
    is_english = born is not None and headings[born].lower() == "birthday"
    is_day_first = next(iter(orders)) if len(orders) == 1 else not is_english
    told = set[str]()

    def tell(problem: str) -> None:
        if problem not in told:
            told.add(problem)
            note(problem)

    for row in rows:
        cells = [unguarded(each).strip() for each in row.cells[:_MAX_COLUMNS]]
        if cells == headings:  # of a further file
            continue
        values, notes = _values(headings, columns, cells, tell)
        typed = values.pop("birthday", "")
        found = _DATE.fullmatch(typed)
        if found and len(orders) != 1 and found[1] != found[3] and not _NO_DATE.fullmatch(typed):
            tell(f"Dates such as 3/4/1980 were read as {'3 April' if is_day_first else '4 March'}.")
        parts = [values.pop(f"birth_{each}", "") for each in ("year", "month", "day")]
        if any(parts):
            typed = f"{parts[0] or '0000'}-{parts[1]}-{parts[2]}"
        birthday = _date(typed, year, is_day_first=is_day_first)
        if typed and not birthday and not _NO_DATE.fullmatch(typed):
            note(f"Line {row.line}: “{typed[:40]}” is not a date, and was put into the note.")
            notes.append(f"Birthday: {typed}")
        values["note"] = "\n".join(filter(None, [values.get("note"), *notes]))
        fields = Fields(birthday=birthday, **values)
        yield row.line, None if fields == Fields() else fields


def _values(
    headings: list[str], columns: list[Column | None], cells: list[str], tell: Callable[[str], None]
) -> tuple[dict[str, Any], list[str]]:
    """Return the arguments for `Fields`, and the lines for the note."""
    values: dict[str, Any] = {}
    slots: dict[tuple[str, str], dict[str, str]] = defaultdict(dict)
    notes = []
    for index, (heading, named, written) in enumerate(zip_longest(headings, columns, cells)):
        if not (cell := written) or (named and named.field == IGNORED):
            continue
        column = named or (Column("emails", "value", str(index)) if _MAIL.fullmatch(cell) else None)
        if column and column.field == "emails" and cell.lower().startswith("/o="):
            # For a user of Exchange, Outlook has the address two columns on, as "Name (address)".
            shown = _MAIL.findall("".join(cells[index + 2 : index + 3])[:1000].replace("(", " "))
            cell = shown[-1].rstrip(")") if shown else cell
        if column and column.part:
            slot = slots[column.field, column.slot]
            slot.setdefault("label", column.label)
            slot[column.part] = "\n".join(filter(None, (slot.get(column.part), cell)))
        elif column and column.field not in values:
            values[column.field] = cell
        elif not _NO_DATE.fullmatch(cell):
            tell(f"The column “{(heading or str(index + 1))[:100]}” was put into the notes.")
            notes.append(f"{heading}: {cell}" if heading else cell)
    for (field, _), slot in slots.items():
        values[field] = (*values.get(field, ()), *_items(field, slot))
    if text := values.pop("groups", ""):
        is_google = ":::" in text or text.startswith("* ") or "Labels" in headings
        groups = (each.strip() for each in text.split(":::" if is_google else ";")[:_MAX_VALUES])
        # Google's own groups begin with a star.
        values["groups"] = tuple(
            {"* starred": "Starred"}.get(x, x.removeprefix("* "))
            for x in groups
            if x and x.lower().replace(" ", "") != "*mycontacts"
        )
    return values, notes


def _items(field: str, slot: dict[str, str]) -> Iterator[Labelled | PostalAddress]:
    label = slot.pop("label").removeprefix("* ")
    label = label.lower() if label.lower() in LABELS else "" if label in ("*", "SMTP") else label
    if field != "addresses":
        text = slot.get("value", "")
        values = re.split(":::|[;,]" if field == "emails" and "<" not in text else ":::", text)
        for value in filter(None, map(str.strip, values[:_MAX_VALUES])):
            found = _MAIL.findall(value[:1000]) if field == "emails" and "<" in value else ()
            yield from (Labelled(each, label) for each in found or [value])
        return
    formatted = slot.pop("formatted", "") or slot.get("value", "")
    slot.pop("value", None)
    parts = {
        key: x.split(":::")[:_MAX_VALUES] for key, x in (slot or {"street": formatted}).items()
    }
    for texts in zip_longest(*parts.values(), fillvalue=""):
        if any(map(str.strip, texts)):
            yield PostalAddress(label, **dict(zip(parts, map(str.strip, texts), strict=True)))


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
