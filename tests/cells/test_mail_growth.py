"""Mail, chat and notifications read no more cells with more groups or more messages."""

import json
from functools import partial

from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.base.notifications import Notification
from penncloud.services.chat.model import GENERAL_ID
from penncloud.services.chat.posting.expiry import expire
from penncloud.services.notifications.announcer import MISSED_AFTER_S
from penncloud.services.notifications.feature import NotificationsFeature
from penncloud.store.table import PAGE_CELLS
from tests.cells.scenario import world
from tests.harness.costs import count_reads
from tests.rights.servers import Servers
from tests.rights.table import ADMIN, OWNER
from tests.rights.world import COLLEAGUE
from tests.tiers import second_tier

_POST = 'POST /chat/c/general/messages {"id": "0a000000-0000-4000-8000-%012d", "text": "Hello"}'


@second_tier
class MailGrowthTests(SynchronousTestCase):
    def setUp(self):
        self.servers = Servers(world().present)
        self.cloud, self.wait = self.servers.cloud, self.servers.wait
        self.send = partial(world().send, servers=self.servers)
        self.reads = count_reads(self.servers.table, b"")

    def add_group(self, number):
        group = {"name": f"team{number}", "members": [OWNER, COLLEAGUE]}
        self.send(ADMIN, f"POST /api/v1/groups {json.dumps(group)}")
        self.send(ADMIN, f'PATCH /api/v1/groups/team{number} {{"mailbox": true}}')

    def add_post(self, number):
        self.servers.clock.advance(5)
        self.send(OWNER, _POST % number)

    def check(self, add, work, counted="cells"):
        counts = []
        for numbers in range(10), range(10, 30):
            for number in numbers:
                add(number)
            for _ in range(4):
                self.reads.clear()
                work()
            counts.append(self.reads[counted])
        self.assertEqual(counts[1], counts[0])

    def check_request(self, request, counted="cells"):
        self.check(self.add_group, partial(self.send, OWNER, request), counted)

    def follow_up(self):
        return self.wait(self.cloud.feature(NotificationsFeature).announcer.follow_up(OWNER))

    def test_folders_of_the_own_mailbox(self):
        self.check(self.add_group, lambda: self.wait(self.cloud.mail.mailbox(OWNER).folders()))

    def test_folders_that_take_several_pages(self):
        mailbox = self.cloud.mail.mailbox(OWNER)
        for number in range(PAGE_CELLS):
            folder = self.wait(mailbox.folder_list.create(f"Folder {number}"))
            self.wait(mailbox.folder_list.set_listed(folder.id, 1))
        complete = self.wait(mailbox.overview(with_groups=True))
        self.assertEqual(self.wait(mailbox.folders()), complete.folders)

    def test_imap_in_the_own_mailbox(self):
        self.check_request("IMAP STATUS INBOX (MESSAGES)")

    def test_imap_in_one_shared_mailbox(self):
        self.check_request("IMAP STATUS Shared/team0/INBOX (MESSAGES)")

    def test_start_of_a_mail_merge(self):
        self.reads = count_reads(self.servers.table, b"mail/", b"other-accounts/")
        self.check_request("GET /mail/merges", "requests")

    def test_push_for_shared_mailboxes(self):
        follow = partial(self.cloud.mail.shared.follow_push, OWNER, has_push=True)
        self.check(self.add_group, lambda: self.wait(follow()), "requests")

    def test_sources_are_asked_only_after_notifications_have_paused(self):
        notifications = self.cloud.notifications
        self.wait(notifications.set_has_push(OWNER, False))
        self.wait(notifications.clear(OWNER, ""))
        self.wait(notifications.add(OWNER, Notification("chat/gone/1", "channel", "A", "", "/")))
        mail_reads = count_reads(self.servers.table, b"mail/")
        self.assertEqual(self.follow_up(), self.cloud.environment.now() + MISSED_AFTER_S)
        self.assertEqual(mail_reads["requests"], 0)
        self.servers.clock.advance(MISSED_AFTER_S)
        self.assertIsNone(self.follow_up())
        self.assertEqual(self.wait(notifications.stored(OWNER)).notifications, [])

    def test_purge_asks_only_the_sources_of_stored_notifications(self):
        notifications = self.cloud.notifications
        self.wait(notifications.clear(OWNER, ""))
        self.wait(notifications.add(OWNER, Notification("chat/gone/1", "channel", "A", "", "/")))
        mail_reads = count_reads(self.servers.table, b"mail/")
        self.wait(notifications.purge(OWNER))
        self.assertEqual(mail_reads["requests"], 0)
        self.assertEqual(self.wait(notifications.stored(OWNER)).notifications, [])

    def test_search_for_a_channel(self):
        def add_channel(number):
            self.send(COLLEAGUE, f'POST /api/v1/chat/channels {{"name": "other{number}"}}')

        self.check(
            add_channel, partial(self.send, OWNER, "GET /api/v1/search?q=zebra&kind=channel")
        )

    def test_first_expiry_in_a_channel(self):
        counts = []
        for posts in 5, 20:
            self.setUp()
            for number in range(posts):
                self.add_post(number)
            self.reads.clear()
            self.wait(expire(self.cloud.table, self.cloud.environment, GENERAL_ID))
            counts.append(self.reads["cells"])
        self.assertEqual(counts[1], counts[0])
