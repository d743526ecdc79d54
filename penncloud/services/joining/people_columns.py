"""The meanings of the columns in a table of people. No I/O."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Final

from penncloud.platform.i18n import tr
from penncloud.services.formats.headed_tables import HeadedTable, TableRow
from penncloud.services.formats.import_notes import ImportNotes
from penncloud.services.joining.standing import plain_word, read_standing, tells_standing

# Headings in the form of `plain_heading`.
_HEADINGS: Final = {
    kind: re.compile(pattern)
    for kind, pattern in {
        "username": "user|username|(sis)?login(id|name)?|account(name)?|netid|pennkey|userprincipalname"
        "|benutzer(name)?|anmeldename|kennung|identifiant|nomdutilisateur|(nombrede)?usuario",
        "address": "(primary|work|home|personal|private|school|student|campus|recovery|alternate|contact"
        r"|member|(home|work)secondary)?e?mail\d?(address(es)?|adresse|value|id)?"
        "|courriel|adresse(e?mail|electronique)|correo(electronico)?",
        "name": "(full|display|student|employee|member)?name|student|person|anzeigename"
        "|vollstandigername|nom(complet)?|nombre(completo)?",
        "first": "(first|given)(names?)?|forenames?|vornamen?|prenom",
        "last": "last(name)?|familyname|surname|nachname|familienname|nomdefamille|apellidos?",
        "groups": "groups?|groupnames?|teams?|gruppen?|groupes?|grupos?",
        "aliases": r"(e?mail)?alias(es)?\d*|proxyaddresses",
    }.items()
}
# As in Google's "Email Address [Required]", Entra's "Name [displayName] Required" and Okta's "user.email".
_REMARK: Final = re.compile(r"\[[^\[\]]*\]( Required)?|\([^()]*\)|^(user|name|profile)\.(?!name$)")


def plain_heading(heading: str) -> str:
    return plain_word(_REMARK.sub("", heading[:100]))


def count_headings(cells: list[str]) -> int:
    return sum(_kind(cell) not in ("", "aliases") for cell in cells)


def _kind(heading: str) -> str:
    plain = plain_heading(heading)
    return next((kind for kind, pattern in _HEADINGS.items() if pattern.fullmatch(plain)), "")


def column_kinds(table: HeadedTable, rows: Sequence[TableRow], notes: ImportNotes) -> list[str]:
    """Return what each column holds: a key of `_HEADINGS`, "standing", or "" if it is not used."""
    kinds = [_kind(cell) for cell in table.headings]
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
            if kind in ("", "aliases")
            and 2 * sum("@" in row.cells[index] for row in rows) > len(rows)
        ]
        with_addresses = [each for each in with_addresses if not kinds[each]] or (
            [] if "username" in kinds else with_addresses
        )
        # Of several, one may have the addresses of parents or advisers.
        if len(with_addresses) == 1:
            kinds[with_addresses[0]] = "address"
            name = table.column_name(with_addresses[0])
            notes.add(
                table.header.line, tr("the column {name} was read as the mail address", name=name)
            )
    for index, kind in enumerate(kinds):
        if kind == "aliases" and not any("@" in row.cells[index] for row in rows):
            kinds[index] = ""
    # "State" and "Type" can also mean something else, so the values decide.
    for index, heading in enumerate(map(plain_heading, table.headings)):
        if not kinds[index] and tells_standing(heading):
            values = {row.cells[index] for row in rows}
            if any(read_standing(heading, each, ()) is not None for each in values):
                kinds[index] = "standing"
    return kinds
