"""The notifications of users. Features add them, and clear them when the user has seen the thing.

All notifications of a user are in one row, so every device shows the same. A feature that adds some also
has a `Source`, which confirms them whenever they are shown or sent. So a notification about something that
the user may no longer see reaches nobody, even if it was never cleared.
"""

from __future__ import annotations

import hashlib
import re
import unicodedata
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Mapping, Sequence
from datetime import datetime, tzinfo
from functools import cached_property, partial
from typing import Annotated, ClassVar, Final, Literal

import msgspec
from attrs import evolve, field, frozen

from penncloud.platform.environment import Environment
from penncloud.platform.i18n import Wording, tr, translate, trc, wording_of
from penncloud.platform.stored import Stored
from penncloud.services.base.concurrency import gather, retry_on_conflict
from penncloud.services.base.fields import BadField, Choice, Field
from penncloud.services.base.jobs.queue import JobKind, Jobs
from penncloud.services.base.parts import Parts
from penncloud.services.base.records import (
    COUNTER,
    INTEGER,
    AccountKey,
    Codec,
    Row,
    RowCache,
    RowKind,
    json_of,
)
from penncloud.services.formats.times import period_message
from penncloud.store.table import Table

NOTIFICATIONS: Final = RowKind("notifications/{owner}", "What is new for a user.")
PUSH_RUNS: Final = 32
PUSH: Final = JobKind(
    "notifications-push",
    "Sends what is new for a user to the user's devices.",
    delay_s=5.0,
    runs=PUSH_RUNS,
)
FOLLOW_UP: Final = JobKind(
    "notifications",
    "Sends the mail about missed notifications, and deletes outdated ones.",
    is_per_owner=True,
)
MAX_NOTIFICATIONS: Final = 100
MAX_TITLE_CHARS: Final = 150
MAX_TEXT_CHARS: Final = 200
# The kind of the notifications about new push devices. They are only listed, or the device would get its own.
UNALERTED: Final = "device"
_KEPT_BYTES: Final = 16 * 1024 * 1024
# French has no-break spaces inside its quotes.
_SPACES: Final = re.compile(r"[^\S\xa0]+")
_DIGEST_BYTES: Final = 8
_MAX_CLEARED: Final = 2 * MAX_NOTIFICATIONS
# Additions at the same moment can pass the limit before one of them deletes the oldest.
_MAX_READ: Final = 2 * MAX_NOTIFICATIONS

# `alert`: in the list, and on the screen of each device. `silent`: only in the list and the counts.
Level = Literal["alert", "silent", "off"]
MissedMail = Literal["mailbox", "recovery", "off"]
_TIME: Final = re.compile(r"(\d{1,2})(?:[:.](\d\d)(?::00)?)?\s*(?:([ap])\.?m\.?)?", re.IGNORECASE)


@frozen
class Kind:
    """A category of notifications that users switch on and off. `is_mailed`: missed ones are emailed.

    `part` hides the setting while a part of its feature is off. `is_urgent`: it is pushed at once, even while
    the user is active on another device.
    """

    name: str
    label: str
    is_mailed: bool = True
    part: str = ""
    is_urgent: bool = False


class Period(Stored, frozen=True, array_like=True):
    """A time span mentioned in a notification. `written` is the substring of the text that names it."""

    start_s: int
    end_s: int
    written: str


class Notification(Stored, frozen=True, omit_defaults=True):
    """A notification for one user. Its title and text are plain text.

    key: the name of its `Source`, a slash, and what identifies the thing there. At most 200 bytes.
    kind: the name of a `Kind` of the source.
    url: the path of the page that shows the thing.
    actor: the user who has caused it, if any.
    time: Unix seconds; `Notifications.add` sets it.
    period: lets pages show a time in the zone of the browser, which is not known when the text is written.
    title_wording, text_wording: `shortened` sets them if it is given messages.
    """

    key: str
    kind: str
    title: str
    text: str
    url: str
    actor: AccountKey = ""
    time: float = 0.0
    period: Period | None = None
    title_wording: Wording | None = None
    text_wording: Wording | None = None

    @property
    def translated_title(self) -> str:
        return _line(str(self.title_wording), MAX_TITLE_CHARS) if self.title_wording else self.title

    def text_in(self, zone: tzinfo) -> str:
        """Return the text in the reader's language."""
        text = _line(str(self.text_wording), MAX_TEXT_CHARS) if self.text_wording else self.text
        if self.period is None:
            return text
        start, end = (
            datetime.fromtimestamp(x, zone) for x in (self.period.start_s, self.period.end_s)
        )
        period = translate(period_message(start, end))
        if str(zone) == "UTC":  # It also stands for a zone that is not known.
            period += " UTC"
        return text.replace(self.period.written, period, 1)

    def translated(self, zone: tzinfo) -> Notification:
        """Return a copy for a device, with only the final title and text in the reader's language."""
        return msgspec.structs.replace(
            self,
            title=self.translated_title,
            text=self.text_in(zone),
            period=None,
            title_wording=None,
            text_wording=None,
        )

    @property
    def source(self) -> str:
        return self.key.partition("/")[0]


