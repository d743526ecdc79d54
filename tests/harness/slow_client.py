"""A connection without a socket, whose client reads only when the test says so."""

from twisted.internet.address import IPv4Address
from twisted.internet.protocol import connectionDone
from twisted.internet.testing import StringTransport

_LOOPBACK = IPv4Address("TCP", "127.0.0.1", 8000)


class SlowClient(StringTransport):
    """The server's transport. While `is_slow`, each write fills its buffer."""

    def __init__(self, factory):
        super().__init__(_LOOPBACK, _LOOPBACK, lenient=True)
        self.is_slow = False
        self.server = factory.buildProtocol(_LOOPBACK)
        self.server.makeConnection(self)

    def write(self, data):
        if not self.disconnected:
            super().write(data)
        if self.is_slow and self.producer is not None:
            self.producer.pauseProducing()

    def writeSequence(self, data):
        self.write(b"".join(data))

    def setTcpNoDelay(self, enabled):
        """There is no socket."""

    def send(self, data):
        """Send data, and return what the server has written since the last call."""
        self.server.dataReceived(data)
        return self.take()

    def take(self):
        data = self.value()
        self.clear()
        return data

    def read_rest(self):
        self.is_slow = False
        if self.producer is not None:
            self.producer.resumeProducing()
        return self.take()

    def close(self):
        self.server.connectionLost(connectionDone)
