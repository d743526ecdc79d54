"""Tells owners about their damaged items, and administrators about repairs."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from typing import Final

from attrs import frozen

from penncloud.platform.i18n import Listed, tr, trn
from penncloud.services.base.damaged_items import DamagedItem
from penncloud.services.base.notifications import (
    Kind,
    Notification,
    Settings,
    Source,
    SourceNotifications,
)
from penncloud.services.common import Common
from penncloud.services.damage.report import DAMAGE_ROW, ITEMS, Cleared, key_of
from penncloud.services.identity.groups import find_group

SOURCE: Final = "damage"
DAMAGE: Final = Kind("damage", tr("Damaged files and messages"))
# What a notification is about: the part of its key after `SOURCE`.
_ITEM, _REMOVED, _REPAIRED = "item", "removed", "repaired"
# A notification for each item would bury the others of a user.
_MAX_TOLD_PER_OWNER: Final = 20
_MAX_NAMES: Final = 3


@frozen
class DamageNotifications(Source):
    name = SOURCE
    kinds = (DAMAGE,)

    _common: Common

    async def current(
        self, user: str, stored: Sequence[Notification], settings: Settings
    ) -> SourceNotifications:
        valid = [each for each in stored if await self._applies(user, each)]
        return SourceNotifications(valid, len(valid), [DAMAGE_ROW.row()] if valid else [])

    async def _applies(self, user: str, notification: Notification) -> bool:
        _, subject, key, owner = notification.key.split("/", 3)
        if subject == _REPAIRED:
            account = await self._common.accounts.get(user)
            return account is not None and account.is_admin
        if subject == _ITEM and not await DAMAGE_ROW.open(self._common.table).read(ITEMS[key]):
            return False
        return user in await _people_of(self._common, owner)


async def tell_damaged(common: Common, items: Sequence[DamagedItem]) -> None:
    """Notify the owners of items. A notification ends when its item leaves the stored list."""
    text = tr(
        "The server cannot read it. Replace or delete it, or ask the administrator to restore it."
    )
    told = Counter[str]()
    for item in items:
        told[item.owner] += 1
        if told[item.owner] <= _MAX_TOLD_PER_OWNER:
            await _tell_owner(common, _ITEM, item, tr("Damaged: {item}", item=item.name), text)


async def tell_removed(common: Common, item: DamagedItem) -> None:
    title = tr("Removed: {item}", item=item.name)
    await _tell_owner(common, _REMOVED, item, title, tr("It was damaged, and could not be read."))


async def tell_repaired(common: Common, repaired: Sequence[Cleared]) -> None:
    title = trn(
        "{count} damaged item was repaired from a backup",
        "{count} damaged items were repaired from a backup",
        len(repaired),
    )
    text = Listed.of((each.label for each in repaired[:_MAX_NAMES]), "; ")
    key = f"{SOURCE}/{_REPAIRED}/{common.environment.entropy(8).hex()}/"
    for each in await common.accounts.administrators():
        await common.notifications.add(
            each.name, Notification(key, DAMAGE.name, title, text, "/admin")
        )


async def _tell_owner(
    common: Common, subject: str, item: DamagedItem, title: str, text: str
) -> None:
    key = f"{SOURCE}/{subject}/{key_of(item)}/{item.owner}"
    notification = Notification(key, DAMAGE.name, title, text, item.url or "/")
    for user in await _people_of(common, item.owner):
        await common.notifications.add(user, notification)


async def _people_of(common: Common, owner: str) -> Sequence[str]:
    """Return the users who look after the data of an owner: for a group, its managers or else its members."""
    if not owner:
        return ()
    if group := await find_group(common.table, owner):
        return group.managers or group.users
    return (owner,) if await common.accounts.exists(owner) else ()
