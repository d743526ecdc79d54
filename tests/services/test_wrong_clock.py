"""Each trash keeps its items for 30 days, also if the clock is set by a year meanwhile."""

import json
from functools import cache

from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.backups.plan.agent_calls import BackupFailed
from penncloud.services.mail.mailbox.cells import MESSAGES
from penncloud.services.mail.mailbox.folders import TRASH
from tests.rights.rows.calendars import event
from tests.rights.servers import Servers
from tests.rights.table import ADMIN, OWNER
from tests.rights.world import World

DAY_S = 86_400
YEAR_S = 365 * DAY_S
ALL = ["channel", "contact", "event", "file", "form", "mail"]


@cache
def _world():
    return World((), is_settled=True)


class TrashTests(SynchronousTestCase):
    def setUp(self):
        self.servers = Servers(_world().present)

    def send(self, request):
        return _world().send(OWNER, request, servers=self.servers)

    def create(self, path, **fields):
        return self.send(f"POST /api/v1{path} {json.dumps(fields)}").json

    def fill_trash(self):
        self.send("PUT /dav/a.txt text")
        self.send("DELETE /dav/a.txt")
        self.send("IMAP APPEND Trash {15+}\r\nSubject: a\r\n\r\nx")
        self.send(f"PUT /calendars/$me/default/a.ics {event('a')}")
        self.send("DELETE /calendars/$me/default/a.ics")
        contacts = "/contacts/books/default/contacts"
        self.send(f"DELETE /api/v1{contacts}/{self.create(contacts, full_name='Kim')['name']}")
        design = {"title": "a", "questions": [{"id": "a", "kind": "text", "title": "a"}]}
        self.send(f"DELETE /api/v1{self.create('/forms', design=design)['path']}")
        channel = self.create("/chat/channels", name="plans")
        self.servers.wait(self.servers.cloud.chat.trash().add(channel["id"]))

    def wait(self, seconds):
        self.servers.clock.advance(seconds)
        while True:
            try:
                return self.servers.run_jobs()
            except BackupFailed:  # There is no agent.
                continue

    def kinds_in_trash(self):
        cloud, do = self.servers.cloud, self.servers.wait
        bins = filter(None, (each.trash() for each in cloud.features))
        users = OWNER, ADMIN  # Only administrators see deleted channels.
        kinds = [
            item.kind for each in bins for user in users for item in do(each.items(user, 10, None))
        ]
        kinds += ["file" for _ in do(cloud.files.home(OWNER).trash.entries()).entries]
        kinds += ["mail" for _ in do(cloud.mail.mailbox(OWNER).row.keys(MESSAGES.under(TRASH)))]
        return sorted(kinds)

    def check_period(self, error_before_s, error_after_s):
        self.servers.clock_error_s = error_before_s
        self.fill_trash()
        self.wait(600)
        self.servers.clock_error_s = error_after_s
        for seconds in (600, 29 * DAY_S):
            self.wait(seconds)
            self.assertEqual(self.kinds_in_trash(), ALL)
        self.wait(3 * DAY_S)
        self.assertEqual(self.kinds_in_trash(), [])

    def test_a_clock_that_was_behind_is_corrected(self):
        self.check_period(-YEAR_S, 0)

    def test_a_clock_jumps_ahead(self):
        self.check_period(0, YEAR_S)
