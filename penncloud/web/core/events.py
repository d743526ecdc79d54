"""Server-sent events: streams that tell browsers about changes.

`/events?topics=chat,mail` is an endless `text/event-stream`. Each topic watches a row of the store. After
a commit to the row, on any frontend, the topic reads the new events after its *cursor* from the store.
Nothing is queued for slow clients: their events are read later. The id of each event contains the cursors
of all topics, so a browser that reconnects with `Last-Event-ID`, to any frontend, gets every event
exactly once.

The events of some topics (`RowHint`) have no content and only tell the page to reload its data. Each
stream begins with one, which covers earlier changes.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final, Protocol

import msgspec
from attrs import frozen
from prometheus_client import CollectorRegistry, Gauge
from twisted.internet.defer import Deferred
from twisted.logger import Logger

from penncloud.platform.environment import Environment
from penncloud.services.identity.sessions import Session, Sessions
from penncloud.store.table import Subscription, Table, Unavailable
from penncloud.web.core.errors import ClientGone, WebError
from penncloud.web.core.request import WebRequest

# Shorter than the idle timeouts of common proxies.
HEARTBEAT_S: Final = 15.0
# Browsers open at most 6 connections to a host.
MAX_PER_SESSION: Final = 6
# Ten devices. Otherwise one account could use all streams.
MAX_PER_ACCOUNT: Final = 60
MAX_STREAMS: Final = 3000
# Pause before another attempt to read from the store.
_RETRY_S: Final = 1.0
_MAX_ID: Final = 1000
_CURSOR: Final = re.compile(r"[A-Za-z0-9/._-]{0,200}")


@frozen
class Event:
    """An event of a topic.

    `data` is sent as JSON. `cursor` is the position after this event and consists of letters, digits and
    `/._-`.
    """

    cursor: str
    data: Any


@frozen
class Batch:
    """Events in order. `more` tells whether the store has further ones."""

    events: Sequence[Event]
    more: bool = False


class Topic(Protocol):
    """Kind of events that a page can subscribe to."""

    def row(self, session: Session) -> bytes:
        """Return the row to watch."""
        ...

    async def read(self, session: Session, cursor: str, version: int) -> Batch:
        """Return a limited number of events after `cursor`, which is "" at first.

        `version` is that of the last commit.
        """
        ...


@frozen
class RowHint:
    """Topic whose events only tell that a row has changed. Their data is {"version": N}."""

    row_of: Callable[[Session], bytes]

    def row(self, session: Session) -> bytes:
        return self.row_of(session)

    async def read(self, session: Session, cursor: str, version: int) -> Batch:
        return Batch([Event(str(version), {"version": version})])


class Events:
    """Topics, and the open streams of this process."""

    def __init__(
        self,
        table: Table,
        environment: Environment,
        sessions: Sessions,
        registry: CollectorRegistry,
    ) -> None:
        self._table = table
        self._environment = environment
        self._sessions = sessions
        self._topics: dict[str, Topic] = {}
        self._streams: set[_Stream] = set()
        Gauge(
            "penncloud_http_event_streams", "Open streams of events.", registry=registry
        ).set_function(lambda: len(self._streams))

    def add(self, name: str, topic: Topic) -> None:
        """Register a topic. `name` has only small letters."""
        self._topics[name] = topic

    def end(self) -> None:
        """End all streams. Their clients reconnect to another process."""
        for stream in list(self._streams):
            stream.end()

    async def serve(self, request: WebRequest) -> None:
        """Route `/events`."""
        session = request.login
        names = [name for name in request.query.text("topics", "").split(",") if name]
        unknown = [name for name in names if name not in self._topics]
        if unknown or not names:
            raise WebError(400, "Unknown event topic.")
        own = [each.session for each in self._streams if each.session.name == session.name]
        of_session = sum(each.id == session.id for each in own)
        if (
            of_session >= MAX_PER_SESSION
            or len(own) >= MAX_PER_ACCOUNT
            or len(self._streams) >= MAX_STREAMS
        ):
            raise WebError(429, "Too many live pages are open.", {"retry-after": "5"})
        last_id = request.getHeader("last-event-id") or request.query.text("since", "")
        stream = _Stream(
            request,
            session=session,
            topics={name: self._topics[name] for name in names},
            cursors=parse_id(last_id),
            reactor=self._environment.reactor,
            sessions=self._sessions,
        )
        self._streams.add(stream)
        try:
            await stream.run(self._table)
        finally:
            self._streams.discard(stream)


def parse_id(text: str) -> dict[str, str]:
    """Return the cursors in an event id by topic. Invalid parts are ignored."""
    cursors: dict[str, str] = {}
    if len(text) <= _MAX_ID:
        for part in text.split(","):
            name, equals, cursor = part.partition("=")
            if equals and _CURSOR.fullmatch(cursor):
                cursors[name] = cursor
    return cursors


class _Stream:
    """Stream of one client."""

    log = Logger()

    def __init__(
        self,
        request: WebRequest,
        *,
        session: Session,
        topics: Mapping[str, Topic],
        cursors: Mapping[str, str],
        reactor: Any,
        sessions: Sessions,
    ) -> None:
        self.session = session
        self._request = request
        self._topics = topics
        self._cursors = {name: cursors.get(name, "") for name in topics}
        self._reactor = reactor
        self._sessions = sessions
        # Versions of the last commits, for topics with events that were not read yet.
        self._changed: dict[str, int] = {}
        self._ended = False
        self._beat_due_s = reactor.seconds() + HEARTBEAT_S
        self._wakeup: Deferred[None] | None = None

    async def run(self, table: Table) -> None:
        """Send events until the client disconnects, the session ends or `end` is called."""
        self._request.setHeader(b"content-type", b"text/event-stream; charset=utf-8")
        self._request.notifyFinish().addErrback(lambda _: self.end())
        watches: list[Subscription] = []
        try:
            # Time in milliseconds before the browser reconnects.
            await self._request.send(b"retry: 1000\n\n")
            for name, topic in self._topics.items():
                watches.append(table.watch(topic.row(self.session), self._waker(name)))
            while not self._ended:
                if self._reactor.seconds() >= self._beat_due_s:
                    await self._beat()
                elif self._changed:
                    await self._send_change()
                else:
                    await self._sleep()
        except ClientGone:
            return
        finally:
            for watch in watches:
                watch.stop()
        if not self._request.is_gone:
            self._request.finish()

    def end(self) -> None:
        self._ended = True
        self._wake()

    async def _send_change(self) -> None:
        """Send new events of the topic that has waited longest."""
        name, version = next(iter(self._changed.items()))
        del self._changed[name]
        try:
            batch = await self._topics[name].read(self.session, self._cursors[name], version)
        except Unavailable as error:
            self.log.warn("cannot read events of {name}: {error}", name=name, error=str(error))
            self._reactor.callLater(_RETRY_S, self._waker(name), version)
            return
        if batch.more:
            self._changed.setdefault(name, version)
        for event in batch.events:
            self._cursors[name] = event.cursor
            await self._send(name, event.data)

    async def _sleep(self) -> None:
        """Wait for a change, for the end of the stream or for the next heartbeat."""
        self._wakeup = Deferred()
        wait_s = max(0.0, self._beat_due_s - self._reactor.seconds())
        beat = self._reactor.callLater(wait_s, self._wake)
        await self._wakeup
        if beat.active():
            beat.cancel()

    async def _beat(self) -> None:
        """Send a heartbeat, or end the stream if the session has ended. Busy streams need this check, too."""
        self._beat_due_s = self._reactor.seconds() + HEARTBEAT_S
        try:
            alive = await self._sessions.find(self.session.cookie)
        except Unavailable:
            alive = self.session
        if alive is None:
            await self._send("logout", {})
            self._ended = True
        elif not self._ended:
            # Not a comment, because scripts cannot see comments.
            await self._send("beat", {})

    async def _send(self, name: str, data: Any) -> None:
        cursors = ",".join(f"{topic}={cursor}" for topic, cursor in self._cursors.items())
        await self._request.send(
            b"id: %s\nevent: %s\ndata: %s\n\n"
            % (cursors.encode(), name.encode(), msgspec.json.encode(data))
        )

    def _waker(self, name: str) -> Callable[[int], None]:
        def changed(version: int) -> None:
            self._changed[name] = version
            self._wake()

        return changed

    def _wake(self) -> None:
        wakeup, self._wakeup = self._wakeup, None
        if wakeup is not None:
            wakeup.callback(None)
