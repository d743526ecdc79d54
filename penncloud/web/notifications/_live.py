"""The live update topic `notifications`.

Pages get their badge counts from it, so rendering a page needs no read for them.
"""

from __future__ import annotations

import hashlib
from collections.abc import Mapping, Sequence
from datetime import tzinfo
from typing import Final

import msgspec
from attrs import field, frozen

from penncloud.platform.cache import ENTRY_BYTES, Cache
from penncloud.platform.i18n import Locale, reader_locale, speaking
from penncloud.services.base.notifications import NOTIFICATIONS, Notification, UserNotifications
from penncloud.services.cloud import Cloud
from penncloud.services.identity.group_changes import AccessStamp
from penncloud.services.identity.logins.sessions import Session
from penncloud.services.notifications.announcer import MAX_PUSHED
from penncloud.services.notifications.feature import NotificationsFeature
from penncloud.web.core.events import MAX_STREAMS
from penncloud.web.core.time_zones import reader_zone
from penncloud.web.core.topics import Batch, Event, Feed

_ROW_BYTES: Final = 64
# A user whose entry is dropped has a stream that watches too few rows, so there is room for many more.
_ROWS_BYTES: Final = MAX_STREAMS * (ENTRY_BYTES + 64 * _ROW_BYTES)


class State(msgspec.Struct, frozen=True):
    """The data of a `notifications` event.

    urls: the URL of each notification, by its key.
    subjects: what each notification is about, by its key.
    newest: the time of the latest notification.
    alerts: the latest notifications that a device may display now, oldest first.
    """

    counts: Mapping[str, int]
    urls: Mapping[str, str]
    subjects: Mapping[str, str]
    newest: float
    alerts: Sequence[Notification]


def _version(news: UserNotifications) -> str:
    shown = news.notifications, news.shown_counts
    return hashlib.sha256(msgspec.json.encode(shown)).hexdigest()[:16]


async def state_of(cloud: Cloud, user: str, news: UserNotifications, zone: tzinfo) -> State:
    alerts = [each for each in news.notifications if news.settings.level(each.kind) == "alert"]
    if alerts and await cloud.feature(NotificationsFeature).announcer.quiet_end(user, news):
        alerts = []
    return State(
        news.shown_counts,
        {each.key: each.url for each in news.notifications},
        {each.key: cloud.notifications.subject_of(each) for each in news.notifications},
        max((each.time for each in news.notifications), default=0.0),
        [each.translated(zone) for each in reversed(alerts[:MAX_PUSHED])],
    )


@frozen
class NewsTopic:
    """Lets a page subscribe to live updates of the user's notifications.

    Streams call `feed` at each heartbeat, so it reads nothing. Only `read` learns which rows the feed has to
    watch. It stores them in `_rows` and returns a new stamp, and then the stream calls `feed` again.
    """

    _cloud: Cloud
    _rows: Cache[str, tuple[bytes, ...]] = field(
        factory=lambda: Cache("notification_rows", _ROWS_BYTES)
    )  # by user

    async def feed(self, session: Session, parameter: str) -> Feed | None:
        rows = self._rows.get(session.name) or (NOTIFICATIONS.row(session.name),)
        if parameter:
            return None
        return _NewsFeed(session.name, rows, reader_locale.get(), reader_zone.get(), self)

    async def read(self, user: str, cursor: str, zone: tzinfo) -> Batch:
        news = await self._cloud.notifications.news(user)
        self._rows.put(user, tuple(news.rows), size_bytes=len(news.rows) * _ROW_BYTES)
        stamp = b" ".join(news.rows).decode()
        if (position := _version(news)) == cursor:
            return Batch([], stamp=AccessStamp(stamp))
        state = await state_of(self._cloud, user, news, zone)
        return Batch([Event(position, state)], stamp=AccessStamp(stamp))


@frozen
class _NewsFeed:
    _user: str
    rows: tuple[bytes, ...]
    _locale: Locale
    _zone: tzinfo
    _topic: NewsTopic = field(eq=False)

    async def read(self, cursor: str, version: int) -> Batch:
        with speaking(self._locale):
            return await self._topic.read(self._user, cursor, self._zone)
