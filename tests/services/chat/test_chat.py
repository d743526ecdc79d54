"""Tests of channels, messages, read positions and the change log."""

import json
from io import BytesIO
from zipfile import ZipFile

from penncloud.platform.config import Cluster
from penncloud.services.base.rights import SYSTEM, NotAllowed
from penncloud.services.chat.history import START
from penncloud.services.chat.model import (
    DIRECTORY,
    GENERAL,
    BadChannel,
    BadMessage,
    ChannelNameTaken,
    NoSuchChannel,
    NoSuchMessage,
)
from penncloud.services.chat.posting.expiry import KEPT_DAYS
from penncloud.services.chat.posting.flood import BURST, TooManyMessages
from penncloud.services.chat.posting.messages import MAX_CHARACTERS
from penncloud.services.cloud import Cloud
from penncloud.store.table import Unavailable, scan_all
from tests.harness.chat import attach, fill_lists, flood, latest, say
from tests.harness.jobs import run_due_jobs
from tests.harness.memory_table import WRITES
from tests.services.chat.case import ChatCase
from tests.web.frontend import QUICK


class MessageTests(ChatCase):
    def test_messages_are_in_commit_order(self):
        ids = [self.say(f"{number}").id for number in range(12)]
        self.assertEqual(self.texts(), [f"{number}" for number in range(12)])
        self.assertEqual(ids, sorted(ids))

    def test_server_sets_author_and_time(self):
        message = self.say("hello")
        self.assertEqual((message.author, message.sent), ("anna", self.cloud.environment.now()))

    def test_repeated_post_returns_the_first_message(self):
        first = self.say("hello", client_id="12345678")
        reply = self.say("yes", client_id="23456789", thread=first.id)
        self.clock.advance(5)
        self.assertEqual(self.say("yes", client_id="23456789", thread=first.id), reply)
        again = self.say("hello", client_id="12345678")
        self.assertEqual((again.id, again.sent, again.replies), (first.id, first.sent, 1))
        self.assertEqual(self.texts(), ["hello"])

    def test_authors_can_use_the_same_id(self):
        self.say("one", "anna", "12345678")
        self.say("two", "berta", "12345678")
        self.assertEqual(self.texts(), ["one", "two"])

    def test_paging_returns_each_message_once_in_both_directions(self):
        texts = [self.say(f"{number}").text for number in range(21)]
        pages = [self.do(self.open().history.latest(limit=7))]
        while pages[0].more:
            before = pages[0].messages[0].id
            pages.insert(0, self.do(self.open().history.latest(before, limit=7)))
        self.assertEqual([x.text for page in pages for x in page.messages], texts)
        self.assertEqual(len(pages), 3)
        page = self.do(self.open().history.following(pages[0].messages[-1].id, limit=7))
        self.assertEqual(page, pages[1])

    def test_invalid_texts_and_ids_are_refused(self):
        for text in ("", "   \n ", "x" * (MAX_CHARACTERS + 1), "\x00\x01"):
            self.assertRaises(BadMessage, self.say, text)
        for client_id in ("short", "x" * 65, "with/slash", "12345678\n"):
            self.assertRaises(BadMessage, self.say, "hello", client_id=client_id)
        self.assertEqual(self.texts(), [])

    def test_control_characters_are_removed(self):
        self.say("a\u202eb\x07c\r\nd\te\vf\fg")
        self.assertEqual(self.texts(), ["abc\nd\te\nf\ng"])

    def test_pasted_lines_keep_the_indentation_of_the_first(self):
        self.say(" \n    if a:\n        b\n")
        self.say("  one line \n")
        self.assertEqual(self.texts(), ["    if a:\n        b", "one line"])

    def test_a_flood_is_refused_until_the_sender_has_waited(self):
        flood(self, lambda: say(self.cloud, "anna", "again"))
        refusal = self.assertRaises(TooManyMessages, self.say, "again")
        self.say("not me", "berta")
        self.clock.advance(refusal.wait_s)
        self.assertEqual(self.say("at last").text, "at last")

    def test_only_the_author_edits_and_managers_delete_too(self):
        lab = self.create()
        first, second = self.say("helo", "berta", channel="lab"), self.say("hi", channel="lab")
        berta = self.open("berta", "lab")
        self.refuses(NotAllowed, self.messages.edit(lab, first.id, "bye"))
        self.refuses(NotAllowed, self.messages.delete(berta, second.id))
        self.assertTrue(self.do(self.messages.edit(berta, first.id, "hello")).edited)
        self.assertEqual(self.texts(lab.channel), ["hello", "hi"])
        self.do(self.messages.delete(lab, first.id))
        self.assertEqual(self.texts(lab.channel), ["hi"])

    def test_a_deleted_message_stays_empty_until_its_last_reply_is_gone(self):
        root = self.say("secret")
        reply = self.say("what?", "berta", thread=root.id)
        self.do(self.messages.pin(self.open(), root.id, is_on=True))
        self.do(self.messages.delete(self.open(), root.id))
        self.assertEqual((self.texts(), self.do(self.open().history.pinned())), ([""], []))
        thread = self.do(self.open().history.latest(thread=root.id))
        self.assertEqual(thread.messages, (reply,))
        self.do(self.messages.delete(self.open("berta"), reply.id))
        self.assertEqual(self.texts(), [])
        self.assertRaises(NoSuchMessage, self.say, "late", thread=root.id)

    def test_a_thread_forgets_the_author_and_time_of_a_deleted_reply(self):
        root, replies = self.say("question"), []
        for user in ("berta", "anna", "berta", "carl"):
            self.clock.advance(60)
            replies.append(self.say("answer", user, thread=root.id))
        for repliers in (("anna", "berta"), ("berta", "anna")):
            last = replies.pop()
            self.do(self.messages.delete(self.open(last.author), last.id))
            root = self.do(self.open().history.get(root.id))
            self.assertEqual((root.repliers, root.last_reply), (repliers, replies[-1].sent))

    def test_each_user_reacts_once_with_an_emoji(self):
        message = self.say("done")
        for user, is_on in (("anna", True), ("berta", True), ("berta", True), ("anna", False)):
            message = self.do(self.messages.react(self.open(user), message.id, "👍", is_on=is_on))
        self.assertEqual(message.reactions, {"👍": ("berta",)})


