"""Drafts in the browser: saved, opened again by any frontend, sent and discarded."""

from __future__ import annotations

import html
import json
import re
from typing import Any

from twisted.internet import reactor

from penncloud.services.base.migrations import DataVersion
from penncloud.services.mail.addresses.aliases import Aliases
from penncloud.services.mail.mailbox.additions import NewEntry
from penncloud.services.mail.message.summary import summarize
from tests.harness.memory_table import READS
from tests.web.frontend import Answer, Browser, start_frontend
from tests.web.mail.mail_case import Files, MailCase, multipart


class DraftTests(MailCase):
    async def save(
        self,
        browser: Browser,
        form: dict[str, str],
        keep: list[str] | None = None,
        files: Files | None = None,
        path: str = "/mail/save",
        **headers: str,
    ) -> Answer:
        fields = [*form.items(), *(("keep", key) for key in keep or [])]
        body, content_type = multipart(fields, files or [])
        answer = await browser.send("POST", path, body, content_type | headers)
        await self.process_queue()
        return answer

    async def new_form(self, **fields: str) -> dict[str, str]:
        return self.fields((await self.alice.get("/mail/compose")).text) | fields

    async def drafts(self, folder: str = "drafts") -> list[str]:
        page = (await self.alice.get(f"/mail/{folder}")).text
        return re.findall(rf'href="(/mail/{folder}/[0-9]+[^"]*)"', page)

    async def test_draft_continues_on_another_frontend(self) -> None:
        form = await self.new_form(
            to="Bo <bo@x.org>, ann",
            cc="c@x.org",
            bcc="Zoë <z@x.org>",
            subject="Ü",
            text="é\n\n b\n",
        )
        answer = await self.save(self.alice, form)
        self.assertEqual(answer.status, 303)
        other = start_frontend(reactor, table=self.frontend.table)
        self.addCleanup(other.stop)
        browser = other.browser()
        await browser.log_in("alice")
        page = (await browser.get(answer.header("location"))).text
        again = self.fields(page)
        for name in ("token", "to", "cc", "bcc", "subject"):
            self.assertEqual(again[name], form[name])
        self.assertEqual(again["text"], "é\n\n b")
        page = (await browser.get(f"/mail/compose?draft={form['token']}")).text
        self.assertEqual(self.fields(page)["subject"], "Ü")

    async def test_late_save_replaces_only_that_of_another_browser(self) -> None:
        form, other = await self.new_form(base="", window=""), self.frontend.browser()
        await other.log_in("alice")

        async def save(browser, subject, changed_ms):
            csrf = self.fields((await browser.get("/mail/compose")).text)["csrf"]
            fields = form | {"csrf": csrf, "subject": subject, "changed_ms": changed_ms}
            answer = await self.save(browser, fields, accept="application/json")
            (path,) = await self.drafts()
            stored = self.fields((await browser.get(path)).text)["subject"]
            return stored, json.loads(answer.text)

        self.assertEqual(await save(self.alice, "new", "20"), ("new", {}))
        for subject in ("old", ""):
            self.assertEqual(await save(self.alice, subject, "19"), ("new", {"newer_ms": 20}))
        self.assertEqual(await save(self.alice, "again", "20"), ("again", {}))
        self.assertEqual(await save(other, "slow clock", "3"), ("slow clock", {}))

    async def test_new_version_replaces_the_previous_one(self) -> None:
        form = await self.new_form(subject="first")
        for subject in ("first", "second", "second"):
            form["subject"] = subject
            await self.save(self.alice, form)
        (path,) = await self.drafts()
        self.assertEqual(self.fields((await self.alice.get(path)).text)["subject"], "second")
        mailbox = self.frontend.context.cloud.mail.delivery.mailbox("alice")
        self.assertEqual(
            [each.flags async for each in mailbox.flags("drafts")],
            [frozenset({"\\Draft", "\\Seen"})],
        )
        status = await mailbox.folder("drafts")
        self.assertEqual((status.messages, status.unread), (1, 0))
        bodies = [row for row in self.frontend.table.rows() if row.startswith(b"message/")]
        self.assertEqual(len([row for row in bodies if self.frontend.table.rows()[row]]), 1)

    async def test_emptied_draft_is_deleted(self) -> None:
        form = await self.new_form(to="bob")
        await self.save(self.alice, form)
        self.assertEqual(len(await self.drafts()), 1)
        form["to"] = ""
        answer = await self.save(self.alice, form, accept="application/json")
        self.assertEqual(json.loads(answer.text), {"is_empty": True})
        self.assertEqual(await self.drafts(), [])

    async def test_outdated_link_opens_the_new_version(self) -> None:
        form = await self.new_form(subject="first")
        await self.save(self.alice, form)
        (path,) = await self.drafts()
        await self.save(self.alice, form | {"subject": "second"})
        self.assertEqual(self.fields((await self.alice.get(path)).text)["subject"], "second")

    async def test_sending_deletes_the_draft(self) -> None:
        form = await self.new_form(to="bob", subject="s", text="x")
        await self.save(self.alice, form)
        self.assertEqual((await self.save(self.alice, form, path="/mail/send")).status, 303)
        self.assertEqual(await self.drafts(), [])
        await self.only(self.bob)
        answer = await self.alice.get(f"/mail/compose?draft={form['token']}")
        self.assertEqual(answer.status, 404)

    async def undo_form(self, form: dict[str, str], **files: Any) -> dict[str, str]:
        """Send a message without waiting, and return the form that undoes it."""
        body, content_type = multipart([*form.items()], files.get("files", []))
        answer = await self.alice.send("POST", "/mail/send", body, content_type)
        page = (await self.alice.get(answer.header("location"))).text
        self.assertIn("Message sent.", page)
        token = re.search(r'name="token" value="(.*?)"', page)
        assert token is not None
        self.assertIn(">Undo<", page)
        return {"token": token[1]}

    async def test_undone_message_is_a_draft_again(self) -> None:
        """The restored draft is complete, and sending it again delivers it once."""
        form = await self.new_form(
            to="bob", cc="c@x.org", bcc="Zoë <z@x.org>", subject="s", text="one\n\ntwo"
        )
        files: Files = [("a.txt", "text/plain", b"A" * 100_000)]
        undo = await self.undo_form(form, files=files)
        answer = await self.alice.post("/mail/undo-send", undo)
        await self.process_queue()
        self.assertIn("No mail yet", (await self.bob.get("/mail")).text)
        self.assertIn("No messages", (await self.alice.get("/mail/sent")).text)
        page = (await self.alice.get(answer.header("location"))).text
        again = self.fields(page)
        form["to"] = "bob@penncloud"
        for name in ("to", "cc", "bcc", "subject", "text"):
            self.assertEqual(again[name], form[name])
        keep = re.findall('name="keep" value="([0-9a-f]{32})"', page)
        self.assertEqual(len(keep), 1)
        self.assertEqual((await self.save(self.alice, again, keep, path="/mail/send")).status, 303)
        self.assertIn("a.txt", (await self.bob.get(await self.only(self.bob))).text)
        self.assertEqual(await self.drafts(), [])

    async def test_sent_message_cannot_be_undone(self) -> None:
        """Undo fails after the message was sent, a second time, and for another user."""
        form = await self.new_form(to="bob", subject="s", text="x")
        undo = await self.undo_form(form)
        self.assertEqual((await self.bob.post("/mail/undo-send", undo)).status, 409)
        await self.process_queue()
        answer = await self.alice.post("/mail/undo-send", undo)
        self.assertEqual(answer.status, 409)
        self.assertIn("The message has already been sent.", answer.text)
        await self.only(self.bob)
        undo = await self.undo_form(form | {"text": "y"})
        self.assertEqual((await self.alice.post("/mail/undo-send", undo)).status, 303)
        self.assertEqual((await self.alice.post("/mail/undo-send", undo)).status, 409)
        self.assertEqual(len(await self.drafts()), 1)

    async def test_discarded_draft_is_in_the_trash(self) -> None:
        form = await self.new_form(subject="s", text="x")
        await self.save(self.alice, form)
        self.assertEqual((await self.save(self.alice, form, path="/mail/discard")).status, 303)
        self.assertEqual(await self.drafts(), [])
        (path,) = await self.drafts("trash")
        again = self.fields((await self.alice.get(f"{path}/edit")).text)
        self.assertEqual((again["subject"], again["text"]), ("s", "x"))

    async def test_attachments_are_uploaded_once(self) -> None:
        """Attachments stay when a draft is saved again, even if the previous response was lost."""
        form = await self.new_form(to="bob", subject="s")
        files: Files = [("a.txt", "text/plain", b"AA"), ("b.bin", "image/png", bytes(range(256)))]
        for _ in range(2):
            answer = await self.save(self.alice, form, files=files, Accept="application/json")
        stored = json.loads(answer.text)["attachments"]
        self.assertEqual(len(stored), 2)
        keep = stored[1:]
        for text in ("one", "two"):
            answer = await self.save(self.alice, form | {"text": text}, keep)
            self.assertEqual(answer.status, 303)
        page = (await self.alice.get(answer.header("location"))).text
        self.assertNotIn("a.txt", page)
        self.assertIn("b.bin", page)
        for _ in range(2):  # The second time, the draft is already deleted.
            answer = await self.save(self.alice, form, keep, path="/mail/send")
            self.assertEqual(answer.status, 303)
        path = await self.only(self.bob)
        (number,) = re.findall(rf'href="{path}/attachments/(\d+)"', (await self.bob.get(path)).text)
        received = await self.bob.get(f"{path}/attachments/{number}")
        self.assertEqual(received.body, bytes(range(256)))

    async def test_missing_attachment_is_not_ignored(self) -> None:
        form = await self.new_form(to="bob", subject="s")
        for path in ("/mail/save", "/mail/send"):
            answer = await self.save(self.alice, form, ["0" * 32], path=path)
            self.assertEqual(answer.status, 422)
            self.assertIn("Some attachments have been deleted", answer.text)

    async def test_draft_of_a_mail_program(self) -> None:
        """Saving and sending a mail program's draft leaves no second draft."""
        for header in (b"Message-ID: <odd@phone>\r\n", b""):
            await self.deliver_only(header + b"To: alice\r\nSubject: s\r\n\r\nx", "drafts")
            page = (await self.bob.get("/mail/drafts")).text
            (path,) = re.findall(r'href="(/mail/drafts/[0-9]+[^"]*)"', page)
            form = self.fields((await self.bob.get(path)).text)
            self.assertEqual((form["to"], form["text"]), ("alice", "x"))
            await self.save(self.bob, form)
            self.assertEqual((await self.bob.get("/mail/drafts")).text.count("data-uid="), 1)
            self.assertEqual((await self.save(self.bob, form, path="/mail/send")).status, 303)
            self.assertEqual((await self.bob.get("/mail/drafts")).text.count("data-uid="), 0)

    async def test_sender(self) -> None:
        """Users can send only from their own addresses."""
        context = self.frontend.context
        self.assertNotIn('name="sender"', (await self.alice.get("/mail/compose")).text)
        groups = context.cloud.groups
        await groups.create("sales")
        await groups.add("sales", "alice")
        await Aliases(context.table).put("offers", ["sales"])
        await Aliases(context.table).put("board", ["bob"])
        page = (await self.alice.get("/mail/compose")).text
        self.assertEqual(
            re.findall(r"<option (?:selected)?>([^<]*)<", page.partition('id="to"')[0]),
            ["alice@penncloud", "sales@penncloud", "offers@penncloud"],
        )
        form = await self.new_form(to="bob", subject="s", text="x")
        for sender, status in (("board@penncloud", 422), ("offers@penncloud", 303)):
            answer = await self.save(self.alice, form | {"sender": sender}, path="/mail/send")
            self.assertEqual(answer.status, status)
        path = await self.only(self.bob)
        self.assertIn("From: offers@penncloud", (await self.bob.get(f"{path}/raw")).text)
        await self.write(self.bob, f"{path}/reply")
        reply = (await self.alice.get(f"{await self.only(self.alice)}/reply")).text
        self.assertIn("<option selected>offers@penncloud", reply)


