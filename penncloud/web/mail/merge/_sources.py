"""Reads the table and the Word file of a mail merge from their links, for the pages and the API."""

from __future__ import annotations

from datetime import tzinfo
from typing import Final

from attrs import frozen

from penncloud.platform.i18n import message_of, tr
from penncloud.services.formats.csv_tables import NotATable
from penncloud.services.formats.import_notes import name_lines
from penncloud.services.formats.readings import UnknownEncoding, chosen_codec
from penncloud.services.formats.tables.sources import TableFile
from penncloud.services.mail.mailbox.cells import MAX_UID
from penncloud.services.mail.mailbox.mailbox import NoSuchEntry
from penncloud.services.mail.merge.feature import MailMergeFeature
from penncloud.services.mail.merge.merges import Source
from penncloud.services.mail.merge.messages import broken_field
from penncloud.services.mail.merge.records import BadMerge, Merge
from penncloud.services.mail.merge.tables import MAX_TABLE_BYTES, MergeTable
from penncloud.services.mail.sending.sending import InvalidMessage
from penncloud.services.mail.sending.templates import UnusableTemplate
from penncloud.services.mail.sharing.shared_mailboxes import NoSuchMailbox
from penncloud.services.mail.storage.bodies import NoSuchMessage
from penncloud.services.sheets.displayed_sheets import as_displayed
from penncloud.services.word.letters import make_letters
from penncloud.services.word.protocol import MAX_FILE_BYTES
from penncloud.services.word.word_files import CannotOpen
from penncloud.web.core.context import WebContext
from penncloud.web.core.tables import read_linked

DOCX: Final = "application/vnd.openxmlformats-officedocument.wordprocessingml.document"
_NAMED_ROWS: Final = 20
_MESSAGE_IS_GONE: Final = tr("this draft or template was changed or deleted; choose it again")


class EmptyFields(BadMerge):
    """Some letters would have a field without a value."""


@frozen
class Sources:
    """Reads with the rights of `user`. The methods raise BadMerge, RenderingFailed and QueueFull."""

    _context: WebContext
    _user: str
    _zone: tzinfo

    async def file(self, link: str, encoding: str = "", csv: str = "") -> TableFile:
        """Return the file behind a link, or that of a CSV text."""
        if not (link or csv):
            raise BadMerge(tr("choose a spreadsheet or a form"))
        if not link:
            return TableFile(csv.encode(errors="replace"))
        try:
            file = await read_linked(self._context, self._user, self._zone, link, MAX_TABLE_BYTES)
            return file._replace(codec=chosen_codec(encoding) or file.codec)
        except (NotATable, UnknownEncoding) as error:
            raise BadMerge(message_of(error)) from error

    async def table(self, file: TableFile, sheet: str) -> MergeTable:
        context = self._context
        try:
            file = await as_displayed(
                context.environment, context.renderer, self._user, file, sheet
            )
            return await context.environment.run_in_thread(MergeTable.read, file)
        except NotATable as error:
            raise BadMerge(message_of(error)) from error

    async def prepare(self, source: Source, table: MergeTable, sender: str, heading: str) -> Merge:
        """Like `Merges.prepare`. Also raises UpgradePending."""
        if not 0 < source.uid <= MAX_UID:
            raise BadMerge(_MESSAGE_IS_GONE)
        merges = self._context.cloud.feature(MailMergeFeature).merges
        try:
            return await merges.prepare(self._user, source, table, sender, heading)
        except (NoSuchEntry, NoSuchMessage, NoSuchMailbox) as error:
            raise BadMerge(_MESSAGE_IS_GONE) from error
        except (InvalidMessage, UnusableTemplate) as error:
            raise BadMerge(message_of(error)) from error

    async def letters(self, link: str, table: MergeTable, *, allows_empty: bool) -> bytes:
        """Return a Word file with a letter for each row, from the Word file behind a link."""
        context = self._context
        if misfits := [each.line for each in table.rows if each.is_too_long]:
            note = tr("more cells than headings, so values may be in the wrong columns")
            raise BadMerge(
                tr("{lines}: {note}.", lines=name_lines(misfits[:_NAMED_ROWS]), note=note)
            )
        try:
            file = await read_linked(context, self._user, self._zone, link, MAX_FILE_BYTES)
            rows = [each.cells for each in table.rows]
            found, letters = await make_letters(
                context.renderer, self._user, file.data, table.headings, rows
            )
        except (NotATable, CannotOpen) as error:
            raise BadMerge(message_of(error)) from error
        if found.broken:
            raise broken_field(found.broken)
        if not found.fields:
            raise BadMerge(tr("the Word file has no field, such as {example}", example="{{Name}}"))
        columns = table.columns(found.fields)
        lines = [row.line for row in table.rows if not all(row.cells[each] for each in columns)]
        if lines and not allows_empty:
            empty = [table.headings[x] for x in columns if not all(y.cells[x] for y in table.rows)]
            note = tr("no value for {fields}", fields=", ".join(empty))
            raise EmptyFields(
                tr("{lines}: {note}.", lines=name_lines(lines[:_NAMED_ROWS]), note=note)
            )
        return letters
