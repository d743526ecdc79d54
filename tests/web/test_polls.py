"""Polls in chat and polls for a date, through the API and a browser without scripts."""

from penncloud.services.base.records import USED
from penncloud.services.chat.history import PAGE_SIZE
from penncloud.services.chat.model import audience_of
from penncloud.services.cooperation import Poll, Polls
from penncloud.services.forms.answers import Answers
from penncloud.services.forms.feature import FormsFeature
from penncloud.services.forms.rows import OWNER_ROWS, POLL_ROW
from tests.edits.open_form import OpenForm
from tests.edits.races import before_next_call
from tests.harness.guests import add_guest, guest_browser, record_notices
from tests.web.api.case import ApiCase
from tests.web.files.documents.case import DocumentCase

CHANNEL = "/chat/channels/club"
POLL = {"question": "Lunch?", "options": ["Soup <b>", "", " Rice", "Rice"]}


class ChatPollTests(ApiCase):
    async def post(self, poll=POLL):
        record_notices(self, self.cloud)
        self.guest, self.guest_name = (
            await guest_browser(self.frontend, full_name="Gina"),
            await add_guest(self.cloud),
        )
        self.owner = self.frontend.browser()
        await self.owner.log_in("ada")
        await self.owner.post(
            "/chat/new", {"name": "club", "private": "1", "members": "gina@outside.example"}
        )
        self.message = await self.ada.call("POST", f"{CHANNEL}/polls", poll, idempotency_key="1")
        self.page, self.form = (f"/{each}/{self.message['poll']}" for each in ("polls", "forms"))
        self.assertEqual(await self.vote("1"), 303)

    async def vote(self, option, **more):
        return (await self.guest.post(self.page, {"option": option, **more})).status

    async def votes(self):
        answers = (await self.ada.call("GET", f"{self.form}/answers"))["answers"]
        return [(each["user"], *each["values"]["vote"]) for each in answers]

    async def assert_deleted(self):
        self.assertFalse(
            await self.cloud.feature(FormsFeature).forms.row(self.message["poll"]).has_any()
        )
        self.assertFalse(await POLL_ROW.open(self.cloud.table).has_any())

    async def test_a_guest_votes_until_the_membership_ends(self):
        await self.post()
        self.assertIn(self.page, (await self.guest.get("/chat/c/club")).text)
        self.assertEqual(
            [await self.vote("2"), await self.vote("3"), await self.vote("", do="close")],
            [303, 422, 403],
        )
        self.assertRegex(
            (await self.guest.get(self.page)).text, '(?s)Soup &lt;b.*"2" checked.*Gina'
        )
        await self.ada.call("DELETE", f"{CHANNEL}/members/{self.guest_name}")
        self.assertEqual(
            (await self.vote("1"), await self.votes()), (404, [(self.guest_name, "2")])
        )

    async def test_ticks_from_two_devices_are_combined(self):
        await self.post({"question": "Days?", "options": list("ABCD"), "is_multiple": True})
        form = await OpenForm.load(self.guest, self.page, "option")

        async def tick(*options):
            form.fields["option"] = options
            self.assertEqual((await form.submit()).status, 303)

        await tick("1", "2")
        before_next_call(self, Answers, "submit", lambda: tick("1", "3"))
        await tick("1", "4")
        await tick()
        self.assertEqual(await self.votes(), [(self.guest_name, "2", "3", "4")])

    async def test_clearing_the_last_tick_keeps_a_simultaneous_vote(self):
        await self.post({"question": "Days?", "options": list("AB"), "is_multiple": True})
        form = await OpenForm.load(self.guest, self.page, "option")
        form.fields["option"] = ()
        # In the second round, the request finds no vote at first.
        for _ in range(2):
            before_next_call(self, Answers, "withdraw", lambda: self.vote("2"))
            self.assertEqual((await form.submit()).status, 303)
            self.assertEqual(await self.votes(), [(self.guest_name, "2")])
            await self.vote("", do="withdraw")
        await self.vote("1")
        await form.submit()
        self.assertEqual(await self.votes(), [])

    async def test_a_closed_poll_and_an_archived_channel_take_no_votes(self):
        await self.post()
        for path, action, status in (
            (self.page, "close", 409),
            (self.page, "reopen", 303),
            ("/chat/c/club/archive", "", 409),
        ):
            await self.owner.post(path, {"do": action})
            self.assertEqual(
                [await self.vote("", do="withdraw"), await self.vote("2")], [status] * 2
            )

    async def test_a_promoted_guest_keeps_one_vote(self):
        await self.post()
        await self.admin.call("POST", f"/guests/{self.guest_name}/promote", {"username": "gina"})
        self.assertEqual(await self.votes(), [("gina", "1")])
        feature = self.cloud.feature(FormsFeature)
        access = await feature.forms.open("gina", self.message["poll"])
        self.assertEqual(
            (access.totals.answers, (await feature.answers.own(access)).values),
            (1, {"vote": ("1",)}),
        )

    async def test_the_poll_goes_with_its_message_for_good(self):
        await self.post()
        self.assertEqual(
            await self.ada.call("POST", f"{CHANNEL}/polls", POLL, idempotency_key="1"), self.message
        )
        path = f"{CHANNEL}/messages/{self.message['id']}"
        self.assertEqual(
            await self.ada.refusal("PATCH", path, {"text": "Else?"}), (403, "not_allowed")
        )
        await self.ada.call("DELETE", path)
        await self.ada.refusal("POST", f"{CHANNEL}/polls", POLL, idempotency_key="1")
        await self.assert_deleted()

    async def test_the_poll_outlasts_its_author_and_stays_hidden_from_an_heir_outside(self):
        await self.post()
        feature = self.cloud.feature(FormsFeature)
        await feature.hand_over("ada", "admin")
        await feature.delete("ada")
        self.assertIn('"1" checked', (await self.guest.get(self.page)).text)
        self.assertIsNone(await feature.forms.find("admin", self.message["poll"]))
        self.assertEqual([each async for each in feature.export("admin")], [])

    async def test_the_poll_goes_with_its_channel(self):
        await self.post()
        channel = (await self.ada.call("GET", CHANNEL))["id"]
        await self.cloud.chat.deletion.start(channel)
        await self.cloud.chat.deletion.delete_data(channel)
        await self.assert_deleted()

    async def test_a_refused_poll_keeps_its_texts(self):
        await self.post()
        answer = await self.owner.post(
            "/chat/c/club/poll", {"id": "1", "question": "Tea?", "options": "Yes\nYes"}
        )
        self.assertRegex(answer.text, "(?s)different options.*Tea.*Yes\nYes")


