"""Webmail and mail programs show the same marks."""

import re

from penncloud.services.mail.mailbox.cells import DELETED
from tests.web.mail.mail_case import ConversationCase, multipart


class FlagsCase(ConversationCase):
    async def store(self, uids, *flags):
        await self.box.editor.change_flags("inbox", uids, lambda _: frozenset(flags))

    async def flags(self, uid, folder="inbox"):
        return (await self.box.get(folder, uid)).flags

    async def text(self, path):
        return (await self.bob.get(path)).text

    async def assert_unread(self, count):
        self.assertIn(f"Inbox ({count})", await self.text("/"))
        link = re.search(r'<a [^>]*data-folder="inbox".*?</a>', await self.text("/mail"))[0]
        self.assertIn(f">{count}<", link)


class DeletedTests(FlagsCase):
    async def test_is_unread_nowhere_until_the_mark_is_removed(self):
        await self.deliver_only(b"Subject: Dinner\r\n\r\nText")
        paths = ("/", "/notifications/state", "/mail/new?after=0", "/mail/search?q=is:unread")
        for flags, rows, count in (([DELETED], "4 3* 2*", 3), ([], "4* 3* 2*", 4)):
            await self.store([4], *flags)
            self.assertEqual(await self.listed(), rows)
            await self.assert_unread(count)
            for path in paths:
                self.assertEqual("Dinner" in await self.text(path), not flags, path)
            for path in ("/mail", "/mail/inbox/4"):
                self.assertEqual("Marked as deleted" in await self.text(path), bool(flags))
            self.assertEqual((await self.box.folder("inbox")).unseen, 4)

    async def test_long_conversation_counts_only_the_others(self):
        for _ in range(7):
            await self.add("Plans")
        await self.store([1, 2, 10], DELETED)
        self.assertIn("9 messages, 7 unread", await self.text("/mail"))

    async def test_marking_as_unread_and_moving_restore(self):
        await self.store([1, 2], DELETED)
        await self.change(self.bob, "/mail/inbox/1", "mark", **{"as": "unread"})
        await self.change(self.bob, "/mail/inbox/2", "move", to="archive")
        self.assertEqual([await self.flags(1), await self.flags(1, "archive")], [set(), set()])
        self.assertFalse(any(each.may_have_deleted for each in await self.box.folders()))


class OtherFlagsTests(FlagsCase):
    async def test_marks_of_programs_are_labels(self):
        for flag, label in (
            ("\\Answered", "Replied"),
            ("$forwarded", "Forwarded"),
            ("\\Draft", "Draft"),
        ):
            self.assertNotIn(f">{label}<", await self.text("/mail"))
            await self.store([2], flag)
            for path in ("/mail", "/mail/inbox/2"):
                self.assertIn(f">{label}<", await self.text(path))

    async def test_reply_marks_the_original(self):
        await self.write(self.bob, "/mail/inbox/2/reply")
        self.assertEqual(await self.flags(2), {"\\Answered"})

    async def test_forward_marks_the_original_when_its_draft_is_sent(self):
        form = self.fields(await self.text("/mail/inbox/2/forward"))
        await self.bob.send("POST", "/mail/save", *multipart(list(form.items()), []))
        self.assertEqual(await self.flags(2), set())
        self.assertIn(">Forward</h1>", await self.text("/mail/drafts/1"))
        await self.write(self.bob, "/mail/drafts/1", to="alice")
        self.assertEqual(await self.flags(2), {"$Forwarded"})

    async def test_moves_replace_the_junk_keywords(self):
        await self.store([2], "NonJunk", "$label1")
        await self.change(self.bob, "/mail/inbox/2", "move", to="junk")
        self.assertEqual(await self.flags(1, "junk"), {"$Junk", "$label1"})
        await self.change(self.bob, "/mail/junk/1", "move", to="inbox")
        self.assertEqual(await self.flags(4), {"$NotJunk", "$label1"})
        await self.change(self.bob, "/mail/inbox/4", "move", to="junk", undo="1")
        self.assertEqual(await self.flags(2, "junk"), {"$label1"})
