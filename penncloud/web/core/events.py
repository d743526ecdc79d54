"""Server-sent events: streams that tell browsers about changes.

Terms (the `topics` module has the interfaces):

- A *topic* is a kind of update that a page subscribes to by name, such as `mail`, or with a parameter, such
  as `share:ID`. It checks the user's access and chooses their feed.
- A *feed* is the sequence of events behind a subscription, such as the changes in one mailbox. Subscribers
  with equal feeds share its store watches and reads.
- A *cursor* is a position in a feed: that of the last event sent to the client.
- A *stamp* is a value that a feed returns with each batch of events. It changes whenever access may have
  changed, or another feed is needed. If that affects its user, a stream asks the topic again before it sends
  the events.

`/events?topics=mail,share:ID` is an endless `text/event-stream`. Events are named like their topic, with
its parameter. After a commit on any frontend, the stream reads the new events after its cursor. Nothing is
queued for slow clients: their events are read later. The id of each event contains the cursors of all topics,
so a browser that reconnects with `Last-Event-ID`, to any frontend, gets every event exactly once.

If the user may not see a topic, or no longer, the event `denied` names it. The other topics continue, because
all tabs of a browser share one stream. It ends with its last topic, or with the event `logout` as soon as its
session has ended.

The events of some topics (`RowHint`) have no content and only tell the page to reload its data. Each
stream begins with one, which covers earlier changes.
"""

from __future__ import annotations

import math
import re
from collections.abc import Awaitable, Callable, Mapping
from contextlib import suppress
from contextvars import copy_context
from functools import partial
from typing import Any, Final

import msgspec
from attrs import define
from prometheus_client import CollectorRegistry, Gauge
from twisted.internet.defer import Deferred
from twisted.logger import Logger

from penncloud.platform.environment import Environment
from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import tr
from penncloud.platform.monitoring.saturation import report_connections
from penncloud.services.base.concurrency import begin
from penncloud.services.identity.group_changes import NO_STAMP, AccessStamp
from penncloud.services.identity.group_watches import GroupWatches
from penncloud.services.identity.logins.login_watches import LoginWatches, WatchedLogin
from penncloud.services.identity.logins.sessions import Session, Sessions
from penncloud.store.table import Table, Unavailable
from penncloud.web.core.errors import ClientGone, WebError
from penncloud.web.core.gates import Gate, Gates
from penncloud.web.core.request import WebRequest
from penncloud.web.core.topics import Feed, Feeds, FullyStampedFeed, SharedRead, Topic, WatchedFeed

# Shorter than the idle timeouts of common proxies.
HEARTBEAT_S: Final = 15.0
# Heartbeats are due at multiples of this, so that many share one wake-up and one packet to the store.
_BEAT_STEP_S: Final = 0.25
# A page in use asks for pulses, to notice soon that its machine has failed.
PULSE_S: Final = 2.0
# They end if the store has not responded for this long. Then the page tries another machine.
_PULSES_END_S: Final = HEARTBEAT_S + 8.0
# Browsers open at most 6 connections to a host.
MAX_PER_SESSION: Final = 6
# Ten devices. Otherwise one account could use all streams.
MAX_PER_ACCOUNT: Final = 60
MAX_STREAMS: Final = 3000
# Also in static/js/core/event-stream.js.
MAX_TOPICS: Final = 32
# Pause before another attempt to read from the store.
_RETRY_S: Final = 1.0
# The access of up to so many listeners of a feed is checked without yielding to other requests.
_FEW_LISTENERS: Final = 20
_MAX_ID: Final = 8000
_TOPIC_NAME: Final = re.compile("[a-z]+")
_TOPIC: Final = re.compile(rf"({_TOPIC_NAME.pattern})(?::([A-Za-z0-9._-]{{1,100}}))?")
_CURSOR: Final = re.compile(r"[A-Za-z0-9/._-]{0,200}")


@define
class _Listener:
    """One client's subscription to one kind of live update, with the position it has read up to.

    `watched` is the topic's feed, or None until access is checked. `stamp` is the feed's stamp at the last
    access check; a batch whose stamp affects the user causes another check.
    """

    topic: Topic
    parameter: str
    cursor: str
    changed: Callable[[], None]
    watched: WatchedFeed | None = None
    stamp: AccessStamp = NO_STAMP


class _Closed:
    """An event topic that denies every subscription. It replaces topics that guests may not use."""

    async def feed(self, session: Session, parameter: str) -> Feed | None:
        return None


