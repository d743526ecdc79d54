"""A process's in-memory copy of the latest entries of a spreadsheet's change log."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from attrs import define, evolve, field
from msgspec.structs import replace

from penncloud.platform.environment import Environment
from penncloud.platform.scheduling.long_work import paced
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.records import ChangeLog, Loaded, LogExpired, Range, Row
from penncloud.services.files.documents.replica import NoSuchDocument
from penncloud.services.files.documents.rows import HEAD
from penncloud.services.files.home.addresses import Address
from penncloud.services.files.sheets.changes import extents_after
from penncloud.services.files.sheets.rows import (
    SHEET,
    SHEET_LOG,
    TIP,
    Extent,
    LogEntry,
    SheetHead,
    Tip,
    size_of,
)
from penncloud.services.files.tree.cells import new_id
from penncloud.store.table import PAGE_CELLS, Conflict, SubOperation

# With more, edits wait until the file is written.
MAX_UNSAVED_BYTES: Final = 2 * 1024 * 1024
_CHANGE_LOG: Final = ChangeLog(SHEET_LOG, is_consecutive=True)


@define(eq=False)
class Log:
    """A spreadsheet's change log in memory, from the second-to-last save on. Call one method at a time."""

    _environment: Environment
    row: Row
    address: Address
    head: SheetHead
    tip: Tip
    head_version: int = -1
    document_version: int = -1  # of the document's head, whose deletion has to stop all writes
    appended_version: int = -1  # of the row, after the last `append`
    _entries: list[LogEntry] = field(factory=list)
    _measured: tuple[int, Sequence[Extent]] | None = None

    @staticmethod
    @retry_on_conflict
    async def load(environment: Environment, row: Row) -> Log:
        """Load the log from a document's row.

        Raises NoSuchDocument, also if the file has never been opened as a spreadsheet.
        """
        document, slot = await row.read_many((HEAD, SHEET))
        if document.value is None or (head := slot.value) is None:
            raise NoSuchDocument
        log = Log(environment, row, document.value.address, head, Tip(head.position, ""))
        await log.catch_up()
        return log

    def copy(self) -> Log:
        """Return an independent copy. Unlike the other methods, this can be called at any time."""
        return evolve(self, entries=list(self._entries))

    @property
    def position(self) -> int:
        return self.tip.position

    @property
    def unsaved(self) -> list[LogEntry]:
        return self.since(self.head.position) or []

    @property
    def is_saved(self) -> bool:
        return self.head.position == self.position

    @property
    def is_full(self) -> bool:
        return size_of(self.unsaved) > MAX_UNSAVED_BYTES

    @property
    def size_bytes(self) -> int:
        """The memory that its entries take."""
        return size_of(self._entries)

    def since(self, position: int) -> list[LogEntry] | None:
        """Return the entries after a position, if they are in memory."""
        start = len(self._entries) - (self.position - position)
        return self._entries[start:] if 0 <= start <= len(self._entries) else None

    async def extents(self) -> Sequence[Extent]:
        """Return each sheet's row and column count with unsaved edits. They can be too high until a save."""
        position, extents = self._measured or (self.head.position, self.head.extents)
        async for each in paced(self._environment, self.since(position) or ()):
            extents = extents_after(extents, each.decode())
        self._measured = self.position, extents
        return extents

    async def catch_up(self, ranges: Sequence[Range] = ()) -> Loaded:
        """Read new log entries. Raises NoSuchDocument, and Conflict if the log has to be loaded anew."""
        position, is_incomplete = self.position, True
        entries: list[LogEntry] = []
        while is_incomplete:
            try:
                page, loaded = await _CHANGE_LOG.read_with(
                    self.row, position, PAGE_CELLS, [HEAD, SHEET, TIP], ranges
                )
            except LogExpired as error:
                raise Conflict(0, None) from error
            entries += page.values()
            position, is_incomplete = position + len(page), page.more
        document, head, tip = loaded[HEAD].value, loaded[SHEET].value, loaded[TIP].value
        if document is None or head is None or tip is None:
            raise NoSuchDocument
        # After the restore of a backup, the same position can stand for another state.
        is_continued = self.tip.key in ("", entries[0].after if entries else tip.key)
        if tip.position != position or not is_continued or head.position < self.head.position:
            raise Conflict(0, None)
        self._entries += entries
        self.address, self.document_version, self.tip = document.address, loaded[HEAD].version, tip
        if loaded[SHEET].version != self.head_version:
            self._entries, self._measured = self.unsaved, None
            self.head, self.head_version = head, loaded[SHEET].version
        return loaded

    async def append(
        self, entries: Sequence[LogEntry], operations: Sequence[SubOperation] = ()
    ) -> None:
        """Append entries to the stored log.

        Raises Conflict if the log has grown since it was read. Then catch up.
        """
        tip, linked, puts = self.tip, [], []
        for each in entries:
            linked.append(replace(each, after=tip.key, key=new_id(self._environment)))
            tip = Tip(tip.position + 1, linked[-1].key)
            puts.append(SHEET_LOG[tip.position].put(linked[-1]))
        conditions = HEAD.if_version(self.document_version), TIP.if_value(self.tip)
        result = await self.row.mutate([*conditions, *operations, *puts, TIP.put(tip)])
        self.tip, self.appended_version = tip, result.version
        self._entries += linked

    def replace_head(self, head: SheetHead) -> list[SubOperation]:
        return [SHEET.if_version(self.head_version), SHEET.put(head)]
