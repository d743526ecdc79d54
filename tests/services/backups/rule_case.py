"""The base class for tests of what a restore keeps closed."""

from pathlib import Path

from twisted.trial.unittest import SynchronousTestCase

from tests.rights.servers import Servers, Snapshot
from tests.rights.world import PASSWORD
from tests.services.backups.restoring import back_up, restore


class RuleCase(SynchronousTestCase):
    def setUp(self):
        self.servers = Servers(Snapshot({}))
        self.cloud, self.wait = self.servers.cloud, self.servers.wait
        self.table = self.cloud.table
        for name in ("ada", "bob"):
            self.wait(self.cloud.accounts.create(name, PASSWORD))

    def back_up(self, **options):
        self.repository = back_up(self.cloud, self.wait, Path(self.mktemp()), **options)
        self.addCleanup(self.repository.close)
        self.servers.clock.advance(60)

    def restore(self, **choices):
        found = restore(self.cloud, self.wait, self.repository, **choices)
        self.kinds = {each.kind for each in found}
        return found

    def restored(self, row, column, saved, present, **choices):
        """Return a cell after restoring `saved` over `present`. None stands for no cell."""
        self.wait(row.delete(column) if saved is None else row.put(column, saved))
        self.back_up()
        self.wait(row.delete(column) if present is None else row.put(column, present))
        self.restore(**choices)
        return self.wait(row.get(column))
