"""Removes from Word files the deleted pictures, notes and links that release 0.8 has left in them.

The job runs when a frontend starts. That release can save files until the upgrade is finalized, so the
finalization checks them again.
"""

from __future__ import annotations

from contextlib import suppress
from functools import partial
from typing import Final

from attrs import frozen

from penncloud.services.base.blobs import BlobDamaged
from penncloud.services.base.jobs.migrator import all_owners
from penncloud.services.base.jobs.queue import JobKind
from penncloud.services.base.legacy import NEW_FORMATS
from penncloud.services.base.records import MARK
from penncloud.services.common import Common
from penncloud.services.files.documents.saving import read_content, tree_of_author
from penncloud.services.files.home.latest import files_with_documents
from penncloud.services.files.home.trees import Trees
from penncloud.services.files.tree.entries import Entry, FilesError
from penncloud.services.files.tree.rows import FILE_ROWS
from penncloud.services.files.writing.locked_files import check_unlocked
from penncloud.services.files.writing.uploads import Uploads
from penncloud.services.identity.quotas import QuotaExceeded
from penncloud.services.identity.rows import next_owners
from penncloud.services.migrations.failures import convert_each
from penncloud.services.word.word_files import CannotOpen, WordFiles, check_size, is_word_file

WORD_LEFTOVERS: Final = JobKind(
    "word-leftovers",
    "Removes the deleted content that an earlier version has left in Word files.",
    is_standing=True,
)
_CLEANED: Final = FILE_ROWS.column(
    "cleaned-word-files", MARK, "the Word files that 0.8 has saved were checked during its upgrade"
)


@frozen
class WordLeftovers:
    _common: Common
    _trees: Trees
    _word_files: WordFiles

    async def run(self, _key: str) -> None:
        """Run the `WORD_LEFTOVERS` job."""
        if not await self._common.migrations.is_finalized(NEW_FORMATS):
            owners = [each async for each in all_owners(partial(next_owners, self._common.table))]
            await convert_each(owners, self._clean_once)

    async def _clean_once(self, owner: str) -> None:
        row = self._trees.as_owner(owner).writable_row()
        if await row.get(_CLEANED):
            return
        results = await self.clean(owner)
        if results and all(results):
            await row.mark(_CLEANED)

    async def clean(self, owner: str) -> list[bool]:
        """Clean the Word files that the editor has saved last. Return for each whether it is done."""
        tree = self._trees.tree(owner)
        if not await tree.row.has_any():
            return []
        return [
            await self._try_cleaning(owner, file)
            async for page in files_with_documents(tree, [await tree.root()])
            for file in page.values()
            if file.is_typed and is_word_file(file.name)
        ]

    async def _try_cleaning(self, owner: str, file: Entry) -> bool:
        try:
            with suppress(CannotOpen, BlobDamaged):  # Another attempt would fail too.
                await self._clean_file(owner, file)
        except FilesError, QuotaExceeded:  # It is locked, or has just changed.
            return False
        return True

    async def _clean_file(self, owner: str, file: Entry) -> None:
        check_size(file.size)
        tree = tree_of_author(self._trees, owner, file.author)
        content = await read_content(tree, file)
        cleaned = await self._word_files.clean(owner, content)
        if cleaned == content:
            return
        await check_unlocked(tree, file.id)
        # The version is the way back, and no later recipient sees it. It must not displace others.
        usage = await self._common.quotas.room(owner)
        await Uploads(tree).write_file(
            file.folder,
            file.name,
            cleaned,
            replace=file.version,
            must_replace=True,
            modified=file.modified,
            keeps_version=usage.can_store(len(cleaned)),
            is_typed=True,
        )
