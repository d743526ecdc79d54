"""Live updates of shared folders and of the chat: who gets them, and what they cost."""

from __future__ import annotations

from collections import Counter
from itertools import product

from twisted.internet.defer import Deferred
from twisted.internet.testing import MemoryReactorClock

from penncloud.services.chat.model import BY_GROUP, DIRECTORY
from penncloud.services.files.tree.entries import ROOT, Item
from penncloud.web.core.events import HEARTBEAT_S
from tests.harness.chat import GENERAL_TOPIC, say
from tests.harness.memory_table import READS, MemoryTable
from tests.services.files.case import FilesCase
from tests.web.core.stream_request import StreamRequest
from tests.web.frontend import start_frontend


class LiveUpdateTests(FilesCase):
    """`ann` shares the folder `data` with the group `lab`, and keeps `private` to herself."""

    def setUp(self):
        self.clock, self.table = MemoryReactorClock(), MemoryTable()
        self.context = start_frontend(self.clock, table=self.table).context
        self.cloud = self.context.cloud
        self.run_now(self.cloud.accounts.create("ann", "a good password"))
        self.run_now(self.cloud.groups.create("lab"))
        self.home, self.shares = self.cloud.files.home("ann"), self.cloud.files.shares("ann")
        self.data = self.run_now(self.home.create_folder(ROOT, "data"))
        self.private = self.run_now(self.home.create_folder(ROOT, "private"))
        self.run_now(self.shares.share(self.data, "lab", can_edit=False, is_group=True))
        self.topic = f"share:{self.data.id}"

    def listen(self, name, topics, is_member=True):
        account = self.run_now(self.cloud.accounts.create(name, "a good password"))
        if is_member:
            self.run_now(self.cloud.groups.add("lab", name))
        request = StreamRequest(self.run_now(self.cloud.sessions.start(account)), topics)
        serving = Deferred.fromCoroutine(self.context.events.serve(request))
        self.addCleanup(self.successResultOf, serving)
        self.addCleanup(self.context.events.end)
        return request

    def add_folder(self, parent, name="new"):
        return self.run_now(self.home.create_folder(parent.id, name))

    def test_changes_in_the_shared_folder_and_no_others(self):
        bob = self.listen("bob", self.topic)
        self.assertEqual(bob.events(), [self.topic])
        below = self.add_folder(self.data)
        self.add_folder(below)
        self.assertEqual(bob.events(), [self.topic] * 2)
        self.add_folder(self.private)
        self.run_now(self.home.rename(Item(ROOT, "private"), "secret"))
        self.run_now(self.shares.share(self.data, "bob", can_edit=False))
        self.assertEqual(bob.sent, [])
        self.run_now(self.home.delete([Item(ROOT, "data")]))
        self.assertEqual(bob.events(), [self.topic])

    def test_what_is_not_shared_looks_like_what_does_not_exist(self):
        cases = [
            (False, self.topic),
            (True, f"share:{self.private.id}"),
            (True, "share:0a"),
            (True, "share"),
        ]
        for number, (is_member, topic) in enumerate(cases):
            request = self.listen(f"user{number}", topic, is_member)
            self.assertEqual((request.events(), request.finished), (["denied"], True))

    def test_revoked_share_stops_its_stream(self):
        bob = self.listen("bob", self.topic)
        bob.events()
        self.run_now(self.shares.unshare(self.data.id, "lab"))
        self.assertEqual((bob.events(), bob.finished), (["denied"], True))
        self.assertEqual(self.table.watched_rows(), [])

    def test_former_member_gets_nothing_more(self):
        bob, carl = (
            self.listen("bob", f"{self.topic},{GENERAL_TOPIC}"),
            self.listen("carl", self.topic),
        )
        bob.events(), carl.events()
        self.run_now(self.cloud.groups.remove("lab", "bob"))
        self.add_folder(self.data)
        self.run_now(say(self.cloud, "ann", "hello", "12345678"))
        self.assertEqual((bob.events(), carl.events()), (["denied", GENERAL_TOPIC], [self.topic]))

    def test_former_member_is_denied_without_another_event(self):
        bob, carl = self.listen("bob", self.topic), self.listen("carl", self.topic)
        self.clock.advance(0)
        bob.events(), carl.events()
        self.run_now(self.cloud.groups.remove("lab", "bob"))
        self.clock.advance(0)
        self.assertEqual((bob.events(), carl.events()), (["denied"], []))

    def test_former_member_gets_no_event_although_the_watch_is_late(self):
        bob = self.listen("bob", self.topic)
        bob.events()
        self.run_now(self.cloud.groups.remove("lab", "bob"))
        self.add_folder(self.data)
        self.assertEqual(bob.events(), ["denied"])

    def test_calendars_of_a_group_come_and_go_with_the_membership(self):
        groups = self.cloud.groups
        self.run_now(groups.update("lab", has_calendar=True))
        bob = self.listen("bob", "calendars", is_member=False)
        self.clock.advance(0)
        bob.events()
        for change in (
            lambda: groups.add("lab", "bob"),
            lambda: groups.update("lab", readers=["bob"]),
            lambda: groups.update("lab", has_calendar=False),
            lambda: groups.update("lab", has_calendar=True),
            lambda: groups.remove("lab", "bob"),
        ):
            self.run_now(change())
            self.clock.advance(0)
            self.assertEqual(bob.events(), ["calendars"])

    def test_disabled_owner_stops_the_stream_at_once(self):
        bob = self.listen("bob", self.topic)
        bob.events()
        self.run_now(self.cloud.accounts.set_enabled("ann", False))
        self.assertEqual(bob.events(), ["denied"])

    def check_reads_do_not_depend_on_listeners(self, topic, change):
        listeners, reads = [], []
        for count in (3, 30):
            listeners += [
                self.listen(f"user{number}", topic) for number in range(len(listeners), count)
            ]
            self.clock.advance(0)  # Changes of groups are noticed in the next turn.
            for each in listeners:
                each.events()
            requests = self.table.record(READS)
            change(f"change-{count}")
            self.clock.advance(0)
            reads.append(len(requests))
            self.assertEqual([each.events() for each in listeners], [[topic]] * count)
        self.assertEqual(reads[0], reads[1])
        return reads[0]

    def test_change_of_a_folder_is_read_once(self):
        self.check_reads_do_not_depend_on_listeners(
            self.topic, lambda name: self.add_folder(self.data, name)
        )

    def test_change_of_a_group_costs_the_same_with_more_listeners(self):
        groups = self.cloud.groups
        self.run_now(self.cloud.accounts.create("bob", "a good password"))
        self.run_now(groups.create("choir"))
        self.run_now(groups.update("lab", has_channel=True, has_mailbox=True))
        channel = self.run_now(DIRECTORY.open(self.table).get(BY_GROUP["lab"]))
        topics = f"{self.topic},channel:{channel},typing:{channel},channels,calendars"
        listeners, costs = [], []
        for count in (1, 2, 6):
            listeners += [self.listen(f"user{x}", topics) for x in range(len(listeners), count)]
            self.run_now(say(self.cloud, "user0", "hi", f"welcome-{count}", channel=channel))
            self.clock.pump([0.25] * 8)
            for each in listeners:
                each.events()
            reads = self.table.record(READS)
            for group, change in product(("choir", "lab"), (groups.add, groups.remove)):
                self.run_now(change(group, "bob"))
                self.clock.advance(0)
            self.run_now(say(self.cloud, "user0", "hi", f"message-{count}", channel=channel))
            self.clock.pump([0.25] * 6)
            costs.append(Counter(each.row for each in reads))
            self.assertEqual(set(listeners[-1].events()) - {"channels"}, {f"channel:{channel}"})
            self.clock.advance(HEARTBEAT_S)  # Its checks must not fall into the next count.
        self.assertEqual(costs[1], costs[2])

    def test_chat_message_is_read_once(self):
        self.run_now(say(self.cloud, "ann", "The first message also schedules a job."))
        reads = self.check_reads_do_not_depend_on_listeners(
            GENERAL_TOPIC,
            lambda text: self.run_now(say(self.cloud, "ann", text, text, is_watched=True)),
        )
        self.assertEqual(reads, 3)  # one by the author, and two for all listeners
