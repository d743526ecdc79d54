"""Labels, views, folders in the sidebar, and filters for existing mail."""

import html
import json
import re
from random import Random

from attrs import evolve
from msgspec.structs import replace

from penncloud.services.mail import filter_runs
from penncloud.services.mail.conversations import index
from penncloud.services.mail.conversations.lists import Conversations
from penncloud.services.mail.leaving import MailTransfer
from penncloud.services.mail.mailbox import labels, views
from penncloud.services.mail.mailbox.cells import DELETED, FLAGGED, SEEN
from penncloud.services.mail.mailbox.labels import LABELS
from penncloud.services.mail.mailbox.listings import store_listings
from penncloud.services.mail.mailbox.row import MAINTENANCE
from penncloud.services.mail.settings.mail_settings import read_settings
from penncloud.services.migrations.mail import MailConverter
from tests.harness.costs import count_reads
from tests.harness.memory_table import READS
from tests.web.mail.mail_case import MailCase


def attribute(page, name):
    return json.loads(html.unescape(re.search(f'{name}="([^"]*)"', page)[1]))


class OrganizingCase(MailCase):
    async def setUp(self):
        await super().setUp()
        self.cloud = self.frontend.context.cloud
        self.box = self.cloud.mail.mailbox("bob")

    async def add(self, number, *flags, folder="inbox", head="From: Ann <ann@example.org>"):
        """Add a message as an app does. `number` is its date, and in its subject."""

        async def content():
            yield f"{head}\r\nMessage-ID: <{number}@x>\r\nSubject: n{number}n\r\n\r\ntext".encode()

        async with self.box.storing(content()) as stored:
            await self.box.additions.add(
                folder, evolve(stored, flags=frozenset(flags), date=number)
            )

    async def page(self, path):
        answer = await self.bob.get(path)
        self.assertEqual(answer.status, 200)
        return answer.text

    async def listed(self, path):
        return list(dict.fromkeys(map(int, re.findall(r"\bn(\d+)n\b", await self.page(path)))))

    async def flags(self, folder="inbox"):
        return {int(each.entry.date): each.flags async for each in self.box.all(folder)}

    async def send(self, **change):
        headers = {"X-CSRF-Token": self.bob.csrf, "Content-Type": "application/json"}
        return await self.bob.send("POST", "/mail/change", json.dumps(change).encode(), headers)

    async def complete(self, **change):
        """Return the change that undoes it."""
        page = (await self.send(**change)).text
        following = attribute(page, "data-next")
        return await self.complete(**following) if "<progress" in page else following

    async def save(self, kind, **fields):
        return await self.bob.post(f"/mail/settings/{kind}", fields)


