"""Tells a new owner that the data of a deleted user or group has arrived."""

from __future__ import annotations

from typing import Final

from penncloud.platform.i18n import account_name, tr
from penncloud.services.base.notifications import Kind, Notification, Source
from penncloud.services.common import Common
from penncloud.services.identity.groups import find_group
from penncloud.services.identity.rows import Deletion

_TRANSFER: Final = Kind("transfer", tr("Data that is transferred to you"))


class TransferNotifications(Source):
    name = "leaving"
    kinds = (_TRANSFER,)


async def announce_transfer(common: Common, deletion: Deletion) -> None:
    """Notify the new owner, or the managers of a group, or else its members. Repeating this has no effect."""
    name = common.renamed.username(deletion.name)
    users: tuple[str, ...] = (deletion.new_owner,)
    title = tr("The data of {name} was transferred to you", name=account_name(name))
    if group := await find_group(common.table, deletion.new_owner):
        users = group.managers or group.users
        title = tr(
            "The data of {name} was transferred to the group {group}",
            name=account_name(name),
            group=group.name,
        )
    text = tr(
        "Files, mail and calendars are listed under the name {name}. Public links are paused.",
        name=name,
    )
    key = f"{TransferNotifications.name}/{deletion.entry.id}"
    # Without a fragment, any visit to Files would clear the notification.
    notification = Notification(key, _TRANSFER.name, title, text, "/files/#top")
    for user in users:
        await common.notifications.add(user, notification)
