"""No connection between a client and a server holds data back until earlier data is acknowledged."""

from twisted.internet import reactor
from twisted.internet.defer import Deferred
from twisted.internet.protocol import Factory, Protocol
from twisted.trial.unittest import TestCase

from penncloud.lb.connections import FrontendConnection
from penncloud.platform.connections.listening import listen, port_of
from penncloud.rpc.endpoints import client_endpoint, connect


class NoDelayTests(TestCase):
    async def test_both_ends_of_a_connection_to_a_frontend_send_at_once(self):
        accepted, closed = Deferred(), Deferred()

        class Server(Protocol):
            def connectionMade(self):
                accepted.callback(self.transport.getTcpNoDelay())

            def connectionLost(self, reason):
                closed.callback(None)

        port = await listen(reactor, "127.0.0.1", 0, Factory.forProtocol(Server))
        self.addCleanup(port.stopListening)
        endpoint = client_endpoint(reactor, "127.0.0.1", port_of(port), 60)
        client = await connect(endpoint, lambda: FrontendConnection(reactor, lambda _: None))
        options = await accepted, client.transport.getTcpNoDelay()
        client.transport.loseConnection()
        await closed
        self.assertEqual(options, (True, True))
