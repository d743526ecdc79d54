"""The index of the conversations of a mailbox: their order in each folder, and their totals.

It is computed from the mailbox in steps, and no change of the mailbox writes it. A step reads the log of
changes and the messages behind the last indexed UID of each folder. One mutation writes the result and the
progress, on condition that the progress is unchanged. So any server can continue at any time.

A `Part` has the newest members of a conversation in one folder. The others have cells of their own, which
are read only when one of the newest is removed. So a step costs the same in a conversation of any length.
"""

from __future__ import annotations

import zlib
from collections import Counter, defaultdict
from collections.abc import Iterable, Sequence
from contextlib import suppress
from typing import Final, NamedTuple

from attrs import define, field, frozen

from penncloud.platform.scheduling.long_work import Pace, chunks
from penncloud.platform.stored import Stored
from penncloud.services.base.concurrency import gather
from penncloud.services.base.records import (
    HEX,
    TEXT,
    WHOLE_ROW,
    Codec,
    Column,
    LogExpired,
    Records,
    json_of,
    msgpack_of,
)
from penncloud.services.base.rights import Read
from penncloud.services.mail.conversations.copies import fingerprint
from penncloud.services.mail.mailbox.cells import (
    CHANGE_START,
    CHANGES,
    FLAGGED,
    INDEX_ROWS,
    MESSAGES,
    SEEN,
    Change,
    Entry,
    date_ms,
    position_of,
)
from penncloud.services.mail.mailbox.folders import INBOX
from penncloud.services.mail.mailbox.keywords import label_keywords
from penncloud.services.mail.mailbox.mailbox import FolderStatus, Mailbox
from penncloud.store.table import PAGE_CELLS, Conflict, SubOperation

NEWEST_MEMBERS: Final = 6
# Messages of a part among which copies are recognized.
_MAX_CHECKSUMS: Final = 100
# Labels of a part's older messages that its row shows.
_MAX_LABELS: Final = 20
# Operations of a step, and the most that a message needs if it is added or removed, and if it is marked.
_OPERATIONS: Final = 250
_PER_MOVED: Final = 5
_PER_MARKED: Final = 2
MESSAGES_PER_STEP: Final = _OPERATIONS // _PER_MOVED
_MESSAGES_PER_SLICE: Final = 10
# Columns with these digits are in the opposite order. Several ranges can be read together only forwards.
_INVERTED: Final = bytes.maketrans(b"0123456789abcdef", b"fedcba9876543210")

_Key = tuple[str, int]  # a folder and a UID


class Member(NamedTuple):
    """A message in a conversation. Its checksums identify its duplicates and its sender's other messages."""

    date_ms: int
    uid: int
    body: int
    sender: int

    @property
    def position(self) -> str:
        """The message's sort key in a list ordered by date, equal to `MailboxMessage.position`."""
        return position_of(self.date_ms, self.uid)


class Part(Stored, array_like=True, omit_defaults=True):
    """The index summary of a conversation in one folder: its message counts and newest messages.

    `newest` begins with the latest one.
    `checksums` has `Member.body` and the `fingerprint` of the last messages, by UID.
    `labels` has the UIDs of the last messages with each keyword. Both can be incomplete.
    """

    messages: int = 0
    unread: int = 0
    starred: int = 0
    with_attachments: int = 0
    newest: list[Member] = []
    checksums: dict[int, tuple[int, int]] = {}
    labels: dict[str, list[int]] = {}

    def set_labels(self, uid: int, keywords: Sequence[str]) -> None:
        found = {name: [x for x in uids if x != uid] for name, uids in self.labels.items()}
        for each in keywords:
            found[each] = [*found.get(each, ()), uid][-_MAX_CHECKSUMS:]
        self.labels = dict([each for each in found.items() if each[1]][:_MAX_LABELS])


class _Indexed(Stored, frozen=True, array_like=True, omit_defaults=True):
    """A message's indexed attributes, kept to correct its thread's totals when the message is removed.

    The change log has only the UID of a removed message.
    """

    thread: str
    member: Member
    is_unread: bool
    is_starred: bool
    has_attachments: bool
    fingerprint: int = 0
    labels: list[str] = []

    @staticmethod
    def of(uid: int, flags: frozenset[str], entry: Entry) -> _Indexed:
        body, sender = (zlib.crc32(each.encode()) for each in (entry.id, entry.sender))
        member = Member(date_ms(entry.date), uid, body, sender)
        return _Indexed(
            thread=entry.thread,
            member=member,
            is_unread=SEEN not in flags,
            is_starred=FLAGGED in flags,
            has_attachments=entry.has_attachments,
            fingerprint=fingerprint(entry),
            labels=sorted(label_keywords(flags))[:_MAX_LABELS] if flags else [],
        )


