"""One draft in two windows, or in a window and a mail program."""

import json
import re

from penncloud.services.mail.mailbox.editor import Editor, ReplacedMeanwhile
from penncloud.services.mail.sending.outbox import Outbox
from penncloud.store.table import Unavailable
from penncloud.web.mail import _saved_drafts
from penncloud.web.mail._outgoing import Composer
from tests.edits.races import before_next_call
from tests.web.mail.compose_window import WindowCase


class MergingTests(WindowCase):
    async def test_changes_to_different_fields_merge(self):
        computer, phone = await self.begin(to="alice, a@x.org", file="old.txt")
        phone.keep = []
        await phone.save(text="Hi. At six?", to="alice@penncloud, p@x.org", file="phone.txt")
        notice = await computer.save(subject="Hike", to="alice, a@x.org, c@x.org", file="pc.txt")
        self.assertIn("those changes", notice)
        await self.assert_stored(subject="Hike", text="Hi. At six?", to="p@x.org, alice, c@x.org")
        page = await self.bob.get(f"/mail/compose?draft={phone.fields['token']}")
        self.assertEqual(re.findall(r"<bdi>(\w+)\.txt", page.text), ["phone", "pc"])

    async def test_both_texts_stay_with_one_quote(self):
        html = '<div>Hi</div><div>{}</div><blockquote type="cite">When?</blockquote>'.format
        computer, phone = await self.begin(html=html("At"))
        await phone.save(html=html("At &lt;six&gt;"), subject="Walk")
        self.assertIn("Both", await computer.save(html=html("At <b>ten</b>"), subject="Hike"))
        await self.assert_stored(text="Hi\nAt ten\nAt <six>\n> When?", subject="Hike / Walk")
        self.assertIn("<b>ten</b>", computer.fields["html"])

    async def test_formatting_is_a_change_and_other_markup_is_not(self):
        computer, phone = await self.begin(html="<p><strong>Hi</strong> you</p>")
        await computer.save(html="<p><strong>Hi</strong> <i>you</i></p>")
        await phone.save(html="<div><b>Hi</b> you<br></div>", subject="Hike")
        self.assertEqual(phone.fields["html"], computer.fields["html"])

    async def test_closing_page_stores_both_texts_once(self):
        computer, phone = await self.begin()
        await phone.save(text="Hi\nsix")
        for _ in range(2):
            await computer.post(text="Hi\nten", shows_merged="")
            await self.assert_stored(text="Hi\nten\nsix")

    async def test_last_words_are_stored_also_if_another_save_overtakes_them(self):
        computer, phone = await self.begin()
        before_next_call(self, Editor, "replace", lambda: phone.leave(text="Hi\nsix"))
        await computer.leave(subject="Hike")
        await self.assert_stored(subject="Hike", text="Hi\nsix")

    async def test_last_words_find_the_files_of_a_draft_that_is_replaced_meanwhile(self):
        computer, phone = await self.begin(file="map.txt")
        before_next_call(self, Composer, "stored_attachments", lambda: phone.leave(text="Ho"))
        await computer.leave(subject="Hike")
        await self.assert_stored(subject="Hike", text="Ho")
        self.assertEqual(len((await self.open()).keep), 1)

    async def test_own_save_is_no_conflict_after_a_lost_response_or_a_reload(self):
        computer, _ = await self.begin()
        await computer.post(text="one", changed_ms="1")
        await computer.post(text="two", changed_ms="2")
        old = computer.fields["window"]
        copied_tab = await computer.post(text="three", window="a" * 32, continues=f"{old}:1")
        self.assertIn("merged", json.loads(copied_tab.text))
        self.assertEqual(await computer.save(continues=f"{old}:2"), "")
        await self.assert_stored(text="three")

    async def test_stale_window_neither_sends_nor_deletes_unseen_text(self):
        computer, phone = await self.begin()
        await phone.save(text="At six?")
        for action in ("send", "schedule", "discard"):
            answer = json.loads((await computer.post(action)).text)
            self.assertEqual(answer["merged"]["fields"]["text"], "At six?")
        page = await computer.post("send", accept="text/html", shows_merged="")
        self.assertEqual(self.fields(page.text)["text"], "At six?")
        await computer.save(to="", subject="", text="")
        await self.assert_stored(text="At six?")
        await self.process_queue()
        self.assertEqual(await self.uids("sent"), [])

    async def test_ended_draft_is_neither_revived_nor_sent(self):
        for ending in ("send", "discard"):
            for is_answered in (True, False):
                computer = await self.open("compose")
                await (computer.save if is_answered else computer.post)(to="alice", text="Hi")
                await (await self.open()).post(ending)
                for action in ("save", "send", "schedule"):
                    self.assertEqual((await computer.post(action, text="More")).status, 410)
                self.assertEqual(await self.uids(), [])
        page = await computer.post(accept="text/html")
        await computer.save(**self.fields(page.text))
        await self.assert_stored(text="More")

    async def test_mail_program_replaces_its_draft_and_ours(self):
        await self.append("<odd@phone>", "Hi")
        computer = await self.open()
        for message_id in ("<odd@phone>", f"<{computer.fields['token']}@penncloud>"):
            old = await self.uids()
            await self.append(message_id, message_id)
            await self.mailbox.editor.delete("drafts", old)
            await computer.save(cc=f"c{old[0]}@x.org")
            await self.assert_stored(text=message_id, cc=f"c{old[0]}@x.org")
        await self.mailbox.editor.change_flags(
            "drafts", await self.uids(), frozenset({"\\Deleted"}).union
        )
        await self.append("<other@phone>", "New")
        self.assertEqual((await computer.post()).status, 410)

    async def test_second_draft_with_the_same_message_id_loses_neither_text(self):
        await self.append("<odd@phone>", "Hi")
        await (await self.open()).save(text="ten")
        await self.append("<odd@phone>", "six")
        await (await self.open("drafts/3")).save(subject="Trip!")
        await self.assert_stored(text="six\nten")

    async def test_members_of_a_shared_mailbox(self):
        groups = self.frontend.context.cloud.groups
        await groups.create("info", members=["alice", "bob"])
        await groups.update("info", has_mailbox=True)
        self.url, self.owner = "/mail/@info", "info"
        bob, _ = await self.begin()
        alice = await self.open(browser=self.alice)
        await alice.save(text="At six?")
        await bob.save(subject="Hike")
        await self.assert_stored(subject="Hike", text="At six?")
        await bob.post("send")
        self.assertEqual((await alice.post("send")).status, 410)

    async def test_save_during_an_upload_is_not_overwritten(self):
        _, phone = await self.begin()
        message_id = phone.fields["opened_id"]
        version = await self.mailbox.editor.find_version("drafts", message_id)

        async def upload():
            yield f"Message-ID: {message_id}\r\n\r\nLate".encode()
            await phone.save(text="At six?")

        with self.assertRaises(ReplacedMeanwhile):
            await self.frontend.context.cloud.mail.drafts.save(
                self.mailbox, upload(), None, version
            )
        await self.assert_stored(text="At six?")

    async def test_changes_to_different_paragraphs_double_nothing(self):
        computer, phone = await self.begin(text="Dear Bo\n\nOne\nTwo\nThree\n\nOld\nBye")
        await phone.save(text="Dear Bo\n\nOne\n2\nThree\n\nBye\nPS")
        notice = await computer.save(text="Hi Bo\n\n1\nTwo\n3\n\nOld\nBye")
        await self.assert_stored(text="Hi Bo\n\n1\n2\n3\n\nBye\nPS")
        self.assertNotIn("Both", notice)

    async def test_markup_that_the_editor_rewrites_doubles_nothing(self):
        raw = b"Message-ID: <a@b>\r\nContent-Type: text/html\r\n\r\n<body><p>Hi</p><p><font size=2>ten"
        await self.deliver_only(raw, "drafts")
        computer, phone = await self.open(), await self.open()
        html = '<div><p>{}</p><p><span style="font-size:13px">{}</span></p></div>'.format
        await phone.save(html=html("<b>Hi</b>", "six"))
        await computer.save(html=html("Hi", "ten"), subject="Hike")
        await self.assert_stored(text="Hi\n\nsix")
        self.assertIn("<b>Hi</b>", computer.fields["html"])

    async def test_formats_in_the_draft_of_an_app_are_not_replaced(self):
        raw = b"Message-ID: <a@b>\r\nContent-Type: text/html\r\n\r\n<body><p>Hi<p>at<p>ten"
        await self.deliver_only(raw, "drafts")
        computer, phone = await self.open(), await self.open()
        html = "<div><p>{}</p><p>at</p><p>{}</p></div>".format
        await phone.save(html=html("<b>Hi</b>", "<b>ten</b>"))
        self.assertIn("Both", await computer.save(html=html("<i>Hi</i>", "six")))
        for part in ("<b>Hi", "<i>Hi", "<b>ten", "six"):
            self.assertIn(part, computer.fields["html"])

    async def test_the_end_of_a_long_text_is_not_doubled(self):
        text = "\n".join(f"Line {number}." for number in range(1, 211))
        computer, phone = await self.begin(text=text)
        await phone.save(text=text.replace("Line 200.", "Late"))
        await computer.save(text=text.replace("Line 1.", "Early"))
        await self.assert_stored(text=text.replace("Line 200.", "Late").replace("Line 1.", "Early"))

    async def test_a_paragraph_that_both_have_moved_is_not_doubled_silently(self):
        computer, phone = await self.begin(text="A\nB\nC\nD\nE")
        await phone.save(text="B\nC\nA\nD\nE")
        self.assertIn("Both", await computer.save(text="B\nC\nD\nE\nA"))

    async def test_hidden_page_does_not_conflict_with_its_own_save(self):
        computer, phone = await self.begin()
        await phone.save(subject="Hike")
        await computer.leave(text="teh")
        await computer.save(text="tea")
        await self.assert_stored(text="tea", subject="Hike")
        await computer.leave(text="cake")
        await (await self.open()).save(text="No cake")
        await computer.save()
        await self.assert_stored(text="No cake")
        await computer.leave(to="", subject="", text="")
        await computer.save(text="Again")
        await self.assert_stored(text="Again")

    async def test_closing_page_keeps_its_last_words_of_an_ended_draft(self):
        computer, phone = await self.begin(file="map.txt")
        await phone.post("send")
        await phone.leave(text="Overtaken by sending")
        await computer.leave()
        self.assertEqual(await self.uids(), [])
        for text in ("Last", "Very last"):
            await computer.leave(text=text)
            await self.assert_stored(text=text, subject="Trip")
        self.assertEqual((await computer.post("send")).status, 410)

    async def test_of_two_windows_that_send_at_once_one_does(self):
        computer, phone = await self.begin()
        self.assertEqual((await phone.post("send", to="nobody@penncloud")).status, 422)
        before_next_call(self, Outbox, "send", lambda: phone.post("send", to="alice", text="Ho"))
        self.assertEqual((await computer.post("send")).status, 200)
        await self.process_queue()
        self.assertEqual(len(await self.uids("sent")), 1)

    async def test_window_whose_server_fails_blocks_others_only_for_a_while(self):
        async def fail():
            raise Unavailable("away")

        computer, phone = await self.begin()
        before_next_call(self, Outbox, "send", fail)
        await computer.post("send")
        self.assertIn("another window", (await phone.post("send")).text)
        self.patch(_saved_drafts, "SENDING_S", 0)
        before_next_call(self, Outbox, "send", fail)
        await computer.post("send")
        self.assertEqual((await phone.post("send")).status, 200)
