"""The stored form of entries (files and folders), and the operations that change them.

An entry is the cell `e/FOLDER/KIND/KEY/NAME`, and its node `n/ID` tells where it is. The root has neither.
FOLDER is the id of a folder and never changes. So moving a folder changes few cells, whatever it contains.
KEY is the case-folded name, shortened to 255 bytes; one scan lists a folder with subfolders first and names
in alphabetical order.

Every change is one mutation with conditions. An entry may be added if no entry of either kind has its name.
The condition that `tree` is unchanged guarantees that the folder, and all folders above it, still exist where
they were when they were read. So nothing is added to a deleted folder, and concurrent moves cannot create a
cycle.
"""

from __future__ import annotations

import math
from collections.abc import Mapping
from typing import Final, Literal

from msgspec.structs import replace

from penncloud.platform.cache import memoized
from penncloud.platform.environment import Environment
from penncloud.platform.stored import Stored
from penncloud.services.base.records import (
    BYTES,
    HEX,
    TEXT,
    Codec,
    Column,
    Identity,
    Layout,
    Span,
    json_of,
)
from penncloud.services.files.tree.entries import Entry, FileVersion, Folder, Kind
from penncloud.services.files.tree.folder_sizes import add_to_sizes, put_counter, sort_key
from penncloud.services.files.tree.index import index_columns
from penncloud.services.files.tree.rows import FILE_ROWS, REMEMBERED_COLUMNS
from penncloud.store.table import DeleteCell, IfVersion, InvalidRequest, PutCell, SubOperation
from penncloud.store.wire.limits import MAX_COL_BYTES

# Parent of deleted files and folders.
TRASH: Final = "trash"
KINDS: Final[tuple[Kind, ...]] = ("folder", "file")
_LETTERS: Final[Mapping[Kind, bytes]] = {"folder": b"d/", "file": b"f/"}
# Moving a folder with subfolders can exceed the maximum depth for new folders, so reading allows more.
MAX_DEPTH: Final = 64
MAX_READ_DEPTH: Final = 512


class Node(Stored, frozen=True, omit_defaults=True):
    """The location of a file or folder, stored under its id."""

    parent: str
    name: str
    kind: Kind = "folder"


class AsideMark(Stored, frozen=True):
    """Records the temporary name to which a program has renamed a file while saving it, see `aside`."""

    entry_id: str
    folder: str
    name: str
    actor: Identity
    time: float  # Unix seconds


def _stored(entry: Entry) -> Entry:
    size = 0 if entry.is_folder else entry.size
    return replace(entry, folder="", version=0, tree_version=0, size=size)


def _decode_state(value: bytes) -> int | Literal["closed"]:
    # 0 if the cell has no time.
    return "closed" if value == b"closed" else int(value) if value.isdigit() else 0


ENTRIES: Final = FILE_ROWS.columns(
    "e/FOLDER/POSITION",
    json_of(Entry, stored=_stored),
    "a subfolder at `d/KEY/NAME`, or a file at `f/KEY/NAME`. KEY is the case-folded name",
    key=(TEXT, BYTES),
    complete=lambda entry, key, version: replace(entry, folder=key[0], version=version),
)
# The same cells, of which only `ID_BYTES` are read. The id is the first field.
ENTRY_IDS: Final = Layout().columns(
    "e/FOLDER/POSITION",
    Codec[str]("id", str.encode, lambda start: start.split(b'"', 4)[3].decode()),
    "the id of an entry",
    key=(TEXT, BYTES),
)
ID_BYTES: Final = 80
NODES: Final = FILE_ROWS.columns("n/ID", json_of(Node), "where a file or folder is")
TREE: Final = FILE_ROWS.column(
    "tree",
    Codec[int | Literal["closed"]](
        "Unix seconds or `closed`", lambda state: str(state).encode(), _decode_state
    ),
    "when a folder was last moved or a file set aside",
)
MOUNTS: Final = FILE_ROWS.columns(
    "mount/ID", TEXT, "the owner who shares this file or folder with this user"
)
LAST_MOUNT: Final = FILE_ROWS.column(
    "last-mount", TEXT, "the ID of the last `mount/ID` that was written or deleted"
)
# So many mounts are read in the time that it takes to validate cached ones.
FEW_MOUNTS: Final = 8
VERSIONS: Final = FILE_ROWS.columns(
    "version/ID/NUMBER",
    json_of(FileVersion),
    "an earlier content of a file",
    key=(TEXT, HEX),
    complete=lambda old, key, version: replace(old, number=key[1], cell_version=version),
)
ASIDE: Final = FILE_ROWS.columns(
    "aside/FOLDER/NAME",
    json_of(AsideMark),
    "where the file with this name is while a program saves it",
    key=(TEXT, TEXT),
)