class ChangeTests(ChatCase):
    def changes(self, cursor):
        return self.do(self.open().history.changes(cursor))

    def test_one_cursor_gives_posts_replies_edits_and_deletions(self):
        edited, deleted, root = self.say("a"), self.say("b"), self.say("c")
        cursor = self.do(self.open().history.position())
        self.do(self.messages.edit(self.open(), edited.id, "A"))
        self.do(self.messages.delete(self.open(), deleted.id))
        reply, new = self.say("d", thread=root.id), self.say("e")
        changes = self.changes(cursor)
        self.assertEqual(changes.new, (new, reply))
        self.assertEqual(
            [(x.id, x.text, x.is_gone, x.replies) for x in changes.changed],
            [(edited.id, "A", False, 0), (deleted.id, "", True, 0), (root.id, "c", False, 1)],
        )
        self.assertEqual(changes.cursor, self.do(self.open().history.position()))
        later = self.changes(changes.cursor)
        self.assertEqual((later.new, later.changed), ((), ()))

    def test_a_message_that_version_0_3_appends_is_new(self):
        old = b'{"author":"anna","text":"old","sent":1.0,"id":"12345678","cursor":""}'
        self.do(self.table.put(b"chat/main", b"m/0000000000000005", old))
        (message,) = self.changes(START).new
        self.assertEqual((message.id, message.client_id), ("0000000000000005", "12345678"))

    def test_only_messages_stay_and_an_expired_cursor_starts_over(self):
        async def prefixes():
            return {x.col.partition(b"/")[0] async for x in scan_all(self.table, GENERAL.row)}

        message = self.say("a")
        cursor = self.do(self.open().history.position())
        self.do(self.messages.edit(self.open(), message.id, "b"))
        current = self.changes(cursor).cursor
        for _ in range(KEPT_DAYS + 2):
            self.assertLessEqual({b"sent", b"c"}, self.do(prefixes()))
            self.clock.advance(24 * 3600 - 1)
            self.do(run_due_jobs(self.cloud.jobs, self.table, self.cloud.environment))
        self.clock.advance(24 * 3600)
        self.do(run_due_jobs(self.cloud.jobs, self.table, self.cloud.environment))
        self.assertFalse({b"sent", b"c", b"checkpoint"} & self.do(prefixes()))
        self.assertTrue(self.changes(cursor).is_reset)
        self.assertFalse(self.changes(current).is_reset)
        self.assertEqual(self.texts(), ["b"])


