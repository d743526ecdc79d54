"""The page to which a notification leads names its subject, so that looking at it clears it."""

import json
import re
from datetime import UTC, datetime
from html import unescape

from penncloud.services.files.tree.entries import ROOT
from tests.harness.jobs import run_due_jobs
from tests.web.api.case import ApiCase, basic

EVENTS = "/calendars/default/events"


class SubjectTests(ApiCase):
    async def create_accounts(self):
        await super().create_accounts()
        self.grace = self.client(basic("grace"))
        self.browser = self.frontend.browser()
        await self.browser.log_in("ada")

    async def state(self):
        await run_due_jobs(self.cloud.jobs, self.cloud.table, self.cloud.environment)
        return json.loads((await self.browser.get("/notifications/state")).body)

    async def cleared_by(self, url):
        """Return the keys of the notifications that a browser clears at an address."""
        answer = await self.browser.get(url)
        while answer.status in (302, 303):
            answer = await self.browser.get(answer.header("location"))
        self.assertEqual(answer.status, 200, url)
        shown = unescape(" ".join(re.findall(r'data-subject="([^"]*)"', answer.text))).split()
        prefixes = tuple(f"{each}/" for each in shown)
        subjects = (await self.state())["subjects"]
        return {key for key, subject in subjects.items() if f"{subject}/".startswith(prefixes)}

    async def check(self, count):
        """Each notification is cleared by its own page, and by no other."""
        urls = (await self.state())["urls"]
        self.assertEqual(len(urls), count, urls)
        for key, url in urls.items():
            self.assertEqual(await self.cleared_by(url), {key}, url)

    async def test_shares(self):
        await self.cloud.files.home("grace").create_folder(ROOT, "Plans 1")
        client, headers = self.frontend.browser(), {"authorization": basic("grace")}
        for name in ("Plan.md", "Table.csv", "notes.txt"):
            await client.send("PUT", f"/dav/{name}", b"a,b", headers)
        for name in ("Plans 1", "Plan.md", "Table.csv", "notes.txt"):
            entry = await self.cloud.files.home("grace").find(ROOT, name)
            await self.cloud.sharing.share("grace", entry, ["ada"], can_edit=True, sends_mail=False)
        await self.check(4)
        self.assertEqual(await self.cleared_by("/files/"), set())

    async def test_invitations_reminders_and_shared_calendars(self):
        start = datetime.fromtimestamp(self.now + 1200, UTC).isoformat(timespec="minutes")
        for fields in ({}, {"rule": "FREQ=DAILY"}):
            event = {"start": start, "time_zone": "UTC", **fields}
            await self.ada.call("POST", EVENTS, event | {"alarms": [{"minutes_before": 10}]})
            invited = {"attendees": [{"address": "ada@penncloud"}], "alarms": []}
            await self.grace.call("POST", EVENTS, event | invited)
        await self.grace.call("PUT", "/calendars/default/shares/ada", {"right": "read"})
        await self.state()
        self.now += 700
        await self.check(5)

    async def test_mail(self):
        for subject in ("One", "Two"):
            await self.grace.call("POST", "/mail/send", {"to": ["ada"], "subject": subject})
        subjects = (await self.state())["subjects"]
        page = (await self.browser.get("/mail/inbox/2")).text
        self.assertEqual(re.findall(r'data-subject="([^"]*)"', page), [max(subjects.values())])
