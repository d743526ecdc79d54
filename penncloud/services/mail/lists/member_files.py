"""Reads and writes files with the members of a list. No I/O.

Google Groups and our own export are tables with headings. Mailman writes a line for each member, as
`Name <address>`, `address (Name)` or the address alone.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from typing import Final

from attrs import define, field

from penncloud.platform.i18n import tr
from penncloud.services.formats.addresses import (
    BadAddress,
    comparable,
    parse_plain_address,
)
from penncloud.services.formats.csv_tables import (
    NotATable,
    decode_table,
    read_rows,
    unguarded,
    write_rows,
)
from penncloud.services.formats.headed_tables import HeadedTable, find_table
from penncloud.services.formats.import_notes import ImportNotes
from penncloud.services.mail.lists.member_states import ACTIVE, KNOWN, NO_MEMBER, state_of
from penncloud.services.mail.lists.roster import MAX_ADDRESS_BYTES
from penncloud.services.mail.lists.rows import State, Subscriber
from penncloud.services.mail.message.headers import decode_text
from penncloud.services.mail.message.typed_addresses import read_typed

MAX_FILE_BYTES: Final = 4_000_000
_MAX_NAME_CHARS: Final = 100
# Headings and values are compared without case, spaces and punctuation.
_ADDRESS: Final = re.compile(
    r"(member|subscriber)?e?mail(add?resse?)?(required)?|address|adresse(e?mail)?"
    r"|(direcciónde)?correo(electrónico)?|courriel|emailvalue"
)
_NAME: Final = re.compile(r"(nick|display|full|real|member)?name|nom|nombre")
_FIRST_NAME: Final = re.compile(r"(first|given|vor)name|prénom")
_LAST_NAME: Final = re.compile(r"(last|family|sur|nach|familien)name|nomdefamille|apellidos?")
_STATUS: Final = re.compile(
    r"(group|email|member|delivery|subscriber|subscription|global|list|newsletter|marketing){0,2}status"
    r"|emailpreference|delivery|statut|estado|subscribedtoemails"
)
# Mailchimp and others have no status, but the time at which an address has left or begun to bounce.
_LEFT_AT: Final = re.compile("unsubtime|unsubscribedat")
_BOUNCED_AT: Final = re.compile("cleantime")
# A role can exclude somebody, but most roles say nothing about mail.
_ROLE: Final = re.compile("role")
# Mailman 3 does not quote names, whatever signs they have. "#" begins a comment, except in "#1".
_UNQUOTED_NAME: Final = re.compile(r'(?!"|#\D)(?P<name>[^@]{1,200}) <(?P<address>[^\s<>]+)>')
# An entry like "ann.example.org" in a list is probably an address without its "@".
_MISTYPED: Final = re.compile(r"(?:^|[,;]) *+([\w+-]++(?:\.[\w-]{2,}+)++) *+(?=[,;]|$)(?<![0-9])")
# "ann@example,org" would be read as the address "ann@example" and a word.
_COMMA_FOR_DOT: Final = re.compile(r"[^\s@,;]++@[\w-]++,[a-z.]++")
# Google's export in another language has about so many columns, whose values we could not obey.
_MANY_COLUMNS: Final = 6


@define
class MemberFile:
    """The subscribers that were read from a file. `problems` describe the skipped lines."""

    subscribers: dict[str, Subscriber] = field(factory=dict)
    problems: list[str] = field(factory=list)

    def refuse(self, line: int, reason: object) -> None:
        self.problems.append(tr("Line {line}: {reason}", line=line, reason=reason))

    def add(self, line: int, text: str, name: str = "", state: State = "active") -> None:
        typed = read_typed(text)
        entries = [each for each in typed.entries if "@" in each.address]
        if question := next((each for each in typed.questions if not each.word), None):
            self.refuse(line, question.text)
            return
        if not entries or _COMMA_FOR_DOT.fullmatch(text.strip()):
            reason = _not_an_address(text) if text.strip() else tr("no email address was found")
            self.refuse(line, reason)
            return
        for word in _MISTYPED.findall(text):
            self.refuse(line, _not_an_address(word))
        for each in entries:
            try:
                address = checked_address(each.address)
            except BadAddress as error:
                self.refuse(line, error)
                continue
            key = comparable(address)
            shown = decode_text((name or each.name).encode()).strip()
            # A repeated address can stop the posts, but cannot start them again.
            if key not in self.subscribers or state != "active":
                self.subscribers[key] = Subscriber(address, shown[:_MAX_NAME_CHARS], state)


def checked_address(text: str) -> str:
    """Return an address to which a list can send. Raises BadAddress."""
    try:
        return str(parse_plain_address(text, MAX_ADDRESS_BYTES))
    except BadAddress as error:
        raise _not_an_address(text) from error


def read_members(data: bytes, codec: str = "") -> MemberFile:
    """Parse a table or a plain list of subscribers' addresses. Raises NotATable."""
    if len(data) > MAX_FILE_BYTES:
        raise NotATable(tr("the file is larger than 4 MB; split it"))
    text = decode_table(data, codec)
    found = MemberFile()
    if table := find_table(text, _rate_as_headings):
        _read_table(table, found)
        return found
    for row in read_rows(text):
        if sum(bool(x.strip()) and "@" not in x for x in row.cells) >= _MANY_COLUMNS:
            raise NotATable(tr("the table needs English headings, such as “Email address”"))
    for number, line in enumerate(text.splitlines(), 1):
        if named := _UNQUOTED_NAME.fullmatch(line.strip()):
            found.add(number, named["address"], named["name"])
        elif line.strip(" \t,;") and not line.lstrip().startswith("#"):
            found.add(number, line)
    return found


