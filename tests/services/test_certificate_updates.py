from __future__ import annotations

from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.config import Cluster, Lb
from penncloud.services.certificates import CertificateUpdates, create_server_certificate
from penncloud.store.table import Unavailable
from tests.web.frontend import environment_for


class CertificateUpdatesTests(SynchronousTestCase):
    def test_first_attempts_are_frequent(self) -> None:
        """A server that starts just before the store does not keep its self-signed certificate for long."""
        clock = Clock()
        environment = environment_for(clock)
        attempts: list[float] = []

        async def fetch() -> None:
            attempts.append(clock.seconds())
            raise Unavailable("starting")

        cluster = Cluster(acme_names=["cloud.example"])
        certificate = create_server_certificate(environment, cluster, Lb(), "[lb]")
        updates = CertificateUpdates(environment, certificate, fetch)
        updates.start()
        self.addCleanup(updates.stop)
        clock.pump([0.125] * 480)
        self.assertLess(attempts[3], 1)
        self.assertEqual(attempts[-1] - attempts[-2], 5)
