"""The columns that store collections in their owner's row. ID in the patterns is the `Collection.id`."""

from __future__ import annotations

import hashlib
from collections.abc import Callable
from functools import partial
from typing import Final

from attrs import evolve
from msgspec.structs import replace

from penncloud.platform.stored import Stored
from penncloud.services.base.records import (
    BYTES,
    COUNTER,
    MARK,
    TEXT,
    Codec,
    Layout,
    digest,
    hex_digits,
    json_of,
)
from penncloud.services.collections.collections import (
    Collection,
    Entry,
    Header,
    Label,
)


class TrashEntry(Stored, frozen=True, omit_defaults=True):
    name: str
    uid: str  # of a collection, its id
    size: int  # what it adds to `TRASH_SIZE`
    label: Label
    is_lost: bool = False  # The disk had no room for the object.


def with_data[T](codec: Codec[T]) -> Codec[tuple[T, bytes]]:
    """Return a codec for (value, bytes) pairs, stored as the encoded value, a newline, and the bytes."""

    def decode(decode_line: Callable[[bytes], T], value: bytes) -> tuple[T, bytes]:
        line, _, data = value.partition(b"\n")
        return decode_line(line), data

    label = f"{codec.label}, a line break, and bytes"
    return Codec(
        label,
        lambda pair: codec.encode(pair[0]) + b"\n" + pair[1],
        partial(decode, codec.decode),
        partial(decode, codec.decode_known or codec.decode),
    )


def _digest(uid: str) -> bytes:
    return hashlib.sha256(uid.encode("utf-8", "surrogatepass")).hexdigest()[:32].encode()


_COLLECTION: Final = json_of(
    Collection, stored=lambda each: replace(each, owner="", name="", version=0, is_trashed=False)
)
COLLECTION_CELLS: Final = Layout()
COLLECTIONS: Final = COLLECTION_CELLS.columns(
    "collection/NAME",
    _COLLECTION,
    "a collection, by its name in addresses",
    complete=lambda stored, name, version: replace(stored, name=name, version=version),
)
OBJECTS: Final = COLLECTION_CELLS.columns(
    "object/ID/NAME", with_data(json_of(Header)), "an object of the collection ID", key=(TEXT, TEXT)
)
NAMES: Final = COLLECTION_CELLS.columns(
    "uid/ID/UID",
    TEXT,
    "the name of the object with a UID",
    key=(TEXT, evolve(digest(32), encode=_digest)),
)
INDEX: Final = COLLECTION_CELLS.columns(
    "index/ID/POSITION",
    BYTES,
    "an entry of the feature's index. POSITION is its key, a zero byte, and the name of the object",
    # A client can send any text as the position in a list.
    key=(TEXT, evolve(TEXT, encode=lambda text: text.encode("utf-8", "replace"))),
)
LOG: Final = COLLECTION_CELLS.columns(
    "log/ID/NUMBER", json_of(Entry), "the last change of an object", key=(TEXT, hex_digits(12))
)
GONE: Final = COLLECTION_CELLS.columns(
    "gone/ID", MARK, "the cells of this deleted collection are still to be removed"
)
TRASH: Final = COLLECTION_CELLS.columns(
    "trash/ID/STAMP",
    json_of(TrashEntry),
    "a deleted object of the collection ID, or with `home` a deleted collection. STAMP begins with the time",
    key=(TEXT, evolve(TEXT, encode=lambda text: text.encode("utf-8", "replace"))),
)
TRASHED_OBJECTS: Final = COLLECTION_CELLS.columns(
    "trashed-object/ID/STAMP",
    with_data(json_of(Header)),
    "an object in the trash",
    key=(TEXT, TEXT),
)
TRASHED_COLLECTIONS: Final = COLLECTION_CELLS.columns(
    "trashed-collection/ID",
    _COLLECTION,
    "a collection in the trash, whose other cells stay in place",
    complete=lambda stored, name, version: replace(
        stored, name=name, version=version, is_trashed=True
    ),
)
TRASH_SIZE: Final = COLLECTION_CELLS.column("trash-size", COUNTER, "the bytes in the trash")
APP_PROPERTIES: Final = COLLECTION_CELLS.column(
    "app-properties",
    json_of(dict[str, dict[str, str]]),
    "the properties that apps have set on the home and similar places",
)
