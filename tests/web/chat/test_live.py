"""Live updates of channels, unread counts, typing and presence: who gets them, and what they cost."""

from twisted.internet.defer import Deferred

from penncloud.services.chat.model import GENERAL_ID
from penncloud.services.identity.presence import ONLINE_S, PRESENCE_ROW
from penncloud.web.core.events import HEARTBEAT_S
from tests.web.chat.case import LiveCase, received
from tests.web.core.stream_request import StreamRequest


class ChannelTests(LiveCase):
    def test_events_continue_each_other(self):
        bob = self.listen("bob", f"channel:{self.lab_id}")
        message = self.say("**hello**")
        self.do(self.cloud.chat.messages.delete(self.lab, message.id))
        first, posted, deleted = (data for _, data in received(bob))
        self.assertEqual((posted["after"], deleted["after"]), (first["cursor"], posted["cursor"]))
        self.assertIn("hello", posted["messages"][0]["html"])
        self.assertEqual([(x["id"], x["html"]) for x in deleted["messages"]], [(message.id, "")])

    def test_strangers_and_removed_members_get_nothing(self):
        topics = f"channel:{self.lab_id},typing:{self.lab_id}"
        eve = self.listen("eve", topics, is_member=False)
        self.assertEqual([name for name, _ in received(eve)], ["denied"] * 2)
        bob = self.listen("bob", topics)
        received(bob)
        self.do(self.channels.remove(self.lab, "bob"))
        self.do(self.cloud.chat.typing.report(self.lab))
        self.say("secret")
        self.assertEqual([name for name, _ in received(bob)], ["denied"] * 2)

    def test_leaving_a_group_ends_its_channel(self):
        self.do(self.cloud.groups.create("team", members=["ann"]))
        self.do(self.cloud.groups.update("team", has_channel=True))
        team = self.do(self.channels.open("ann", "team")).channel
        self.do(self.cloud.accounts.create("bob", "a good password"))
        self.do(self.cloud.groups.add("team", "bob"))
        account = self.do(self.cloud.accounts.get("bob"))
        bob = StreamRequest(self.do(self.cloud.sessions.start(account)), f"channel:{team.id}")
        serving = Deferred.fromCoroutine(self.context.events.serve(bob))
        self.say("welcome", team.id)
        self.do(self.cloud.groups.remove("team", "bob"))
        self.say("secret", team.id)
        self.assertEqual([name for name, _ in received(bob)], ["channel", "channel", "denied"])
        self.do(serving)

    def test_a_message_costs_the_same_reads_for_any_number_of_listeners(self):
        self.say("The first message also schedules jobs.")
        listeners, reads = [], []
        for count in (2, 20):
            for number in range(len(listeners), count):
                listeners.append(self.listen(f"user{number}", f"channel:{self.lab_id},channels"))
            self.wait()
            for each in listeners:
                received(each)
            before = self.table.cost["requests"]
            self.say("hello")
            self.wait()
            reads.append(self.table.cost["requests"] - before)
            names = [[name for name, _ in received(each)] for each in listeners]
            self.assertEqual(names, [["channel", "channels"]] * count)
        self.assertEqual(reads[0], reads[1])

    def test_a_heartbeat_reads_only_the_session(self):
        self.listen("bob", f"channel:{self.lab_id},typing:{self.lab_id},channels")
        self.wait()
        before = self.table.cost["requests"]
        self.wait(HEARTBEAT_S)
        self.assertEqual(self.table.cost["requests"] - before, 1)

    def test_typing_is_shown_and_costs_few_writes(self):
        bob = self.listen("bob", f"typing:{self.lab_id}")
        before = self.table.version
        for _ in range(50):
            self.do(self.cloud.chat.typing.report(self.lab))
        self.assertEqual([x["name"] for x in received(bob)[0][1]["typing"]], ["ann"])
        self.assertEqual(self.table.version - before, 2)
        self.wait(7)
        self.assertEqual(received(self.listen("carl", f"typing:{self.lab_id}")), [])


class UnreadTests(LiveCase):
    def counts(self, request):
        self.wait()
        events = received(request)
        return [{key: x["unread"] for key, x in data["channels"].items()} for _, data in events]

    def test_counts_follow_messages_reading_and_membership(self):
        bob = self.listen("bob", "channels", is_member=False)
        self.assertEqual(self.counts(bob), [{GENERAL_ID: 0}])
        self.do(self.channels.add(self.lab, ["bob"]))
        self.assertEqual(self.counts(bob), [{GENERAL_ID: 0, self.lab_id: 0}])
        for text in "abc":
            self.say(text)
        self.assertEqual(self.counts(bob), [{GENERAL_ID: 0, self.lab_id: 3}])
        self.do(self.cloud.chat.lists.mark_read(self.do(self.channels.open("bob", "lab"))))
        self.assertEqual(self.counts(bob), [{GENERAL_ID: 0, self.lab_id: 0}])
        self.do(self.channels.remove(self.lab, "bob"))
        self.say("secret")
        self.assertEqual(self.counts(bob), [{GENERAL_ID: 0}])

    def test_count_falls_when_a_message_is_deleted(self):
        bob = self.listen("bob", "channels")
        self.counts(bob)
        message = self.say("oops")
        self.assertEqual(self.counts(bob), [{GENERAL_ID: 0, self.lab_id: 1}])
        self.do(self.cloud.chat.messages.delete(self.lab, message.id))
        self.assertEqual(self.counts(bob), [{GENERAL_ID: 0, self.lab_id: 0}])

    def test_an_entry_without_membership_shows_nothing_until_that_follows(self):
        bob = self.listen("bob", "channels", is_member=False)
        self.do(self.cloud.chat.lists.add("bob", self.lab.channel))
        self.assertEqual(self.counts(bob), [{GENERAL_ID: 0}])
        self.do(self.channels.add(self.lab, ["bob"]))
        self.assertEqual(self.counts(bob), [{GENERAL_ID: 0, self.lab_id: 0}])

    def test_counts_continue_after_an_outage(self):
        bob = self.listen("bob", "channels")
        self.counts(bob)
        self.say("hello")
        self.table.unavailable = True
        self.wait()
        self.table.unavailable = False
        self.assertEqual(self.counts(bob), [{GENERAL_ID: 0, self.lab_id: 1}])


class PresenceTests(LiveCase):
    def test_other_frontends_learn_who_is_active_and_who_is_online(self):
        presence = self.cloud.presence
        ann = self.listen("anne", "presence")
        bob = self.listen("bob", "active:now")
        self.wait()
        self.assertTrue(self.do(presence.is_active("bob")))
        bob.leave()
        self.wait()
        self.assertFalse(self.do(presence.is_active("bob")))
        self.assertEqual(self.do(presence.online()), {"bob"})
        self.wait(ONLINE_S + 30)
        self.assertEqual(
            [data for _, data in received(ann)],
            [{"online": []}, {"came": ["bob"], "went": []}, {"came": [], "went": ["bob"]}],
        )
        self.assertFalse(self.do(self.table.scan(PRESENCE_ROW.row())).cells)

    def test_idle_users_cost_no_writes_of_their_own(self):
        for number in range(20):
            self.listen(f"user{number}", "active:now")
        before = self.table.version
        self.wait(100)
        self.assertEqual(self.table.version - before, 4)
        self.assertEqual(len(self.do(self.cloud.presence.online())), 20)

    def test_the_users_of_a_dead_frontend_expire(self):
        self.listen("bob", "active:now")
        self.wait()
        self.context.cloud.presence.stop()
        self.wait(80)
        self.assertEqual(self.do(self.cloud.presence.online()), set())
