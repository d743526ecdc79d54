"""Snoozing and sending later, in the pages and the API."""

import json

from tests.harness.jobs import run_due_jobs
from tests.web.api.case import ApiCase
from tests.web.mail.mail_case import MailCase, multipart

NOW = 1_700_000_000.0  # 14 November 2023, 22:13:20 UTC
HOUR_S = 3600


async def run_jobs(frontend):
    await run_due_jobs(frontend.context.cloud.jobs, frontend.table, frontend.context.environment)


async def subjects(frontend, owner):
    """Return the subjects in each folder that has messages."""
    mailbox = frontend.context.cloud.mail.mailbox(owner)
    return {
        each.folder.name: [x.entry.subject async for x in mailbox.all(each.folder.id)]
        for each in await mailbox.folders()
        if each.messages
    }


class PageTests(MailCase):
    async def setUp(self):
        self.now = NOW
        await super().setUp(now=lambda: self.now)

    async def wait(self, seconds):
        self.now += seconds
        await run_jobs(self.frontend)

    async def post_json(self, path, body):
        headers = {"content-type": "application/json", "x-csrf-token": self.bob.csrf}
        return await self.bob.send("POST", path, json.dumps(body).encode(), headers)

    async def schedule(self, **fields):
        form = self.fields((await self.alice.get("/mail/compose")).text)
        form |= {"to": "bob", "bcc": "alice", "subject": "Later", "later": "hour"} | fields
        files = [("a.txt", "text/plain", b"attached")]
        return await self.alice.send("POST", "/mail/schedule", *multipart([*form.items()], files))

    async def test_snoozing_can_be_undone_and_ends_at_its_time(self):
        await self.deliver_only(b"Subject: Dinner\r\n\r\nText")
        answer = await self.post_json("/mail/snooze", {"messages": [["inbox", 1]], "later": "hour"})
        self.assertEqual(await subjects(self.frontend, "bob"), {"Snoozed": ["Dinner"]})
        await self.post_json("/mail/change", json.loads(answer.body)["undo"])
        self.assertEqual(await subjects(self.frontend, "bob"), {"INBOX": ["Dinner"]})
        await self.post_json("/mail/snooze", {"messages": [["inbox", 2]], "later": "hour"})
        await self.wait(HOUR_S - 30)
        self.assertEqual(await subjects(self.frontend, "bob"), {"Snoozed": ["Dinner"]})
        await self.wait(30)
        self.assertIn("This message was snoozed.", (await self.bob.get("/mail/inbox/3")).text)

    async def test_a_copy_of_sent_mail_is_snoozed_and_undoing_deletes_it(self):
        await self.write(self.bob, to="alice", subject="Offer")
        await self.deliver_only(b"Subject: Dinner\r\n\r\nText")
        self.assertIn("data-snooze", (await self.bob.get("/mail/sent/1")).text)
        before = await subjects(self.frontend, "bob")
        body = {"messages": [["sent", 1], ["inbox", 1]], "later": "hour"}
        answer = await self.post_json("/mail/snooze", body)
        expected = {"Sent": ["Offer"], "Snoozed": ["Dinner", "Offer"]}
        self.assertEqual(await subjects(self.frontend, "bob"), expected)
        await self.post_json("/mail/change", json.loads(answer.body)["undo"])
        self.assertEqual(await subjects(self.frontend, "bob"), before)
        self.assertEqual((await self.bob.get("/mail/sent/1/raw")).status, 200)

    async def test_sent_mail_returns_once_however_often_it_is_snoozed(self):
        await self.write(self.bob, to="alice", subject="Offer")
        for seconds in (0, HOUR_S, HOUR_S):
            await self.post_json("/mail/snooze", {"messages": [["sent", 1]], "later": "hour"})
            await self.wait(seconds)
        expected = {"INBOX": ["Offer"], "Sent": ["Offer"]}
        self.assertEqual(await subjects(self.frontend, "bob"), expected)
        self.assertIn("To alice", (await self.bob.get("/mail")).text)
        self.assertIn("It was sent on", (await self.bob.get("/mail/inbox/2")).text)

    async def test_a_refusal_to_snooze_names_its_cause(self):
        await self.deliver_only(b"Subject: Dinner\r\n\r\nText")
        for folder, at, status, text in (
            ("inbox", "2020-01-01T08:00", 422, "has passed"),
            ("inbox", "soon", 422, "Choose a date"),
            ("drafts", "2024-01-01T08:00", 409, "received messages"),
            ("gone", "2024-01-01T08:00", 404, "folder"),
        ):
            body = {"messages": [[folder, 1]], "later": "typed", "later_at": at}
            answer = await self.post_json("/mail/snooze", body)
            self.assertEqual(answer.status, status, answer.text)
            self.assertIn(text, answer.text)
        self.assertEqual(await subjects(self.frontend, "bob"), {"INBOX": ["Dinner"]})

    async def test_a_scheduled_message_is_sent_at_its_time(self):
        folder = (await self.schedule()).header("location")
        page = (await self.alice.get(f"{folder}/1")).text
        self.assertRegex(page, r'will be sent on <time datetime="2023-11-14T23:13:00')
        await self.wait(HOUR_S - 30)
        self.assertEqual(await subjects(self.frontend, "bob"), {})
        await self.wait(30)
        self.assertEqual((await self.bob.get("/mail/inbox/1/attachments/1")).body, b"attached")
        self.assertNotIn("Bcc", (await self.bob.get("/mail/inbox/1/raw")).text)
        self.assertIn("Bcc: alice@penncloud", (await self.alice.get("/mail/sent/1/raw")).text)
        answer = await self.alice.post(f"{folder}/1/unschedule", {})
        self.assertEqual(answer.status, 404)
        self.assertIn("has been sent", answer.text)

    async def test_a_time_in_the_past_sends_nothing(self):
        answer = await self.schedule(later="typed", later_at="2020-01-01T08:00")
        self.assertIn("This time has passed.", answer.text)
        await self.process_queue()
        await self.wait(HOUR_S)
        self.assertEqual(await subjects(self.frontend, "bob"), {})

    async def test_send_now(self):
        folder = (await self.schedule()).header("location")
        await self.alice.post(f"{folder}/1/send-now", {})
        await self.wait(0)
        self.assertEqual(await subjects(self.frontend, "bob"), {"INBOX": ["Later"]})

    async def test_editing_cancels_and_keeps_hidden_recipients_and_attachments(self):
        folder = (await self.schedule()).header("location")
        draft = (await self.alice.post(f"{folder}/1/unschedule", {"edit": "1"})).header("location")
        await self.wait(HOUR_S)
        self.assertEqual(await subjects(self.frontend, "bob"), {})
        await self.write(self.alice, draft, subject="Edited")
        expected = {"INBOX": ["Edited"], "Sent": ["Edited"]}
        self.assertEqual(await subjects(self.frontend, "alice"), expected)
        self.assertIn("a.txt", (await self.bob.get("/mail/inbox/1")).text)