def write_members(subscribers: Iterable[Subscriber], *, is_start: bool) -> bytes:
    rows = [(each.address, each.name, each.state) for each in subscribers]
    headings = [("Email address", "Name", "Status")] if is_start else []
    return write_rows([*headings, *rows], is_start=is_start)


def _read_table(table: HeadedTable, found: MemberFile) -> None:
    headings = table.headings
    # "Address" can also be the street.
    address = min(_columns(headings, _ADDRESS), key=lambda x: "mail" not in headings[x].lower())
    # Google's export has only nicknames, so a table with first or last names is somebody's own.
    is_own = _columns(headings, _FIRST_NAME) or _columns(headings, _LAST_NAME)
    if len(headings) >= _MANY_COLUMNS and not (is_own or _is_english(headings[address])):
        raise NotATable(tr("the table needs English headings, such as “Email address”"))
    names = _name_columns(headings)
    statuses = _columns(headings, _STATUS)
    roles = _columns(headings, _ROLE)
    times = {"left": _columns(headings, _LEFT_AT), "bounced": _columns(headings, _BOUNCED_AT)}
    for row in table.records(ImportNotes()):
        words = {_plain(row.cells[each]) for each in statuses + roles}
        for word, columns in times.items():
            if any(_is_time(row.cells[each]) for each in columns):
                words.add(word)
        state = state_of(words)
        given = (row.cells[each].strip() for each in statuses)
        unknown = next((each for each in given if each and not _is_known(each)), "")
        if row.is_too_long:
            found.refuse(row.line, row.misfit)
        elif words & NO_MEMBER:
            reason = tr("{address} is banned or has not joined", address=row.cells[address][:100])
            found.refuse(row.line, reason)
        elif unknown and state == "active":
            found.refuse(row.line, _unknown_status(row.cells[address], unknown))
        else:
            name = _full_name([unguarded(row.cells[each]) for each in names])
            found.add(row.line, unguarded(row.cells[address]), name, state)


def _is_english(address_heading: str) -> bool:
    heading = address_heading.lower()
    is_german_or_french = "adress" in heading and "address" not in heading
    return address_heading.isascii() and not is_german_or_french and _plain(heading) != "courriel"


def _name_columns(headings: Sequence[str]) -> list[int]:
    whole = _columns(headings, _NAME)[:1]
    first = _columns(headings, _FIRST_NAME)[:1]
    last = _columns(headings, _LAST_NAME)[:1]
    if not (first or last):
        return whole
    return (first or whole) + (last or whole)


def _full_name(parts: Sequence[str]) -> str:
    """Join the name columns of a row into a full name, without repeating a part.

    Beside a first or last name, the column "Name" has either the other part or the whole name.
    """
    longest = max(parts, key=len, default="")
    return longest if all(f" {x} " in f" {longest} " for x in parts) else " ".join(parts)


def _rate_as_headings(cells: list[str]) -> int:
    """Score a row as the header row: its width if it has an address heading and no address, or else 0."""
    return len(cells) if _columns(cells, _ADDRESS) and "@" not in "".join(cells) else 0


def _columns(headings: Sequence[str], pattern: re.Pattern[str]) -> list[int]:
    return [index for index, each in enumerate(headings) if pattern.fullmatch(_plain(each))]


def _plain(text: str) -> str:
    return "".join(filter(str.isalpha, text.lower()))


def _is_time(cell: str) -> bool:
    """Return whether a cell has a timestamp. Databases write a missing one as NULL or with zeros."""
    return re.search("[1-9]", cell) is not None


def _is_known(status: str) -> bool:
    return _plain(status) in KNOWN or ACTIVE.issuperset(map(_plain, status.split()))


def _unknown_status(address: str, status: str) -> str:
    return tr(
        "{address} has the unknown status “{status}”; write “active” if this person wants the posts",
        address=address[:100],
        status=status[:100],
    )


def _not_an_address(text: str) -> BadAddress:
    return BadAddress(tr("“{text}” is not an email address", text=text.strip()[:100]))