def _clock_time(typed: str) -> str:
    """Normalize a typed time such as "7", "7.30" or "10 pm" to HH:MM. An empty string stays empty."""
    if not typed.strip():
        return ""
    if match := _TIME.fullmatch(unicodedata.normalize("NFKC", typed).strip()):
        hour, minute, half = int(match[1]), int(match[2] or 0), (match[3] or "").lower()
        if half and 1 <= hour <= 12 and minute < 60:
            return f"{hour % 12 + 12 * (half == 'p'):02}:{minute:02}"
        if not half and minute < 60 and (hour, minute) <= (24, 0):
            return f"{hour % 24:02}:{minute:02}"
    raise BadField(tr("“{text}” is not a time such as 22:00", text=typed[:20]))


def _quiet_time(label: str, end: str) -> Field:
    text = f"{end} of quiet hours (Do not disturb), such as 22:00; empty for none"
    return Field(label, help=text, metavar="TIME", clean=_clock_time)


class Settings(Stored, frozen=True, omit_defaults=True):
    """A user's notification settings. Times are in the user's zone."""

    # A kind that is missing has `alert`.
    levels: Annotated[dict[str, Level], Field(tr("Notification types"), help="by kind")] = {}
    quiet_from: Annotated[str, _quiet_time(trc("time", "From"), "start")] = ""
    quiet_until: Annotated[str, _quiet_time(trc("time", "Until"), "end")] = ""
    missed_mail: Annotated[
        MissedMail,
        Choice(
            tr("Missed activity emails"),
            {"mailbox": tr("Inbox"), "recovery": tr("Recovery email"), "off": tr("Do not send")},
            help="where to send missed activity emails",
        ),
    ] = "mailbox"
    # That of the browser that last saved the settings. It applies if the profile has none.
    browser_zone: str = ""

    def level(self, kind: str) -> Level:
        return self.levels.get(kind, "silent" if kind == UNALERTED else "alert")


_DIGESTS: Final = Codec[Sequence[bytes]](
    f"digests of {_DIGEST_BYTES} bytes",
    b"".join,
    lambda data: [data[at : at + _DIGEST_BYTES] for at in range(0, len(data), _DIGEST_BYTES)],
)
SETTINGS: Final = NOTIFICATIONS.column("settings", json_of(Settings), "the choices of the user")
_NEW: Final = NOTIFICATIONS.columns(
    "new/KEY", json_of(Notification), "a notification. KEY begins with the name of a feature"
)
_COUNT: Final = NOTIFICATIONS.column("count", COUNTER, "the cells `new`")
_CLEARED: Final = NOTIFICATIONS.column(
    "cleared", _DIGESTS, "the keys that were cleared last, so that they are not added again"
)
_DISMISSED: Final = NOTIFICATIONS.column(
    "dismissed",
    _DIGESTS,
    "the cleared keys of notifications that are not stored, such as those of mail",
)
_HAS_PUSH: Final = NOTIFICATIONS.column(
    "push", INTEGER, "the Unix time since which the user has a device that gets push notifications"
)


@frozen
class SourceNotifications:
    """A feature's currently valid notifications for a user, as returned by `Source.current`.

    count: the number of new items, which can exceed the number of notifications.
    rows: the rows to watch for changes of this result.
    shown_count: the number shown beside the feature's name, if it differs from `count`.
    response_urls: where to post the response to each invitation that waits for one, by its key.
    """

    notifications: Sequence[Notification]
    count: int
    rows: Sequence[bytes] = ()
    shown_count: int | None = None
    response_urls: Mapping[str, str] = field(factory=dict)


