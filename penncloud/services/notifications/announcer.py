"""Delivers unseen notifications: first as push notifications, and later in one summary mail.

Both are jobs, which check what is new when they run. So nothing is sent about what the user has read
meanwhile, or may no longer see. After a crash, a push notification can be sent twice; the device shows it
only once.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from datetime import tzinfo
from typing import Final
from urllib.parse import urljoin

import msgspec
from attrs import frozen

from penncloud.platform.i18n import speaking, tr, translate, trn
from penncloud.platform.scheduling.wall_clock import is_ahead
from penncloud.platform.stored import Stored
from penncloud.services.base.concurrency import TaskPool
from penncloud.services.base.mail_causes import MailCause
from penncloud.services.base.notifications import (
    NOTIFICATIONS,
    PUSH,
    Notification,
    Settings,
    StoredNotifications,
    UserNotifications,
)
from penncloud.services.base.records import Column, Row, json_of
from penncloud.services.common import Common
from penncloud.services.cooperation import NoticeSender, PushSender
from penncloud.services.formats.times import local_message
from penncloud.services.identity.accounts import Account, find_person_account
from penncloud.services.identity.groups import group_members
from penncloud.services.identity.rows import is_guest
from penncloud.services.notifications.choices import NotificationPreferences, quiet_end

# More push notifications at the same time would not be read.
MAX_PUSHED: Final = 5
# An active user gets no push notification, unless they become inactive within this time.
SEEN_AFTER_S: Final = 600.0
_ACTIVE_PAUSE_S: Final = 60.0
# A notification is missed if it is still new after this time.
MISSED_AFTER_S: Final = 3600.0
# The shortest time between two mails about what was missed.
MAIL_PAUSE_S: Final = 86_400.0
MAX_MAILED: Final = 20
# For clocks that differ, and for a notification whose write takes long.
_MARGIN_S: Final = 60.0
_MEMBERS_AT_ONCE: Final = 8


class Announced(Stored, frozen=True):
    """The notifications that were already sent: all from before `time`, and those with these `keys`."""

    time: float = 0.0
    keys: frozenset[str] = frozenset()

    def has(self, notification: Notification) -> bool:
        return notification.time < self.time - _MARGIN_S or notification.key in self.keys

    def next_mail(self, notification: Notification) -> float:
        """Return when a notification may be mailed, if the last mail was sent at `time`."""
        return max(notification.time + MISSED_AFTER_S, self.time + MAIL_PAUSE_S)

    def corrected(self, now: float, notifications: Sequence[Notification]) -> Announced:
        """Reset a `time` that is in the future, which would mark all new notifications as sent."""
        if not is_ahead(self.time, now):
            return self
        done = {each.key for each in notifications if each.time > now + _MARGIN_S}
        return msgspec.structs.replace(self, time=0.0, keys=self.keys | done)


# The order of a set differs between processes.
_ANNOUNCED: Final = json_of(
    Announced, stored=lambda x: msgspec.structs.replace(x, keys=sorted(x.keys))
)
_PUSHED: Final = NOTIFICATIONS.column("pushed", _ANNOUNCED, "what needs no more push notification")
_MAILED: Final = NOTIFICATIONS.column("mailed", _ANNOUNCED, "what needs no more mail")


@frozen
class Announcer:
    _common: Common
    _choices: NotificationPreferences

    async def push(self, user: str) -> float | None:
        """Send a user's new notifications as push notifications (the `PUSH` job).

        For a group's notifications, the job's key is the group's name.
        """
        notifications, now = self._common.notifications, self._common.environment.now()
        account = await self._common.accounts.get(user)
        if account is None:
            await self._push_to_members(user)
        if account is None or account.disabled:
            return None
        news, pushed = (
            await notifications.news(user),
            await self._row(user).get(_PUSHED, Announced()),
        )
        pushed = pushed.corrected(now, news.notifications)
        fresh = [
            each
            for each in news.notifications
            if news.settings.level(each.kind) == "alert"
            and not pushed.has(each)
            and (each.time >= news.push_since or is_ahead(news.push_since, now))
        ]
        if not news.has_push or not fresh:
            return None
        if end := await self.quiet_end(user, news):
            return end
        is_urgent = any(map(notifications.is_urgent, fresh))
        if is_urgent or not await self._common.presence.is_active(user):
            await self._common.offered(PushSender).send(user, fresh[:MAX_PUSHED][::-1], news)
        elif now < fresh[0].time + SEEN_AFTER_S:
            return now + _ACTIVE_PAUSE_S
        await self._note(user, _PUSHED, now, news.notifications)
        return None

    async def quiet_end(self, user: str, news: UserNotifications) -> float | None:
        """Return the end of the user's quiet hours, or None if it is not quiet now."""
        if not news.settings.quiet_from:
            return None
        zone = await self._choices.zone(user, news.settings)
        return quiet_end(news.settings, zone, self._common.environment.now())

    async def follow_up(self, user: str) -> float | None:
        """Clear a user's outdated notifications, and mail the missed ones (the `FOLLOW_UP` job)."""
        notifications, row = self._common.notifications, self._row(user)
        if not await row.has_any():
            return None
        account = await find_person_account(self._common.table, user)
        if account is None:
            await row.delete_all()
        if account is None or account.disabled:
            return None
        stored = await notifications.stored(user)
        if stored.push_since:
            # The process that has changed something may have died before it did this.
            for source in notifications.sources:
                await source.follow_push(user, has_push=True)
            await self._common.jobs.schedule(PUSH, user)
        if not stored.notifications:
            return None
        if (due := await self._check_due(user, stored)) > self._common.environment.now():
            return due
        news = await notifications.news(user)
        if news.outdated:
            await notifications.clear(user, "", set(news.outdated).__contains__)
        # The mail quotes chat, and can leave the cloud.
        if account.has_lapsed(self._common.environment.now()):
            return None
        return await self._mail(account, news)

    async def _check_due(self, user: str, stored: StoredNotifications) -> float:
        """Return when the sources should confirm the notifications, which takes many reads.

        That is when a mail may be due, or when no notification has arrived for a while.
        """
        now = self._common.environment.now()
        newest = max(each.time for each in stored.notifications)
        if is_ahead(newest, now):
            return now
        mailed = await self._mailed(user, stored.notifications)
        missed = self._mailable(stored.notifications, stored.settings)
        mails_due = [mailed.next_mail(each) for each in missed if not mailed.has(each)]
        return min([newest + MISSED_AFTER_S, *mails_due])

    async def _mailed(self, user: str, notifications: Sequence[Notification]) -> Announced:
        mailed = await self._row(user).get(_MAILED, Announced())
        return mailed.corrected(self._common.environment.now(), notifications)

    def _mailable(self, found: Iterable[Notification], settings: Settings) -> list[Notification]:
        if settings.missed_mail == "off":
            return []
        kinds = {each.name for each in self._common.notifications.kinds if each.is_mailed}
        return [x for x in found if x.kind in kinds and settings.level(x.kind) == "alert"]

    async def _mail(self, account: Account, news: UserNotifications) -> float | None:
        """Send the summary mail of missed notifications, or return the time at which it is due."""
        user, now = account.name, self._common.environment.now()
        mailed = await self._mailed(user, news.notifications)
        missed = self._mailable(reversed(news.notifications), news.settings)
        fresh = [each for each in missed if not mailed.has(each)]
        if not fresh:
            return None
        due = mailed.next_mail(fresh[0])
        if later := (due if due > now else await self.quiet_end(user, news)):
            return later
        address = self._common.renamed.address(user)
        if is_guest(user):
            guest = await self._common.guests.admitted(user)
            # Until the first login, the address may be a mistake.
            if guest is None or not await self._common.accounts.last_login(user):
                return None
            address = guest.address
        elif news.settings.missed_mail == "recovery":
            address = await self._common.references.recovery_address(account) or address
        zone = await self._choices.zone(user, news.settings)
        # The sender cannot tell whose recovery address it is.
        with speaking(await self._common.locales.of(user)):
            subject, text = translate(_subject(fresh)), self._text(fresh, zone)
        token = f"missed/{user}/{fresh[0].key}"
        cause = MailCause((user,), "/account", is_recurring=True)
        await self._common.offered(NoticeSender).send(address, subject, text, token, cause=cause)
        await self._note(user, _MAILED, now, missed)
        return None

    def _text(self, missed: Sequence[Notification], zone: tzinfo) -> str:
        site = self._common.http.lb_url
        parts = []
        for each in missed[:MAX_MAILED]:
            heading = f"{each.translated_title} ({translate(local_message(each.time, zone))})"
            lines = heading, each.text_in(zone), urljoin(site, each.url)
            parts.append("\n".join(filter(None, lines)))
        url = urljoin(site, "/notifications")
        if (more := len(missed) - MAX_MAILED) > 0:
            parts.append(trn("{count} more: {url}", "{count} more: {url}", more, url=url))
        parts.append(tr("To turn off these emails: {url}", url=f"{url}/settings"))
        return "\n\n".join(map(translate, parts)) + "\n"

    async def _push_to_members(self, group: str) -> None:
        async def request(user: str) -> None:
            if await self._common.notifications.has_push(user):
                await self._common.jobs.schedule(PUSH, user)

        pool = TaskPool(_MEMBERS_AT_ONCE)
        for user in await group_members(self._common.table, group):
            await pool.start(request, user)
        await pool.finish()

    def _row(self, user: str) -> Row:
        return NOTIFICATIONS.open(self._common.table, user)

    async def _note(
        self, user: str, column: Column[Announced], now: float, done: Sequence[Notification]
    ) -> None:
        keys = frozenset(each.key for each in done if each.time >= now - _MARGIN_S)
        await self._row(user).put(column, Announced(now, keys))


def _subject(missed: Sequence[Notification]) -> str:
    title = missed[0].translated_title
    if len(missed) == 1:
        return tr("You missed: {title}", title=title)
    return trn(
        "You missed: {title}, and {count} more",
        "You missed: {title}, and {count} more",
        len(missed) - 1,
        title=title,
    )
