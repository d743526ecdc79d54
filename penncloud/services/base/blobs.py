"""Blobs: immutable contents of any size, stored in chunks.

Chunk N of a blob is the column `data` of the row `blob/ID/N`. Rows are distributed by hash, so the chunks of
a large file are written to and read from all tablets.

A blob belongs to the row that refers to it, its owner (for example `files/NAME`). No mutation covers both
rows, so the owner also records which blobs are incomplete or unused. A crash then neither leaks chunks nor
deletes used ones. The kind of such a row includes `BLOB_CELLS`.

    create    write pending/ID before the first chunk; renew it while chunks are written
    publish   delete pending/ID, if unchanged, in the mutation that stores the reference
    reserve   write pending/ID of a later blob in that mutation too, so that `create` only has to read it
    abort     replace pending/ID by garbage/ID, if unchanged; delete the chunks, then garbage/ID
    delete    write garbage/ID in the mutation that removes the reference
    collect   replace expired pending/ID by garbage/ID; delete the chunks of garbage/ID, then garbage/ID

A shared blob is a copy that reads the chunks of another blob. It has its own id and owner, and takes the same
steps. Collecting either of them deletes the chunks only if the other is gone too, see `blob_owners`.

Row `preview/ID` has pictures of the blob, see `files.contents.pictures`. It is deleted with the chunks.

Because publishing requires an unchanged pending/ID, an upload whose chunks are being collected cannot be
published, and aborting is safe even if the outcome of publishing is unknown.

A joined blob consists of other blobs, its parts, which are not copied. Its own chunks contain the list of the
parts, as JSON. When it is deleted, its parts are too.

An inline blob is small, and its content is the column `content/ID` of its owner. The mutation that stores the
reference also stores the content, so no pending/ID is needed. The same holds for a single chunk that the
store can write together with that mutation, see `HeldBlobWriter`.
"""

from __future__ import annotations

import contextlib
import math
from collections import deque
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Iterator, Sequence
from itertools import islice
from typing import Final, Protocol

import msgspec
import zstandard
from attrs import frozen
from twisted.internet.defer import Deferred, DeferredSemaphore
from twisted.logger import Logger

from penncloud.platform.environment import Environment
from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import tr
from penncloud.platform.scheduling import long_work
from penncloud.platform.stored import Stored, decode_json
from penncloud.services.base.blob_owners import BlobOwners
from penncloud.services.base.blob_reservations import Reservations
from penncloud.services.base.concurrency import TaskPool, gather, gather_limited
from penncloud.services.base.records import (
    BYTES,
    Layout,
    ReadOnlyRow,
    Record,
    Row,
    RowKind,
    json_of,
)
from penncloud.store.damage import DAMAGED
from penncloud.store.joint_writer import JointWriter, Put
from penncloud.store.table import (
    BLOB_COLUMN,
    BLOB_ROWS,
    Conflict,
    LimitExceeded,
    MutationResult,
    PutCell,
    StorageFailed,
    SubOperation,
    Table,
)
from penncloud.store.wire.limits import MAX_MUTATIONS

CHUNK_BYTES: Final = 1024 * 1024
# Maximum size of an inline blob. Larger ones are not, because a row is never divided between servers.
INLINE_BYTES: Final = 4 * 1024
# Chunks that are written at a time by one writer, and by all writers together. A disk stores four of them
# while the next four arrive. More are no faster, and storage servers refuse them.
_CHUNKS_PER_WRITER: Final = 8
_CONCURRENT_WRITES: Final = 10
# Smaller pieces of a chunk are joined at once, because each piece needs additional memory.
_MIN_PIECE_BYTES: Final = 4096
# A writer keeps a content up to this size, so that `is_equal` need not read it back.
_KEPT_BYTES: Final = 64 * 1024
# Chunks that a reader holds in memory besides the one that it has yielded.
_MAX_READ_AHEAD: Final = 3
_CONCURRENT_DELETIONS: Final = 8
_BLOBS_PER_BATCH: Final = 32
# A pending blob is renewed after this many chunks or seconds, and expires without renewal.
_CHUNKS_PER_RENEWAL: Final = 64
RENEW_S: Final = 600.0
EXPIRE_S: Final = 24 * 3600.0
# A shared blob is published at once. Until it expires, it keeps a content that others may have deleted.
_SHARE_EXPIRE_S: Final = 600.0
_CONCURRENT_SHARES: Final = 32
# Two contents that take longer to compare count as different.
MAX_COMPARING_S: Final = 30.0
# Chunks that a reserved blob can get before its first renewal. If it stays unused, each costs a deletion.
_RESERVED_CHUNKS: Final = 4
# Deleted blobs are kept for a while, for downloads in progress.
GRACE_S: Final = 600.0
# The collector records its progress after this many deleted chunks.
_DELETIONS_PER_RECORD: Final = 512
# Parts of a joined blob that are marked as unused by one mutation, which may have 256 sub-operations.
_PARTS_PER_MUTATION: Final = 250

