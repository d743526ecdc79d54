"""Sends push notifications to a user's devices, and retries those that a push service did not accept.

Each device has its own backoff and its own queue, so a failing device delays no other. The queue has only
keys: a retry reads the notifications again, and skips those that the user has read or may no longer see.
"""

from __future__ import annotations

import hashlib
from collections.abc import Sequence
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from penncloud.platform.cache import Cache
from penncloud.platform.i18n import message_of, speaking, tr
from penncloud.platform.scheduling.wall_clock import is_pending
from penncloud.services.base.concurrency import gather
from penncloud.services.base.jobs.queue import JobKind
from penncloud.services.base.notifications import PUSH, Notification, UserNotifications, shortened
from penncloud.services.base.records import BYTES, RowKind
from penncloud.services.base.secrets import SharedKey
from penncloud.services.base.throttle import Limit
from penncloud.services.common import Common
from penncloud.services.cooperation import PushSender
from penncloud.services.notifications.feature import NotificationsFeature
from penncloud.services.push.client import PushClient, PushFailed, PushPostponed, SubscriptionEnded
from penncloud.services.push.devices import Device, Devices
from penncloud.services.push.protocol import (
    MAX_PAYLOAD_BYTES,
    authorization,
    contact_of,
    new_signing_key,
    public_key,
)

SIGNING_KEY: Final = RowKind(
    "push-key",
    "The key with which the cloud signs push notifications. Every subscription is tied to it.",
)
_KEY: Final = SIGNING_KEY.column("key", BYTES, "the private key as PEM")
RETRY: Final = JobKind(
    "push-retry", "Retries push notifications that a push service has not accepted.", runs=PUSH.runs
)
# How long a push service keeps a message for a device that is off.
LIFETIME_HOURS: Final = 24
MAX_ATTEMPTS: Final = 6
MAX_WAITING: Final = 5
MAX_TESTS_PER_MINUTE: Final = 5
_LIFETIME_S: Final = LIFETIME_HOURS * 3600
_FIRST_PAUSE_S: Final = 10.0
_ACTIVE_PAUSE_S: Final = 60.0
_TESTS: Final = Limit("push-test", MAX_TESTS_PER_MINUTE, 60.0)
# Apple asks for at most one new token an hour. RFC 8292, 2 allows 24 hours.
_TOKEN_PERIOD_S: Final = 6 * 3600
_TOKENS_BYTES: Final = 100_000


