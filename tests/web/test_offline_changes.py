"""A device gets only what has changed, and what it has queued affects only what its user saw."""

import html
import json
import re
from urllib.parse import urlencode

from msgspec.structs import replace

from penncloud.services.base.restoration import BACKUPS_ROW, RESTORED
from penncloud.services.identity.accounts import ACCOUNT
from penncloud.services.identity.rows import USER_ROWS
from penncloud.store.table import BACKUP_ROW
from penncloud.store.wire.limits import MAX_STAMP_ROWS
from penncloud.web.chat import _offline as chat_copies
from penncloud.web.mail._offline import KEPT_DAYS, MailCopies
from tests.harness.costs import count_reads
from tests.harness.memory_table import SCANS
from tests.tiers import second_tier
from tests.web.api.case import DAY_S
from tests.web.offline_case import ID, OfflineCase

CONTACTS = "/contacts/books/default/contacts"


class ChangesTests(OfflineCase):
    async def create_accounts(self):
        await super().create_accounts()
        self.versions, self.entries = {}, {}

    async def update(self):
        """Follow the changes like a device, and return them."""
        known = " ".join(f"{name}.{version}" for name, version in self.versions.items())
        answer = await self.browser.get(f"/offline/changes?{urlencode({'known': known})}")
        found = json.loads(answer.body)
        self.versions = found["versions"]
        for name, change in found["changes"].items():
            old = {} if change["removed"] is None else self.entries[name]
            kept = {key: each for key, each in old.items() if key not in change["removed"]}
            self.entries[name] = kept | {each["address"]: each for each in change["entries"]}
        return found["changes"]

    async def settle(self):
        """Update until the server has cached the lists."""
        for _ in range(3):
            await self.update()

    def places(self):
        entries = (each for name in self.versions for each in self.entries[name].values())
        return {place for each in entries for place in each["places"]}

    async def test_nothing_is_listed_or_sent_without_a_change(self):
        await self.receive(subject="Hi")
        await self.settle()
        self.patch(MailCopies, "items", None)
        self.assertEqual(await self.update(), {})

    async def test_no_change_takes_one_request_for_stamps_and_a_restore_is_seen(self):
        await self.settle()
        asked, row_stamps = [], self.cloud.table.row_stamps
        self.patch(
            self.cloud.table, "row_stamps", lambda x, **kw: asked.append(x) or row_stamps(x, **kw)
        )
        await self.update()
        [of_lists] = [each for each in asked if b"chat-lists/ada" in each]
        row = BACKUPS_ROW.open(self.cloud.table)
        self.assertIn(BACKUP_ROW, of_lists)
        await row.put(RESTORED, "17")
        answer = json.loads((await self.browser.get("/offline/changes")).body)
        self.assertEqual(answer["login"]["restore"], "17")

    @second_tier
    async def test_list_of_very_many_channels_is_cached(self):
        for number in range(MAX_STAMP_ROWS + 1):
            self.now += 60
            await self.ada.call("POST", "/chat/channels", {"name": f"room-{number}"})
        await self.settle()
        self.patch(chat_copies.ChatCopies, "items", None)
        self.assertEqual(await self.update(), {})

    async def test_new_message_brings_only_itself_and_its_folder(self):
        await self.receive(subject="First")
        await self.settle()
        await self.receive(subject="Second")
        changes = await self.update()
        places = [each["places"][0] for each in changes["mail"]["entries"]]
        self.assertEqual((list(changes), places), (["mail"], ["/mail/inbox", "/mail/inbox/2"]))
        self.assertEqual(self.places(), set(await self.by_place()))

    async def test_later_owner_of_the_name_has_another_identity(self):
        row = USER_ROWS.open(self.cloud.table, "grace")
        await row.put(ACCOUNT, replace(await row.get(ACCOUNT), tag="2"))
        await self.browser.log_in("grace")
        for _ in range(2):
            login = json.loads((await self.browser.get("/offline/session")).body)
            self.assertEqual((login["account"], login["identity"]), ("grace", "grace#2"))

    async def test_unknown_version_gets_all_entries(self):
        self.versions = {"mail": "unknown"}
        self.assertIsNone((await self.update())["mail"]["removed"])

    async def test_old_mail_drops_out_without_a_change_of_the_mailbox(self):
        await self.receive(subject="Old")
        self.now += (KEPT_DAYS - 1) * DAY_S
        await self.browser.log_in("ada")
        await self.settle()
        self.assertIn("/mail/inbox/1", self.places())
        self.now += 2 * DAY_S
        await self.update()
        self.assertNotIn("/mail/inbox/1", self.places())

    async def test_removed_member_loses_the_channel_at_once(self):
        await self.admin.call("POST", "/chat/channels", {"name": "secret", "private": True})
        await self.admin.call("PUT", "/chat/channels/secret/members/ada")
        await self.settle()
        self.assertIn("/chat/c/secret", self.places())
        await self.admin.call("DELETE", "/chat/channels/secret/members/ada")
        await self.update()
        self.assertNotIn("/chat/c/secret", self.places())

    async def test_most_recently_active_channels_are_kept(self):
        self.patch(chat_copies, "MAX_CHANNELS", 2)
        for name in "bcad":
            self.now += 60
            await self.ada.call("POST", "/chat/channels", {"name": name * 3})
            await self.ada.call("POST", f"/chat/channels/{name * 3}/messages", {"text": "Hi"})
        await self.update()
        kept = [name for name in "abcd" if f"/chat/c/{name * 3}" in self.places()]
        self.assertEqual(kept, ["a", "d"])

    async def test_a_message_makes_the_listing_read_only_its_channel(self):
        self.patch(chat_copies, "MAX_CHANNELS", 2)
        costs = []
        for numbers in (range(3), range(3, 12)):
            for number in numbers:
                await self.ada.call("POST", "/chat/channels", {"name": f"room{number}"})
            for _ in range(4):
                self.now += 60
                await self.ada.call("POST", "/chat/channels/room0/messages", {"text": "Hi"})
                scans = self.cloud.table.record(SCANS)
                await self.browser.get("/offline/items")
            costs.append(sum(each.row.startswith(b"chat/") for each in scans))
        self.assertEqual(costs[0], costs[1])

    async def test_address_book_sends_only_changed_rows(self):
        added = [await self.ada.call("POST", CONTACTS, {"full_name": x}) for x in ("Al", "Bo")]
        [cursor] = re.findall('data-cursor="([^"]+)"', await self.item("/contacts"))
        await self.ada.call("DELETE", f"{CONTACTS}/{added[0]['name']}")
        await self.ada.call("POST", CONTACTS, {"full_name": "Cy"})
        for since, names, replaced in ((cursor, ["Cy"], [2]), ("unknown", ["Bo", "Cy"], [])):
            query = urlencode({"key": "default", "since": since})
            page = (await self.browser.get(f"/offline/items/contacts?{query}")).text
            self.assertEqual(re.findall("<summary><bdi>([^<]*)", page), names)
            lists = re.findall('data-replaced="([^"]*)"', page)
            self.assertEqual([len(json.loads(html.unescape(x))) for x in lists], replaced)

    async def test_directory_is_read_once_for_all_devices_until_it_changes(self):
        async def names():
            page = (await self.browser.get("/offline/items/contacts?key=people")).text
            return re.findall("<summary><bdi>([^<]*)", page)

        reads = count_reads(self.cloud.table, b"")
        before = await names()
        first_cells = reads.pop("cells")
        self.assertEqual(await names(), before)
        self.assertLessEqual(reads["cells"], first_cells - 2 * len(before))
        await self.cloud.accounts.create_without_password("zoe")
        self.assertEqual(await names(), [*before, "zoe"])


