"""Writes the waiting edits of documents and spreadsheets to their files before others can read these.

The editors show an edit before the file has it. Until then, a recipient could download what was removed.
"""

from __future__ import annotations

from contextlib import suppress
from typing import Final, Protocol

from attrs import frozen

from penncloud.platform.i18n import tr
from penncloud.services.base.concurrency import gather_limited
from penncloud.services.base.rights import Read
from penncloud.services.files.contents.text_formats import NotEditable
from penncloud.services.files.documents.pasted_pictures import PastedPictures
from penncloud.services.files.documents.rows import HEAD, LAST
from penncloud.services.files.documents.service import Documents
from penncloud.services.files.shares.shares import CannotShare
from penncloud.services.files.sheets.rows import SHEET, TIP, SheetHead
from penncloud.services.files.sheets.service import Sheets
from penncloud.services.files.tree.document_marks import MARKS
from penncloud.services.files.tree.entries import Entry, NoSuchEntry
from penncloud.services.files.tree.lookups import Locator
from penncloud.services.files.tree.tree import Tree

_AT_ONCE: Final = 8


class WaitingEdits(Protocol):
    """Saves the edits that are confirmed, but not yet in their files."""

    async def save(self, tree: Tree[Read], entry: Entry, *, is_copy: bool = False) -> None:
        """Save those of a file, or of all files in a folder. Raises CannotShare if some have to wait.

        Pictures that were removed from its documents leave a folder, unless it is only going to be copied.
        """


@frozen
class EditorLogs(WaitingEdits):
    """The waiting edits in the logs of documents and spreadsheets."""

    _documents: Documents
    _sheets: Sheets

    async def save(self, tree: Tree[Read], entry: Entry, *, is_copy: bool = False) -> None:
        if not entry.is_folder:
            if mark := await tree.row.get(MARKS[entry.id]):
                await self._save(entry, mark.document_id)
            return
        locator, documents = Locator(tree), dict[str, Entry]()
        async for page in tree.row.pages(MARKS):
            marks = {each.key: each.value for each in page}
            found = await locator.entries(marks)
            files = [file for folder, file in found if folder.is_within(entry.id)]
            saves = (self._save(each, marks[each.id].document_id) for each in files)
            await gather_limited(_AT_ONCE, saves)
            documents |= {marks[each.id].document_id: each for each in files}
        if not is_copy:
            await PastedPictures(self._documents).set_aside_removed(tree.user, entry.id, documents)

    async def _save(self, file: Entry, document_id: str) -> None:
        # After these errors, the file has been replaced or deleted.
        with suppress(NotEditable, NoSuchEntry):
            if not await self._try_to_save(file, document_id):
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
        if head.value and head.value.position < last.value_or(0):
            replica = await self._documents.save(document_id)
            if replica.head.position < last.value_or(0):
                return False
        if sheet.value and _may_have_leftovers(file, sheet.value):
            await self._sheets.request_cleaning(document_id)
            tip = await row.read(TIP)
        if sheet.value and tip.value and sheet.value.position < tip.value.position:
            return (await self._sheets.save(document_id)).head.position >= tip.value.position
        return True


def _may_have_leftovers(file: Entry, head: SheetHead) -> bool:
    """Return whether an earlier release may have saved a workbook with copies of deleted values."""
    return head.kind == "xlsx" and file.is_typed and file.etag != head.cleaned_etag
