"""Cleans up, deletes, hands over and restores the documents of an owner.

Deleting a file reads no mark. So the cleanup looks for marks without a file.
"""

from __future__ import annotations

from contextlib import suppress
from typing import Final

from msgspec.structs import replace

from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.records import Record
from penncloud.services.files.documents.following import follow, pointed_to
from penncloud.services.files.documents.rows import HEAD, LAST, LOG, SAVING, Change
from penncloud.services.files.documents.service import Documents
from penncloud.services.files.home.addresses import Address
from penncloud.services.files.home.trees import Trees
from penncloud.services.files.sheets.rows import SHEET, SHEET_SAVING, TIP
from penncloud.services.files.tree.cells import NODES, new_id
from penncloud.services.files.tree.document_marks import MARKS, MOVES, MOVING_S, Mark
from penncloud.services.files.tree.entries import if_exists
from penncloud.store.table import Conflict, SubOperation

_EMPTY_UPDATE: Final = b"\0\0"


class OwnedDocuments:
    """Maintains the collaborative documents of one owner's files.

    Each method can be interrupted and repeated. A file's mark, which points to its document, is deleted last.
    """

    def __init__(self, trees: Trees, owner: str) -> None:
        self._trees = trees
        self._documents = Documents(trees)
        self._tree = trees.as_owner(owner)
        self._row = self._tree.writable_row()

    async def clean_up(self) -> float | None:
        """Delete documents without a file, and schedule waiting saves. Return when to run again."""
        due = await self._end_moves()
        async for page in self._row.pages(MARKS):
            nodes = await self._row.get_many([NODES[each.key] for each in page])
            for mark, node in zip(page, nodes, strict=True):
                if mark.value.awaited_until > self._tree.now():
                    due = mark.value.awaited_until
                elif node is None:
                    await self._delete(mark)
                else:
                    await self._request_saving(mark)
        return due

    async def delete_all(self) -> None:
        """Delete the collaborative documents of an owner who is being deleted, except transferred ones."""
        await self._end_moves()
        async for mark in self._row.scan(MARKS):
            await self._delete(mark)

    async def hand_over(self, new_owner: str, condition: SubOperation) -> None:
        """Reattach collaborative documents to the copies of their files at a new owner. Raises Conflict.

        `condition` says in the new owner's row that nobody sees these files yet.
        """
        await self._end_moves()
        target = self._trees.as_owner(new_owner)
        async for mark in self._row.scan(MARKS):
            row = self._documents.row(mark.value.document_id)
            await follow(self._trees, row)
            slot = await row.read(HEAD)
            head = slot.value
            if (
                head
                and head.address == self._address(mark.key)
                and await target.row.get(NODES[mark.key]) is not None
            ):
                awaited = replace(mark.value, awaited_until=target.now() + MOVING_S)
                await target.mutate([condition, mark.column.put(awaited)])
                await row.mutate(slot.replace(pointed_to(head, Address(new_owner, mark.key))))

    async def repair_restored(self) -> None:
        """Reset documents' Yjs states after restoring a backup, as editors can have updates that it lacks."""
        async for mark in self._row.scan(MARKS):
            await self._repair(mark.key, mark.value)
            await self._request_saving(mark)

    @retry_on_conflict
    async def _repair(self, file_id: str, mark: Mark) -> None:
        row = self._documents.row(mark.document_id)
        slot, last = await row.read_many((HEAD, LAST))
        if slot.value is None:
            return
        head = replace(slot.value, generation=new_id(self._tree.environment), stretch_began=0.0)
        operations: list[SubOperation] = []
        # The file and its document are in two rows. If these disagree, the later text counts.
        if mark.position > last.value_or(0):
            await self._row.put(MARKS[file_id], replace(mark, position=last.value_or(0)))
        elif mark.position < head.position and head.etag and head.address == self._address(file_id):
            found = await if_exists(self._tree.find_id(file_id))
            if found:
                head = replace(head, etag=found[1].etag)
                operations += (
                    LAST.add(1),
                    LOG.append([Change(found[1].author, _EMPTY_UPDATE)], LAST),
                )
        await row.mutate([*slot.replace(head), *operations])

    async def _end_moves(self) -> float | None:
        """Finish pointing documents to files that moved to another owner, and delete expired move records.

        Return the expiry of a remaining record. Until it expires, open editors find a moved file by it.
        """
        due = None
        async for each in self._row.scan(MOVES):
            move = each.value
            has_expired = move.until <= self._tree.now()
            await follow(self._trees, self._documents.row(move.mark.document_id))
            if has_expired:
                slot = await self._row.read(each.column)
                if slot.value and slot.value.until == move.until:
                    with suppress(Conflict):
                        await self._row.mutate(slot.replace(None))
            else:
                due = move.until
        return due

    async def _request_saving(self, mark: Record[str, Mark]) -> None:
        document_id = mark.value.document_id
        row = self._documents.row(document_id)
        head, last, sheet, tip = await row.read_many((HEAD, LAST, SHEET, TIP))
        if sheet.value and tip.value and sheet.value.position != tip.value.position:
            await self._trees.storage.common.jobs.schedule(SHEET_SAVING, document_id)
        if head.value and head.value.position != last.value:
            await self._trees.storage.common.jobs.schedule(SAVING, document_id)

    async def _delete(self, mark: Record[str, Mark]) -> None:
        document_id = mark.value.document_id
        head = await follow(self._trees, self._documents.row(document_id))
        if head is None or head.address == self._address(mark.key):
            await self._documents.delete(document_id)
            await self._trees.storage.common.jobs.cancel(SAVING, document_id)
        await self._row.delete(mark.column)

    def _address(self, file_id: str) -> Address:
        return Address(self._tree.user, file_id)
