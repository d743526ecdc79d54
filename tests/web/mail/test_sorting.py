"""Newsletters, notifications and muted mail are apart only by choice, and views list conversations."""

import html
import json
import re

from attrs import evolve
from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.mail.mailbox.additions import NewEntry
from penncloud.services.mail.mailbox.cells import FLAGGED
from penncloud.services.mail.mailbox.sorting_requests import SORTING
from penncloud.services.mail.message.summary import shown_snippet, summarize
from penncloud.services.mail.settings.filters import MailFilter
from penncloud.services.mail.settings.mail_settings import Sorting
from penncloud.services.mail.sorting import sorter
from penncloud.services.mail.sorting.categories import category_of
from penncloud.web.mail import _views
from tests.web.mail.mail_case import MailCase

NEWS = "List-Unsubscribe: <https://shop.example/stop>\r\n"
POST = NEWS + "List-Post: <mailto:choir@club.example>\r\nPrecedence: list\r\n"
GENERATED = "Auto-Submitted: auto-generated\r\n"


class HeaderTests(SynchronousTestCase):
    def test_categories(self):
        for sender, fields, folder, expected in (
            ("ann", "", "", "people"),
            ("ann", "Auto-Submitted: no\r\n", "", "people"),
            ("ann", POST, "", "people"),
            ("ann", "List-Id: <a.b>\r\nIn-Reply-To: <a@b>\r\n", "", "people"),
            ("ann", "Auto-Submitted: auto-replied\r\n", "", "people"),
            ("noreply", GENERATED + "Content-Type: text/calendar\r\n", "", "people"),
            ("shop", NEWS, "inbox", "people"),
            ("noreply", NEWS, "", "newsletters"),
            ("board", NEWS + "List-Post: NO\r\n", "", "newsletters"),
            ("shop", "Precedence: bulk\r\n", "", "newsletters"),
            ("bank", GENERATED, "", "notifications"),
            ("No-Reply", "", "", "notifications"),
            ("notifications", POST, "", "notifications"),
        ):
            raw = f"From: {sender}@example.org\r\n{fields}\r\ntext".encode()
            found = category_of(summarize(raw, len(raw)), Sorting(), MailFilter([], move_to=folder))
            self.assertEqual(found, expected, raw)

    def test_snippets_lose_only_the_marks_of_markdown(self):
        marked = (
            "# News **Bold** and *so* --- ## Next `x` [here](https://a.example) [cut](https://a…"
        )
        self.assertEqual(shown_snippet(marked), "News Bold and so Next x here cut")
        plain = "2 * 3 * 4, a*b*c, room # 5, *.txt or *.md, __init__ [sic](really), card **** 1234"
        self.assertEqual(shown_snippet(plain), plain)