# Tells the id of a file from those of older releases, which have another form in Nextcloud's apps.
FILE_ID_END: Final = "f11e1d"


def new_id(environment: Environment) -> str:
    """Return an id for a folder, an upload or a part of a document."""
    return environment.entropy(12).hex()


def new_file_id(environment: Environment) -> str:
    return new_id(environment)[: -len(FILE_ID_END)] + FILE_ID_END


def is_id(text: str) -> bool:
    """Return whether a string from a client can be the id of a file or folder."""
    return text.isascii() and text.isalnum() and len(text) <= 64


def if_name_unchanged(folder_id: str, name: str, existing: Entry | None) -> list[SubOperation]:
    """Return the conditions that `existing` still has this name in the folder, or if None, no entry has."""
    return [
        entry_column(folder_id, kind, name).if_version(
            existing.version if existing is not None and existing.kind == kind else 0
        )
        for kind in KINDS
    ]


def if_unchanged(entry: Entry) -> IfVersion:
    return entry_column(entry.folder, entry.kind, entry.name).if_version(entry.version)


def put_entry(entry: Entry, replaced: Entry | None = None) -> list[SubOperation]:
    """Return the operations that store a file or folder, with its lookup by id and its sort index cells.

    `replaced` is the entry that is stored in the same cell, unless the mutation deletes that one before.
    """
    column = entry_column(entry.folder, entry.kind, entry.name)
    old, new = index_columns(replaced) if replaced else [], index_columns(entry)
    return [
        column.put(entry),
        put_node(entry, entry.folder),
        *(each.delete() for each in old if each not in new),
        *(each.mark() for each in new if each not in old),
    ]


def put_new_folder(entry: Entry, parent: Folder, now: float) -> list[SubOperation]:
    """Return operations that add a new folder to `parent` if its name is free."""
    return [
        *if_name_unchanged(parent.id, entry.name, None),
        *put_entry(entry),
        put_counter(entry),
        *add_to_sizes((parent, entry.size), now=now),
    ]


def put_tree(now: float) -> PutCell:
    """Return the operation that increases `Tree.version`, so that concurrent changes of files conflict."""
    return TREE.put(math.ceil(now))


def put_node(entry: Entry, parent: str) -> PutCell:
    """Return the operation that records in which folder an entry is."""
    return NODES[entry.id].put(Node(parent, entry.name, entry.kind))


def delete_entry(entry: Entry) -> list[SubOperation]:
    """Return operations that remove an entry from its folder. Its node is replaced or deleted too."""
    column = entry_column(entry.folder, entry.kind, entry.name)
    return [column.delete(), *(each.delete() for each in index_columns(entry))]


def set_mount(entry_id: str, owner: str | None) -> list[SubOperation]:
    """Return the operations that store the owner of a mounted entry, or with None delete the mount."""
    column = MOUNTS[entry_id]
    return [column.delete() if owner is None else column.put(owner), LAST_MOUNT.put(entry_id)]


def delete_node(entry: Entry) -> DeleteCell:
    return NODES[entry.id].delete()


@memoized(REMEMBERED_COLUMNS)
def entry_column(folder_id: str, kind: Kind, name: str) -> Column[Entry]:
    # The store refuses it too, but a form's megabyte must not stay in memory.
    if len(folder_id) > MAX_COL_BYTES:
        raise InvalidRequest(f"a column must have 1 to {MAX_COL_BYTES} bytes")
    return ENTRIES[folder_id, _LETTERS[kind] + sort_key(name)]


def listing_position(entry: Entry) -> bytes:
    """Return an entry's sort key in `Tree.list`. In Base64, it is the cursor for the entries after it."""
    return _LETTERS[entry.kind] + sort_key(entry.name)


def entries_of_kind(folder_id: str, kind: Kind, key: bytes | None = None) -> Span[bytes, Entry]:
    """Return the column range of a folder's subfolders or files, optionally for one case-folded name."""
    start = _LETTERS[kind] + (b"" if key is None else key + b"/")
    return ENTRIES.under(folder_id).since(start).before(start[:-1] + b"0")  # "0" follows "/".
