"""Opens and saves spreadsheets, and runs their background saving job.

A spreadsheet is its file plus a *log* of the edits that are not saved in the file yet, see the package.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import AbstractAsyncContextManager, suppress
from typing import Final, NamedTuple

import msgspec

from penncloud.platform.cache import Cache
from penncloud.platform.i18n import message_of, tr
from penncloud.platform.scheduling.long_work import paced
from penncloud.services.base.concurrency import KeyedLock, retry_on_conflict
from penncloud.services.base.idempotency import IdempotencyMarks
from penncloud.services.base.records import Row
from penncloud.services.base.rights import Edit, Level, Manage, Read
from penncloud.services.files.contents.text_formats import NotEditable
from penncloud.services.files.documents.access import Document, User, Visitor
from penncloud.services.files.documents.following import follow
from penncloud.services.files.documents.history_deletion import HistoryDeletion
from penncloud.services.files.documents.replica import NoSuchDocument
from penncloud.services.files.documents.rows import HEAD
from penncloud.services.files.documents.service import Documents
from penncloud.services.files.documents.unsaved import unsaved_content
from penncloud.services.files.home.addresses import Address
from penncloud.services.files.home.home import Home
from penncloud.services.files.sheets.changes import (
    BadChange,
    extents_after,
    may_outgrow,
)
from penncloud.services.files.sheets.log import Log
from penncloud.services.files.sheets.outlines import Outlines
from penncloud.services.files.sheets.rows import (
    APPENDED,
    SHEET,
    SHEET_LOG,
    SHEET_SAVING,
    TIP,
    LogEntry,
    SheetHead,
    Tip,
    joined,
    size_of,
)
from penncloud.services.files.sheets.saving import Saver, Workbooks, digest_of, read_file
from penncloud.services.files.sheets.values import SheetValues
from penncloud.services.files.tree.cells import new_id
from penncloud.services.files.tree.document_marks import MARKS
from penncloud.services.files.tree.entries import Denied, Entry, NoSuchEntry, ReadOnly
from penncloud.services.files.tree.paths import PrefetchOptions
from penncloud.services.files.tree.tree import Tree
from penncloud.services.files.writing.script_values import ScriptValues
from penncloud.services.formats.readings import Reading, readings_of
from penncloud.services.sheets.model import Dialect, Format, Kind, Range
from penncloud.services.sheets.protocol import Result
from penncloud.services.sheets.spreadsheets import (
    CannotOpen,
    Spreadsheets,
    kind_of,
)
from penncloud.store.table import Conflict, Unavailable

# For this long after the last save, the log stays for editors that are offline.
KEPT_S: Final = 7 * 86_400.0
# The search for a change that cannot be saved takes the most.
_MAX_STEPS: Final = 20
_MAX_READS: Final = 5
_LONGEST_PAUSE_S: Final = 3600.0
# The job pauses between two saves in proportion to their work. With indexing, they take about 1% of a core.
_CELLS_PER_PAUSE_S: Final = 1000
_MAX_PAUSE_S: Final = 120.0
_LOG_CACHE_BYTES: Final = 8 * 1024 * 1024
_OUTLINE_CACHE_BYTES: Final = 2 * 1024 * 1024
_VALUE_CACHE_BYTES: Final = 32 * 1024 * 1024


def _kind(file: Entry) -> Kind:
    kind = None if file.is_folder else kind_of(file.name)
    if kind is None:
        raise NotEditable(tr("“{name}” is not an xlsx or CSV file", name=file.name))
    return kind


def _codec_in(head: SheetHead) -> str:
    return head.format.codec if isinstance(head.format, Dialect) else ""


class _KnownOutlines(NamedTuple):
    outlines: Outlines
    key: str  # of the log at their position
    saved_position: int  # of the head at that time


def _pause_s(head: SheetHead) -> float:
    cells = sum(each.cells for each in head.extents)
    return min(max(cells / _CELLS_PER_PAUSE_S, SHEET_SAVING.delay_s), _MAX_PAUSE_S)


class Sheets:
    """Opens, reads and saves spreadsheets.

    The methods raise FilesError, and errors that are `retryable`.
    """

    def __init__(self, documents: Documents, spreadsheets: Spreadsheets) -> None:
        self.spreadsheets = spreadsheets
        self.trees = documents.trees
        self._documents = documents
        self._environment = documents.trees.environment
        self._workbooks = Workbooks(spreadsheets)
        self._turns = KeyedLock(self._environment.reactor)
        self._logs: Cache[bytes, Log] = Cache("sheet_logs", _LOG_CACHE_BYTES)
        self._outlines: Cache[str, _KnownOutlines] = Cache("logged_outlines", _OUTLINE_CACHE_BYTES)
        self._values: Cache[tuple[str, str | None], SheetValues] = Cache(
            "sheet_values", _VALUE_CACHE_BYTES
        )

    async def open_file(self, visitor: Visitor, address: Address) -> Document[Read]:
        """Return the document of a spreadsheet. The file is not parsed, and does not change."""
        folder, file = await visitor.find(self.trees, address)
        _kind(file)
        return await self._documents.open_found(visitor, address, (folder, file), as_text=False)

    async def open_path(
        self, home: Home, names: Sequence[str], level: type[Level]
    ) -> Document[Level]:
        """Like `open_file`, for a path. It takes fewer reads if `home` is from `Files.for_request`."""
        await home.own.read_ahead(names, PrefetchOptions(is_file=True))
        place, folder, entry = await home.places.walk(names)
        file = place.seen_on_path(entry, names)
        if level.right > Read.right and not file.can_change:
            raise ReadOnly
        if file.hides_view:
            raise Denied("download")
        _kind(file)
        document = await Documents(home.places.trees).open_found(
            User(home.own.user), Address(place.tree.user, entry.id), (folder, file), as_text=False
        )
        return document.require(level)

    def turn(self, document_id: str, work: str) -> AbstractAsyncContextManager[bool]:
        """Return this process's lock for one kind of work on a spreadsheet."""
        return self._turns.hold(document_id, work)

    async def workbook(self, document: Document[Read]) -> tuple[Log, Result]:
        """Return a spreadsheet's log, and its workbook with all logged changes applied."""
        async with self.turn(document.id, "read"):
            log, tree, file = await self.current(document)
            with suppress(NotEditable):
                return log, await self._workbooks.read(tree, file, log.head.format, log.unsaved)
            await self.save(document.id)  # This skips a change that is the cause.
            log, tree, file = await self.current(document)
            return log, await self._workbooks.read(tree, file, log.head.format, log.unsaved)

    async def as_xlsx(self, document: Document[Read]) -> bytes:
        """Return a CSV file as a workbook, with all logged changes. Raises CannotOpen."""
        log, tree, file = await self.current(document)
        content, name = await read_file(tree, file), file.name.rpartition(".")[0]
        return await self.spreadsheets.convert_csv(
            tree.user, log.head.format, content, joined(log.unsaved), name
        )

    async def values(
        self, document: Document[Read], sheet: str | None, area: Range, codec: str = ""
    ) -> Result:
        """Return `Spreadsheets.values` with all logged changes. See `Cells.read` for `codec`."""
        log, tree, file = await self.current(document)
        kind: Format = log.head.format
        if codec and isinstance(kind, Dialect) and not kind.codec.startswith("utf-"):
            kind = Dialect(kind.separator, codec)
        key, state = (document.id, sheet and sheet.lower()), (log.tip, kind)
        in_thread = self._environment.run_in_thread
        if (whole := self._values.get(key, state)) is None:
            content, operations = await read_file(tree, file), joined(log.unsaved)
            result = await self.spreadsheets.values(
                document.author, kind, content, operations, sheet, area, prefers_whole=True
            )
            if not result.is_whole:
                return result
            whole = await in_thread(SheetValues.of, result)
            self._values.put(key, whole, state, size_bytes=whole.size_bytes)
        return await in_thread(whole.within, area)

    async def outlines(self, document: Document[Read]) -> tuple[Log, Outlines | None]:
        """Return a spreadsheet's log, and the outlines at its end if they follow from earlier ones."""
        log, tree, file = await self.current(document)
        outlines = None
        if known := self._outlines.get(document.id):
            outlines = await self._continue(log, known)
            # After a save, the file tells more. But reading it is only worth it if the log cannot tell.
            has_better = outlines is None or outlines.unsure or self._workbooks.remembered(file)
            if known.saved_position != log.head.position and has_better:
                outlines = None
        if outlines is None:
            outlines = await self._follow(log, await self._saved_outlines(log, tree, file))
        if outlines:
            known = _KnownOutlines(outlines, log.tip.key, log.head.position)
            size_bytes = len(msgspec.json.encode(outlines.sheets))
            self._outlines.put(document.id, known, size_bytes=size_bytes)
        return log, outlines

    async def _saved_outlines(self, log: Log, tree: Tree[Read], file: Entry) -> Outlines:
        return Outlines.of_bare(log.head) or Outlines(
            log.head.position, await self._workbooks.outlines(tree, file, log.head.format)
        )

    async def _continue(self, log: Log, known: _KnownOutlines) -> Outlines | None:
        later = log.since(known.outlines.position)
        if later is None or known.key != (later[0].after if later else log.tip.key):
            return None
        return await self._follow(log, known.outlines)

    async def _follow(self, log: Log, known: Outlines) -> Outlines | None:
        async for entry in paced(self._environment, log.since(known.position) or ()):
            if (following := known.after(entry)) is None:
                return None
            known = following
        return known

    async def exact_outlines(self, document: Document[Read]) -> tuple[Log, Outlines]:
        """Like `outlines`, by having the child process apply all logged changes."""
        await self.save(document.id)
        log, tree, file = await self.current(document)
        if log.is_saved:
            return log, await self._saved_outlines(log, tree, file)
        log, result = await self.workbook(document)
        return log, Outlines(log.position, result.sheets)

    async def readings(self, document: Document[Read]) -> list[Reading]:
        """Return the readings of a CSV file, or [] if it is Unicode or cannot be opened."""
        head, in_thread = await document.row.get(SHEET), self._environment.run_in_thread
        codec = _codec_in(head) if head and head.etag == document.file.etag else ""
        if codec.startswith("utf-"):
            return []
        with suppress(NotEditable):
            content = await read_file(self.trees.tree(document.address.owner), document.file)
            if not codec:
                readings = await in_thread(readings_of, content)
                if readings:
                    codec = _codec_in((await self.current(document))[0].head)
            return await in_thread(readings_of, content, codec) if codec else []
        return []

    async def choose_codec(
        self, document: Document[Edit], codec: str, *, is_text: bool = False
    ) -> None:
        """Read a file that is not Unicode in another encoding. Its bytes stay.

        `is_text`: the user is in the editor of texts. The other editor follows, if it can open the file.
        """
        if is_text:
            await self._documents.choose_codec(document, codec)
            if await document.row.get(SHEET):
                with suppress(NotEditable):
                    await self._choose_codec(document.id, codec)
        else:
            await self._ensure(self._documents.row(document.id))
            await self._choose_codec(document.id, codec)
            with suppress(NotEditable):
                await self._documents.choose_codec(document, codec)

    @retry_on_conflict
    async def _choose_codec(self, document_id: str, codec: str) -> None:
        saver = await Saver.read(self.trees, self._workbooks, await self.save(document_id))
        if await saver.reread(codec):
            await self.save(document_id)

    async def check_growth(self, log: Log, entries: Sequence[LogEntry]) -> None:
        """Check that new log entries do not make the file too large. Raises BadChange, Conflict.

        They are applied as a trial only if the last one may exceed a limit.
        """
        extents = extents_after(
            await log.extents(), (x for each in entries[:-1] for x in each.decode())
        )
        kind, waiting = log.head.format, [*log.unsaved, *entries]
        if not may_outgrow(
            kind, extents, entries[-1].decode(), log.head.file_bytes, size_of(waiting)
        ):
            return
        tree = self.trees.tree(log.address.owner)
        _, file = await tree.find_id(log.address.entry_id)
        if file.etag != log.head.etag:
            raise Conflict(0, None)
        content = await read_file(tree, file)
        try:
            await self.spreadsheets.apply(tree.user, kind, content, joined(waiting))
        except CannotOpen as error:
            raise BadChange(message_of(error)) from error

    async def current(self, document: Document[Read]) -> tuple[Log, Tree[Read], Entry]:
        """Return a spreadsheet's log, and the file to which its unsaved changes apply."""
        row = self._documents.row(document.id)
        for _ in range(_MAX_READS):
            try:
                log = await self._load(row)
            except NoSuchDocument:
                await self._ensure(row)
                log = await self._load(row)
            tree = self.trees.tree(log.address.owner)
            _, file = await tree.find_id(log.address.entry_id)
            if file.etag == log.head.etag:
                return log, tree, file
            await self.save(document.id, 0)
        raise Unavailable("the file is being replaced")

    async def _load(self, row: Row) -> Log:
        """Like `Log.load`, but read only the entries that this process has not seen."""
        log = None
        if known := self._logs.get(row.name):
            with suppress(Conflict):
                await (copy := known.copy()).catch_up()
                log = copy
        log = log or await Log.load(self._environment, row)
        self._logs.put(row.name, log, size_bytes=log.size_bytes)
        return log

    @retry_on_conflict
    async def _ensure(self, row: Row) -> None:
        slot, existing = await row.read_many((HEAD, SHEET))
        if slot.value is None:
            raise NoSuchDocument
        if existing:
            return
        tree = self.trees.tree(slot.value.owner)
        _, file = await tree.find_id(slot.value.file_id)
        # The user may have chosen the encoding in the editor of texts.
        codec = slot.value.codec if slot.value.etag == file.etag else ""
        known, extents = await self._workbooks.examine(tree, file, _kind(file), codec)
        digest = await digest_of(tree, await read_file(tree, file))
        mark = await tree.row.get(MARKS[file.id])
        tip = Tip(mark.sheet.position if mark and mark.sheet else 0, new_id(self._environment))
        head = SheetHead(
            format=known,
            position=tip.position,
            digest=digest,
            etag=file.etag,
            extents=extents,
            saved_at=tree.now(),
            file_bytes=file.size,
        )
        await row.mutate([slot.if_unchanged(), *existing.replace(head), TIP.put(tip)])

    @retry_on_conflict
    async def save(self, document_id: str, position: int | None = None) -> Log:
        """Merge outside changes of the file, and write the log to it: up to a position, or completely."""
        row = self._documents.row(document_id)
        async with self.turn(document_id, "save"):
            await follow(self.trees, row)
            log = await self._load(row)
            position = log.position if position is None else position
            for _ in range(_MAX_STEPS):
                saver = await Saver.read(self.trees, self._workbooks, log)
                if not await saver.step(position):
                    break
                await log.catch_up()
            return log

    async def write_script_values(self, document_id: str) -> bool:
        """See `ScriptValues`."""
        with suppress(NoSuchDocument, NotEditable, NoSuchEntry):
            log = await self._load(self._documents.row(document_id))
            if any(each.is_by_script for each in log.unsaved):
                saved = await self.save(document_id, log.position)
                return saved.head.position > log.head.position
        return False

    @retry_on_conflict
    async def request_cleaning(self, document_id: str) -> None:
        """Log an empty edit, so that the next save removes the copies of deleted values from the file."""
        log = await Log.load(self._environment, self._documents.row(document_id))
        if log.is_saved:
            await log.append([LogEntry()])
            await self.trees.storage.common.jobs.report_change(SHEET_SAVING, document_id)

    async def look_after(self, document_id: str) -> float | None:
        """Run the `SHEET_SAVING` job: save pending edits, and delete the log of an idle spreadsheet."""
        row, now = self._documents.row(document_id), self._environment.now()
        slot, tip = await row.read_many((SHEET, TIP))
        if (head := slot.value) is None or tip.value is None:
            return None
        await IdempotencyMarks(row, APPENDED, self._environment.now).delete_expired()
        idle_s, delay_s = now - head.saved_at, SHEET_SAVING.delay_s
        if head.position != tip.value.position:
            # The edits can have to wait: for space, for a lock, or for their file to leave the trash.
            with suppress(NotEditable, NoSuchEntry):
                if idle_s < _pause_s(head) or (await self.save(document_id)).is_saved:
                    return now + delay_s
            return now + min(max(idle_s / 10, delay_s), _LONGEST_PAUSE_S)
        if idle_s < KEPT_S:
            return head.saved_at + KEPT_S
        await row.delete_all(SHEET_LOG.through(head.position))
        return None

    async def unsaved_content(self, tree: Tree[Read], file: Entry, row: Row) -> bytes | None:
        """Return a file's content with its unsaved spreadsheet or text edits, or None if there are none.

        Nothing is written, so this also works on a backup.
        """
        with suppress(NoSuchDocument, NotEditable, CannotOpen):
            log = await Log.load(tree.environment, row)
            mark, saved = await tree.row.get(MARKS[file.id]), log.head
            position, digest = saved.position, saved.digest
            if mark and mark.sheet and mark.sheet.position > position:
                position, digest = mark.sheet.position, mark.sheet.digest
            if (operations := joined(log.since(position) or ())) != b"[]":
                content = await read_file(tree, file)
                if await digest_of(tree, content) == digest:
                    result = await self.spreadsheets.apply(
                        tree.user, saved.format, content, operations
                    )
                    return result.data
        return await unsaved_content(tree, file, row)


class SheetHistoryDeletion(HistoryDeletion):
    """Deletes a file's history, including the saved part of a spreadsheet's log with its earlier values."""

    async def delete(self, tree: Tree[Manage], file_id: str) -> None:
        await super().delete(tree, file_id)
        mark = await tree.row.get(MARKS[file_id])
        if mark and mark.sheet:
            # Later, this save would make a version of the values that the script has replaced.
            await tree.storage.common.offered(ScriptValues).write_script_values(mark.document_id)
            row = self._documents.row(mark.document_id)
            document, head = await row.read_many((HEAD, SHEET))
            if head.value and document.value and document.value.address == (tree.user, file_id):
                await row.delete_all(SHEET_LOG.through(head.value.position))
