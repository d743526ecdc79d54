"""Keeps a document and its file in sync, in both directions. Any number of processes can do this at once.

The file and the document are in different rows. A save first writes the file together with its `Mark`, and
then the snapshot. So after a crash in between, the mark tells which changes the file has got, even if it
has been replaced since. The head is read before the file, and the file before its mark.

A change from outside is applied to the snapshot, which is the text that it has replaced. To the editors it
looks like that of somebody who has not seen the unsaved changes, so Yjs merges it with them.

The *head* is the document's root record, see `rows`. The file's *mark* tells how much of the log the file
contains. A *cut* is the document's state at one moment, see `replica`.
"""

from __future__ import annotations

import math
from collections.abc import Sequence
from contextlib import suppress
from functools import partial
from itertools import chain
from typing import Final, Protocol

from attrs import define, frozen
from msgspec.structs import replace

from penncloud.platform.i18n import speaking, tr, translate, trc
from penncloud.platform.scheduling.long_work import chunks, paced
from penncloud.platform.scheduling.wall_clock import is_pending
from penncloud.services.base.records import Identity
from penncloud.services.base.rights import Edit, Read
from penncloud.services.files.contents.text_formats import NotEditable, NotInCharset, StoredText
from penncloud.services.files.documents.differences import compare
from penncloud.services.files.documents.history.recording import Recording
from penncloud.services.files.documents.mentions import notify_mentioned
from penncloud.services.files.documents.replica import DocumentState, NoSuchDocument
from penncloud.services.files.documents.rows import (
    DOCUMENT_ROWS,
    LAST,
    LOG,
    Change,
    Head,
    new_snapshot,
    read_snapshot,
)
from penncloud.services.files.documents.shared_text import SharedText
from penncloud.services.files.history.past import present_moment, with_owner
from penncloud.services.files.home.notes import MAX_NOTE_BYTES, check_size
from penncloud.services.files.home.trees import Trees
from penncloud.services.files.tree.aside import is_being_replaced
from penncloud.services.files.tree.cells import if_unchanged
from penncloud.services.files.tree.document_marks import MARKS, is_markdown
from penncloud.services.files.tree.entries import (
    VISITOR,
    Changed,
    Entry,
    Folder,
    Moment,
    NameTaken,
    numbered_name,
)
from penncloud.services.files.tree.tree import Tree
from penncloud.services.files.writing.locked_files import FileLocked
from penncloud.services.files.writing.script_values import write_script_values
from penncloud.services.files.writing.uploads import Uploads
from penncloud.services.identity.quotas import QuotaExceeded
from penncloud.store.table import PAGE_CELLS, Conflict, StorageFailed, SubOperation, Unavailable

# The file is written after a pause in the typing, and at intervals during it.
PAUSE_S: Final = 1.0
INTERVAL_S: Final = 4.0
# Another content is usually the save of another process, which is about to store its snapshot.
_FILE_CHANGED_S: Final = 0.3
_RETRY_S: Final = 1.0
_WITHOUT_SPACE_S: Final = 10.0

# Saves share one version of the file, until there is a pause or they have gone on for long.
STRETCH_PAUSE_S: Final = 300.0
STRETCH_S: Final = 3600.0
# Some programs empty a file just before they write it.
EMPTIED_S: Final = 5.0
# A character of one byte has four in UTF-32, and a line end can have two characters.
_MAX_FILE_BYTES: Final = 8 * MAX_NOTE_BYTES


async def read_text(tree: Tree[Read], file: Entry, codec: str = "") -> StoredText:
    """Read a file's content as the text for a document. Raises NotEditable."""
    if file.is_folder:
        raise NotEditable(tr("“{name}” is a folder", name=file.name))
    check_size(file.size)
    content = await read_content(tree, file)
    stored = await tree.environment.run_in_thread(StoredText.decode, content, codec)
    check_size(len(stored.text.encode()))
    return stored


async def read_content(tree: Tree[Read], file: Entry) -> bytes:
    return b"".join([piece async for piece in tree.read(file)])


def continues_stretch(saved_at: float, stretch_began: float, now: float) -> bool:
    """Return whether a save is soon enough after the previous one to go into the same file version."""
    ends = min(saved_at + STRETCH_PAUSE_S, stretch_began + STRETCH_S)
    return is_pending(ends, now, STRETCH_PAUSE_S)


