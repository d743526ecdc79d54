"""Removes the forwards of a mailbox to addresses whose owners are gone, and tells its user."""

from __future__ import annotations

import hashlib
from collections.abc import Collection
from contextlib import suppress
from typing import Final

from penncloud.platform.i18n import account_name, tr
from penncloud.services.base.mail_causes import undelivered
from penncloud.services.base.rights import Edit
from penncloud.services.common import Common
from penncloud.services.mail.mailbox.mailbox import Mailbox
from penncloud.services.mail.mailbox.row import MailboxClosed
from penncloud.services.mail.settings.mail_settings import SETTINGS, change_settings

WHY_ENDED: Final = tr("The user, group or alias with this address was deleted.")


def stopped_title(holder: str, address: str) -> str:
    return tr(
        "The mail of {name} is no longer forwarded to {address}.",
        name=account_name(holder),
        address=address,
    )


async def end_forwards(common: Common, mailbox: Mailbox[Edit], addresses: Collection[str]) -> None:
    """Remove addresses from the forwarding and the filters. The user is told first, in case of a crash."""
    version = (await mailbox.row.read(SETTINGS)).version
    for address in sorted(addresses):
        key = f"forward-{version}-{hashlib.sha256(address.encode()).hexdigest()[:32]}"
        title = stopped_title(mailbox.name, address)
        notification = undelivered(key, title, WHY_ENDED, "/mail/settings")
        await common.notifications.add(mailbox.name, notification)
    with suppress(MailboxClosed):
        await change_settings(mailbox, lambda old: old.without_targets(addresses))
