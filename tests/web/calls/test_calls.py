"""Joining a call, exchanging signals, leases and the lobby."""

import json
from urllib.parse import urlsplit

from twisted.internet.defer import Deferred

from penncloud.services.calls.ringing import RING_S
from penncloud.services.calls.roster import LEASE_S, MAX_PEERS, MEMORY_S
from penncloud.services.calls.rows import CALL_ROWS
from penncloud.services.cooperation import PushSender
from tests.harness.jobs import run_due_jobs
from tests.web.calls.peers import Window
from tests.web.files.case import HTML
from tests.web.team_case import TeamCase


class CallCase(TeamCase):
    async def window(self, name, secret=""):
        return await Window.open(await self.pages(name), self.url, secret or name)

    async def joined(self, name, secret=""):
        window = await self.window(name, secret)
        await window.sync()
        return window


class ChannelTests(CallCase):
    async def setUp(self):
        await super().setUp()
        await self.cloud.groups.update("lab", has_channel=True)
        channel = await self.api("ann").call("GET", "/chat/channels/lab")
        self.room = f"c-{channel['id']}"
        self.url = f"/call/{self.room}"

    async def test_only_the_window_of_a_call_may_use_the_camera(self):
        ann = await self.pages("ann")
        for url, policy in ((self.url, "camera=(self)"), ("/chat", "camera=()")):
            self.assertIn(policy, (await ann.get(url, **HTML)).header("permissions-policy"))

    async def test_a_waiting_request_gets_the_latest_signal_once_and_only_its_own(self):
        ann, bob, rita = [await self.joined(each) for each in ("ann", "bob", "rita")]
        cursor = (await bob.sync())["cursor"]
        waiting = Deferred.fromCoroutine(bob.sync(cursor=cursor))
        await ann.post("signal", to=bob.id, text="offer")
        self.assertEqual((await waiting)["signals"][ann.id]["text"], "offer")
        for text in ("first candidate", "both candidates"):
            await ann.post("signal", to=bob.id, text=text)
        self.assertEqual((await bob.sync())["signals"][ann.id]["text"], "both candidates")
        self.assertEqual([(await x.sync())["signals"] for x in (bob, rita)], [{}, {}])

    async def test_a_removed_member_is_out_at_once(self):
        ann, bob = await self.joined("ann"), await self.joined("bob")
        await self.cloud.groups.update("lab", members=["ann", "rita"])
        self.assertEqual((await bob.post("signal", to=ann.id, text="offer"))[0], 404)
        self.assertEqual((await bob.post("sync"))[0], 404)
        self.assertEqual(await ann.labels(), [])

    async def test_a_silent_peer_drops_out_and_can_return_but_one_that_has_left_cannot(self):
        ann, bob = await self.joined("ann"), await self.joined("bob")
        self.now += LEASE_S
        self.assertEqual(await ann.labels(), [])
        await bob.sync()
        self.assertEqual(await ann.labels(), ["bob"])
        await bob.post("leave")
        self.assertEqual((await bob.post("sync"))[0], 410)
        self.assertEqual(await ann.labels(), [])

    async def test_nothing_stays_of_an_ended_call(self):
        ann, bob = await self.joined("ann"), await self.joined("bob")
        await ann.post("signal", to=bob.id, text="192.0.2.1")
        for seconds in (LEASE_S + 1, MEMORY_S):
            self.now += seconds
            await run_due_jobs(self.cloud.jobs, self.table, self.cloud.environment)
        self.assertFalse(await CALL_ROWS.open(self.table, self.room).has_any())

    async def test_a_full_call_refuses_the_next_person(self):
        for number in range(MAX_PEERS):
            await self.joined("ann", f"device {number}")
        status, body = await (await self.window("bob")).post("sync")
        self.assertEqual((status, body["error"]), (409, "A call can have up to 12 people."))


