"""The messages on a channel's page: windows, threads, changes and the read position."""

import re

from penncloud.services.chat.history import PAGE_SIZE
from penncloud.services.chat.model import GENERAL
from penncloud.services.chat.posting.flood import PER_SECOND
from penncloud.web.chat._rendering import rendered
from tests.harness.chat import attach, fill_lists, flood, latest, say
from tests.harness.costs import CostCase
from tests.web.chat.case import PAGE, MessagesCase, shown


class FullListTests(MessagesCase):
    async def test_writing_in_a_channel_that_cannot_be_joined_is_refused_with_the_reason(self):
        await self.cloud.chat.channels.create("grace", "lab")
        await fill_lists(self.cloud, ["ada"], room=0)
        new = {"id": "12345678", "text": "hello"}
        status, answer = await self.ask(await self.log_in("ada"), "/chat/c/lab/messages", new)
        self.assertEqual(status, 409)
        self.assertIn("which is the limit", str(answer))


class ReadingTests(MessagesCase):
    async def window(self, browser, query):
        _, found = await self.ask(browser, f"{PAGE}/messages?{query}")
        ids = [each["id"] for each in found["messages"]]
        self.assertEqual(shown("".join(each["html"] for each in found["messages"])), ids)
        return ids, found["older"], found["newer"]

    async def test_windows_join_without_gap_in_both_directions(self):
        ids, ada = await self.fill(2 * PAGE_SIZE + 10), await self.log_in("ada")
        seen, older, newer = await self.window(ada, f"around={ids[55]}")
        self.assertEqual(seen, ids[30:81])
        before, older, _ = await self.window(ada, f"before={older}")
        after, _, newer = await self.window(ada, f"after={newer}")
        self.assertEqual(([*before, *seen, *after], older, newer), (ids, "", ""))

    async def test_links_lead_through_the_history_without_scripts(self):
        ids, ada = await self.fill(PAGE_SIZE + 1), await self.log_in("ada")
        page = (await ada.get("/chat")).text
        self.assertEqual(shown(page), ids[1:])
        page = (await ada.get(re.search(r'href="([^"]+)">Older messages', page)[1])).text
        self.assertEqual(shown(page), ids[:1])
        page = (await ada.get(re.search(r'href="([^"]+)">Newer messages', page)[1])).text
        self.assertEqual(shown(page), ids[1:])

    async def test_thread_begins_with_its_message(self):
        (root,) = await self.fill(1)
        replies, ada = await self.fill(PAGE_SIZE + 1, root), await self.log_in("ada")
        self.assertEqual(await self.window(ada, f"thread={root}"), (replies[1:], replies[1], ""))
        first, older, _ = await self.window(ada, f"thread={root}&before={replies[1]}")
        self.assertEqual((first, older), ([root, replies[0]], ""))

    async def test_link_to_a_reply_shows_the_thread_beside_its_place(self):
        root, other = await self.fill(2)
        replies, ada = await self.fill(2, root), await self.log_in("ada")
        page = (await ada.get(GENERAL.url(replies[0]))).text
        self.assertEqual(shown(page), [root, other, root, *replies])
        self.assertIn("2 replies", page)

    async def test_link_to_a_deleted_message_shows_its_neighbours(self):
        ids, grace = await self.fill(3), await self.log_in("grace")
        await self.ask(grace, f"{PAGE}/messages/{ids[1]}/delete", {})
        for gone in (ids[1], f"{ids[1]}-{ids[2]}"):
            self.assertEqual(shown((await grace.get(GENERAL.url(gone))).text), ids[::2])
        self.assertEqual((await self.ask(grace, f"{PAGE}/panel?thread={ids[1]}"))[0], 404)
        self.assertEqual((await grace.get(GENERAL.url("nonsense"))).status, 400)

    async def test_new_line_follows_the_position_on_every_device(self):
        ids = await self.fill(3)
        phone, laptop = await self.log_in("ada"), await self.log_in("ada")

        async def after_the_line():
            return shown((await laptop.get("/chat")).text.partition("new-line")[2])

        await self.ask(phone, f"{PAGE}/read", {"message": ids[0]})
        self.assertEqual(await after_the_line(), ids[1:])
        await phone.post(f"{PAGE}/read", {"message": ids[2]})
        self.assertEqual(await after_the_line(), [])
        answer = await self.ask(phone, f"{PAGE}/unread", {"message": ids[2]})
        self.assertEqual((answer, await after_the_line()), ((200, {"read": ids[1]}), ids[2:]))

    async def test_opening_a_channel_ends_the_count_of_deleted_messages(self):
        chat, browser = self.cloud.chat, await self.log_in("ada")
        for _ in range(2):  # without and with a message that was read
            (deleted,) = await self.fill(1)
            await chat.messages.delete(await chat.channels.open("grace", "general"), deleted)
            await browser.get(PAGE)
            self.assertEqual([each.unread for each in await chat.lists.of("ada")], [0])
            (kept,) = await self.fill(1)
            await browser.get(PAGE)
            self.assertEqual([each.unread for each in await chat.lists.of("ada")], [1])
            await browser.post(f"{PAGE}/read", {"message": kept})

    async def test_a_conversation_tells_that_the_other_account_is_disabled(self):
        browser = await self.log_in("ada")
        url = (await self.cloud.chat.channels.direct("ada", ["grace"])).channel.url()
        for is_enabled in (False, True):
            await self.cloud.user_admin.set_enabled("admin", "grace", is_enabled)
            page = (await browser.get(url)).text
            self.assertEqual("This account is disabled" in page, not is_enabled)

    async def test_pages_with_the_used_space_show_the_attachments(self):
        await attach(self.cloud, "ada", "scan.txt", bytes(3000))
        ada, admin = await self.log_in("ada"), await self.log_in("admin")
        for browser, url in (
            (ada, "/file/storage"),
            (ada, "/account"),
            (admin, "/admin/users/ada"),
        ):
            self.assertIn("Files in chat take another 3.0 kB", (await browser.get(url)).text)
        self.assertNotIn("Files in chat", (await admin.get("/account")).text)

    async def test_days_and_groups_are_those_of_the_reader(self):
        await self.cloud.people.update("ada", time_zone="Europe/Berlin")
        self.now += 45 * 60  # 23:58 there
        for _ in range(3):
            await self.fill(1)
            self.now += 60
        page = (await (await self.log_in("ada")).get("/chat")).text
        parts = re.findall(r'class="separator">([\d-]+)|<article class="([^"]+)" data-id', page)
        self.assertEqual(
            ["".join(each) for each in parts],
            ["2023-11-14", "message", "message follows", "2023-11-15", "message"],
        )

    async def test_bots_and_former_members_cannot_be_taken_for_users(self):
        access = await self.cloud.chat.channels.open("ada", "general")
        await self.cloud.chat.messages.post(access, "a", "12345678", shown_as="<b>grace")
        await self.fill(1)
        await self.cloud.deletions.start("grace", actor="admin", erase_now=True)
        await self.cloud.deletions.complete("grace")
        bot, former = await rendered(self.frontend.context, GENERAL, await latest(self.cloud))
        self.assertIn("<bdi>&lt;b&gt;grace</bdi>", bot)
        self.assertIn("Bot created by <bdi>ada</bdi>", bot)
        self.assertIn('grace <span class="badge">(former member)', former)


