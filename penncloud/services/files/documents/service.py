"""Opens and creates collaborative documents, and runs the job that saves and maintains them.

A *document* holds the shared editing state of a text file: a *head* (its root record), a snapshot, and a
log of edits, see `rows`. The file's *mark* points to its document. To *renew* a document means to compact
it, see `renewal`.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from attrs import frozen

from penncloud.platform.i18n import tr
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.records import Row
from penncloud.services.base.rights import Edit, Read
from penncloud.services.files.contents.text_formats import NotEditable, StoredText
from penncloud.services.files.documents.access import Document, Visitor, open_by_id
from penncloud.services.files.documents.comments.people import guests_of, readers_among
from penncloud.services.files.documents.comments.rows import Author
from penncloud.services.files.documents.comments.threads import Commenter, Listing, list_threads
from penncloud.services.files.documents.following import follow
from penncloud.services.files.documents.renewal import KEPT_S, delete_unused, renew
from penncloud.services.files.documents.replica import Replica
from penncloud.services.files.documents.rows import (
    DOCUMENT_ROWS,
    HEAD,
    LAST,
    SAVING,
    Head,
    new_snapshot,
)
from penncloud.services.files.documents.saving import Saver, read_content, read_text
from penncloud.services.files.documents.shared_text import SharedText
from penncloud.services.files.home.addresses import Address
from penncloud.services.files.home.trees import Trees
from penncloud.services.files.tree.cells import if_unchanged, new_id
from penncloud.services.files.tree.document_marks import MARKS, MOVES, Mark
from penncloud.services.files.tree.entries import Entry, FilesError, Folder, NoSuchEntry
from penncloud.services.formats.readings import Reading, readings_of
from penncloud.services.identity.quotas import QuotaExceeded

# A document that has not been edited for this long is renewed if it has this overhead.
IDLE_S: Final = 120.0
IDLE_OVERHEAD_BYTES: Final = 32 * 1024
# Completing a save, merging the file, saving, and some attempts that lose against other processes.
_MAX_STEPS: Final = 8
_LONGEST_PAUSE_S: Final = 3600.0


class BeingMoved(FilesError):
    def __init__(self) -> None:
        super().__init__(tr("this file is being moved; try again in a minute"))


@frozen
class Documents:
    """Opens, creates, saves and deletes the collaborative documents of text files. Raises FilesError."""

    trees: Trees

    async def open(self, visitor: Visitor, document_id: str) -> Document[Read]:
        return await open_by_id(self.trees, visitor, document_id)

    async def open_file(
        self, visitor: Visitor, address: Address, *, as_text: bool = True
    ) -> Document[Read]:
        """Return the document of a file, which is created if necessary. The file does not change."""
        found = await visitor.find(self.trees, address)
        return await self.open_found(visitor, address, found, as_text=as_text)

    async def open_found(
        self, visitor: Visitor, address: Address, found: tuple[Folder, Entry], *, as_text: bool
    ) -> Document[Read]:
        """Like `open_file`, with what `Visitor.find` has just returned."""
        folder, file = found
        document_id = await self._find_ready(address, file, as_text=as_text)
        if document_id is None:
            document_id = await Documents(self.trees.direct).ensure(address, as_text=as_text)
        author = await visitor.identify(self.trees)
        return Document(
            id=document_id,
            visitor=visitor,
            author=author,
            address=address,
            folder=folder,
            file=file,
            row=self.row(document_id),
        )

    async def _find_ready(self, address: Address, file: Entry, *, as_text: bool) -> str | None:
        """Return the id of the document of a file that was just read, unless `ensure` has work to do."""
        row = self.trees.tree(address.owner).row
        mark, move = await row.read_many((MARKS[address.entry_id], MOVES[address.entry_id]))
        if mark.value is None or move:
            return None
        head = await self.row(mark.value.document_id).get(HEAD)
        if head is None or head.address != address or (as_text and head.etag != file.etag):
            return None
        return mark.value.document_id

    async def readings(self, document: Document[Read]) -> list[Reading]:
        """Return the readings of a document's file, or [] if it is Unicode."""
        head, file = await document.row.get(HEAD), document.file
        if head is None or head.codec.startswith("utf-") or head.etag != file.etag:
            return []
        content = await read_content(self.trees.tree(head.owner), file)
        return await self.trees.environment.run_in_thread(readings_of, content, head.codec)

    @retry_on_conflict
    async def choose_codec(self, document: Document[Edit], codec: str) -> None:
        """Read a document's file again in another encoding, unless it is Unicode. Its bytes stay."""
        head = await document.row.get(HEAD)
        if head is None or head.codec.startswith("utf-") or head.codec == codec:
            return
        cut = (await self.save(document.id)).cut()
        await Saver(self.trees, cut).reread(codec)
        await self.save(document.id)

    async def threads(
        self, document: Document[Read], since: int = 0, reader: Author | None = None
    ) -> Listing:
        return await list_threads(self.trees, document, since, reader)

    def commenter(self, document: Document[Edit], author: Author) -> Commenter:
        return Commenter(self.trees, document, author)

    async def guests_of(self, document: Document[Read]) -> set[str]:
        return await guests_of(self.trees, document.address)

    async def readers_among(self, document: Document[Read], users: Iterable[str]) -> list[str]:
        return await readers_among(self.trees, document.address, users)

    def row(self, document_id: str) -> Row:
        return DOCUMENT_ROWS.open(self.trees.table, document_id)

    async def delete(self, document_id: str) -> None:
        """Delete a document's row. The head goes first, because each write is conditional on it."""
        await self.row(document_id).delete(HEAD)
        await self.row(document_id).delete_all()

    @retry_on_conflict
    async def ensure(self, address: Address, *, as_text: bool = True) -> str:
        """Return the id of a file's document, creating it if needed. Unlike `open_file`, checks no rights.

        Without `as_text`, a file that is no text gets a document with an empty one.
        """
        tree = self.trees.as_owner(address.owner)
        _, file = await tree.find_id(address.entry_id)
        slot, move = await tree.row.read_many((MARKS[file.id], MOVES[file.id]))
        mark = move.value.mark if move.value else slot.value
        head = await follow(self.trees, self.row(mark.document_id)) if mark else None
        if mark and head and head.address == address:
            if as_text and slot and head.etag != file.etag:
                await self.save(mark.document_id)
            return mark.document_id
        if slot.value and slot.value.awaited_until > tree.now():
            raise BeingMoved
        # Only the mark of an unfinished creation is used again. Others are left over from moves.
        if mark is None or head or move or mark.awaited_until:
            mark = Mark(new_id(tree.environment))
        try:
            stored, etag = await read_text(tree, file), file.etag
        except NotEditable:
            if as_text:
                raise
            stored, etag = StoredText.decode(b""), ""
        # The mark comes first, because only it leads to the row.
        await tree.writable_row().mutate(
            [if_unchanged(file), *slot.replace(mark), *move.replace(None)]
        )
        await self._create(mark, Address(address.owner, file.id), etag, stored)
        return mark.document_id

    async def _create(self, mark: Mark, address: Address, etag: str, stored: StoredText) -> None:
        environment, text, at = self.trees.environment, stored.text, mark.position
        snapshot, puts = await new_snapshot(
            environment, SharedText(environment, text).state(), text
        )
        head = Head(
            address.owner,
            address.entry_id,
            generation=new_id(environment),
            snapshot=snapshot,
            position=at,
            etag=etag,
            codec=stored.codec,
            byte_order_mark=stored.mark,
            trimmed=at,
            saved_at=environment.now(),
        )
        operations = [HEAD.if_missing(), HEAD.put(head), LAST.put(at), *puts]
        await self.row(mark.document_id).mutate(operations)
        await self.trees.storage.common.jobs.report_change(SAVING, mark.document_id)

    @retry_on_conflict
    async def save(self, document_id: str) -> Replica:
        """Merge outside changes of the file, and write all edits so far to the file if the quota allows."""
        await follow(self.trees, self.row(document_id))
        replica = await Replica.load(self.trees.environment, self.row(document_id))
        for _ in range(_MAX_STEPS):
            cut = replica.cut()
            if not await Saver(self.trees, cut).step():
                break
            await replica.catch_up()
            if replica.head.etag and replica.head.position >= cut.position > cut.head.position:
                break  # Later edits must not keep this going.
        return replica

    async def look_after(self, document_id: str) -> float | None:
        """Run the `SAVING` job: save a document's waiting edits, and clean up its row.

        If the marks of a deleted owner are gone, only this job leads to the document. So it runs once
        more `KEPT_S` after the creation or the last save.
        """
        row, environment = self.row(document_id), self.trees.environment
        slot, last = await row.read_many((HEAD, LAST))
        head, now = slot.value, environment.now()
        if head is None:
            return None
        if await self._is_orphan(row, head):
            await row.delete_all_but(HEAD)  # After a crash, the next run needs the head.
            await self.delete(document_id)
            return None
        idle_s = now - head.saved_at
        if last.value != head.position:
            # While an editor's server saves, loading the document here would only take time.
            if idle_s < SAVING.delay_s or await self._try_to_save(document_id):
                return now + SAVING.delay_s
            return now + min(max(idle_s / 10, SAVING.delay_s), _LONGEST_PAUSE_S)
        if idle_s < IDLE_S:
            return head.saved_at + IDLE_S
        if head.snapshot.overhead_bytes > IDLE_OVERHEAD_BYTES:
            await renew(environment, (await Replica.load(environment, row)).cut())
        last_run = head.saved_at + KEPT_S
        return await delete_unused(row, now) or (last_run if last_run > now else None)

    async def _is_orphan(self, row: Row, head: Head) -> bool:
        columns = MARKS[head.file_id], MOVES[head.file_id]
        slots = await self.trees.tree(head.owner).row.read_many(columns)
        return not any(slots) and head == await row.get(HEAD)

    async def _try_to_save(self, document_id: str) -> bool:
        """Save a document. Return False if it must wait for space, or for its file to leave the trash."""
        try:
            return not (await self.save(document_id)).head.lacks_space
        except NotEditable, QuotaExceeded, NoSuchEntry:
            return False