class LobbyTests(CallCase):
    async def setUp(self):
        await super().setUp()
        self.url = urlsplit((await self.script("ann", "/call/rooms"))[1]["url"]).path
        self.ann = await self.joined("ann")
        self.vera = await self.visitor("Vera")

    async def visitor(self, name):
        window = await Window.open(self.frontend.browser(), self.url, name)
        await window.sync(name=name)
        return window

    async def test_a_waiting_visitor_learns_nothing_and_reaches_nobody(self):
        await self.ann.post("signal", to=self.vera.id, text="offer")
        view = await self.vera.sync(name="Vera")
        self.assertEqual((view["peers"], view["signals"], view["relays"]), ([], {}, []))
        self.assertEqual((await self.vera.post("signal", to=self.ann.id, text="offer"))[0], 410)
        self.assertEqual((await self.vera.post("decide", peer=self.vera.id, admits=True))[0], 403)

    async def test_only_users_get_relays_to_test_their_connection(self):
        self.assertEqual(await self.ann.post("relays"), (200, {"relays": []}))
        self.assertEqual(await self.vera.post("relays"), (200, {"relays": None}))

    async def test_users_admit_and_remove_visitors_but_no_users(self):
        bob, walter = await self.joined("bob"), await self.visitor("Walter")
        await self.ann.post("decide", peer=self.vera.id, admits=True)
        self.assertEqual(await self.vera.labels(name="Vera"), ["ann", "bob"])
        self.assertEqual((await self.vera.post("decide", peer=walter.id, admits=True))[0], 403)
        self.assertEqual((await self.ann.post("decide", peer=bob.id, admits=False))[0], 403)
        await bob.post("decide", peer=self.vera.id, admits=False)
        self.assertEqual((await self.vera.post("sync", name="Vera"))[0], 410)

    async def test_visitors_return_to_the_lobby_some_time_after_the_last_user(self):
        await self.ann.post("decide", peer=self.vera.id, admits=True)
        await self.ann.post("leave")
        for is_waiting in (False, True):
            self.now += MEMORY_S * 0.6
            self.assertEqual((await self.vera.sync(name="Vera"))["is_waiting"], is_waiting)

    async def test_a_made_up_link_has_no_room(self):
        for url in (self.url[:-1], f"{self.url}x", "/call/m-", "/call/%C3%A9"):
            self.assertEqual((await self.frontend.browser().get(url, **HTML)).status, 404)


class RingTests(CallCase):
    async def setUp(self):
        await super().setUp()
        conversation = await self.api("ann").call(
            "POST", "/chat/conversations", {"people": ["bob"]}
        )
        self.messages_url = f"/chat/channels/{conversation['id']}/messages"
        self.url = f"/call/c-{conversation['id']}"

    async def rings(self, name="bob"):
        state = json.loads((await (await self.pages(name)).get("/notifications/state")).body)
        return [each["title"] for each in state["alerts"] if each["kind"] == "call"]

    async def messages(self):
        return [
            each["text"]
            for each in (await self.api("bob").call("GET", self.messages_url))["messages"]
        ]

    async def test_it_rings_until_it_is_answered(self):
        ann = await self.joined("ann")
        self.assertEqual((await self.rings(), await self.rings("ann")), (["ann is calling"], []))
        bob = await self.joined("bob")
        self.assertEqual(await self.rings(), [])
        for each in (bob, ann):
            await each.post("leave")
        self.assertEqual(await self.messages(), [])

    async def test_giving_up_leaves_a_missed_call_each_time(self):
        for secret in ("first", "second"):
            self.now += 1
            await (await self.joined("ann", secret)).post("leave")
            self.assertEqual(await self.rings(), [])
        self.assertEqual(await self.messages(), ["📞 Missed call"] * 2)

    async def test_an_unheard_call_stops_ringing_and_is_recorded_once(self):
        ann = await self.joined("ann")
        for _ in range(5):
            self.now += RING_S / 3
            await ann.sync()
            await run_due_jobs(self.cloud.jobs, self.table, self.cloud.environment)
        await ann.post("leave")
        self.assertEqual((await self.rings(), await self.messages()), ([], ["📞 Missed call"]))

    async def test_it_is_silent_in_quiet_hours(self):
        quiet = {"quiet_from": "22:00", "quiet_until": "07:00"}
        await self.api("bob").call("PATCH", "/notifications/settings", quiet)
        await self.joined("ann")
        self.assertEqual(await self.rings(), [])

    async def test_an_active_user_gets_the_push_notification_at_once(self):
        sent = []

        async def send(user, notifications, news):
            sent.extend((user, each.translated_title) for each in notifications)

        self.patch(self.cloud.offered(PushSender), "send", send)
        await self.cloud.notifications.set_has_push("bob", True)
        self.cloud.presence.enter("bob")
        await self.joined("ann")
        await run_due_jobs(self.cloud.jobs, self.table, self.cloud.environment)
        self.assertEqual(sent, [("bob", "ann is calling")])

    async def test_a_link_to_the_meeting_service_rings(self):
        await (await self.admin()).call(
            "PATCH", "/settings", {"meeting_service": "meet.example.org"}
        )
        for text, rings in (
            ("https://example.org/abc", []),
            ("Join https://meet.example.org/abc", ["ann is calling"]),
        ):
            await self.api("ann").call("POST", self.messages_url, {"text": text})
            self.assertEqual(await self.rings(), rings)
        self.now += RING_S
        self.assertEqual(await self.rings(), [])
