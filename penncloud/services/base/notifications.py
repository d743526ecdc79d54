"""What is new for a user. Features add notifications, and clear them when the user has seen the thing.

All notifications of a user are in one row, so every device shows the same. A feature that adds some also
has a `Source`, which is asked again whenever they are shown or sent. So a notification about something that
the user may no longer see reaches nobody, even if it was never cleared.
"""

from __future__ import annotations

import hashlib
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from typing import ClassVar, Final, Literal

import msgspec
from attrs import frozen

from penncloud.platform.environment import Environment
from penncloud.services.base.concurrency import gather, retry_on_conflict
from penncloud.services.base.declarations import RowKind
from penncloud.services.base.jobs import JobKind, Jobs
from penncloud.store.table import (
    AddToCell,
    Cell,
    DeleteCell,
    IfVersion,
    PutCell,
    Range,
    SubOperation,
    Table,
    prefix_stop,
)

NOTIFICATIONS: Final = RowKind(
    "notifications/{owner}",
    "What is new for a user.",
    {
        "new/KEY": "`Notification` as JSON. KEY begins with the name of a feature",
        "count": "counter: the cells `new`",
        "cleared": "digests of the keys that were cleared last, so that they are not added again",
        "settings": "`Settings` as JSON",
        "push": "the Unix time since which the user has a device that gets push messages",
        "pushed": "what needs no more push message, `Announced` as JSON",
        "mailed": "what needs no more mail, `Announced` as JSON",
    },
)
PUSH: Final = JobKind(
    "notifications-push", "Sends what is new for a user to the user's devices.", delay_s=5.0
)
FOLLOW_UP: Final = JobKind(
    "notifications",
    "Sends the mail about missed notifications, and deletes outdated ones.",
    is_per_owner=True,
)
MAX_NOTIFICATIONS: Final = 100
MAX_TITLE_CHARS: Final = 150
MAX_TEXT_CHARS: Final = 200
SETTINGS: Final = b"settings"
_NEW: Final = b"new/"
_COUNT: Final = b"count"
_CLEARED: Final = b"cleared"
_HAS_PUSH: Final = b"push"
_DIGEST_BYTES: Final = 8
_MAX_CLEARED: Final = 2 * MAX_NOTIFICATIONS
# Additions at the same moment can pass the limit before one of them deletes the oldest.
_MAX_READ: Final = 2 * MAX_NOTIFICATIONS

# `alert`: in the list, and on the screen of each device. `silent`: only in the list and the counts.
Level = Literal["alert", "silent", "off"]
MissedMail = Literal["mailbox", "recovery", "off"]


@frozen
class Kind:
    """Notifications that users switch on and off together. `is_mailed`: missed ones are sent by mail."""

    name: str
    label: str
    is_mailed: bool = True


class Notification(msgspec.Struct, frozen=True, omit_defaults=True):
    """Something new. Its texts are plain.

    key: the name of its `Source`, a slash, and what identifies the thing there. At most 200 bytes.
    kind: the name of a `Kind` of the source.
    url: the path of the page that shows the thing.
    actor: the user who has caused it, if any.
    time: Unix seconds; `Notifications.add` sets it.
    """

    key: str
    kind: str
    title: str
    text: str
    url: str
    actor: str = ""
    time: float = 0.0

    @property
    def source(self) -> str:
        return self.key.partition("/")[0]


class Settings(msgspec.Struct, frozen=True, omit_defaults=True):
    """The choices of a user.

    levels: by the name of a kind; `alert` for all others.
    quiet_from, quiet_until: times such as 22:00 in the user's zone, or empty.
    missed_mail: where the mail about missed notifications goes.
    """

    levels: dict[str, Level] = {}
    quiet_from: str = ""
    quiet_until: str = ""
    missed_mail: MissedMail = "mailbox"

    def level(self, kind: str) -> Level:
        return self.levels.get(kind, "alert")


@frozen
class Current:
    """The answer of a `Source`. `count` can be more than the notifications; `rows`: where it can change."""

    notifications: Sequence[Notification]
    count: int
    rows: Sequence[bytes] = ()


