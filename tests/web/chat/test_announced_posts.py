"""Listeners get the posts of their own frontend from the write, with the same result as from a read."""

import contextlib
import random
from functools import partial

from twisted.internet.defer import Deferred

from penncloud.services.chat.model import NoSuchMessage
from penncloud.services.chat.text import markup
from penncloud.web.chat._rendering import rendered
from penncloud.web.core.topics import CATCH_UP_S
from tests.harness.chat import say, shown_texts
from tests.harness.memory_table import READS, WRITES
from tests.web.chat.case import LiveCase, received
from tests.web.core.stream_request import StreamRequest


class AnnouncedPostTests(LiveCase):
    """The watches of channels report only at `report`, and combine changes, as a cluster may."""

    def setUp(self):
        super().setUp()
        self.unreported = {}
        watch = self.table.watch

        def watch_late(row, callback):
            is_late = row.startswith(b"chat/")
            return watch(
                row, partial(self.unreported.__setitem__, callback) if is_late else callback
            )

        self.table.watch = watch_late
        self.here = self.context.cloud
        self.bob = self.listen("bob", f"channel:{self.lab_id}")
        self.report()
        self.first = self.say_here("The first message also schedules jobs.")
        self.report()
        self.wait()
        self.events = received(self.bob)

    def report(self):
        while self.unreported:
            callback = next(iter(self.unreported))
            callback(self.unreported.pop(callback))

    def say_here(self, text, channel="", **options):
        channel = channel or self.lab_id
        return self.do(say(self.here, "ann", text, channel=channel, is_watched=True, **options))

    def texts(self):
        return shown_texts(x for _, data in received(self.bob) for x in data["messages"])

    def test_posts_are_sent_before_the_watch_reports_them_and_share_one_later_read(self):
        reads, writes = self.table.record(READS), self.table.record(WRITES)
        for text in ("one", "two", "three"):
            self.say_here(text)
            self.assertEqual(self.texts(), [text])
            self.report()
        # The author checks her access.
        self.assertEqual((len(reads), len(writes)), (3, 3))
        self.wait(5 * CATCH_UP_S)
        self.assertEqual((len(reads), self.texts()), (4, []))

    def test_the_text_and_the_names_are_prepared_during_the_write(self):
        def commit(request):
            hook.stop()
            self.clock.advance(0)
            self.reads = self.table.record(READS)
            self.patch(markup, "_parse", lambda *_, **__: self.fail("parsed after the write"))

        hook = self.table.before(WRITES, commit)
        access = self.do(self.here.chat.channels.open("bob", self.lab_id))
        self.do(self.here.chat.messages.post(access, "*new* author", "message-1", is_watched=True))
        self.assertEqual((self.texts(), self.reads), (["new author"], []))

    def test_a_post_does_not_overtake_one_from_another_frontend(self):
        self.say("there")
        self.say_here("here")
        self.assertEqual(self.texts(), ["there", "here"])

    def test_a_post_between_the_check_and_the_write_is_not_skipped(self):
        access = self.do(self.here.chat.channels.open("ann", self.lab_id))
        self.say("there")
        self.do(self.here.chat.messages.post(access, "here", "message-1"))
        self.report()
        self.assertEqual(self.texts(), ["there", "here"])

    def test_a_change_that_is_reported_together_with_a_post_follows_it(self):
        self.do(self.cloud.chat.messages.edit(self.lab, self.first.id, "edited"))
        self.say_here("here")
        self.report()
        self.wait(CATCH_UP_S)
        self.assertEqual(self.texts(), ["here", "edited"])

    def test_a_post_that_is_deleted_before_its_write_returns_stays_deleted(self):
        replies = []

        def delay(request, result):
            hook.stop()
            replies.append((Deferred(), f"{result.version:016x}"))
            return replies[0][0]

        hook = self.table.after(WRITES, delay)
        posting = Deferred.fromCoroutine(say(self.here, "ann", "oops", channel=self.lab_id))
        [(reply, message_id)] = replies
        self.do(self.cloud.chat.messages.delete(self.lab, message_id))
        # A watch that is established again reports no version.
        self.unreported = dict.fromkeys(self.unreported, 0)
        self.report()
        reply.callback(None)
        self.do(posting)
        self.assertNotIn(b"oops", b"".join(self.bob.sent))

    def test_a_member_who_is_removed_before_the_post_does_not_get_it(self):
        self.do(self.channels.remove(self.lab, "bob"))
        self.say_here("secret")
        self.assertEqual(self.bob.events(), ["denied"])

    def test_a_member_who_is_removed_between_the_check_and_the_write_does_not_get_the_post(self):
        access = self.do(self.here.chat.channels.open("ann", self.lab_id))
        self.do(self.channels.remove(self.lab, "bob"))
        posted = self.do(self.here.chat.messages.post(access, "secret", "message-1"))
        self.report()
        self.assertEqual(self.bob.events(), ["denied"])
        self.assertEqual(self.do(access.history.get(posted.id)).text, "secret")

    def test_a_user_who_has_left_the_group_does_not_get_the_post(self):
        self.do(self.cloud.groups.create("team", members=["ann", "bob"]))
        self.do(self.cloud.groups.update("team", has_channel=True))
        team = self.do(self.channels.open("ann", "team")).channel
        self.bob = StreamRequest(self.bob.login, f"channel:{team.id}")
        serving = Deferred.fromCoroutine(self.context.events.serve(self.bob))
        self.report()
        self.say_here("welcome", team.id)
        self.assertEqual(self.texts(), ["welcome"])
        self.do(self.cloud.groups.remove("team", "bob"))
        self.say_here("secret", team.id)
        self.assertEqual(self.bob.events(), ["denied"])
        self.do(serving)

    def test_a_page_ends_up_with_the_stored_messages_in_their_order(self):
        chance, ids = random.Random(1), [self.first.id]
        for step in range(400):
            messages = chance.choice([self.here, self.here, self.cloud]).chat.messages
            if step == 0 or chance.random() < 0.8:
                access = self.do(self.channels.open("ann", self.lab_id))
            post = partial(messages.post, access, f"*n{step}* @bob", f"message-{step}")
            actions = [
                *[post] * 4,
                partial(post, thread=chance.choice(ids), also_to_channel=True),
                partial(messages.edit, access, chance.choice(ids), f"edit {step}"),
                partial(messages.delete, access, chance.choice(ids)),
            ]

            async def act(action):
                with contextlib.suppress(NoSuchMessage):
                    return await action()

            done = self.do(act(chance.choice(actions)))
            if done and not done.thread and done.id not in ids:
                ids.append(done.id)
            if chance.random() < 0.6:
                self.report()
            self.clock.advance(0.4)
        self.report()
        self.wait(CATCH_UP_S)

        page, new, cursor = {}, [], ""
        for _, data in self.events + received(self.bob):
            self.assertEqual((data["after"], data["reset"]), (cursor, False))
            cursor = data["cursor"]
            page |= {x["id"]: x["html"] for x in data["messages"] if not x["thread"]}
            new += [x["id"] for x in data["messages"] if x["is_new"] and not x["thread"]]
        stored = self.do(self.lab.history.latest(limit=500)).messages
        pieces = self.do(rendered(self.context, self.lab.channel, stored))
        self.assertEqual(new, sorted(set(new)))
        self.assertEqual(
            {id: html for id, html in page.items() if html},
            {each.id: html for each, html in zip(stored, pieces, strict=True)},
        )
