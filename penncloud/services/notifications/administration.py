"""Lists a user's notifications and changes their settings, for the commands and the API."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import datetime
from typing import Any

import msgspec
from attrs import frozen

from penncloud.services.base.notifications import Settings, UserNotifications
from penncloud.services.base.records import AccountKey
from penncloud.services.common import Common
from penncloud.services.formats.times import utc_time
from penncloud.services.identity.accounts import get_account
from penncloud.services.notifications.choices import NotificationPreferences


class NewThing(msgspec.Struct, frozen=True):
    """One notification, as the administration interface lists it.

    `url` is the path of its page; `actor` is the user who has caused it, or empty.
    """

    key: str
    kind: str
    title: str
    text: str
    url: str
    actor: AccountKey
    time: datetime


class NotificationList(msgspec.Struct, frozen=True):
    """A user's notifications.

    `counts` has the badge counts of the navigation bar; the count for mail is all unread mail.
    """

    notifications: list[NewThing]
    counts: dict[str, int]


def public_list(news: UserNotifications) -> NotificationList:
    things = [
        NewThing(
            key=x.key,
            kind=x.kind,
            title=x.title,
            text=x.text,
            url=x.url,
            actor=x.actor,
            time=utc_time(x.time),
        )
        for x in news.notifications
    ]
    return NotificationList(things, dict(news.counts))


@frozen
class NotificationAdministration:
    """Administers a user's notifications, with audit entries. Methods raise NoSuchAccount and Unavailable."""

    _common: Common
    _choices: NotificationPreferences

    async def news(self, actor: str, user: str) -> UserNotifications:
        await get_account(self._common.table, user)
        news = await self._common.notifications.news(user)
        await self._common.audit.record(actor, "list notifications", user)
        return news

    async def clear(self, actor: str, user: str) -> None:
        await get_account(self._common.table, user)
        await self._common.notifications.mark_read(user, None)
        await self._common.audit.record(actor, "clear notifications", user)

    async def change_settings(self, actor: str, user: str, changes: Mapping[str, Any]) -> Settings:
        """Change a user's notification settings, if the change is not empty, and return them.

        Raises BadSettings.
        """
        await get_account(self._common.table, user)
        if changes:
            await self._choices.change(user, changes)
            await self._common.audit.record(actor, "change notification settings", user)
        return await self._choices.get(user)
