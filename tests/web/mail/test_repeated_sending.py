"""The requests of one compose form overtake each other, as they do after a lost response."""

import json
from itertools import count

from tests.harness.memory_table import READS, WRITES
from tests.web.mail.compose_window import WindowCase

SCRIPT = {"to": "alice", "subject": "Trip", "text": "Hi", "shows_merged": "1", "changed_ms": "1"}


class RepeatedSendingTests(WindowCase):
    async def unsaved(self):
        window = await self.open("compose")
        window.fields |= SCRIPT
        return window

    async def saved_with_a_file(self):
        window = await self.unsaved()
        await window.save(file="map.txt")
        return window

    async def saved_by_a_mail_program(self):
        await self.append(f"<{len(await self.uids('sent'))}@app>", "Hi")
        window = await self.open()
        window.fields |= SCRIPT
        return window

    async def overtake(self, step, slow, fast):
        """Run `fast` before this request of `slow` to the store.

        Return the result of `slow`, or None if it makes fewer requests.
        """
        steps, results = count(), []

        async def pause(_):
            if next(steps) == step:
                hook.stop()
                results.append(await fast())

        hook = self.frontend.table.before((*READS, *WRITES), pause)
        answer = await slow()
        hook.stop()
        return answer if results else None

    async def check_each_order(self, begin, slow_action, check):
        for step in count():
            window = await begin()
            answer = await self.overtake(
                step, lambda w=window: w.post(slow_action), lambda w=window: self.send(w)
            )
            if answer is None:
                break
            await self.process_queue()
            check(answer)
            self.assertEqual((step, await self.uids()), (step, []))
            self.assertEqual(len(await self.uids("sent")), step + 1)
        self.assertGreater(step, 5)

    async def send(self, window):
        self.assert_sent(await window.post("send"))
        await self.process_queue()

    def assert_sent(self, answer):
        self.assertIn("?sent=", json.loads(answer.text).get("location", answer.text))

    async def test_an_overtaken_attempt_reports_success_for_a_draft_with_a_file(self):
        await self.check_each_order(self.saved_with_a_file, "send", self.assert_sent)

    async def test_an_overtaken_attempt_reports_success_for_the_draft_of_a_mail_program(self):
        await self.check_each_order(self.saved_by_a_mail_program, "send", self.assert_sent)

    async def test_an_overtaken_first_save_leaves_no_draft(self):
        def check(answer):
            self.assertTrue(answer.status == 200 or "already been sent" in answer.text, answer.text)

        await self.check_each_order(self.unsaved, "save", check)

    async def test_a_save_that_overtakes_sending_leaves_no_draft(self):
        for step in count():
            window = await self.unsaved()
            answer = await self.overtake(step, lambda w=window: w.post("send"), window.post)
            if answer is None:
                break
            self.assert_sent(answer)
            self.assertEqual((step, await self.uids()), (step, []))
        self.assertGreater(step, 5)

    async def test_a_form_that_has_missed_the_response_is_told_that_its_message_is_sent(self):
        for begin in (self.unsaved, self.saved_with_a_file, self.saved_by_a_mail_program):
            window = await begin()
            await window.post("send")
            for action in ("save", "send", "schedule"):
                answer = await window.post(action, text="Hi!")
                self.assertEqual(answer.status, 410)
                self.assertIn("already been sent", answer.text)
            self.assertIn("already been sent", (await window.post("compare")).text)
            await window.leave(text="Hi")
            self.assertEqual(await self.uids(), [])

    async def test_a_repetition_for_another_time_is_told_what_has_happened(self):
        now, hour, monday = ("send", ""), ("schedule", "hour"), ("schedule", "monday")
        for first, second, text in (
            (hour, now, "already been scheduled"),
            (hour, monday, "already been scheduled"),
            (now, hour, "already been sent"),
            (monday, monday, "location"),
        ):
            window = await self.unsaved()
            await window.post(first[0], later=first[1])
            answer = await window.post(second[0], later=second[1])
            self.assertIn(text, answer.text)
            self.assertEqual(answer.status, 200 if first == second else 410)
        await self.process_queue()
        self.assertEqual(len(await self.uids("sent")), 1)
        self.assertEqual(await self.frontend.context.cloud.mail.scheduling.count("bob"), 3)

    async def test_a_discarded_draft_is_not_called_sent(self):
        window = await self.saved_with_a_file()
        await (await self.open()).post("discard")
        self.assertIn("deleted or replaced", (await window.post()).text)

    async def test_a_repetition_reports_success_while_the_mail_server_delivers(self):
        for step in count():
            window = await self.saved_with_a_file()
            await window.post("send")

            async def repeat(window=window):
                self.assert_sent(await window.post("send"))

            async def deliver():
                await self.process_queue()
                return True

            if not await self.overtake(step, deliver, repeat):
                break
        self.assertEqual(len(await self.uids("sent")), step + 1)
