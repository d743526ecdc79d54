"""The window of a call at `/call/ROOM`, and the requests that static/js/calls/server.js sends."""

from __future__ import annotations

from functools import partial
from typing import Annotated, Any, Final

import msgspec

from penncloud.platform.i18n import Listed, tr, translate
from penncloud.services.base.rights import NotAllowed
from penncloud.services.calls.feature import CallsFeature
from penncloud.services.calls.rooms import NoSuchRoom, Room
from penncloud.services.calls.roster import (
    MAX_PEERS,
    MAX_WITH_VIDEO,
    CallIsFull,
    Media,
    NotInCall,
)
from penncloud.services.calls.signaling import MAX_SIGNAL_CHARS, View
from penncloud.services.identity.profiles import BadProfile, check_full_name
from penncloud.web.core.application import Application, json_response
from penncloud.web.core.context import Pages, WebContext
from penncloud.web.core.errors import WebError
from penncloud.web.core.request import WebRequest

_URL: Final = "/call/<name>"
_ERRORS: Final = {
    NoSuchRoom: 404,
    NotInCall: 410,
    CallIsFull: 409,
    NotAllowed: 403,
    BadProfile: 422,
}
_PERMISSIONS: Final = "camera=(self), geolocation=(), microphone=(self)"
_Id = Annotated[str, msgspec.Meta(pattern=r"^[0-9a-f]{16}\Z")]


class _FromPeer(msgspec.Struct):
    secret: Annotated[str, msgspec.Meta(min_length=16, max_length=64)]


class _Sync(_FromPeer):
    media: Media = Media()
    name: str = ""  # of a visitor
    cursor: str = ""
    known: dict[str, str] = {}


class _Signal(_FromPeer):
    to: _Id
    text: Annotated[str, msgspec.Meta(max_length=MAX_SIGNAL_CHARS)]


class _Decision(_FromPeer):
    peer: _Id
    admits: bool


class CallRoutes(Pages):
    def __init__(self, context: WebContext) -> None:
        super().__init__(context)
        self._feature = context.cloud.feature(CallsFeature)
        self._calls = self._feature.calls

    def mount(self, app: Application) -> None:
        route = partial(app.route, access="public", guests=True, errors=_ERRORS)
        post = partial(route, methods=["POST"])
        app.route("/call/rooms", methods=["POST"])(self.create_room)
        route(_URL)(self.page)
        post(f"{_URL}/sync")(self.sync)
        post(f"{_URL}/signal", max_body_bytes=2 * MAX_SIGNAL_CHARS)(self.signal)
        post(f"{_URL}/relays")(self.relays)
        post(f"{_URL}/decide")(self.decide)
        post(f"{_URL}/leave")(self.leave)

    async def create_room(self, request: WebRequest) -> bytes:
        room = await self._feature.rooms.create(request.login.name)
        return json_response(request, {"url": self._context.config.lb_url.rstrip("/") + room.url})

    async def page(self, request: WebRequest, name: str) -> bytes:
        room = await self._open(request, name)
        request.setHeader("permissions-policy", _PERMISSIONS)
        return self._context.page(
            request,
            "calls/call.html",
            room=room,
            title=await self._title(room),
            max_with_video=MAX_WITH_VIDEO,
            max_peers=MAX_PEERS,
            has_meetings=bool(room.user) and await self._cloud.meetings.is_offered(),
        )

    async def sync(self, request: WebRequest, name: str) -> bytes:
        """Join the call or stay in it, wait for a change, and return what the peer sees."""
        sent = request.json(_Sync)
        room = await self._open_as_peer(request, name, sent.secret)
        typed_name = check_full_name(sent.name)
        if not (room.user or typed_name):
            raise WebError(422, tr("Enter your name."))
        await self._calls.renew(room, sent.secret, sent.media, typed_name)
        view = await self._calls.sync(room, sent.secret, sent.cursor, sent.known)
        await self._open_as_peer(request, name, sent.secret)
        return json_response(request, await self._describe(request, room, view))

    async def signal(self, request: WebRequest, name: str) -> bytes:
        sent = request.json(_Signal)
        await self._calls.signal(await self._open(request, name), sent.secret, sent.to, sent.text)
        return json_response(request, {})

    async def relays(self, request: WebRequest, name: str) -> bytes:
        """Return the relays for "Test my connection", with credentials that reach no call."""
        user = (await self._open(request, name)).user
        if not user:
            return json_response(request, {"relays": None})
        host = request.getHeader("host") or ""
        relays = await self._feature.relays.for_peer(Room(f"test-{user}", user), "", host)
        return json_response(request, {"relays": relays})

    async def decide(self, request: WebRequest, name: str) -> bytes:
        sent, room = request.json(_Decision), await self._open(request, name)
        await self._calls.decide(room, sent.secret, sent.peer, admits=sent.admits)
        return json_response(request, {})

    async def leave(self, request: WebRequest, name: str) -> bytes:
        await self._calls.leave(name, request.json(_FromPeer).secret)
        return json_response(request, {})

    async def _open(self, request: WebRequest, name: str) -> Room:
        session = request.session
        # A public route does not notice by itself that a session ends while it waits.
        user = session.name if session and await self._cloud.sessions.exists(session) else ""
        return await self._feature.rooms.open(user, name)

    async def _open_as_peer(self, request: WebRequest, name: str, secret: str) -> Room:
        """Open a room. If the access has ended, the others disconnect the peer at once."""
        try:
            return await self._open(request, name)
        except NoSuchRoom:
            await self._calls.leave(name, secret)
            raise

    async def _title(self, room: Room) -> str:
        if room.channel is None:
            return tr("Video call")
        if room.channel.name:
            return f"#{room.channel.name}"
        others = [each for each in room.channel.people if each != room.user] or [room.user]
        people = await self._cloud.people.get_many(others)
        return translate(Listed.of([people[each].label for each in others], ", "))

    async def _describe(self, request: WebRequest, room: Room, view: View) -> dict[str, Any]:
        peers = (*view.others, *view.waiting)
        people = await self._cloud.people.get_many(each.user for each in peers if each.user)
        described = [
            {
                "id": each.id,
                "label": people[each.user].label if each.user else each.name,
                "is_visitor": not each.user,
                "is_waiting": each.standing == "waiting",
                "media": each.media,
            }
            for each in peers
        ]
        is_waiting = view.me.standing == "waiting"
        host = request.getHeader("host") or ""
        relays = [] if is_waiting else await self._feature.relays.for_peer(room, view.me.id, host)
        return {
            "id": view.me.id,
            "is_waiting": is_waiting,
            "cursor": view.cursor,
            "peers": described,
            "signals": {sender: each._asdict() for sender, each in view.signals.items()},
            "relays": relays,
        }