class Sender(PushSender):
    """Sends and retries push notifications. The methods raise Unavailable."""

    def __init__(self, common: Common, devices: Devices) -> None:
        self._common = common
        self._now = common.environment.now
        self._devices = devices
        self._announcer = common.feature(NotificationsFeature).announcer
        http = common.outside.http(common.http.private_push_networks, "private_push_networks")
        self.client = PushClient(common.environment, http)
        self.key = SharedKey(
            common.environment, SIGNING_KEY.open(common.table), _KEY, new_signing_key
        )
        # By key and origin.
        self._tokens: Cache[tuple[bytes, str], str] = Cache("push_tokens", _TOKENS_BYTES)

    async def public_key(self) -> str:
        """Return the key with which browsers subscribe."""
        return public_key(await self.key.get())

    async def send(
        self, user: str, notifications: Sequence[Notification], news: UserNotifications
    ) -> None:
        """Send notifications to all devices of a user, or queue them for a retry."""
        devices, keys = await self._devices.all(user), [each.key for each in notifications]
        if not devices:
            await self._devices.note_absence(user)
        await gather(self._deliver(user, device, keys, news) for device in devices)

    async def retry(self, user: str) -> float | None:
        """Resend a user's queued notifications (the `RETRY` job). Return the time of the next retry."""
        devices = await self._devices.all(user)
        if due := [each for each in devices if each.waiting and not self._is_paused(each.retry_at)]:
            news = await self._common.notifications.news(user)
            if end := await self._announcer.quiet_end(user, news):
                return end
            if await self._common.presence.is_active(user):
                return self._now() + _ACTIVE_PAUSE_S
            await gather(self._deliver(user, device, [], news) for device in due)
            devices = await self._devices.all(user)
        return min((each.retry_at for each in devices if each.waiting), default=None)

    async def send_test(self, user: str, device_id: str) -> None:
        """Send a test notification now, even during quiet hours.

        Raises NoSuchDevice, PushFailed, TooManyAttempts.
        """
        device = await self._devices.get(user, device_id)
        await self._common.throttle.take(_TESTS, user)
        text = tr("Push notifications work on this device.")
        title = self._common.settings.appearance.name
        test = Notification(
            key="test",
            kind="",
            title=title,
            text=text,
            url="/account/push",
            actor=user,
            time=self._now(),
        )
        try:
            await self._post(device, await self._translated(user, shortened(test)), None)
        except PushFailed as error:
            problem, has_ended = message_of(error), isinstance(error, SubscriptionEnded)
            await self._devices.update(
                user, device, lambda found: None if has_ended else found.with_problem(problem)
            )
            raise
        await self._devices.update(user, device, lambda found: found.with_problem(""))

    def _is_paused(self, retry_at: float) -> bool:
        return is_pending(retry_at, self._now(), _LIFETIME_S)

    async def _deliver(
        self, user: str, device: Device, keys: Sequence[str], news: UserNotifications
    ) -> None:
        wanted = {*device.waiting, *keys}
        left = [
            each
            for each in reversed(news.notifications)
            if each.key in wanted
            and each.time > self._now() - _LIFETIME_S
            and news.settings.level(each.kind) == "alert"
        ][-MAX_WAITING:]
        problem, failures, retry_at = device.problem_message, device.failures, device.retry_at
        while left and not self._is_paused(retry_at):
            try:
                await self._post(device, await self._translated(user, left[0]), news)
                problem, failures, retry_at = "", 0, 0.0
            except SubscriptionEnded:
                await self._devices.update(user, device, lambda _: None)
                return
            except PushPostponed as error:
                pause_s = max(_FIRST_PAUSE_S * 4**failures, min(error.wait_s, _LIFETIME_S))
                problem, failures, retry_at = message_of(error), failures + 1, self._now() + pause_s
                if failures == MAX_ATTEMPTS:
                    left, failures, retry_at = [], 0, self._now() + min(error.wait_s, _LIFETIME_S)
                break
            except PushFailed as error:
                problem, failures = message_of(error), 0
            del left[0]

        def note(found: Device) -> Device:
            # The other job may have added some meanwhile.
            added = [key for key in found.waiting if key not in wanted]
            waiting = (*(each.key for each in left), *added)[-MAX_WAITING:]
            return replace(
                found.with_problem(problem), waiting=waiting, retry_at=retry_at, failures=failures
            )

        if note(device) != device:
            await self._devices.update(user, device, note)
        # If the process dies before this, the job that has called it is repeated.
        if left and keys:
            await self._common.jobs.schedule(RETRY, user, max(0.0, retry_at - self._now()))

    async def _translated(self, user: str, notification: Notification) -> Notification:
        person = await self._common.people.get(user)
        if not (person.time_zone or person.browser_zone):
            # The zone in which the time was written is a better guess than UTC.
            notification = replace(notification, period=None)
        with speaking(await self._common.locales.of(person)):
            return notification.translated(person.zone)

    async def _post(
        self, device: Device, notification: Notification, news: UserNotifications | None
    ) -> None:
        to, age_s = device.subscription, max(0.0, self._now() - notification.time)
        headers = {
            "authorization": await self._authorization(to.origin),
            "content-encoding": "aes128gcm",
            "content-type": "application/octet-stream",
            "ttl": str(max(1, int(_LIFETIME_S - age_s))),  # RFC 8030, 5.2; Microsoft refuses 0
            # A phone that saves power wakes up only for "high" (5.3). That is for what a person here did.
            "urgency": "high" if notification.actor else "normal",
        }
        if to.takes_topics:
            headers["topic"] = to.topic(notification.key)
        body = to.encrypt(_payload(notification, news), self._common.environment.entropy(16))
        await self.client.post(to, headers, body)

    async def _authorization(self, origin: str) -> str:
        key, expires = await self.key.get(), int(self._now() // _TOKEN_PERIOD_S + 2)
        if (token := self._tokens.get((key, origin), expires)) is None:
            contact = contact_of(self._common.http.lb_url, self._common.cluster.domain)
            token = authorization(key, origin, contact, expires * _TOKEN_PERIOD_S)
            self._tokens.put((key, origin), token, expires, size_bytes=len(token))
        return token


def _payload(notification: Notification, news: UserNotifications | None) -> bytes:
    """Return the payload for the service worker. The last fields are dropped if it is too long."""
    fields: dict[str, Any] = {
        name: getattr(notification, name) for name in ("key", "url", "time", "title")
    }
    if news is not None:
        fields["total"] = news.total
    fields["text"] = notification.text
    if news is not None:
        digests = (hashlib.sha256(each.key.encode()).digest() for each in news.notifications)
        fields["unread"] = [int.from_bytes(each[:4]) for each in digests]
    while len(payload := msgspec.json.encode(fields)) > MAX_PAYLOAD_BYTES:
        fields.popitem()
    return payload
