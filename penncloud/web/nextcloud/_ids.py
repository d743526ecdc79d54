"""Numeric ids of files and folders for Nextcloud clients, which need numbers of at most 63 bits.

A file's *number* is the first 60 bits of its id, so the file can be found by its number.
"""

from __future__ import annotations

import hashlib
from typing import Final

from penncloud.services.files.home.searches import find_id_prefix
from penncloud.services.files.service import Files
from penncloud.services.files.tree.cells import FILE_ID_END
from penncloud.services.files.tree.entries import ROOT, Entry, Folder, NoSuchEntry, stored_id
from penncloud.web.core.forms import parse_number

_DIGITS: Final = 15  # hexadecimal


def file_number(entry: Entry, user: str) -> int:
    """Return the numeric id under which `user` sees a file or folder."""
    if entry.id == ROOT:
        # Phones keep the files of several accounts in one table, so each root needs a number of its own.
        return int(hashlib.sha256(user.encode()).hexdigest()[:_DIGITS], 16)
    return int(stored_id(entry.id)[:_DIGITS], 16)


def id_prefix(number: int) -> str:
    """Convert a numeric id back to the prefix of the file's or folder's own id."""
    return f"{number:0{_DIGITS}x}"


def client_id(entry: Entry, user: str) -> str:
    """Return the file id string that clients store. They parse the number at its beginning.

    The iOS app takes the number of an upload from before "oc". Folders and older files keep their ids
    without it: after a change of ids, the iOS and macOS apps would download their files again.
    """
    separator = "oc" if entry.id.endswith(FILE_ID_END) else ""
    return f"{file_number(entry, user):08}{separator}penncloud"


async def find_number(files: Files, user: str, text: str) -> tuple[Folder, Entry]:
    """Return the file or folder with a numeric id, and its parent folder. Raises NoSuchEntry."""
    number = parse_number(text)
    if number is None:
        raise NoSuchEntry("there is no such file or folder")
    return await find_id_prefix(files.home(user), id_prefix(number))