class ConversationTests(OfflineCase):
    async def converse(self, subject, text):
        """Receive a message that follows up on the newest one in the inbox."""
        path = "/mail/mailboxes/ada/folders/inbox/messages"
        [newest, *_] = (await self.ada.call("GET", path))["messages"]
        await self.receive(subject=subject, text=text, in_reply_to=newest["message_id"])

    async def rows(self):
        return re.findall('<a href="/mail/inbox/([0-9]+)"', await self.item("/mail/inbox"))

    async def test_conversation_is_one_row_and_one_page_unless_the_user_lists_messages(self):
        await self.receive(subject="Other")
        await self.receive(subject="Trip", text="When?")
        await self.converse("Re: Trip", "On <Monday>")
        self.assertEqual(await self.rows(), ["3", "1"])
        self.assertRegex(await self.item("/mail/inbox/2"), r"(?s)When\?.*<dl>.*On &lt;Monday&gt;")
        await self.ada.call("PATCH", "/mail/view", {"conversations": False})
        self.assertEqual(await self.rows(), ["3", "2", "1"])

    async def test_archiving_takes_the_conversation_without_a_later_reply(self):
        await self.receive(subject="Trip")
        await self.converse("Re: Trip", "Seen")
        forms = re.findall('data-action="([^"]*)"', await self.item("/mail/inbox/2"))
        actions = [json.loads(html.unescape(each)) for each in forms]
        [move] = [each for each in actions if each["name"].startswith("move")]
        await self.converse("Re: Trip", "Later")
        await self.send(move["url"], json.dumps(move["fields"]))
        self.assertEqual([x for x in await self.by_place() if "/inbox/" in x], ["/mail/inbox/3"])


class QueuedTickTests(OfflineCase):
    async def post(self, url, fields, action_id=""):
        csrf = json.loads((await self.browser.get("/offline/session")).body)["csrf"]
        headers = {
            "content-type": "application/x-www-form-urlencoded",
            "accept": "application/json",
        }
        if action_id:
            headers["x-action-id"] = action_id
        body = urlencode(fields | {"csrf": csrf}).encode()
        return await self.browser.send("POST", url, body, headers)

    async def queue_tick(self):
        """Add a task with a subtask, and return the URL and the fields with which a page ticks it."""
        await self.post("/calendar/tasks", {"title": "Trip"})
        [url] = re.findall('data-gone-with="([^"]+)"', await self.item("/tasks"))
        self.parent = url.rpartition("/")[2]
        await self.post("/calendar/tasks", {"title": "Seen", "parent": self.parent})
        seen = re.findall(r'value="(\w+)" data-task-id', await self.item("/tasks"))
        return url, {"is_done": "1", "subtasks": "1", "seen": " ".join(seen)}

    async def open_tasks(self):
        return re.findall('aria-label="Done: ([^"]+)"', await self.item("/tasks"))

    async def test_subtask_that_was_added_meanwhile_stays_open(self):
        tick = await self.queue_tick()
        await self.post("/calendar/tasks", {"title": "Later", "parent": self.parent})
        self.assertEqual((await self.post(*tick, ID)).status, 200)
        self.assertEqual(await self.open_tasks(), ["Later"])

    async def test_task_that_was_rewritten_meanwhile_is_refused(self):
        tick = await self.queue_tick()
        path = f"/calendars/ada/default/{self.parent}"
        old = (await self.ada.browser.get(path)).body
        headers = {"content-type": "text/calendar"}
        await self.ada.browser.send("PUT", path, old.replace(b"Trip", b"Taxes"), headers)
        self.assertEqual((await self.post(*tick, ID)).status, 409)
        self.assertCountEqual(await self.open_tasks(), ["Taxes", "Seen"])
