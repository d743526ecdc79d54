"""Helpers for the jobs that process new files: they follow an owner's logs, and scan a row in steps.

Their stored progress has the names of the last columns that they have read, or "" for none.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable
from typing import Any, NamedTuple, TypeVar

from penncloud.services.base.records import ChangeLog, ReadOnlyRow, Span
from penncloud.services.base.rights import Read
from penncloud.services.files.tree.changes import (
    CHANGE_LOG,
    CHANGES,
    KEPT_RECORDS,
    RECENT,
    UPLOAD_LOG,
    Change,
    UploadedFile,
)
from penncloud.services.files.tree.tree import Tree

V = TypeVar("V")


class Positions(NamedTuple):
    """How far a background job has read an owner's logs of uploads and of other file changes."""

    uploads: int
    changes: int

    @staticmethod
    def from_stored(uploads: str, changes: str) -> Positions:
        return Positions(_key(RECENT, uploads) or 0, _key(CHANGES, changes) or 0)

    @property
    def stored(self) -> tuple[str, str]:
        return (
            RECENT[self.uploads].name.decode() if self.uploads else "",
            CHANGES[self.changes].name.decode() if self.changes else "",
        )


async def last_positions(tree: Tree[Read]) -> Positions:
    return Positions(await UPLOAD_LOG.position(tree.row), await CHANGE_LOG.position(tree.row))


async def has_records_after(tree: Tree[Read], positions: Positions) -> bool:
    spans = RECENT.after(positions.uploads), CHANGES.after(positions.changes)
    loaded = await tree.row.load((), [each.first(1) for each in spans], max_value=0)
    return bool(loaded.page(spans[0]) or loaded.page(spans[1]))


async def changed_files(
    tree: Tree[Read], since: Positions, limit: int
) -> tuple[list[str], Positions]:
    """Return the ids of up to `limit` files in the next log records, and the log positions after them."""
    ids: dict[str, None] = {}

    async def read(log: ChangeLog[V], position: int, ids_in: Callable[[V], list[str]]) -> int:
        for each in await log.read(tree.row, position, limit):
            files = ids_in(each.value)
            if len(ids) + len(files) > limit:
                break
            ids.update(dict.fromkeys(files))
            position = each.key
        return position

    reached = Positions(
        await read(UPLOAD_LOG, since.uploads, _uploaded_ids),
        await read(CHANGE_LOG, since.changes, _changed_ids),
    )
    return list(ids), reached


async def changed_names(tree: Tree[Read], version: int) -> dict[str, set[str]] | None:
    """Return the names of the files that changed after a version, by folder, from the change logs.

    Return None if some log records may be gone.
    """
    uploads, changes = RECENT.after(version), CHANGES.after(version)
    loaded = await tree.row.load((), [uploads.first(KEPT_RECORDS), changes.first(KEPT_RECORDS)])
    uploaded, changed = loaded.page(uploads), loaded.page(changes)
    if uploaded.more or changed.more or KEPT_RECORDS in (len(uploaded), len(changed)):
        return None
    names: dict[str, set[str]] = defaultdict(set)
    for upload in (each for newest in uploaded.values() for each in newest.with_earlier):
        names[upload.folder].add(upload.record.name)
    for change in (each for some in changed.values() for each in some if each.kind == "file"):
        names[change.folder].add(change.name)
        if change.old_name:
            names[change.old_folder].add(change.old_name)
    return names


async def continue_scan[K](
    row: ReadOnlyRow, span: Span[K, Any], last: str, limit: int
) -> tuple[list[K], str | None]:
    """Resume a scan of columns after `last`. Return the next keys and the new `last` (None at the end)."""
    found = await row.take(span.after(_key(span, last)), limit)
    return found.keys(), found[-1].column.name.decode() if len(found) == limit else None


def _uploaded_ids(newest: UploadedFile) -> list[str]:
    return [each.record.id for each in newest.with_earlier]


def _changed_ids(changes: list[Change]) -> list[str]:
    return [each.entry_id for each in changes if each.kind == "file"]


def _key[K](span: Span[K, Any], stored: str) -> K | None:
    return span.key_of(stored.encode()) if stored else None