class ChannelTests(ChatCase):
    def test_names_are_read_as_people_type_them(self):
        channel = self.create(" #Lab  Meeting ").channel
        self.assertEqual(channel.name, "lab-meeting")
        for typed in ("lab-meeting", "#Lab Meeting", channel.id):
            self.assertEqual(self.open("berta", typed).channel, channel)
        self.assertEqual(self.create("Küche").channel.name, "küche")
        for name in ("LAB-meeting", "General"):
            self.assertRaises(ChannelNameTaken, self.create, name)
        for name in ("", "#", "a/b", "..", "x" * 81):
            self.assertRaises(BadChannel, self.create, name)

    def test_renaming_frees_the_old_name(self):
        lab = self.create()
        self.refuses(NotAllowed, self.channels.update(self.open("berta", "lab"), name="mine"))
        self.do(self.channels.update(lab, name="bench"))
        self.assertNotEqual(self.create().channel.id, lab.channel.id)
        self.assertEqual(self.open("carl", "bench").channel.id, lab.channel.id)

    def test_a_private_channel_exists_only_for_its_members(self):
        def browse(user):
            return [x.channel.name for x in self.do(self.channels.browse(user))[0]]

        lab = self.create(is_private=True)
        self.do(self.channels.add(lab, ["berta"]))
        self.assertEqual((browse("berta"), browse("carl")), (["general", "lab"], ["general"]))
        self.refuses(NotAllowed, self.channels.remove(self.open("berta", "lab"), "anna"))
        self.do(self.channels.remove(lab, "berta"))
        for user in ("berta", "carl"):
            self.assertRaises(NoSuchChannel, self.open, user, lab.channel.id)
            self.assertEqual(self.unread(user), {"general": 0})
        self.refuses(BadChannel, self.channels.remove(lab, "anna"))

    def test_an_archived_channel_is_only_read(self):
        lab = self.create()
        message = self.say("last words", channel="lab")
        self.do(self.channels.update(lab, is_archived=True))
        self.refuses(NotAllowed, self.messages.delete(self.open("anna", "lab"), message.id))
        self.assertRaises(NotAllowed, self.say, "more", channel="lab")
        self.assertEqual(self.texts(self.open("berta", "lab").channel), ["last words"])

    def test_the_same_people_have_one_conversation(self):
        direct = self.do(self.channels.direct("anna", ["berta"])).channel
        self.assertEqual(self.unread("berta"), {"general": 0})
        self.say("psst", channel=direct.id)
        self.assertEqual(self.unread("berta"), {"general": 0, ("anna", "berta"): 1})
        self.assertEqual(self.do(self.channels.direct("berta", ["anna", "berta"])).channel, direct)
        self.assertRaises(NoSuchChannel, self.open, "carl", direct.id)

    def test_whoever_gets_the_name_of_a_deleted_user_gets_none_of_the_channels(self):
        direct = self.do(self.channels.direct("anna", ["berta"])).channel
        lab = self.create(is_private=True)
        self.do(self.channels.add(lab, ["berta"]))
        self.say("psst", channel=direct.id)
        self.do(self.chat.delete("anna"))
        for channel in (direct, lab.channel):
            self.assertRaises(NoSuchChannel, self.open, "anna", channel.id)
        self.assertNotEqual(self.do(self.channels.direct("anna", ["berta"])).channel.id, direct.id)
        (message,) = self.do(latest(self.cloud, self.open("berta", direct.id).channel.id))
        self.assertEqual(message.author, "anna (former member)")
        self.assertTrue(self.do(self.open("berta", "lab").may_manage()))

    def test_a_deleted_user_keeps_the_last_username(self):
        direct = self.do(self.channels.direct("anna", ["berta"])).channel
        self.say("psst", channel=direct.id)
        self.do(self.cloud.renaming.rename("admin", "anna", "nina"))
        self.do(self.cloud.deletions.start("anna", actor="admin", erase_now=True))
        self.do(self.cloud.deletions.complete("anna"))
        (message,) = self.do(latest(self.cloud, direct.id))
        self.assertEqual(message.author, "nina (former member)")
        self.assertIn("nina (former member)", self.open("berta", direct.id).channel.people)


class GroupTests(ChatCase):
    def add_team(self):
        self.do(self.cloud.groups.create("team", members=["anna", "berta"]))
        self.do(self.cloud.groups.update("team", has_channel=True))
        self.do(self.chat.group_changed("team"))

    def test_the_export_of_a_group_has_its_channel(self):
        self.add_team()
        file = self.do(attach(self.cloud, "anna", "plan.txt", b"the plan", channel="team"))
        anna = self.open("anna", "team")
        root = self.do(self.messages.post(anna, "Plan", "12345678", attachments=[file]))
        self.say("Fine", "berta", channel="team", thread=root.id)
        self.say("Elsewhere")
        exported = ZipFile(BytesIO(self.do(self.world.export("team"))))
        messages = json.loads(exported.read("chat/messages.json"))
        self.assertEqual(
            [(x["author"], x["text"]) for x in messages], [("anna", "Plan"), ("berta", "Fine")]
        )
        self.assertEqual(exported.read("chat/" + messages[0]["attachments"][0]), b"the plan")

    def test_a_deleted_member_with_a_full_list_is_no_longer_an_author(self):
        self.do(fill_lists(self.cloud, ["anna"], room=0))
        self.add_team()
        self.say("hello", channel="team")
        self.do(self.chat.delete("anna"))
        (message,) = self.do(latest(self.cloud, self.open("berta", "team").channel.id))
        self.assertEqual(message.author, "anna (former member)")


