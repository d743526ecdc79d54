"""The console, the API and the command end a lockout, and change nothing else."""

from __future__ import annotations

import contextlib

from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.base.throttle import TooManyAttempts
from penncloud.services.identity.accounts import NoSuchAccount, revocation_id
from penncloud.services.identity.administration import OwnAccount
from tests.harness.memory_connector import MemoryConnector
from tests.rights.servers import Servers
from tests.rights.table import ADMIN
from tests.rights.world import World


class UnlockingTests(SynchronousTestCase):
    def setUp(self):
        self.world = World((), is_settled=True)
        self.servers = Servers(self.world.present)
        self.cloud, self.wait = self.servers.cloud, self.servers.wait

    def unlock(self, way):
        if way.startswith("POST"):
            self.world.send(ADMIN, way, servers=self.servers)
        else:
            connector = MemoryConnector(self.cloud, finish=self.wait)
            self.assertEqual(connector.call(*way.split(), "--coordinators=127.0.0.1:1"), 0)

    def allowed(self, attempt):
        """Return how many wrong attempts are checked until the lockout."""
        count = 0
        with contextlib.suppress(TooManyAttempts):
            while count < 50:
                self.wait(attempt("owner", "000000", "192.0.2.1"))
                count += 1
        return count

    def test_each_way_allows_the_usual_attempts_again(self):
        attempts = self.cloud.authenticator.log_in, self.cloud.authenticator.verify_code
        revoked = self.wait(revocation_id(self.cloud.table, "owner"))
        account = self.wait(self.cloud.accounts.get("owner"))
        self.assertEqual(list(map(self.allowed, attempts)), [10, 20])
        for way in (
            "POST /admin/users/owner/unlock",
            "POST /api/v1/users/owner/unlock",
            "user unlock owner",
        ):
            self.unlock(way)
            self.assertEqual(list(map(self.allowed, attempts)), [10, 20], way)
        self.assertEqual(self.wait(revocation_id(self.cloud.table, "owner")), revoked)
        self.assertEqual(self.wait(self.cloud.accounts.get("owner")), account)

    def test_own_and_unknown_accounts_are_refused(self):
        unlock = self.cloud.user_admin.end_lockout
        self.assertRaises(OwnAccount, self.wait, unlock("owner", "owner"))
        self.assertRaises(NoSuchAccount, self.wait, unlock("owner", "nobody"))
