"""Declares the notifications feature."""

from __future__ import annotations

from collections.abc import AsyncIterator, Mapping
from typing import Final

from msgspec.structs import replace

from penncloud.platform.scheduling.long_work import chunks, paced
from penncloud.services.base.concurrency import gather
from penncloud.services.base.declarations import ExportedFile, Feature, Inheritance, json_file
from penncloud.services.base.jobs.queue import Handler, JobKind
from penncloud.services.base.mail_causes import UndeliveredMail
from penncloud.services.base.notifications import FOLLOW_UP, NOTIFICATIONS, PUSH
from penncloud.services.common import Common
from penncloud.services.identity.profiles import former_member
from penncloud.services.identity.rows import group_version, guest_names
from penncloud.services.notifications.administration import NotificationAdministration
from penncloud.services.notifications.announcer import Announcer
from penncloud.services.notifications.choices import NotificationPreferences

_AT_ONCE: Final = 16


class NotificationsFeature(Feature):
    """The notifications feature: users' notifications and their settings."""

    name = "notifications"
    needs = ("mail",)
    left_in_backup = (("settings", "settings of notifications"),)
    rows = (NOTIFICATIONS,)
    has_pages = True

    def __init__(self, common: Common) -> None:
        super().__init__(common.table)
        self._common = common
        self.choices = NotificationPreferences(common)
        self.admin = NotificationAdministration(common, self.choices)
        self.announcer = Announcer(common, self.choices)

    def notification_source(self) -> UndeliveredMail:
        return UndeliveredMail()

    def jobs(self) -> Mapping[JobKind, Handler]:
        return {PUSH: self.announcer.push, FOLLOW_UP: self.announcer.follow_up}

    async def export(self, owner: str) -> AsyncIterator[ExportedFile]:
        if await NOTIFICATIONS.open(self._table, owner).has_any():
            news = await self._common.notifications.all_news(owner)
            yield json_file("settings.json", await self.choices.get(owner))
            plain = [replace(x, title_wording=None, text_wording=None) for x in news.notifications]
            yield json_file("notifications.json", plain)

    async def delete(self, owner: str) -> None:
        await super().delete(owner)
        if not await group_version(self._table, owner):  # A group is no actor.
            await self._rename_actor(owner, former_member(self._common.renamed.username(owner)))

    async def promote_guest(self, guest: str, user: str) -> None:
        await super().delete(guest)
        await self._rename_actor(guest, user)

    async def _rename_actor(self, old: str, new: str) -> None:
        readers = [each async for each in self._common.accounts.names()]
        readers += [each async for each in guest_names(self._table)]
        rename = self._common.notifications.rename_actor
        async for some in paced(self._common.environment, chunks(readers, _AT_ONCE)):
            await gather(rename(each, old, new) for each in some)

    def inheritance(self) -> Inheritance:
        return Inheritance()
