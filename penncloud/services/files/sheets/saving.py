"""Keeps a spreadsheet's file and log in step. Any number of processes can do this at once.

As for a text, the mutation that stores changes in the owner's row also writes the file's mark, and the head
follows the mark. So a crash in between repeats no change and loses none. The log is read before the file,
and the file before its mark.

The *head* is the spreadsheet's state at its last save, see `rows`. The file's *mark* tells how much of the
log the file contains.
"""

from __future__ import annotations

import hashlib
from collections.abc import Sequence
from contextlib import suppress
from typing import Final

import msgspec
from attrs import frozen
from msgspec.structs import replace
from twisted.logger import Logger

from penncloud.platform.cache import Cache
from penncloud.platform.i18n import message_of, speaking, tr, translate, trc
from penncloud.platform.text.decoding import decode, find_codec
from penncloud.services.base.records import Slot
from penncloud.services.base.rights import Edit, Read
from penncloud.services.files.contents.text_formats import NotEditable
from penncloud.services.files.documents.replica import NoSuchDocument
from penncloud.services.files.documents.rows import DOCUMENT_ROWS
from penncloud.services.files.documents.saving import (
    EMPTIED_S,
    continues_stretch,
    read_content,
    tree_of_author,
)
from penncloud.services.files.history.versions import add_typed_version
from penncloud.services.files.home.trees import Trees
from penncloud.services.files.sheets.changes import (
    extents_of,
    list_values,
    moves_cells,
    written_rows,
)
from penncloud.services.files.sheets.log import Log
from penncloud.services.files.sheets.notifications import notify_of_unsaved
from penncloud.services.files.sheets.rows import (
    SHEET_LOG,
    TIP,
    Extent,
    LogEntry,
    SheetHead,
    Tip,
    joined,
    size_of,
)
from penncloud.services.files.tree.aside import is_being_replaced
from penncloud.services.files.tree.cells import if_unchanged, new_id
from penncloud.services.files.tree.document_marks import MARKS, Mark, SheetMark
from penncloud.services.files.tree.entries import Changed, Entry, NameTaken, numbered_name
from penncloud.services.files.tree.tree import Tree
from penncloud.services.files.writing.locked_files import FileLocked, check_unlocked
from penncloud.services.files.writing.uploads import Uploads
from penncloud.services.formats.readings import continued_codec
from penncloud.services.identity.quotas import QuotaExceeded
from penncloud.services.previews.renderer import RenderingFailed
from penncloud.services.sheets.model import (
    MAX_COLUMNS,
    Dialect,
    ExtendRanges,
    ExtendTable,
    Format,
    Kind,
    SetCells,
    SheetOutline,
)
from penncloud.services.sheets.protocol import Result
from penncloud.services.sheets.spreadsheets import (
    CannotOpen,
    NoSuchSheet,
    Spreadsheets,
    check_size,
    format_of,
    kind_of,
)
from penncloud.store.table import Conflict, SubOperation

# At least this much of the saved log stays, for editors that have been offline.
KEPT_BYTES: Final = 1024 * 1024
_CACHE_BYTES: Final = 32 * 1024 * 1024
_SEARCHED_VERSIONS: Final = 5
_RELOAD: Final = LogEntry(reloads=True)

_log = Logger()


async def read_file(tree: Tree[Read], file: Entry) -> bytes:
    """Return the content of a spreadsheet file. Raises NotEditable if it is too large."""
    try:
        check_size(file.size)
    except CannotOpen as error:
        raise NotEditable(message_of(error)) from error
    return await read_content(tree, file)


async def digest_of(tree: Tree[Read], content: bytes) -> str:
    return (await tree.environment.run_in_thread(hashlib.sha256, content)).hexdigest()


