"""The pages that list, create and change channels, as a browser without scripts uses them."""

import html
import re

from tests.harness.chat import say
from tests.harness.costs import CostCase
from tests.web.api.case import ApiCase


class ChannelPageTests(ApiCase):
    async def create_accounts(self):
        await super().create_accounts()
        self.ada, self.grace = self.frontend.browser(), self.frontend.browser()
        for name, browser in (("ada", self.ada), ("grace", self.grace)):
            await browser.log_in(name)
            await browser.get("/chat")

    async def sidebar(self, browser):
        """Return the names in the list with their unread counts."""
        page = (await browser.get("/chat/frame")).text
        found = re.findall(r'class="name">(.*?)</bdi>.*?data-count>(\d+)', page)
        return {html.unescape(name): int(count) for name, count in found}

    async def go(self, browser, path, **fields):
        answer = await browser.post(path, fields)
        self.assertEqual(answer.status, 303, answer.text)
        return answer.header("location")

    async def test_meetings_are_offered_while_a_service_is_named(self):
        for service in ("meet.example.org", ""):
            await self.cloud.settings.change("admin", meeting_service=service)
            for path in ("/chat", "/chat/channels"):
                page = (await self.ada.get(path)).text
                self.assertEqual("Add a meeting link" in page, bool(service))

    async def test_a_channel_is_found_joined_muted_and_left(self):
        url = await self.go(self.ada, "/chat/new", name="Café Talk", topic="<b>Noon")
        self.assertEqual(url, "/chat/c/caf%C3%A9-talk")
        for path in ("/chat/channels", "/chat/list", "/chat/channels?q=%23Talk"):
            page = (await self.grace.get(path)).text
            self.assertIn("Join café-talk", page)
            self.assertIn("&lt;b&gt;Noon", page)
            self.assertEqual(page.count("<h1"), 1)
        self.assertIn("Join channel", (await self.grace.get(url)).text)
        await self.go(self.grace, f"{url}/join")
        await say(self.cloud, "ada", "Hello", channel="café-talk")
        self.assertEqual(await self.sidebar(self.grace), {"general": 0, "café-talk": 1})
        await self.go(self.grace, f"{url}/level", level="muted")
        self.assertIn("is-muted", (await self.grace.get("/chat/frame")).text)
        await self.go(self.grace, f"{url}/leave")
        self.assertEqual(await self.sidebar(self.grace), {"general": 0})

    async def test_an_added_member_is_notified_until_the_channel_is_opened(self):
        async def titles(user="grace"):
            return [
                each.title for each in (await self.cloud.notifications.news(user)).notifications
            ]

        url = await self.go(self.ada, "/chat/new", name="lab", members="grace ada")
        await say(self.cloud, "ada", "Hello", channel="lab")
        self.assertEqual((await titles(), await titles("ada")), (["ada added you to #lab"], []))
        await self.grace.get(url)
        await self.go(self.ada, f"{url}/add", members="grace")
        self.assertEqual((await titles(), (await self.sidebar(self.grace))["lab"]), ([], 1))
        await self.go(self.grace, f"{url}/leave")
        await self.go(self.ada, f"{url}/add", members="grace")
        self.assertEqual(await titles(), ["ada added you to #lab"])

    async def test_addresses_in_a_topic_are_links(self):
        url = await self.go(self.ada, "/chat/new", name="call", topic="1. <b> https://z.org/1.")
        self.assertIn('<bdi>1. &lt;b&gt; <a href="https://z.org/1"', (await self.ada.get(url)).text)

    async def test_a_refused_form_keeps_what_was_entered_and_creates_nothing(self):
        for fields, problem in (
            ({"name": "general"}, "There is already a channel #general."),
            ({"name": "a/b"}, "letters or digits"),
            ({"name": "lab", "members": "grace, nobody"}, "nobody"),
        ):
            answer = await self.ada.post("/chat/new", {**fields, "topic": "Kept", "private": "on"})
            self.assertEqual(answer.status, 400)
            self.assertRegex(answer.text, f'role="alert" id="problem">[^<]*{problem}')
            self.assertRegex(answer.text, r'(?s)value="Kept".*name="private" value="on" checked')
        self.assertEqual(await self.sidebar(self.ada), {"general": 0})

    async def test_a_removed_member_sees_nothing_of_a_private_channel(self):
        await self.go(
            self.ada, "/chat/new", name="hiring", private="on", topic="Kim", members="grace"
        )
        channel = (await self.cloud.chat.channels.open("grace", "hiring")).channel
        url = f"/chat/c/{channel.id}"
        lists = ("/chat/channels", "/chat/channels?q=hir", "/chat/switcher?q=hir")
        pages = (url, f"{url}/details", f"/chat/frame?channel={channel.id}", *lists)
        for path in pages:
            self.assertIn("hiring", (await self.grace.get(path)).text, path)
        self.assertEqual((await self.grace.post(f"{url}/remove", {"member": "ada"})).status, 403)
        await self.go(self.ada, f"{url}/remove", member="grace")
        for path in pages:
            self.assertNotRegex((await self.grace.get(path)).text, "hiring|Kim", path)
        for action in ("join", "add", "settings", "archive"):
            answer = await self.grace.post(f"{url}/{action}", {"members": "grace", "topic": ""})
            self.assertEqual(answer.status, 404)
        self.assertIn("Archive it first", (await self.ada.post(f"{url}/leave")).text)

    async def test_a_manager_renames_and_archives_and_a_member_sets_the_topic(self):
        url = await self.go(self.ada, "/chat/new", name="lab")
        await self.go(self.ada, f"{url}/add", members="Grace@penncloud")
        self.assertNotIn('name="name"', (await self.grace.get(f"{url}/details")).text)
        await self.go(self.grace, f"{url}/settings", topic="Engines")
        self.assertEqual((await self.grace.post(f"{url}/archive")).status, 403)
        await self.go(self.ada, f"{url}/settings", name="engines", topic="", visibility="private")
        url = await self.go(self.ada, "/chat/c/engines/archive")
        self.assertEqual(await self.sidebar(self.grace), {"general": 0})
        self.assertRegex((await self.grace.get("/chat/channels")).text, "(?s)Private.*Archived")
        self.assertNotIn("Unarchive", (await self.grace.get(url)).text)
        self.assertIn("Unarchive", (await self.ada.get(url)).text)
        await self.go(self.ada, f"{url}/unarchive")
        self.assertIn("engines", await self.sidebar(self.grace))

    async def test_a_conversation_appears_with_a_message_and_can_be_hidden_until_the_next(self):
        await self.cloud.people.update("ada", full_name="Ada <Lovelace>")
        url = (await self.ada.get("/chat/with/grace")).header("location")
        self.assertEqual(await self.go(self.ada, "/chat/direct", people="@grace"), url)
        self.assertEqual(await self.sidebar(self.grace), {"general": 0})
        for _ in range(2):
            await say(self.cloud, "ada", "Hello", channel=url.rpartition("/")[2])
            self.assertEqual(await self.sidebar(self.grace), {"general": 0, "Ada <Lovelace>": 1})
            await self.go(self.grace, f"{url}/close")
            self.assertEqual(await self.sidebar(self.grace), {"general": 0})
        await self.go(self.ada, "/chat/direct", people="grace admin")
        self.assertEqual(list(await self.sidebar(self.ada)), ["general", "admin, grace", "grace"])

    async def test_a_link_on_another_site_only_fills_in_the_form(self):
        answer = await self.ada.get("/chat/with/grace", sec_fetch_site="cross-site")
        self.assertIn('value="grace"', (await self.ada.get(answer.header("location"))).text)
        self.assertEqual(await self.sidebar(self.ada), {"general": 0})
        self.assertEqual((await self.ada.get("/chat/with/nobody")).status, 404)


class ChannelCostTests(CostCase):
    async def add(self, number):
        channels, name = self.cloud.chat.channels, f"user{number:03}"
        if number == 0:
            await channels.create(self.user, "lab")
        await self.cloud.accounts.create_without_password(name)
        await channels.create(name, f"of-{name}")
        await channels.add(await channels.open(self.user, "lab"), [name])

    async def requests(self):
        return {
            "channel": ("Members and settings", "GET", "/chat/c/lab"),
            "members": ("More members", "GET", "/chat/c/lab/details"),
            "everybody": ("More members", "GET", "/chat/c/general/details"),
            "browse": ("More channels", "GET", "/chat/channels"),
        }

    async def test_pages_read_as_much_with_more_members_and_channels(self):
        await self.check_costs(102, 115)
