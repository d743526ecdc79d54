"""The value types, limits and errors of collections (calendars, address books) and their objects. No I/O.

An *object* is one event, task or vCard, stored as the bytes that a client has sent. A *sync token* names a
state of a collection, so that a client can ask what has changed since then.
"""

from __future__ import annotations

import hashlib
import uuid
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Final

from attrs import field, frozen

from penncloud.platform.environment import Environment
from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import Number, tr
from penncloud.platform.stored import Stored
from penncloud.store.wire.limits import MAX_MUTATIONS

# The name and the id of the collection that every owner has from the start.
DEFAULT: Final = "default"
MAX_COLLECTIONS: Final = 200
MAX_OBJECT_BYTES: Final = 1_000_000
MAX_NAME_BYTES: Final = 255
MAX_SETTINGS_BYTES: Final = 64_000
MAX_INDEX_KEYS: Final = 100
TOMBSTONE_DAYS: Final = 180
_MAX_BATCH_BYTES: Final = 2_000_000
_MAX_UID_CHARACTERS: Final = 1000


class NoSuchCollection(PennCloudError):
    """The calendar or address book does not exist, or the user may not see it."""


class BadCollection(PennCloudError):
    """The collection cannot be created, changed or deleted. The text gives the reason."""


class CollectionExists(BadCollection):
    """The owner already has a collection with this name."""


class BadObject(PennCloudError):
    """The object cannot be stored. The text gives the reason."""


class ObjectTooLarge(BadObject):
    """The object has more than `MAX_OBJECT_BYTES`."""


class UidTaken(BadObject):
    """Another object of the collection, `name`, already has this UID."""

    def __init__(self, name: str) -> None:
        super().__init__(tr("“{name}” has the same UID", name=name))
        self.name = name


class UnknownToken(PennCloudError):
    """The sync token is of another collection or too old, so the client has to start over."""


class Collection(Stored, frozen=True, omit_defaults=True):
    """A snapshot of a calendar or address book. A new one with a deleted one's name has another `id`."""

    id: str
    title: str = ""
    description: str = ""
    properties: dict[str, str] = {}  # the feature's settings, and what apps store with PROPPATCH
    sequence: int = 0  # the number of the last change
    floor: int = 0  # deletions up to this number are forgotten
    epoch: str = ""  # changes when earlier tokens become invalid
    count: int = 0
    size: int = 0
    # How complete the feature's index is. With 0, objects may lack some kinds of entries.
    index_level: int = 0
    # The index has all subtasks by their parents.
    has_parent_index: bool = False
    # Not stored:
    owner: str = ""
    name: str = ""
    version: int = 0  # of its cell
    is_trashed: bool = False  # Then its `name` is its id.

    @property
    def token(self) -> str:
        """The collection's current sync token."""
        return f"{self.epoch}-{self.sequence}"


class Entry(Stored, frozen=True, array_like=True):
    """An object's entry in a listing or change log. A deleted object has no ETag."""

    name: str
    etag: str
    size: int
    modified: float  # Unix seconds


class Header(Stored, frozen=True, array_like=True):
    uid: str
    etag: str
    modified: float
    sequence: int
    keys: tuple[str, ...]
    notes: dict[str, str]


@frozen
class StoredObject:
    name: str
    uid: str
    etag: str  # without quotes
    modified: float  # Unix seconds
    data: bytes
    notes: Mapping[str, str]
    header: Header | None = field(default=None, eq=False)  # for `Put.source`


@frozen
class Put:
    """A change that stores an object in a collection.

    index: values by keys of at most 200 bytes without control characters, see `Contents.index`.
    notes: a few short strings that the feature keeps beside the client's bytes.
    modified: the Unix time of its last change, if that is not now.
    labels: the parts of the object that it deletes. For each, the replaced version goes to the trash.
    source: the header of the object that it copies, moves or restores, whose unknown fields it gets.
    """

    name: str
    uid: str
    data: bytes
    index: Mapping[str, bytes] = field(factory=dict)
    notes: Mapping[str, str] = field(factory=dict)
    modified: float = 0
    labels: Sequence[Label] = ()
    source: Header | None = None


class Label(Stored, frozen=True, omit_defaults=True):
    """What a feature needs to list an object or collection in the trash. The texts are short."""

    kind: str
    title: str
    notes: dict[str, str] = {}


@frozen
class Delete:
    """A request to delete an event or contact: to the trash if it has a `label`, otherwise for good.

    Moving it to the trash takes three more operations.
    """

    name: str
    label: Label | None = None

    @property
    def labels(self) -> Sequence[Label]:
        return [self.label] if self.label else []


@frozen
class Changes:
    """The latest entry of each object that has changed. `token` continues after them."""

    entries: Sequence[Entry]
    token: str
    more: bool


def etag_of(data: bytes) -> str:
    return hashlib.sha256(data).hexdigest()[:32]


def new_uid(environment: Environment) -> str:
    return str(uuid.UUID(bytes=environment.entropy(16), version=4))


def batches(puts: Iterable[Put]) -> Iterator[list[Put]]:
    """Group objects that are new to their collection, so that each group fits into one `change`."""
    batch: list[Put] = []
    operations = size = 0
    for put in puts:
        needed, weight = 3 + len(put.index), len(put.data) + sum(map(len, put.index.values()))
        if batch and (operations + needed > MAX_MUTATIONS - 16 or size + weight > _MAX_BATCH_BYTES):
            yield batch
            batch, operations, size = [], 0, 0
        batch.append(put)
        operations, size = operations + needed, size + weight
    if batch:
        yield batch


def check_size(data: bytes, max_bytes: int = MAX_OBJECT_BYTES) -> None:
    """Raise ObjectTooLarge if an object's data exceeds `max_bytes`."""
    if len(data) > max_bytes:
        raise ObjectTooLarge(
            tr(
                "it has {size} bytes, and the limit is {limit}",
                size=Number(len(data), has_commas=True),
                limit=Number(max_bytes, has_commas=True),
            )
        )


def check_settings(encoded: bytes, max_bytes: int = MAX_SETTINGS_BYTES) -> None:
    """Raise BadCollection if a collection's encoded settings exceed `max_bytes`."""
    if len(encoded) > max_bytes:
        raise BadCollection(tr("the settings can have at most {limit} bytes", limit=max_bytes))


def check_put(put: Put) -> None:
    """Raise BadObject if an event or contact cannot be stored: bad size, name, UID or index keys."""
    check_size(put.data)
    if not is_name(put.name):
        raise BadObject(
            tr("a name must have 1 to {limit} bytes, and no slash", limit=MAX_NAME_BYTES)
        )
    if not 0 < len(put.uid) <= _MAX_UID_CHARACTERS:
        raise BadObject(tr("a UID must have 1 to {limit} characters", limit=_MAX_UID_CHARACTERS))
    if len(put.index) > MAX_INDEX_KEYS:
        raise BadObject(tr("it needs too many entries in the index"))


def is_name(name: str) -> bool:
    is_plain = name.isprintable() and "/" not in name and name not in (".", "..")
    return is_plain and 0 < len(name.encode()) <= MAX_NAME_BYTES