class LabelTests(OrganizingCase):
    async def tags(self, path="/mail"):
        return re.findall(r'data-keyword="[^>]*>([^<]*)', await self.page(path))

    async def test_keywords_that_apps_keep_for_themselves_are_no_labels(self):
        await self.add(1, "LOADREMOTEIMAGES", "has_cal", "HasAttachment", "DTAG_image", "Taxes")
        self.assertEqual(await self.tags(), ["Taxes"])
        self.assertEqual([x.title for x in await self.box.labels()], ["Taxes"])

    async def test_keywords_of_apps_are_labels_in_any_case(self):
        await self.add(1, "$Label1", "NonJunk", "$Forwarded", "Taxes")
        await self.add(2, folder="archive")
        await self.box.editor.change_flags("archive", [1], lambda old: old | {"TAXES", "b&apw-ro"})
        self.assertEqual([x.title for x in await self.box.labels()], ["Important", "Taxes", "Büro"])
        for path in ("/mail", "/mail/inbox/1", "/mail/search?q=n1n", "/mail/label-$label1"):
            self.assertEqual(await self.tags(path), ["Important", "Taxes"], path)
        self.assertEqual(await self.listed("/mail/label-taxes"), [2, 1])
        self.assertEqual(await self.listed("/mail/label-b~26apw-ro"), [2])
        await self.complete(action="unlabel", label="taxes", messages=[["archive", 1]])
        self.assertEqual(await self.flags("archive"), {2: {"b&apw-ro"}})

    async def test_keywords_of_an_earlier_release_are_found_by_a_list_or_the_upkeep(self):
        await self.add(1, "near")
        await self.add(2, "far", folder="archive")
        for find in (lambda: self.page("/mail"), lambda: views.maintain_views(self.box)):
            await self.box.row.write([LABELS.delete()])
            await find()
            self.assertEqual([each.name for each in await self.box.labels()], ["Far", "Near"])

    async def test_undo_keeps_the_label_of_a_message_that_had_it(self):
        await self.add(1, "Taxes")
        await self.add(2)
        both = [["inbox", 1], ["inbox", 2]]
        undo = await self.complete(action="label", label="taxes", messages=both)
        self.assertEqual(await self.flags(), {1: {"Taxes"}, 2: {"taxes"}})
        await self.complete(**undo)
        self.assertEqual(await self.flags(), {1: {"Taxes"}, 2: set()})

    async def test_only_labels_can_be_set(self):
        await self.add(1)
        for label in ("", DELETED, "$answered-by-alice", "a b", "a)", "ü"):
            answer = await self.send(action="label", label=label, id="ab", messages=[["inbox", 1]])
            self.assertIn(answer.status, (400, 422), label)
        answer = await self.send(action="label", label="unknown", messages=[["inbox", 1]])
        self.assertEqual((answer.status, await self.flags()), (404, {1: set()}))

    async def test_a_conversation_keeps_its_label_when_a_reply_arrives(self):
        await self.add(1, "taxes")
        await self.add(2, head="In-Reply-To: <1@x>\r\nSubject: [n2n] Re:")
        self.assertEqual((await self.listed("/mail"), await self.tags()), ([2], ["Taxes"]))
        await self.complete(
            action="unlabel", label="taxes", messages=[["inbox", 2]], conversations=2
        )
        self.assertEqual(await self.tags(), [])

    async def test_the_conversion_adds_labels_to_conversations_that_0_5_has_indexed(self):
        await self.add(1, "taxes")
        await self.add(2, head="In-Reply-To: <1@x>\r\nSubject: [n2n] Re:")
        await self.page("/mail")
        row = self.box.row.index
        for each in await row.page(index._PARTS, 10):
            await row.put(each.column, {"inbox": replace(each.value["inbox"], labels={})})
        old = await row.get(index.PROGRESS)
        await row.put(index.PROGRESS, index.Progress(old.created, old.version, old.last_uids))
        self.assertEqual(await self.tags("/mail/inbox"), [])
        await MailConverter(self.cloud).convert_old_owner("bob", 12)
        await Conversations(self.box, self.box.row.jobs).maintain()
        self.assertEqual(await self.tags("/mail/inbox"), ["Taxes"])
        self.assertIn("2 messages, 2 unread", await self.page("/mail/inbox"))

    async def test_a_tag_whose_name_was_not_guessed_gets_it_when_the_user_types_it(self):
        await self.add(1, "&xevpxa-", "a_b")
        for name in ("工作", "A/b"):
            await self.save("labels", name=name)
        self.assertEqual([x.title for x in await self.box.labels()], ["工作", "A b", "A/b"])

    async def test_a_renamed_label_keeps_its_keyword(self):
        await self.add(1, "taxes")
        await self.save("labels", id="taxes", name="<b>Money", colour="3")
        for name in ("Taxes", "TAXES", "Work", "Junk", "$5"):
            await self.save("labels", name=name)
        found = [each.keyword for each in await self.box.labels()]
        self.assertEqual(found, ["taxes", "taxes_1", "$label2", "junk_1", "5_1"])
        self.assertEqual(await self.tags(), ["&lt;b&gt;Money"])
        for name in ("work", " ", "x" * 61, "a\x01"):
            self.assertEqual((await self.save("labels", id="taxes", name=name)).status, 409)

    async def test_apps_leave_room_for_the_labels_of_the_user(self):
        self.patch(labels, "MAX_ADOPTED", 2)
        self.patch(labels, "MAX_LABELS", 3)
        await self.add(1, *"abcd")
        self.assertEqual([(await self.save("labels", name=x)).status for x in "xy"], [303, 409])

    async def test_a_deleted_label_leaves_all_messages_and_filters_until_undo(self):
        await self.save("filters", field="from", text="ann", label="Taxes")
        await self.add(1, "taxes", SEEN)
        await self.add(2, "taxes", DELETED, folder="trash")

        async def state():
            await views.maintain_views(self.box)
            [rule] = (await read_settings(self.box)).filters
            return (
                await self.box.labels(),
                tuple(rule.keywords),
                await self.flags() | await self.flags("trash"),
            )

        before = await state()
        undo = await self.complete(action="delete-label", label="taxes")
        self.assertEqual(await state(), ((), (), {1: {SEEN}, 2: {DELETED}}))
        self.assertEqual((await self.bob.get("/mail/label-taxes")).status, 404)
        await self.complete(**undo)
        self.assertIn("Delete the label", (await self.save("labels", id="taxes", delete="1")).text)
        self.assertEqual(await state(), before)
        await self.save("labels", id="taxes", delete="1", confirmed="1")
        self.assertEqual(await self.box.labels(), ())

    async def test_labels_follow_their_messages_to_a_group_and_to_an_heir(self):
        await self.cloud.groups.create("info", members=["bob"])
        await self.cloud.groups.update("info", has_mailbox=True)
        label = await self.box.label_list.create("工作", 3)
        await self.add(1, label.keyword)
        await self.complete(action="move", target="archive", messages=[["inbox", 1]])
        await self.complete(action="move", target="info/inbox", messages=[["archive", 1]])
        self.assertEqual(
            await self.tags(f"/mail/@info/{views.label_view(label.keyword)}"), ["工作"]
        )
        new_owner = self.cloud.mail.mailbox("alice")
        await MailTransfer(self.cloud.mail.mailbox("info"), new_owner).run()
        self.assertEqual(await new_owner.labels(), [label])

    async def test_search_finds_labels_and_still_folders(self):
        await self.add(1, "$label4", "taxes")
        await self.add(2, "$label4")
        await self.add(3, folder=(await self.box.folder_list.create("Taxes")).id)
        for query, found in {
            "label:to-do": [2, 1],
            "label:taxes": [3, 1],
            "in:taxes": [3],
            "label:%22To+Do%22+-label:taxes+text": [2],
        }.items():
            self.assertEqual(await self.listed(f"/mail/search?q={query}"), found, query)


