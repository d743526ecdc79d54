"""A WebSocket between a client and a frontend in another process. The balancer does not read its frames."""

from __future__ import annotations

from typing import Any, Final

from twisted.internet.protocol import Protocol, connectionDone
from twisted.python.failure import Failure

from penncloud.platform.timeouts import Timeout

# Frontends send pings. If none passes for so long, the frontend's machine has failed or the client does not
# read.
SILENCE_S: Final = 300.0


class WebSocketRelay(Protocol):
    """The client's connection after status 101. Each side is read only as fast as the other accepts data."""

    transport: Any

    def __init__(self, clock: Any, frontend_transport: Any) -> None:
        self._frontend = frontend_transport
        self._clock = clock

    def connectionMade(self) -> None:
        self.transport.registerProducer(self._frontend, True)
        self._frontend.registerProducer(self.transport, True)
        self._timeout = Timeout(self._clock, self.transport.abortConnection)
        self._timeout.start(SILENCE_S)

    def dataReceived(self, data: bytes) -> None:
        self._frontend.write(data)

    def send_to_client(self, data: bytes) -> None:
        self._timeout.start(SILENCE_S)
        self.transport.write(data)

    def close(self) -> None:
        """Send what the frontend has written, and close the connection."""
        self.transport.unregisterProducer()
        self.transport.loseConnection()

    def connectionLost(self, reason: Failure = connectionDone) -> None:
        self._timeout.close()
