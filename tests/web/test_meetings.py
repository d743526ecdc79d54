"""The meeting service: its setting, and new rooms."""

import html
import json

from hypothesis import given, settings
from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.cloud import Cloud
from penncloud.services.identity.cloud_settings import KEPT_S, SETTINGS_ROW
from penncloud.services.identity.meeting_address import BadMeetingService, parse_meeting_service
from tests.web.api.case import ApiCase


class AddressTests(SynchronousTestCase):
    def test_untidy_addresses_work(self):
        for typed, address in {
            "meet.example.org": "https://meet.example.org/",
            " HTTPS://Meet.Example.org// \n": "https://meet.example.org/",
            "<http://10.0.0.5:8443>": "http://10.0.0.5:8443/",
            "meet.example.org:8443": "https://meet.example.org:8443/",
            "//meet.example.org": "https://meet.example.org/",
            "https://[2001:db8::1]/Jitsi/": "https://[2001:db8::1]/Jitsi/",
            "münchen.example/räume/": "https://xn--mnchen-3ya.example/r%C3%A4ume/",
            "None": "",
        }.items():
            self.assertEqual(parse_meeting_service(typed), address)

    def test_refusals_name_the_cause(self):
        for typed, message in {
            "meet.jit.si/Standup#config.a=1": "“Standup” looks like a room. Enter https://meet.jit.si/ ",
            "javascript:alert(1)": "must begin with https://",
            "ftp://meet.example.org": "must begin with https://",
            "https://ada:secret@meet.example.org": "password",
            "https://meet.example.org/?room=": "cannot follow",
            "https://": "not a URL",
            "our jitsi": "not a URL",
            "meet.example.org:99999": "not a URL",
            "a." * 101: "up to 200",
        }.items():
            error = self.assertRaises(BadMeetingService, parse_meeting_service, typed)
            self.assertIn(message, str(error))

    @settings(max_examples=300, derandomize=True, deadline=None, database=None)
    @given(st.sampled_from(["", "https://", "a.b/"]), st.text('ab1.:/@[]%#?ü"< \\', max_size=12))
    def test_an_accepted_address_is_plain_and_can_be_entered_again(self, start, text):
        try:
            address = parse_meeting_service(start + text)
        except BadMeetingService:
            return
        self.assertRegex(address, r"^(https://[\w.:\[\]%/~-]+/)?$")
        self.assertEqual(parse_meeting_service(address), address)


class MeetingTests(ApiCase):
    async def log_in(self, name):
        browser = self.frontend.browser()
        await browser.log_in(name)
        return browser

    async def test_each_room_is_new_while_a_service_is_named(self):
        admin, ada = await self.log_in("admin"), await self.log_in("ada")
        self.assertEqual((await ada.post("/meetings/room", {})).status, 409)
        await admin.post("/admin/settings/meetings", {"meeting_service": "meet.example.org"})
        await admin.post("/admin/settings", {"sign_up": "closed", "quota": ""})
        rooms = {json.loads((await ada.post("/meetings/room", {})).body)["url"] for _ in range(2)}
        self.assertEqual(len(rooms), 2)
        for room in rooms:
            self.assertRegex(room, r"^https://meet\.example\.org/[a-z2-7]{26}$")
        entries = (await self.admin.call("GET", "/audit?kind=all"))["entries"]
        self.assertIn("meeting service: https://meet.example.org/", str(entries))
        await admin.post("/admin/settings/meetings", {"meeting_service": ""})
        self.assertEqual((await ada.post("/meetings/room", {})).status, 409)

    async def test_the_form_keeps_a_refused_address(self):
        admin = await self.log_in("admin")
        await admin.post("/admin/settings", {"sign_up": "closed", "quota": "5"})
        page = await admin.post("/admin/settings/meetings", {"meeting_service": "meet.jit.si/A"})
        self.assertEqual(page.status, 400)
        for text in ("“A” looks like a room", 'value="meet.jit.si/A"', 'value="closed" checked'):
            self.assertIn(text, html.unescape(page.text))

    async def test_the_api_names_and_removes_the_service(self):
        await self.admin.call("PATCH", "/settings", {"meeting_service": "meet.example.org"})
        stored = await self.admin.call("GET", "/settings")
        self.assertEqual(stored["meeting_service"], "https://meet.example.org/")
        refusal = await self.admin.refusal("PATCH", "/settings", {"meeting_service": "ftp://a"})
        self.assertEqual(refusal, (409, "bad_meeting_service"))
        stored = await self.admin.call("PATCH", "/settings", {"meeting_service": None})
        self.assertNotIn("meeting_service", stored)

    async def test_other_servers_follow_and_older_ones_do_not_drop_it(self):
        other = Cloud(self.cloud.table, self.cloud.environment, self.cluster)
        self.assertFalse(await other.meetings.is_offered())
        await self.cloud.settings.change("admin", meeting_service="meet.example.org")
        older = b'{"sign_up":"open","default_quota_bytes":null}'
        await self.cloud.table.put(SETTINGS_ROW.row(), b"settings", older)
        self.now += KEPT_S
        self.assertTrue(await other.meetings.is_offered())