class SortingTests(MailCase):
    async def setUp(self):
        await super().setUp()
        self.cloud = self.frontend.context.cloud
        self.box = self.cloud.mail.mailbox("bob")

    async def arrive(self, sender, fields="", topic="", owner="bob"):
        await self.cloud.mail.delivery.deliver(
            [owner], await self.entry(sender, fields, topic, owner)
        )

    async def entry(self, sender, fields="", topic="", owner="bob"):
        writer = await self.bodies().open()
        key = writer.message_id
        fields += f"References: <{topic}@x>\r\n" if topic else ""
        raw = f"From: {sender}@example.org\r\nMessage-ID: <{key}@x>\r\n{fields}\r\ntext".encode()
        await writer.write(raw)
        await writer.finish([f"inbox/{owner}"])
        return NewEntry(key, key, summarize(raw, len(raw)), "x@y.org")

    async def uids(self, path="/mail"):
        """Return the UIDs of the rows on all pages."""
        answer = await self.bob.get(path)
        self.assertEqual(answer.status, 200)
        found = list(map(int, re.findall(r'data-uid="(\d+)"', answer.text)))
        older = re.search('rel="next" href="(.*?)"', answer.text)
        return found + await self.uids(older[1]) if older else found

    async def lists(self):
        return [await self.uids(f"/mail{each}") for each in ("", "/newsletters", "/notifications")]

    async def post(self, path, **fields):
        page = (await self.bob.get("/mail")).text
        token = re.search('name="csrf" content="(.*?)"', page)[1]
        headers = {"Content-Type": "application/json", "X-CSRF-Token": token}
        answer = await self.bob.send("POST", path, json.dumps(fields).encode(), headers)
        self.assertEqual(answer.status, 200)
        return answer.text

    async def check_new(self, *uids):
        state = json.loads((await self.bob.get("/notifications/state")).text)
        self.assertEqual(state["counts"]["mail"], len(uids))
        own = {each for each in state["urls"].values() if each.startswith("/mail/inbox")}
        self.assertEqual(own, {f"/mail/inbox/{uid}" for uid in uids})
        self.assertRegex((await self.bob.get("/mail")).text, f'id="unread"[^>]*>{len(uids)}<')

    async def test_old_and_new_mail_is_apart_only_while_that_is_chosen(self):
        self.patch(sorter, "MESSAGES_PER_STEP", 2)
        for sender, fields in (("shop", NEWS), ("ann", POST), ("bank", GENERATED)):
            await self.arrive(sender, fields)
        self.assertEqual(await self.lists(), [[3, 2, 1], [], []])
        await self.bob.post("/mail/sorting", {"apart": "yes"})
        await self.cloud.mail.sorter(self.box).run_job()
        await self.arrive("shop", NEWS)
        self.assertEqual(await self.lists(), [[2], [4, 1], [3]])
        await self.check_new(2)
        self.assertEqual(
            ((await self.box.folder("inbox")).unseen, await self.box.labels()), (4, ())
        )
        await self.bob.post("/mail/sorting", {"apart": ""})
        self.assertEqual(await self.uids(), [4, 3, 2, 1])
        await self.check_new(1, 2, 3, 4)

    async def test_settings_have_the_switch(self):
        is_on = 'name="apart"[^>]*checked'
        self.assertNotRegex((await self.bob.get("/mail/settings")).text, is_on)
        await self.bob.post("/mail/sorting", {"apart": "yes", "save": "yes"})
        self.assertRegex((await self.bob.get("/mail/settings")).text, is_on)

    async def test_mail_that_is_moved_imported_or_appended_later_is_sorted(self):
        self.patch(sorter, "MESSAGES_PER_STEP", 2)
        await self.arrive("shop", NEWS)
        await self.box.editor.move("inbox", [1], "archive")
        await self.bob.post("/mail/sorting", {"apart": "yes"})
        await self.box.row.jobs.cancel(SORTING, "bob")
        await self.box.editor.move("archive", [1], "inbox")
        old = [evolve(await self.entry(each), date=1.0) for each in ("ann", "no-reply")]
        await self.box.additions.add_imported("inbox", old)
        appended = evolve(await self.entry("paper", NEWS), return_path=None)
        await self.box.additions.add("inbox", appended)
        self.assertTrue(await self.box.row.jobs.find(SORTING, "bob"))
        self.assertIsNone(await self.cloud.mail.sorter(self.box).run_job())
        self.assertEqual(await self.lists(), [[3], [5, 2], [4]])

    async def test_correction_applies_to_old_and_new_mail_and_can_be_undone(self):
        await self.bob.post("/mail/sorting", {"apart": "yes"})
        for sender, fields in (("shop", NEWS), ("Shop", GENERATED), ("paper", NEWS)):
            await self.arrive(sender, fields)
        undo = await self.post("/mail/sorting/senders", messages=[["inbox", 1]], category="people")
        await self.arrive("shop", NEWS)
        self.assertEqual(await self.lists(), [[4, 2, 1], [3], []])
        await self.post("/mail/sorting/senders", **json.loads(undo))
        self.assertEqual(await self.lists(), [[], [4, 3, 1], [2]])

    async def test_selecting_the_whole_inbox_spares_what_is_apart(self):
        self.patch(_views, "MESSAGES_PER_PAGE", 1)
        await self.bob.post("/mail/sorting", {"apart": "yes"})
        for fields in ("", NEWS, ""):
            await self.arrive("ann", fields)
        self.assertEqual(await self.uids(), [3, 1])
        selection = attribute((await self.bob.get("/mail")).text, "selection")
        begun = await self.post("/mail/change", action="move", target="trash", **selection)
        await self.post("/mail/change", **attribute(begun, "next"))
        self.assertEqual(await self.lists(), [[], [2], []])

    async def test_replies_to_a_muted_conversation_are_quiet_until_it_is_unmuted(self):
        await self.arrive("ann", topic="party")
        await self.post("/mail/mute", messages=[["inbox", 1]], is_muted=True)
        await self.box.editor.move("inbox", [1], "archive")
        await self.arrive("carl", topic="party")
        await self.arrive("carl", NEWS, topic="other")
        self.assertEqual((await self.uids(), await self.uids("/mail/muted")), ([3], [2]))
        await self.check_new(3)
        await self.post("/mail/mute", messages=[["inbox", 2]], is_muted=False)
        await self.arrive("ann", topic="party")
        self.assertEqual((await self.uids(), await self.uids("/mail/muted")), ([4, 3], []))

    async def test_reply_with_a_new_subject_is_not_muted(self):
        await self.arrive("ann", "Subject: Party\r\n")
        await self.post("/mail/mute", messages=[["inbox", 1]], is_muted=True)
        [first] = await self.box.get_many("inbox", [1])
        parent = f"In-Reply-To: {first.entry.message_id}\r\n"
        for subject in ("AW: [choir] Party", "Your contract"):
            await self.arrive("ann", f"{parent}Subject: {subject}\r\n")
        self.assertEqual((await self.uids(), await self.uids("/mail/muted")), ([3], [2]))
        await self.check_new(3)

    async def test_row_tells_that_its_conversation_has_a_draft(self):
        async def count_marks():
            return [
                (await self.bob.get(x)).text.count(">Draft<") for x in ("/mail", "/mail/unread")
            ]

        for topic in ("party", "other"):
            await self.arrive("ann", topic=topic)
        self.assertEqual(await count_marks(), [0, 0])
        await self.box.additions.add("drafts", await self.entry("bob", topic="party"))
        self.assertEqual(await count_marks(), [1, 1])
        await self.box.editor.move("drafts", [1], "trash")
        self.assertEqual(await count_marks(), [0, 0])

    async def test_pages_count_only_the_own_inbox(self):
        await self.cloud.groups.create("info", members=["bob"])
        await self.cloud.groups.update("info", has_mailbox=True)
        await self.arrive("ann")
        await self.arrive("ann", owner="info")
        await self.check_new(1)
        self.assertEqual((await self.cloud.notifications.news("bob")).counts["mail"], 2)

    async def test_view_has_each_conversation_once_on_all_its_pages(self):
        self.patch(_views, "MESSAGES_PER_PAGE", 2)
        for topic in "abacdbaaa":
            await self.arrive("ann", topic=topic)
        await self.box.editor.move("inbox", [1], "archive")
        await self.box.editor.mark("inbox", [6], unread=False)
        self.assertEqual(await self.uids("/mail/unread"), [9, 5, 4, 2])
        await self.bob.post("/mail/unread/view", {"conversations": ""})
        self.assertEqual(await self.uids("/mail/unread"), [9, 8, 7, 5, 4, 3, 2, 1])

    async def test_row_of_a_view_stands_for_all_its_folders_but_no_later_reply(self):
        for _ in range(5):
            await self.arrive("ann", topic="party")
        await self.box.editor.change_flags("inbox", [1, 4], frozenset({FLAGGED}).union)
        await self.box.editor.move("inbox", [1, 2], "archive")
        ends = attribute((await self.bob.get("/mail/starred")).text, "ends")
        await self.arrive("ann", topic="party")
        await self.post("/mail/change", action="read", messages=ends, conversations=1, folders=ends)
        self.assertEqual(sum(each.unseen for each in await self.box.folders()), 1)
        await self.check_new(6)


def attribute(page, name):
    return json.loads(html.unescape(re.search(f'data-{name}="(.*?)"', page)[1]))