def tree_of_author(trees: Trees, owner: str, author: Identity) -> Tree[Edit]:
    return trees.as_owner(owner).written_by(VISITOR if author.startswith(VISITOR) else author)


@frozen
class Saver:
    _trees: Trees
    _cut: DocumentState

    async def step(self) -> bool:
        """Do the next step of syncing the file and the document. Return False if there is none now.

        Raises NoSuchEntry, and NotEditable while the file is no text.
        """
        cut, head = self._cut, self._cut.head
        tree = self._trees.tree(head.owner)
        folder, file = await tree.find_id(head.file_id)
        mark = await tree.row.read(MARKS[file.id])
        if mark.value is None or DOCUMENT_ROWS.row(mark.value.document_id) != cut.row.name:
            raise NoSuchDocument
        # After these errors somebody else has made a step, and the caller needs a new cut.
        with suppress(Conflict, Changed, NameTaken):
            if mark.value.position > head.position:
                # The file may have been moved into a share since the save, which has written the mark.
                is_as_saved = file.version == mark.version
                moment = (
                    Moment.at(folder, file.id, mark.version) if is_as_saved else head.unknown_moment
                )
                await self._complete_save(mark.value.position, moment)
            elif file.etag != head.etag:
                if not file.size and 0 <= tree.now() - (file.uploaded or 0) < EMPTIED_S:
                    return False
                await self._merge_file(tree, file)
            elif cut.unsaved and not await is_being_replaced(tree, file):
                await self._notify(file, mark.value.document_id)
                return await self._save(
                    folder,
                    file,
                    mark.replace(replace(mark.value, position=cut.position, awaited_until=0.0)),
                )
            else:
                return False
        return True

    async def merge_step(self, file: Entry) -> None:
        """Do one step of merging a file's outside changes into its document. The file can be in the trash.

        Read the file after the cut. Raises NoSuchEntry, NotEditable, QuotaExceeded.
        """
        tree = self._trees.tree(self._cut.head.owner)
        mark = await tree.row.get(MARKS[file.id])
        if mark is None or DOCUMENT_ROWS.row(mark.document_id) != self._cut.row.name:
            raise NoSuchDocument
        with suppress(Conflict, Changed, NameTaken):
            if mark.position > self._cut.head.position:
                await self._complete_save(mark.position, Moment.for_owner(file.id))
            else:
                await self._merge_file(tree, file)

    async def reread(self, codec: str) -> None:
        """Change the text to that of the file in another encoding. Raises NotEditable, Conflict."""
        head = self._cut.head
        tree = self._trees.tree(head.owner)
        _, file = await tree.find_id(head.file_id)
        if file.etag != head.etag or self._cut.unsaved:
            raise NotEditable(tr("this file has changes that are not saved yet; try again later"))
        if not head.codec.startswith("utf-"):
            stored = await read_text(tree, file, codec)
            await self._merge_text(tree, file, await self._snapshot(), stored)

    async def _notify(self, file: Entry, document_id: str) -> None:
        """Notify the people whom the unsaved edits mention.

        This precedes the save, so that it is repeated after a crash. A failure of a reader's row must not
        prevent the save.
        """
        if is_markdown(file.name):
            with suppress(Unavailable, StorageFailed):
                await notify_mentioned(self._trees, document_id, self._cut)

    async def _save(self, folder: Folder, file: Entry, marking: Sequence[SubOperation]) -> bool:
        cut, tree = self._cut, self._tree_of_last_author()
        if await write_script_values(tree, file):
            return True  # The next step merges them.
        moment = await present_moment(tree, folder, file.id)  # The file still has its old text.
        try:
            head = await self._write_file(tree, file, marking)
        except FileLocked:
            return False  # The edits wait in the log, and are merged with what the app saves.
        except QuotaExceeded:
            if not cut.head.lacks_space:
                await cut.row.mutate(cut.replace_head(replace(cut.head, lacks_space=True)))
            return False
        await self._advance(replace(head, position=cut.position), cut.state, cut.text, moment)
        return True

    async def _write_file(
        self, tree: Tree[Edit], file: Entry, marking: Sequence[SubOperation]
    ) -> Head:
        cut, head = self._cut, self._cut.head
        old, now = await read_content(tree, file), tree.now()
        codec, content = await tree.environment.run_in_thread(
            lambda: encode_text(decode_content(head, old), cut.text)
        )
        if content == old:
            await tree.writable_row().mutate([if_unchanged(file), *marking])
            return head
        goes_on = continues_stretch(head.saved_at, head.stretch_began, now) and codec == head.codec
        write = partial(
            Uploads(tree).write_file,
            file.folder,
            file.name,
            content,
            replace=file.version,
            must_replace=True,
            is_typed=True,
            operations=marking,
        )
        try:
            written = await write(keeps_version=not goes_on)
        except QuotaExceeded:
            if goes_on or codec != head.codec:
                raise
            written = await write(keeps_version=False)  # The history keeps the old text.
        began = head.stretch_began if goes_on else now
        return replace(head, etag=written.etag, codec=codec, stretch_began=began)

    def _tree_of_last_author(self) -> Tree[Edit]:
        return tree_of_author(self._trees, self._cut.head.owner, self._cut.unsaved[-1][-1].author)

    async def _complete_save(self, position: int, moment: Moment) -> None:
        """Finish a save that has already written the file, by updating the document's snapshot to match."""
        if position > self._cut.position:
            return
        text = await self._snapshot()
        async for change in paced(self._trees.environment, self._edits_through(position)):
            await text.apply_paced(change.update)
        head = replace(self._cut.head, position=position, etag="")
        moment = await with_owner(self._trees.tree(head.owner), moment)
        await self._advance(head, text.state(), str(text), moment)

    async def _merge_file(self, tree: Tree[Read], file: Entry) -> None:
        cut, text = self._cut, await self._snapshot()
        head, base = cut.head, str(text)
        # Our own content must not be read in a guessed charset, or be refused for its size.
        is_candidate = not cut.head.etag and file.size <= _MAX_FILE_BYTES
        if is_candidate and decode_content(head, await read_content(tree, file)).text == base:
            await cut.row.mutate(cut.replace_head(replace(cut.head, etag=file.etag)))
            return
        try:
            stored = await read_text(tree, file)
        except NotEditable:
            if cut.text != base:
                await tree.find_id(file.id)  # In the trash, the edits wait for their file.
                await self._save_copy(file)
            raise
        if stored.codec != head.codec:
            stored = await tree.environment.run_in_thread(stored.continuing, base, head.codec)
        await self._merge_text(tree, file, text, stored)

    async def _merge_text(
        self, tree: Tree[Read], file: Entry, text: SharedText, stored: StoredText
    ) -> None:
        """Replace the snapshot's `text` with the `stored` text of the file."""
        cut, base = self._cut, str(text)
        head = replace(
            cut.head,
            etag=file.etag,
            stretch_began=0.0,
            codec=stored.codec,
            byte_order_mark=stored.mark,
        )
        if stored.text == base:
            await cut.row.mutate(cut.replace_head(head))
            return
        update = text.replace(await tree.environment.run_in_thread(compare, base, stored.text))
        change = Change(file.author, update, is_from_file=True)
        entry = LAST.add(1), LOG.append([change], LAST)
        moment = await self._moment_of_snapshot(tree, file)
        history = await Recording.of_file(
            tree.environment, cut, change, file.uploaded or tree.now(), moment
        )
        await self._store_snapshot(head, text.state(), stored.text, history, entry)

    async def _moment_of_snapshot(self, tree: Tree[Read], file: Entry) -> Moment:
        """Return when a file that was changed from outside last had the snapshot's text."""
        head = self._cut.head
        moment = Moment.for_owner(file.id) if head.etag else head.unknown_moment
        for version in await tree.versions(file):
            if version.blob.id == head.etag:
                moment = version.moment_in(file.id)
        return await with_owner(tree, moment)

    async def _save_copy(self, file: Entry) -> None:
        """Save the unsaved edits to a copy, because their file is no longer a text file."""
        cut = self._cut
        with speaking(await self._trees.storage.common.locales.of(cut.head.owner)):
            remark = translate(trc("in the name of a file", "last edits"))
        await Uploads(self._tree_of_last_author()).write_file(
            file.folder,
            numbered_name(file.name, remark),
            cut.text.encode(),
            keep_both=True,
            upload_id=f"{cut.head.generation}{cut.position}",
        )
        moment = await self._moment_of_snapshot(self._trees.tree(cut.head.owner), file)
        head = replace(cut.head, position=cut.position, etag="")
        await self._advance(head, cut.state, cut.text, moment)

    async def _advance(self, head: Head, state: bytes, text: str, moment: Moment) -> None:
        """Store the document's snapshot for a later log position, and delete old log entries.

        The latest entries stay for replicas that lag.
        """
        old, now = self._cut.head, self._trees.environment.now()
        for positions in chunks(range(old.trimmed + 1, old.position + 1), PAGE_CELLS):
            await self._cut.row.mutate([LOG[each].delete() for each in positions])
        head = replace(head, trimmed=old.position, saved_at=now, lacks_space=False)
        history = await Recording.of_edits(
            self._trees.environment, self._cut, head.position, moment
        )
        await self._store_snapshot(head, state, text, history)

    async def _store_snapshot(
        self,
        head: Head,
        state: bytes,
        text: str,
        history: Recording,
        operations: Sequence[SubOperation] = (),
    ) -> None:
        cut = self._cut
        snapshot, puts = await new_snapshot(self._trees.environment, state, text)
        deletions = [each.delete() for each in cut.head.snapshot.columns]
        new_head = cut.replace_head(replace(head, snapshot=snapshot))
        await cut.row.mutate(await history.added_to([*new_head, *puts, *deletions, *operations]))

    async def _snapshot(self) -> SharedText:
        return await read_snapshot(self._trees.environment, self._cut.row, self._cut.head.snapshot)

    def _edits_through(self, position: int) -> list[Change]:
        """Return the editors' unsaved changes up to a log position, without those merged from the file."""
        entries = self._cut.unsaved[: position - self._cut.head.position]
        return [each for each in chain.from_iterable(entries) if not each.is_from_file]


