"""Zip downloads of a folder, or of selected files and folders.

A zip file is created while it is sent, so it needs neither a temporary file nor much memory.
"""

from __future__ import annotations

from collections import deque
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Iterable, Sequence
from contextlib import aclosing
from functools import partial
from operator import contains
from typing import Final

from penncloud.platform.i18n import Number, tr, translate
from penncloud.platform.scheduling.long_bytes import stream_of
from penncloud.platform.scheduling.long_work import Pace, paced
from penncloud.services.base.blobs import CHUNK_BYTES, skipping_lost
from penncloud.services.base.rights import Read
from penncloud.services.files.home.home import Home, list_all
from penncloud.services.files.home.latest import all_with_edits
from penncloud.services.files.tree.entries import Entry, share_of
from penncloud.services.files.tree.tree import Tree
from penncloud.services.formats.zip_format import MAX_PATH_BYTES, Member, safe_path, zip_pieces
from penncloud.services.leaving.exports import MISSING
from penncloud.web.core.errors import WebError
from penncloud.web.core.request import WebRequest
from penncloud.web.core.security import disposition
from penncloud.web.files._arguments import existing_entry, read_arguments
from penncloud.web.files._downloads import check_download
from penncloud.web.files._entries import FilePages

MAX_MEMBERS: Final = 200_000
# Of the paths of all members.
MAX_PATHS_BYTES: Final = 32 * 1024 * 1024
# Members are counted before the response begins. Up to this many are kept meanwhile, with about 1 kB each;
# more are read again.
_KEPT_MEMBERS: Final = 5000
# Members whose contents are read in one request, if they are inline.
_READ_MEMBERS: Final = 64
# A form can have 2,000 fields.
_MAX_SELECTED: Final = 1900


class ZipDownloads(FilePages):
    """Serves zip downloads at `/file/zip`."""

    async def folder(self, request: WebRequest) -> None:
        """Send the folder with the id `folder` as a zip file."""
        home = self._home(request)
        folder = await home.folder(request.query.text("folder"))
        name = folder.names[-1] if folder.names else translate(tr("Files"))
        found = await home.lookup(folder.names)
        root = Entry(folder.id, name, "folder", found.modified, denied=found.denied)
        await send_zip(request, home, name, [root])

    async def selection(self, request: WebRequest) -> None:
        """Send the selected files and folders as a zip file."""
        home = self._home(request)
        arguments = read_arguments(request, _MAX_SELECTED)
        folder = await home.folder(arguments.folder)
        selected = [
            await existing_entry(home, folder.id, item.name) for item in arguments.selected()
        ]
        name = folder.names[-1] if folder.names else translate(tr("Files"))
        if len(selected) == 1:
            name = selected[0].name
        await send_zip(request, home, name, selected)


async def send_zip(
    request: WebRequest, home: Home | Tree[Read], name: str, selected: Sequence[Entry]
) -> None:
    """Send a zip file with files and folders. Raises FilesError or WebError before the response begins."""
    for entry in selected:
        check_download(entry)
    selected = await all_with_edits(home, selected)
    pace = Pace(request.environment)
    kept: list[tuple[str, Entry]] = []
    async for each in _find_members(home, selected, pace):
        if len(kept) <= _KEPT_MEMBERS:
            kept.append(each)

    async def members() -> AsyncIterator[Member]:
        damaged: set[str] = set()
        if len(kept) <= _KEPT_MEMBERS:
            found = paced(request.environment, kept)
        else:
            kept.clear()
            found = _find_members(home, selected, pace)
        async for batch in _batches(found):
            small = await home.blobs.read_inline([entry.blob for _, entry in batch])
            for path, entry in batch:
                await pace.step()
                if isinstance(home, Home) and not entry.is_folder and (shared := share_of(entry)):
                    await request.rights.hold_part(
                        shared, partial(home.places.confirm_share, shared, "download")
                    )
                content: AsyncIterator[bytes] | None = None
                if entry.blob in small:
                    content = stream_of(small[entry.blob])
                elif not entry.is_folder:
                    content = _padded(home.read(entry), entry.size, partial(damaged.add, path))
                is_withdrawn = partial(contains, damaged, path)
                yield Member(path, content, entry.modified, entry.size, is_withdrawn)
        if damaged:
            yield _list_of_damaged(damaged, selected, request.environment.now())

    request.setHeader("content-type", "application/zip")
    request.setHeader("content-disposition", disposition("attachment", f"{name}.zip"))
    await request.send_all(zip_pieces(members()))


async def _padded(
    content: AsyncGenerator[bytes], size: int, on_lost: Callable[[], None]
) -> AsyncGenerator[bytes]:
    """Yield a content. If it is damaged, fill it up with zeros, because its size has been sent."""
    position = 0
    with skipping_lost():
        async with aclosing(content):
            async for piece in content:
                position += len(piece)
                yield piece
        return
    on_lost()
    for start in range(position, size, CHUNK_BYTES):
        yield bytes(min(CHUNK_BYTES, size - start))


def _list_of_damaged(paths: Iterable[str], selected: Sequence[Entry], now: float) -> Member:
    name = MISSING
    while any(each.name.casefold() == name.casefold() for each in selected):
        name = f"_{name}"
    heading = translate(tr("These files are damaged on the server, and are not in this zip file:"))
    text = "\n".join((heading, *sorted(paths), "")).encode()
    return Member(name, stream_of(text), now, len(text))


async def _batches(
    found: AsyncIterator[tuple[str, Entry]],
) -> AsyncIterator[list[tuple[str, Entry]]]:
    batch = []
    async for each in found:
        batch.append(each)
        if len(batch) == _READ_MEMBERS:
            yield batch
            batch = []
    yield batch


async def _find_members(
    home: Home | Tree[Read], selected: Sequence[Entry], pace: Pace
) -> AsyncIterator[tuple[str, Entry]]:
    """Yield the selected entries and all below them, with their paths. Raises WebError if too many."""
    top = {each.name: each for each in selected}
    for each in top.items():
        yield each
    folders = deque((name, entry.id) for name, entry in top.items() if entry.is_folder)
    count, paths_bytes = len(top), 0
    while folders:
        parent_path, parent_id = folders.popleft()
        async for entry in list_all(home, parent_id):
            if not entry.can_download:
                continue  # A share in the main folder must not keep the user from getting the rest.
            if count == MAX_MEMBERS:
                raise WebError(
                    413,
                    tr(
                        "A zip file can have at most {limit} files. Download the folders one by one.",
                        limit=Number(MAX_MEMBERS, has_commas=True),
                    ),
                )
            path = f"{parent_path}/{entry.name}"
            count, paths_bytes = count + 1, paths_bytes + len(path.encode())
            if paths_bytes > MAX_PATHS_BYTES or _is_too_long(path):
                raise WebError(
                    413,
                    tr(
                        "The folders are nested too deeply for a zip file. Download them one by one."
                    ),
                )
            if entry.is_folder:
                folders.append((path, entry.id))
            await pace.step()
            yield path, entry


def _is_too_long(path: str) -> bool:
    # `safe_path` is slow, and writes a byte as at most three.
    if 3 * len(path.encode()) <= MAX_PATH_BYTES:
        return False
    return len(safe_path(path).encode()) > MAX_PATH_BYTES
