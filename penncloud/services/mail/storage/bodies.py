"""Message bodies. Each message is stored once, however many mailboxes and queue items refer to it.

A message is written in this order: the content, `body` with the references in one mutation, and the entries
of the mailboxes and the queue. Before that, a server stores one intent for its next messages, and deletes
it when all of them are complete. So after a crash the garbage collector finds unused bodies.

A reference is released after its entry has been deleted. The mutation that deletes the entry adds a mark, so
that an interrupted release is repeated. Releasing the last reference deletes the body.

References are named cells, because adding or deleting one twice is harmless, whereas a counter would be wrong
after a crash. Intents are checked after a day.

A writer can also be slower than the collector, and must not refer to a deleted body then.
The body of a message and the references to it are in different rows. Before the garbage collector deletes a
body because its writer seems to have crashed, it puts a tombstone `given-up/MESSAGE` into each row that the
message was written for, and then checks whether the row refers to the message. A mutation that adds a
reference requires that there is no tombstone. So either the collector finds the reference and keeps the body,
or the reference is not added and the sender is asked to send the message again. This does not depend on
clocks. Tombstones are kept for a month.
"""

from __future__ import annotations

from collections.abc import AsyncGenerator, Awaitable, Callable, Sequence
from contextlib import aclosing
from typing import ClassVar, Final

from twisted.logger import Logger

from penncloud.platform.environment import Environment
from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import tr
from penncloud.platform.scheduling.long_bytes import join_pieces
from penncloud.platform.scheduling.long_work import chunks
from penncloud.platform.stored import Stored
from penncloud.services.base.blobs import BLOB_CELLS, BlobRef, Blobs, BlobWriter, UploadExpired
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.records import (
    BYTES,
    MARK,
    TEXT,
    Layout,
    Row,
    RowKind,
    Slot,
    hex_digits,
    json_of,
)
from penncloud.store.table import Conflict, Table

# Tombstones are kept until this time after the message was created. No writer is slower.
TOMBSTONE_S: Final = 30 * 86_400.0

TOMBSTONE_CELLS: Final = Layout()
TOMBSTONES: Final = TOMBSTONE_CELLS.columns(
    "given-up/ID", MARK, "a tombstone: this message can no longer be added"
)

# Larger contents are stored as blobs.
INLINE_BYTES: Final = 64 * 1024
# References added by one mutation, which may have 256 sub-operations.
REFERENCES_PER_MUTATION: Final = 200
# Rows over which intents are spread.
INTENT_SHARDS: Final = 8
# Messages that one intent covers. After a crash, the garbage collector looks for each of them.
MESSAGES_PER_INTENT: Final = 1000
# An intent is used for new messages for this time. The garbage collector waits longer.
_INTENT_S: Final = 3600.0
# Up to so many bytes, reading the beginning of a cell is faster than reading all of it.
_MAX_CUT_BYTES: Final = 8 * 1024
_ID_CHARS: Final = 35


class MessageExpired(PennCloudError):
    """Writing the message took so long that its body was deleted. It has to be sent again."""

    retryable: ClassVar[bool] = True

    def __init__(self) -> None:
        super().__init__(tr("writing the message took too long; please send it again"))


class Body(Stored, frozen=True):
    """Size and location of a stored body.

    The content is in the cell `raw`, or it is `prefix` followed by the content of `blob`.
    """

    size: int
    blob: BlobRef | None = None
    prefix: bytes = b""


BODY_ROWS: Final = RowKind(
    "message/{id}",
    "The body of a message, stored once for all mailboxes and queue items that refer to it.",
    includes=[BLOB_CELLS],
)
RAW: Final = BODY_ROWS.column("raw", BYTES, "the content, if it is small")
BODY: Final = BODY_ROWS.column(
    "body", json_of(Body), "of a larger content: the size, the blob, and what precedes it"
)
_HOLDERS: Final = BODY_ROWS.columns(
    "holder/REFERENCE",
    MARK,
    "one for each of `inbox/OWNER`, `sent/OWNER`, `queue/ITEM`, `list/GROUP`",
)
_GUARD: Final = BODY_ROWS.column(
    "guard", MARK, "rewritten to detect concurrent changes of the references"
)

