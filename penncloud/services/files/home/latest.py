"""Gives the readers of a file the edits that its editor has confirmed.

An editor says "Saved" when an edit is in its log, and writes the file a few seconds later. Whatever passes
the content of a file on, such as a download or an attachment, first calls `with_edits`.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import AsyncIterator, Sequence
from typing import Final, Protocol

import msgspec

from penncloud.services.base.concurrency import gather_limited
from penncloud.services.base.rights import Read
from penncloud.services.files.home.home import Home
from penncloud.services.files.tree.document_marks import MARKS
from penncloud.services.files.tree.entries import ROOT, SEPARATOR, Entry, share_of
from penncloud.services.files.tree.lookups import Locator
from penncloud.services.files.tree.tree import Tree
from penncloud.services.files.writing.script_values import write_script_values
from penncloud.services.sheets.spreadsheets import kind_of

FILES_AT_ONCE: Final = 8


class EditWriter(Protocol):
    """Writes the log of a document or spreadsheet to its file."""

    async def write(self, file: Entry, document_id: str) -> bool:
        """Write the edits that do not have to wait. Return whether `file` may be outdated now."""

    async def unwritten(self, tree: Tree[Read], file: Entry, document_id: str) -> bytes | None:
        """Return the content that a file will have with its waiting edits, or None if none wait."""

    async def codec(self, file: Entry, document_id: str) -> str:
        """Return the codec in which the editors read a file, or "" if they have none for its content."""


async def with_edits(files: Home | Tree[Read], file: Entry) -> Entry:
    """Write the waiting edits of a file, and return it with its latest content. Raises NoSuchEntry.

    Edits that wait for space or for a lock stay in their log. A folder is returned as it is.
    """
    return file if file.is_folder else (await all_with_edits(files, [file]))[0]


async def all_with_edits(files: Home | Tree[Read], entries: Sequence[Entry]) -> list[Entry]:
    """Like `with_edits`, for several files, and for all files in folders."""
    included = list(entries)
    if isinstance(files, Home) and any(each.id == ROOT for each in entries):
        included += [entry for _, entry in await files.places.mounted()]
    by_share = defaultdict(list)
    for entry in included:
        by_share[_share_of(entry)].append(entry)
    latest = {}
    for shared, same_tree in by_share.items():
        tree = await _tree_of(files, shared)
        outdated = await _write_edits(tree, same_tree)
        if outdated:
            tree.forget()
        for entry in same_tree:
            if entry.id in outdated:
                latest[entry.id] = _seen_like(entry, (await tree.find_id(entry.id))[1])
    return [latest.get(each.id, each) for each in entries]


async def with_script_values(home: Home, file: Entry) -> Entry:
    """Like `with_edits`, before a file is changed or locked. See `writing.script_values`."""
    if file.is_folder or not kind_of(file.name):
        return file
    tree = await _tree_of(home, share_of(file))
    if not await write_script_values(tree, file):
        return file
    return _seen_like(file, (await tree.find_id(file.id))[1])


async def unwritten_content(files: Home | Tree[Read], file: Entry) -> bytes | None:
    """Return a file's content with the edits that `with_edits` could not write, or None without any."""
    tree = await _tree_of(files, share_of(file))
    mark = await tree.row.get(MARKS[file.id])
    if mark is None:
        return None
    return await tree.storage.common.offered(EditWriter).unwritten(tree, file, mark.document_id)


async def codec_in_editors(files: Home | Tree[Read], file: Entry) -> str:
    """Return the codec in which the editors read a file, where a user may have chosen it, or ""."""
    tree = await _tree_of(files, share_of(file))
    mark = await tree.row.get(MARKS[file.id])
    if mark is None:
        return ""
    return await tree.storage.common.offered(EditWriter).codec(file, mark.document_id)


async def files_with_documents(
    tree: Tree[Read], entries: Sequence[Entry]
) -> AsyncIterator[dict[str, Entry]]:
    """Yield pages of the files among and below `entries` that have a document, by the id of that."""
    if len(entries) == 1 and not entries[0].is_folder:
        if mark := await tree.row.get(MARKS[entries[0].id]):
            yield {mark.document_id: entries[0]}
        return
    ids = {each.id.rpartition(SEPARATOR)[2] for each in entries}
    locator = Locator(tree)
    async for page in tree.row.pages(MARKS):
        marks = {each.key: each.value for each in page}
        yield {
            marks[file.id].document_id: file
            for folder, file in await locator.entries(marks)
            if not ids.isdisjoint((ROOT, *folder.ids, file.id))
        }


def _share_of(entry: Entry) -> str:
    """Like `share_of`, but a folder needs only its id."""
    return share_of(entry) or entry.id.rpartition(SEPARATOR)[0]


async def _tree_of(files: Home | Tree[Read], shared: str) -> Tree[Read]:
    if not isinstance(files, Home):
        return files
    return (await files.places.shared(shared)).tree if shared else files.own


async def _write_edits(tree: Tree[Read], entries: Sequence[Entry]) -> set[str]:
    """Write the edits in and below `entries`. Return the ids of the files that may have changed."""
    given = {each.id: each for each in entries}
    outdated = set()

    async def write(document_id: str, file: Entry) -> None:
        # The caller may have read its entry before the editor's own save.
        file = given.get(file.id, file)
        if await tree.storage.common.offered(EditWriter).write(file, document_id):
            outdated.add(file.id)

    async for page in files_with_documents(tree, entries):
        await gather_limited(FILES_AT_ONCE, (write(*each) for each in page.items()))
    return outdated


def _seen_like(seen: Entry, stored: Entry) -> Entry:
    """Return a file of its owner's tree with the name and the rights of `seen`."""
    return msgspec.structs.replace(
        stored,
        name=seen.name,
        folder=seen.folder,
        owner=seen.owner,
        is_read_only=seen.is_read_only,
        denied=seen.denied,
        note=seen.note,
        hides_view=seen.hides_view,
    )
