"""A room: serves all editors that have one document open in this process.

A room works in rounds, whose cost hardly depends on the number of people: it reads the updates of other
processes, checks all rights, stores the waiting updates with one mutation, and sends everybody the same
message. Whatever it stores or sends has arrived before the check. An update starts a round at once, within
the limit of `round_budget`. Those that arrive during a round share the next one.

During continuous typing, most rounds omit the read: the result of the mutation tells whether
another process has appended. Usually none has, see `platform.http.websockets.affinity_key`.
"""

from __future__ import annotations

import math
import zlib
from abc import ABC, abstractmethod
from collections.abc import Callable
from contextlib import suppress
from typing import ClassVar, Final

from twisted.internet.defer import Deferred
from twisted.internet.task import deferLater
from twisted.logger import Logger

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import message_of, tr
from penncloud.platform.logged_failures import failures_logged
from penncloud.platform.scheduling.long_work import chunks, paced
from penncloud.services.base.follower import Follower
from penncloud.services.base.records import Columns, Loaded
from penncloud.services.base.rights import Edit
from penncloud.services.files.contents.text_formats import NotEditable
from penncloud.services.files.documents import messages
from penncloud.services.files.documents.access import watched_rows
from penncloud.services.files.documents.late_edits import LateEdits
from penncloud.services.files.documents.messages import Person, Update, encode
from penncloud.services.files.documents.participants import Participant, Participants, TimeShares
from penncloud.services.files.documents.presence import MAX_PROCESSES, PRESENT, Presence, Present
from penncloud.services.files.documents.renewal import renew
from penncloud.services.files.documents.replica import DocumentState, NoSuchDocument, Replica
from penncloud.services.files.documents.round_budget import RoundBudget
from penncloud.services.files.documents.rows import COMMENT_CHANGES, SAVING, Change
from penncloud.services.files.documents.saving import Saver, SaveTimes
from penncloud.services.files.documents.service import Documents
from penncloud.services.files.documents.shared_text import TextSpoiled
from penncloud.services.files.documents.updates import BadUpdate
from penncloud.services.files.tree.entries import NoSuchEntry, ReadOnly
from penncloud.store.table import Conflict

# The longest time from the beginning of a round to that of the next.
QUIET_S: Final = 5.0
# The delay of a round for what is not urgent, such as a cursor, or for another attempt.
LATER_S: Final = 0.03
# For this long after a read, a round with updates omits it. Only comments and others' cursors wait for it.
READ_S: Final = 0.2
_SENT_AT_ONCE: Final = 50
# Larger updates are stored one at a time.
_BATCH_BYTES: Final = 100_000
_MIN_GENERATION_S: Final = 60.0
# Merging a late edit waits for the store, which does not count against its sender.
_MERGE_S: Final = 0.25
_CONFIRMED: Final = encode(messages.Confirmed())

_log = Logger()