INTENT_ROWS: Final = RowKind(
    "mail-intents/{shard}",
    "Bodies that servers are writing, so that unused ones are found after a crash.",
)
INTENTS: Final = INTENT_ROWS.columns(
    "TIME/PREFIX", MARK, "the ids of the messages begin with PREFIX", key=(hex_digits(10), TEXT)
)


class NoSuchMessage(PennCloudError):
    """There is no message with this id."""


class Bodies:
    """The store of all message bodies, with the references that keep each body alive."""

    log = Logger()

    def __init__(self, table: Table, environment: Environment) -> None:
        self._table = table
        self._blobs = Blobs(table, environment)
        self._environment = environment
        self._intent: _Intent | None = None

    async def open(self) -> BodyWriter:
        """Return the writer of a new message. Raises Unavailable."""
        intent = self._intent
        if intent is None or intent.is_used_up(self._environment.now()):
            intent = _Intent(self._table, self._environment)
            await intent.store()
            previous, self._intent = self._intent, intent
            message_id = intent.new_id()
            if previous is not None:
                await previous.end()
        else:
            message_id = intent.new_id()
        return BodyWriter(self._row(message_id), self._blobs, self._create_blob, message_id, intent)

    async def _create_blob(self, row: Row) -> BlobWriter:
        # Attachments are in base64, so even those of compressed files shrink by a quarter.
        return await self._blobs.create(row, compress=True)

    async def find(self, message_id: str) -> Body:
        """Return the description of a body. Raises NoSuchMessage."""
        if raw := await self._inline(message_id, 1):
            return Body(raw.size)
        body = await self._row(message_id).get(BODY)
        if body is None:
            raise NoSuchMessage(f"there is no message {message_id}")
        return body

    async def _inline(self, message_id: str, at_most: int | None) -> Slot[bytes]:
        """Read a small body that is stored inline in the cell `raw`: at least its first `at_most` bytes."""
        row = self._row(message_id)
        if at_most is None or at_most > _MAX_CUT_BYTES:
            return await row.read(RAW)
        return (await row.read_many([RAW], max_value=at_most))[0]

    async def read(
        self, message_id: str, offset: int = 0, length: int | None = None
    ) -> AsyncGenerator[bytes]:
        """Yield the content in pieces, see `Blobs.read`. Raises NoSuchMessage, BlobDamaged."""
        stop = None if length is None else offset + length
        raw = (await self._inline(message_id, stop)).value
        if raw is not None:
            if piece := raw[offset:stop]:
                yield piece
            return
        body = await self.find(message_id)
        if body.blob is None:
            raise NoSuchMessage(f"there is no message {message_id}")
        if body.prefix[offset:stop]:
            yield body.prefix[offset:stop]
        prefix_size = len(body.prefix)
        start = max(0, offset - prefix_size)
        length = None if stop is None else max(0, stop - prefix_size - start)
        async with aclosing(self._blobs.read(body.blob, start, length)) as pieces:
            async for piece in pieces:
                yield piece

    async def read_all(self, message_id: str, at_most: int) -> bytes:
        """Return the first `at_most` bytes of a message body, or all of it if it is shorter."""
        async with aclosing(self.read(message_id, 0, at_most)) as pieces:
            return await join_pieces(pieces)

    async def share(self, message_id: str, held: str, *new: str) -> bool:
        """Add references to a message body, provided that the reference `held` still keeps it alive.

        Return whether all of `new` were added.
        """
        row = self._row(message_id)
        try:
            for some in chunks(new, REFERENCES_PER_MUTATION):
                await row.mutate(
                    [_HOLDERS[held].if_value(True), *(_HOLDERS[x].mark() for x in some)]
                )
        except Conflict:
            return False
        return True

    async def release(self, message_id: str, *references: str) -> None:
        """Delete references, and the body if they were the last ones. Doing it again is no error."""
        for some in chunks(references, REFERENCES_PER_MUTATION):
            await self._release(self._row(message_id), set(some))

    @retry_on_conflict
    async def _release(self, row: Row, references: set[str]) -> None:
        loaded = await row.load([_GUARD, BODY], [_HOLDERS.first(len(references) + 1)])
        guard, body = loaded[_GUARD], loaded[BODY].value
        releases = [_HOLDERS[each].delete() for each in sorted(references)]
        if not references.issuperset(loaded.page(_HOLDERS).keys()):
            await row.mutate([*guard.replace(True), *releases])
            return
        deletions = [RAW.delete(), BODY.delete(), *releases, _GUARD.delete()]
        if body is None or body.blob is None:
            await row.mutate([guard.if_unchanged(), *deletions])
            return
        await row.mutate(guard.replace(True))
        await self._blobs.delete_now(body.blob)
        await row.mutate(deletions)

    async def release_done(self, message_id: str, *queue_references: str) -> None:
        """Drop finished queue items' holds on a message body. On failure, the garbage collector does it."""
        try:
            await self.release(message_id, *queue_references)
        except PennCloudError as error:
            self.log.info(
                "message {id} will be released later: {error}", id=message_id, error=str(error)
            )

    async def exists(self, message_id: str) -> bool:
        """Return whether any cell of a message is stored."""
        return await self._row(message_id).has_any()

    async def references(self, message_id: str) -> list[str]:
        """Return the references to a message."""
        return await self._row(message_id).keys(_HOLDERS)

    async def references_among(self, message_id: str, references: Sequence[str]) -> list[str]:
        """Return those of some references that a message has."""
        marks = await self._row(message_id).get_many([_HOLDERS[each] for each in references])
        return [each for each, mark in zip(references, marks, strict=True) if mark]

    async def collect_later(self, message_id: str) -> None:
        """Request that the garbage collector deletes the unused references to a message."""
        intent = INTENTS[int(self._environment.now()), message_id]
        await _intent_row(self._table, message_id).mark(intent)

    async def delete_unfinished_blobs(self, message_id: str) -> None:
        """Delete the blobs of a message whose writer has crashed."""
        await self._blobs.collect(self._row(message_id), grace_s=0.0, expire_s=0.0)

    def _row(self, message_id: str) -> Row:
        return BODY_ROWS.open(self._table, message_id)


