"""Base class of the tests of renaming."""

from __future__ import annotations

from twisted.internet.defer import Deferred

from penncloud.platform.i18n import current_username
from penncloud.services.formats.addresses import parse_address
from tests.harness.clouds import cloud_on
from tests.services.identity.owners_case import OwnersCase


class RenamingCase(OwnersCase):
    def rename(self, old, new):
        return self.run_now(self.cloud.renaming.rename("ann", old, new))

    def refused(self, error, coroutine):
        self.failureResultOf(Deferred.fromCoroutine(coroutine), error)

    def show_usernames(self):
        """Let messages have the current usernames, as in a request."""
        self.addCleanup(current_username.reset, current_username.set(self.cloud.renamed.username))

    def address(self, local):
        return f"{local}@{self.cloud.cluster.domain}"

    def owners_of(self, local):
        """Resolve an address on a server that has never read the settings."""
        addresses = cloud_on(self.table, self.world.environment).mail.addresses
        return list(self.run_now(addresses.resolve(parse_address(self.address(local)))).owners)