class Progress(Stored, frozen=True):
    """How far the index is built: the change log up to `version`, and each folder up to its last UID.

    `created` is that of the inbox, which changes with a restore. 0: the index has to be emptied first.
    `has_labels` tells the migrations that the parts have their labels.
    """

    created: int = 0
    version: int = 0
    last_uids: dict[str, int] = {}
    has_labels: bool = False

    def has_log(self, folders: Sequence[FolderStatus]) -> bool:
        return self.created == _created(folders) and self.version >= _modseq(folders)

    def missing(self, folder: FolderStatus) -> int:
        """Return an upper bound on the number of a folder's messages that are not indexed yet."""
        new_uids = folder.last_uid - self.last_uids.get(folder.folder.id, 0)
        return max(0, min(folder.messages, new_uids))


_POSITION: Final = Codec[str](
    "TIME/UID with inverted digits",
    lambda position: position.encode().translate(_INVERTED),
    lambda data: data.translate(_INVERTED).decode(),
)
PROGRESS: Final = INDEX_ROWS.column(
    "conversations", json_of(Progress), "how far the conversations are indexed"
)
_ORDER: Final = INDEX_ROWS.columns(
    "conversation/order/FOLDER/POSITION",
    TEXT,
    "a thread at its newest message",
    key=(TEXT, _POSITION),
)
_PARTS: Final = INDEX_ROWS.columns(
    "conversation/thread/THREAD",
    msgpack_of(dict[str, Part]),
    "the totals and newest messages of a thread in each folder",
)
_OLDER: Final = INDEX_ROWS.columns(
    "conversation/older/THREAD/FOLDER/POSITION",
    msgpack_of(Member),
    "an older message of a thread",
    key=(TEXT, TEXT, _POSITION),
)
_INDEXED: Final = INDEX_ROWS.columns(
    "conversation/message/FOLDER/UID",
    msgpack_of(_Indexed),
    "what a message has added to its thread",
    key=(TEXT, HEX),
)
_ALL_BUT_PROGRESS: Final = WHOLE_ROW.starting_with("conversation/")


@frozen
class OrderPage:
    """One page of a folder's thread ids and sort keys, latest first, with the index's progress.

    `version` is that of `progress`.
    """

    progress: Progress
    version: int
    threads: list[tuple[str, str]]


@define
class _Step:
    """One indexing step: the messages that it has read, with None for those that are gone."""

    version: int
    last_uids: dict[str, int]
    pace: Pace
    messages: dict[_Key, _Indexed | None] = field(factory=dict)
    room: int = _OPERATIONS
    threads: set[str] = field(factory=set)  # of these messages

    async def give_way(self) -> None:
        """Yield to the reactor during a large indexing step. A step for one new message never waits."""
        if len(self.messages) > _MESSAGES_PER_SLICE:
            await self.pace.step()


class _TooManyChanges(Exception):
    """The change log is too long to apply within the caller's limit of steps."""