CHUNK_ROWS: Final = RowKind(
    BLOB_ROWS.decode() + "{id}/{number}",
    "A chunk of the content of a file or message. With a bucket, it is an object there.",
)
CHUNK: Final = CHUNK_ROWS.column(BLOB_COLUMN.decode(), BYTES, "the bytes, written once")
BLOB_PREVIEWS: Final = RowKind(
    "preview/{blob}", "The pictures and the text of a file's content. They are deleted with it."
)


class BlobDamaged(PennCloudError):
    """A chunk is unreadable or missing, or has the wrong size."""


def is_lost(error: Exception) -> bool:
    """Return whether a read error means that the data is gone, so that retrying cannot help."""
    return isinstance(error, BlobDamaged) or (
        isinstance(error, StorageFailed) and error.code == DAMAGED
    )


class _SkippingLost:
    def __enter__(self) -> None: ...

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> bool:
        return isinstance(error, Exception) and is_lost(error)


def skipping_lost() -> _SkippingLost:
    """Return a context manager that suppresses the errors for which `is_lost` holds."""
    return _SkippingLost()


async def is_readable(content: AsyncGenerator[bytes]) -> bool:
    """Read a content to its end, and return whether none of it is lost."""
    with skipping_lost():
        async with contextlib.aclosing(content):
            async for _ in content:
                pass
        return True
    return False


class UploadExpired(PennCloudError):
    """The blob was not renewed in time and has been collected. The upload has to start again."""

    def __init__(self) -> None:
        super().__init__(tr("the upload took too long; please start again"))


