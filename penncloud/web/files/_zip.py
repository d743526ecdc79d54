"""Zip files with a folder, or with a selection of files and folders.

A zip file is created while it is sent, so it needs neither a temporary file nor much memory.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Sequence
from typing import Final

from penncloud.services.base.zip_format import MAX_PATH_BYTES, Member, safe_path, zip_pieces
from penncloud.services.files.entries import Entry
from penncloud.services.files.file_tree import FileTree
from penncloud.services.files.home import Home, list_all
from penncloud.web.core.errors import WebError
from penncloud.web.core.request import WebRequest
from penncloud.web.files._arguments import existing_entry, read_arguments
from penncloud.web.files._downloads import disposition
from penncloud.web.files._entries import FilePages

# The members of a zip file are kept in memory, with about 1 kB each.
MAX_MEMBERS: Final = 20_000
# Of the paths of all members.
MAX_PATHS_BYTES: Final = 8 * 1024 * 1024
# A form can have 2,000 fields.
_MAX_SELECTED: Final = 1900


class ZipDownloads(FilePages):
    """Route `/file/zip`."""

    async def folder(self, request: WebRequest) -> None:
        """Send the folder with the id `folder`."""
        home = self._home(request)
        folder = await home.folder(request.query.text("folder"))
        name = folder.names[-1] if folder.names else "Files"
        root = Entry(folder.id, name, "folder", (await home.lookup(folder.names)).modified)
        await send_zip(request, home, name, [root])

    async def selection(self, request: WebRequest) -> None:
        """Send the selected files and folders of a folder."""
        home = self._home(request)
        arguments = read_arguments(request, _MAX_SELECTED)
        folder = await home.folder(arguments.folder)
        selected = [
            await existing_entry(home, folder.id, item.name) for item in arguments.selected()
        ]
        name = folder.names[-1] if folder.names else "Files"
        if len(selected) == 1:
            name = selected[0].name
        await send_zip(request, home, name, selected)


async def send_zip(
    request: WebRequest, home: Home | FileTree, name: str, selected: Sequence[Entry]
) -> None:
    """Send a zip file with files and folders. Raises FilesError or WebError before the response begins."""
    found = await _find_members(home, selected)

    async def members() -> AsyncIterator[Member]:
        for path, entry in found:
            content = None if entry.is_folder else home.read(entry)
            yield Member(path, content, entry.modified, entry.size)

    request.setHeader("content-type", "application/zip")
    request.setHeader("content-disposition", disposition("attachment", f"{name}.zip"))
    await request.send_all(zip_pieces(members()))


async def _find_members(
    home: Home | FileTree, selected: Sequence[Entry]
) -> list[tuple[str, Entry]]:
    """Return the selected entries and all below them, with their paths. Raises WebError if too many."""
    members = list({each.name: each for each in selected}.items())
    paths_bytes = 0
    for parent_path, parent in members:  # grows meanwhile
        if not parent.is_folder:
            continue
        async for entry in list_all(home, parent.id):
            if len(members) == MAX_MEMBERS:
                raise WebError(
                    413,
                    f"A zip file can have at most {MAX_MEMBERS:,} files. Download the folders one by one.",
                )
            path = f"{parent_path}/{entry.name}"
            paths_bytes += len(path.encode())
            if paths_bytes > MAX_PATHS_BYTES or len(safe_path(path).encode()) > MAX_PATH_BYTES:
                raise WebError(
                    413,
                    "The folders are nested too deeply for a zip file. Download them one by one.",
                )
            members.append((path, entry))
    return members