class ConversationIndex:
    """The conversation index of one mailbox. `folders` arguments are all its folders, from one `overview`."""

    def __init__(self, mailbox: Mailbox[Read]) -> None:
        self._mailbox = mailbox
        self._row = mailbox.row.index
        # For each version of the progress that this object has replaced: the next, and the changed threads.
        self._steps: dict[int, tuple[int, set[str]]] = {}

    def changed_threads(self, old_version: int, new_version: int) -> set[str] | None:
        """Return the threads changed between two index versions, or None if this object did not see all.

        That happens if another indexer has taken a step.
        """
        version, changed = old_version, set[str]()
        while version < new_version and version in self._steps:
            version, threads = self._steps[version]
            changed |= threads
        return changed if version == new_version else None

    async def exists(self) -> bool:
        return bool(await self._row.read(PROGRESS))

    async def page(
        self, folder_id: str, before: str, limit: int, known: OrderPage | None = None
    ) -> OrderPage:
        """Return a page of a folder's threads after the cursor `before`, with how far the index is built.

        `known` is an earlier result for these arguments.
        """
        if known is not None and (await self._row.read(PROGRESS)).version == known.version:
            return known
        span = _ORDER.under(folder_id).after(before or None)
        loaded = await self._row.load([PROGRESS], [span.first(limit)])
        page = loaded.page(span)
        threads = list(zip(page.values(), page.keys(), strict=True))
        return OrderPage(loaded[PROGRESS].value or Progress(), loaded[PROGRESS].version, threads)

    async def parts(self, threads: Sequence[str]) -> dict[str, dict[str, Part]]:
        """Return each thread's indexed summary (message counts and newest messages) by folder."""
        found = await self._row.get_many([_PARTS[each] for each in threads])
        return {thread: parts or {} for thread, parts in zip(threads, found, strict=True)}

    async def discard(self) -> None:
        """Reset the index, so that the next steps rebuild it."""
        await self._row.put(PROGRESS, Progress())

    async def update(
        self,
        folders: Sequence[FolderStatus],
        wanted: Sequence[FolderStatus],
        max_steps: int,
        *,
        may_give_up: bool = False,
    ) -> bool:
        """Index a mailbox's logged changes and new messages, and return whether the index has caught up.

        Only the new messages of the `wanted` folders are added.
        With `may_give_up`, no step is made if the log obviously needs more than `max_steps`.
        """
        pace = Pace(self._mailbox.environment, free_steps=1)
        room = max_steps * _OPERATIONS if may_give_up else None
        for _ in range(max_steps):
            await pace.step()
            with suppress(Conflict):  # Another server has made this step.
                try:
                    if await self._step(folders, wanted, room):
                        return True
                except _TooManyChanges:
                    break
            room = None
        return False

    async def _step(
        self, folders: Sequence[FolderStatus], wanted: Sequence[FolderStatus], room: int | None
    ) -> bool:
        state = await self._row.read(PROGRESS)
        old = new = state.value or Progress()
        operations: list[SubOperation] = []
        is_complete, threads = False, None
        if old.created != _created(folders):
            new, operations = await self._clear(folders)
        else:
            last_uids = {each.folder.id: old.last_uids.get(each.folder.id, 0) for each in folders}
            step = _Step(old.version, last_uids, Pace(self._mailbox.environment))
            try:
                log = await CHANGES.read(self._mailbox.row, old.version, MESSAGES_PER_STEP)
                if log.more and room is not None:
                    await self._check_room(log, room)
            except LogExpired:
                new = Progress()
            else:
                if await self._read_changed(step, log):
                    step.version = max(step.version, _modseq(folders))
                    is_complete = await self._read_added(step, wanted)
                new = Progress(old.created, step.version, step.last_uids, old.has_labels)
                operations, threads = await self._operations(step), step.threads
        if operations or new != old:
            result = await self._row.mutate([*state.replace(new), *operations])
            if threads is not None:
                self._steps[state.version] = result.version, threads
        return is_complete

    async def _check_room(self, log: Records[int, Change], room: int) -> None:
        """Raise _TooManyChanges if the pending changes need more store operations than `room` allows.

        Only this page of the change log and the next few are examined.
        """
        for number in range(PAGE_CELLS // MESSAGES_PER_STEP):
            if number:
                log = await CHANGES.read(self._mailbox.row, log[-1].key, MESSAGES_PER_STEP)
            for each in log:
                if (room := room - _room_for(each.value)) < 0:
                    raise _TooManyChanges
            if not log.more:
                return

    async def _clear(self, folders: Sequence[FolderStatus]) -> tuple[Progress, list[SubOperation]]:
        """Return the new progress and the next batch of deletions for emptying the index."""
        page = await self._row.page(_ALL_BUT_PROGRESS, _OPERATIONS, max_value=0)
        version = max(_modseq(folders), await self._mailbox.row.get(CHANGE_START, 0))
        progress = (
            Progress() if page.more else Progress(_created(folders), version, has_labels=True)
        )
        return progress, [each.delete() for each in page]

    async def _read_changed(self, step: _Step, log: Records[int, Change]) -> bool:
        """Add the change log's changed and deleted messages to an indexing batch, as many as fit.

        Return whether the end of the log is reached.
        """
        marked: dict[str, list[int]] = defaultdict(list)
        has_more = log.more
        for logged in log:
            change = logged.value
            needed = _room_for(change)
            # One change always fits, because its own mutation needed more operations.
            if needed > step.room:
                has_more = True
                break
            step.room, step.version = step.room - needed, logged.version
            step.messages |= {(change.folder, uid): None for uid in change.deleted}
            marked[change.folder] += change.changed
        for folder_id, uids in marked.items():
            await self._read_marked(step, folder_id, uids)
        return not has_more

    async def _read_marked(self, step: _Step, folder_id: str, uids: Sequence[int]) -> None:
        """Re-read messages whose flags changed into an indexing batch, skipping those not indexed yet."""
        indexed = [uid for uid in uids if uid <= step.last_uids.get(folder_id, 0)]
        async for known, entry in self._mailbox.messages(folder_id, indexed):
            step.messages[folder_id, known.uid] = _Indexed.of(known.uid, known.flags, entry)

    async def _read_added(self, step: _Step, wanted: Sequence[FolderStatus]) -> bool:
        """Add new messages to an indexing step. Return whether all of them fit."""
        for status in wanted:
            folder_id = status.folder.id
            if step.last_uids[folder_id] >= status.last_uid:
                continue
            if step.room < _PER_MOVED:
                return False
            later = MESSAGES.under(folder_id).after(step.last_uids[folder_id])
            page = await self._mailbox.row.page(later, step.room // _PER_MOVED)
            for each in page:
                uid = step.last_uids[folder_id] = each.key
                step.messages[folder_id, uid] = _Indexed.of(uid, *each.value)
                step.room -= _PER_MOVED
            if page.more:
                return False
            step.last_uids[folder_id] = max(step.last_uids[folder_id], status.last_uid)
        return True

    async def _operations(self, step: _Step) -> list[SubOperation]:
        """Return the store operations that write a batch of changed messages to the index.

        Also add the affected threads to `step.threads`.
        """
        messages = step.messages
        if not messages:
            return []
        operations: list[SubOperation] = []
        # By thread and folder: messages as they were indexed with -1, and as they are with 1.
        terms: dict[tuple[str, str], list[tuple[_Indexed, int]]] = defaultdict(list)
        await step.give_way()
        columns = [_INDEXED[key] for key in messages]
        found = await self._row.get_many(columns)
        for ((folder_id, _), new), column, old in zip(
            messages.items(), columns, found, strict=True
        ):
            step.threads.update(each.thread for each in (old, new) if each is not None)
            if old != new:
                operations.append(_put_or_delete(column, new))
                for each, sign in ((old, -1), (new, 1)):
                    if each is not None:
                        terms[each.thread, folder_id].append((each, sign))
        await step.give_way()
        threads = await self.parts(list({thread: None for thread, _ in terms}))
        for some in chunks(terms.items(), _MESSAGES_PER_SLICE):
            await step.give_way()
            for changed in await gather(
                self._change_part(thread, name, threads[thread].setdefault(name, Part()), each)
                for (thread, name), each in some
            ):
                operations += changed
        for thread, parts in threads.items():
            remaining = {folder_id: part for folder_id, part in parts.items() if part.messages}
            operations.append(_put_or_delete(_PARTS[thread], remaining or None))
        await step.give_way()
        return operations

    async def _change_part(
        self, thread: str, folder_id: str, part: Part, terms: Iterable[tuple[_Indexed, int]]
    ) -> list[SubOperation]:
        """Add and remove messages in the index summary of one thread in one folder.

        Return the store operations that update the thread's older messages and its sort position.
        """
        has_older, signs = part.messages > len(part.newest), Counter[Member]()
        for each, sign in terms:
            signs[each.member] += sign
            part.messages += sign
            part.unread += sign * each.is_unread
            part.starred += sign * each.is_starred
            part.with_attachments += sign * each.has_attachments
            if each.labels or part.labels:
                part.set_labels(each.member.uid, each.labels if sign > 0 else ())
            if sign > 0:
                part.checksums[each.member.uid] = each.member.body, each.fingerprint
            else:
                part.checksums.pop(each.member.uid, None)
        part.checksums = dict(sorted(part.checksums.items())[-_MAX_CHECKSUMS:])
        removed = set(-signs)
        older = removed.difference(part.newest)
        if has_older and not removed.isdisjoint(part.newest):
            page = await self._row.page(_OLDER.under(thread).under(folder_id), len(removed))
            older.update(page.values())
        members = sorted({*part.newest, *older, *+signs} - removed, reverse=True)
        was_first, is_first = set(part.newest[:1]), set(members[:1])
        part.newest, now_older = members[:NEWEST_MEMBERS], set(members[NEWEST_MEMBERS:])
        return [
            *(_OLDER[thread, folder_id, e.position].delete() for e in sorted(older - now_older)),
            *(_OLDER[thread, folder_id, e.position].put(e) for e in sorted(now_older - older)),
            *(_ORDER[folder_id, e.position].delete() for e in was_first - is_first),
            *(_ORDER[folder_id, e.position].put(thread) for e in is_first - was_first),
        ]


def _created(folders: Sequence[FolderStatus]) -> int:
    """Return a non-zero value for `Progress.created`, derived from the creation of the mailbox's inbox."""
    return next(each.folder.created for each in folders if each.folder.id == INBOX) + 1


def _room_for(change: Change) -> int:
    return _PER_MARKED * len(change.changed) + _PER_MOVED * len(change.deleted)


def _modseq(folders: Sequence[FolderStatus]) -> int:
    return max(each.modseq for each in folders)


def _put_or_delete[V](column: Column[V], value: V | None) -> SubOperation:
    return column.delete() if value is None else column.put(value)