class ViewTests(OrganizingCase):
    async def test_views_have_all_folders_but_junk_and_trash(self):
        for number, folder in enumerate(("archive", "inbox", "sent", "junk", "trash")):
            await self.add(number, FLAGGED, folder=folder)
        await self.add(5, FLAGGED, DELETED)
        await self.add(6, SEEN)
        self.assertEqual(await self.listed("/mail/starred"), [2, 1, 0])
        self.assertEqual(await self.listed("/mail/unread"), [1, 0])
        self.assertEqual((await self.bob.get("/mail/unread?before=x")).status, 400)

    async def fill(self, first, count):
        for number in range(count):
            await self.add(first + number * 7 % count, folder=("inbox", "archive")[number % 2])

    async def test_pages_follow_the_dates_and_all_can_be_selected(self):
        self.patch(views, "MAX_DATED_AT_ONCE", 40)
        self.patch(views, "_BITS", 3)
        self.patch(views, "_MASK", 7)
        await self.fill(0, 60)
        self.assertIn("data-incomplete", await self.page("/mail/unread"))
        page = await self.page("/mail/unread")
        self.assertNotIn("data-incomplete", page)
        older = re.search('rel="next" href="([^"]*)"', page)[1]
        found = await self.listed("/mail/unread") + await self.listed(older)
        self.assertEqual(found, list(range(59, -1, -1)))
        await self.add(99)
        await self.complete(action="read", **attribute(page, "data-selection"))
        self.assertEqual(await self.listed("/mail/unread"), [99])
        await views.maintain_views(self.box)
        self.assertFalse(await self.box.row.index.has_any(views._DATES))

    async def test_a_longer_view_reads_no_more(self):
        reads, costs = count_reads(self.frontend.table, b"mail"), []
        for first in (100, 0):
            await self.fill(first, 60)
            await self.cloud.mail.index(self.box).update()
            await self.cloud.mail.conversations(self.box).page(await self.box.folders(), "inbox")
            await views.maintain_views(self.box)
            reads.clear()
            self.assertEqual((await self.listed("/mail/unread"))[0], 159)
            costs.append(dict(reads))
        self.assertEqual(*costs)

    def use_small_blocks(self):
        for name, value in (("_BITS", 3), ("_MASK", 7), ("_SHORT_VIEW", 0)):
            self.patch(views, name, value)

    async def maintain(self):
        await store_listings(self.box)
        await views.maintain_views(self.box)

    async def view(self, before=None):
        folders = await self.box.folders()
        return await views.read_view(self.box, folders, views.UNREAD, before=before, limit=5)

    async def test_page_and_upkeep_read_only_the_dates_that_they_need(self):
        self.use_small_blocks()
        for number in range(63):
            await self.add(number)
        await self.maintain()
        await self.box.editor.mark("inbox", [20], unread=False)
        cells = []
        self.frontend.table.after(READS, lambda _, read: cells.extend(getattr(read, "cells", ())))
        for work in (self.maintain, self.view):
            cells.clear()
            await work()
            self.assertEqual(sum(each.col.startswith(b"view/") for each in cells), 1)

    async def test_pages_are_right_with_current_and_outdated_periods(self):
        self.use_small_blocks()
        chance = Random(1)
        for number in range(70):  # Periods overlap, and dates repeat.
            await self.add(number // 4 + chance.randrange(6))
        for step in range(8):
            await self.box.editor.mark("inbox", chance.sample(range(70), 9), unread=step > 3)
            if step % 2 == 0:
                await self.maintain()
            pages = [await self.view()]
            while pages[-1].older:
                pages.append(await self.view(pages[-1].older))
            messages, _ = await self.box.page("inbox", limit=100)
            self.assertEqual(
                [x for page in pages for x in page.messages], [x for x in messages if x.unread]
            )

    async def test_an_incomplete_view_has_the_upkeep_run_at_once(self):
        self.patch(views, "MAX_DATED_AT_ONCE", 1)
        await self.fill(0, 2)
        await self.view()
        self.assertLessEqual(
            (await self.cloud.jobs.find(MAINTENANCE, "bob")).due, self.box.row.now()
        )


class FolderTests(OrganizingCase):
    async def test_sidebar_shows_each_folder_below_its_parent(self):
        await self.save("folders", name="Work/2026")
        page = (await self.save("folders", name="Bills", parent="inbox", answer="sidebar")).text
        paths = re.findall('data-path="([^"]*)"', page)
        self.assertEqual(paths[:2] + paths[-2:], ["INBOX", "INBOX/Bills", "Work", "Work/2026"])

    async def test_trash_takes_folders_of_the_same_name_and_a_repeated_request(self):
        for expected in ("Trash/Old", "Trash/Old (2)"):
            folder = await self.box.folder_list.create("Old")
            self.assertEqual(
                (await self.save("folders", id=folder.id, name="Old", parent=folder.id)).status, 409
            )
            for _ in range(2):
                await self.save("folders", id=folder.id, name="Old", parent="trash")
            self.assertEqual((await self.box.folder(folder.id)).folder.name, expected)


class FilterTests(OrganizingCase):
    async def press(self, page):
        """Press the button of a run until it is complete."""
        fields = re.findall('"hidden" name="(apply|run)" value="([^"]*)"', page)
        page = (await self.save("filters", **{name: html.unescape(x) for name, x in fields})).text
        return await self.press(page) if "<progress" in page else page

    async def test_a_filter_labels_new_mail(self):
        await self.save("filters", field="from", text="alice", label="Work")
        await self.write(self.alice, to="bob", subject="Hi", text="Hi")
        self.assertEqual((await self.box.get("inbox", 1)).flags, {"$label2"})
        settings = await read_settings(self.box)
        self.assertEqual(settings.without_targets(["x@example.org"]), settings)

    async def test_filters_lose_a_deleted_label(self):
        for text, label in (("alice", "B"), ("ben", "C"), ("ben", "D")):
            await self.save("filters", field="from", text=text, label=label)
        await self.write(self.alice, to="bob", subject="Hi", text="Hi")
        self.assertEqual((await self.box.get("inbox", 1)).flags, {"b"})
        for deleted, left in (("c", ["b", "", "d"]), ("d", ["b", "", ""]), ("b", ["", "", ""])):
            await self.complete(action="delete-label", label=deleted)
            filters = (await read_settings(self.box)).filters
            self.assertEqual(["".join(each.keywords) for each in filters], left)
        await self.write(self.alice, to="bob", subject="Again", text="Hi")
        self.assertEqual((await self.box.get("inbox", 2)).flags, set())

    async def test_a_filter_like_a_message_has_its_list_or_sender(self):
        await self.add(1)
        await self.add(2, head="From: ann@example.org\r\nList-Id: News <news.example.org>")
        for uid, text in ((1, "ann@example.org"), (2, "news.example.org")):
            self.assertIn(
                f'value="{text}"', await self.page(f"/mail/settings/filter?like=inbox/{uid}")
            )
        for like, status in (("inbox/3", 404), ("a/b/1", 400)):
            self.assertEqual(
                (await self.bob.get(f"/mail/settings/filter?like={like}")).status, status
            )
        await self.save(
            "filters", field="list", text="news.example.org", test="is", star="1", existing="1"
        )
        self.assertEqual(await self.flags(), {1: set(), 2: {FLAGGED}})

    async def test_existing_mail_is_changed_in_steps_but_not_forwarded_and_can_be_restored(self):
        self.patch(filter_runs, "MESSAGES_PER_STEP", 2)
        self.patch(filter_runs, "MAX_STEPS_AT_ONCE", 1)
        await self.add(1, SEEN)
        await self.add(2, head="From: ben@example.org")
        folders = ("inbox", "archive", "sent", "trash")
        for number, folder in enumerate(folders, 3):
            await self.add(number, folder=folder)
        before = [await self.flags(each) for each in folders]
        actions = {"folder": "archive", "mark_read": "1", "label": "Ann", "forward_to": "alice"}
        first = await self.save("filters", field="from", text="ann", existing="1", **actions)
        self.assertIn("<progress", first.text)
        page = await self.press(first.text)
        self.assertIn("changed 3 messages", page)
        self.assertEqual(await self.flags("archive"), {x: {SEEN, "ann"} for x in (1, 3, 4)})
        await self.process_queue()
        self.assertEqual((await self.cloud.mail.mailbox("alice").folder("inbox")).messages, 0)
        await self.press(page)
        self.assertEqual([await self.flags(each) for each in folders], before)

    async def test_only_a_stored_filter_is_applied(self):
        await self.add(1)
        rule = json.dumps({"conditions": [{"field": "from", "text": "ann"}], "labels": [DELETED]})
        self.assertEqual((await self.save("filters", apply=rule)).status, 409)
        self.assertEqual((await self.save("filters", apply=rule, run="{")).status, 400)
        self.assertEqual(await self.flags(), {1: set()})