class Source:
    """The part of a feature that answers for its notifications. The methods raise Unavailable."""

    name: ClassVar[str]  # of the feature
    kinds: ClassVar[Sequence[Kind]]

    async def current(
        self, user: str, stored: Sequence[Notification], settings: Settings
    ) -> Current:
        """Return those of its stored notifications that are still new, and that the user may still see.

        It can add others that follow from the feature's own data. This is called at each change for each
        user who has a page open, so it should read nothing without need.
        """
        return Current(stored, len(stored))

    async def mark_read(self, user: str, keys: Sequence[str]) -> None:
        """Mark the things with these keys as read, if `current` would otherwise return them again."""

    async def follow_push(self, user: str) -> None:
        """Prepare to request `PUSH` for notifications that are not stored. The user has a device for it."""


@frozen
class News:
    """What is new for a user, the newest first.

    counts: by source. push_since: when the user's first device asked for push messages, or 0.
    rows: where it can change. outdated: the stored keys that their sources have refused.
    """

    notifications: Sequence[Notification]
    counts: Mapping[str, int]
    settings: Settings
    push_since: float
    rows: Sequence[bytes]
    outdated: Sequence[str]

    @property
    def has_push(self) -> bool:
        return self.push_since > 0

    @property
    def total(self) -> int:
        return sum(self.counts.values())


# Sends notifications, the oldest first, to all devices of a user. If it raises, it is called again later.
Push = Callable[[str, Sequence[Notification], News], Awaitable[None]]


