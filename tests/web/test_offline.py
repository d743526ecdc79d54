"""What a device gets for reading offline, and the actions that it sends later."""

import html
import json
import re
from datetime import UTC, datetime

from penncloud.services.base.edits import NO_BASE
from penncloud.services.base.restoration import BACKUPS_ROW, RESTORED
from penncloud.services.identity.receipts import MAX_RECEIPTS, Receipts
from penncloud.store.table import Unavailable
from penncloud.web.files._offline import MAX_FILE_BYTES
from penncloud.web.mail._offline import KEPT_DAYS, MailCopies
from tests.web.api.case import DAY_S, basic
from tests.web.offline_case import ID, OfflineCase


class CopyTests(OfflineCase):
    async def test_own_message_from_the_outbox_is_not_unread(self):
        await self.admin.call("POST", "/chat/channels/general/messages", {"text": "News"})
        await self.send("/chat/c/general/messages", json.dumps({"id": ID, "text": "Mine"}))
        self.assertEqual((await self.ada.call("GET", "/chat/channels/general/read"))["unread"], 1)

    async def test_everything_that_is_listed_loads_and_marks_nothing_as_read(self):
        await self.receive(subject="<b>Hi", html='<p>Look<img src="https://example.org/a.png">')
        await self.admin.call("POST", "/chat/channels/general/messages", {"text": "<i>News"})
        before = await self.listing()
        for each in before:
            self.assertEqual((await self.browser.get(each["url"])).status, 200, each)
        self.assertEqual(await self.listing(), before)
        self.assertEqual(await self.unread(), 1)
        message = await self.item("/mail/inbox/1")
        self.assertIn("&lt;b&gt;Hi", message)
        frame = html.unescape(re.search('srcdoc="([^"]*)"', message)[1])
        self.assertIn("Look", frame)
        self.assertNotIn('src="https:', frame)
        self.assertIn("&lt;i&gt;News", await self.item("/chat"))

    async def test_failing_part_is_missing_and_holds_up_no_other(self):
        async def fail(source, request):
            raise Unavailable("away")

        await self.receive(subject="Hi")
        self.patch(MailCopies, "items", fail)
        self.assertEqual((await self.browser.get("/offline/items")).status, 200)
        places = await self.by_place()
        self.assertIn("/chat", places)
        self.assertNotIn("/mail/inbox/1", places)
        [mail] = [each for each in await self.listing() if "/kept/mail" in each["address"]]
        self.assertEqual((await self.browser.get(mail["url"])).status, 404)

    async def test_reader_needs_only_listed_files_and_has_no_token(self):
        reader = (await self.browser.get("/offline/reader")).text
        used = set(re.findall('"(/[^"]+\\.(?:js|css|svg))"', reader))
        self.assertTrue(used)
        self.assertLessEqual(used, {each["address"] for each in await self.listing()})
        csrf = json.loads((await self.browser.get("/offline/session")).body)["csrf"]
        self.assertNotIn(csrf, reader)

    async def test_items_and_reader_are_in_the_language_of_the_user(self):
        english = (await self.by_place())["/tasks"]
        self.browser.headers |= {"accept-language": "de", "accept": "application/json"}
        self.assertNotEqual((await self.by_place())["/tasks"]["version"], english["version"])
        self.assertIn("Aufgaben", await self.item("/tasks"))
        await self.test_reader_needs_only_listed_files_and_has_no_token()

    async def test_details_of_contacts_threads_and_replies_to_all_are_kept(self):
        card = {"full_name": "Bo", "phones": [{"value": "+1 555"}], "emails": [{"value": "b@c.de"}]}
        await self.ada.call("POST", "/contacts/books/default/contacts", card)
        self.assertIn('href="tel:+1555"', await self.item("/contacts"))
        messages = "/chat/channels/general/messages"
        root = await self.admin.call("POST", messages, {"text": "Lunch?"})
        before = (await self.by_place())["/chat"]
        await self.admin.call("POST", messages, {"text": "At noon", "thread": root["id"]})
        self.assertNotEqual((await self.by_place())["/chat"], before)
        self.assertIn("At noon", await self.item("/chat"))
        await self.receive(cc=["admin"], text="Plain")
        self.assertRegex(await self.item("/mail/inbox/1"), '(?s)Reply all.*value="[^"]*admin@')

    async def test_events_have_their_description_and_tell_of_missing_attachments(self):
        start = f"{datetime.fromtimestamp(self.now + DAY_S, UTC):%Y%m%dT%H%M%SZ}"
        event = (
            f"BEGIN:VCALENDAR\nVERSION:2.0\nBEGIN:VEVENT\nUID:a\nDTSTART:{start}\n"
            f"DESCRIPTION:<Door> 42{'x' * 3000}\nATTACH:https://example.org/map.pdf\n"
            "END:VEVENT\nEND:VCALENDAR\n"
        )
        headers = {"authorization": basic("ada"), "content-type": "text/calendar"}
        path = "/calendars/ada/default/a.ics"
        stored = await self.frontend.browser().send("PUT", path, event.encode(), headers)
        self.assertEqual(stored.status, 201)
        agenda = await self.item("/calendar")
        self.assertRegex(agenda, "&lt;Door&gt; 42x{1991}…")
        self.assertIn("Attachments · Not available offline", agenda)

    async def test_only_changed_items_get_new_versions(self):
        await self.receive(subject="First")
        before = await self.by_place()
        await self.receive(subject="Second")
        await self.ada.call("POST", "/contacts/books/default/contacts", {"full_name": "Bo"})
        changed = {x for x, item in (await self.by_place()).items() if item != before.get(x)}
        contacts = {"/contacts", "/contacts/books/default", "/contacts?book=default"}
        self.assertEqual(changed, {"/mail", "/mail/inbox", "/mail/inbox/2", *contacts})

    async def test_old_mail_and_parts_that_are_off_drop_out(self):
        await self.receive(subject="Old")
        places = {"/mail/inbox/1", "/chat"}
        self.assertLessEqual(places, set(await self.by_place()))
        parts = self.cloud.parts
        wanted = parts.states | {"chat": False}
        await self.cloud.settings.switch_parts("admin", wanted, parts.configured, NO_BASE)
        self.now += (KEPT_DAYS + 1) * DAY_S
        await self.browser.log_in("ada")
        self.assertFalse(places & set(await self.by_place()))
        self.assertEqual((await self.browser.get("/offline/items/chat")).status, 404)

    async def test_file_that_is_too_large_is_named_but_not_kept(self):
        for name, size in (("small.txt", 1), ("large.txt", MAX_FILE_BYTES + 1)):
            await self.ada.browser.send("PUT", f"/dav/{name}", bytes(size))
        await self.receive(subject="Hi")
        picker = (await self.browser.get("/file/picker?folder=root")).text
        chosen = "+".join(re.findall('data-url="(/f/[^"]+)" data-size', picker))
        urls = [each["url"] for each in await self.listing(f"?files={chosen}+nonsense")]
        self.assertEqual([x for x in urls if x.startswith("/files")], ["/files/small.txt?view=1"])
        self.assertEqual(urls[-1], "/files/small.txt?view=1")
        page = await self.browser.get(f"/offline/items/files?key={chosen}")
        self.assertIn("are not available offline", page.text)

    async def test_unknown_keys_are_not_found(self):
        for name in ("mail", "chat", "contacts", "other"):
            for key in ("x", "ada/x", "ada/inbox/9", "ada/inbox/9999999999", "//1", "ada/%00/1"):
                answer = await self.browser.get(f"/offline/items/{name}?key={key}")
                self.assertEqual(answer.status, 404, (name, key))


