"""The sort index of a file tree, with which pages and searches read only the entries that they show.

    order/FOLDER/d/KEY                  subfolders by name
    order/FOLDER/name/KEY               files by name
    order/FOLDER/size/NUMBER/KEY        files by size
    order/FOLDER/modified/NUMBER/KEY    files by time
    latest/GROUP/NUMBER/FOLDER/NAME     the files of all folders by time; GROUP is `media` or `other`

The cells are empty. They follow from the stored entry alone, and change in the same mutation, see
`cells.put_entry`. Like the entries, those of a deleted folder stay until it is deleted permanently.

The size and time of a folder, and of a file that somebody else shares, change without a write to the entry.
So these have a cell only by name.

A migration has to build the index again if `natural_key` or the types in `is_media` change.
"""

from __future__ import annotations

import struct
from typing import Final, Literal

from penncloud.platform.cache import memoized
from penncloud.services.base.records import BYTES, MARK, TEXT, Column, Columns
from penncloud.services.files.tree.entries import MAX_NAME_BYTES, Entry, Location
from penncloud.services.files.tree.rows import FILE_ROWS, REMEMBERED_COLUMNS
from penncloud.services.formats.media_types import media_type
from penncloud.services.formats.natural_order import natural_key

Order = Literal["name", "size", "modified"]
Index = Columns[bytes, Literal[True]]

ORDER: Final = FILE_ROWS.columns(
    "order/FOLDER/ORDER/KEY",
    MARK,
    "a subfolder (`d`), or a file by `name`, `size` or `modified`. KEY ends with the name",
    key=(TEXT, TEXT, BYTES),
)
LATEST: Final = FILE_ROWS.columns(
    "latest/GROUP/KEY",
    MARK,
    "a file by its time. GROUP is `media` or `other`; KEY has the time, the folder and the name",
    key=(TEXT, BYTES),
)
MEDIA: Final = LATEST.under("media")
OTHER: Final = LATEST.under("other")
# Cells that one entry can have.
MAX_INDEX_CELLS: Final = 4
# A column has at most 1024 bytes, and also contains the name.
_KEY_BYTES: Final = 600
MAX_KEY_BYTES: Final = _KEY_BYTES + 1 + MAX_NAME_BYTES
NUMBER_BYTES: Final = 17
# After each change, an open page has its folder sorted again.
_REMEMBERED_KEYS: Final = 2000
_SIGN_BIT: Final = 1 << 63
_ALL_BITS: Final = (1 << 64) - 1


def index_columns(entry: Entry) -> list[Column[Literal[True]]]:
    """Return the columns under which the sort index lists a file or folder: by name, size and time."""
    key = name_key(entry.name)
    folder = entry.folder
    columns = [ordered(folder, "d" if entry.is_folder else "name")[key]]
    if entry.is_own_file:
        time = number_key(entry.modified)
        group = MEDIA if is_media(entry.name) else OTHER
        columns += (
            ordered(folder, "size")[number_key(entry.size) + key],
            ordered(folder, "modified")[time + key],
            group[time + f"{folder}/{entry.name}".encode()],
        )
    return columns


@memoized(REMEMBERED_COLUMNS)
def ordered(folder_id: str, order: Order | Literal["d"]) -> Index:
    """Return the index columns that list a folder's files in a sort order, or with "d" its subfolders."""
    return ORDER.under(folder_id).under(order)


@memoized(_REMEMBERED_KEYS)
def name_key(name: str) -> bytes:
    """Return a file name's natural-order sort key in the index. It ends with a slash and the name."""
    key = natural_key(name)
    return key if len(key) <= _KEY_BYTES else key[:_KEY_BYTES] + b"/" + name.encode()


def latest_location(key: bytes) -> Location:
    """Return the folder and name of the file in a key of the by-time index (`MEDIA` or `OTHER`)."""
    _, folder_id, name = key.decode().split("/")
    return Location(folder_id, "file", name)


def number_key(number: float) -> bytes:
    """Encode a number as 16 hexadecimal digits that sort in numeric order, followed by a slash."""
    # Adding 0.0 makes -0.0 equal to 0.0.
    (bits,) = struct.unpack(">Q", struct.pack(">d", number + 0.0))
    return b"%016x/" % (bits ^ (_ALL_BITS if bits & _SIGN_BIT else _SIGN_BIT))


def is_media(name: str) -> bool:
    """Return whether a file is a picture or a video."""
    return media_type(name).startswith(("image/", "video/"))