class BodyWriter:
    """Writes the body of one message. It holds at most `INLINE_BYTES` or a few chunks in memory."""

    def __init__(
        self,
        row: Row,
        blobs: Blobs,
        create_blob: Callable[[Row], Awaitable[BlobWriter]],
        message_id: str,
        intent: _Intent,
    ) -> None:
        self.message_id = message_id
        self.size = 0
        self._row = row
        self._blobs = blobs
        self._create_blob = create_blob
        self._intent = intent
        self._held = bytearray()
        self._blob: BlobWriter | None = None

    async def write(self, data: bytes) -> None:
        """Append data. Returns when there is room for more. Raises MessageExpired, Unavailable."""
        self.size += len(data)
        if self._blob is None and self.size <= INLINE_BYTES:
            self._held += data
            return
        try:
            if self._blob is None:
                self._blob = await self._create_blob(self._row)
                await self._blob.write(bytes(self._held))
                self._held.clear()
            await self._blob.write(data)
        except UploadExpired as error:
            raise MessageExpired from error

    async def read(self) -> AsyncGenerator[bytes]:
        """Yield what was written, after the last `write`. Raises MessageExpired, Unavailable."""
        if self._blob is None:
            yield bytes(self._held)
            return
        try:
            ref = await self._blob.finish()
        except UploadExpired as error:
            raise MessageExpired from error
        async with aclosing(self._blobs.read(ref)) as pieces:
            async for piece in pieces:
                yield piece

    async def finish(self, references: Sequence[str], prefix: bytes = b"") -> None:
        """Store the body with its references. Raises MessageExpired, Unavailable.

        `prefix` is put before the data that was written, for header fields that depend on the content.
        """
        self.size += len(prefix)
        try:
            await self._finish(references, prefix)
        except (Conflict, UploadExpired) as error:
            raise MessageExpired from error

    async def _finish(self, references: Sequence[str], prefix: bytes) -> None:
        puts = [_HOLDERS[each].mark() for each in references]
        first, rest = puts[:REFERENCES_PER_MUTATION], puts[REFERENCES_PER_MUTATION:]
        # References without a body are harmless, but a body without all its references is not.
        for start in range(0, len(rest), REFERENCES_PER_MUTATION):
            await self._row.mutate(rest[start : start + REFERENCES_PER_MUTATION])
        if self._blob is None:
            await self._row.mutate([RAW.put(prefix + self._held), *first])
        else:
            body = Body(self.size, await self._blob.finish(), prefix)
            await self._row.mutate([*self._blob.publish_operations(), BODY.put(body), *first])

    async def settle(self) -> None:
        """Declare that the body needs no crash cleanup: it was delivered or released. Never fails.

        Call it when all entries have been stored or all references released.
        """
        await self._intent.complete_message()

    async def abort(self) -> None:
        """Delete the unfinished message. Never fails: the garbage collector deletes the rest."""
        self._held.clear()
        if self._blob is None or await self._blob.abort():
            await self.settle()
        # Otherwise the intent stays, so that the garbage collector finds the remaining chunks.


