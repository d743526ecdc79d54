"""Push notifications reach web-push-testing, which verifies their signature and decrypts them.

Only `test_push_program` runs this module, in a network namespace.
"""

import json
import os
import subprocess
import time
from datetime import UTC, datetime
from urllib.request import ProxyHandler, Request, build_opener

from penncloud.platform.config import Http
from tests.harness.jobs import run_due_jobs
from tests.web.api.case import ApiCase, basic
from tests.web.push_case import on_loopback

PORT = 8090
EVENTS = "/calendars/default/events"


def ask(path, **body):
    """Call the interface that web-push-testing has in the place of a browser."""
    headers = {"content-type": "application/json"}
    request = Request(f"http://127.0.0.1:{PORT}{path}", json.dumps(body).encode(), headers)
    with build_opener(ProxyHandler({})).open(request, timeout=60) as response:
        return response.read()


class Device:
    def __init__(self, browser, client_hash):
        self.browser, self.client_hash, self.seen = browser, client_hash, 0

    def new(self):
        """Return the messages since the last call, each as its title and text."""
        answer = json.loads(ask("/get-notifications", clientHash=self.client_hash))
        messages = [json.loads(each) for each in answer["data"]["messages"]]
        new, self.seen = messages[self.seen :], len(messages)
        return [f"{each['title']}: {each['text']}" for each in new]


class PushTests(ApiCase):
    outside = on_loopback("push.test")
    config = Http(id="http-1", port=0, private_push_networks=["127.0.0.1/32"])

    def setUp(self):
        command = ["node", os.environ["WEB_PUSH_SERVER"], str(PORT)]
        server = self.enterContext(subprocess.Popen(command, stdout=subprocess.PIPE))
        self.addCleanup(server.kill)
        self.assertIn(b"running", server.stdout.readline())
        return super().setUp()

    async def create_accounts(self):
        self.now = time.time()  # The program checks the expiry of the signature.
        await super().create_accounts()
        self.grace = self.client(basic("grace"))
        self.phone = await self.device("ada")

    async def device(self, user):
        browser = self.frontend.browser()
        await browser.log_in(user)
        key = json.loads((await browser.get("/account/push/state")).body)["key"]
        subscribed = ask("/subscribe", userVisibleOnly="true", applicationServerKey=key)
        made = json.loads(subscribed)["data"]
        endpoint = made["endpoint"].replace("localhost", "push.test")
        body = json.dumps({"endpoint": endpoint, "keys": made["keys"]}).encode()
        answer = await browser.send("POST", "/account/push", body, {"x-csrf-token": browser.csrf})
        self.assertEqual(answer.status, 200, answer.text)
        return Device(browser, made["clientHash"])

    async def wait(self, seconds=6):
        for step_s in (seconds, 6):  # A job can add a notification, whose push is due later.
            self.now += step_s
            await run_due_jobs(self.cloud.jobs, self.cloud.table, self.cloud.environment)

    async def say(self, text, channel="general"):
        await self.grace.call("POST", f"/chat/channels/{channel}/messages", {"text": text})

    async def test_mention_arrives_once_unless_its_channel_is_muted(self):
        await self.say("@ada Grüße 👋")
        await self.wait()
        self.assertEqual(self.phone.new(), ["grace mentioned you in #general: @ada Grüße 👋"])
        await self.ada.call("PATCH", "/chat/memberships/general", {"level": "muted"})
        await self.say("@ada muted")
        await self.wait()
        self.assertEqual(self.phone.new(), [])

    async def test_nothing_arrives_after_access_has_ended(self):
        await self.grace.call("POST", "/chat/channels", {"name": "lab", "private": True})
        await self.grace.call("PUT", "/chat/channels/lab/members/ada")
        await self.wait()
        self.assertEqual(len(self.phone.new()), 1)

        await self.say("@ada secret", "lab")
        await self.grace.call("DELETE", "/chat/channels/lab/members/ada")
        await self.grace.call("PUT", "/calendars/default/shares/ada", {"right": "read"})
        await self.grace.call("DELETE", "/calendars/default/shares/ada")
        await self.say("@ada public")
        await self.wait()
        self.assertEqual(self.phone.new(), ["grace mentioned you in #general: @ada public"])

    async def test_logout_ends_the_messages_of_its_device_only(self):
        tablet = await self.device("ada")
        await self.say("@ada waiting")
        await self.phone.browser.post("/logout")
        await self.phone.browser.log_in("grace")
        await self.wait()
        self.assertEqual((len(self.phone.new()), len(tablet.new())), (0, 1))

    async def test_expired_subscription_is_removed(self):
        ask(f"/expire-subscription/{self.phone.client_hash}")
        await self.say("@ada hello")
        await self.wait()
        self.assertEqual((await self.ada.call("GET", "/push/devices"))["devices"], [])

    async def test_reader_of_a_calendar_gets_no_reminder_of_a_private_event(self):
        owner = await self.device("grace")
        await self.grace.call("PUT", "/calendars/default/shares/ada", {"right": "read"})
        await self.phone.browser.post("/calendar/grace~default/reminders", {"reminder": "10"})
        await self.wait()
        self.phone.new()

        start = datetime.fromtimestamp(self.now + 1200, UTC).isoformat(timespec="minutes")
        event = {"start": start, "time_zone": "UTC", "alarms": [{"minutes_before": 10}]}
        await self.grace.call("POST", EVENTS, event | {"title": "Lunch"})
        await self.grace.call("POST", EVENTS, event | {"title": "Dentist", "private": True})
        await self.wait()
        await self.wait(620)
        for device, titles in ((owner, ["Dentist", "Lunch"]), (self.phone, ["Lunch"])):
            self.assertEqual(sorted(each.partition(":")[0] for each in device.new()), titles)
