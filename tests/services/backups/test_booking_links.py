"""A restore keeps the links of booking pages revoked."""

from pathlib import Path

from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.calendars.booking.feature import BookingFeature
from penncloud.services.collections.collections import DEFAULT
from tests.rights.servers import Servers, Snapshot
from tests.rights.world import PASSWORD
from tests.services.backups.restoring import back_up, restore


class BookingLinkTests(SynchronousTestCase):
    def setUp(self):
        servers = Servers(Snapshot({}))
        self.cloud, self.wait = servers.cloud, servers.wait
        self.wait(self.cloud.accounts.create("ada", PASSWORD))
        self.pages = self.cloud.feature(BookingFeature).pages
        self.made = [self.create(each) for each in ("kept", "ended", "replaced", "deleted")]
        self.repository = back_up(self.cloud, self.wait, Path(self.mktemp()))
        self.addCleanup(self.repository.close)
        _, ended, replaced, deleted = self.made
        self.wait(self.pages.end_link("ada", ended.key))
        self.wait(self.pages.end_link("ada", replaced.key))
        self.made.append(self.wait(self.pages.start_link("ada", replaced.key)))
        self.wait(self.pages.delete("ada", deleted.key))

    def create(self, title):
        settings = {"title": title, "time_zone": "UTC", "hours": ("09:00-12:00",) * 7}
        return self.wait(self.pages.create("ada", DEFAULT, settings))

    def working_links(self):
        linked = (x for x in self.made if self.wait(self.pages.find_linked("ada", x.secret)))
        return [each.settings.title for each in linked]

    def test_pages_return_without_their_revoked_links(self):
        found = restore(self.cloud, self.wait, self.repository)
        self.assertEqual(self.working_links(), ["kept"])
        self.assertEqual([each.kind for each in found], ["link"] * 3)
        self.assertEqual(len(self.wait(self.pages.owned_by("ada"))), 4)

    def test_administrator_can_reopen_one_link(self):
        choice = f"link:ada/{self.made[1].id[:8]}"
        restore(self.cloud, self.wait, self.repository, reopened=[choice])
        self.assertEqual(self.working_links(), ["kept", "ended"])