class BaseRoom(ABC):
    """Base class that serves all editors who have one text document or spreadsheet open in this process."""

    _present: ClassVar[Columns[str, Present]] = PRESENT

    def __init__(
        self, documents: Documents, document_id: str, participants: Participants, shares: TimeShares
    ) -> None:
        self.participants = participants
        self._shares = shares
        self._id = document_id
        self._documents = documents
        self._trees = documents.trees
        self._environment = documents.trees.environment
        self._clock = self._environment.reactor
        self._row = documents.row(document_id)
        self._presence = Presence(self._environment, self._row, self._present)
        self._save_times = SaveTimes(self._environment.random.uniform(0, 0.5))
        self._ended: Deferred[None] = Deferred()
        # After an error of the store, the editors reconnect.
        self._follower = Follower(
            self._trees.table, self._clock, self._round, temporary=(), failed=self._ended.errback
        )
        self._budget = RoundBudget(self._clock.seconds)
        self._groups = self._trees.storage.common.group_watches.watch_item(self._follower.read_soon)
        self._is_saved = False
        self._saving: Deferred[None] | None = None

    def wake(self, _: object = None) -> None:
        """Schedule an exchange of updates with the editors. Call it after any change of the participants."""
        if self.participants:
            self._follower.read_soon()
        elif not (self._follower.is_reading or self._ended.called):
            self._ended.callback(None)

    def wake_later(self) -> None:
        """Schedule an exchange that can wait a little for the round of the next update."""
        self._follower.read_soon(LATER_S)

    async def run(self, closed: Callable[[], None]) -> None:
        """Serve the participants until none is left, call `closed`, and write the file."""
        try:
            await self._ended
        except NoSuchEntry:
            self._end_all(message_of(NoSuchDocument()))
        except PennCloudError as error:
            _log.warn("editors of a document have to reconnect: {error}", error=str(error))
        finally:
            closed()
            self._end_all()
            self._follower.stop()
            self._groups.stop()
            self._unload()
        with suppress(PennCloudError):  # The job saves it otherwise.
            await self._presence.leave()
            if self._saving:
                await self._saving
            if not self._is_saved:
                await self._save_all()

    def _end_all(self, reason: str = "") -> None:
        for each in self.participants:
            each.connection.end(reason)

    def _begin_round(self, owner: str) -> None:
        self._budget.begin()
        self._follower.read_soon(QUIET_S)
        self._follower.watch((self._row.name, *watched_rows(self._trees, owner)))

    async def _flush(self) -> None:
        """Let the reactor send the round's messages before anything else is done, and within the budget."""
        await deferLater(self._clock, 0)

    async def _end_round(self, head_version: int) -> None:
        self.participants.recheck(self.wake)
        if self._presence.due_s <= self._clock.seconds():
            with self._budget.free():
                await self._presence.store(head_version)
        self._follower.interval_s = self._budget.end(self._presence.own_part)
        due_s = min(self._presence.due_s, self._save_times.due_s)
        self._follower.read_soon(max(LATER_S, due_s - self._clock.seconds()))

    @abstractmethod
    async def _round(self) -> None:
        """Exchange updates with the connected editors once, and fire `_ended` if none is left."""

    @abstractmethod
    def _unload(self) -> None:
        """Drop the content, which is large and must not wait for the garbage collector."""

    @abstractmethod
    async def _save_all(self) -> None: ...


