"""The stored list of damaged items, and of those that were repaired or removed lately.

The store knows which cells are damaged. This row saves the search for their items, remembers what has
been tried, and has the contents that are `missing`.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterable
from typing import Final, Literal

import msgspec
from msgspec.structs import replace

from penncloud.platform.i18n import tr
from penncloud.platform.stored import Stored
from penncloud.services.base.damaged_items import CellVersion, DamagedItem
from penncloud.services.base.jobs.queue import JobKind
from penncloud.services.base.records import AccountKey, RowKind, json_of, worded_json_of
from penncloud.store.table import Table

FOLLOW_DAMAGE: Final = JobKind(
    "damage", "Names damaged data, repairs it from the backups, and tells its owners.", runs=1
)
# The overview and `doctor` name so many items.
MAX_SHOWN: Final = 20
CLEARED_KEPT_S: Final = 7 * 86_400.0
_MAX_CLEARED: Final = 50


class KnownItem(Stored, frozen=True):
    """A `DamagedItem`, with the Unix time at which it was first seen."""

    owner: AccountKey
    name: str
    label: str
    url: str
    sources: tuple[CellVersion, ...]
    found_at: float

    @classmethod
    def of(cls, item: DamagedItem, found_at: float) -> KnownItem:
        return cls(
            owner=item.owner,
            name=item.name,
            label=item.label,
            url=item.url,
            sources=tuple(item.sources),
            found_at=found_at,
        )


class MissingCell(Stored, frozen=True):
    row: bytes
    column: bytes


class DamagedCopy(Stored, frozen=True):
    """A cell that a repair could not read in the backup with the name `backup` in `target`."""

    row: bytes
    column: bytes
    target: str
    backup: str


class State(Stored, frozen=True):
    """The progress of the job, with its attempts to repair the damage.

    cells: the digest of the damaged cells to which the items belong; empty if there are none.
    tried: the digest of the cells and the backups for which `attempts` counts the attempts to repair.
    retry_at: the Unix time of the next attempt, if there will be one.
    problem: why the last attempt could not read the backups.
    """

    cells: str = ""
    tried: str = ""
    attempts: int = 0
    retry_at: float | None = None
    problem: str = ""


class Cleared(Stored, frozen=True):
    """An item that is not damaged any more. `time` is in Unix seconds."""

    label: str
    how: Literal["repaired", "removed"]
    time: float
    backup: str = ""

    @property
    def description(self) -> str:
        if self.how == "removed":
            return tr("{item} (removed)", item=self.label)
        return tr("{item} (repaired from {backup})", item=self.label, backup=self.backup)


class ClearedItems(Stored, frozen=True):
    items: tuple[Cleared, ...] = ()


DAMAGE_ROW: Final = RowKind("damage", "The items with values that no replica can read.")
ITEMS: Final = DAMAGE_ROW.columns(
    "item/KEY", worded_json_of(KnownItem), "an item, by a digest of its owner and its first cell"
)
MISSING: Final = DAMAGE_ROW.columns(
    "missing/KEY", json_of(MissingCell), "an absent cell with content, by a digest of its name"
)
COPIES: Final = DAMAGE_ROW.column(
    "copies",
    json_of(tuple[DamagedCopy, ...]),
    "some cells that a repair could not read in a backup",
)
STATE: Final = DAMAGE_ROW.column("state", worded_json_of(State), "the attempts to repair them")
CLEARED: Final = DAMAGE_ROW.column(
    "cleared",
    worded_json_of(ClearedItems),
    "the items that were repaired or removed in the last week",
)


def digest_of(value: object) -> str:
    return hashlib.sha256(msgspec.msgpack.encode(value)).hexdigest()[:32]


def key_of(item: DamagedItem) -> str:
    """Return a key that an item keeps when it is renamed, replaced or moved to the trash."""
    return digest_of((item.owner, min(item.cells)))


async def record_cleared(table: Table, now: float, new: Iterable[Cleared] = ()) -> float | None:
    """Add items to the list, and drop the old ones. Return the Unix time at which the next one expires."""
    added = tuple(new)

    def change(old: ClearedItems | None) -> ClearedItems | None:
        earlier = old.items if old else ()
        kept = tuple(each for each in (*earlier, *added) if now < each.time + CLEARED_KEPT_S)
        if kept == earlier:
            return old
        return replace(old or ClearedItems(), items=kept[-_MAX_CLEARED:]) if kept else None

    stored = await DAMAGE_ROW.open(table).update(CLEARED, change)
    return stored.items[0].time + CLEARED_KEPT_S if stored else None
