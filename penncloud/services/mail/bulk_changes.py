"""Bulk actions on messages: move, mark, label or delete a selection, folder, view or search result.

A change runs in steps of some messages. After each call of `run`, the returned `BulkChange` tells how far it
is; call `run` again with it to continue, on any server. Repeating a step does no harm. Changes that are not
continued, for example because the browser was closed, are completed by mailbox maintenance.

Changes can be undone exactly, because the id of the change is in the messages that it has moved, and in the
change log of the mailbox for those that it has marked.

A move to another mailbox is not completed that way, because the user may have lost their right by then.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import AsyncIterator, Iterable, Mapping, Sequence, Sized
from typing import Annotated, Final, Literal, NamedTuple

import msgspec
from msgspec.structs import replace

from penncloud.platform.i18n import tr
from penncloud.platform.scheduling.long_work import Pace, chunks
from penncloud.platform.stored import Stored
from penncloud.services.base.records import json_of
from penncloud.services.base.rights import Edit
from penncloud.services.base.text_index.query import MAX_CHARS, BadQuery
from penncloud.services.base.text_index.segments import Document
from penncloud.services.mail.conversations.members import thread_uids, threads_of
from penncloud.services.mail.label_deletion import DeletedLabel
from penncloud.services.mail.mailbox.cells import FLAGGED, MAILBOX_ROWS, MAX_UID, SEEN, UNDO
from penncloud.services.mail.mailbox.folders import DRAFTS, MAX_FOLDERS, SENT, TRASH, NoSuchFolder
from penncloud.services.mail.mailbox.keywords import label_keywords
from penncloud.services.mail.mailbox.labels import find_label
from penncloud.services.mail.mailbox.listings import read_listings
from penncloud.services.mail.mailbox.mailbox import FolderStatus, Mailbox
from penncloud.services.mail.mailbox.marks import marked
from penncloud.services.mail.mailbox.uid_arrays import within
from penncloud.services.mail.mailbox.views import folders_of, label_view, uids_in
from penncloud.services.mail.search.query import Circumstances, parse_query
from penncloud.services.mail.search.searcher import MailSearch
from penncloud.services.mail.sharing.exchange import MailFolder, MessageTransfer

# Messages that can be selected one by one.
MAX_SELECTED: Final = 200
_MESSAGES_PER_STEP: Final = 95
# After this time without progress, the cleanup completes a change.
_ABANDONED_S: Final = 60.0

# A flag, and whether messages get it.
MARKS: Final[Mapping[str, tuple[str, bool]]] = {
    "read": (SEEN, True),
    "unread": (SEEN, False),
    "starred": (FLAGGED, True),
    "unstarred": (FLAGGED, False),
}

# A conversation is unread or starred if one of its messages is, so these need no others.
MARKS_OF_ONE: Final = frozenset({"unread", "starred"})

Uid = Annotated[int, msgspec.Meta(ge=0, le=MAX_UID)]
# Folders, each with the last UID that counts.
FolderEnds = Annotated[
    list[tuple[Annotated[str, msgspec.Meta(max_length=200)], Uid]],
    msgspec.Meta(max_length=MAX_FOLDERS),
]
_Thread = Annotated[str, msgspec.Meta(max_length=100)]


# The `query` of a change that has a `search`, `view` or `threads`. It tells frontends that something is
# selected, and is itself no valid search.
_SEE_SEARCH: Final = "is:search"


class PageSearch(Stored, frozen=True):
    """A search query with the context in which the user ran it, so that it can be repeated exactly.

    With `circumstances`, `older_than:1d` keeps its meaning.
    """

    text: Annotated[str, msgspec.Meta(max_length=MAX_CHARS)]
    circumstances: Circumstances


def select_found(search: PageSearch, before: Document) -> Mapping[str, object]:
    """Return the fields of a `BulkChange` that applies to the results of a search."""
    return {"query": _SEE_SEARCH, "search": msgspec.to_builtins(search), "before": before}


def select_view(view: str, folders: Sequence[FolderStatus]) -> Mapping[str, object]:
    """Return the `BulkChange` fields that select all messages of a cross-folder view, such as Unread.

    Messages that arrive later are not selected.
    """
    ends = [(each.folder.id, each.last_uid) for each in folders_of(view, folders)]
    return {"query": _SEE_SEARCH, "view": view, "folders": ends}


class BulkChange(Stored, frozen=True, omit_defaults=True):
    """A bulk action on many messages, such as move, delete or mark as read, with its progress.

    It applies to `messages`, to those in `folder` up to `last_uid`, or to those that match `search` or else
    `query` and are older than `before`. With `conversations`, each of `messages` stands for the messages of
    its thread in its folder, up to that UID. So a reply that the user has not seen is left alone.
    `folders` can give a folder its own UID for that.
    With a `view`, it applies to its messages in `folders`. "delete-label" finds its messages itself.
    """

    action: Literal[
        "move",
        "delete",
        "read",
        "unread",
        "starred",
        "unstarred",
        "label",
        "unlabel",
        "delete-label",
    ]
    target: str = ""  # folder of "move", or OWNER/FOLDER in another mailbox
    messages: Annotated[list[tuple[str, Uid]], msgspec.Meta(max_length=MAX_SELECTED)] = []
    conversations: Uid | None = None
    folder: str = ""
    last_uid: Uid = 0
    query: Annotated[str, msgspec.Meta(max_length=MAX_CHARS)] = ""
    search: PageSearch | None = None
    before: Document | None = None
    view: Annotated[str, msgspec.Meta(max_length=1000)] = ""
    folders: FolderEnds = []
    label: str = ""  # the keyword, for the last three actions
    is_undo: bool = False  # reverses the change with this id
    # Set by `start`
    id: Annotated[str, msgspec.Meta(pattern="^[0-9a-f]{0,32}$")] = ""
    modseq: int = 0  # the mailbox's modification sequence before the change
    target_uid: Uid = 0  # UID of the newest message in `target` before the change
    total: int = 0  # messages, or 0 if they are not counted
    # Folder and id of the `conversations`. They take the place of `messages` if they have too many.
    threads: Annotated[list[tuple[str, _Thread]], msgspec.Meta(max_length=MAX_SELECTED)] = []
    deleted: DeletedLabel | None = None
    # Progress
    done: int = 0  # messages
    next_thread: int = 0
    next_uid: Annotated[int, msgspec.Meta(ge=0, le=MAX_UID + 1)] = 0
    is_complete: bool = False

    def __post_init__(self) -> None:
        # Browsers return changes that have begun, so `start` cannot check this.
        keywords = {self.label, self.deleted.label.keyword if self.deleted else self.label}
        if keywords != (label_keywords([self.label]) if "label" in self.action else {""}):
            raise ValueError("the action and the label do not fit")


class _Stored(Stored, frozen=True):
    """A change that is not complete, and when it was last continued, in Unix seconds."""

    change: BulkChange
    time: float


_UNFINISHED: Final = MAILBOX_ROWS.columns(
    "bulk/ID", json_of(_Stored), "an unfinished change of many messages"
)
_UNFINISHED_LABELLING: Final = MAILBOX_ROWS.columns(
    "bulk-labels/ID",
    json_of(_Stored),
    "the same with a label or view",
)


# Messages of a folder that are changed together, and the folder to which they are moved.
_Part = tuple[str, Sequence[int], str]
# Parts of a change, and its progress after them.
_Step = tuple[Sequence[_Part], BulkChange]


class OtherMailbox(NamedTuple):
    """The target mailbox of a move between mailboxes, and the `exchange` that transfers the messages."""

    mailbox: Mailbox[Edit]
    exchange: MessageTransfer


class BulkChanges:
    """Runs bulk changes on one mailbox. `other` is the target mailbox of a move to another mailbox."""

    def __init__(self, mailbox: Mailbox[Edit], other: OtherMailbox | None = None) -> None:
        self._other = other
        self._environment = mailbox.environment
        self._mailbox = mailbox
        self._search = MailSearch(mailbox)
        self._row = mailbox.row

    async def start(self, change: BulkChange) -> BulkChange:
        """Validate a bulk action and return it with an id, ready for `run`.

        Raises NoSuchFolder, BadLabel.
        """
        overview = await self._mailbox.overview()
        folders = {each.folder.id: each for each in overview.folders}
        label = find_label(overview.labels, change.label) if change.label else None
        if label and change.action == "delete-label":
            change = BulkChange(
                change.action,
                label=label.keyword,
                view=label_view(label.keyword),
                folders=[(name, MAX_UID) for name, each in folders.items() if each.messages],
                deleted=await DeletedLabel.read(self._mailbox, label),
            )
        target = self._folder(change, change.target)
        others = (
            {x.folder.id: x for x in await target.mailbox.folders()} if self._other else folders
        )
        used = {change.folder, *(folder_id for folder_id, _ in change.messages)}
        if not used - {""} <= folders.keys() or (change.target and target.id not in others):
            raise NoSuchFolder(tr("this folder does not exist"))
        if change.conversations is not None and change.action not in MARKS_OF_ONE:
            change = await self._with_threads(change)
        return replace(
            change,
            id=self._environment.entropy(16).hex(),
            modseq=max(each.mailbox_version for each in folders.values()),
            target_uid=others[target.id].last_uid if change.target else 0,
            total=folders[change.folder].messages if change.folder else len(change.messages),
        )

    def _folder(self, change: BulkChange, name: str) -> MailFolder[Edit]:
        if self._other is not None and name == change.target:
            return MailFolder(self._other.mailbox, name.rpartition("/")[2])
        return MailFolder(self._mailbox, name)

    async def _with_threads(self, change: BulkChange) -> BulkChange:
        """Extend a bulk action from the selected messages to their whole threads.

        The result lists the threads, and also all their messages if they are few.
        """
        threads = [
            (folder_id, thread)
            for folder_id, uids, _ in _parts(change, change.messages)
            for thread in await threads_of(self._mailbox, folder_id, uids)
        ]
        change, messages = replace(change, threads=threads), set(change.messages)
        async for _, folder_id, uid in self._thread_messages(change):
            messages.add((folder_id, uid))
            if len(messages) > MAX_SELECTED:
                return replace(change, messages=[], query=_SEE_SEARCH)
        return replace(change, messages=sorted(messages))

    async def _thread_messages(self, change: BulkChange) -> AsyncIterator[tuple[int, str, int]]:
        """Yield (thread index, folder, UID) for each unprocessed message of the selected threads."""
        for number, (folder_id, thread) in enumerate(change.threads):
            if number >= change.next_thread:
                first = change.next_uid if number == change.next_thread else 0
                last = dict(change.folders).get(folder_id, change.conversations or 0)
                span = range(first, last + 1)
                async for uid in thread_uids(self._row, folder_id, thread, span):
                    yield number, folder_id, uid

    async def run(self, change: BulkChange, seconds: float = 0) -> BulkChange:
        """Continue a change for about `seconds`, by at least one step, and return its progress.

        Selected messages are always changed completely. Raises NoSuchFolder, BadQuery.
        """
        if change.is_complete:
            return change
        if change.deleted and change.is_undo:
            await change.deleted.restore(self._mailbox)
        clock = self._environment.reactor
        end_s = clock.seconds() + seconds
        pace = Pace(self._environment, free_steps=1)
        async for parts, progress in self._steps(change):
            await pace.step()
            gone = sum([await self._apply(change, *part) for part in parts])
            is_selection = change.messages and not change.is_undo
            change = replace(progress, done=progress.done - gone) if is_selection else progress
            if clock.seconds() >= end_s and not change.messages:
                break
        else:
            change = replace(change, done=await self._count(change), is_complete=True)
            if change.deleted and not change.is_undo:
                await change.deleted.remove(self._mailbox)
        if not change.messages and self._other is None:
            await self._store(change)
        return change

    async def _count(self, change: BulkChange) -> int:
        """Return how many messages were changed.

        If a server failed after a step, the repeated step did not find the messages that it had moved.
        """
        if change.is_undo or change.action != "move" or change.done >= change.total:
            return change.done
        target = self._folder(change, change.target)
        entries = target.mailbox.entries(target.id, change.target_uid + 1)
        moved = [entry.moved async for _, entry in entries]
        return sum(each is not None and each[0] == change.id for each in moved)

    async def _store(self, change: BulkChange) -> None:
        column = (_UNFINISHED_LABELLING if change.label or change.view else _UNFINISHED)[change.id]
        if change.is_complete:
            await self._row.even_if_closed.delete(column)
        else:
            stored = _Stored(change, self._environment.now())
            await self._row.change([column.put(stored)])

    async def complete_abandoned(self) -> bool:
        """Complete the changes that no browser continues. Return whether unfinished changes remain."""
        has_others = False
        kinds = (_UNFINISHED, _UNFINISHED_LABELLING)
        async for each in (found for kind in kinds async for found in self._row.scan(kind)):
            stored = each.value
            change = stored.change
            if stored.time >= self._environment.now() - _ABANDONED_S:
                has_others = True
                continue
            try:
                while not change.is_complete:
                    change = await self.run(change, _ABANDONED_S / 2)
            except NoSuchFolder, BadQuery:
                await self._row.even_if_closed.delete(each.column)
        return has_others

    async def _apply(
        self, change: BulkChange, folder_id: str, uids: Sequence[int], target: str
    ) -> int:
        """Apply a change to messages. Return how many were skipped because they had left the folder."""
        operation = UNDO if change.is_undo else change.id
        if change.is_undo and change.action == "move" and not target:
            # They have no previous folder, because they are copies: see `snoozing`.
            copies = self._folder(change, folder_id)
            found: Sized = await copies.mailbox.editor.delete(copies.id, uids)
        elif change.action == "move" and self._other is None:
            found = await self._mailbox.editor.move(
                folder_id, uids, target, operation=operation, adapts_flags=True
            )
        elif self._other is not None:
            source = self._folder(change, folder_id)
            found = await self._other.exchange.move(
                source, uids, self._folder(change, target), operation, adapts_flags=True
            )
        elif change.action == "delete":
            found = await self._mailbox.editor.delete(folder_id, uids)
        else:
            flag, is_set = MARKS.get(change.action, (change.label, change.action == "label"))
            changed = frozenset({flag})

            def new_flags(old: frozenset[str]) -> frozenset[str]:
                if change.is_undo:
                    return old - changed if is_set else old | changed
                return marked(old, flag, is_set=is_set)

            await self._mailbox.editor.change_flags(folder_id, uids, new_flags, operation=operation)
            return 0
        return len(uids) - len(found)

    def _steps(self, change: BulkChange) -> AsyncIterator[_Step]:
        if change.is_undo:
            return self._undo_move(change) if change.action == "move" else self._undo_mark(change)
        if change.messages:
            return self._change_selected(change)
        if change.view:
            return self._change_view(change)
        if change.threads:
            return self._change_threads(change)
        return self._change_folder(change) if change.folder else self._change_found(change)

    async def _change_selected(self, change: BulkChange) -> AsyncIterator[_Step]:
        parts = _parts(change, change.messages)
        yield parts, _advance(change, parts)

    async def _change_threads(self, change: BulkChange) -> AsyncIterator[_Step]:
        messages: list[tuple[str, int]] = []
        async for number, folder_id, uid in self._thread_messages(change):
            messages.append((folder_id, uid))
            if len(messages) == _MESSAGES_PER_STEP:
                parts, messages = _parts(change, messages), []
                change = replace(_advance(change, parts), next_thread=number, next_uid=uid + 1)
                yield parts, change
        parts = _parts(change, messages)
        yield parts, replace(_advance(change, parts), next_thread=len(change.threads))

    async def _change_folder(self, change: BulkChange) -> AsyncIterator[_Step]:
        while True:
            uids: list[int] = []
            async for each in self._mailbox.flags(change.folder, change.next_uid, change.last_uid):
                uids.append(each.uid)
                if len(uids) == _MESSAGES_PER_STEP:
                    break
            if not uids:
                return
            parts = [(change.folder, uids, change.target)]
            change = replace(_advance(change, parts), next_uid=uids[-1] + 1)
            yield parts, change

    async def _change_view(self, change: BulkChange) -> AsyncIterator[_Step]:
        statuses = {each.folder.id: each for each in await self._mailbox.folders()}
        while change.folders:
            folder_id, last_uid = change.folders[0]
            if status := statuses.get(folder_id):
                listing = (await read_listings(self._mailbox, [status]))[folder_id]
                found = await uids_in(
                    self._environment, change.view, listing, with_deleted=bool(change.deleted)
                )
                for uids in chunks(
                    within(found, [(change.next_uid, last_uid)]), _MESSAGES_PER_STEP
                ):
                    parts = _parts(change, ((folder_id, uid) for uid in uids))
                    change = replace(_advance(change, parts), next_uid=uids[-1] + 1)
                    yield parts, change
            change = replace(change, folders=change.folders[1:], next_uid=0)
            yield (), change

    async def _change_found(self, change: BulkChange) -> AsyncIterator[_Step]:
        search = change.search or PageSearch(
            change.query, Circumstances(int(self._environment.now()))
        )
        query = parse_query(search.text, search.circumstances)
        while True:
            found = await self._search.search(query, before=change.before, limit=_MESSAGES_PER_STEP)
            if not found.messages and found.next is None:
                return
            parts = _parts(change, ((each.folder, each.uid) for each in found.messages))
            # No message is older than the last value, so the next search finds nothing.
            change = replace(_advance(change, parts), before=found.next or (0, ""))
            yield parts, change

    async def _undo_mark(self, change: BulkChange) -> AsyncIterator[_Step]:
        for version, logged in await self._mailbox.changes_by(change.id, change.modseq):
            parts = [(logged.folder, logged.changed, "")]
            change = replace(_advance(change, parts), modseq=version)
            yield parts, change

    async def _undo_move(self, change: BulkChange) -> AsyncIterator[_Step]:
        uids: dict[str, list[int]] = defaultdict(list)
        first = max(change.next_uid, change.target_uid + 1)
        target = self._folder(change, change.target)
        async for uid, entry in target.mailbox.entries(target.id, first):
            if entry.moved and entry.moved[0] == change.id:
                uids[entry.moved[1]].append(uid)
            if sum(map(len, uids.values())) == _MESSAGES_PER_STEP:
                parts = [(change.target, moved, source) for source, moved in uids.items()]
                change = replace(_advance(change, parts), next_uid=uid + 1)
                yield parts, change
                uids.clear()
        if uids:
            parts = [(change.target, moved, source) for source, moved in uids.items()]
            yield parts, replace(_advance(change, parts), next_uid=MAX_UID)


def are_all_gone(change: BulkChange) -> bool:
    """Return whether a finished change did nothing because all its selected messages were gone."""
    return not (change.done or change.is_undo) and bool(_parts(change, change.messages))


def _parts(change: BulkChange, messages: Iterable[tuple[str, int]]) -> list[_Part]:
    """Group the messages by folder, and omit messages to which the change does not apply.

    The user's own messages can be deleted, but not archived or marked as junk.
    """
    by_folder: dict[str, list[int]] = defaultdict(list)
    for folder_id, uid in messages:
        is_own = folder_id in (SENT, DRAFTS) and change.action == "move"
        if folder_id != change.target and not (is_own and change.target != TRASH):
            by_folder[folder_id].append(uid)
    return [(folder_id, uids, change.target) for folder_id, uids in by_folder.items()]


def _advance(change: BulkChange, parts: Sequence[_Part]) -> BulkChange:
    return replace(change, done=change.done + sum(len(uids) for _, uids, _ in parts))