class Source:
    """A feature's interface for confirming that its notifications still apply. Methods raise Unavailable."""

    name: ClassVar[str]  # of the feature
    kinds: ClassVar[Sequence[Kind]]

    async def current(
        self, user: str, stored: Sequence[Notification], settings: Settings
    ) -> SourceNotifications:
        """Return the feature's stored notifications that are still new and that the user may still see.

        It can add others that follow from the feature's own data. Their kinds must not be `is_mailed`,
        because only stored ones cause a mail. The result is kept in a `RowCache`, whose rules apply.
        """
        return SourceNotifications(stored, len(stored))

    def subject_of(self, notification: Notification) -> str:
        """Return the name of the thing that a notification is about, which is usually its key.

        A page clears the notification if it shows an element whose `data-subject` has that name, or its
        beginning up to a slash.
        """
        return notification.key

    async def follow_push(self, user: str, *, has_push: bool) -> None:
        """Start or stop triggering push jobs for a user's notifications that the feature computes itself.

        These are the notifications that are not stored; the job is `PUSH`. This is idempotent.
        """


@frozen
class StoredNotifications:
    """The contents of a user's row. `dismissed` has digests of keys. See also `UserNotifications`."""

    notifications: Sequence[Notification]
    settings: Settings
    push_since: float
    dismissed: Sequence[bytes]


@frozen
class UserNotifications:
    """The notifications of a user, the newest first.

    counts: by source. push_since: when the user's first device enabled push, or 0.
    rows: the rows to watch for changes. outdated: the stored keys that their sources have refused.
    """

    notifications: Sequence[Notification]
    counts: Mapping[str, int]
    settings: Settings
    push_since: float
    rows: Sequence[bytes]
    outdated: Sequence[str]
    response_urls: Mapping[str, str]
    _shown_counts: Mapping[str, int]

    @property
    def shown_counts(self) -> Mapping[str, int]:
        """The notification counts to show on pages and devices, see `SourceNotifications`."""
        return {**self.counts, **self._shown_counts}

    @property
    def has_push(self) -> bool:
        return self.push_since > 0

    @property
    def total(self) -> int:
        return sum(self.shown_counts.values())