class ApiTests(ApiCase):
    async def test_send_at(self):
        async def send(subject, at):
            body = {"to": ["grace"], "subject": subject, "send_at": at}
            return await self.ada.call("POST", "/mail/send", body, idempotency_key=subject * 8)

        self.assertEqual(await send("later", "2023-11-15T00:13:20+01:00"), {"repeated": False})
        self.assertEqual(await send("later", "2023-11-15T00:13:20+01:00"), {"repeated": True})
        await send("past", "2020-01-01T00:00:00Z")
        expected = {"Sent": ["past"], "Scheduled": ["later"]}
        self.assertEqual(await subjects(self.frontend, "ada"), expected)
        self.now += HOUR_S
        self.assertEqual(await send("later", "2023-11-15T00:13:20+01:00"), {"repeated": True})
        await run_jobs(self.frontend)
        self.assertEqual(await subjects(self.frontend, "grace"), {"INBOX": ["past", "later"]})

    async def test_a_time_without_zone_or_too_far_ahead_is_refused(self):
        for at, cause in (("2024-01-01T08:00:00", "send_at"), ("9999-12-31T23:59:59Z", "a year")):
            await self.ada.refusal("POST", "/mail/send", {"to": ["grace"], "send_at": at})
            self.assertIn(cause, self.ada.message)
