"""Parses the list of people to migrate, with their logins and passwords. No I/O.

Errors name lines and never quote them, because any cell could be a password.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from itertools import islice
from typing import Final

import msgspec

from penncloud.platform.i18n import tr
from penncloud.services.formats.csv_tables import Row, decode_table, read_rows
from penncloud.services.formats.readings import Reading, readings_of
from penncloud.services.moving.plans.systems import BadMigration

MAX_PEOPLE: Final = 2000
MAX_LIST_BYTES: Final = 1_000_000
_MAX_TITLE_ROWS: Final = 5
_MAX_HANDMADE_COLUMNS: Final = 6
_MAX_COLUMNS: Final = 100
_MAX_HEADING_CHARS: Final = 60
# In the order of preference. Microsoft's lists have EmailAddress for here, and UserName for there.
_OWN_ACCOUNT: Final = ("account", "user", "konto", "benutzer", "compte", "cuenta")
_ACCOUNT: Final = (
    *_OWN_ACCOUNT,
    *("emailaddress", "emailadresse", "username", "email", "mail", "address", "benutzername"),
    *("primarysmtpaddress", "userprincipalname", "login"),
)
_IMAP_LOGIN: Final = tuple(
    f"imap{each}" for each in ("login", "user", "username", "account", "benutzer", "benutzername")
)
_LOGIN: Final = (
    *("oldlogin", "login", "oldaddress", "file", *_IMAP_LOGIN),
    *("username", "benutzername", "emailaddress", "emailadresse", "email"),
)
_PASSWORD: Final = (
    *("oldpassword", "password", "apppassword"),
    *("passwort", "kennwort", "motdepasse", "contraseña"),
)
_IMAP_PASSWORD: Final = tuple(f"imap{each}" for each in _PASSWORD)
_OLD_OR_NEW: Final = re.compile(
    r"(?i)(?<![^\W_])(old|source|target|destination|ancien|nouve[al]|antigu|nuev|(new|alt|neu)(e[rs]?)?\b)"
)
_ADDRESS: Final = re.compile(r"[^@]+@[\w.-]+\.\w+[>']?\s*")


class PersonEntry(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """A person to migrate. `user` names a local account or group, and is the default for the old `login`."""

    user: str
    login: str = ""
    password: str = ""

    def __repr__(self) -> str:
        return f"PersonEntry({self.user!r}, ...)"


def read_people(text: str) -> list[PersonEntry]:
    """Parse the people from a table with headings, or else from a single column. Raises BadMigration.

    `HeadedTable` would tidy the cells, but a password has to stay exactly as it is.
    """
    header, rows = _split(text)
    if header is not None:
        return _below(header, rows)
    return [each for row in rows for each in _without_headings(row, is_alone=len(rows) == 1)]


def people_readings(data: bytes) -> list[Reading]:
    """Return the readings of a file of people, without its passwords. Raises BadMigration, NotATable.

    It is [] if the encoding does not matter. That of a password is never guessed.
    """
    if not (readings := readings_of(data)):
        return []
    text = decode_table(data, "latin-1")  # It keeps the bytes.
    people = read_people(text)
    if not all(each.password.isascii() for each in people):
        raise BadMigration(tr("a password is not in Unicode; choose the encoding of the file"))
    words = [*unused_columns(text), *(f"{each.user} {each.login}" for each in people)]
    return readings_of(" ".join(words).encode("latin-1"), readings[0].codec)


def unused_columns(text: str) -> list[str]:
    """Return the first headings of the columns that have contents, and that `read_people` ignores."""
    header, rows = _split(text)
    if header is None:
        return []
    used = _used_columns(header)
    return [
        heading.strip()[:_MAX_HEADING_CHARS] or f"#{index + 1}"
        for index, heading in enumerate(header.cells[:_MAX_COLUMNS])
        if index not in used and any(_cell(header, row, index).strip() for row in rows)
    ]


def too_many_people() -> BadMigration:
    return BadMigration(
        tr("a migration can include up to {limit} people; create several", limit=MAX_PEOPLE)
    )


def _split(text: str) -> tuple[Row | None, Sequence[Row]]:
    """Return the row with the headings if there is one, and the rows below it."""
    rows = list(islice(read_rows(text[:MAX_LIST_BYTES]), MAX_PEOPLE + _MAX_TITLE_ROWS + 1))
    if len(text) > MAX_LIST_BYTES or len(rows) > MAX_PEOPLE + _MAX_TITLE_ROWS:
        raise too_many_people()
    for index, row in enumerate(rows[:_MAX_TITLE_ROWS]):
        if any("@" in cell for cell in row.cells):
            break
        if _column(row, _ACCOUNT) is not None and (index == 0 or len(row.cells) > 1):
            return row, rows[index + 1 :]
    return None, rows


def _column(header: Row, names: Sequence[str], but: int | None = None) -> int | None:
    # Google writes "Email Address [Required]".
    headings = [re.sub(r"\[.*|[\W_]", "", each.lower()) for each in header.cells]
    found = (headings.index(each) for each in names if each in headings)
    return next((each for each in found if each != but), None)


def _used_columns(header: Row) -> tuple[int | None, int | None, int | None]:
    """Return the column indexes of the account, the login and the password."""
    account = _column(header, _ACCOUNT)
    login_column = _column(header, _LOGIN, but=account)
    is_imap = login_column is not None and login_column == _column(header, _IMAP_LOGIN)
    passwords = _IMAP_PASSWORD + _PASSWORD if is_imap else _PASSWORD + _IMAP_PASSWORD
    return account, login_column, _column(header, passwords)


def _below(header: Row, rows: Sequence[Row]) -> list[PersonEntry]:
    columns = _used_columns(header)
    # A login under an unknown heading would be ignored, and another person's mailbox might be copied.
    is_handmade = columns[0] == _column(header, (*_OWN_ACCOUNT, "login"))
    for index, heading in enumerate(header.cells):
        # Exports have many columns, such as Google's "New Status".
        is_side = len(header.cells) <= _MAX_HANDMADE_COLUMNS and _OLD_OR_NEW.search(heading)
        if (
            (is_handmade or is_side)
            and columns[1] is None
            and heading.strip()
            and index not in columns
        ):
            raise BadMigration(
                tr(
                    "the heading of column {number} is unknown; use “account,login,password”",
                    number=index + 1,
                )
            )
    people = []
    for row in rows:
        if len(row.cells) > len(header.cells):
            raise BadMigration(
                tr(
                    "line {line} has more cells than headings; put quotes around a cell with “{separator}”",
                    line=row.line,
                    separator=row.separator,
                )
            )
        if [each.lstrip("\ufeff") for each in row.cells] in (header.cells, ["```"]):
            continue
        user, login, password = (_cell(header, row, each) for each in columns)
        if not user.strip():
            raise BadMigration(tr("line {line} names no account", line=row.line))
        if "\n" in user + login + password:
            raise BadMigration(tr("line {line} has a quote that is not closed", line=row.line))
        # Google's list of users has stars instead of passwords.
        people.append(
            PersonEntry(user.strip(), login.strip(), "" if password == "****" else password)
        )
    return people


def _cell(header: Row, row: Row, index: int | None) -> str:
    if index is None or index >= len(row.cells):
        return ""
    is_padded = header.cells[index] != header.cells[index].strip()
    return row.cells[index].strip() if is_padded else row.cells[index]


def _without_headings(row: Row, *, is_alone: bool) -> list[PersonEntry]:
    """Return the people in one row of a list without headings. Raises BadMigration.

    A second cell could be a login, a password or another person, so only a line of addresses may have one.
    """
    cells = [each.strip() for each in row.cells if each.strip()]
    is_one = len(cells) == 1 and (cells[0].endswith(">") or not re.search(r"[\s:,;]", cells[0]))
    if is_one or (is_alone and all(map(_ADDRESS.fullmatch, cells))):
        return [PersonEntry(each) for each in cells]
    raise BadMigration(
        tr(
            "line {line} is not clear; write one account in each line, or begin the list with the"
            " headings “account,login,password”",
            line=row.line,
        )
    )
