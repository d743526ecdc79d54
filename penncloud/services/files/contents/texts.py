"""Extracts the searchable text of files. It is extracted once per content, and stored next to its pictures.

So they are deleted with the content, and are not read again when a file is renamed, restored or inherited.
A file that cannot be read has an empty text, and is not tried again either.
"""

from __future__ import annotations

import zlib
from collections import defaultdict
from collections.abc import Sequence
from functools import partial
from typing import Final

from penncloud.platform.scheduling.long_work import chunks
from penncloud.services.base.blobs import BLOB_PREVIEWS, delete_late_previews, skipping_lost
from penncloud.services.base.concurrency import gather, gather_limited
from penncloud.services.base.records import Codec
from penncloud.services.base.rights import Read
from penncloud.services.files.contents.pictures import PROBLEMS
from penncloud.services.files.tree.entries import VISITOR, Entry, Location, if_exists
from penncloud.services.files.tree.lookups import read_entries
from penncloud.services.files.tree.temporary_names import is_working_file
from penncloud.services.files.tree.tree import Tree
from penncloud.services.previews.document_reader import Source, bytes_to_read, read_documents
from penncloud.services.previews.documents import MAX_DOCUMENT_S
from penncloud.services.previews.renderer import Renderer
from penncloud.store.table import Table

# Total size of the files that one child process reads. A single file can be larger.
_BATCH_BYTES: Final = 16 * 1024 * 1024
_CONCURRENT_REQUESTS: Final = 8
_TEXT: Final = BLOB_PREVIEWS.column(
    "text",
    Codec[str](
        "text, compressed with zlib",
        lambda text: zlib.compress(text.encode(), 1),
        lambda value: zlib.decompress(value).decode(),
    ),
    "the words in one line",
)
_PROBLEM: Final = PROBLEMS["text"]


def has_words(entry: Entry) -> bool:
    """Return whether a file of the tree may have words to search for, by its name and size."""
    return (
        entry.is_own_file
        and bytes_to_read(entry.name, entry.size) > 0
        and not is_working_file((), entry.name)
    )


async def stored_text(table: Table, file: Entry) -> str | None:
    """Return a file's extracted text as one line, or None if it has not been extracted yet."""
    with skipping_lost():
        return await BLOB_PREVIEWS.open(table, file.blob.content_id).get(_TEXT)
    return None


async def read_texts(
    tree: Tree[Read],
    renderer: Renderer,
    files: Sequence[Entry],
    max_chars: int,
    is_last_try: bool,
) -> list[tuple[Entry, str]]:
    """Return files with their extracted texts, up to about `max_chars` in total, but at least one file.

    This starts processes if necessary; see `read_documents` for `is_last_try` and the errors.
    """
    found: list[tuple[Entry, str]] = []
    unread: list[Entry] = []
    batch_bytes = 0
    for some in chunks(files, _CONCURRENT_REQUESTS):
        texts = await gather(stored_text(tree.table, file) for file in some)
        for file, text in zip(some, texts, strict=True):
            size = bytes_to_read(file.name, file.size)
            if text is not None:
                found.append((file, text))
            elif not unread or batch_bytes + size <= _BATCH_BYTES:
                unread.append(file)
                batch_bytes += size
        if sum(len(text) for _, text in found) >= max_chars:
            return found
    clock = tree.environment.reactor
    end_s = clock.seconds() + MAX_DOCUMENT_S
    for group in by_author(unread):
        found += await _read(tree, renderer, group, is_last_try)
        if clock.seconds() > end_s or sum(len(text) for _, text in found) >= max_chars:
            break
    return found


def by_author(files: Sequence[Entry]) -> list[list[Entry]]:
    """Group an owner's files by author. Only the files of one group may share an extraction process.

    A file that takes its process over could return the others as its own words, and whoever can add to one
    shared folder could then search for them. So a file of a visitor or an unknown author stays alone.
    """
    groups = defaultdict(list)
    for file in files:
        groups[file.author, file.id if file.author in ("", VISITOR) else ""].append(file)
    return list(groups.values())


async def _read(
    tree: Tree[Read], renderer: Renderer, files: Sequence[Entry], is_last_try: bool
) -> list[tuple[Entry, str]]:
    sources = []
    for file in files:
        size = bytes_to_read(file.name, file.size)
        sources.append(Source(file.name, size, partial(tree.blobs.read, file.blob, 0, size)))
    results = await read_documents(renderer, tree.user, sources, is_last_try=is_last_try)
    read = [(file, each) for file, each in zip(files, results, strict=True) if each is not None]

    async def store(file: Entry, text: str, problem: str) -> None:
        cells = [_TEXT.put(text)]
        if problem:
            cells.append(_PROBLEM.put(problem))
        await BLOB_PREVIEWS.open(tree.table, file.blob.content_id).mutate(cells)

    await gather_limited(
        _CONCURRENT_REQUESTS, (store(file, each.text, each.problem) for file, each in read)
    )
    entries = await read_entries(tree, [Location(x.folder, x.kind, x.name) for x in files])
    for file, entry in zip(files, entries, strict=True):
        if entry is None or entry.blob != file.blob:
            await delete_late_previews(tree.table, file.blob)
    return [(file, each.text) for file, each in read]


async def is_open(tree: Tree[Read]) -> bool:
    """Return whether the owner has a file tree, and is not being deleted."""
    return await if_exists(tree.version()) is not None and await tree.exists()
