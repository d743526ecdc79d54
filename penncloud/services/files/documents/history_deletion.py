"""Deletes the old text of a document when somebody deletes the versions of its file.

It is in the history, the saved part of the log, earlier generations, and an outdated snapshot.
"""

from __future__ import annotations

from contextlib import suppress

from attrs import frozen
from msgspec.structs import replace

from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.rights import Manage
from penncloud.services.files.contents.text_formats import NotEditable
from penncloud.services.files.documents.following import follow
from penncloud.services.files.documents.history.rows import INDEX, PARTS, Index
from penncloud.services.files.documents.renewal import delete_unused
from penncloud.services.files.documents.rows import HEAD, Head
from penncloud.services.files.documents.service import Documents
from penncloud.services.files.history.versions import DocumentHistories
from penncloud.services.files.home.addresses import Address
from penncloud.services.files.tree.document_marks import MARKS
from penncloud.services.files.tree.entries import NoSuchEntry, if_exists
from penncloud.services.files.tree.tree import Tree
from penncloud.services.identity.quotas import QuotaExceeded


@frozen
class HistoryDeletion(DocumentHistories):
    _documents: Documents

    async def delete_all(self, tree: Tree[Manage]) -> None:
        async for each in tree.row.scan(MARKS):
            await self.delete(tree, each.key)

    @retry_on_conflict
    async def delete(self, tree: Tree[Manage], file_id: str) -> None:
        mark = await tree.row.get(MARKS[file_id])
        if mark is None:
            return
        row = self._documents.row(mark.document_id)
        head, address = await follow(self._documents.trees, row), Address(tree.user, file_id)
        if head and head.address == address and not await self._is_current(head):
            with suppress(NoSuchEntry, NotEditable, QuotaExceeded):
                await self._documents.save(mark.document_id)
        slot = await row.read(HEAD)
        head = slot.value
        if head is None or head.address != address:
            return
        # Parts are added only with a new head, and a later segment has another id.
        segment_ids = {each.key[0] async for each in row.scan(PARTS, max_value=0)}
        index = Index(outdated_etag=None if await self._is_current(head) else head.etag)
        await row.mutate([*slot.replace(replace(head, retired=())), INDEX.put(index)])
        for each in sorted(segment_ids):
            await row.delete_all(PARTS.under(each))
        await delete_unused(row, tree.now())

    async def _is_current(self, head: Head) -> bool:
        """Return whether the snapshot has the text of the file. For one in the trash, that is unknown."""
        found = await if_exists(self._documents.trees.tree(head.owner).find_id(head.file_id))
        return found is not None and found[1].etag == head.etag