class SuggestionTests(MailCase):
    async def suggestions(self, text: str) -> list[str]:
        page = (await self.alice.get(f"/mail/recipients?q={text}")).text
        return [html.unescape(each) for each in re.findall(r'data-value="([^"]*)"', page)]

    async def test_people_one_has_written_to_and_users(self) -> None:
        await self.frontend.browser().sign_up("bobby")
        self.assertEqual(await self.suggestions("Bo"), ["bob@penncloud", "bobby@penncloud"])
        await self.write(self.alice, to="Ann Bower <ann@x.org>, bobby", subject="s", text="x")
        self.assertEqual(
            await self.suggestions("bo"),
            ["Ann Bower <ann@x.org>", "bobby@penncloud", "bob@penncloud"],
        )
        self.assertEqual((await self.suggestions("bob"))[0], "bob@penncloud")
        self.assertEqual(await self.suggestions("ann@x"), ["Ann Bower <ann@x.org>"])
        for text in ("", "zzz", "%C3%BC%00"):
            self.assertEqual(await self.suggestions(text), [])

    async def receive(self, sender: str, folder: str = "inbox", return_path: str = "x@x.org"):
        raw = f"From: {sender}\r\nSubject: s\r\n\r\nText".encode()
        writer = await self.bodies().open()
        await writer.write(raw)
        await writer.finish(["inbox/alice"])
        new = NewEntry(writer.message_id, writer.message_id, summarize(raw, len(raw)), return_path)
        await self.frontend.context.cloud.mail.mailbox("alice").additions.add(folder, new)

    async def test_people_who_have_written_are_found_by_name_and_address(self) -> None:
        await self.receive("Zoë Meier <z.meier@uni.example>", "archive")
        await self.receive("王小明 <wang@x.org>")
        for text in ("zoe", "MEI", "zo+me", "meier,+z", "z.meier@un", "uni.ex"):
            found = await self.suggestions(text)
            self.assertEqual(found, ["Zoë Meier <z.meier@uni.example>"], text)
        self.assertEqual(await self.suggestions("%E7%8E%8B"), ["王小明 <wang@x.org>"])
        self.assertNotIn("Meier", (await self.bob.get("/mail/recipients?q=mei")).text)
        await self.alice.post("/mail/archive/move", {"uid": "1", "to": "junk"})
        self.assertEqual(await self.suggestions("mei"), [])

    async def test_senders_come_last_and_once_and_rename_nobody(self) -> None:
        await self.write(self.alice, to="Kim Old <old@x.org>", subject="s", text="x")
        for sender in ("Kim New <new@x.org>", "Kim New <new@x.org>", "Kim Other <OLD@x.org>"):
            await self.receive(sender)
        found = await self.suggestions("kim")
        self.assertEqual(found, ["Kim Old <old@x.org>", "Kim New <new@x.org>"])

    async def test_junk_bounces_programs_and_borrowed_names_are_not_suggested(self) -> None:
        await self.receive("Shop <a@x.org>", "junk")
        await self.receive("Shop <postmaster@x.org>", return_path="")
        for address in ("no-reply@x.org", "MAILER-DAEMON@x.org", "bob@penncloud", "broken"):
            await self.receive(f"Shop <{address}>")
        await self.receive('"shop@bank.example" <other@x.org>')
        self.assertEqual(await self.suggestions("shop"), ["other@x.org"])

    async def test_suggestions_read_each_source_once(self) -> None:
        """The memberships tell whether there are address books of groups."""
        migrations = self.frontend.context.cloud.migrations
        await migrations.advance(DataVersion(*[migrations.latest] * 3))
        await self.suggestions("b")
        reads = self.frontend.table.record(READS)
        await self.suggestions("b")
        rows = [read.row for read in reads if not read.row.startswith(b"user/")]
        self.assertEqual(
            sorted(rows), [b"contacts/alice", b"mail/alice", b"memberships", b"people"]
        )
