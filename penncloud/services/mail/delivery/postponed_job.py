"""The job that delivers a message to the members of a large group, see `postponed`.

A batch is deleted after its delivery. If it is repeated, the message's token prevents second copies. Batches
run one after the other, because members can forward to each other.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import suppress
from typing import Final

from attrs import evolve, frozen
from msgspec import MsgspecError
from msgspec.structs import replace

from penncloud.platform.errors import PennCloudError
from penncloud.services.base.concurrency import gather_limited
from penncloud.services.common import Common
from penncloud.services.identity.groups import find_owner
from penncloud.services.mail.delivery.local_delivery import LocalDelivery, RecipientsLeft
from penncloud.services.mail.delivery.postponed import BATCHES, Arrival, Batch, StoredBatch
from penncloud.services.mail.mailbox.additions import NewEntry
from penncloud.services.mail.mailbox.references import mailbox_reference
from penncloud.services.mail.message.summary import HEAD_BYTES
from penncloud.services.mail.settings.mail_settings import Vacation
from penncloud.services.mail.storage.bodies import NoSuchMessage
from penncloud.services.mail.trace.recorder import Traced
from penncloud.store.table import Conflict

_READS_AT_ONCE: Final = 16
# An outage or a damaged cell of one mailbox.
_FAILURES: Final = PennCloudError, MsgspecError, ValueError


@frozen
class GroupDeliveryJob:
    _common: Common
    _delivery: LocalDelivery
    _send_vacation_replies: Callable[[Mapping[str, Vacation], NewEntry], Awaitable[None]]

    async def run(self, message_id: str) -> None:
        """Deliver all batches of a message. If some mailboxes fail, complete the others first."""
        row = self._delivery.postponed.row
        batches = [each async for each in row.scan(BATCHES.under(message_id))]
        if not batches:
            return
        try:
            entry = await self._read_entry(batches[0].value.arrival)
        except NoSuchMessage:  # An earlier run has delivered it, and everybody has deleted it.
            await row.delete_all(BATCHES.under(message_id))
            return
        failed: list[StoredBatch] = []
        for stored in batches:
            try:
                await self._deliver(entry, stored.value, stored.value.owners)
            except _FAILURES:
                failed.append(stored)
            else:
                await self._keep_only(stored, ())
        errors = [error for each in failed for error in await self._deliver_singly(entry, each)]
        if errors:
            raise errors[0]

    async def hand_over(self, owner: str) -> None:
        """Pass what waits for an owner who is being deleted to the new owner, or else give it up.

        Later, the name could belong to somebody else.
        """
        async for stored in self._delivery.postponed.row.scan(BATCHES):
            if owner in stored.value.owners:
                await self._delivery.mailbox(owner).row.close()
                with suppress(NoSuchMessage):
                    entry = await self._read_entry(stored.value.arrival)
                    await self._deliver(entry, stored.value, [owner])

    async def _read_entry(self, arrival: Arrival) -> NewEntry:
        bodies, start = self._delivery.bodies, arrival.start or 0
        head = (await bodies.read_all(arrival.id, start + HEAD_BYTES))[start:]
        size = (await bodies.find(arrival.id)).size
        return await self._common.environment.run_in_thread(arrival.entry, head, size)

    async def _deliver_singly(self, entry: NewEntry, stored: StoredBatch) -> list[Exception]:
        """Reduce a failed batch to the mailboxes that fail, and return their errors.

        The others would get the message again once its token has expired.
        """
        errors: dict[str, Exception] = {}
        for owner in stored.value.owners:
            try:
                await self._deliver(entry, stored.value, [owner])
            except _FAILURES as error:
                errors[owner] = error
        await self._keep_only(stored, tuple(errors))
        return list(errors.values())

    async def _keep_only(self, stored: StoredBatch, owners: tuple[str, ...]) -> None:
        rest = replace(stored.value, owners=owners) if owners else None
        with suppress(Conflict):  # A repeated submission has replaced it, and requests another run.
            await self._delivery.postponed.row.mutate(stored.replace(rest))

    async def _deliver(self, entry: NewEntry, batch: Batch, owners: Sequence[str]) -> None:
        delivery, arrival = self._delivery, batch.arrival
        named = None if batch.named is None else frozenset(batch.named)
        entry = evolve(entry, delivered_to=dict.fromkeys(owners, batch.address), named=named)
        owners = await self._still_waiting(entry, owners)
        try:
            if arrival.may_forward:
                vacations = await delivery.receive(owners, entry, arrival.origin(batch.counted))
            else:
                vacations = await delivery.deliver(owners, entry, arrival.folder_id)
        except RecipientsLeft as error:
            for owner in error.owners:
                await delivery.bodies.release(entry.id, mailbox_reference("inbox", owner))
        else:
            await self._send_vacation_replies(vacations, entry)

    async def _still_waiting(self, entry: NewEntry, owners: Sequence[str]) -> list[str]:
        """Return the owners who still exist, and have neither forwarded nor deleted the message."""
        delivery, table = self._delivery, self._common.table
        references = {mailbox_reference("inbox", each): each for each in owners}
        held = await delivery.bodies.references_among(entry.id, list(references))
        found = await gather_limited(
            _READS_AT_ONCE, (find_owner(table, references[x]) for x in held)
        )
        waiting: list[str] = []
        for reference, owner in zip(held, found, strict=True):
            if owner is None:
                address = entry.recipient(references[reference], delivery.domain)
                detail = "The account of a member has been deleted"
                delivery.trace.record("failed", Traced.of(entry), address, detail)
                await delivery.bodies.release(entry.id, reference)
            else:
                waiting.append(references[reference])
        return waiting
