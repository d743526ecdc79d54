"""The devices (subscribed browsers) on which a user gets push notifications.

A device belongs to a session, and is valid only while that session exists. So a logout, a password change or
disabling the account stops its notifications at once, without a write to this row.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

import msgspec
from attrs import frozen

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import Wording, tr, translate, wording_of
from penncloud.platform.stored import Stored, keep_unknown
from penncloud.services.base.concurrency import both, retry_on_conflict
from penncloud.services.base.records import RowKind, json_of
from penncloud.services.common import Common
from penncloud.services.identity.logins.device_labels import device_label
from penncloud.services.identity.logins.sessions import Session
from penncloud.services.push.protocol import Subscription

DEVICES: Final = RowKind("push/{owner}", "The devices of a user that get push notifications.")
MAX_DEVICES: Final = 20
_ID_CHARS: Final = 16


class NoSuchDevice(PennCloudError):
    """The user has no push device with this id."""


class Device(Stored, frozen=True, omit_defaults=True):
    """A browser with a push subscription. Times are Unix seconds.

    id: a prefix of its session's id.
    problem: why the push service rejected the last message, or "".
    waiting: the keys of the notifications to send at `retry_at`.
    failures: the failed attempts to send them so far.
    """

    id: str
    name: str
    added: float
    subscription: Subscription
    problem: str = ""
    waiting: tuple[str, ...] = ()
    retry_at: float = 0.0
    failures: int = 0
    problem_wording: Wording | None = None

    @property
    def problem_message(self) -> str:
        return self.problem_wording.message() if self.problem_wording else self.problem

    def with_problem(self, problem: str) -> Device:
        return msgspec.structs.replace(
            self, problem=str(problem), problem_wording=wording_of(problem)
        )


_LIST: Final = DEVICES.column(
    "devices", json_of(list[Device]), "each with its subscription and what waits for it"
)


class ListedDevice(msgspec.Struct, frozen=True):
    """A device that gets push notifications. `service` is the host of its browser's push service.

    `problem` says why the last notification was rejected, and is empty if it was accepted.
    """

    id: str
    name: str
    service: str
    added: float
    problem: str


def device_id(session_id: str) -> str:
    return session_id[:_ID_CHARS]


@frozen
class Devices:
    """Stores and lists users' push subscriptions. The methods raise Unavailable."""

    _common: Common

    async def add(self, session: Session, subscription: Subscription) -> None:
        """Subscribe a session's browser to push notifications. Raises BadSubscription, NoSuchDevice."""
        subscription.check()
        user, id_ = session.name, device_id(session.id)
        names = await self._names(user)
        if id_ not in names:
            raise NoSuchDevice(tr("the session has ended"))
        new = Device(id_, names[id_], self._common.environment.now(), subscription)

        def add(devices: list[Device]) -> list[Device]:
            others = [
                each
                for each in devices
                if each.id != id_ and each.subscription.endpoint != subscription.endpoint
            ]
            same = (x for x in devices if x.id == id_ and x.subscription == subscription)
            return [*others, keep_unknown(next(same, None), new)][-MAX_DEVICES:]

        is_new = all(each.id != id_ for each in await self.all(user))
        await self._change(user, add)
        if is_new:
            title = tr("New device for push notifications: {name}", name=device_label(new.name))
            await self._common.credential_issuer.announce(
                user, title, "/account/push", alerts=False
            )
        await self._common.notifications.set_has_push(user, True)

    async def delete_ended(self, user: str) -> int:
        """Delete the devices whose session has ended, and return their number."""
        stored = await self._read(user)
        return len({each.id for each in stored} - {each.id for each in await self.all(user)})

    async def all(self, user: str) -> list[Device]:
        """Return the devices, the oldest first. Delete those whose session has ended."""
        devices = await self._read(user)
        # Read second, so that it has the session of each device that was just added.
        names = await self._names(user) if devices else {}
        if ended := {each.id for each in devices} - names.keys():
            await self._change(user, lambda found: [x for x in found if x.id not in ended])
        return [each for each in devices if each.id in names]

    async def listed(self, user: str) -> list[ListedDevice]:
        """Return the devices without their secrets."""
        return [
            ListedDevice(x.id, x.name, x.subscription.host, x.added, translate(x.problem_message))
            for x in await self.all(user)
        ]

    async def get(self, user: str, id_: str) -> Device:
        """Return a user's device by id. Raises NoSuchDevice."""
        for device in await self.all(user):
            if device.id == id_:
                return device
        raise NoSuchDevice(tr("this device does not get push notifications"))

    async def remove(self, user: str, id_: str) -> None:
        """Unsubscribe a device from push notifications. Raises NoSuchDevice."""
        await self.update(user, await self.get(user, id_), lambda _: None)

    async def update(
        self, user: str, device: Device, change: Callable[[Device], Device | None]
    ) -> None:
        """Replace or delete a stored device, unless its subscription has changed meanwhile."""

        def update(devices: list[Device]) -> list[Device]:
            changed = (change(x) if x.subscription == device.subscription else x for x in devices)
            return [each for each in changed if each is not None]

        await self._change(user, update)

    async def note_absence(self, user: str) -> None:
        """Record that a user has no devices left, so that no more push jobs are scheduled."""
        await self._common.notifications.set_has_push(user, False)
        # A device may have been added meanwhile.
        if await self._read(user):
            await self._common.notifications.set_has_push(user, True)

    @retry_on_conflict
    async def _change(self, user: str, change: Callable[[list[Device]], list[Device]]) -> None:
        row = DEVICES.open(self._common.table, user)
        stored = await row.read(_LIST)
        old = stored.value or []
        if (new := change(old)) == old:
            return
        await row.mutate(stored.replace(new or None))
        if not new:
            await self.note_absence(user)

    async def _read(self, user: str) -> list[Device]:
        return await DEVICES.open(self._common.table, user).get(_LIST, [])

    async def _names(self, user: str) -> dict[str, str]:
        """Return the descriptions of the user's browsers by their ids."""
        account, sessions = await both(
            self._common.accounts.get(user), self._common.sessions.all(user)
        )
        if account is None or account.disabled:
            return {}
        return {device_id(each.id): each.device or "Unknown device" for each in sessions}
