"""The pages, the API and the commands of chat, calendars and forms have the same defaults."""

import contextlib
import io
from pathlib import Path

from penncloud.platform.errors import ConfigurationError
from penncloud.services.base.rights import SYSTEM
from penncloud.services.calendars.feature import CalendarsFeature
from penncloud.services.calendars.preferences import set_preferences
from tests.harness.memory_connector import MemoryConnector
from tests.services.calendars.invitations import vcalendar, vevent
from tests.web.team_case import TeamCase


class DefaultsCase(TeamCase):
    def command(self, *words):
        """Run a command, and return its exit code."""
        with contextlib.redirect_stdout(io.StringIO()):
            return MemoryConnector(self.cloud).call(*words)

    async def post(self, address, /, **form):
        pages = await self.pages("ann")
        await pages.get("/files/")
        return await pages.post(address, form)


class ChannelTests(DefaultsCase):
    async def setUp(self):
        await super().setUp()
        self.channels = self.cloud.chat.channels
        access = await self.channels.create("ann", "plans", is_private=True)
        await self.cloud.chat.messages.post(access, "secret", "first-message-id")

    async def is_private(self, name="plans"):
        return (await self.channels.open(SYSTEM, name)).channel.is_private

    async def test_the_page_asks_before_it_publishes_the_history(self):
        form = {"topic": "New", "visibility": "public"}
        asked = await self.post("/chat/c/plans/settings", **form)
        self.assertIn("all earlier messages and files of #plans", asked.text)
        self.assertIn('name="topic" value="New"', asked.text)
        self.assertTrue(await self.is_private())
        await self.post("/chat/c/plans/settings", confirmed="1", **form)
        self.assertFalse(await self.is_private())

    async def test_the_api_asks_too(self):
        for client, path in (
            (self.api("ann"), "/chat/channels"),
            (await self.admin(), "/channels"),
        ):
            refusal = await client.refusal("PATCH", f"{path}/plans", {"private": False})
            self.assertEqual((refusal, await self.is_private()), ((409, "not_confirmed"), True))
            self.assertRegex(client.message, "#plans.*confirm_public")
            await client.call("PATCH", f"{path}/plans", {"private": False, "confirm_public": True})
            self.assertFalse(await self.is_private())
            await client.call("PATCH", f"{path}/plans", {"private": True})

    async def test_the_command_asks_too(self):
        words = "channel", "set", "plans", "--no-private"
        error = self.assertRaises(ConfigurationError, self.command, *words)
        self.assertRegex(str(error), "#plans.*--yes")
        self.assertTrue(await self.is_private())
        self.assertEqual((self.command(*words, "--yes"), await self.is_private()), (0, False))

    async def test_a_new_channel_is_public_and_an_added_member_does_not_manage_it(self):
        await self.post("/chat/new", name="page")
        await self.api("ann").call("POST", "/chat/channels", {"name": "api"})
        self.command("channel", "create", "command")
        for name in ("page", "api", "command"):
            self.command("channel", "add", name, "bob")
            self.assertFalse(await self.is_private(name))
            self.assertFalse(await (await self.channels.open("bob", name)).may_manage())


class CalendarTests(DefaultsCase):
    async def book(self, room):
        address = (await self.cloud.scheduling.rooms.put("root", room)).address
        event = {"start": "2040-01-02T10:00:00Z", "attendees": [{"address": address}]}
        await self.api("ann").call("POST", "/calendars/default/events", event)

    async def test_deleting_a_room_with_bookings_needs_a_confirmation(self):
        admin = await self.admin()
        for room in ("api", "command"):
            await self.book(room)
        self.assertEqual(await admin.refusal("DELETE", "/rooms/api"), (409, "room_has_bookings"))
        self.assertRaises(ConfigurationError, self.command, "room", "remove", "command")
        self.assertIn("Its bookings are deleted, too.", await self.words("admin", "/admin/rooms"))
        self.assertEqual(len(await self.cloud.scheduling.rooms.all()), 2)
        await admin.call("DELETE", "/rooms/api?with_bookings=true")
        self.command("room", "remove", "command", "--yes")
        self.assertEqual(await self.cloud.scheduling.rooms.all(), [])

    async def test_a_new_event_gets_the_default_reminder(self):
        await set_preferences(self.cloud.calendars, "ann", {"reminder_minutes": 25})
        page = await (await self.pages("ann")).get("/calendar/new")
        self.assertRegex(page.text, r'value="[^"]*25[^"]*" selected')
        bodies = (
            {"start": "2040-01-02T10:00"},
            {"start": "2040-01-02"},
            {"start": "2040-01-02T10:00", "alarms": []},
        )
        path = "/calendars/default/events"
        events = [await self.api("ann").call("POST", path, body) for body in bodies]
        minutes = [[alarm["minutes_before"] for alarm in each["alarms"]] for each in events]
        self.assertEqual(minutes, [[25], [], []])

    async def test_an_import_goes_into_a_shared_calendar_only_if_that_is_chosen(self):
        own, data = await self.cloud.calendars.open("ann"), vcalendar(vevent()).encode()
        await self.cloud.feature(CalendarsFeature).sharing.share(own, ["bob"], "read")
        file = Path(self.mktemp())
        file.write_bytes(data)
        self.assertEqual(self.command("import", "calendar", "ann", str(file)), 1)
        upload = {"content_type": "text/calendar"}
        result = await self.api("ann").call("POST", "/calendar-imports", data, **upload)
        self.assertEqual((result["added"], result["failed"]), (0, 1))
        chosen = await self.api("ann").call(
            "POST", "/calendar-imports?calendar=default", data, **upload
        )
        self.assertEqual(chosen["added"], 1)


class AnonymousFormTests(DefaultsCase):
    async def test_neither_pages_nor_the_api_show_an_answer_before_the_form_closes(self):
        question = {"id": "q", "kind": "text", "title": "Why?"}
        design = {"title": "Mood", "is_anonymous": True, "questions": [question]}
        api = self.api("ann")
        path = "/forms/" + (await api.call("POST", "/forms", {"design": design}))["id"]
        answer = {"values": {"q": ["the boss"]}, "receipt": "r" * 20}
        await self.api("bob").call("PUT", f"{path}/answer", answer)
        pages = await self.pages("ann")
        ends = "/results", "/answers", "/answers.csv"

        async def showing():
            texts = [(await pages.get(path + end)).text for end in ends]
            texts += [(await api.send("GET", path + end)).text for end in ("/answers", "/export")]
            return ["the boss" in text for text in texts]

        self.assertEqual(await showing(), [False] * 5)
        self.assertEqual((await pages.get(f"{path}/answers.xlsx")).status, 403)
        self.assertIsNone((await api.call("GET", path))["results"])
        asked = await self.post(f"{path}/closed", closed="1")
        self.assertIn("cannot be reopened", asked.text)
        self.assertEqual(await showing(), [False] * 5)
        await self.post(f"{path}/closed", closed="1", confirmed="1")
        self.assertEqual(await showing(), [True] * 5)
        self.assertEqual(await api.refusal("PATCH", path, {"is_closed": False}), (409, "bad_form"))
