"""Tests of whom messages notify, and of how those notifications end."""

import contextlib

from penncloud.services.base.notifications import PUSH
from penncloud.services.base.rights import SYSTEM
from penncloud.services.chat.model import ChannelNameTaken
from penncloud.services.chat.posting.notifier import MAX_AT_ONCE, NOTIFYING
from penncloud.services.notifications.announcer import MISSED_AFTER_S
from penncloud.store.table import Unavailable
from tests.harness.chat import latest, say
from tests.services.leaving_world import PASSWORD
from tests.services.notification_case import NotificationCase


class ChatNotificationTests(NotificationCase):
    def new_table(self):
        return None

    def say(self, text, author="anna", **where):
        return self.do(say(self.cloud, author, text, **where))

    def open(self, user, channel="general"):
        return self.do(self.cloud.chat.channels.open(user, channel))

    def private_channel(self):
        access = self.do(self.cloud.chat.channels.create("anna", "lab", is_private=True))
        self.do(self.cloud.chat.channels.add(access, ["berta"]))
        self.do(self.cloud.chat.lists.mark_read(self.open("berta", "lab")))
        return access

    def set_level(self, user, level, channel="general"):
        self.do(self.cloud.chat.lists.set_level(self.open(user, channel), level))

    def kinds(self):
        """Return the kinds of the notifications of anna, berta and carl."""
        found = (self.news(user).notifications for user in ("anna", "berta", "carl"))
        return tuple(" ".join(sorted(each.kind for each in some)) for some in found)

    def stored(self):
        rows = self.table.rows()
        return [col for row in rows for col in rows[row] if col.startswith((b"new/", b"notify/"))]

    def test_a_mention_notifies_until_the_message_is_read(self):
        first = self.say("@berta **freezer** alarm!")
        [shown] = self.news().notifications
        self.assertEqual(
            (shown.title, shown.text, shown.url),
            (
                "anna mentioned you in #general",
                "@berta freezer alarm!",
                f"/chat/c/C000000000000?m={first.id}",
            ),
        )
        self.say("@berta again")
        self.do(self.cloud.chat.lists.mark_read(self.open("berta"), first.id))
        self.assertEqual((self.texts(), len(self.stored())), (["@berta again"], 1))

    def test_only_readers_are_mentioned(self):
        self.private_channel()
        self.do(self.cloud.groups.create("team", members=["anna", "berta", "carl"]))
        for text in ("@berta @carl", "@team", "@channel"):
            self.say(text, channel="lab")
        self.assertEqual(
            (self.kinds(), len(self.stored())), (("", "mention mention mention", ""), 3)
        )

    def test_here_mentions_only_those_who_are_online(self):
        self.cloud.presence.enter("berta")
        self.addCleanup(self.cloud.presence.stop)
        self.say("@here Lunch?")
        self.assertEqual(self.kinds(), ("", "mention", ""))

    def test_direct_messages_notify_unless_muted(self):
        direct = self.do(self.cloud.chat.channels.direct("anna", ["berta", "carl"])).channel.id
        self.set_level("carl", "muted", direct)
        self.say("Lunch?", channel=direct)
        self.assertEqual(self.kinds(), ("", "direct", ""))

    def test_replies_notify_those_in_the_thread(self):
        root = self.say("Question")
        answer = self.say("Answer", "berta", thread=root.id)
        self.say("Another", "carl", thread=root.id)
        self.do(self.cloud.chat.lists.mark_read(self.open("anna")))
        self.assertEqual(self.kinds(), ("reply reply", "reply", ""))
        self.do(self.cloud.chat.lists.mark_read(self.open("anna"), answer.id))
        self.assertEqual(self.texts("anna"), ["Another"])

    def test_a_mention_in_a_thread_counts_in_a_muted_channel(self):
        lists, root = self.cloud.chat.lists, self.say("Question", "berta")
        self.set_level("berta", "muted")
        self.do(lists.mark_read(self.open("berta")))
        for text, unread in (("Answer", 0), ("@berta look", 1)):
            self.say(text, thread=root.id)
            self.assertEqual(self.do(lists.get(self.open("berta"))).unread, unread)
        self.assertEqual(self.kinds(), ("", "", ""))
        self.assertEqual(self.do(lists.mark_read(self.open("berta"), root.id)).unread, 0)

    def test_a_channel_can_notify_of_all_messages(self):
        self.set_level("berta", "all")
        self.set_level("carl", "all")
        self.say("one")
        self.set_level("carl", "mentions")
        self.say("two")
        self.assertEqual(self.kinds(), ("", "channel channel", "channel"))
        self.set_level("berta", "muted")
        self.say("three")
        before = self.table.version
        self.say("four", is_watched=True)
        self.assertEqual(self.table.version - before, 1)

    def test_edits_and_deletions_are_followed(self):
        messages, access = self.cloud.chat.messages, self.open("anna")
        message = self.say("@berta secret")
        self.do(self.cloud.chat.lists.mark_read(self.open("carl")))
        self.do(messages.edit(access, message.id, "@berta @carl"))
        self.assertEqual((self.texts(), self.texts("carl")), (["@berta @carl"],) * 2)
        self.do(messages.edit(access, message.id, "@carl"))
        self.assertEqual(self.kinds(), ("", "", "mention"))
        self.do(messages.delete(access, message.id))
        self.assertEqual(self.stored(), [])

    def test_a_former_member_gets_nothing_more(self):
        self.do(self.cloud.groups.create("team", members=["anna", "carl"]))
        self.do(self.cloud.groups.update("team", has_channel=True))
        with contextlib.suppress(ChannelNameTaken):
            self.do(self.cloud.chat.channels.create(SYSTEM, "team", group="team"))
        access = self.private_channel()
        for user, channel in (("berta", "lab"), ("carl", "team")):
            self.do(self.notifications.set_has_push(user, True))
            self.set_level(user, "all", channel)
            self.say(f"@{user} secret", channel=channel)
        self.assertEqual(self.kinds(), ("", "mention", "mention"))
        self.do(self.cloud.chat.channels.remove(access, "berta"))
        self.do(self.cloud.groups.remove("team", "carl"))
        self.say("@berta later", channel="lab")
        self.assertEqual((self.kinds(), self.news("carl").counts["chat"]), (("", "", ""), 0))
        self.wait(PUSH.delay_s)
        self.wait(MISSED_AFTER_S)
        self.assertEqual((self.pushed, self.inbox(), self.inbox("carl"), self.stored()), ([],) * 4)

    def test_a_job_notifies_many_but_not_who_has_read_meanwhile(self):
        for number in range(MAX_AT_ONCE):
            self.do(self.cloud.accounts.create(f"user{number}", PASSWORD))
        self.say("@channel Fire drill")
        self.assertEqual(self.kinds(), ("", "", ""))
        self.do(self.cloud.chat.lists.mark_read(self.open("carl")))
        self.wait(0)
        self.assertEqual(self.kinds(), ("", "mention", ""))
        self.assertEqual(len(self.stored()), MAX_AT_ONCE + 2)

    def test_a_stored_message_notifies_once_whatever_dies(self):
        start, writes, has_died = self.world, 0, True
        while has_died:
            writes += 1
            self.use(start.restarted())
            self.table.writes_left = writes
            with contextlib.suppress(Unavailable):
                self.say("@berta @carl")
            has_died = self.table.unavailable
            self.use(self.world.restarted())
            self.wait(NOTIFYING.delay_s)
            kind = "mention" if self.do(latest(self.cloud)) else ""
            self.assertEqual(self.kinds(), ("", kind, kind), writes)
        self.assertGreater(writes, 5)