class ActionTests(OfflineCase):
    READ = '{"action": "read", "messages": [["inbox", 1]]}'

    async def test_repetition_after_days_does_not_undo_a_later_change(self):
        await self.receive(subject="Hi")
        await self.send("/mail/change", self.READ)
        self.assertEqual(await self.unread(), 0)
        await self.send("/mail/change", self.READ.replace("read", "unread"), "b" * 32)
        self.now += 10 * DAY_S
        self.assertEqual((await self.send("/mail/change", self.READ)).status, 204)
        self.assertEqual(await self.unread(), 1)

    async def test_refusal_is_not_taken_for_a_success_when_it_is_repeated(self):
        message = json.dumps({"id": ID, "text": "Hello"})
        for _ in range(2):
            self.assertEqual((await self.send("/chat/c/gone/messages", message)).status, 404)

    async def test_interrupted_action_is_repeated_only_while_that_is_safe(self):
        await self.receive(subject="Hi")
        for each in "ab":
            await Receipts(self.cloud.table, self.cloud.environment, "ada").begin(each * 32)
        self.now += DAY_S
        self.assertEqual((await self.send("/mail/change", self.READ)).status, 200)
        self.now += 2 * DAY_S
        self.assertEqual((await self.send("/mail/change", self.READ, "b" * 32)).status, 409)

    async def test_device_learns_of_a_restore(self):
        await BACKUPS_ROW.open(self.cloud.table).put(RESTORED, "17")
        login = json.loads((await self.browser.get("/offline/session")).body)
        self.assertEqual(login["restore"], "17")

    async def test_receipts_are_limited(self):
        self.assertEqual((await self.send("/mail/change", self.READ, "a" * 33)).status, 400)
        receipts = Receipts(self.cloud.table, self.cloud.environment, "ada")
        for number in range(MAX_RECEIPTS + 1):
            await receipts.begin(str(number))
            await receipts.complete(str(number))
        self.assertEqual([await receipts.begin(each) for each in "10"], [False, True])
