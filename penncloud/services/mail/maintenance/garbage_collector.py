"""Deletes message bodies that nothing refers to, after crashes and interrupted deletions.

It looks at the messages of intents that are older than `STALE_S`, and at the marks of finished queue items.
A message from `Bodies.collect_later`, such as one that its author has taken back, has no writer to wait for.
A body stays as long as a mailbox or a queue item refers to it, whatever its age. If a writer is slower than
`STALE_S`, it finds a tombstone when it adds the first reference, and the message has to be sent again.

Errors for single messages are collected and logged; the next round tries them again.
"""

from __future__ import annotations

from collections.abc import Awaitable
from typing import Any, Final

import msgspec
from attrs import define, field
from twisted.logger import Logger

from penncloud.platform.environment import Environment
from penncloud.platform.errors import PennCloudError
from penncloud.services.base.idempotency import days_with_marks
from penncloud.services.base.jobs.queue import JobKind
from penncloud.services.base.records import Record, Row
from penncloud.services.mail.delivery.postponed import PostponedDeliveries
from penncloud.services.mail.lists.rows import keeps_body
from penncloud.services.mail.mailbox.cells import reference_kind
from penncloud.services.mail.mailbox.mailbox import OpenMailbox
from penncloud.services.mail.queue.items import DONE, SHARDS, Done, Queue, queue_reference
from penncloud.services.mail.storage.bodies import (
    INTENT_ROWS,
    INTENT_SHARDS,
    INTENTS,
    Bodies,
    delete_old_tombstones,
    ids_of_intent,
    is_single,
)
from penncloud.store.table import Table, Unavailable

# After this time, the writer of a message has probably crashed.
STALE_S = 24 * 3600.0
COLLECTION: Final = JobKind(
    "mail-bodies",
    "Deletes the bodies of messages that nothing refers to after a crash.",
    delay_s=3600.0,
    is_standing=True,
)

# An outage or a damaged cell.
_FAILURES: Final = PennCloudError, msgspec.MsgspecError, ValueError
_DoneMark = Record[tuple[int, str], Done]


class _StillQueued(Unavailable):
    """A queue item or a postponed delivery needs the message."""


@define
class GarbageCollector:
    """Deletes unused message bodies. Several servers may do this at the same time."""

    _table: Table
    _environment: Environment
    _bodies: Bodies
    _mailbox: OpenMailbox
    _queue: Queue
    _postponed: PostponedDeliveries
    _completed: int = field(default=0, init=False)
    _errors: list[Exception] = field(factory=list, init=False)

    _log = Logger()

    async def run(self, _: str) -> float:
        """Run the job `COLLECTION`."""
        if count := await self.collect():
            self._log.info("reclaimed {count} unfinished messages", count=count)
        return self._environment.now() + COLLECTION.delay_s

    async def collect(self) -> int:
        """Delete unused message bodies. Return how many crash-cleanup records (intents) were resolved."""
        self._completed = 0
        self._errors.clear()
        for shard in range(INTENT_SHARDS):
            await self._try(self._collect_intents(INTENT_ROWS.open(self._table, str(shard))))
        for shard in range(SHARDS):
            await self._try(self._collect_queue_items(self._queue.row(shard)))
        await self._try(self._postponed.maintain())
        if self._errors:
            self._log.info(
                "messages left for a later cleanup: {count}: {error}",
                count=len(self._errors),
                error=str(self._errors[0]),
            )
        return self._completed

    async def collect_all(self) -> None:
        """Like `collect`, but raise its first error."""
        await self.collect()
        for error in self._errors:
            if not isinstance(error, _StillQueued):
                raise error

    async def _try(self, step: Awaitable[object]) -> bool:
        """Run one collection step, recording any error. Return whether it succeeded."""
        try:
            await step
        except _FAILURES as error:
            self._errors.append(error)
            return False
        return True

    async def _collect_queue_items(self, row: Row) -> None:
        """Release the message bodies of finished queue items whose completion records have expired."""
        valid = DONE.under(days_with_marks(self._environment.now())[0])
        async for page in row.pages(DONE.to_start_of(valid)):
            by_message: dict[str, list[_DoneMark]] = {}
            for mark in page:
                try:
                    by_message.setdefault(mark.value.message_id, []).append(mark)
                except _FAILURES as error:
                    self._errors.append(error)
            for message_id, marks in by_message.items():
                await self._try(self._release_queue_items(row, message_id, marks))
        await delete_old_tombstones(row, self._environment.now())

    async def _release_queue_items(self, row: Row, message_id: str, marks: list[_DoneMark]) -> None:
        await self._bodies.release(message_id, *(queue_reference(each.key[1]) for each in marks))
        await row.mutate([each.column.delete() for each in marks])

    async def _collect_intents(self, row: Row) -> None:
        stale = int(self._environment.now() - STALE_S)
        async for intent in row.scan(INTENTS):
            time, prefix = intent.key
            if time < stale or is_single(prefix):
                await self._try(self._complete_intent(row, intent))

    async def _complete_intent(self, row: Row, intent: Record[tuple[int, str], Any]) -> None:
        """Clean up the message bodies that a crash-cleanup record (intent) covers, then delete it.

        Their unused references are released.
        """
        messages = [self._complete_message(each) for each in ids_of_intent(intent.key[1])]
        # Complete the others if one fails.
        if all([await self._try(each) for each in messages]):
            await row.delete(intent.column)
            self._completed += 1

    async def _complete_message(self, message_id: str) -> None:
        """Drop the references to a message body that no mailbox, list or queue item uses any more.

        Raises Unavailable if the message is still queued.
        """
        if not await self._bodies.exists(message_id):
            return
        references = await self._bodies.references(message_id)
        await self._check_not_queued(references)
        # The queue comes first, because a queued submission will add references to mailboxes.
        for submission in sorted({each.partition(".")[0] for each in _item_ids(references)}):
            await self._queue.put_tombstone(submission, message_id)
        await self._check_not_queued(references)
        if await self._postponed.keeps_body(message_id, references):
            raise _StillQueued("members of a group still have to get the message")
        await self._bodies.delete_unfinished_blobs(message_id)
        # Check all references before releasing one: releasing the last stored reference deletes the body.
        unused = [each for each in references if not await self._is_used(each, message_id)]
        for reference in unused:
            await self._bodies.release(message_id, reference)

    async def _check_not_queued(self, references: list[str]) -> None:
        """Raise Unavailable if one of the referring queue items still exists."""
        for item_id in _item_ids(references):
            if await self._queue.has(item_id):
                raise _StillQueued(f"the message is still in the queue as {item_id}")

    async def _is_used(self, reference: str, message_id: str) -> bool:
        """Return whether a mailbox, list or queue item still needs a body; if not, bar its later use."""
        kind, _, name = reference.partition("/")
        if kind == "queue":
            return await self._queue.has(name)  # The queue already has a tombstone.
        if kind == "list":
            return await keeps_body(self._table, name, message_id)
        references = self._mailbox(name).references
        entry_kind = reference_kind(kind)
        if await references.has(entry_kind, message_id):
            return True
        await references.put_tombstone(message_id)
        return await references.has(entry_kind, message_id)


def _item_ids(references: list[str]) -> list[str]:
    """Return the ids of the queue items among the references."""
    parts = [reference.partition("/") for reference in references]
    return [name for kind, _, name in parts if kind == "queue"]
