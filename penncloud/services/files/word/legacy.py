"""Removes the deleted pictures, notes and links that release 0.8 has left in the Word files it saved.

A file is cleaned before it gets new readers. Until then, it keeps its bytes.
"""

from __future__ import annotations

from contextlib import suppress
from typing import Final

from attrs import frozen

from penncloud.services.base.blobs import BlobDamaged
from penncloud.services.base.fair_queue import QueueFull
from penncloud.services.base.records import TEXT, Row
from penncloud.services.files.documents.rows import DOCUMENT_ROWS, HEAD
from penncloud.services.files.documents.saving import read_content, tree_of_author
from penncloud.services.files.documents.service import Documents
from penncloud.services.files.tree.entries import Entry
from penncloud.services.files.writing.locked_files import FileLocked, check_unlocked
from penncloud.services.files.writing.uploads import Uploads
from penncloud.services.previews.renderer import RenderingFailed
from penncloud.services.word.word_files import CannotOpen, WordFiles, check_size, is_word_file
from penncloud.store.table import Conflict, Unavailable

_CLEANED: Final = DOCUMENT_ROWS.column(
    "word-cleaned", TEXT, "the ETag of a Word file's last content that has nothing deleted in it"
)


async def note_cleaned(row: Row, etag: str) -> None:
    """Record in a document's row that a content needs no cleaning. Without that, it is examined again."""
    head = await row.read(HEAD)
    if head.value is not None:
        with suppress(Conflict):
            await row.mutate([head.if_unchanged(), _CLEANED.put(etag)])


@frozen
class WordLeftovers:
    _documents: Documents
    _word_files: WordFiles

    async def remove(self, owner: str, file: Entry, document_id: str) -> bool:
        """Clean a file if it needs that. Return False if a lock prevents it. Raises FilesError."""
        if not file.is_typed or not is_word_file(file.name):
            return True
        row = self._documents.row(document_id)
        if await row.get(_CLEANED) == file.etag:
            return True
        try:
            # One unreadable file must not prevent sharing its folder.
            with suppress(CannotOpen, BlobDamaged):
                await note_cleaned(row, await self._clean(owner, file))
        except FileLocked:
            return False
        except (RenderingFailed, QueueFull) as error:
            raise Unavailable("a Word file cannot be checked now") from error
        return True

    async def _clean(self, owner: str, file: Entry) -> str:
        """Return the ETag of the clean content."""
        check_size(file.size)
        tree = tree_of_author(self._documents.trees, owner, file.author)
        content = await read_content(tree, file)
        cleaned = await self._word_files.clean(owner, content)
        if cleaned == content:
            return file.etag
        await check_unlocked(tree, file.id)
        # The version is the way back, and the new readers do not see it. It must not displace others.
        usage = await tree.storage.common.quotas.room(owner)
        written = await Uploads(tree).write_file(
            file.folder,
            file.name,
            cleaned,
            replace=file.version,
            must_replace=True,
            modified=file.modified,
            keeps_version=usage.can_store(len(cleaned)),
            is_typed=True,
        )
        return written.etag
