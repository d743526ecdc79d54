"""Writes the waiting edits of documents and spreadsheets to their files before others can read these.

The editors show an edit before the file has it. Until then, a recipient could download what was removed.
So sharing and copying require that the edits are written. For reading, see `home.latest`.
"""

from __future__ import annotations

from contextlib import suppress
from typing import Protocol

from attrs import frozen

from penncloud.platform.i18n import tr
from penncloud.services.base.concurrency import gather_limited
from penncloud.services.base.rights import Read
from penncloud.services.files.contents.text_formats import NotEditable
from penncloud.services.files.documents.pasted_pictures import PastedPictures
from penncloud.services.files.documents.replica import NoSuchDocument
from penncloud.services.files.documents.rows import HEAD, LAST, Head
from penncloud.services.files.documents.service import Documents
from penncloud.services.files.home.latest import FILES_AT_ONCE, EditWriter, files_with_documents
from penncloud.services.files.shares.shares import CannotShare
from penncloud.services.files.sheets.rows import SHEET, TIP, SheetHead, Tip
from penncloud.services.files.sheets.service import Sheets
from penncloud.services.files.tree.entries import Entry, NoSuchEntry
from penncloud.services.files.tree.tree import Tree
from penncloud.services.files.word.legacy import WordLeftovers
from penncloud.services.files.writing.script_values import ScriptValues
from penncloud.services.identity.quotas import QuotaExceeded
from penncloud.services.sheets.model import Dialect


class WaitingEdits(Protocol):
    """Saves the edits that are confirmed, but not yet in their files."""

    async def save(self, tree: Tree[Read], entry: Entry, *, is_copy: bool = False) -> None:
        """Save those of a file, or of all files in a folder. Raises CannotShare if some have to wait.

        Pictures that were removed from its documents leave a folder, unless it is only going to be copied.
        """


@frozen
class EditorLogs(WaitingEdits, EditWriter, ScriptValues):
    """The waiting edits in the logs of documents and spreadsheets."""

    _documents: Documents
    _sheets: Sheets
    _word_leftovers: WordLeftovers

    async def save(self, tree: Tree[Read], entry: Entry, *, is_copy: bool = False) -> None:
        documents: dict[str, Entry] = {}
        async for page in files_with_documents(tree, [entry]):
            saves = (self._save(tree.user, page[each], each) for each in page)
            await gather_limited(FILES_AT_ONCE, saves)
            documents |= page
        if entry.is_folder and not is_copy:
            await PastedPictures(self._documents).set_aside_removed(tree.user, entry.id, documents)

    async def write(self, file: Entry, document_id: str) -> bool:
        row = self._documents.row(document_id)
        head, last, sheet, tip = await row.read_many((HEAD, LAST, SHEET, TIP))
        text_waits = _text_waits(head.value, last.value)
        cells_wait = _cells_wait(sheet.value, tip.value)
        with suppress(NotEditable, NoSuchEntry, NoSuchDocument, QuotaExceeded):
            if text_waits:
                await self._documents.save(document_id)
            if cells_wait:
                await self._sheets.save(document_id)
        saved_etags = {each.etag for each in (head.value, sheet.value) if each and each.etag}
        return bool(text_waits or cells_wait or saved_etags - {file.etag})

    async def write_script_values(self, document_id: str) -> bool:
        return await self._sheets.write_script_values(document_id)

    async def unwritten(self, tree: Tree[Read], file: Entry, document_id: str) -> bytes | None:
        row = self._documents.row(document_id)
        head, last, sheet, tip = await row.read_many((HEAD, LAST, SHEET, TIP))
        if not _text_waits(head.value, last.value) and not _cells_wait(sheet.value, tip.value):
            return None
        return await self._sheets.unsaved_content(tree, file, row)

    async def codec(self, file: Entry, document_id: str) -> str:
        row = self._documents.row(document_id)
        head, sheet = await row.get(HEAD), await row.get(SHEET)
        if sheet and sheet.etag == file.etag and isinstance(sheet.format, Dialect):
            return sheet.format.codec
        if head and head.etag != file.etag and not head.codec.startswith("utf-"):
            # The merge of the outside change decides whether the codec stays.
            with suppress(NotEditable, NoSuchEntry, NoSuchDocument, QuotaExceeded):
                head = (await self._documents.save(document_id)).head
        return head.codec if head and head.etag == file.etag else ""

    async def _save(self, owner: str, file: Entry, document_id: str) -> None:
        # After these errors, the file has been replaced or deleted.
        with suppress(NotEditable, NoSuchEntry):
            is_clean = await self._word_leftovers.remove(owner, file, document_id)
            if not is_clean or not await self._try_to_save(file, document_id):
                raise CannotShare(
                    tr(
                        "the latest edits of “{name}” cannot be written to the file yet; free some"
                        " space, or close the file in the app that has locked it",
                        name=file.name,
                    )
                )

    async def _try_to_save(self, file: Entry, document_id: str) -> bool:
        """Return whether the file has all edits up to now. People may go on typing meanwhile."""
        row = self._documents.row(document_id)
        head, last, sheet, tip = await row.read_many((HEAD, LAST, SHEET, TIP))
        if _text_waits(head.value, last.value):
            replica = await self._documents.save(document_id)
            if replica.head.position < last.value_or(0):
                return False
        if sheet.value and _may_have_leftovers(file, sheet.value):
            await self._sheets.request_cleaning(document_id)
            tip = await row.read(TIP)
        if tip.value and _cells_wait(sheet.value, tip.value):
            return (await self._sheets.save(document_id)).head.position >= tip.value.position
        return True


def _text_waits(head: Head | None, last_position: int | None) -> bool:
    return head is not None and head.position < (last_position or 0)


def _cells_wait(head: SheetHead | None, tip: Tip | None) -> bool:
    return head is not None and tip is not None and head.position < tip.position


def _may_have_leftovers(file: Entry, head: SheetHead) -> bool:
    """Return whether an earlier release may have saved a workbook with copies of deleted values."""
    return head.kind == "xlsx" and file.is_typed and file.etag != head.cleaned_etag