class FullListTests(ChatCase):
    def setUp(self):
        super().setUp()
        self.do(fill_lists(self.cloud, ["anna", "berta"], room=1))

    def test_a_hidden_conversation_makes_room_and_returns_with_its_next_message(self):
        direct = self.do(self.channels.direct("anna", ["berta"])).channel
        self.say("old", channel=direct.id)
        self.refuses(BadChannel, self.channels.create("berta", "lab"))
        self.do(self.lists.set_closed(self.open("berta", direct.id), True))
        self.do(self.channels.remove(self.create("lab", "berta"), "berta"))
        self.say("new", channel=direct.id)
        self.assertEqual(self.unread("berta"), {"general": 0, ("anna", "berta"): 1})

    def test_a_refused_channel_takes_no_room_from_its_other_members(self):
        self.create("lab", "berta")
        self.refuses(BadChannel, self.channels.create("anna", "team", members=["berta"]))
        self.create("notes")
        self.assertEqual(self.unread("anna"), {"general": 0, "notes": 0})


class InterruptionTests(ChatCase):
    def interrupt(self, coroutine, is_lost):
        """Run something until a mutation for which `is_lost(row, operations)` is true."""
        failure = self.table.refuse(WRITES, lambda write: is_lost(write.row, write.operations))
        self.refuses(Unavailable, coroutine)
        failure.stop()

    def test_a_repeated_removal_ends_webhooks_and_notifications(self):
        anna = self.create()
        for lost in ("in/", "follower/", "webhook/"):
            berta = self.do(self.channels.join(self.open("berta", "lab")))
            self.do(self.lists.set_level(berta, "all"))
            self.do(self.chat.webhooks.create(berta, "Freezer", actor="berta", requester=SYSTEM))
            self.interrupt(self.channels.remove(anna, "berta"), lambda _, x, y=lost: y in repr(x))
            self.do(self.channels.remove(anna, "berta"))
            self.say("hello", channel="lab")
            self.assertEqual(self.do(self.chat.webhooks.all(anna)), [])
            self.assertEqual(self.do(self.cloud.notifications.news("berta")).total, 0)

    def test_deleting_a_channel_frees_the_name_that_a_renaming_has_left(self):
        renaming = self.channels.update(self.create(), name="team")
        self.interrupt(renaming, lambda row, x: row == DIRECTORY.row() and "name/lab" in repr(x))
        deleted = self.do(self.chat.admin.delete("admin", "team"))
        self.do(self.chat.trash().settle(deleted.id))
        self.assertEqual(self.create().channel.name, "lab")


class ReadingTests(ChatCase):
    def test_unread_counts_follow_the_position(self):
        self.create()
        self.say("before", channel="lab")
        berta = self.do(self.channels.join(self.open("berta", "lab")))
        first, second, _ = (self.say(text, channel="lab") for text in "abc")
        self.say("a reply", channel="lab", thread=first.id)
        self.assertEqual(self.unread("berta")["lab"], 3)
        self.do(self.lists.mark_read(berta, second.id))
        self.do(self.lists.mark_read(berta, first.id))  # by a device that is behind
        self.assertEqual(self.unread("berta")["lab"], 1)
        self.do(self.lists.mark_unread(berta, first.id))
        self.assertEqual(self.unread("berta")["lab"], 3)
        self.do(self.lists.mark_read(berta))
        self.assertEqual(self.unread("berta")["lab"], 0)

    def test_opening_a_channel_costs_the_same_at_any_size(self):
        costs = []
        for _ in range(2):
            cloud = Cloud(self.table, self.cloud.environment, Cluster(), hasher=QUICK)
            for _ in range(BURST):
                self.do(say(cloud, "anna", "hello"))
            before = self.table.cost["requests"], self.table.cost["cells"]
            self.do(self.open().history.position())
            self.texts()
            costs.append(
                (self.table.cost["requests"] - before[0], self.table.cost["cells"] - before[1])
            )
        self.assertEqual(costs[0], costs[1])