class BlobRef(Stored, frozen=True, omit_defaults=True):
    """Reference to a blob, stored by its owner. Blobs with the same id have the same content."""

    id: str
    size: int
    chunk_bytes: int
    # Size of the list of parts. 0: this is no joined blob.
    parts_bytes: int = 0
    # Of an inline blob: the row of its owner.
    row: str = ""
    # Chunks that are shorter than their content are compressed with zstd.
    is_compressed: bool = False
    # Of a shared blob: the id under which the chunks are stored.
    shares: str = ""

    @property
    def content_id(self) -> str:
        """The id of the chunks and previews. Blobs with the same one have the same content."""
        return self.shares or self.id

    @property
    def chunks(self) -> int:
        """The number of chunks stored under `content_id`; 0 for an inline blob.

        For a blob concatenated from other blobs, these chunks hold the list of those blobs.
        """
        return 0 if self.row else -(-(self.parts_bytes or self.size) // self.chunk_bytes)


class _Pending(Stored, frozen=True, omit_defaults=True):
    touched: float  # time of the last renewal in Unix seconds
    chunks: int  # upper bound of the number of chunks
    # Only of a shared blob, as in `BlobRef`.
    shares: str = ""
    parts_bytes: int = 0


class _Garbage(Stored, frozen=True, omit_defaults=True):
    since: float  # Unix seconds
    chunks: int
    removed: int = 0  # chunks that are already deleted
    parts_bytes: int = 0  # as in `BlobRef`
    shares: str = ""  # likewise


BLOB_CELLS: Final = Layout()
_PENDING: Final = BLOB_CELLS.columns(
    "pending/BLOB", json_of(_Pending), "a blob that is being written"
)
_GARBAGE: Final = BLOB_CELLS.columns(
    "garbage/BLOB", json_of(_Garbage), "an unused blob whose chunks have to be deleted"
)
INLINE_CONTENTS: Final = BLOB_CELLS.columns("content/BLOB", BYTES, "the content of a small blob")


class NewBlob(Protocol):
    """A blob that nothing refers to yet. See `BlobWriter` for the methods."""

    @property
    def content(self) -> bytes | None:
        """The content, if it is small and still in memory."""

    def publish_operations(self) -> list[SubOperation]: ...

    async def check_not_expired(self) -> None: ...

    async def abort(self) -> object: ...


class PublishedBlob:
    """Stands for a `NewBlob` in a mutation that moves a reference within its row."""

    content = None

    def publish_operations(self) -> list[SubOperation]:
        return []

    async def check_not_expired(self) -> None:
        """Do nothing: a published blob does not expire."""

    async def abort(self) -> None:
        """Do nothing: the blob keeps its old reference."""


@frozen
class SharedBlob:
    """A new blob that reads the chunks of another one. Returned by `Blobs.share`."""

    ref: BlobRef
    _owner: Row
    _pending: _Pending
    _version: int
    content: None = None

    def publish_operations(self) -> list[SubOperation]:
        column = _PENDING[self.ref.id]
        return [column.if_version(self._version), column.delete()]

    async def check_not_expired(self) -> None:
        if not await self._owner.read(_PENDING[self.ref.id]):
            raise UploadExpired

    async def abort(self) -> None:
        # It has been published, or it expires.
        with contextlib.suppress(PennCloudError):
            await self._owner.mutate(_expire(self.ref.id, self._version, self._pending))


@frozen
class InlineBlob:
    """A new small blob that is stored in its owner's row, by the same mutation that refers to it."""

    ref: BlobRef
    content: bytes

    def publish_operations(self) -> list[SubOperation]:
        """Return the operation that writes the content, to run in the mutation that saves its `BlobRef`."""
        return [INLINE_CONTENTS[self.ref.id].put(self.content)] if self.content else []

    async def check_not_expired(self) -> None:
        """Do nothing: the content is not stored before it is published, so it cannot expire."""

    async def abort(self) -> None:
        """Do nothing, for the same reason."""


class _Pieces:
    """Buffers an incomplete chunk as a list of pieces.

    A single growing buffer would copy the data several times.
    """

    def __init__(self) -> None:
        self.size = 0
        self._pieces: list[memoryview | bytearray] = []

    def add(self, piece: memoryview) -> None:
        self.size += len(piece)
        if len(piece) >= _MIN_PIECE_BYTES and isinstance(piece.obj, bytes):
            self._pieces.append(piece)
        elif self._pieces and isinstance(self._pieces[-1], bytearray):
            self._pieces[-1].extend(piece)
        else:
            self._pieces.append(bytearray(piece))

    def join(self) -> bytes:
        return b"".join(self._pieces)


class BlobWriter:
    """Writes a new blob. Returned by `Blobs.create`; `write` must not be called concurrently."""

    log = Logger()

    def __init__(
        self,
        owner: Row,
        slots: DeferredSemaphore,
        blob_id: str,
        now: Callable[[], float],
        compress: bool,
    ) -> None:
        self._compress = compress
        self.id = blob_id
        self.size = 0
        self.content: bytes | None = None
        self._table = owner.table
        self._slots = slots
        self._owner = owner
        self._now = now
        self._buffer = _Pieces()
        self._chunks = 0
        self._writes = TaskPool(_CHUNKS_PER_WRITER)
        self._pending = _Pending(now(), 0)
        self._pending_version = 0
        self._ref: BlobRef | None = None

    async def write(self, data: bytes) -> None:
        """Append data. Returns when there is room for more.

        Raises UploadExpired and the errors of the store. After an error, only `abort` can be called.
        """
        self._writes.check()
        view = memoryview(data)
        while view:
            piece = view[: CHUNK_BYTES - self._buffer.size]
            self._buffer.add(piece)
            self.size += len(piece)
            view = view[len(piece) :]
            if self._buffer.size == CHUNK_BYTES:
                await self._write_chunk()

    async def finish(self) -> BlobRef:
        """Wait until the content is durable and return the reference. The blob is not published yet.

        Doing it again returns the same reference.
        """
        if self._ref is None:
            self._writes.check()
            if self.size <= _KEPT_BYTES:
                self.content = self._buffer.join()
            if self._buffer.size:
                await self._write_chunk()
            await self._writes.finish()
            self._ref = BlobRef(self.id, self.size, CHUNK_BYTES, is_compressed=self._compress)
        return self._ref

    async def join(self, parts: Sequence[BlobRef]) -> BlobRef:
        """Return a blob that consists of `parts`, without copying them. Call this instead of `write`.

        The parts are published blobs of the same owner, which has to forget them in the mutation that
        publishes the joined blob. A single part is returned itself.
        """
        if len(parts) == 1:
            return parts[0]
        if parts:
            await self.write(msgspec.json.encode(parts))
        stored = await self.finish()
        self.content = None  # It is only the list.
        size = sum(part.size for part in parts)
        return BlobRef(self.id, size, CHUNK_BYTES, parts_bytes=stored.size)

    def publish_operations(self) -> list[SubOperation]:
        """Return the operations that commit the upload, to run in the mutation that saves its `BlobRef`.

        If that mutation fails with Conflict, `check_not_expired` tells whether these operations are the
        reason.
        """
        column = _PENDING[self.id]
        return [column.if_version(self._pending_version), column.delete()]

    async def check_not_expired(self) -> None:
        """Raise UploadExpired if the blob can no longer be published."""
        pending = await self._owner.read(_PENDING[self.id])
        if not pending or pending.version != self._pending_version:
            raise UploadExpired

    async def abort(self) -> bool:
        """Delete the content, unless it has been published. Never fails.

        Return whether everything is deleted. Otherwise `Blobs.collect` deletes the rest later.
        """
        self._buffer = _Pieces()
        await self._writes.close()
        garbage = _GARBAGE[self.id]
        marking = garbage.put(_Garbage(self._now(), self._chunks))
        try:
            await self._owner.mutate([*self.publish_operations(), marking])
            await _delete_chunks(self._table, self.id, 0, self._chunks)
            if self._writes.failure is not None:
                # The store may still execute a write that was not confirmed.
                return False
            await self._owner.delete(garbage)
        except Conflict:
            return False  # The blob has been published or collected.
        except PennCloudError as error:
            self.log.info("blob {id} will be deleted later: {error}", id=self.id, error=error)
            return False
        return True

    async def renew(self) -> None:
        """Write the record that protects this unfinished upload from garbage collection for a while.

        Raises UploadExpired.
        """
        pending = _Pending(
            self._now(), (self._chunks // _CHUNKS_PER_RENEWAL + 1) * _CHUNKS_PER_RENEWAL
        )
        try:
            self._pending_version = await self._owner.put_if_version(
                _PENDING[self.id], self._pending_version, pending
            )
        except Conflict as conflict:
            raise UploadExpired from conflict
        self._pending = pending

    async def take_reservation(self) -> bool:
        """Start the upload with a blob id reserved earlier; return False if the reservation is gone or old.

        It is read, because a restore or the deletion of the owner can have removed it. A crash would then
        leave chunks that no collector finds.

        The reservation is the pending record of `Blobs.publish`. It is old if it is due for renewal.
        """
        pending = await self._owner.read(_PENDING[self.id])
        if pending.value is None or self._now() - pending.value.touched > RENEW_S:
            return False
        self._pending = pending.value
        self._pending_version = pending.version
        return True

    async def _write_chunk(self) -> None:
        if self._chunks >= self._pending.chunks or self._now() - self._pending.touched > RENEW_S:
            await self.renew()
        row, chunk = _chunk_row(self.id, self._chunks), self._buffer.join()
        if self._compress:
            compressor = zstandard.ZstdCompressor(level=1, write_checksum=True)
            chunk = min(chunk, compressor.compress(chunk), key=len)
        self._chunks += 1
        self._buffer = _Pieces()
        # Waiting for the slot here keeps many writers from holding several chunks each.
        await self._slots.acquire()
        try:
            await self._writes.start(self._put, row, chunk)
        except BaseException:
            self._slots.release()
            raise

    async def _put(self, row: bytes, chunk: bytes) -> None:
        try:
            await self._table.put(row, BLOB_COLUMN, chunk)
        finally:
            self._slots.release()


class HeldBlobWriter(BlobWriter):
    """A fast path that holds less than a chunk in memory, and writes it jointly with its reference.

    Until then, nobody can read the blob, and only `Blobs.publish` can publish it. If the content grows
    larger, or the store refuses, this is an ordinary writer from then on.

    It saves a file two of its three writes, or one of two in a series of uploads.
    """

    # The blob may have been published. Another attempt could then make garbage of its chunk.
    _is_spent = False

    @property
    def is_held(self) -> bool:
        """Whether nothing has been written to the store."""
        return not self._pending_version

    async def finish(self) -> BlobRef:
        if self._ref is None and self.is_held and self.size:
            self._writes.check()
            self.content = self._buffer.join()
            self._ref = BlobRef(self.id, self.size, CHUNK_BYTES)
        elif self._ref is None and self.is_held:
            await self.renew()
        return await super().finish()

    async def join(self, parts: Sequence[BlobRef]) -> BlobRef:
        await self.renew()
        return await super().join(parts)

    def publish_operations(self) -> list[SubOperation]:
        return [] if self.is_held else super().publish_operations()

    async def check_not_expired(self) -> None:
        if self._is_spent:
            raise UploadExpired
        if not self.is_held:
            await super().check_not_expired()

    async def abort(self) -> bool:
        if not self.is_held:
            return await super().abort()
        self._buffer, self._is_spent = _Pieces(), True
        return True

    async def publish(self, operations: Sequence[SubOperation]) -> MutationResult:
        """Write the held content, and execute the mutation that refers to it."""
        if self._is_spent:
            raise Conflict(0, None)
        assert self.content
        assert isinstance(self._table, JointWriter)
        chunk = Put(_chunk_row(self.id, 0), BLOB_COLUMN, self.content)
        self._is_spent = True
        try:
            if result := await self._table.write_jointly(chunk, self._owner.name, operations):
                return result
        except Conflict, LimitExceeded:
            self._is_spent = False
            raise
        self._is_spent, self._ref = False, None
        await super().finish()
        return await self._owner.mutate([*operations, *self.publish_operations()])


class Blobs:
    """Creates, reads and deletes blobs.

    Contents are read through `view`; `slots` limits the concurrent writes of the process.
    """

    def __init__(
        self,
        table: Table,
        environment: Environment,
        view: Table | None = None,
        slots: DeferredSemaphore | None = None,
        reservations: Reservations | None = None,
    ) -> None:
        self._table = table
        self._reservations = reservations or Reservations(environment.now, RENEW_S)
        self._environment = environment
        self._view = table if view is None else view
        self._slots = slots or DeferredSemaphore(_CONCURRENT_WRITES)
        self._now = environment.now
        self._entropy = environment.entropy

    def through(self, table: Table) -> Blobs:
        """Return a `Blobs` that reads through a table wrapper, such as a cache. Writes bypass the wrapper."""
        return Blobs(self._table, self._environment, table, self._slots, self._reservations)

    def _direct(self, owner: Row) -> Row:
        """Return the owner's row on the real table, bypassing any wrapper such as a read cache."""
        return Row(self._table, owner.name)

    async def create(self, owner: Row, *, compress: bool = False) -> BlobWriter:
        """Return the writer of a new blob. `owner` is the row that will refer to it."""
        owner = self._direct(owner)
        if reserved_id := self._reservations.take(owner.name):
            writer = BlobWriter(owner, self._slots, reserved_id, self._now, compress)
            if await writer.take_reservation():
                return writer
        writer = BlobWriter(owner, self._slots, self._entropy(16).hex(), self._now, compress)
        await writer.renew()
        return writer

    def create_held(self, owner: Row, size_bytes: int) -> HeldBlobWriter | None:
        """Return a `HeldBlobWriter` for a content of this expected size, or None if it would not help."""
        table = self._table
        is_small = 0 < size_bytes < CHUNK_BYTES
        if not (
            is_small and isinstance(table, JointWriter) and table.may_write_jointly(owner.name)
        ):
            return None
        blob_id = self._entropy(16).hex()
        return HeldBlobWriter(self._direct(owner), self._slots, blob_id, self._now, compress=False)

    async def publish(
        self, owner: Row, blob: NewBlob, operations: Sequence[SubOperation]
    ) -> MutationResult:
        """Execute the mutation that stores the reference to a blob. It includes `publish_operations`.

        During a series of uploads, it also reserves an id for the owner's next blob. That saves the next
        `create` a write, see `blob_reservations`.
        """
        if isinstance(blob, HeldBlobWriter) and blob.is_held:
            return await blob.publish(operations)
        owner, has_room = self._direct(owner), len(operations) < MAX_MUTATIONS
        is_inline = isinstance(blob, InlineBlob)
        if is_inline or not has_room or not self._reservations.count_blob(owner.name):
            return await owner.mutate(operations)
        blob_id = self._entropy(16).hex()
        reservation = _PENDING[blob_id].put(_Pending(self._now(), _RESERVED_CHUNKS))
        result = await owner.mutate([*operations, reservation])
        self._reservations.add(owner.name, blob_id)
        return result

    def create_inline(self, owner: Row, content: bytes) -> InlineBlob:
        """Return a new blob with up to `INLINE_BYTES`. `owner` is the row that will refer to it."""
        blob_id = self._entropy(16).hex()
        return InlineBlob(
            BlobRef(blob_id, len(content), CHUNK_BYTES, row=owner.name.decode()),
            content,
        )

    async def share(self, owner: Row, originals: Sequence[BlobRef]) -> list[SharedBlob]:
        """Return new blobs that read the chunks of up to 100 others, which are not inline.

        Before publishing them, the caller has to check that the references to the originals still exist.
        Otherwise the chunks may be gone. Raises Conflict if the new blobs have been collected already.

        See "Share a content" in docs/developing/feature-tools.md for upgrades and restores.
        """
        if any(each.row for each in originals):
            raise ValueError("an inline blob has no chunks to share; copy it with `create_inline`")
        owner, now = self._direct(owner), self._now()
        refs = [
            msgspec.structs.replace(each, id=self._entropy(16).hex(), shares=each.content_id)
            for each in originals
        ]
        pending = {x.id: _Pending(now, x.chunks, x.shares, x.parts_bytes) for x in refs}
        version = (await owner.mutate([_PENDING[x].put(y) for x, y in pending.items()])).version
        await gather_limited(_CONCURRENT_SHARES, map(self.confirm_owner, refs))
        if not all(await owner.get_many([_PENDING[each] for each in pending])):
            # The collector may have been there before they were in the lists.
            unused = [step for each in refs for step in self.delete_operations(each)]
            await owner.mutate([*(_PENDING[each].delete() for each in pending), *unused])
            raise Conflict(0, None)
        return [SharedBlob(each, owner, pending[each.id], version) for each in refs]

    async def confirm_owner(self, ref: BlobRef) -> None:
        """Add a blob to the owners of its chunks. After a restore, the list can lack it."""
        if ref.chunks:
            await BlobOwners(self._table, ref.content_id).add(ref.id)

    async def is_shared(self, ref: BlobRef) -> bool:
        """Return whether other blobs may have the same chunks."""
        return bool(ref.shares) or await BlobOwners(self._table, ref.id).is_shared()

    async def is_equal(self, one: BlobRef, other: BlobRef, content: bytes | None = None) -> bool:
        """Return whether two blobs are readable, and found to be equal within `MAX_COMPARING_S`.

        `content` is that of `other`, if the caller has it.
        """
        if one.size != other.size:
            return False
        if one.content_id == other.content_id:
            return True
        end_s = self._environment.reactor.seconds() + MAX_COMPARING_S
        with skipping_lost():
            if content is not None:
                return b"".join([each async for each in self.read(one)]) == content
            async with (
                contextlib.aclosing(self.read(one)) as pieces,
                contextlib.aclosing(self.read(other)) as other_pieces,
            ):
                ahead = b""
                async for piece in pieces:
                    while len(ahead) < len(piece):
                        ahead += await anext(other_pieces)
                    if not ahead.startswith(piece) or self._environment.reactor.seconds() > end_s:
                        return False
                    ahead = ahead[len(piece) :]
            return True
        return False

    async def adopt(self, owner: Row, ref: BlobRef) -> tuple[BlobRef, list[SubOperation]]:
        """Transfer a blob to another owner row. Return its new reference and the operations to run there.

        The previous owner must not delete the blob afterwards.
        """
        if not ref.row:
            return ref, []
        cell = await self._table.get(ref.row.encode(), INLINE_CONTENTS[ref.id].name)
        adopted = msgspec.structs.replace(ref, row=owner.name.decode())
        return adopted, [] if cell is None else [PutCell(cell.col, cell.value)]

    def delete_operations(self, ref: BlobRef) -> list[SubOperation]:
        """Return operations that mark a blob for garbage collection, to run when its last reference goes."""
        garbage = _Garbage(self._now(), ref.chunks, parts_bytes=ref.parts_bytes, shares=ref.shares)
        return [_GARBAGE[ref.id].put(garbage)]

    async def delete_now(self, ref: BlobRef) -> None:
        """Delete the chunks of a blob that was neither joined nor shared. Doing it again is no error."""
        await _delete_chunks(self._table, ref.id, 0, ref.chunks)

    async def read(
        self, ref: BlobRef, offset: int = 0, length: int | None = None
    ) -> AsyncGenerator[bytes]:
        """Yield `length` bytes from `offset` on (None: up to the end), in pieces of at most one chunk.

        The next chunks are read in advance. Use `contextlib.aclosing` to cancel that when leaving early.
        Raises BlobDamaged and the errors of the store.
        """
        stop = ref.size if length is None else min(ref.size, offset + length)
        if offset >= stop:
            return
        if stop <= ref.chunk_bytes and not ref.parts_bytes:  # There is nothing to read in advance.
            yield (await self._read_chunk(ref, 0))[offset:stop]
            return
        chunks = _chunks_between(await self.parts(ref), offset, stop)
        reads: deque[tuple[slice, Deferred[bytes]]] = deque()
        limit = 1

        def read_ahead() -> None:
            while len(reads) < limit and (chunk := next(chunks, None)) is not None:
                part, number, needed = chunk
                reads.append((needed, Deferred.fromCoroutine(self._read_chunk(part, number))))

        try:
            read_ahead()
            while reads:
                needed, read = reads[0]
                # Slow clients must not fill the memory with chunks that wait for them.
                limit = max(limit - 1, 1) if read.called else min(limit + 1, _MAX_READ_AHEAD)
                read_ahead()
                data = await read
                reads.popleft()
                read_ahead()
                yield data[needed]
        finally:
            for _, read in reads:
                read.addErrback(lambda _: None)
                read.cancel()

    async def read_inline(self, refs: Sequence[BlobRef]) -> dict[BlobRef, bytes]:
        """Return the contents of those blobs that are inline, with one read for each owner.

        Damaged ones are left out, so that `read` reports them.
        """
        found = {}
        for row in sorted({ref.row for ref in refs if ref.row}):
            owned = [ref for ref in refs if ref.row == row]
            with skipping_lost():
                columns = [INLINE_CONTENTS[each.id].name for each in owned]
                cells = await self._view.get_many(row.encode(), columns)
                for ref, cell in zip(owned, cells, strict=True):
                    if cell is not None and cell.size == ref.size:
                        found[ref] = cell.value
        return found

    async def parts(self, ref: BlobRef) -> list[BlobRef]:
        """Return the blobs of which a joined blob consists, or the blob itself if it was not joined."""
        if not ref.parts_bytes:
            return [ref]
        stored = BlobRef(ref.content_id, ref.parts_bytes, ref.chunk_bytes)
        pieces = [piece async for piece in self.read(stored)]
        return decode_json(b"".join(pieces), list[BlobRef])

    async def _read_chunk(self, ref: BlobRef, number: int) -> bytes:
        try:
            if ref.row:
                cell = await self._view.get(ref.row.encode(), INLINE_CONTENTS[ref.id].name)
            else:
                cell = await self._view.get(_chunk_row(ref.content_id, number), BLOB_COLUMN)
        except StorageFailed as error:
            if error.code != DAMAGED:
                raise
            raise BlobDamaged(tr("its content is damaged on the server's disk")) from error
        expected = min(ref.chunk_bytes, ref.size - number * ref.chunk_bytes)
        if ref.is_compressed and cell is not None and len(cell.value) < expected:
            with contextlib.suppress(zstandard.ZstdError):
                if zstandard.frame_content_size(cell.value) == expected:
                    return zstandard.decompress(cell.value)
        if cell is None or len(cell.value) != expected:
            found = "is missing" if cell is None else f"has {len(cell.value)} bytes"
            raise BlobDamaged(
                f"chunk {number} of blob {ref.content_id} {found}, expected {expected} bytes"
            )
        return cell.value

    async def collect(
        self, owner: Row, *, grace_s: float = GRACE_S, expire_s: float = EXPIRE_S
    ) -> int:
        """Delete the expired and unused blobs of an owner, and return how many were deleted.

        Several servers can do this at the same time. If some blobs cannot be deleted, delete the others and
        then raise the first error.
        """
        owner = self._direct(owner)
        async for pending in owner.scan(_PENDING):
            limit_s = min(expire_s, grace_s, _SHARE_EXPIRE_S) if pending.value.shares else expire_s
            if self._now() - pending.value.touched >= limit_s:
                # Conflict: its writer has renewed it, or another server has collected it.
                with contextlib.suppress(Conflict):
                    await owner.mutate(_expire(pending.key, pending.version, pending.value))
        deleted = 0
        errors: list[Exception] = []
        async for page in owner.pages(_GARBAGE):
            for batch in long_work.chunks(page, _BLOBS_PER_BATCH):
                # After an error, they are deleted one by one, so that one blob does not keep the others.
                with contextlib.suppress(PennCloudError, msgspec.MsgspecError):
                    if len(batch) > 1:
                        done = await self._delete_small(owner, batch, self._now() - grace_s)
                        deleted += len(done)
                        batch[:] = [each for each in batch if each.key not in done]
                for garbage in batch:
                    try:
                        if self._now() - garbage.value.since >= grace_s:
                            deleted += await self._delete_garbage(owner, garbage)
                    except (PennCloudError, msgspec.MsgspecError) as error:
                        errors.append(error)
        if errors:
            raise errors[0]
        return deleted

    async def has_garbage(self, owner: Row) -> bool:
        """Return whether an owner has unused blobs that are not collected yet."""
        return await self._direct(owner).has_any(_GARBAGE)

    async def garbage(self, owner: ReadOnlyRow) -> AsyncIterator[BlobRef]:
        """Yield the unused blobs of an owner that are not collected yet. Their sizes are upper bounds."""
        async for each in owner.scan(_GARBAGE):
            size = each.value.chunks * CHUNK_BYTES
            yield BlobRef(
                each.key, size, CHUNK_BYTES, each.value.parts_bytes, shares=each.value.shares
            )

    async def collect_now(self, owner: Row) -> None:
        """Like `collect`, but without the grace period for downloads. Running uploads are unaffected."""
        # Deleting a joined blob makes garbage of its parts.
        for _ in range(2):
            await self.collect(owner, grace_s=-math.inf)

    async def next_collection(self, owner: Row) -> float | None:
        """Return the Unix time at which `collect` has something to delete, if there is one."""
        owner, first = self._direct(owner), math.inf
        async for pending in owner.scan(_PENDING):
            expire_s = _SHARE_EXPIRE_S if pending.value.shares else EXPIRE_S
            first = min(first, pending.value.touched + expire_s)
        async for garbage in owner.scan(_GARBAGE):
            first = min(first, garbage.value.since + GRACE_S)
        return None if first == math.inf else first

    async def revoke(self, owner: Row, blob_id: str) -> None:
        """Prevent a blob from being published, and delete it unless it is already published.

        Raises Conflict if that happens at the same time.
        """
        owner = self._direct(owner)
        pending = await owner.read(_PENDING[blob_id])
        if pending.value is not None:
            await owner.mutate(_expire(blob_id, pending.version, pending.value))

    async def _delete_small(
        self, owner: Row, records: Sequence[Record[str, _Garbage]], unused_since: float
    ) -> set[str]:
        """Delete unused blobs of at most one chunk in a batch, like `_delete_garbage`. Return their ids."""
        small = [
            x
            for x in records
            if x.value.since <= unused_since and x.value.chunks <= 1 and not x.value.parts_bytes
        ]
        await gather(self._release(owner, x) for x in small if x.value.chunks)
        if inline := [x.key for x in small if not x.value.chunks]:
            await owner.mutate([INLINE_CONTENTS[each].delete() for each in inline])
            await gather(BLOB_PREVIEWS.open(self._table, each).delete_all() for each in inline)
        if small:
            await owner.mutate([step for x in small for step in x.replace(None)])
        return {x.key for x in small}

    async def _delete_garbage(self, owner: Row, record: Record[str, _Garbage]) -> bool:
        if not record.value.chunks:
            await owner.delete(INLINE_CONTENTS[record.key])
            await BLOB_PREVIEWS.open(self._table, record.key).delete_all()
        elif not await self._release(owner, record):
            return False
        return await owner.delete(record.column)

    async def _release(self, owner: Row, record: Record[str, _Garbage]) -> bool:
        """Delete the chunks of an unused blob unless others share them. Return whether that is done."""
        garbage, version = record.value, record.version
        blob_id = garbage.shares or record.key
        owners = BlobOwners(self._table, blob_id)
        if not await owners.remove(record.key):
            return True
        if garbage.parts_bytes:
            await self._delete_parts(owner, BlobRef(blob_id, 0, CHUNK_BYTES, garbage.parts_bytes))
        for start in range(garbage.removed, garbage.chunks, _DELETIONS_PER_RECORD):
            if start > garbage.removed:
                progress = msgspec.structs.replace(garbage, removed=start, parts_bytes=0)
                try:
                    version = await owner.put_if_version(record.column, version, progress)
                except Conflict:
                    return False  # Another server is deleting the same blob.
            stop = min(garbage.chunks, start + _DELETIONS_PER_RECORD)
            await _delete_chunks(self._table, blob_id, start, stop)
        await BLOB_PREVIEWS.open(self._table, blob_id).delete_all()
        await owners.forget()
        return True

    async def _delete_parts(self, owner: Row, joined: BlobRef) -> None:
        """Mark for garbage collection the blobs from which an unused blob was concatenated. Idempotent."""
        parts = []
        # If their list is missing, another server has marked the parts and deleted it.
        with skipping_lost():
            parts = await self.parts(joined)
        for start in range(0, len(parts), _PARTS_PER_MUTATION):
            marked = parts[start : start + _PARTS_PER_MUTATION]
            operations = [each for part in marked for each in self.delete_operations(part)]
            await owner.mutate(operations)


def _expire(blob_id: str, version: int, pending: _Pending) -> list[SubOperation]:
    # The blob was never published, so no grace period is needed.
    column = _PENDING[blob_id]
    garbage = _Garbage(0.0, pending.chunks, parts_bytes=pending.parts_bytes, shares=pending.shares)
    return [column.if_version(version), column.delete(), _GARBAGE[blob_id].put(garbage)]


def _chunks_between(
    parts: Sequence[BlobRef], offset: int, stop: int
) -> Iterator[tuple[BlobRef, int, slice]]:
    """Yield the chunks with the bytes from `offset` to `stop`: blob, number, and the bytes needed of it."""
    for part in parts:
        if offset < part.size and stop > 0:
            size = part.chunk_bytes
            for number in range(max(offset, 0) // size, -(-min(stop, part.size) // size)):
                start = number * size
                yield part, number, slice(max(offset - start, 0), stop - start)
        offset -= part.size
        stop -= part.size


async def delete_late_previews(table: Table, ref: BlobRef) -> None:
    """Delete the previews of a blob that has been collected. Call this after storing one.

    The collector deletes the chunks before the previews, so one of the two sees what the other has done.
    """
    for row, column, _ in islice(chunk_cells(ref), 1):
        if await table.get_many(row, [column], max_value=0) == [None]:
            await BLOB_PREVIEWS.open(table, ref.content_id).delete_all()


def chunk_cells(ref: BlobRef) -> Iterator[tuple[bytes, bytes, int]]:
    """Yield the row, column and size of each database cell that stores a chunk of a blob.

    For a blob concatenated from other blobs, these chunks hold the list of those blobs.
    """
    if ref.row and ref.size:
        yield ref.row.encode(), INLINE_CONTENTS[ref.id].name, ref.size
    for number in range(ref.chunks):
        remaining = (ref.parts_bytes or ref.size) - number * ref.chunk_bytes
        yield _chunk_row(ref.content_id, number), BLOB_COLUMN, min(ref.chunk_bytes, remaining)


def _chunk_row(blob_id: str, number: int) -> bytes:
    return CHUNK_ROWS.row(blob_id, str(number))


async def _delete_chunks(table: Table, blob_id: str, start: int, stop: int) -> None:
    """Delete the chunks with start <= number < stop. Missing chunks are no error."""
    rows = (_chunk_row(blob_id, number) for number in range(start, stop))
    await gather_limited(_CONCURRENT_DELETIONS, (table.delete(row, BLOB_COLUMN) for row in rows))
