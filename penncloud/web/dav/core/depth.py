"""The files and folders that a request covers with its header Depth (RFC 4918, 10.2)."""

from __future__ import annotations

from collections.abc import AsyncGenerator
from typing import Final

from penncloud.services.files import Entry, Home, NoSuchEntry
from penncloud.services.files.locks import Path

# Entries of a folder that are read at a time.
_PAGE_ENTRIES: Final = 500


async def covered(
    home: Home, path: Path, entry: Entry, depth: str
) -> AsyncGenerator[list[tuple[Path, Entry]], None]:
    """Yield `entry` and what is below it with their paths, in pages. A folder precedes its contents.

    Only the folders of one page for each level are held in memory.
    """
    found = [(path, entry)]
    if depth == "0" or not entry.is_folder:
        yield found
        return
    pending: list[tuple[Path, str, str | None]] = [(path, entry.id, None)]
    while pending:
        folder, folder_id, cursor = pending.pop()
        try:
            page = await home.list(folder_id, cursor, _PAGE_ENTRIES)
        except NoSuchEntry:
            if folder == path:
                raise
            continue  # It has been deleted since it was listed, or its share has ended.
        below = [((*folder, each.name), each) for each in page.entries]
        if page.cursor is not None:
            pending.append((folder, folder_id, page.cursor))
        if depth == "infinity":
            pending += [(names, each.id, None) for names, each in reversed(below) if each.is_folder]
        yield found + below
        found = []
