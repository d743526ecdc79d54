"""Adds messages for one mailbox that arrive at the same time with one mutation.

While messages are added to a mailbox, others for it wait, and are then added together. So a busy mailbox
needs fewer writes, and a single message does not wait.
"""

from __future__ import annotations

from attrs import field, frozen
from twisted.internet.defer import Deferred

from penncloud.platform.errors import PennCloudError
from penncloud.services.base.concurrency import gather
from penncloud.services.mail.additions import MAX_ADDED, NewEntry
from penncloud.services.mail.folders import INBOX, NoSuchFolder
from penncloud.services.mail.mailbox import Mailbox
from penncloud.services.mail.settings import MailSettings
from penncloud.store.table import Unavailable


@frozen
class Delivered:
    """Result of a delivery. `uid` is None if the mailbox already had the message."""

    uid: int | None
    settings: MailSettings


@frozen(eq=False)
class _Delivery:
    folder_id: str
    new_entry: NewEntry
    result: Deferred[Delivered] = field(factory=Deferred)

    def folder(self, settings: MailSettings) -> str:
        """Return the folder for the message. Filters apply only to the inbox."""
        return (
            settings.folder_for(self.new_entry.summary)
            if self.folder_id == INBOX
            else self.folder_id
        )


class DeliveryBatches:
    """Delivers messages to the mailboxes of all users."""

    def __init__(self) -> None:
        # Deliveries that wait, by user, while others are added to the mailbox.
        self._waiting: dict[str, list[_Delivery]] = {}

    async def add(self, mailbox: Mailbox, folder_id: str, new_entry: NewEntry) -> Delivered:
        """Add a message to a folder, or to that of a filter. Raises MessageExpired, Unavailable."""
        delivery = _Delivery(folder_id, new_entry)
        if mailbox.name in self._waiting:
            self._waiting[mailbox.name].append(delivery)
        else:
            self._waiting[mailbox.name] = [delivery]
            Deferred.fromCoroutine(self._add_waiting(mailbox))
        return await delivery.result

    async def _add_waiting(self, mailbox: Mailbox) -> None:
        while self._waiting[mailbox.name]:
            batch: list[_Delivery] = []
            try:
                # Messages that arrive during this read join the batch.
                settings = await mailbox.settings.read()
                batch = self._take_batch(mailbox.name)
                await self._add_batch(mailbox, batch, settings)
            except Exception as error:  # noqa: BLE001 - the senders handle it
                for each in batch or self._take_batch(mailbox.name):
                    if not each.result.called:
                        each.result.errback(error)
        del self._waiting[mailbox.name]

    def _take_batch(self, user: str) -> list[_Delivery]:
        waiting = self._waiting[user]
        # Equal messages must not be in the same batch, because only the first one may be added.
        first: dict[str, _Delivery] = {}
        for delivery in waiting[:MAX_ADDED]:
            first.setdefault(delivery.new_entry.token, delivery)
        batch = list(first.values())
        self._waiting[user] = [each for each in waiting if each not in batch]
        return batch

    async def _add_batch(
        self, mailbox: Mailbox, batch: list[_Delivery], settings: MailSettings
    ) -> None:
        if len(batch) > 1:
            new_entries = [(each.folder(settings), each.new_entry) for each in batch]
            try:
                uids = await mailbox.additions.add_all(new_entries)
            except Unavailable:
                raise
            except PennCloudError:
                pass  # One of them cannot be added.
            else:
                for each, uid in zip(batch, uids, strict=True):
                    each.result.callback(Delivered(uid, settings))
                return
        await gather(_add_one(mailbox, each, settings) for each in batch)


async def _add_one(mailbox: Mailbox, delivery: _Delivery, settings: MailSettings) -> None:
    try:
        try:
            uid = await mailbox.additions.add(delivery.folder(settings), delivery.new_entry)
        except NoSuchFolder:  # The folder of the filter has been deleted.
            uid = await mailbox.additions.add(INBOX, delivery.new_entry)
    except Exception as error:  # noqa: BLE001 - the sender handles it
        delivery.result.errback(error)
    else:
        delivery.result.callback(Delivered(uid, settings))
