"""Clients of WebSockets, for servers without sockets."""

from wsproto import ConnectionType, WSConnection
from wsproto.events import CloseConnection, Ping, Request, TextMessage

from tests.rights.servers import Connection


class SocketClient(Connection):
    def __init__(self, servers, target, headers=(), site=None):
        super().__init__(servers, site or servers.web)
        self._websocket, self._texts = WSConnection(ConnectionType.CLIENT), []
        self.has_close_frame = False
        self.send(Request("localhost", target, extra_headers=list(headers)))

    @property
    def is_closed(self):
        return self._transport.disconnecting

    def send(self, *events):
        data = b"".join(map(self._websocket.send, events))
        if received := self.exchange(data, lambda _: True):
            self._websocket.receive_data(received)
        for event in list(self._websocket.events()):
            if isinstance(event, TextMessage):
                self._texts.append(event.data)
            elif isinstance(event, CloseConnection):
                self.has_close_frame = True
            elif isinstance(event, Ping) and not self.is_closed:
                self.send(event.response())

    def texts(self, seconds=2, step_s=0.25):
        """Let time pass and answer pings. Return the messages since the last call."""
        for _ in range(round(seconds / step_s)):
            self._servers.clock.advance(step_s)
            self.send()
        texts, self._texts = self._texts, []
        return texts


class PushClient(SocketClient):
    def __init__(self, servers, *credentials):
        super().__init__(servers, "/push/ws")
        self.send(*map(TextMessage, credentials))