class Notifications:
    """The notifications of all users. The methods raise Unavailable.

    `sources` is called at the first use, because the features are built later. The feature that reaches
    devices calls `set_has_push`.
    """

    def __init__(
        self,
        table: Table,
        environment: Environment,
        jobs: Jobs,
        parts: Parts,
        sources: Callable[[], Iterable[Source | None]],
    ) -> None:
        self._table = table
        self._now = environment.now
        self._jobs = jobs
        self._parts = parts
        self._sources = sources
        self._answers: RowCache[tuple[str, str, bytes], SourceNotifications] = RowCache(
            "notification_states",
            table,
            _KEPT_BYTES,
            environment.now,
            lambda each: 4 * len(msgspec.json.encode(each)),
        )

    @cached_property
    def sources(self) -> Sequence[Source]:
        return tuple(filter(None, self._sources()))

    @property
    def shown_sources(self) -> list[Source]:
        """The notification sources whose features are enabled."""
        return [each for each in self.sources if self._parts.is_on(each.name)]

    @property
    def shown_kinds(self) -> list[Kind]:
        kinds = (kind for source in self.shown_sources for kind in source.kinds)
        return [each for each in kinds if self._parts.is_on(each.part)]

    @property
    def kinds(self) -> list[Kind]:
        return [kind for source in self.sources for kind in source.kinds]

    def is_urgent(self, notification: Notification) -> bool:
        return any(each.is_urgent for each in self.kinds if each.name == notification.kind)

    def subject_of(self, notification: Notification) -> str:
        """Return the `Source.subject_of` a notification from `news`."""
        source = next(each for each in self.sources if each.name == notification.source)
        return source.subject_of(notification)

    @retry_on_conflict
    async def add(self, user: str, notification: Notification) -> None:
        """Store a notification for a user, unless it is a duplicate or is switched off.

        It is skipped if its key exists or was cleared lately, or its kind or feature is disabled.
        """
        if not self._parts.is_on(notification.source):
            return
        row, column = self._row(user), _NEW[notification.key]
        existing, cleared, settings, has_push = await row.read_many(
            (column, _CLEARED, SETTINGS, _HAS_PUSH)
        )
        level = settings.value_or(Settings()).level(notification.kind)
        if existing or level == "off" or _digest(notification.key) in cleared.value_or(()):
            return
        stored = msgspec.structs.replace(shortened(notification), time=self._now())
        operations = column.if_missing(), cleared.if_unchanged(), column.put(stored), _COUNT.add(1)
        [count] = (await self._jobs.mutate(row, operations, FOLLOW_UP, user)).sums
        if has_push and level == "alert":
            request = self._jobs.schedule if self.is_urgent(stored) else self._jobs.report_change
            await request(PUSH, user)
        if count > MAX_NOTIFICATIONS:
            await self._delete(user, "", _surplus)

    async def clear(
        self, user: str, prefix: str, is_cleared: Callable[[str], bool] = lambda _: True
    ) -> None:
        """Clear a user's notifications whose keys have a prefix and pass `is_cleared`.

        If there are none, this costs one read.
        """
        await self._delete(user, prefix, lambda found: [x for x in found if is_cleared(x.key)])

    async def withdraw(self, user: str, key: str) -> None:
        """Delete the notification `key`, and those below `key/`. Unlike cleared ones, they can come again."""

        def choose(found: list[Notification]) -> list[Notification]:
            return [each for each in found if f"{each.key}/".startswith(f"{key}/")]

        await self._delete(user, key, choose, is_remembered=False)

    async def rename_actor(self, user: str, old: str, new: str) -> None:
        row = self._row(user)
        async for each in row.scan(_NEW):
            if each.value.actor == old:
                await row.update(each.column, lambda x: x and msgspec.structs.replace(x, actor=new))

    async def mark_read(self, user: str, keys: Iterable[str] | None) -> None:
        """Clear the notifications a user has marked as read; None means all. Unknown keys are ignored."""
        chosen = {each.key for each in (await self.news(user)).notifications}
        chosen &= chosen if keys is None else set(keys)
        deleted = await self._delete(user, "", lambda found: [x for x in found if x.key in chosen])
        if not_stored := chosen - deleted:
            await self._row(user).update(_DISMISSED, lambda old: _remember(old, not_stored))

    async def news(self, user: str, only: Sequence[Source] = ()) -> UserNotifications:
        """Return a user's new notifications from the `shown_sources`, or from the sources in `only`."""
        news = await self._read_news(user, only or self.shown_sources)
        return _without_links_to(news, self._parts.closed_paths()) if self._parts.off else news

    async def all_news(self, user: str) -> UserNotifications:
        """Return a user's new notifications like `news`, including those of disabled features."""
        return await self._read_news(user, self.sources)

    async def stored(self, user: str) -> StoredNotifications:
        """Return what is stored for a user, with one read. No source has confirmed it, so do not show it."""
        row = self._row(user)
        loaded = await row.load([SETTINGS, _HAS_PUSH, _DISMISSED], [_NEW.first(_MAX_READ)])
        return StoredNotifications(
            notifications=loaded.page(_NEW).values(),
            settings=loaded[SETTINGS].value or Settings(),
            push_since=loaded[_HAS_PUSH].value_or(0),
            dismissed=loaded[_DISMISSED].value_or(()),
        )

    async def _read_news(self, user: str, sources: Sequence[Source]) -> UserNotifications:
        loaded = await self.stored(user)
        settings, stored = loaded.settings, loaded.notifications
        wanted = defaultdict(list)
        for each in stored:
            if settings.level(each.kind) != "off":
                wanted[each.source].append(each)
        questions = {}
        for source in sources:
            own = wanted[source.name]
            digest = hashlib.sha256(msgspec.json.encode((own, settings))).digest()
            questions[user, source.name, digest] = partial(source.current, user, own, settings)
        answers = await self._answers.get_many(questions)
        hidden = set(loaded.dismissed)
        found = [x for each in answers for x in each.notifications]
        if hidden:
            found = [each for each in found if _digest(each.key) not in hidden]
        # A server of a newer release can have additional sources.
        known = {each.name for each in sources}
        return UserNotifications(
            notifications=_newest_first(found)[:MAX_NOTIFICATIONS],
            counts={source.name: each.count for source, each in zip(sources, answers, strict=True)},
            settings=settings,
            push_since=loaded.push_since,
            rows=[NOTIFICATIONS.row(user), *(each for answer in answers for each in answer.rows)],
            outdated=sorted({x.key for x in stored if x.source in known} - {x.key for x in found}),
            response_urls={k: url for x in answers for k, url in x.response_urls.items()},
            shown_counts={
                source.name: each.shown_count
                for source, each in zip(sources, answers, strict=True)
                if each.shown_count is not None
            },
        )

    @retry_on_conflict
    async def purge(self, user: str) -> None:
        """Delete a user's outdated notifications, and update those that quote text that has changed."""
        row = self._row(user)
        if not (stored := await row.page(_NEW, _MAX_READ)):
            return
        names = {each.source for each in stored.values()}
        news = await self._read_news(user, [each for each in self.sources if each.name in names])
        if news.outdated:
            await self.clear(user, "", set(news.outdated).__contains__)
        present = {each.key: each for each in news.notifications}
        for each in stored:
            new = present.get(each.key)
            if new is not None and each.value.text not in ("", new.text):
                await row.mutate(each.replace(new))

    async def settings(self, user: str) -> Settings:
        return await self._row(user).get(SETTINGS, Settings())

    async def has_push(self, user: str) -> bool:
        return await self._row(user).get(_HAS_PUSH) is not None

    async def set_has_push(self, user: str, has_push: bool) -> None:
        """Record whether a user has a device for push notifications. Users without one cause no push jobs."""
        row = self._row(user)
        if has_push != await self.has_push(user):
            change = _HAS_PUSH.put(int(self._now())) if has_push else _HAS_PUSH.delete()
            await self._jobs.mutate(row, [change], FOLLOW_UP, user)
            await gather(source.follow_push(user, has_push=has_push) for source in self.sources)

    def _row(self, user: str) -> Row:
        return NOTIFICATIONS.open(self._table, user)

    @retry_on_conflict
    async def _delete(
        self,
        user: str,
        prefix: str,
        choose: Callable[[list[Notification]], Sequence[Notification]],
        *,
        is_remembered: bool = True,
    ) -> set[str]:
        """Delete the notifications that `choose` picks among those with a key prefix. Return their keys."""
        row, span = self._row(user), _NEW.starting_with(prefix)
        loaded = await row.load([_CLEARED], [span.first(_MAX_READ)])
        cleared, keys = loaded[_CLEARED], {each.key for each in choose(loaded.page(span).values())}
        if keys:
            # Every deletion writes `cleared`, so its condition keeps the counter exact.
            operations = cleared.replace(_remember(cleared.value, keys if is_remembered else set()))
            operations += [_NEW[key].delete() for key in sorted(keys)]
            await row.mutate([*operations, _COUNT.add(-len(keys))])
        return keys