class AbandonedPollTests(DocumentCase):
    def test_a_poll_without_a_message_goes_an_hour_after_the_last_attempt(self):
        def used():
            return self.do(OWNER_ROWS.open(self.cloud.table, "ann").get(USED))

        chat, poll = self.cloud.chat, Poll("Lunch?", ("Soup", "Rice"))
        self.request("ann", "POST /chat/new name=club&private=1")
        access = self.do(chat.channels.open("ann", "club"))
        posted = self.do(chat.messages.post_poll(access, poll, "1")).poll
        for number in range(PAGE_SIZE):
            self.servers.clock.advance(2)
            self.do(chat.messages.post(access, "Later", f"{number:08}"))
        before, audience = used(), audience_of(access.channel.id)
        for _ in range(2):
            self.do(self.cloud.offered(Polls).create("ann", audience, poll, "crashed"))
            self.run_jobs_after(3000)
            self.assertGreater(used(), before)
        self.run_jobs_after(700)
        self.assertEqual(used(), before)
        self.assertIn("Soup", self.request("ann", f"GET /polls/{posted}").body)


class DatePollTests(ApiCase):
    async def test_a_visitor_chooses_a_zone_and_gets_the_event_once(self):
        owner, visitor = self.frontend.browser(), self.frontend.browser()
        await owner.log_in("ada")
        await self.ada.call(
            "POST", "/calendars/default/events", {"title": "Dentist", "start": "2030-10-28T08:00Z"}
        )
        offer = {
            "title": "Retreat",
            "time": "2030-10-28T09:00",
            "zone": "Europe/Berlin",
            "is_public": "on",
            "shows_results": "on",
        }
        for week in ("2030-10-27", "2030-11-03"):
            self.assertRegex(
                (await owner.post("/forms/date", offer | {"show": week})).text,
                '28T09:00" checked.*Dentist',
            )
        path = (await owner.post("/forms/date", offer)).header("location").removesuffix("/results")
        link = (await self.ada.call("GET", path))["path"]
        for end in ("", "/results"):
            self.assertIn("Dentist", (await owner.get(path + end)).text)
            self.assertNotIn("Dentist", (await visitor.get(link + end)).text)
        self.assertRegex(
            (await visitor.get(f"{link}?zone=../x")).text, "(?s)zone: Europe/Berlin.*09:00"
        )
        await visitor.get(f"{link}?zone=America/New_York")
        address = f"grace@{self.cloud.cluster.domain}"
        sent = await visitor.post(
            link, {"nonce": "1", "name": "Eve", "address": address, "q-when-1": "1:yes"}
        )
        self.assertIn("04:00", (await visitor.get(sent.header("location"))).text)
        self.assertIn(address, (await owner.get(f"{path}/date?option=1")).text)
        for _ in range(2):
            self.assertEqual((await owner.post(f"{path}/date", {"option": "1"})).status, 303)
        results = (await visitor.get(f"{link}/results")).text
        self.assertRegex(results, "(?s)The date is chosen[^<]*04:00.*Eve")
        self.assertNotIn(address, results)
        self.assertIn(
            "4:00 AM",
            (await visitor.get(link, accept_language="en-US")).text.replace("\u202f", " "),
        )
        inbox = await (await self.with_token("grace", "mail")).call(
            "GET", "/mail/mailboxes/grace/folders/inbox/messages"
        )
        self.assertEqual(sum("is chosen" in x["subject"] for x in inbox["messages"]), 1)
