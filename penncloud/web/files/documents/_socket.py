"""The WebSocket of the collaborative editor. Its messages are in `services.files.documents.messages`."""

from __future__ import annotations

import hashlib
from functools import partial
from typing import Final

import msgspec
from msgspec.structs import replace
from wsproto.frame_protocol import CloseReason

from penncloud.platform.connections.timeouts import Timeout
from penncloud.platform.environment import Environment
from penncloud.platform.i18n import message_of, reader_locale, speaking, tr, translate
from penncloud.platform.monitoring.saturation import report_connections
from penncloud.services.base.rights import Read
from penncloud.services.files.documents import messages
from penncloud.services.files.documents.access import Document, Guest
from penncloud.services.files.documents.messages import encode
from penncloud.services.files.documents.participants import Participant
from penncloud.services.files.documents.room import BaseRoom, Room
from penncloud.services.files.documents.rooms import RoomKind, TooManyEditors
from penncloud.services.files.feature import FilesFeature
from penncloud.services.files.tree.entries import FilesError
from penncloud.services.identity.logins.login_watches import WatchedLogin
from penncloud.services.identity.logins.sessions import Session
from penncloud.web.core.application import Application
from penncloud.web.core.context import WebContext
from penncloud.web.core.errors import WebError
from penncloud.web.core.events import PULSE_S
from penncloud.web.core.rendering import tone
from penncloud.web.core.request import WebRequest
from penncloud.web.core.websocket import TextSocket
from penncloud.web.files.documents._page import DOCUMENT_URL, open_document

MAX_SOCKETS: Final = 2000
HELLO_S: Final = 15.0
_PULSE: Final = encode(messages.Pulse())
_REQUESTS: Final = msgspec.json.Decoder(messages.Request)


class DocumentSockets:
    """Accepts the editors' WebSockets, and holds the state that they share in this process."""

    def __init__(self, context: WebContext) -> None:
        self.cloud = context.cloud
        self.rooms = context.cloud.feature(FilesFeature).rooms
        self._sheet_room = context.cloud.feature(FilesFeature).sheet_room
        self.free = limit = min(MAX_SOCKETS, context.environment.max_clients // 2)
        report_connections(context.registry, "editors", lambda: (limit - self.free, limit))

    def mount(self, app: Application) -> None:
        app.route(f"{DOCUMENT_URL}/socket", access="public", guests=True)(self.connect)

    async def connect(self, request: WebRequest, document_id: str) -> None:
        socket: TextSocket
        kind: RoomKind = self._sheet_room if request.query.text("as", "") == "sheet" else Room
        try:
            document = await open_document(self.cloud, request, document_id)
            socket = _EditorSocket(self, document, request.session, kind)
        except (FilesError, WebError) as error:
            socket = _Refusal(self.cloud.environment, translate(error))
        if not request.is_gone:
            socket.accept(request)


class _Refusal(TextSocket):
    """A socket that sends the reason for a refusal, and closes.

    Browsers don't tell scripts why a handshake failed.
    """

    def __init__(self, environment: Environment, reason: str) -> None:
        super().__init__(environment)
        self._reason = reason

    def opened(self) -> None:
        self.send(encode(messages.Ended(self._reason)))
        self.close(CloseReason.POLICY_VIOLATION)


class _EditorSocket(TextSocket):
    max_message_bytes = 2 * 1024 * 1024
    max_received_bytes = 8 * 1024 * 1024

    def __init__(
        self,
        server: DocumentSockets,
        document: Document[Read],
        session: Session | None,
        kind: RoomKind,
    ) -> None:
        super().__init__(server.cloud.environment)
        self._server = server
        self._kind = kind
        self._locale = reader_locale.get()
        self._document = document
        self._session = None if isinstance(document.visitor, Guest) else session
        self._logins = server.cloud.authenticator.login_watches
        self._participant: Participant | None = None
        self._room: BaseRoom | None = None
        self._timer = Timeout(self._environment.reactor, self._pulse)

    def opened(self) -> None:
        self._timer.start(HELLO_S)
        self._server.free -= 1
        if self._server.free < 0:
            self.end(tr("too many documents are open on this server"))

    def received(self, text: str) -> None:
        if self._end_if_switched_off():
            return
        try:
            message = _REQUESTS.decode(text)
        except msgspec.DecodeError, RecursionError:
            message = None
        me, room = self._participant, self._room
        match message:
            case messages.Hello() if me is None:
                self._join(message)
            case messages.Update() if me and me.update is None:
                me.update = message
            case messages.Cursor() if me:
                me.person = replace(me.person, cursor=message.cursor)
            case messages.Differs() if me and isinstance(room, Room):
                if me.document.can_edit:
                    room.request_renewal()
            case _:
                self.end(tr("the server does not understand this editor; reload the page"))
        if room and isinstance(message, messages.Update):
            room.wake()
        elif room:
            room.wake_later()

    def overflowed(self) -> None:
        self.end(tr("this editor has sent too much at once"))

    def translated(self, message: str) -> str:
        with speaking(self._locale):
            return translate(message)

    def end(self, reason: str = "") -> None:
        if reason:
            self.send(encode(messages.Ended(self.translated(reason))))
        self.close(CloseReason.POLICY_VIOLATION if reason else CloseReason.TRY_AGAIN_LATER)

    def closed(self) -> None:
        self._timer.close()
        self._server.free += 1
        if self._participant is not None:
            if self._participant.login is not None:
                self._logins.remove(self._participant.login)
            self._server.rooms.leave(self._participant)

    def _join(self, hello: messages.Hello) -> None:
        document, session = self._document, self._session
        # Nobody else knows the tab, so nobody can take this key.
        key = hashlib.sha256(hello.tab.encode()).hexdigest()[:12]
        name = session.person.label if session else document.visitor.name
        login = (
            WatchedLogin(session.name, partial(self._is_valid, session), self.end)
            if session
            else None
        )
        person = messages.Person(name, session is None, tone(document.visitor.name or key))
        self._participant = Participant(
            key=key, connection=self, document=document, login=login, person=person, hello=hello
        )
        self._timer.start(PULSE_S)
        try:
            self._room = self._server.rooms.join(self._participant, self._kind)
        except TooManyEditors as error:
            self.end(message_of(error))
        if login and self.is_open:
            self._logins.add(login)

    async def _is_valid(self, session: Session) -> bool:
        sessions = self._server.cloud.sessions
        return await sessions.exists(session) and await sessions.find(session.cookie) is not None

    def _end_if_switched_off(self) -> bool:
        is_off = self._kind is not Room and not self._server.cloud.parts.is_on("spreadsheets")
        if is_off:
            self.end(tr("spreadsheets are turned off"))
        return is_off

    def _pulse(self) -> None:
        if self._end_if_switched_off():
            return
        if self._participant is None:
            self.end()
        self.send(_PULSE)
        self._timer.start(PULSE_S)
