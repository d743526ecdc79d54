"""An index of the folders shared with each audience (a channel's or event's people). It grants no access."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.records import RowKind, json_of
from penncloud.store.table import Table

_MAX_MOVES: Final = 100

AUDIENCE_INDEX: Final = RowKind(
    "audience-folders", "The folders with the documents of channels and events."
)
FOLDERS: Final = AUDIENCE_INDEX.columns(
    "AUDIENCE",
    json_of(list[tuple[str, str]]),
    "the owner and id of each folder that was made for it, the newest last",
)
MOVED_ROW: Final = RowKind(
    "moved-documents", "Where the documents of channels and events are after their owner has left."
)
_MOVED: Final = MOVED_ROW.columns(
    "ID", json_of(tuple[str, str]), "the next owner and id of the file or folder that had this id"
)


async def add_folder(table: Table, audience: str, folder: tuple[str, str]) -> None:
    """Add a folder, an (owner, id) pair, to those that are shared with an audience."""
    await AUDIENCE_INDEX.open(table).update(FOLDERS[audience], lambda old: [*(old or ()), folder])


async def record_moves(table: Table, owner: str, new_ids: Mapping[str, str]) -> None:
    """Record that files have moved to an owner. `new_ids` has their new ids by their old ones."""
    for old_id, new_id in new_ids.items():
        await MOVED_ROW.open(table).put(_MOVED[old_id], (owner, new_id))


async def find_moved(table: Table, entry_id: str) -> tuple[str, str] | None:
    """Return the present owner and id of a file or folder that `record_moves` has recorded."""
    latest = None
    for _ in range(_MAX_MOVES):
        moved = await MOVED_ROW.open(table).get(_MOVED[entry_id])
        if moved is None:
            break
        latest, entry_id = moved, moved[1]
    return latest


@retry_on_conflict
async def replace_folder(
    table: Table, audience: str, old: tuple[str, str], new: tuple[str, str] | None
) -> None:
    """Replace a folder in the list of those shared with an audience, such as a channel.

    Folders are (owner, id) pairs. If `new` is None, the folder is removed.
    """
    row = AUDIENCE_INDEX.open(table)
    slot = await row.read(FOLDERS[audience])
    if slot.value and old in slot.value:
        folders = (new if each == old else each for each in slot.value)
        await row.mutate(slot.replace(list(filter(None, folders)) or None))
