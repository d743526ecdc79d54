"""A room: serves all editors of one spreadsheet in this process, in rounds like the room of a text.

An editor loads the workbook with a request, and then sends the messages of `documents.messages`. Its `Hello`
has the position and, as `generation`, the key of its state. An `Update` has a `model.Change` in JSON. The
answer follows the `Entries` that were stored before it.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final
from weakref import WeakKeyDictionary

import msgspec
from msgspec.structs import replace
from twisted.internet.defer import Deferred
from twisted.logger import Logger

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import message_of, tr
from penncloud.platform.logged_failures import failures_logged
from penncloud.platform.scheduling.long_work import paced
from penncloud.services.base.legacy import NEW_FORMATS
from penncloud.services.base.migrations import UpgradePending
from penncloud.services.base.records import Identity
from penncloud.services.base.rights import Edit
from penncloud.services.files.contents.text_formats import NotEditable
from penncloud.services.files.documents import messages
from penncloud.services.files.documents.messages import Message, Person, Update, encode
from penncloud.services.files.documents.participants import Participant, Participants, TimeShares
from penncloud.services.files.documents.presence import MAX_PROCESSES
from penncloud.services.files.documents.room import BaseRoom, answer, send_status
from penncloud.services.files.documents.service import Documents
from penncloud.services.files.sheets.changes import (
    BadChange,
    crosses,
    encode_checked,
    extents_after,
)
from penncloud.services.files.sheets.log import Log
from penncloud.services.files.sheets.rows import (
    SHEET_LOG,
    SHEET_PRESENT,
    SHEET_SAVING,
    LogEntry,
    Tip,
    size_of,
)
from penncloud.services.files.sheets.service import Sheets
from penncloud.services.files.tree.entries import ReadOnly
from penncloud.services.files.writing.locked_files import FileLocked, check_unlocked
from penncloud.services.previews.renderer import RenderingFailed
from penncloud.services.sheets.model import Change, ChartOperation, Operation
from penncloud.store.table import PAGE_CELLS, Conflict

# It also keeps a batch below the number of operations of a mutation.
_BATCH_BYTES: Final = 100_000
_REFUSALS: Final = (BadChange, FileLocked, ReadOnly, RenderingFailed, UpgradePending)
_CHANGES: Final = msgspec.json.Decoder(Change)

_log = Logger()


class Entries(Message, frozen=True):
    """A message with the next entries of the log, including the editor's own."""

    entries: list[LogEntry]


class Behind(Message, frozen=True):
    """Tells an editor that its change is not stored, and must be sent again, adapted to newer entries."""


class Expired(Message, frozen=True):
    """Tells an editor that the log no longer has the entries that follow its state."""


