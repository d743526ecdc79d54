"""Administrative actions on mail aliases and the outgoing queue, for pages, commands and the API.

Each change is recorded in the audit log under the name `actor`.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import Final, Literal, get_args

import msgspec
from attrs import frozen

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import tr
from penncloud.services.base.audit.log import AuditLog
from penncloud.services.base.edits import NO_BASE, Base
from penncloud.services.base.records import AccountKey
from penncloud.services.mail.addresses.aliases import Alias, Aliases, BadAlias
from penncloud.services.mail.queue.items import Item, NotChanged, Queue
from penncloud.services.mail.trace.recorder import MessageTrace

QueueAction = Literal["retry", "hold", "release", "delete"]
QUEUE_ACTIONS: Final[tuple[QueueAction, ...]] = get_args(QueueAction)


class MailAlias(msgspec.Struct, frozen=True):
    """An address whose mail goes to `targets`: users, groups and outside addresses.

    Without a domain, it exists in all.
    """

    address: str
    targets: tuple[AccountKey, ...]

    @staticmethod
    def of(alias: Alias) -> MailAlias:
        return MailAlias(str(alias), alias.targets)


class NotQueued(NotChanged):
    def __init__(self) -> None:
        super().__init__(tr("the message is not in the queue"))


@frozen
class MailAdministration:
    """Manages aliases and queued mail, with audit logging. Every method raises Unavailable."""

    _aliases: Aliases
    _queue: Queue
    _audit: AuditLog
    _trace: MessageTrace

    async def aliases(self) -> list[MailAlias]:
        """Return all aliases as `MailAlias` objects, the form that scripts get."""
        return list(map(MailAlias.of, await self._aliases.all()))

    async def put_alias(
        self,
        actor: str,
        address: str,
        targets: Sequence[str],
        domains: Collection[str] | None,
        *,
        is_new: bool = False,
        base: Base = NO_BASE,
    ) -> None:
        """Store an alias, see `Aliases.put`. With `is_new`, do not replace one.

        Raises BadAlias.
        """
        if is_new and address in map(str, await self._aliases.all()):
            raise BadAlias(tr("there is already an alias {address}", address=address))
        await self._aliases.put(address, targets, domains, base)
        stored = " ".join(await self._aliases.find(address))
        await self._audit.record(actor, f"{'create' if is_new else 'save'} alias", address, stored)

    async def delete_alias(self, actor: str, address: str) -> None:
        """Delete an alias and record that in the audit log. Raises BadAlias."""
        await self._aliases.delete(address)
        await self._audit.record(actor, "delete alias", address)

    async def change_queued(
        self, actor: str, item_id: str, action: QueueAction, *, notify: bool = True
    ) -> Item:
        """Apply an action, such as retry or hold, to a queued message, and return the message.

        With `notify`, a deletion is reported to its author. Raises NotChanged.
        """
        item = await self._queue.find(item_id)
        if item is None:
            raise NotQueued
        traced = await self._trace.identify(item.message_id, item.sender)
        entry = await self._audit.start(actor, f"{action} queued mail", item.envelope_text)
        try:
            match action:
                case "retry":
                    item = await self._queue.retry(item_id)
                case "hold":
                    item = await self._queue.hold(item_id)
                case "release":
                    item = await self._queue.release(item_id)
                case "delete":
                    item = await self._queue.delete(item_id, notify=notify)
        except PennCloudError as error:
            await self._audit.finish(entry, f"failed: {error}")
            raise
        self._trace.record_queued("queue_changed", traced, item, f"{action}, by an administrator")
        await self._audit.finish(entry, "done")
        return item
