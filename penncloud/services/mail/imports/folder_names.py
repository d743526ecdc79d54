"""Names of folders in other mail systems, and the folders of PennCloud that correspond to them.

The special use that an IMAP server reports (RFC 6154) decides. Otherwise, well-known names do, in upper or
lower case and also below `[Gmail]` and `INBOX`. Folders within such a folder stay there: "Sent Items/2025"
becomes "Sent/2025". All other folders keep their name. Mail in Junk and Trash expires, so a name leads there
only if the source does not mark such a folder itself.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from typing import Final

from imapclient import imap_utf7

from penncloud.services.formats.mail_charsets import decode_bytes
from penncloud.services.mail.mailbox.folders import (
    DEFAULT_FOLDERS,
    MAX_NAME_CHARS,
    SEPARATOR,
    Role,
    normal_name,
)

EXPIRING_ROLES: Final[tuple[Role, ...]] = ("junk", "trash")

# Special uses. `\All` is a view of all messages (Gmail's "All Mail").
ALL: Final = "\\All"
_SPECIAL_USES: Final[Mapping[str, Role]] = {
    "\\Drafts": "drafts",
    "\\Sent": "sent",
    "\\Archive": "archive",
    ALL: "archive",
    "\\Junk": "junk",
    "\\Trash": "trash",
}

# Names of Outlook, Exchange, Gmail, Apple Mail, Thunderbird, Yahoo, GMX and others.
_WELL_KNOWN: Final[Mapping[Role, str]] = {
    "inbox": "Inbox, Posteingang, Boîte de réception, Bandeja de entrada, Posta in arrivo, Postvak IN,"
    " Caixa de entrada",
    "drafts": "Drafts, Draft, Entwürfe, Brouillons, Borradores, Bozze, Concepten, Rascunhos",
    "sent": "Sent, Sent Items, Sent Mail, Sent Messages, Gesendet, Gesendete Elemente, Gesendete Objekte,"
    " Gesendete Nachrichten, Envoyés, Éléments envoyés, Messages envoyés, Enviados, Elementos enviados,"
    " Posta inviata, Inviata, Verzonden, Verzonden items, Itens enviados",
    "archive": "Archive, Archives, All Mail, Archiv, Alle Nachrichten, Archivo, Archivio, Archief, Arquivo",
    "junk": "Junk, Junk Email, Junk E-mail, Junk Mail, Spam, Bulk, Bulk Mail, Spamverdacht, Junk-E-Mail,"
    " Courrier indésirable, Indésirables, Correo no deseado, Posta indesiderata, Ongewenste e-mail,"
    " Lixo eletrônico",
    "trash": "Trash, Bin, Deleted, Deleted Items, Deleted Messages, Papierkorb, Gelöscht, Gelöschte Elemente,"
    " Gelöschte Objekte, Corbeille, Éléments supprimés, Papelera, Elementos eliminados, Cestino,"
    " Posta eliminata, Prullenbak, Verwijderde items, Lixeira, Itens excluídos",
}
_ROLES: Final[Mapping[str, Role]] = {
    name.casefold(): role for role, names in _WELL_KNOWN.items() for name in names.split(", ")
}

# Parents that other systems have for their own folders.
_GMAIL: Final = ("[gmail]", "[google mail]")
_CONTROL: Final = re.compile(r"[\x00-\x1f\x7f]")
_OTHER_CONTROL: Final = re.compile(r"[\x80-\x9f\u2028\u2029]")


def target_name(path: Sequence[str], special_uses: Collection[str] = ()) -> str:
    """Return the local name for an imported folder. `path` has the names of the folder and its parents."""
    if marked := marked_role(special_uses):
        return DEFAULT_FOLDERS[marked]
    parts = [_valid_part(part) for part in path]
    if len(parts) > 1 and (
        parts[0].casefold() in _GMAIL
        or (parts[0].upper() == "INBOX" and parts[1].casefold() in _ROLES)
    ):
        del parts[0]
    role = _ROLES.get(parts[0].casefold())
    if role is not None:
        parts[0] = DEFAULT_FOLDERS[role]
    return valid_name(parts)


def is_discarded(name: str) -> bool:
    """Return whether a local folder name is Junk, Trash, or a subfolder of Trash."""
    return (
        name == DEFAULT_FOLDERS["junk"] or name.partition(SEPARATOR)[0] == DEFAULT_FOLDERS["trash"]
    )


def is_named_like_trash(name: str) -> bool:
    """Return whether a folder is within Trash, or has a name that apps give a trash of their own."""
    first = name.removeprefix(DEFAULT_FOLDERS["inbox"] + SEPARATOR).partition(SEPARATOR)[0]
    return _ROLES.get(first.casefold()) == "trash"


def marked_role(special_uses: Collection[str]) -> Role | None:
    return next((_SPECIAL_USES[each] for each in special_uses if each in _SPECIAL_USES), None)


def unmarked_name(path: Sequence[str], marked: Collection[str], note: str = "imported") -> str:
    """Name the local folder for an ordinary source folder, so that it is not mistaken for Junk or Trash.

    `marked` has the roles that the source has assigned to other folders.
    If the name is that of Junk or Trash, it gets the `note` in parentheses.
    """
    target = target_name(path)
    closed = [DEFAULT_FOLDERS[role] for role in EXPIRING_ROLES if role in marked]
    if target.partition(SEPARATOR)[0] not in closed:
        return target
    first, *others = valid_name(path).split(SEPARATOR)
    return valid_name([f"{first} ({note})" if typed_name(first) in closed else first, *others])


def typed_name(name: str) -> str:
    """Return the folder name for user input. Only default folders are recognized, ignoring case."""
    first, *others = name.split(SEPARATOR)
    defaults = {each.casefold(): each for each in DEFAULT_FOLDERS.values()}
    return valid_name([defaults.get(first.casefold(), first), *others])


def valid_name(path: Sequence[str]) -> str:
    """Join a path to a name of limited length, without empty levels and ASCII's control characters."""
    return SEPARATOR.join(map(_valid_part, path))[:MAX_NAME_CHARS].rstrip(SEPARATOR)


def creatable_name(target: str) -> str:
    """Return a valid name under which to create a target folder. Import marks keep the original name."""
    return normal_name(_OTHER_CONTROL.sub("_", target))[:MAX_NAME_CHARS].rstrip(SEPARATOR)


def _valid_part(part: str) -> str:
    return _CONTROL.sub("", part).replace(SEPARATOR, "_") or "_"


def name_within(parent: str, name: str) -> str:
    """Return a folder's name when importing below `parent`: the inbox becomes `parent` itself."""
    if parent == DEFAULT_FOLDERS["inbox"]:
        return name
    if name == DEFAULT_FOLDERS["inbox"]:
        return parent
    return valid_name(f"{parent}{SEPARATOR}{name}".split(SEPARATOR))


def decode_name(name: bytes) -> str:
    """Decode modified UTF-7 (RFC 3501, 5.1.3), or else UTF-8 or windows-1252."""
    with suppress(ValueError):
        decoded = str(imap_utf7.decode(name))
        if imap_utf7.encode(decoded) == name:
            return decoded
    return decode_bytes(name, "")