class SheetRoom(BaseRoom):
    _present = SHEET_PRESENT

    def __init__(
        self,
        sheets: Sheets,
        documents: Documents,
        document_id: str,
        participants: Participants,
        shares: TimeShares,
    ) -> None:
        super().__init__(documents, document_id, participants, shares)
        self._sheets = sheets
        self._log: Log | None = None
        self._sent: WeakKeyDictionary[Participant, Tip] = WeakKeyDictionary()

    def _unload(self) -> None:
        self._log = None

    async def _save_all(self) -> None:
        await self._sheets.save(self._id)

    async def _round(self) -> None:
        try:
            self._log = self._log or await Log.load(self._environment, self._row)
            if self.participants:
                await self._serve(self._log)
        except Conflict:
            self._log = None
            self.wake_later()
        if not self.participants:
            self._ended.callback(None)

    async def _serve(self, log: Log) -> None:
        self._begin_round(log.address.owner)
        etag = await self._exchange(log)
        await self._flush()
        self._is_saved = log.is_saved
        self._save_if_due(log, etag)
        await self._end_round(log.document_version)

    async def _exchange(self, log: Log) -> str:
        """Store and send the changes that arrived before the rights check. Return the file's ETag."""
        tips = {
            x: Tip(x.hello.position, x.hello.generation) if x.hello else self._sent[x]
            for x in self.participants
        }
        waiting = {x: x.update for x in tips if x.update and not x.hello}
        jobs = self._trees.storage.common.jobs
        if waiting:
            await jobs.report_change(SHEET_SAVING, self._id)
        loaded = await log.catch_up([SHEET_PRESENT.first(MAX_PROCESSES)])
        older = await self._read_older(log, [each.position for each in tips.values()])
        await self._trees.table.poll_watches()  # for the ends of logins
        allowed, file = await self.participants.check(log.address)
        self._groups.follow(file.groups)
        tips = {each: tips[each] for each in allowed if each in tips}
        answers: dict[Participant, Message] = {}
        if waiting and file.etag == log.head.etag and not log.is_full:
            answers = await self._store(log, {x: waiting[x] for x in tips if x in waiting})
            await jobs.report_change(SHEET_SAVING, self._id)  # A run may have begun meanwhile.
            if len(answers) < len(waiting):
                self.wake_later()
        people = self._presence.update({x.key: x.person for x in tips}, loaded.page(SHEET_PRESENT))
        await self._send(log, tips, older, people)
        for each, message in answers.items():
            answer(each, encode(message))
        return file.etag

    async def _read_older(self, log: Log, positions: Sequence[int]) -> dict[int, list[LogEntry]]:
        """Read a page of older log entries for one editor that is behind. Others wait for later rounds."""
        for each in positions:
            if log.since(each) is None:
                self._follower.read_soon()
                if each > log.position:
                    return {each: []}
                page = await self._row.page(SHEET_LOG.after(each).through(log.position), PAGE_CELLS)
                return {each: page.values()}
        return {}

    async def _store(
        self, log: Log, updates: Mapping[Participant, Update]
    ) -> dict[Participant, Message]:
        """Append the editors' changes to the log with one mutation, and return the response for each.

        Changes without a response wait for the next round.
        """
        self._is_saved = False
        batch: list[LogEntry] = []
        answers: dict[Participant, Message] = {}
        async for sender, update in paced(self._environment, updates.items()):
            visitor = sender.document.visitor
            if size_of(batch) < _BATCH_BYTES and not self._shares.must_wait(visitor):
                with self._shares.spending(visitor, 0.0):
                    try:
                        answers[sender] = await self._accept(log, batch, sender, update)
                    except _REFUSALS as error:
                        reason = sender.connection.translated(message_of(error))
                        answers[sender] = messages.Refused(reason)
        try:
            if batch:
                with self._budget.free():
                    await log.append(batch)
                self._follower.skip_own_write(self._row.name, log.appended_version)
        except Conflict:
            return {}
        return answers

    async def _send(
        self,
        log: Log,
        tips: Mapping[Participant, Tip],
        older: Mapping[int, list[LogEntry]],
        people: dict[str, Person | None],
    ) -> None:
        news, texts = encode(messages.News(people=people)), dict[Tip, str]()
        async for each, tip in paced(self._environment, tips.items()):
            connection, entries = each.connection, older.get(tip.position, log.since(tip.position))
            if each.hello:
                connection.send(encode(messages.State("", b"", each.key, self._presence.people)))
            elif people:
                connection.send(news)
            each.hello, self._sent[each] = None, tip
            send_status(each, ("", log.head.lacks_space, 0))
            if entries and entries[0].after == tip.key:
                if tip not in texts:
                    texts[tip] = encode(Entries([replace(x, author=Identity("")) for x in entries]))
                connection.send(texts[tip])
                self._sent[each] = Tip(tip.position + len(entries), entries[-1].key)
            elif entries is not None and tip != log.tip:
                connection.send(encode(Expired()))
                connection.end()

    def _save_if_due(self, log: Log, etag: str) -> None:
        if self._saving and not self._saving.called:
            return
        now_s = self._clock.seconds()
        self._save_times.update(log, etag, now_s, is_urgent=log.is_full)
        if self._save_times.due_s <= now_s:
            self._save_times.begin(now_s)
            self._saving = Deferred.fromCoroutine(self._save(log.position))
            self._saving.addCallback(self.wake)

    async def _save(self, position: int) -> None:
        with failures_logged(_log, "cannot save a spreadsheet"):
            try:
                await self._sheets.save(self._id, position)
            except NotEditable as error:
                self._end_all(tr("the file has been replaced: {reason}", reason=error))
            except PennCloudError as error:
                _log.info("a spreadsheet is not saved yet: {error}", error=str(error))

    async def _accept(
        self, log: Log, batch: list[LogEntry], sender: Participant, update: Update
    ) -> Message:
        """Add a change to the batch if it is new, valid and free of conflicts. Return the response."""
        author = sender.document.require(Edit).author
        try:
            change = _CHANGES.decode(update.update)
        except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
            raise BadChange(
                tr("a spreadsheet cannot store this: {reason}", reason=str(error))
            ) from error
        unseen = log.since(change.base)
        if unseen is None:
            return Behind()
        if any(each.id == change.id for each in (*unseen, *batch)):
            return messages.Confirmed()
        if any(crosses(change.operations, each) for each in (*unseen, *batch)):
            return Behind()
        if not batch:
            await check_unlocked(self._trees.tree(log.address.owner), log.address.entry_id)
        extents = extents_after(await log.extents(), (x for each in batch for x in each.decode()))
        operations = await self._storable(change.operations)
        entry = LogEntry(change.id, author, encode_checked(log.head.kind, extents, operations))
        await self._sheets.check_growth(log, [*batch, entry])
        batch.append(entry)
        return messages.Confirmed()

    async def _storable(self, operations: list[Operation]) -> list[Operation]:
        """Leave out the chart operations until an upgrade is finalized, because old servers cannot read them.

        A change that has only those raises UpgradePending. Others, such as the undo of a deletion, go on.
        """
        others: list[Operation] = [x for x in operations if not isinstance(x, ChartOperation)]
        migrations = self._trees.storage.common.migrations
        if len(others) == len(operations) or await migrations.is_finalized(NEW_FORMATS):
            return operations
        if not others:
            await migrations.require_finalized(NEW_FORMATS)
        return others or operations