class Room(BaseRoom):
    def __init__(
        self, documents: Documents, document_id: str, participants: Participants, shares: TimeShares
    ) -> None:
        super().__init__(documents, document_id, participants, shares)
        self._loaded: tuple[Replica, LateEdits] | None = None
        self._cells: Loaded | None = None  # of the last read
        self._read_s = -math.inf
        self._needs_renewal = False
        self._sent = messages.Hello("")  # what the participants have got
        self._summed_position, self._summed_s = -1, self._clock.seconds()

    def request_renewal(self) -> None:
        self._needs_renewal = True

    def _unload(self) -> None:
        self._loaded = None

    async def _save_all(self) -> None:
        await self._documents.save(self._id)

    async def _round(self) -> None:
        try:
            if self._loaded is None:
                replica = await self._load()
                self._loaded = replica, LateEdits(self._environment, replica)
                self._needs_renewal = False
            if self.participants:
                await self._serve(*self._loaded)
        except NotEditable as error:
            self._end_all(tr("the file has been replaced: {reason}", reason=error))
        except Conflict, TextSpoiled:
            self._loaded = None
            for each in self.participants:
                each.hello = each.hello or self._sent
            self._follower.read_soon(LATER_S)
        if not self.participants:
            self._ended.callback(None)

    async def _load(self) -> Replica:
        """Load the document with the text that its file has. An outdated one can have removed text."""
        replica = await Replica.load(self._environment, self._row)
        if any(x.hello and x.document.file.etag != replica.head.etag for x in self.participants):
            return await self._documents.save(self._id)
        return replica

    async def _serve(self, replica: Replica, late_edits: LateEdits) -> None:
        """Do one round: exchange updates with the editors, and save the document if that is due.

        Raises Conflict or TextSpoiled if the replica has become unusable.
        """
        self._begin_round(replica.head.owner)
        etag = await self._exchange(replica, late_edits)
        await self._flush()
        self._is_saved = replica.is_saved
        self._save_if_due(replica, etag)
        await self._end_round(replica.head_version)
        if not replica.is_full and any(each.update for each in self.participants):
            self.wake_later()  # Their senders have used up their time.

    async def _exchange(self, replica: Replica, late_edits: LateEdits) -> str:
        """Store the waiting updates, and send the new ones to the editors. Return the ETag of the file."""
        waiting = {x: x.update for x in self.participants if x.update and not x.hello}
        jobs = self._trees.storage.common.jobs
        if waiting:
            await jobs.report_change(SAVING, self._id)
        recent = self._recent_cells() if waiting and not replica.is_full else None
        loaded, allowed, etag = await self._read(replica, recent)
        if waiting and not replica.is_full:
            reads, position = replica.reads, replica.position
            await self._store({x: waiting[x] for x in allowed if x in waiting}, replica, late_edits)
            await jobs.report_change(SAVING, self._id)  # The first run may have begun meanwhile.
            may_lag = recent is not None and replica.position == position
            if may_lag or replica.has_gap or replica.reads != reads:
                loaded, allowed, etag = await self._read(replica)
        if loaded is recent:
            self._follower.read_soon(READ_S)
        await self._send_news(replica, loaded, allowed)
        return etag

    def _recent_cells(self) -> Loaded | None:
        """Return the cells of the last read if they can be reused in this round, or else None."""
        is_recent = self._clock.seconds() < self._read_s + READ_S and not self._presence.has_others
        return self._cells if is_recent and not any(x.hello for x in self.participants) else None

    async def _read(
        self, replica: Replica, loaded: Loaded | None = None
    ) -> tuple[Loaded, list[Participant], str]:
        """Read new edits from the store unless `loaded` is given, and check the editors' permissions.

        Return the other cells, the participants who may see all that, and the file's ETag.
        """
        early = set(self.participants)  # A later one can know more than the following read.
        if loaded is None:
            loaded = await replica.catch_up([COMMENT_CHANGES], [PRESENT.first(MAX_PROCESSES)])
            self._cells, self._read_s = loaded, self._clock.seconds()
        await self._trees.table.poll_watches()  # for the ends of logins
        allowed, file = await self.participants.check(replica.head.address)
        self._groups.follow(file.groups)
        return loaded, [each for each in allowed if each in early], file.etag

    # -- storing updates -------------------------------------------------------------------------------

    async def _store(
        self, updates: dict[Participant, Update], replica: Replica, late_edits: LateEdits
    ) -> None:
        self._is_saved = False
        batch: dict[Participant, Change] = {}
        async for sender, update in paced(self._environment, updates.items()):
            size_bytes = len(update.update) + sum(len(each.update) for each in batch.values())
            is_late = update.generation != replica.head.generation
            if is_late or size_bytes > _BATCH_BYTES:
                await self._append(replica, batch)
            if replica.is_full or self._shares.must_wait(sender.document.visitor):
                continue
            with self._shares.spending(sender.document.visitor, _MERGE_S if is_late else 0.0):
                if change := await _accept(sender, update, replica, late_edits):
                    batch[sender] = change
        await self._append(replica, batch)

    async def _append(self, replica: Replica, batch: dict[Participant, Change]) -> None:
        if batch:
            with self._budget.free():
                await replica.append(list(batch.values()))
            self._follower.skip_own_write(self._row.name, replica.appended_version)
        while batch:
            answer(batch.popitem()[0], _CONFIRMED)

    # -- sending ---------------------------------------------------------------------------------------

    async def _send_news(
        self, replica: Replica, loaded: Loaded, allowed: list[Participant]
    ) -> None:
        people = self._presence.update({x.key: x.person for x in allowed}, loaded.page(PRESENT))
        common = self._common_messages(replica, people)
        head = replica.head
        shared = head.codec, head.lacks_space, loaded[COMMENT_CHANGES].value_or(0)
        # Computing a state can take long. The others get their confirmation and the news in one packet.
        groups = [*chunks([x for x in allowed if not x.hello], _SENT_AT_ONCE)]
        groups += [[each] for each in allowed if each.hello]
        async for group in paced(self._environment, groups):
            for each in group:
                for text in [self._state(replica, each, each.hello)] if each.hello else common:
                    each.connection.send(text)
                each.hello = None
                if each.status_basis != (each.document, shared):
                    send_status(each, shared)
        self._sent = messages.Hello("", head.generation, replica.text.state_vector())

    def _common_messages(self, replica: Replica, people: dict[str, Person | None]) -> list[str]:
        updates, now_s = replica.take_news(), self._clock.seconds()
        texts = [encode(messages.News(updates, people))] if updates or people else []
        if replica.position != self._summed_position and now_s >= self._summed_s + QUIET_S:
            self._summed_position, self._summed_s = replica.position, now_s
            texts.append(encode(messages.Checksum(zlib.crc32(str(replica.text).encode()))))
        return texts

    def _state(self, replica: Replica, participant: Participant, hello: messages.Hello) -> str:
        generation = replica.head.generation
        update = replica.text.state(hello.known if hello.generation == generation else b"")
        return encode(messages.State(generation, update, participant.key, self._presence.people))

    # -- writing the file ------------------------------------------------------------------------------

    def _save_if_due(self, replica: Replica, etag: str) -> None:
        if self._saving and not self._saving.called:
            return
        now_s, retired = self._clock.seconds(), replica.head.retired
        is_new = bool(retired) and self._environment.now() < retired[-1].time + _MIN_GENERATION_S
        renews = replica.is_full or (self._needs_renewal and replica.is_saved and not is_new)
        self._save_times.update(replica, etag, now_s, is_urgent=renews)
        if self._save_times.due_s <= now_s:
            self._save_times.begin(now_s)
            self._saving = Deferred.fromCoroutine(self._save(replica.cut(), renews=renews))
            self._saving.addCallback(self.wake)

    async def _save(self, cut: DocumentState, *, renews: bool) -> None:
        """Save the document to its file, or compact it if nothing needs saving and `renews` is set.

        This runs in the background, so typing goes on.
        """
        with failures_logged(_log, "cannot save a document"):
            try:
                if not await Saver(self._trees, cut).step() and renews and not cut.unsaved:
                    await renew(self._environment, cut)
            except NotEditable as error:
                self._end_all(tr("the file has been replaced: {reason}", reason=error))
            except PennCloudError as error:
                _log.info("a document is not saved yet: {error}", error=str(error))
        self._cells = None  # The head has changed.


async def _accept(
    sender: Participant, update: Update, replica: Replica, late_edits: LateEdits
) -> Change | None:
    """Apply an editor's update. Return its change if it still has to be stored; otherwise acknowledge it."""
    try:
        change = Change(sender.document.require(Edit).author, update.update)
        if update.generation == replica.head.generation:
            await replica.text.accept(change.update)
            return change
        await late_edits.merge(update.generation, change)
        answer(sender, _CONFIRMED)
    except (BadUpdate, ReadOnly) as error:
        answer(sender, encode(messages.Refused(sender.connection.translated(message_of(error)))))
        if isinstance(error, TextSpoiled):
            raise
    return None


def send_status(participant: Participant, shared: tuple[str, bool, int]) -> None:
    seen = participant.document
    status = messages.Status(
        seen.file.name, seen.file.folder, seen.address.id, seen.can_edit, *shared
    )
    if status != participant.status:
        participant.connection.send(encode(status))
    participant.status, participant.status_basis = status, (seen, shared)


def answer(sender: Participant, text: str) -> None:
    sender.update = None
    sender.connection.send(text)
