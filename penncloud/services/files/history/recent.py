"""The latest uploads of an owner, and deleting the old records of the logs."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import Any

from attrs import frozen

from penncloud.services.base.records import Columns, Records, Row
from penncloud.services.base.rights import Edit, Read
from penncloud.services.files.tree.changes import CHANGES, KEPT_RECORDS, RECENT, UploadedFile
from penncloud.services.files.tree.entries import Entry, Folder
from penncloud.services.files.tree.following import Positions
from penncloud.services.files.tree.lookups import Locator
from penncloud.services.files.tree.temporary_names import is_finder_name
from penncloud.services.files.tree.tree import Tree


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
        return not shared or entry_id in shared or any(map(folder.is_within, shared))

    async def find(page: Records[int, UploadedFile]) -> list[RecentUpload]:
        uploads: dict[str, UploadedFile] = {}
        for newest in page.values():
            for upload in newest.with_earlier:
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
        return await find(await tree.row.page(RECENT, KEPT_RECORDS, reverse=True))
    return found


async def trim_logs(tree: Tree[Edit], followers: Sequence[Positions]) -> None:
    """Delete the old records that all followers have read."""
    await _trim(tree.writable_row(), RECENT, [each.uploads for each in followers])
    await _trim(tree.writable_row(), CHANGES, [each.changes for each in followers])


async def _trim(row: Row, log: Columns[int, Any], positions: Sequence[int]) -> None:
    latest = await row.page(log, KEPT_RECORDS, reverse=True, max_value=0)
    if latest.more and (oldest := min([latest[-1].key, *positions])):
        await row.delete_all(log.before(oldest))
