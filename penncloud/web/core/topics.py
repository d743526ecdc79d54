"""Topics for live updates. Each change is read once, and shared by all listeners in a process.

A *topic* is something that a page subscribes to. It gives each authorized user a *feed*, a sequence of
events. Listeners with equal feeds share the store watches, and those at the same cursor share one read. So
the cost of a change does not depend on the number of listeners.

Access is checked for each listener, but not at each change. A feed whose access can end reads a *stamp* after
its events: a value that changes whenever permissions may have changed. Only then is the check repeated,
before the events are sent. So nobody gets an event that happened after their access ended.

The groups in the last stamp are watched too. If only they have changed, the check is repeated only for the
users whom that affects.

The process that has made a change need not read it back before it sends it, see `Feeds.announce`.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Sequence
from contextlib import suppress
from functools import partial
from typing import Any, Final, Protocol

import msgspec
from attrs import frozen
from twisted.internet.defer import Deferred
from twisted.internet.interfaces import IDelayedCall, IReactorTime
from twisted.python.failure import Failure

from penncloud.platform.errors import PennCloudError
from penncloud.platform.stored import without_unknown
from penncloud.platform.text.msgspec_texts import plain_text
from penncloud.services.base.concurrency import begin
from penncloud.services.base.records import Row
from penncloud.services.identity.group_changes import NO_STAMP, AccessStamp
from penncloud.services.identity.group_watches import GroupWatches
from penncloud.services.identity.logins.sessions import Session
from penncloud.services.identity.renamed_users import detached_context
from penncloud.store.table import Table

# Results that a feed keeps until its next change. Listeners that keep up all have the same cursor.
MAX_KEPT_READS: Final = 4
# The watch's report of an announced write can include a change by somebody else just before it. So the feed
# is read this much later, once for all announcements until then.
CATCH_UP_S: Final = 1.0


class Event:
    """One live update for browsers: its JSON data, and the cursor from which to resume after it.

    `data` is sent as JSON. `cursor` is the position after this event and consists of letters, digits and
    `/._-`.
    """

    def __init__(self, cursor: str, data: Any) -> None:
        self.cursor = cursor
        self.data = data
        self.json = msgspec.json.encode(without_unknown(data), enc_hook=plain_text)


class Batch(msgspec.Struct, frozen=True):
    """The live update events that one read has returned, in order.

    `more` says whether the store has more. `Grants.stamp` is an example of a `stamp`.
    """

    events: Sequence[Event]
    more: bool = False
    stamp: AccessStamp = NO_STAMP


class Feed(Hashable, Protocol):
    """A source of live update events, shared by all subscribers who may see the same events."""

    @property
    def rows(self) -> Sequence[bytes]:
        """The keys of the store rows to watch, because their changes can cause events or affect access."""
        ...

    async def read(self, cursor: str, version: int) -> Batch:
        """Return a limited number of events after `cursor`, which is "" at first.

        `version` is that of the last commit.
        """
        ...


class SelfWatchingFeed:
    """Base class of live update sources that have their own way to detect changes."""

    @property
    def rows(self) -> Sequence[bytes]:
        return ()

    def start(self, changed: Callable[[], None]) -> Callable[[], None]:
        """Start calling `changed` whenever there may be new events. Return a function that stops it.

        This is called when the first listener subscribes.
        """
        raise NotImplementedError


class FullyStampedFeed:
    """Marks event sources that signal every loss of access, so streams need no periodic access check.

    The signal is a change of `Batch.stamp`. Heartbeats skip the access check for these feeds.
    """


class AnnouncedFeed:
    """Base class of event sources that can make events from a write of this process, without reading it."""

    async def prepare(self, draft: Any) -> None:
        """Fill the caches that the events will need, for the `draft` of `Feeds.expect`."""
        raise NotImplementedError

    async def read_announced(self, cursor: str, change: Any) -> Batch | None:
        """Like `Feed.read`, for the `change` of `Feeds.announce`. Return None unless it follows `cursor`."""
        raise NotImplementedError


class Topic(Protocol):
    """A kind of live update that a page can subscribe to, as `NAME` or `NAME:PARAMETER`."""

    async def feed(self, session: Session, parameter: str) -> Feed | None:
        """Return the event source for a user's subscription, or None if it is missing or forbidden."""
        ...


@frozen
class RowHint:
    """A live update subscription that only tells a page to reload, when one store row has changed.

    `row_of` returns the user's row. The data of the events is {"version": N}.
    """

    row_of: Callable[[Session], bytes]

    async def feed(self, session: Session, parameter: str) -> Feed | None:
        return None if parameter else _Hints((self.row_of(session),))


@frozen
class _Hints(FullyStampedFeed):
    rows: tuple[bytes]

    async def read(self, cursor: str, version: int) -> Batch:
        return Batch([Event(str(version), {"version": version})])


class SharedRead:
    """One read of new events from the store, whose result many subscribers can wait for.

    `result` is None while it runs.
    """

    def __init__(self) -> None:
        self.result: Batch | Failure | None = None
        self._callbacks: list[Callable[[SharedRead], None]] = []

    def when_done(self, callback: Callable[[SharedRead], None]) -> None:
        if self.result is None:
            self._callbacks.append(callback)
        else:
            callback(self)

    async def batch(self) -> Batch:
        """Wait until the read has finished, and return its events. Raises Unavailable."""
        while self.result is None:
            done: Deferred[SharedRead] = Deferred()
            self.when_done(done.callback)
            await done
        if isinstance(self.result, Failure):
            self.result.raiseException()
        return self.result

    def finish(self, result: Batch | Failure) -> None:
        self.result = result
        callbacks, self._callbacks = self._callbacks, []
        for callback in callbacks:
            callback(self)