class _Intent:
    """A stored record that reserves message ids, so that bodies half-written in a crash get cleaned up.

    It covers up to `MESSAGES_PER_INTENT` messages of one server.
    """

    log = Logger()

    def __init__(self, table: Table, environment: Environment) -> None:
        now = environment.now()
        # Ids sort by time and cannot be guessed.
        self._prefix = f"{int(now * 1000):011x}{environment.entropy(10).hex()}"
        self._valid_until = now + _INTENT_S
        self._row = _intent_row(table, self._prefix)
        self._column = INTENTS[int(now), self._prefix]
        self._started = 0
        self._unfinished = 0
        self._has_ended = False

    async def store(self) -> None:
        await self._row.mark(self._column)

    def is_used_up(self, now: float) -> bool:
        return self._started == MESSAGES_PER_INTENT or now > self._valid_until

    def new_id(self) -> str:
        """Return the id of a new message. `complete_message` has to be called for it."""
        self._started += 1
        self._unfinished += 1
        return _message_id(self._prefix, self._started - 1)

    async def complete_message(self) -> None:
        self._unfinished -= 1
        await self._delete_if_done()

    async def end(self) -> None:
        """Stop handing out message ids, and delete the crash-cleanup record once all are finished."""
        self._has_ended = True
        await self._delete_if_done()

    async def _delete_if_done(self) -> None:
        if self._has_ended and not self._unfinished:
            try:
                await self._row.delete(self._column)
            except PennCloudError as error:
                # The garbage collector will do it.
                self.log.info("an intent will be deleted later: {error}", error=str(error))


def is_single(prefix: str) -> bool:
    """Return whether a crash-cleanup record names one whole message id rather than a prefix of many.

    `Bodies.collect_later` writes such records.
    """
    return len(prefix) == _ID_CHARS


def ids_of_intent(prefix: str) -> list[str]:
    """Return all message ids that a crash-cleanup record (intent) with this id prefix has reserved."""
    if is_single(prefix):
        return [prefix]
    return [_message_id(prefix, number) for number in range(MESSAGES_PER_INTENT)]


def _message_id(prefix: str, number: int) -> str:
    return f"{prefix}{number:04x}"


def _intent_row(table: Table, prefix: str) -> Row:
    return INTENT_ROWS.open(table, str(int(prefix[-2:], 16) % INTENT_SHARDS))


async def delete_old_tombstones(row: Row, now: float) -> None:
    """Delete the tombstones of a row that are older than `TOMBSTONE_S`. `now` is in Unix seconds."""
    # The ids of messages begin with the time of their creation, see `Bodies`.
    await row.delete_all(TOMBSTONES.before(f"{max(0, int((now - TOMBSTONE_S) * 1000)):011x}"))