def _without_links_to(news: UserNotifications, paths: tuple[str, ...]) -> UserNotifications:
    shown = [each for each in news.notifications if not each.url.startswith(paths)]
    hidden = Counter(each.source for each in news.notifications if each.url.startswith(paths))
    counts = {name: max(0, count - hidden[name]) for name, count in news.counts.items()}
    return evolve(news, notifications=shown, counts=counts)


def shortened(notification: Notification) -> Notification:
    """Return a notification whose title and text are single lines within their limits."""
    return msgspec.structs.replace(
        notification,
        title=_line(notification.title, MAX_TITLE_CHARS),
        text=_line(notification.text, MAX_TEXT_CHARS),
        title_wording=_short_wording(notification.title) or notification.title_wording,
        text_wording=_short_wording(notification.text) or notification.text_wording,
    )


def _short_wording(text: str) -> Wording | None:
    wording = wording_of(text)
    return wording and wording.clipped(2 * MAX_TEXT_CHARS)


def _line(text: str, limit: int) -> str:
    line = _SPACES.sub(" ", str(text)).strip()
    return line if len(line) <= limit else line[: limit - 1] + "…"


def _newest_first(notifications: Iterable[Notification]) -> list[Notification]:
    return sorted(notifications, key=lambda each: (each.time, each.key), reverse=True)


def _surplus(found: list[Notification]) -> list[Notification]:
    """Return the notifications to drop to stay within `MAX_NOTIFICATIONS`.

    They are the oldest of the most frequent kind, so that a flood does not push out other kinds. A tenth of
    that kind goes with them. Otherwise each addition to a full list would read all of it, and write twice.
    """
    if len(found) <= MAX_NOTIFICATIONS:
        return []
    kinds = Counter(each.kind for each in found)
    frequent = max(kinds, key=kinds.__getitem__)
    oldest_first = [each for each in reversed(_newest_first(found)) if each.kind == frequent]
    return oldest_first[: len(found) - MAX_NOTIFICATIONS + len(oldest_first) // 10]


def _remember(old: Sequence[bytes] | None, keys: set[str]) -> list[bytes]:
    """Append the digests of newly cleared keys to `old`, and return the last `_MAX_CLEARED` digests."""
    return [*(old or ()), *map(_digest, sorted(keys))][-_MAX_CLEARED:]


def _digest(key: str) -> bytes:
    return hashlib.sha256(key.encode()).digest()[:_DIGEST_BYTES]