def decode_content(head: Head, content: bytes) -> StoredText:
    raw = content.removeprefix(head.byte_order_mark).decode(head.codec, "replace")
    return StoredText(raw, head.codec, head.byte_order_mark)


def encode_text(stored: StoredText, text: str) -> tuple[str, bytes]:
    """Return the codec and the content for a text. It is UTF-8 if the file's charset lacks a character."""
    try:
        return stored.codec, stored.encode(text)
    except NotInCharset:
        return "utf-8", stored.in_utf8().encode(text)


class _Saved(Protocol):
    @property
    def position(self) -> int: ...
    @property
    def etag(self) -> str: ...
    @property
    def lacks_space(self) -> bool: ...


class _Progress(Protocol):
    """Tells how much of a log is saved in the file. A `Replica` or a spreadsheet's log provides this."""

    head_version: int

    @property
    def head(self) -> _Saved: ...
    @property
    def position(self) -> int: ...
    @property
    def is_saved(self) -> bool: ...


@define
class SaveTimes:
    """Decides when an open document is next saved to its file, or checked for outside changes to it.

    Times are those of the reactor. `offset_s` differs between processes, so that one is first.
    """

    offset_s: float
    due_s: float = math.inf
    _position: int = -1
    _saved_position: int = -1
    _head_version: int = -1
    _edited_s: float = 0.0
    _unsaved_s: float = math.inf
    _differs_s: float = math.inf
    _tried_s: float = -math.inf

    def update(self, replica: _Progress, etag: str, now_s: float, *, is_urgent: bool) -> None:
        """Recompute `due_s`, the time of the next save, from the document's edits and the file's ETag."""
        if replica.head_version != self._head_version:
            self._head_version, self._tried_s = replica.head_version, -math.inf
            self._differs_s = math.inf
        if replica.head.position != self._saved_position:
            self._saved_position, self._unsaved_s = replica.head.position, math.inf
        if replica.position != self._position:
            self._position, self._edited_s = replica.position, now_s
        self._differs_s = math.inf if etag == replica.head.etag else min(self._differs_s, now_s)
        due_s = self._differs_s + _FILE_CHANGED_S
        if not replica.is_saved:
            self._unsaved_s = min(self._unsaved_s, now_s)
            if etag == replica.head.etag:
                due_s = min(self._edited_s + PAUSE_S, self._unsaved_s + INTERVAL_S)
        retry_s = self._tried_s + (_WITHOUT_SPACE_S if replica.head.lacks_space else _RETRY_S)
        self.due_s = max(now_s if is_urgent else due_s + self.offset_s, retry_s)

    def begin(self, now_s: float) -> None:
        self._tried_s, self.due_s = now_s, math.inf