class Workbooks:
    """Caches the workbooks that child processes have parsed, because all editors of a file ask at once."""

    def __init__(self, spreadsheets: Spreadsheets) -> None:
        self.spreadsheets = spreadsheets
        self._cache: Cache[tuple[str, str], Result | str] = Cache("workbooks", _CACHE_BYTES)
        self._outlines: Cache[str, Sequence[SheetOutline]] = Cache("outlines", _CACHE_BYTES // 16)
        # By digest. The editor of texts replaces its own saves of a CSV file without a version.
        self.typed: Cache[str, bytes] = Cache("typed_tables", _CACHE_BYTES // 4)

    def remember(self, file: Entry, outlines: Sequence[SheetOutline]) -> None:
        size_bytes = len(msgspec.json.encode(outlines))
        self._outlines.put(file.id, outlines, file.etag, size_bytes=size_bytes)

    def remembered(self, file: Entry) -> Sequence[SheetOutline] | None:
        return self._outlines.get(file.id, file.etag)

    async def outlines(self, tree: Tree[Read], file: Entry, kind: Format) -> Sequence[SheetOutline]:
        return self.remembered(file) or (await self.read(tree, file, kind)).sheets

    async def examine(
        self, tree: Tree[Read], file: Entry, kind: Kind, codec: str = ""
    ) -> tuple[Format, tuple[Extent, ...]]:
        """Return the format and sheet sizes of a file that was written elsewhere. Raises NotEditable."""
        sheets = (await self.read(tree, file, format_of(kind, file.name, codec))).sheets
        return format_of(kind, file.name, sheets[0].codec), extents_of(sheets)

    async def read(
        self, tree: Tree[Read], file: Entry, kind: Format, entries: Sequence[LogEntry] = ()
    ) -> Result:
        """Return the workbook of a file after some changes. Raises NotEditable."""
        operations, key = joined(entries), (tree.user, file.id)
        state = file.etag, await digest_of(tree, operations)
        found = self._cache.get(key, (state, kind))
        if found is None:
            try:
                content = await read_file(tree, file)
                if kind != "xlsx" and file.is_typed:
                    self.typed.put(await digest_of(tree, content), content, size_bytes=len(content))
                found = await self.spreadsheets.read(tree.user, kind, content, operations)
                if isinstance(kind, Dialect) and not kind.codec:
                    kind = replace(kind, codec=found.sheets[0].codec)  # for the next request
                self._cache.put(key, found, (state, kind), size_bytes=len(found.data))
            except CannotOpen as error:
                self._cache.put(key, found := message_of(error), (state, kind))
        if isinstance(found, str):
            raise NotEditable(found)
        return found


@frozen
class Saver:
    """Performs one step of saving a spreadsheet's logged edits to its file, or merging changes of the file.

    It starts from the state that `read` has found.
    """

    _trees: Trees
    _workbooks: Workbooks
    _log: Log
    _tree: Tree[Read]
    _file: Entry
    _slot: Slot[Mark]
    _mark: Mark

    @staticmethod
    async def read(trees: Trees, workbooks: Workbooks, log: Log) -> Saver:
        """Read the current state of the log's file, and return a saver for it. Raises NoSuchEntry."""
        tree = trees.tree(log.address.owner)
        _, file = await tree.find_id(log.address.entry_id)
        slot = await tree.row.read(MARKS[file.id])
        if slot.value is None or DOCUMENT_ROWS.row(slot.value.document_id) != log.row.name:
            raise NoSuchDocument
        return Saver(
            trees=trees,
            workbooks=workbooks,
            log=log,
            tree=tree,
            file=file,
            slot=slot,
            mark=slot.value,
        )

    async def step(self, position: int) -> bool:
        """Take one step towards saving the log up to `position`. Return False if nothing can be done now.

        Raises NotEditable while the file is no spreadsheet.
        """
        head, file, mark = self._log.head, self._file, self._mark.sheet
        # After these errors somebody else has made a step.
        with suppress(Conflict, Changed, NameTaken):
            try:
                if mark and mark.position > head.position:
                    await self._follow_mark(mark)
                elif file.etag != head.etag:
                    if not file.size and 0 <= self._tree.now() - (file.uploaded or 0) < EMPTIED_S:
                        return False
                    await self._follow_file()
                elif self._log.unsaved and all(each.reloads for each in self._log.unsaved):
                    await self._advance(replace(head, position=self._log.position))
                elif head.position < position and not await is_being_replaced(self._tree, file):
                    await self._save()
                else:
                    return False
            except FileLocked:
                return False  # The changes wait in the log until the app has closed the file.
            except QuotaExceeded:
                if not head.lacks_space:
                    await self._store(replace(head, lacks_space=True))
                return False
        return True

    # -- from the log to the file ----------------------------------------------------------------------

    async def _save(self) -> None:
        """Write the unsaved changes to the file.

        If they cannot be applied, retry with the first half. A single change that still fails is skipped.
        """
        await check_unlocked(self._tree, self._file.id)
        head, entries = self._log.head, self._log.unsaved
        content = await read_file(self._tree, self._file)
        while (result := await self._apply(content, entries)) is None:
            if len(entries) == 1:
                await self._skip(entries[0])
                return
            entries = entries[: len(entries) // 2]
        mark = SheetMark(head.position + len(entries), await digest_of(self._tree, result.data))
        tree, file, now = self._tree_of(entries), self._file, self._tree.now()
        if result.data == content:
            await tree.writable_row().mutate([if_unchanged(file), *self._marking(mark)])
        else:
            # A spreadsheet has no history, so only a version keeps what somebody else overwrites.
            is_same_author = file.author == await tree.author()
            goes_on = is_same_author and continues_stretch(head.saved_at, head.stretch_began, now)
            written = await Uploads(tree).write_file(
                file.folder,
                file.name,
                result.data,
                replace=file.version,
                must_replace=True,
                keeps_version=not goes_on,
                is_typed=True,
                operations=self._marking(mark),
            )
            self._workbooks.remember(written, result.sheets)
            began = head.stretch_began if goes_on else now
            head = replace(head, etag=written.etag, file_bytes=written.size, stretch_began=began)
        head, extents = replace(head, cleaned_etag=head.etag), extents_of(result.sheets)
        await self._advance(
            replace(head, position=mark.position, digest=mark.digest, extents=extents)
        )

    async def _apply(self, content: bytes, entries: Sequence[LogEntry]) -> Result | None:
        """Apply log entries to a file's content. Return None if that gives no file that opens.

        Raises RenderingFailed for other causes.
        """
        spreadsheets, owner, kind = (
            self._workbooks.spreadsheets,
            self._tree.user,
            self._log.head.format,
        )
        for _ in range(2):
            try:
                return await spreadsheets.apply(owner, kind, content, joined(entries))
            except CannotOpen:
                return None
            except RenderingFailed as error:
                _log.warn("cannot apply changes to a spreadsheet: {error}", error=str(error))
                # If this fails too, the machine is at fault, and the changes have to wait.
                await spreadsheets.read(owner, kind, content)
        return None

    async def _skip(self, entry: LogEntry) -> None:
        head = self._log.head
        if moves_cells(entry.decode()):
            # The later changes would land in the wrong cells.
            await self._keep_values(self._log.unsaved, SheetMark(self._log.position, ""))
        else:
            mark = SheetMark(head.position + 1, head.digest, has_skipped=True)
            await self._keep_values([entry], mark)

    async def _keep_values(self, entries: Sequence[LogEntry], mark: SheetMark) -> None:
        """Save the values of changes that cannot be applied, in a text file beside the spreadsheet."""
        tree, file = self._tree_of(entries), self._file
        text = await tree.environment.run_in_thread(list_values, self._log.head.extents, entries)
        if not text:
            await tree.writable_row().mutate(self._marking(mark))
            return
        with speaking(await self._trees.storage.common.locales.of(tree.user)):
            remark = translate(trc("in the name of a file", "last edits"))
            advice = translate(
                tr(
                    "These values are not in the spreadsheet. Copy each block, and paste it at"
                    " the cell that is named above it."
                )
            )
        name = await tree.free_name(file.folder, numbered_name(f"{file.name}.txt", remark))
        marking = self._marking(replace(mark, list_name=name))
        await Uploads(tree).write_file(
            file.folder, name, f"{advice}\n{text}".encode(), operations=marking
        )

    def _marking(self, mark: SheetMark) -> list[SubOperation]:
        return self._slot.replace(replace(self._mark, sheet=mark, awaited_until=0.0))

    def _tree_of(self, entries: Sequence[LogEntry]) -> Tree[Edit]:
        author = next((x.author for x in reversed(entries) if x.author), self._file.author)
        return tree_of_author(self._trees, self._tree.user, author)

    # -- from the file to the log ----------------------------------------------------------------------

    async def _follow_mark(self, mark: SheetMark) -> None:
        log = self._log
        head = replace(log.head, position=mark.position, digest=mark.digest, etag="")
        if mark.is_set_aside:
            authors = [each.author for each in log.unsaved[: mark.position - log.head.position]]
            await notify_of_unsaved(self._tree, self._file, self._mark.document_id, mark, authors)
        if mark.position > log.position:
            # Unless the log has grown meanwhile, a backup has an older log than file.
            tip = Tip(mark.position, new_id(self._tree.environment))
            await log.row.mutate([TIP.if_value(log.tip), TIP.put(tip), *log.replace_head(head)])
        elif mark.has_skipped:
            await log.append([_RELOAD], log.replace_head(replace(head, skipped=mark.position)))
        else:
            await self._advance(head)

    async def _follow_file(self) -> None:
        log, tree, file = self._log, self._tree, self._file
        kind, has_edits = kind_of(file.name) or log.head.kind, joined(log.unsaved) != b"[]"
        try:
            content = await read_file(tree, file)
            digest, known = await digest_of(tree, content), log.head.format
            if (digest, kind) == (log.head.digest, log.head.kind):
                extents = extents_of(await self._workbooks.outlines(tree, file, known))
            else:
                codec = await self._continued_codec(content)
                known, extents = await self._workbooks.examine(tree, file, kind, codec)
        except NotEditable:
            if not has_edits:
                raise
            await self._keep_edits(await self._find_base())
            return
        head = replace(
            log.head,
            format=known,
            etag=file.etag,
            digest=digest,
            extents=extents,
            file_bytes=file.size,
        )
        if digest == log.head.digest:
            await self._store(head)
            return
        if has_edits:
            base = await self._find_base()
            if base is None or not await self._can_merge(base, content, head):
                await self._keep_edits(base)
                return
        await log.append([_RELOAD], log.replace_head(replace(head, stretch_began=0.0)))

    async def _continued_codec(self, content: bytes) -> str:
        """Return the codec for the new content of a CSV file that was not Unicode, or ""."""
        known, in_thread = self._log.head.format, self._tree.environment.run_in_thread
        if not isinstance(known, Dialect) or known.codec.startswith("utf-"):
            return ""
        detected = await in_thread(find_codec, content)
        if detected == known.codec or detected.startswith("utf-"):
            return detected
        base = await self._find_base()
        # Without the old content, its words cannot be compared, and the old codec is the best guess.
        earlier = await in_thread(decode, content if base is None else base, known.codec)
        return await in_thread(continued_codec, content, earlier.text, known.codec)

    async def reread(self, codec: str) -> bool:
        """Read a CSV file that is not Unicode in another encoding. Return whether the log has grown.

        Raises NotEditable, Conflict.
        """
        log, known = self._log, self._log.head.format
        if not isinstance(known, Dialect) or known.codec.startswith("utf-") or known.codec == codec:
            return False
        if self._file.etag != log.head.etag or not log.is_saved:
            raise NotEditable(tr("this file has changes that are not saved yet; try again later"))
        known, extents = await self._workbooks.examine(self._tree, self._file, log.head.kind, codec)
        head = replace(log.head, format=known, extents=extents)
        await log.append([_RELOAD], log.replace_head(head))
        return True

    async def _find_base(self) -> bytes | None:
        """Return the content on which the unsaved changes were made, if it still exists."""
        tree, file = self._tree, self._file
        for version in reversed((await tree.versions(file))[-_SEARCHED_VERSIONS:]):
            with suppress(NotEditable):
                content = await read_file(tree, version.of(file))
                if await digest_of(tree, content) == self._log.head.digest:
                    return content
        return self._workbooks.typed.get(self._log.head.digest)

    async def _can_merge(self, base: bytes, content: bytes, new: SheetHead) -> bool:
        """Return whether the unsaved changes only set cells, in rows that are the same in both contents."""
        operations = [each for entry in self._log.unsaved for each in entry.decode()]
        shapes = [
            [replace(x, cells=0, is_bare=False) for x in each.extents]
            for each in (self._log.head, new)
        ]
        only_fills = all(isinstance(x, SetCells | ExtendTable | ExtendRanges) for x in operations)
        if shapes[0] != shapes[1] or not only_fills:
            return False
        written = written_rows(operations)
        with suppress(CannotOpen, NoSuchSheet):
            for sheet in {sheet for sheet, _ in written}:
                rows = [row for each, row in written if each == sheet]
                before = await self._rows(self._log.head.format, base, sheet, rows)
                if before != await self._rows(new.format, content, sheet, rows):
                    return False
            return True
        return False

    async def _rows(
        self, kind: Format, content: bytes, sheet: int, rows: Sequence[int]
    ) -> list[bytes]:
        top, spreadsheets = min(rows), self._workbooks.spreadsheets
        area = top, 0, max(rows), MAX_COLUMNS - 1
        result = await spreadsheets.values(self._tree.user, kind, content, (), sheet, area)
        found = msgspec.json.decode(result.data, type=list[msgspec.Raw])
        return [bytes(found[row - top]) for row in rows if row - top < len(found)]

    async def _keep_edits(self, base: bytes | None) -> None:
        """Store the unsaved changes of a file that has been replaced, if possible as a version."""
        entries, position = self._log.unsaved, self._log.position
        result = None if base is None else await self._apply(base, entries)
        if result is None:
            await self._keep_values(entries, SheetMark(position, ""))
        else:
            marking = self._marking(
                SheetMark(position, await digest_of(self._tree, result.data), is_version=True)
            )
            await add_typed_version(self._tree_of(entries), self._file.id, result.data, marking)

    async def _advance(self, head: SheetHead) -> None:
        """Record that the spreadsheet is saved up to a later log position, and delete old log entries."""
        log = self._log
        added_bytes = size_of(log.unsaved[: head.position - log.head.position])
        head = replace(head, recent_bytes=head.recent_bytes + added_bytes)
        if head.recent_bytes > KEPT_BYTES:
            await log.row.delete_all(SHEET_LOG.through(head.recent_from))
            head = replace(head, recent_from=head.position, recent_bytes=0)
        await self._store(replace(head, saved_at=self._tree.now(), lacks_space=False))

    async def _store(self, head: SheetHead) -> None:
        await self._log.row.mutate(self._log.replace_head(head))