@define
class _Gated:
    """Wraps an event topic, and denies subscriptions while its feature is switched off."""

    _topic: Topic
    _gate: Gate

    async def feed(self, session: Session, parameter: str) -> Feed | None:
        return await self._topic.feed(session, parameter) if self._gate.is_open else None


def set_stream_headers(request: WebRequest) -> None:
    """Set the headers of an event stream, so that proxies neither buffer nor compress it."""
    request.setHeader(b"content-type", b"text/event-stream; charset=utf-8")
    request.setHeader(b"cache-control", b"no-store, no-transform")
    request.setHeader(b"x-accel-buffering", b"no")


class Events:
    """The registry of live update topics, and the open event streams of this process."""

    def __init__(
        self,
        table: Table,
        environment: Environment,
        sessions: Sessions,
        registry: CollectorRegistry,
        *,
        groups: GroupWatches,
        gates: Gates | None = None,
    ) -> None:
        self._gates = gates
        self.feeds = Feeds(table, environment.reactor, groups)
        self._logins = LoginWatches(table)
        self._environment = environment
        self._sessions = sessions
        self._topics: dict[str, Topic] = {}
        self._guest_topics: dict[str, Topic] = {}
        self._streams: set[_Stream] = set()
        self._session_ids: dict[str, list[str]] = {}  # of the streams, by user
        Gauge(
            "penncloud_http_event_streams", "Open streams of events.", registry=registry
        ).set_function(lambda: len(self._streams))
        report_connections(registry, "event_streams", lambda: (len(self._streams), MAX_STREAMS))

    def add(self, name: str, topic: Topic, *, guests: bool = False) -> None:
        """Register a topic. `name` has only lowercase letters. Guests are denied unless `guests` is set."""
        if not _TOPIC_NAME.fullmatch(name):
            raise ValueError(f"the name of a topic has only lowercase letters: {name!r}")
        if self._gates and self._gates.current.names:
            topic = _Gated(topic, self._gates.current)
        self._topics[name] = topic
        self._guest_topics[name] = topic if guests else _Closed()

    def end(self) -> None:
        """End all streams. Their clients reconnect to another process."""
        for stream in list(self._streams):
            stream.end()

    async def serve(self, request: WebRequest) -> None:
        """Handle `/events`: stream the requested topics to the client."""
        session = request.login
        topics = self._parse_topics(request.query.text("topics", ""), session)
        own = self._session_ids.get(session.name, [])
        if (
            own.count(session.id) >= MAX_PER_SESSION
            or len(own) >= MAX_PER_ACCOUNT
            or len(self._streams) >= MAX_STREAMS
        ):
            raise WebError(429, tr("Too many live pages are open."), {"retry-after": "5"})
        last_id = request.getHeader("last-event-id") or request.query.text("since", "")
        stream = _Stream(
            request,
            session=session,
            topics=topics,
            cursors=parse_id(last_id),
            environment=self._environment,
            sessions=self._sessions,
            feeds=self.feeds,
        )
        self._streams.add(stream)
        self._session_ids.setdefault(session.name, own).append(session.id)
        self._logins.add(stream.login)
        try:
            await stream.run()
        finally:
            self._logins.remove(stream.login)
            self._streams.discard(stream)
            own.remove(session.id)
            if not own:
                del self._session_ids[session.name]

    def _parse_topics(self, text: str, session: Session) -> dict[str, tuple[Topic, str]]:
        """Return the topics with their parameters, by their names in the request."""
        known = self._guest_topics if session.is_guest else self._topics
        topics = {}
        for name in filter(None, text.split(",")):
            match = _TOPIC.fullmatch(name)
            if match is None or match[1] not in known:
                raise WebError(400, tr("Unknown event topic."))
            topics[name] = known[match[1]], match[2] or ""
        if not topics:
            raise WebError(400, tr("Unknown event topic."))
        if len(topics) > MAX_TOPICS:
            raise WebError(
                400, tr("A stream of events can have at most {limit} topics.", limit=MAX_TOPICS)
            )
        return topics


def parse_id(text: str) -> dict[str, str]:
    """Parse a `Last-Event-ID` into the resume position of each subscription, skipping invalid parts."""
    cursors: dict[str, str] = {}
    if len(text) <= _MAX_ID:
        for part in text.split(","):
            name, equals, cursor = part.partition("=")
            if equals and _CURSOR.fullmatch(cursor):
                cursors[name] = cursor
    return cursors