class WatchedFeed:
    """Watches the store for changes to one event source, and notifies this process's subscribers."""

    def __init__(self, table: Table, clock: IReactorTime, groups: GroupWatches, feed: Feed) -> None:
        self.feed = feed
        self.listeners: dict[Callable[[], None], None] = {}
        self.version: int | None = None  # of the last commit; None until a watch is established
        self._table = table
        self._clock = clock
        self._reads: dict[str, SharedRead] = {}  # begun since then, by cursor
        self._announced: object = None  # the change of that commit, until the feed is read again
        self._catch_up: IDelayedCall | None = None
        self._groups = groups.watch_item(self._read_again)
        self._stops = [Row(table, row).watch(self._row_changed).stop for row in feed.rows]
        self._stops.append(self._groups.stop)
        if isinstance(feed, SelfWatchingFeed):
            self._stops.append(feed.start(partial(self._notify, 0)))

    def stop(self) -> None:
        for stop in self._stops:
            stop()
        self._cancel_catch_up()

    def announce(self, version: int, change: object) -> None:
        """Send a write of this process to the listeners, unless the watch has reported it already."""
        if self.version is not None and self.version < version:
            self._catch_up = self._catch_up or self._clock.callLater(CATCH_UP_S, self._read_again)
            self._notify(version, change)

    def read(self, cursor: str) -> SharedRead:
        """Start reading the events after `cursor`, or reuse a read that began since the last change."""
        read = self._reads.get(cursor)
        if read is None or isinstance(read.result, Failure):
            read = self._reads[cursor] = SharedRead()
            if len(self._reads) > MAX_KEPT_READS:
                del self._reads[next(iter(self._reads))]
            # It belongs to no request, also not to the one whose write has caused it.
            outcome = detached_context().run(begin, self._read(cursor))
            if isinstance(outcome, Deferred):
                outcome.addBoth(read.finish)
            else:
                read.finish(outcome)
        return read

    async def _read(self, cursor: str) -> Batch:
        batch = None
        if self._announced is not None and isinstance(self.feed, AnnouncedFeed):
            batch = await self.feed.read_announced(cursor, self._announced)
        if batch is None:
            batch = await self.feed.read(cursor, self.version or 0)
        self._groups.follow(batch.stamp.groups)
        if batch.events and not isinstance(self.feed, _Hints):
            # The events can be newer than the last poll, and so than a logout that nobody has noticed yet.
            await self._table.poll_watches()
        return batch

    def _row_changed(self, version: int) -> None:
        if self._announced is None or version != self.version:
            self._cancel_catch_up()
            self._notify(version)

    def _read_again(self) -> None:
        self._cancel_catch_up()
        self._notify(self.version or 0)

    def _cancel_catch_up(self) -> None:
        if self._catch_up is not None and self._catch_up.active():
            self._catch_up.cancel()
        self._catch_up = None

    def _notify(self, version: int, announced: object = None) -> None:
        self.version, self._announced = version, announced
        self._reads.clear()
        for changed in list(self.listeners):
            changed()


class Feeds:
    """The registry of live update sources that have subscribers in this process, each watched once."""

    def __init__(self, table: Table, clock: IReactorTime, groups: GroupWatches) -> None:
        self._table = table
        self._clock = clock
        self._groups = groups
        self._watched: dict[Feed, WatchedFeed] = {}
        self._announced_by_row: dict[bytes, list[WatchedFeed]] = {}

    def expect(self, row: bytes, draft: object) -> None:
        """Let each `AnnouncedFeed` of a row prepare its events while the store commits a write.

        The timer lets the reactor send the write first.
        """
        for watched in self._announced_by_row.get(row, ()):
            self._clock.callLater(0, detached_context().run, _prepare, watched.feed, draft)

    def announce(self, row: bytes, version: int, change: object) -> None:
        """Pass a write that this process has just committed to each `AnnouncedFeed` of its row.

        Their listeners then wait neither for the watch nor for a read. Together with `expect`, this shows
        a message of `bench.chat` a quarter sooner.
        """
        for watched in list(self._announced_by_row.get(row, ())):
            watched.announce(version, change)

    def listen(self, feed: Feed, changed: Callable[[], None]) -> WatchedFeed:
        """Subscribe to an event source: call `changed` at the start, and when it may have new events.

        The first call comes as soon as the feed is watched.
        """
        watched = self._watched.get(feed)
        if watched is None:
            watched = self._watched[feed] = WatchedFeed(
                self._table, self._clock, self._groups, feed
            )
            for row in _announced_rows(feed):
                self._announced_by_row.setdefault(row, []).append(watched)
        watched.listeners[changed] = None
        if watched.version is not None:
            changed()
        return watched

    def leave(self, feed: Feed, changed: Callable[[], None]) -> None:
        watched = self._watched[feed]
        del watched.listeners[changed]
        if not watched.listeners:
            self._watched.pop(feed).stop()
            for row in _announced_rows(feed):
                self._announced_by_row[row].remove(watched)
                if not self._announced_by_row[row]:
                    del self._announced_by_row[row]


def _prepare(feed: Any, draft: object) -> None:
    async def prepare() -> None:
        with suppress(PennCloudError):  # The read of the events tries again.
            await feed.prepare(draft)

    Deferred.fromCoroutine(prepare())


def _announced_rows(feed: Feed) -> Sequence[bytes]:
    return feed.rows if isinstance(feed, AnnouncedFeed) else ()
