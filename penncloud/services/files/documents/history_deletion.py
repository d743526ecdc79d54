"""Deletes the history of a document when somebody deletes the versions of its file."""

from __future__ import annotations

from attrs import frozen

from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.rights import Manage
from penncloud.services.files.documents.following import follow
from penncloud.services.files.documents.history.rows import INDEX, PARTS, Index
from penncloud.services.files.documents.rows import HEAD
from penncloud.services.files.documents.service import Documents
from penncloud.services.files.history.versions import DocumentHistories
from penncloud.services.files.home.addresses import Address
from penncloud.services.files.tree.document_marks import MARKS
from penncloud.services.files.tree.entries import NoSuchEntry
from penncloud.services.files.tree.tree import Tree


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
        await follow(self._documents.trees, row)
        slot = await row.read(HEAD)
        head = slot.value
        if head is None or head.address != Address(tree.user, file_id):
            return
        try:
            is_current = (await tree.find_id(file_id))[1].etag == head.etag
        except NoSuchEntry:  # It is in the trash.
            is_current = False
        # Parts are added only with a new head, and a later segment has another id.
        segment_ids = {each.key[0] async for each in row.scan(PARTS, max_value=0)}
        index = Index(outdated_etag=None if is_current else head.etag)
        await row.mutate([slot.if_unchanged(), INDEX.put(index)])
        for each in sorted(segment_ids):
            await row.delete_all(PARTS.under(each))
