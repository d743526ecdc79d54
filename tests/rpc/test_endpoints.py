from __future__ import annotations

from twisted.internet.defer import CancelledError
from twisted.internet.protocol import Protocol
from twisted.trial.unittest import SynchronousTestCase

from penncloud.rpc.endpoints import client_endpoint, connect
from tests.harness.environment import ReactorWithLookups


class ConnectTests(SynchronousTestCase):
    def test_cancel(self) -> None:
        """A cancelled attempt does not look like a failure of the server or of its name."""
        for host in ("10.0.0.1", "storage-1.example.org"):
            connecting = connect(client_endpoint(ReactorWithLookups(), host, 8700, 3), Protocol)
            connecting.cancel()
            self.failureResultOf(connecting, CancelledError)