class Notifications:
    """The notifications of all users. The methods raise Unavailable.

    The feature that reaches devices sets `push`, and calls `set_has_push`.
    """

    def __init__(self, table: Table, environment: Environment, jobs: Jobs) -> None:
        self._table = table
        self._now = environment.now
        self._jobs = jobs
        self.sources: list[Source] = []
        self.push: Push | None = None

    @property
    def kinds(self) -> list[Kind]:
        return [kind for source in self.sources for kind in source.kinds]

    @retry_on_conflict
    async def add(self, user: str, notification: Notification) -> None:
        """Add a notification, unless its key exists or was cleared lately, or its kind is off."""
        row, column = NOTIFICATIONS.row(user), _NEW + notification.key.encode()
        existing, cleared, settings, has_push = await self._table.get_many(
            row, [column, _CLEARED, SETTINGS, _HAS_PUSH]
        )
        level = decode_settings(settings).level(notification.kind)
        if existing or level == "off" or _digest(column) in _digests(cleared):
            return
        stored = msgspec.structs.replace(shortened(notification), time=self._now())
        operations: list[SubOperation] = [
            IfVersion(column, 0),
            IfVersion(_CLEARED, cleared.version if cleared else 0),
            PutCell(column, msgspec.json.encode(stored)),
            AddToCell(_COUNT, 1),
        ]
        [count] = (await self._jobs.mutate(row, operations, FOLLOW_UP, user)).sums
        if has_push and level == "alert":
            await self._jobs.report_change(PUSH, user)
        if count > MAX_NOTIFICATIONS:
            await self._delete(user, "", lambda found: _newest_first(found)[MAX_NOTIFICATIONS:])

    async def clear(
        self, user: str, prefix: str, is_cleared: Callable[[str], bool] = lambda _: True
    ) -> None:
        """Clear the notifications whose keys have a prefix and pass `is_cleared`. None takes one read."""
        await self._delete(user, prefix, lambda found: [x for x in found if is_cleared(x.key)])

    async def clear_key(self, user: str, key: str) -> None:
        await self.clear(user, key, key.__eq__)

    async def withdraw(self, user: str, key: str) -> None:
        """Delete a notification whose cause is gone. Unlike a cleared one, it can be added again."""
        await self._delete(
            user, key, lambda found: [x for x in found if x.key == key], is_remembered=False
        )

    async def mark_read(self, user: str, keys: Iterable[str]) -> None:
        """Clear notifications because the user says so. Unknown keys are ignored."""
        chosen = set(keys)
        await self.clear(user, "", chosen.__contains__)
        for source in self.sources:
            if own := sorted(key for key in chosen if key.startswith(source.name + "/")):
                await source.mark_read(user, own)

    async def news(self, user: str) -> News:
        row = NOTIFICATIONS.row(user)
        (cell, has_push), [page] = await self._table.get_with_ranges(
            row, [SETTINGS, _HAS_PUSH], [_range("")]
        )
        settings, stored = decode_settings(cell), list(map(_decode, page.cells))
        wanted = [each for each in stored if settings.level(each.kind) != "off"]
        answers = await gather(
            source.current(user, [x for x in wanted if x.source == source.name], settings)
            for source in self.sources
        )
        found = _newest_first(each for answer in answers for each in answer.notifications)
        # A server of a newer release can have further sources.
        known = {each.name for each in self.sources}
        return News(
            found,
            {source.name: each.count for source, each in zip(self.sources, answers, strict=True)},
            settings,
            float(has_push.value) if has_push else 0.0,
            [row, *(each for answer in answers for each in answer.rows)],
            sorted({x.key for x in stored if x.source in known} - {x.key for x in found}),
        )

    async def has_push(self, user: str) -> bool:
        return await self._table.get(NOTIFICATIONS.row(user), _HAS_PUSH) is not None

    async def set_has_push(self, user: str, has_push: bool) -> None:
        """Note whether a user has a device that gets push messages. Other users cause no work for them."""
        row = NOTIFICATIONS.row(user)
        if not has_push:
            await self._table.delete(row, _HAS_PUSH)
        elif not await self.has_push(user):
            since = PutCell(_HAS_PUSH, b"%d" % self._now())
            await self._jobs.mutate(row, [since], FOLLOW_UP, user)
            await gather(source.follow_push(user) for source in self.sources)

    @retry_on_conflict
    async def _delete(
        self,
        user: str,
        prefix: str,
        choose: Callable[[list[Notification]], Sequence[Notification]],
        *,
        is_remembered: bool = True,
    ) -> None:
        row = NOTIFICATIONS.row(user)
        [cleared], [page] = await self._table.get_with_ranges(row, [_CLEARED], [_range(prefix)])
        columns = [_NEW + each.key.encode() for each in choose(list(map(_decode, page.cells)))]
        if not columns:
            return
        digests = [*_digests(cleared), *(map(_digest, columns) if is_remembered else ())]
        # Every deletion writes `cleared`, so this one condition keeps the counter exact.
        operations: list[SubOperation] = [
            IfVersion(_CLEARED, cleared.version if cleared else 0),
            PutCell(_CLEARED, b"".join(digests[-_MAX_CLEARED:])),
            AddToCell(_COUNT, -len(columns)),
            *map(DeleteCell, columns),
        ]
        await self._table.mutate(row, operations)


def shortened(notification: Notification) -> Notification:
    """Return a notification whose title and text are single lines within their limits."""
    title, text = (
        _line(notification.title, MAX_TITLE_CHARS),
        _line(notification.text, MAX_TEXT_CHARS),
    )
    return msgspec.structs.replace(notification, title=title, text=text)


def decode_settings(cell: Cell | None) -> Settings:
    return Settings() if cell is None else msgspec.json.decode(cell.value, type=Settings)


def _line(text: str, limit: int) -> str:
    line = " ".join(text.split())
    return line if len(line) <= limit else line[: limit - 1] + "…"


def _range(prefix: str) -> Range:
    start = _NEW + prefix.encode()
    return Range(start, prefix_stop(start), _MAX_READ)


def _decode(cell: Cell) -> Notification:
    return msgspec.json.decode(cell.value, type=Notification)


def _newest_first(notifications: Iterable[Notification]) -> list[Notification]:
    return sorted(notifications, key=lambda each: (each.time, each.key), reverse=True)


def _digest(column: bytes) -> bytes:
    return hashlib.sha256(column).digest()[:_DIGEST_BYTES]


def _digests(cell: Cell | None) -> list[bytes]:
    value = cell.value if cell else b""
    return [value[at : at + _DIGEST_BYTES] for at in range(0, len(value), _DIGEST_BYTES)]
