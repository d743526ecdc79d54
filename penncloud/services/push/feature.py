"""Declares the Web Push feature."""

from __future__ import annotations

from collections.abc import AsyncIterator, Collection, Mapping, Sequence

from penncloud.platform.i18n import tr
from penncloud.services.base.declarations import ExportedFile, Feature, Inheritance, json_file
from penncloud.services.base.jobs.queue import Handler, JobKind
from penncloud.services.base.secrets import Secret, StoredSecret
from penncloud.services.common import Common
from penncloud.services.push.access_rules import ACCESS_RULES
from penncloud.services.push.devices import DEVICES, Devices, device_id
from penncloud.services.push.sender import RETRY, SIGNING_KEY, Sender


class PushFeature(Feature):
    """The Web Push feature: notifies users' devices while no page is open."""

    name = "push"
    needs = ("notifications",)
    left_in_backup = (("devices", "devices for push messages"),)
    access_rules = ACCESS_RULES
    rows = (DEVICES, SIGNING_KEY)
    has_pages = True

    def __init__(self, common: Common) -> None:
        super().__init__(common.table)
        self._common = common
        self.devices = Devices(common)
        self.sender = Sender(common, self.devices)

    def offers(self) -> Sequence[object]:
        return (self.sender,)

    def secrets(self) -> Sequence[Secret]:
        return [
            Secret(
                "push",
                tr("the keys for push notifications"),
                self._find_keys,
                self._replace_key,
                effect="Browsers that get push messages are logged out, and have to subscribe again.",
            )
        ]

    async def _find_keys(self) -> AsyncIterator[StoredSecret]:
        async for held in self.sender.key.find():
            yield held
        async for user in self._common.accounts.names():
            for device in await self.devices.all(user):
                yield StoredSecret(device.id, user)

    async def _replace_key(self, held: StoredSecret) -> None:
        """Replace a stolen VAPID key, and log out the devices that subscribed with it.

        Only a browser can end its subscription, which it does at its next login.
        """
        if held.holder:
            await self._log_out(held.holder, {held.value})
            return
        # Devices that were added since the theft are tied to the stolen key, too.
        async for user in self._common.accounts.names():
            await self._log_out(user, {each.id for each in await self.devices.all(user)})
        await self.sender.key.replace(held)

    async def _log_out(self, user: str, devices: set[str]) -> None:
        for session in await self._common.sessions.all(user):
            if device_id(session.id) in devices:
                await self._common.sessions.end_by_id(user, session.id)

    def jobs(self) -> Mapping[JobKind, Handler]:
        return {RETRY: self.sender.retry}

    async def revoke(self, user: str, kept: Collection[str]) -> Mapping[str, int]:
        return {"push_devices": await self.devices.delete_ended(user)}

    async def export(self, owner: str) -> AsyncIterator[ExportedFile]:
        if devices := await self.devices.listed(owner):
            yield json_file("devices.json", devices)

    def inheritance(self) -> Inheritance:
        return Inheritance()
