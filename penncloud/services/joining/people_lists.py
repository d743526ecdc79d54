"""Reads lists of people: tables with headings, and addresses as people paste them."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from itertools import islice
from typing import Final

from attrs import frozen

from penncloud.platform.errors import PennCloudError
from penncloud.services.base.addresses import BadAddress, NamedAddress, parse_address
from penncloud.services.base.csv_tables import Row, read_rows, unguarded
from penncloud.services.base.folding import fold
from penncloud.services.identity.accounts import is_valid_name
from penncloud.services.identity.user_names import user_name
from penncloud.services.mail.typed_addresses import MAX_TYPED_BYTES, read_typed

MAX_PEOPLE: Final = 5000
MAX_LIST_BYTES: Final = 2 * 1024 * 1024
_MAX_TITLE_ROWS: Final = 30
_MAX_COLUMNS: Final = 200
_MAX_CELL_CHARS: Final = 2000

# Headings in lower case, without accents, spaces and punctuation.
_HEADINGS: Final = {
    kind: re.compile(pattern)
    for kind, pattern in {
        "username": "user|username|(sis)?login(id|name)?|account(name)?|netid|pennkey|userprincipalname"
        "|benutzer(name)?|anmeldename|kennung|identifiant|nomdutilisateur|(nombrede)?usuario",
        "address": "(primary|work|home|personal|private|school|student|campus|recovery|alternate|contact"
        r"|(home|work)secondary)?e?mail\d?(address(es)?|adresse|value|id)?"
        "|courriel|adresse(e?mail|electronique)|correo(electronico)?",
        "name": "(full|display|student|employee|member)?name|student|person|anzeigename"
        "|vollstandigername|nom(complet)?|nombre(completo)?",
        "first": "(first|given)(names?)?|forenames?|vornamen?|prenom",
        "last": "last(name)?|familyname|surname|nachname|familienname|nomdefamille|apellidos?",
        "groups": "groups?|groupnames?|teams?|gruppen?|groupes?|grupos?",
    }.items()
}
# As in Google's "Email Address [Required]".
_REMARK: Final = re.compile(r"\[[^\[\]]*\]|\([^()]*\)")
# How other programs keep Excel from dropping leading zeros.
_AS_TEXT: Final = re.compile(r'="(.*)"')
_NOTHING: Final = frozenset({"-", "--", "n/a", "#n/a", "null"})
_SUFFIX: Final = re.compile(r"(?i)[js]r\.?|i{2,3}|iv|ph\.? ?d\.?|m\.?d\.?|esq\.?")


class BadList(PennCloudError):
    """No person can be read from a list. The message tells why."""


class _BadRow(PennCloudError):
    """The message tells what is wrong with one row."""


@frozen
class Listed:
    """A person, or a row with a `problem`. `address` is outside the cloud, and `groups` are as typed."""

    line: int
    username: str = ""
    full_name: str = ""
    address: str = ""
    groups: tuple[str, ...] = ()
    problem: str = ""


@frozen
class PeopleList:
    people: list[Listed]
    unused_columns: list[str]


def read_people(text: str, domains: Sequence[str]) -> PeopleList:
    """Return the people in a text. An address in one of `domains` is a username. Raises BadList."""
    if len(text) > MAX_LIST_BYTES:
        raise BadList("the list is too long; divide it")
    rows = list(islice(read_rows(text), _MAX_TITLE_ROWS + MAX_PEOPLE + 1))
    header = _find_header(rows[:_MAX_TITLE_ROWS])
    if header is None:
        people, unused = list(islice(_pasted(text, domains), MAX_PEOPLE + 1)), []
    else:
        rows = [row for row in rows if row.line > header.line and row.cells != header.cells]
        kinds = _column_kinds(header, rows)
        people = [_in_row(row, kinds, domains) for row in rows]
        headings = (cell.strip()[:100] for cell in header.cells)
        unused = [each for each, kind in zip(headings, kinds, strict=False) if each and not kind]
    if len(people) > MAX_PEOPLE:
        raise BadList(f"a list can have up to {MAX_PEOPLE:,} people; divide it")
    if not people:
        raise BadList("there is nobody in this list")
    return PeopleList(people, unused)


def as_name(text: str) -> str:
    """Return the name of a user or group that is closest to a text. It need not be valid."""
    return re.sub(r"[^\w.-]+", "-", fold(text).replace("'", "")).strip("-._")


# -- tables ----------------------------------------------------------------------------------------


def _kind(heading: str) -> str:
    """Return a key of `_HEADINGS`, or ""."""
    plain = re.sub(r"[\W_]", "", fold(_REMARK.sub("", heading[:100])))
    found = (kind for kind, pattern in _HEADINGS.items() if pattern.fullmatch(plain))
    return next(found, "")


def _find_header(rows: Sequence[Row]) -> Row | None:
    """Return the row with the most known headings. The rows above it are titles."""
    header, most, has_addresses = None, 0, False
    for row in rows:
        cells = row.cells[:_MAX_COLUMNS]
        known = sum(bool(_kind(cell)) for cell in cells)
        has_address = any("@" in cell for cell in cells)
        # A single word within a list of addresses must not hide those above it.
        if known > max(most, has_addresses) and not has_address:
            header, most = row, known
        has_addresses |= has_address
    return header


def _column_kinds(header: Row, rows: Sequence[Row]) -> list[str]:
    """Return what each column holds. Raises BadList."""
    kinds = [_kind(cell) for cell in header.cells[:_MAX_COLUMNS]]
    for index, kind in enumerate(kinds):
        if kind in ("username", "name", "first", "last") and kind in kinds[:index]:
            kinds[index] = ""
    # "Vorname, Name" and "Nombre, Apellidos"
    if "name" in kinds and ("first" in kinds) != ("last" in kinds):
        kinds[kinds.index("name")] = "last" if "first" in kinds else "first"
    if "address" not in kinds:
        with_addresses = [
            index
            for index, kind in enumerate(kinds)
            if not kind
            and 2 * sum("@" in "".join(row.cells[index : index + 1]) for row in rows) > len(rows)
        ]
        # Of several, one may have the addresses of parents or advisers.
        if len(with_addresses) == 1:
            kinds[with_addresses[0]] = "address"
    if "address" not in kinds and "username" not in kinds:
        raise BadList(f"the headings in line {header.line} need a column “email” or “username”")
    return kinds


def _in_row(row: Row, kinds: Sequence[str], domains: Sequence[str]) -> Listed:
    cells: dict[str, list[str]] = {kind: [] for kind in _HEADINGS}
    for kind, cell in zip(kinds, row.cells, strict=False):
        if kind and (text := _plain(cell)):
            cells[kind].append(text)
    name = " ".join(cells["first"] + cells["last"])
    if cells["name"] and not (cells["first"] and cells["last"]):
        name = _given_name_first(cells["name"][0])
    groups = (each.strip() for cell in cells["groups"] for each in re.split(r"[,;|\n]|:::", cell))
    try:
        if len(kinds) < _MAX_COLUMNS and "".join(row.cells[len(kinds) :]).strip():
            raise _BadRow(
                "this row has more cells than the headings; put quotes around text with commas"
            )
        if any(len(text) > _MAX_CELL_CHARS for texts in cells.values() for text in texts):
            raise _BadRow("a cell of this row is too long")
        entries = [NamedAddress("", each) for each in cells["username"] if "@" not in each]
        for cell in cells["address"] + [each for each in cells["username"] if "@" in each]:
            entries += _addresses(cell)
        return _person(row.line, name, entries, domains, tuple(filter(None, groups)))
    except _BadRow as error:
        return Listed(row.line, full_name=name[:100], problem=str(error))


def _plain(cell: str) -> str:
    text = unguarded(cell).strip()
    if found := _AS_TEXT.fullmatch(text):
        text = found[1]
    return "" if text.lower() in _NOTHING else text


def _addresses(cell: str) -> Sequence[NamedAddress]:
    """Return the addresses in a cell. Google separates several with three colons. Raises _BadRow."""
    typed = read_typed(cell.replace(":::", ";"))
    is_unclear = any(not each.word for each in typed.questions)
    if is_unclear or not typed.entries or any("@" not in each.address for each in typed.entries):
        raise _BadRow(f"“{cell[:100]}” is not a mail address")
    return typed.entries


def _person(
    line: int,
    name: str,
    entries: Sequence[NamedAddress],
    domains: Sequence[str],
    groups: tuple[str, ...] = (),
) -> Listed:
    """Return the person who has the first username and the first outside address. Raises _BadRow."""
    username = address = ""
    for each in entries:
        name = name or _given_name_first(each.name)
        found = user_name(each.address, domains)
        if "@" not in found:
            username = username or found
        elif not address:
            try:
                parsed = parse_address(each.address)
                if "." not in parsed.domain:
                    raise BadAddress("its domain is incomplete")
            except BadAddress as error:
                raise _BadRow(f"“{each.address[:100]}” is not a mail address: {error}") from error
            address = str(parsed)
    if not username and not address:
        raise _BadRow("this row has no mail address and no username")
    # Address books have the address in the place of a missing name.
    return Listed(line, username, "" if "@" in name else name, address, groups)


def _given_name_first(name: str) -> str:
    """Return "Ada Lovelace" for "Lovelace, Ada"."""
    last, _, first = map(str.strip, name.partition(","))
    return name if not first or "," in first or _SUFFIX.fullmatch(first) else f"{first} {last}"


# -- lists without headings ------------------------------------------------------------------------


def _pasted(text: str, domains: Sequence[str]) -> Iterator[Listed]:
    has_addresses = "@" in text
    for number, line in enumerate(re.split(r"\r{0,2}\n|\r", text.lstrip("\ufeff")), 1):
        is_long = len(line.encode(errors="replace")) > MAX_TYPED_BYTES
        for part in line.split(";") if is_long else [line]:
            if not part.strip(' \t,;"') or part.lower().startswith("sep="):
                continue
            try:
                entries = _entries(part) if has_addresses else _usernames(part)
            except _BadRow as error:
                entries = []
                yield Listed(number, problem=str(error))
            for each in entries:
                try:
                    yield _person(number, "", [each], domains)
                except _BadRow as error:
                    yield Listed(number, problem=str(error))


def _usernames(line: str) -> Sequence[NamedAddress]:
    """Raises _BadRow."""
    names = [each.strip() for each in re.split(r"[,;]", line) if each.strip()]
    if not all(map(is_valid_name, names)):
        raise _BadRow(f"“{line.strip()[:100]}” is not a mail address or a username in lower case")
    return [NamedAddress("", each) for each in names]


def _entries(line: str) -> Sequence[NamedAddress]:
    """Return the addresses in a line, with the names before them. Raises _BadRow."""
    if len(line.encode(errors="replace")) > MAX_TYPED_BYTES:
        raise _BadRow("this line is too long; put each person in a line of their own")
    cells = [cell.strip() for row in read_rows(line) for cell in row.cells if cell.strip()]
    names = [cell for cell in cells if "@" not in cell]
    if len(names) == len(cells):
        if not cells:
            return []
        raise _BadRow(f"“{line.strip()[:100]}” has no mail address")
    is_row = len(cells) == len(names) + 1 and not re.search(r"[<(\[]", line)
    if is_row and 0 < len(names) <= 2 and not any(re.search(r"^[a-z]\S*$|\d", n) for n in names):
        [cell] = set(cells) - set(names)
        return [NamedAddress(" ".join(names), each.address) for each in _addresses(cell)]
    typed = read_typed(line)
    is_unclear = any(not each.word for each in typed.questions) or (is_row and names)
    if is_unclear or not typed.entries or any("@" not in each.address for each in typed.entries):
        raise _BadRow(
            f"“{line.strip()[:100]}” is not clear; write Name <address>, or begin the list with"
            " headings such as “username, name, email, groups”"
        )
    return typed.entries