class WritingTests(MessagesCase):
    async def test_repeated_post_is_stored_once(self):
        ada, new = await self.log_in("ada"), {"id": "12345678", "text": "once"}
        first, second = [await self.ask(ada, f"{PAGE}/messages", new) for _ in range(2)]
        (stored,) = await latest(self.cloud)
        self.assertEqual((first, shown(first[1]["html"])), (second, [stored.id]))

    async def test_refused_reply_stays_in_the_field_of_its_thread(self):
        (root,), ada = await self.fill(1), await self.log_in("ada")
        text = "long " * 1000
        answer = await ada.post(
            f"{PAGE}/messages", {"id": "12345678", "text": text, "thread": root}
        )
        channel, _, panel = answer.text.partition('class="side-panel"')
        self.assertEqual((answer.status, text in channel), (422, False))
        self.assertIn(f"{text}</textarea>", panel)
        self.assertIn("at most 4", panel)

    async def test_too_many_messages_get_a_reason(self):
        ada, new = await self.log_in("ada"), {"id": "12345678", "text": "precious"}
        self.frontend.reactor.freeze()
        flood(self, lambda: say(self.cloud, "ada", "x"))
        status, refusal = await self.ask(ada, f"{PAGE}/messages", new)
        answer = await ada.post(f"{PAGE}/messages", new)
        self.assertEqual((status, answer.status), (429, 429))
        self.assertIn("too fast", refusal["error"])
        self.assertIn("too fast", answer.text)
        self.assertIn("precious</textarea>", answer.text)

    async def test_changes_are_in_the_list_of_pins(self):
        _, pinned = await self.fill(2)
        grace, url = await self.log_in("grace"), f"{PAGE}/messages/{pinned}"
        await self.ask(grace, url, {"text": "**new**"})
        await self.ask(grace, f"{url}/reactions", {"emoji": "👍", "on": True})
        await self.ask(grace, f"{url}/pin", {"on": True})
        self.assertEqual(await self.ask(grace, url), (200, {"text": "**new**"}))
        html = (await self.ask(grace, f"{PAGE}/panel?pins=1"))[1]["html"]
        self.assertEqual(shown(html), [pinned])
        for part in ("<strong>new</strong>", "(edited)", "👍</span> 1", "Pinned by"):
            self.assertIn(part, html)

    async def test_others_can_neither_edit_nor_delete(self):
        (message,), ada = await self.fill(1), await self.log_in("ada")
        for path, body in (("", {"text": "mine"}), ("/delete", {})):
            self.assertEqual(
                (await self.ask(ada, f"{PAGE}/messages/{message}{path}", body))[0], 403
            )

    async def test_private_channel_is_closed_to_strangers_and_former_members(self):
        channels = self.cloud.chat.channels
        access = await channels.create("grace", "secret", is_private=True)
        message = (await say(self.cloud, "grace", "hidden", channel="secret")).id
        ada = await self.log_in("ada")
        requests = {
            "messages": None,
            f"messages/{message}": None,
            f"panel?thread={message}": None,
            "messages?": {"id": "12345678", "text": "a"},
            f"messages/{message}/reactions": {"emoji": "👍", "on": True},
            f"messages/{message}/pin": {"on": True},
            "read": {"message": message},
            "unread": {"message": message},
        }

        async def statuses():
            base = f"/chat/c/{access.channel.id}"
            return {(await self.ask(ada, f"{base}/{x}", y))[0] for x, y in requests.items()}

        self.assertEqual(await statuses(), {404})
        await channels.add(access, ["ada"])
        self.assertEqual(await statuses(), {200})
        await channels.remove(access, "ada")
        self.assertEqual(await statuses(), {404})


class WindowCostTests(CostCase):
    async def add(self, number):
        self.frontend.reactor.advance(2 / PER_SECOND)
        if number == 0:
            self.ids = []
        self.ids.append((await say(self.cloud, self.user, f"word{number:03}")).id)
        await say(self.cloud, self.user, f"reply{number:03}", thread=self.ids[0])

    async def requests(self):
        return {
            "link": ("word030", "GET", GENERAL.url(self.ids[30])),
            "older": ("word", "GET", f"{PAGE}/messages?before={self.ids[-1]}"),
            "thread": ("reply", "GET", f"{PAGE}/panel?thread={self.ids[0]}"),
        }

    async def test_cost_does_not_depend_on_the_number_of_messages(self):
        await self.check_costs(60, 120)
