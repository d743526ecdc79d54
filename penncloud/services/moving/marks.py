"""Import marks: the records of what has been copied for an owner.

A mark outlasts its item, so a deleted item does not come back.

The cells have only ids, digests, numbers and names of Google's products, so a purge has nothing to remove.
"""

from __future__ import annotations

import hashlib
from typing import Final

from penncloud.platform.stored import Stored
from penncloud.services.base.records import MARK, TEXT, Row, RowKind, digest, json_of
from penncloud.services.formats.ledger import Kind
from penncloud.store.table import SubOperation


class MovedFile(Stored, frozen=True):
    id: str
    blob: str  # The file has another one once it is changed here.
    sha256: str
    modified: float | None
    states: tuple[str, ...]  # digests of its latest sizes, times and versions in the old system
    versions: tuple[str, ...] = ()  # the blobs of its earlier contents that imports have brought
    seen: float | None = None  # when the old system had this content, see `OldFile.changed`


class MovedContainer(Stored, frozen=True, omit_defaults=True):
    """The record of which local folder, calendar or address book an old one was imported into.

    `beside` is the id of a shared calendar with its title. The events which that has are not added again.

    `is_merged`: the local one had contents before.
    """

    id: str
    is_merged: bool = False
    beside: str = ""


class MovedShare(Stored, frozen=True):
    """The import mark of a share, as it was granted. `recipient` and `right` are digests."""

    feature: str
    item: str
    recipient: str
    right: str


class Product(Stored, frozen=True, omit_defaults=True):
    """A summary of one Google product's folder (Mail, Drive, etc.) in a Takeout export: kind and counts.

    `namesakes` has the number of earlier files with the same path, by a digest of a file's place.

    `files` are imported and `unused` are not. `missing` are listed in the index page, but absent.
    """

    kind: Kind | None
    files: int
    size: int
    unused: int
    missing: int
    namesakes: dict[str, int] = {}


MOVED_ROWS: Final = RowKind(
    "moved/{owner}", "The files, events, contacts and shares that imports have copied."
)
FILES: Final = MOVED_ROWS.columns(
    "file/KEY", json_of(MovedFile), "a file. KEY is a digest of its old path", key=digest(32)
)
CONTAINERS: Final = MOVED_ROWS.columns(
    "container/KEY",
    json_of(MovedContainer),
    "a folder, calendar or address book. KEY is a digest of its old path or title",
    key=digest(32),
)
TAKEN: Final = MOVED_ROWS.columns(
    "taken/KEY", MARK, "a folder or calendar here stands for one of an old system", key=digest(32)
)
_SOURCES: Final = MOVED_ROWS.columns(
    "source/ID/KEY",
    MARK,
    "a folder or calendar here gets the contents of an old one, of which KEY is a digest",
    key=(TEXT, TEXT),
)
FOLDER_TIMES: Final = MOVED_ROWS.columns(
    "folder-time/SOURCE/ID",
    json_of(float),
    "the time that a new folder gets when its contents are here. SOURCE is a digest of the old account",
    key=(TEXT, TEXT),
)
SERVERS: Final = MOVED_ROWS.columns(
    "server/KEY",
    TEXT,
    "a digest of the first address of a DAV server. KEY is a digest of one of its addresses",
    key=digest(32),
)
OBJECTS: Final = MOVED_ROWS.columns(
    "object/KEY", TEXT, "a digest of an event, task or contact as it was copied", key=digest(32)
)
HREFS: Final = MOVED_ROWS.columns(
    "href/KEY",
    TEXT,
    "a digest of the name that an event, task or contact has on its DAV server",
    key=digest(32),
)
OTHER_UIDS: Final = MOVED_ROWS.columns(
    "other-uids/KEY",
    json_of(list[str]),
    "the UIDs, all digests, that events, tasks or contacts with one old UID have got here",
    key=digest(32),
)
SHARES: Final = MOVED_ROWS.columns(
    "share/SOURCE/KEY",
    json_of(MovedShare),
    "a share. SOURCE and KEY are digests of the old account and share",
    key=(TEXT, TEXT),
)
PRODUCTS: Final = MOVED_ROWS.columns(
    "takeout/KEY",
    json_of(dict[str, Product]),
    "the products in an export of Google. KEY is a digest of the versions of its parts",
    key=digest(32),
)
FINISHED_PARTS: Final = MOVED_ROWS.columns(
    "takeout-part/KEY",
    json_of(dict[Kind, tuple[int, int]]),
    "the items and bytes of a part that has been imported whole",
    key=digest(32),
)


def key_of(*parts: str) -> str:
    """Join arbitrary strings into one key, without collisions."""
    return ascii(parts)


def digest_of(*parts: str) -> str:
    return hashlib.sha256(key_of(*parts).encode()).hexdigest()[:32]


def put_container(key: str, container: MovedContainer) -> list[SubOperation]:
    return [CONTAINERS[key].put(container), _SOURCES[container.id, digest_of(key)].mark()]


async def has_other_contents(marks: Row, container: MovedContainer) -> bool:
    """Return whether an imported folder or collection also has contents from elsewhere.

    A share of the old system would then show more here than it did there.
    """
    return container.is_merged or len(await marks.take(_SOURCES.under(container.id), 2)) > 1
