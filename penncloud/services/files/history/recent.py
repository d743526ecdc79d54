"""Lists an owner's latest uploads, and trims the logs of uploads and changes.

The editor saves a file every few seconds. A record is *superseded* if its author has saved the same file
again soon afterwards. Lists skip such records, and the cleanup deletes them before any others. Followers
lose nothing by that, because the later record has the same id, folder and name.
"""

from __future__ import annotations

import math
from collections.abc import Collection, Iterable, Sequence
from typing import Any, Final

from attrs import frozen

from penncloud.platform.scheduling.long_work import chunks
from penncloud.services.base.records import Columns, ReadOnlyRow, Record, Row, Span
from penncloud.services.base.rights import Edit, Read
from penncloud.services.files.tree.changes import CHANGES, KEPT_RECORDS, RECENT, UploadedFile
from penncloud.services.files.tree.entries import Entry, Folder
from penncloud.services.files.tree.following import Positions
from penncloud.services.files.tree.lookups import Locator
from penncloud.services.files.tree.temporary_names import is_finder_name
from penncloud.services.files.tree.tree import Tree

# A longer pause between two saves begins a new stretch of work.
_PAUSE_S: Final = 600.0
# Limits for the pages of `KEPT_RECORDS` that a list and a cleanup read.
_LISTED_PAGES: Final = 10
_CLEANED_PAGES: Final = 100

_Records = list[Record[int, UploadedFile]]


@frozen
class RecentUpload:
    """A file that was uploaded or replaced at the Unix time `stored`, and the folder where it is now."""

    stored: float
    folder: Folder
    entry: Entry


async def recent_uploads(
    tree: Tree[Read], limit: int, shared: Collection[str] = ()
) -> list[RecentUpload]:
    """Return the files that were uploaded or replaced last and still exist, newest first.

    shared: if given, only files with these ids, and files in the folders with these ids.
    """
    locator = Locator(tree)

    def is_included(folder: Folder, entry_id: str) -> bool:
        return not shared or entry_id in shared or any(each in shared for each in folder.ids)

    async def find(records: Iterable[Record[int, UploadedFile]]) -> list[RecentUpload]:
        uploads: dict[str, UploadedFile] = {}
        for newest in records:
            for upload in newest.value.with_earlier:
                uploads.setdefault(upload.record.id, upload)
        # Finder saves one of its files with each of the user's.
        uploads = {k: each for k, each in uploads.items() if not is_finder_name(each.record.name)}
        ids = list(uploads)
        if shared:
            # Most uploads can be in other folders, so do not search for each of these files.
            known = await locator.folders(upload.folder for upload in uploads.values())
            ids = [
                each
                for each, upload in uploads.items()
                if upload.folder in known and is_included(known[upload.folder], each)
            ]
        found: list[RecentUpload] = []
        while ids and (count := limit - len(found)):
            found += [
                RecentUpload(uploads[entry.id].stored, folder, entry)
                for folder, entry in await locator.entries(ids[:count])
                if is_included(folder, entry.id) and not is_finder_name(entry.name)
            ]
            del ids[:count]
        return found

    page = await tree.row.page(RECENT, 3 * limit, reverse=True)
    found = await find(page)
    if page.more and len(found) < limit:
        return await find(await latest_saves(tree))
    return found


async def last_upload_time(tree: Tree[Read]) -> float | None:
    """Return the Unix time of the last upload in a tree, or None if there has been none."""
    last = await tree.row.last(RECENT)
    return None if last is None else last.value.stored


async def latest_saves(tree: Tree[Read]) -> _Records:
    """Return up to `KEPT_RECORDS` records of saved files that are not superseded, newest first."""
    # Half of them are enough, so that a few repeated saves cost no second request.
    current, _ = await _read_saves(tree.row, KEPT_RECORDS // 2, _LISTED_PAGES)
    return current[:KEPT_RECORDS]


async def _read_saves(row: ReadOnlyRow, wanted: int, max_pages: int) -> tuple[_Records, _Records]:
    """Read the upload log backwards for `wanted` current records. Return them and the superseded ones."""
    current: _Records = []
    superseded: _Records = []
    next_saves: dict[object, float] = {}

    def is_superseded(upload: UploadedFile) -> bool:
        file = upload.record
        key = file.id, upload.folder, file.name, file.author
        pause_s = next_saves.get(key, math.inf) - upload.stored
        next_saves[key] = upload.stored
        return pause_s <= _PAUSE_S and not _is_creation(file)

    span: Span[int, UploadedFile] = RECENT
    for _ in range(max_pages):
        page = await row.page(span, KEPT_RECORDS, reverse=True)
        for record in page:
            verdicts = [is_superseded(each) for each in record.value.with_earlier]
            (superseded if all(verdicts) else current).append(record)
        if not page.more or len(current) >= wanted:
            break
        span = RECENT.before(page[-1].key)
    return current, superseded


def _is_creation(file: Entry) -> bool:
    """Return whether the record of a save has the first content of its file."""
    return not file.has_versions and (file.created or 0) >= (file.uploaded or 0)


async def trim_logs(tree: Tree[Edit], followers: Sequence[Positions]) -> None:
    """Trim the logs of file changes: delete superseded records, and old ones that all jobs have read."""
    current, superseded = await _read_saves(tree.row, KEPT_RECORDS, _CLEANED_PAGES)
    # `KEPT_RECORDS` have to stay: `changed_names` concludes from fewer that none is missing.
    row, missing = tree.writable_row(), max(KEPT_RECORDS - len(current), 0)
    for some in chunks(superseded[missing:], KEPT_RECORDS):
        await row.mutate([each.delete() for each in some])
    uploads = [each.key for each in (*current[:KEPT_RECORDS], *superseded[:missing])]
    await _trim(row, RECENT, uploads, [each.uploads for each in followers])
    changes = await row.page(CHANGES, KEPT_RECORDS, reverse=True, max_value=0)
    await _trim(row, CHANGES, changes.keys(), [each.changes for each in followers])


async def _trim(
    row: Row, log: Columns[int, Any], latest: Sequence[int], positions: Sequence[int]
) -> None:
    """Delete the records before all `positions`, and before the `latest` records if those are enough."""
    if len(latest) == KEPT_RECORDS and (oldest := min([*latest, *positions])):
        await row.delete_all(log.before(oldest))