class _Stream:
    """The server-sent event stream of one client.

    `_work` sends the events and heartbeats. At most one call of it runs at a time, and it returns when
    nothing is pending: waking a waiting coroutine would take more time than sending an event. `_is_busy` is
    true while `_work` runs or is about to. `run` makes the first call, and later ones begin in two ways:

    - `_wake` starts `_work` unless the stream is busy. Its callers first record what is to be done, in
      `_changed`, `_is_beat_due` or `_is_ending`, so a `_work` that is already running finds it in its loop.
    - A feed calls `_notice` when it may have new events. If the stream is idle, `_notice` sets `_is_busy` and
      requests the read itself. `_work` starts with the finished read, so it usually ends without waiting. If
      the stream is busy, or the topic has no feed yet, `_notice` adds it to `_changed` and calls `_wake`.

    `_work` clears `_is_busy` right after finding nothing to do, with no `await` in between, so no signal is
    lost. When the stream ends, loses its last topic or fails, `_work` leaves `_is_busy` set, so that it never
    starts again, and fires `_ended`, for which `run` waits.
    """

    log = Logger()

    def __init__(
        self,
        request: WebRequest,
        *,
        session: Session,
        topics: Mapping[str, tuple[Topic, str]],
        cursors: Mapping[str, str],
        environment: Environment,
        sessions: Sessions,
        feeds: Feeds,
    ) -> None:
        self.session = session
        self.login = WatchedLogin(session.name, self._check_login, self._log_out)
        self._request = request
        self._listeners = {
            name: _Listener(topic, parameter, cursors.get(name, ""), partial(self._notice, name))
            for name, (topic, parameter) in topics.items()
        }
        self._reactor = environment.reactor
        self._now = environment.now
        self._give_way = environment.give_way
        self._access_ends = math.inf  # Unix seconds
        self._sessions = sessions
        self._feeds = feeds
        # The topics that may have new events, in the order of their changes.
        self._changed = dict.fromkeys(topics)
        # The parts of the next event's id, by topic.
        self._id = {name: f"{name}={each.cursor}" for name, each in self._listeners.items()}
        self._context = copy_context()
        self._is_busy = True  # `_work` runs, or is about to
        self._is_beat_due = False
        self._is_ending = False
        self._is_logged_out = False
        self._beat_timer: Any = None
        self._pulse_timer: Any = None
        self._confirmed_s = self._reactor.seconds()
        self._ended: Deferred[None] = Deferred()

    async def run(self) -> None:
        """Send events until the client disconnects, the session ends or `end` is called."""
        set_stream_headers(self._request)
        self._request.notifyFinish().addErrback(lambda _: self.end())
        self._plan_beat()
        try:
            # Time in milliseconds before the browser reconnects.
            await self._request.send(b"retry: 1000\n\n")
            if self._request.query.text("pulse", ""):
                self._pulse()
            await self._work()
            await self._ended
            if self._is_logged_out:
                await self._send("logout")
        except ClientGone:
            return
        finally:
            for timer in (self._beat_timer, self._pulse_timer):
                if timer is not None and timer.active():
                    timer.cancel()
            for listener in self._listeners.values():
                self._set_feed(listener, None)
        if not self._request.is_gone:
            self._request.finish()

    def end(self) -> None:
        self._is_ending = True
        self._wake()

    async def _check_login(self) -> bool:
        if (ends := await self._sessions.access_ends(self.session)) is None:
            return False
        self._access_ends = ends
        self._beat_when_access_ends()
        return True

    def _log_out(self) -> None:
        self._is_logged_out = True
        self.end()

    def _notice(self, name: str) -> None:
        """Handle a signal that the subscription `name` may have new events: read them now or queue it."""
        listener = self._listeners.get(name)
        if listener is None:
            return
        if self._is_busy or listener.watched is None:
            self._changed[name] = None
            self._wake()
        else:
            self._is_busy = True
            listener.watched.read(listener.cursor).when_done(partial(self._begin_work, name))

    def _wake(self) -> None:
        if not self._is_busy:
            self._is_busy = True
            self._begin_work()

    def _begin_work(self, name: str = "", read: SharedRead | None = None) -> None:
        self._context.copy().run(begin, self._work(name, read))

    async def _work(self, name: str = "", read: SharedRead | None = None) -> None:
        """Send whatever is pending, until the stream is idle or ends: events and any due heartbeat.

        The events of `read`, a finished read of the topic `name`, come first.
        """
        try:
            if read is not None:
                await self._send_events(name, read)
            while self._listeners and not self._is_ending:
                if self._is_beat_due:
                    await self._beat()
                elif self._changed:
                    name = next(iter(self._changed))
                    del self._changed[name]
                    await self._send_events(name)
                else:
                    self._is_busy = False
                    return
        except Exception:  # noqa: BLE001 - `run` raises it
            self._ended.errback()
        else:
            self._ended.callback(None)

    async def _send_events(self, name: str, read: SharedRead | None = None) -> None:
        listener = self._listeners[name]
        try:
            if listener.watched is None:
                await self._check_access(name)
                return
            batch = await (read or listener.watched.read(listener.cursor)).batch()
            if batch.stamp.affects(self.session.name, listener.stamp):
                if (
                    listener.stamp is not NO_STAMP
                    and len(listener.watched.listeners) > _FEW_LISTENERS
                ):
                    await self._give_way()  # The change may affect all of them.
                if not await self._check_access(name):
                    return
        except Unavailable as error:
            self.log.warn("cannot read events of {name}: {error}", name=name, error=str(error))
            self._reactor.callLater(_RETRY_S, self._notice, name)
            return
        listener.stamp = batch.stamp
        if batch.more:
            self._changed[name] = None
        for event in batch.events:
            if not await self.login.is_valid():
                return
            listener.cursor, self._id[name] = event.cursor, f"{name}={event.cursor}"
            await self._send(name, event.json)

    async def _check_access(self, name: str) -> bool:
        """Recheck the user's access to a subscription, and end it or switch its event source if needed.

        Return whether the feed is unchanged.
        """
        listener = self._listeners[name]
        feed = await listener.topic.feed(self.session, listener.parameter)
        if listener.watched is not None and feed == listener.watched.feed:
            return True
        self._set_feed(listener, feed)
        if feed is None:
            del self._listeners[name], self._id[name]
            self._changed.pop(name, None)
            await self._send("denied", msgspec.json.encode({"topic": name}))
        return False

    def _set_feed(self, listener: _Listener, feed: Feed | None) -> None:
        if listener.watched is not None:
            self._feeds.leave(listener.watched.feed, listener.changed)
        listener.watched, listener.stamp = None, NO_STAMP
        if feed is not None:
            listener.watched = self._feeds.listen(feed, listener.changed)

    def _pulse(self) -> None:
        now_s = self._reactor.seconds()
        self._pulse_timer = self._reactor.callLater(PULSE_S - now_s % _BEAT_STEP_S, self._pulse)
        # A heartbeat stays due while the client does not read, so few pulses are buffered.
        if now_s - self._confirmed_s >= HEARTBEAT_S and not self._is_beat_due:
            begin(self._check_store())
        if now_s - self._confirmed_s < _PULSES_END_S and not self._request.is_gone:
            self._request.write(b"event: pulse\ndata: {}\n\n")

    async def _check_store(self) -> None:
        with suppress(PennCloudError):
            await self._sessions.exists(self.session)
            self._confirmed_s = self._reactor.seconds()

    def _plan_beat(self) -> None:
        self._is_beat_due = False
        wait_s = HEARTBEAT_S - self._reactor.seconds() % _BEAT_STEP_S
        self._beat_timer = self._reactor.callLater(wait_s, self._request_beat)
        self._beat_when_access_ends()

    def _beat_when_access_ends(self) -> None:
        """Bring the next heartbeat forward to the time at which the user's access expires.

        No row changes at that time, such as after a guest's last day, so no watch reports it.
        """
        timer, left_s = self._beat_timer, self._access_ends - self._now()
        if timer and timer.active() and 0 < left_s < timer.getTime() - self._reactor.seconds():
            timer.reset(left_s)

    def _request_beat(self) -> None:
        self._is_beat_due = True
        self._wake()

    async def _beat(self) -> None:
        """Send a heartbeat, or end the stream if the session has ended. Busy streams need this check, too."""
        self._plan_beat()
        try:
            alive = await self._sessions.find(self.session.cookie)
        except Unavailable:
            alive = self.session if self._now() < self._access_ends else None
        if alive is None:
            self._log_out()
        elif not self._is_ending:
            # Not a comment, because scripts cannot see comments.
            await self._send("beat")
            # A notification can be late, as when the store does not accept a watch.
            with suppress(Unavailable):
                for name, each in list(self._listeners.items()):
                    if not (each.watched and isinstance(each.watched.feed, FullyStampedFeed)):
                        await self._check_access(name)

    def _send(self, name: str, json: bytes = b"{}") -> Awaitable[None]:
        head = f"id: {','.join(self._id.values())}\nevent: {name}\ndata: "
        return self._request.send(b"%b%b\n\n" % (head.encode(), json))
