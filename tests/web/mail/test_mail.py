"""Tests of webmail through a frontend: sending, reading, and safe display of messages."""

from __future__ import annotations

import html
import re
from io import BytesIO
from typing import Any
from zipfile import ZipFile

from penncloud.platform.dns.lookups import DnsClient
from penncloud.services.formats.addresses import parse_address
from penncloud.services.mail.queue.items import Queue
from penncloud.smtp.inbound_delivery import Envelope, InboundDelivery
from tests.harness.memory_table import READS, WRITES
from tests.services.dns_zone import Zone
from tests.web.mail.mail_case import Files, MailCase, multipart


class MailTests(MailCase):
    async def test_login_first(self) -> None:
        """Without a session, all pages of mail lead to the login."""
        for path in ("/mail", "/mail/sent", "/mail/compose", "/mail/inbox/1"):
            answer = await self.frontend.browser().get(path)
            self.assertEqual((answer.status, answer.header("location")[:6]), (303, "/login"))

    async def test_send_and_read(self) -> None:
        """A message to another user is in Sent and in the recipient's inbox, where it is unread."""
        answer = await self.write(
            self.alice, to="bob", subject="Grüße <b>", text="Hello\n\nhttps://x.org/a. <script>"
        )
        self.assertEqual((answer.status, answer.header("location")[:11]), (303, "/mail?sent="))
        inbox = (await self.bob.get("/mail")).text
        self.assertIn('<span class="correspondent">alice</span>', inbox)
        self.assertIn("Grüße &lt;b&gt;", inbox)
        self.assertIn('class="message-row unread"', inbox)
        path = await self.only(self.bob)
        page = (await self.bob.get(path)).text
        self.assertIn("Hello\n\n", page)
        self.assertIn('<a href="https://x.org/a"', page)
        self.assertIn("&lt;script&gt;", page)
        self.assertIn('class="message-row unread"', (await self.bob.get("/mail")).text)
        await self.change(self.bob, path, "mark", **{"as": "read"})
        self.assertNotIn("message-row unread", (await self.bob.get("/mail")).text)
        self.assertIn("To bob", (await self.alice.get("/mail/sent")).text)

    async def test_mail_is_private(self) -> None:
        """Other users cannot open, change or reply to a message by its address."""
        await self.write(self.alice, to="bob", subject="s", text="secret")
        path = await self.only(self.bob)
        self.assertEqual((await self.alice.get(path)).header("location"), "/mail")
        for suffix in ("/html", "/raw", "/attachments/0", "/reply", "/forward"):
            self.assertEqual((await self.alice.get(path + suffix)).status, 404)
        await self.alice.get("/mail")
        for action, fields in (("mark", {"as": "read"}), ("move", {"to": "trash"})):
            await self.change(self.alice, path, action, **fields)
        self.assertIn("message-row unread", (await self.bob.get("/mail")).text)

    async def test_sent_once(self) -> None:
        """The same form posted twice sends one message."""
        page = (await self.alice.get("/mail/compose")).text
        fields = {**self.fields(page), "to": "bob", "subject": "s", "text": "x"}
        body, headers = multipart(list(fields.items()), [])
        for _ in range(2):
            answer = await self.alice.send("POST", "/mail/send", body, headers)
            self.assertEqual(answer.status, 303)
        await self.process_queue()
        await self.only(self.bob)
        await self.only(self.alice, "/mail/sent")

    async def test_sent_again_with_another_text(self) -> None:
        """If the user changes a message whose response was lost, both versions are sent."""
        page = (await self.alice.get("/mail/compose")).text
        fields = {**self.fields(page), "to": "bob", "subject": "s"}
        for text in ("first", "second", "second"):
            body, headers = multipart([*fields.items(), ("text", text)], [])
            answer = await self.alice.send("POST", "/mail/send", body, headers)
            self.assertEqual(answer.status, 303)
        await self.process_queue()
        for person, box in ((self.bob, "/mail"), (self.alice, "/mail/sent")):
            page = (await person.get(box)).text
            self.assertEqual((page.count("first"), page.count("second")), (1, 1))

    async def test_large_attachments(self) -> None:
        """The page tells the maximum, and attachments of this size can be sent."""
        self.assertIn("Up to 25 MB in total", (await self.alice.get("/mail/compose")).text)
        files: Files = [("a.bin", "application/octet-stream", b"x" * 25_000_000)]
        answer = await self.write(self.alice, files=files, to="bob", subject="s", text="x")
        self.assertEqual(answer.status, 303)

    async def test_refused_forms(self) -> None:
        """Nothing is sent if a header field has line breaks, or a token is missing or wrong."""
        refused: list[tuple[Any, int]] = [
            ({"to": "bob\r\nBcc: eve@x.org"}, 400),
            ({"to": "bob", "subject": "a\nX: y"}, 400),
            ({"to": "bob", "token": ""}, 400),
            ({"to": "bob", "csrf": "wrong"}, 403),
            ({"to": "bob", "kind": "other"}, 400),
        ]
        for fields, status in refused:
            with self.subTest(fields=fields):
                self.assertEqual((await self.write(self.alice, **fields)).status, status)
        self.assertIn("No mail yet", (await self.bob.get("/mail")).text)

    async def test_recipients_per_day(self) -> None:
        """A message beyond the daily limit is not sent, and the page says why."""
        # As many as the default allows.
        for n in range(5):
            to = ", ".join(f"{n}.{each}@example.org" for each in range(100))
            answer = await self.write(self.alice, to=to, subject="s", text="x")
            self.assertEqual(answer.status, 303)
        answer = await self.write(self.alice, to="bob", subject="s", text="x")
        self.assertEqual(answer.status, 422)
        self.assertIn("You can send mail to at most 500 recipients a day", answer.text)
        self.assertIn("No mail yet", (await self.bob.get("/mail")).text)

    async def test_problems_keep_what_was_written(self) -> None:
        """If a recipient does not exist or is invalid, the form keeps everything."""
        for to, problem in (
            ("zoe", "There is no active account with the address zoe@penncloud"),
            ("a@@b", "is not an email address"),
            # IDNA turns these into invalid domains: "a/c.org", and a name that is too long.
            ("bob, x@℀.org", "is not an email address"),
            ("bob, x@" + "ü." * 50 + "org", "is not an email address"),
            ("", "Enter at least one recipient"),
            ("bob, zoe@penncloud", "zoe@penncloud"),
        ):
            answer = await self.write(self.alice, to=to, subject="my subject", text="my text")
            self.assertEqual(answer.status, 422)
            self.assertIn(problem, html.unescape(answer.text))
            kept = self.fields(answer.text)
            self.assertEqual(
                (kept["to"], kept["subject"], kept["text"]), (to, "my subject", "my text")
            )
        self.assertIn("No mail yet", (await self.bob.get("/mail")).text)
        script = await self.alice.send(
            "POST",
            "/mail/send",
            *multipart([*self.fields((await self.alice.get("/mail/compose")).text).items()], []),
        )
        self.assertEqual(script.status, 422)

    async def test_attachments(self) -> None:
        """Attachments keep their content and name, and can only be downloaded."""
        data = bytes(range(256)) * 1200
        answer = await self.write(
            self.alice,
            to="bob",
            subject="files",
            text="see",
            files=[("ü b.html", "text/html", data), ("../x.txt", "bad type", b"<b>")],
        )
        self.assertEqual(answer.status, 303)
        path = await self.only(self.bob)
        page = (await self.bob.get(path)).text
        numbers = re.findall(rf'href="{path}/attachments/(\d+)"', page)
        self.assertEqual(len(numbers), 2)
        first = await self.bob.get(f"{path}/attachments/{numbers[0]}")
        self.assertEqual(first.body, data)
        self.assertEqual(
            first.header("content-disposition"),
            "attachment; filename=\"_ b.html\"; filename*=UTF-8''%C3%BC%20b.html",
        )
        self.assertEqual(first.header("x-content-type-options"), "nosniff")
        self.assertIn("sandbox", first.header("content-security-policy"))
        second = await self.bob.get(f"{path}/attachments/{numbers[1]}")
        self.assertEqual(second.header("content-type"), "application/octet-stream")
        self.assertIn('filename="x.txt"', second.header("content-disposition"))
        self.assertEqual((await self.bob.get(f"{path}/attachments/99")).status, 404)

    async def test_reply(self) -> None:
        """To and Subject are read-only, and the reply is in the conversation."""
        await self.write(self.alice, to="bob", subject="Plan", text="line one")
        path = await self.only(self.bob)
        page = (await self.bob.get(f"{path}/reply")).text
        form = self.fields(page)
        self.assertEqual((form["to"], form["subject"]), ("alice@penncloud", "Re: Plan"))
        self.assertIn("> line one", form["text"])
        for name in ("to", "subject"):
            self.assertRegex(page, f'<input id="{name}"[^>]* readonly')
        unlocked = (await self.bob.get(f"{path}/reply?recipients=edit")).text
        self.assertNotIn("readonly", unlocked)
        answer = await self.write(self.bob, f"{path}/reply", text="my answer")
        self.assertEqual(answer.status, 303)
        reply = await self.only(self.alice)
        page = (await self.alice.get(reply)).text
        self.assertIn("Re: Plan", page)
        self.assertIn("You to bob<", page)  # the conversation shows what was sent
        self.assertIn('data-path="/mail/sent/1"', page)
        again = self.fields((await self.alice.get(f"{reply}/reply")).text)
        self.assertEqual(again["subject"], "Re: Plan")

    async def test_a_reply_goes_to_its_edited_recipients(self) -> None:
        await self.write(self.alice, to="bob", subject="Plan", text="line one")
        path = await self.only(self.bob)
        await self.write(self.bob, f"{path}/reply?recipients=edit", to="bob", text="a note")
        self.assertIn("Re: Plan", (await self.bob.get("/mail")).text)
        self.assertNotIn("Re: Plan", (await self.alice.get("/mail")).text)

    async def test_reply_to_all(self) -> None:
        """The reply goes to the sender and the other recipients, once each."""
        path = await self.deliver(
            b"From: Ann <ann@x.org>\r\nTo: bob@penncloud, carl@x.org, Ann <ann@x.org>\r\n"
            b"Cc: Bob <BOB@penncloud>, dora@x.org\r\nSubject: s\r\n\r\nx"
        )
        form = self.fields((await self.bob.get(f"{path}/reply-all")).text)
        self.assertEqual((form["to"], form["cc"]), ("Ann <ann@x.org>, carl@x.org", "dora@x.org"))

    async def test_cc_and_bcc(self) -> None:
        """All recipients get the message, and nobody sees those in Bcc."""
        carol = self.frontend.browser()
        await carol.sign_up("carol")
        answer = await self.write(self.alice, to="", cc="bob", bcc="carol", subject="s", text="x")
        self.assertEqual(answer.status, 303)
        for browser in (self.bob, carol):
            raw = (await browser.get(f"{await self.only(browser)}/raw")).text
            self.assertIn("Cc: bob@penncloud", raw)
            self.assertNotIn("carol", raw)

    async def test_forward(self) -> None:
        """The subject begins with `FWD: `, and attachments can be removed."""
        await self.write(
            self.alice,
            to="bob",
            subject="Plan",
            text="body",
            files=[("a.txt", "text/plain", b"AA")],
        )
        path = await self.only(self.bob)
        form = self.fields((await self.bob.get(f"{path}/forward")).text)
        self.assertEqual((form["to"], form["subject"]), ("", "FWD: Plan"))
        self.assertIn("From: alice@penncloud", form["text"])
        self.assertIn("body", form["text"])
        answer = await self.write(
            self.bob, f"{path}/forward", to="alice", files=[("b.txt", "text/plain", b"BB")]
        )
        self.assertEqual(answer.status, 303)
        page = (await self.alice.get(await self.only(self.alice))).text
        self.assertIn("a.txt", page)
        self.assertIn("b.txt", page)

    async def test_delete(self) -> None:
        """Deleted messages are in the trash until they are deleted there, too."""
        for n in range(3):
            await self.write(self.alice, to="bob", subject=f"s{n}", text="x")
        answer = await self.change(self.bob, "/mail/inbox/2", "move", to="trash")
        self.assertEqual(answer.header("location"), "/mail?to=trash&moved=1")
        self.assertEqual((await self.bob.get("/mail/inbox/2")).header("location"), "/mail/trash/1")
        self.assertEqual((await self.bob.get("/mail")).text.count("data-uid="), 2)
        page = (await self.bob.post("/mail/trash/delete", {"uid": "1"})).text
        self.assertIn("Permanently delete this message?", page)
        self.assertIn("s1", (await self.bob.get("/mail/trash")).text)
        await self.bob.post("/mail/trash/delete", {"uid": "1", "confirmed": "yes"})
        self.assertIn("No messages", (await self.bob.get("/mail/trash")).text)

    async def test_undo(self) -> None:
        """The list after a move has a form that moves the messages back."""
        await self.write(self.alice, to="bob", subject="s", text="x")
        answer = await self.change(self.bob, "/mail/inbox/1", "move", to="archive")
        page = (await self.bob.get(answer.header("location"))).text
        self.assertIn("1 message moved to Archive.", page)
        form = re.search(r'<form class="done".*?</form>', page, re.S)
        assert form is not None
        fields = dict(re.findall(r'name="([a-z]+)" value="([^"]*)"', form[0]))
        answer = await self.bob.post("/mail/archive/move", fields)
        self.assertEqual(answer.header("location"), "/mail")
        await self.only(self.bob)

    async def test_move(self) -> None:
        mailbox = self.frontend.context.cloud.mail.mailbox("bob")
        folder = await mailbox.folder_list.create("Work")
        await self.write(self.alice, to="bob", subject="s", text="x")
        self.assertIn(
            f'name="other" value="{folder.id}" data-name="Work"', (await self.bob.get("/mail")).text
        )
        await self.change(self.bob, "/mail/inbox/1", "move", to="", other=folder.id)
        self.assertIn("s", (await self.bob.get(f"/mail/{folder.id}/1")).text)
        for fields, status in (({"to": folder.id}, 400), ({}, 400), ({"to": "x"}, 404)):
            answer = await self.change(self.bob, f"/mail/{folder.id}/1", "move", **fields)
            self.assertEqual(answer.status, status)

    async def test_folders(self) -> None:
        """Folders with messages are deleted after a confirmation."""
        await self.bob.post("/mail/settings/folders", {"name": "Work"})
        page = (await self.bob.get("/mail/settings")).text
        (folder,) = re.findall(r'name="id" value="([^"]+)"', page)
        self.assertEqual(
            (await self.bob.post("/mail/settings/folders", {"name": "Work"})).status, 409
        )
        await self.bob.post("/mail/settings/folders", {"id": folder, "name": "Projects/2026"})
        self.assertIn("Projects/2026", (await self.bob.get("/mail")).text)
        await self.write(self.alice, to="bob", subject="s", text="x")
        await self.change(self.bob, "/mail/inbox/1", "move", to=folder)
        answer = await self.bob.post("/mail/settings/folders", {"id": folder, "delete": "yes"})
        self.assertIn("Its message will be permanently deleted.", answer.text)
        fields = {"id": folder, "delete": "yes", "confirmed": "yes"}
        self.assertEqual((await self.bob.post("/mail/settings/folders", fields)).status, 303)
        self.assertEqual((await self.bob.get(f"/mail/{folder}")).status, 404)
        self.assertEqual((await self.bob.post("/mail/settings/folders", fields)).status, 409)

    async def test_filters(self) -> None:
        path = "/mail/settings/filters"
        fields = {"field": "subject", "text": "<news>", "folder": "archive"}
        self.assertEqual((await self.bob.post(path, fields)).status, 303)
        page = (await self.bob.get("/mail/settings")).text
        self.assertIn(">&lt;news&gt;</strong> → Archive", page)
        await self.write(self.alice, to="bob", subject="The <News>", text="x")
        self.assertIn("No mail yet", (await self.bob.get("/mail")).text)
        deleted = re.search('name="delete" value="([^"]+)"', page)
        assert deleted is not None
        await self.bob.post(path, {"delete": html.unescape(deleted[1])})
        self.assertNotIn("&lt;news", (await self.bob.get("/mail/settings")).text)
        for wrong, status in (
            ({"field": "x"}, 400),
            ({"delete": "x"}, 400),
            ({"text": ""}, 409),
            ({"text": "x" * 201}, 409),
        ):
            self.assertEqual((await self.bob.post(path, {**fields, **wrong})).status, status)

    async def test_name_of_the_sender(self) -> None:
        path = "/mail/settings/name"
        self.assertEqual((await self.alice.post(path, {"name": "bob@penncloud"})).status, 409)
        await self.alice.post(path, {"name": " Alice  Liddell, PhD"})
        self.assertIn("Alice Liddell, PhD", (await self.alice.get("/mail/settings")).text)
        await self.write(self.alice, to="bob", subject="Hello", text="x")
        raw = (await self.bob.get(f"{await self.only(self.bob)}/raw")).text
        self.assertIn('From: "Alice Liddell, PhD" <alice@penncloud>', raw)

    async def test_vacation(self) -> None:
        path = "/mail/settings/vacation"
        self.assertEqual((await self.bob.post(path, {"text": "Away", "last_day": ""})).status, 409)
        await self.bob.post(path, {"text": "Away", "last_day": "2099-12-31"})
        is_on = 'Vacation reply <span class="state good">On</span>'
        self.assertIn(is_on, (await self.bob.get("/mail/settings")).text)
        await self.write(self.alice, to="bob", subject="Hello", text="x")
        self.assertIn("Automatic reply: Hello", (await self.alice.get("/mail")).text)
        await self.bob.post(path, {"off": "yes"})
        self.assertNotIn(is_on, (await self.bob.get("/mail/settings")).text)

    async def test_junk(self) -> None:
        await self.write(self.alice, to="bob", subject="s", text="x")
        await self.change(self.bob, "/mail/inbox/1", "move", to="junk")
        page = (await self.bob.get("/mail/junk")).text
        self.assertIn("<span>Not junk</span>", page)
        self.assertIn("deleted after 30 days", page)

    async def test_stars(self) -> None:
        await self.write(self.alice, to="bob", subject="s", text="x")
        for name, pressed in (("star", "true"), ("unstar", "false")):
            await self.bob.post("/mail/inbox/star", {name: "1"})
            self.assertIn(f'aria-pressed="{pressed}"', (await self.bob.get("/mail")).text)
        await self.change(self.bob, "/mail/inbox/1", "mark", **{"as": "starred"})
        self.assertIn('value="unstarred"', (await self.bob.get("/mail/inbox/1")).text)

    async def test_invalid_changes(self) -> None:
        for path, fields in (
            ("inbox/mark", {"uid": "1", "as": "x"}),
            ("inbox/star", {}),
            ("inbox/move", {"uid": "x", "to": "junk"}),
            ("inbox/move", {"uid": "9" * 5000, "to": "junk"}),
        ):
            self.assertEqual((await self.bob.post(f"/mail/{path}", fields)).status, 400)

    async def test_newest_first(self) -> None:
        """Imported messages are sorted by their own date."""
        await self.deliver_only(b"Subject: today\r\n\r\n")
        await self.deliver_only(b"Subject: imported\r\n\r\n", date=1e9)
        page = (await self.bob.get("/mail")).text
        self.assertLess(page.index("today"), page.index("imported"))

    async def test_html_mail_is_quoted_as_text(self) -> None:
        """The text of HTML mail is quoted when it is answered or forwarded."""
        path = await self.deliver(
            b"From: <x@y.org>\r\nSubject: h\r\nContent-Type: text/html\r\n\r\n"
            b"<p>first &amp; <b>bold</b></p><p>second</p>\r\n"
        )
        reply = self.fields((await self.bob.get(f"{path}/reply")).text)
        self.assertIn("> first & bold\n> \n> second\n", reply["text"])
        forward = self.fields((await self.bob.get(f"{path}/forward")).text)
        self.assertIn("first & bold\n\nsecond", forward["text"])

    async def test_html_mail(self) -> None:
        """HTML is sanitised and shown in a frame with its own policy. Remote images are blocked."""
        path = await self.deliver(
            b"From: <x@y.org>\r\nSubject: h\r\nContent-Type: text/html\r\n\r\n"
            b"<p onclick=a()>Hi</p><script>evil()</script><img src='https://spy.org/x.png'>"
        )
        page = await self.bob.get(path)
        self.assertIn('<iframe class="html" sandbox="allow-same-origin allow-popups', page.text)
        self.assertIn("frame-src 'self'", page.header("content-security-policy"))
        frame = await self.bob.get(f"{path}/html")
        self.assertIn("<p>Hi</p>", frame.text)
        for evil in ("script", "onclick", "spy.org"):
            self.assertNotIn(evil, frame.text)
        self.assertIn("sandbox", frame.header("content-security-policy"))
        self.assertIn("default-src 'none'", frame.header("content-security-policy"))
        self.assertNotIn("allow-scripts", frame.header("content-security-policy") + page.text)

    async def test_remote_images(self) -> None:
        """Remote images load once the user allows them, for one message or always for its sender."""
        source = b"Content-Type: text/html\r\n\r\n<img src='http://shop.example/x.png'>"
        path = await self.deliver(b"From: Shop <News@shop.example>\r\n" + source)
        self.assertIn(f'src="{path}/html"', (await self.bob.get(path)).text)
        self.assertIn(f'src="{path}/html?images=1"', (await self.bob.get(f"{path}?images=1")).text)
        frame = await self.bob.get(f"{path}/html?images=1")
        self.assertIn('<img src="https://shop.example/x.png">', frame.text)
        self.assertIn("img-src data: https:;", frame.header("content-security-policy"))
        self.assertEqual(frame.header("referrer-policy"), "no-referrer")

        self.assertIn("Always show for news@shop.example", (await self.bob.get(path)).text)
        await self.bob.post(f"{path}/images")
        self.assertIn(f'src="{path}/html?images=1"', (await self.bob.get(path)).text)
        self.assertIn("https://shop.example/x.png", (await self.bob.get(f"{path}/html")).text)
        await self.bob.post(f"{path}/images", {"show": "ask"})
        self.assertIn(f'src="{path}/html"', (await self.bob.get(path)).text)

    async def test_invitation(self) -> None:
        path = await self.deliver(
            b"Content-Type: text/calendar; method=REQUEST\r\n\r\n"
            b"BEGIN:VCALENDAR\r\nMETHOD:REQUEST\r\nBEGIN:VEVENT\r\nSUMMARY:Planning\r\n"
            b"DTSTART:20270108T130000Z\r\nLOCATION:https://meet.example/1\r\nEND:VEVENT\r\n"
        )
        page = (await self.bob.get(path)).text
        self.assertIn("<h2>Planning</h2>", page)
        self.assertIn('<time datetime="2027-01-08T13:00:00+00:00"', page)
        self.assertIn('<a href="https://meet.example/1"', page)

    async def test_quoted_text_is_folded(self) -> None:
        """Only a quote at the end is folded, so that answers between quoted lines stay visible."""
        for text, folded in (
            (
                b"yes\r\n\r\nOn 2 May 2026, Ada\r\n<a@b.example> wrote:\r\n> question\r\n>\r\n",
                b"On 2 May",
            ),
            (b"yes\r\n> question\r\n", b"&gt; question"),
            (b"> question\r\nyes\r\n", b""),
            (b"> question\r\n", b""),
        ):
            path = await self.deliver(b"\r\n" + text)
            page = (await self.bob.get(path)).text
            _, _, quote = page.partition('<details class="quote">')
            self.assertIn("&gt; question", quote or page)
            self.assertEqual(bool(quote), bool(folded))
            self.assertIn(folded.decode(), quote)
            await self.bob.post("/mail/inbox/move", {"to": "trash", "uid": path.rpartition("/")[2]})

    async def test_the_address_for_replies_is_shown(self) -> None:
        path = await self.deliver(b"From: Ada <a@x.example>\r\nReply-To: b@y.example\r\n\r\nx")
        self.assertRegex((await self.bob.get(path)).text, r"<dt>Reply to</dt>\s*<dd>b@y.example")

    async def test_embedded_images_are_no_attachments(self) -> None:
        path = await self.deliver(
            b"Content-Type: multipart/related; boundary=b\r\n\r\n--b\r\nContent-Type: text/html\r\n\r\n"
            b"<img src='cid:logo%40x'>\r\n"
            b"--b\r\nContent-Type: image/png; name=logo.png\r\nContent-ID: <logo@x>\r\n\r\npng\r\n"
            b"--b\r\nContent-Type: image/png; name=other.png\r\nContent-ID: <other@x>\r\n\r\npng\r\n--b--"
        )
        self.assertIn("data:image/png;base64,cG5n", (await self.bob.get(f"{path}/html")).text)
        page = (await self.bob.get(path)).text
        self.assertNotIn("logo.png", page)
        self.assertIn("other.png", page)
        self.assertIn("logo.png", (await self.bob.get(f"{path}?view=text")).text)

    async def test_a_reply_reaches_only_the_sender(self) -> None:
        """Commas and addresses in an encoded name do not add local users to the recipients."""
        await self.frontend.browser().sign_up("carol")
        for name, to in (
            ("=?utf-8?Q?Carol=2C_Jean?=", '"Carol, Jean" <jean@good.test>'),
            (
                "=?utf-8?Q?Jean_=3Ccarol=40penncloud=3E?=",
                '"Jean <carol@penncloud>" <jean@good.test>',
            ),
            ("=?utf-8?Q?M=C3=BCller=2C_J=C3=BCrgen?=", '"Müller, Jürgen" <jean@good.test>'),
        ):
            path = await self.deliver(f"From: {name} <jean@good.test>\r\n\r\nx".encode())
            form = self.fields((await self.bob.get(f"{path}/reply")).text)
            self.assertEqual(form["to"], to)
            self.assertEqual((await self.write(self.bob, f"{path}/reply")).status, 303)
            await self.change(self.bob, path, "move", to="trash")
        environment = self.frontend.context.environment
        queue = Queue(self.frontend.table, environment, "test", 1)
        items = [item async for item in queue.all()]
        self.assertEqual(
            [recipient.address for item in items for recipient in item.recipients],
            ["jean@good.test"] * 3,
        )
        mailbox = self.frontend.context.cloud.mail.mailbox("carol")
        self.assertEqual(await mailbox.page("inbox"), ([], False))

    async def test_a_sender_without_an_address_cannot_be_answered(self) -> None:
        """A name alone is not taken for that of a local user."""
        path = await self.deliver(b"From: alice\r\n\r\nx")
        self.assertEqual(self.fields((await self.bob.get(f"{path}/reply")).text)["to"], "")
        self.assertEqual((await self.write(self.bob, f"{path}/reply")).status, 422)

    async def test_reply_to_odd_identifiers(self) -> None:
        """Control characters in Message-ID and References do not prevent a reply."""
        path = await self.deliver(
            b"From: alice@penncloud\r\nMessage-ID: <a\x01@x>\r\nReferences: <b\x7f@x>\r\n\r\nx"
        )
        self.assertEqual((await self.write(self.bob, f"{path}/reply")).status, 303)

    async def test_all_texts_are_shown(self) -> None:
        """Text after a picture and the footer of a mailing list are shown, as HTML too."""
        parts = (
            b"--b\r\nContent-Type: %s\r\n\r\nfirst\r\n"
            b"--b\r\nContent-Type: image/png\r\n\r\nx\r\n--b\r\n\r\n<last>\r\n--b--\r\n"
        )
        head = b"Content-Type: multipart/mixed; boundary=b\r\n\r\n"
        path = await self.deliver(head + parts % b"text/plain")
        self.assertIn("first\n&lt;last&gt;", (await self.bob.get(path)).text)
        await self.change(self.bob, path, "move", to="trash")
        path = await self.deliver(head + parts % b"text/html")
        frame = (await self.bob.get(f"{path}/html")).text
        self.assertIn("first", frame)
        self.assertIn("&lt;last&gt;", frame)
        self.assertIn("first\n&lt;last&gt;", (await self.bob.get(f"{path}?view=text")).text)

    async def test_attachments_are_not_served_as_code(self) -> None:
        """A script, style sheet or page that came by mail has no type that a browser would run."""
        types = ("text/javascript", "application/x-ecmascript", "text/css", "image/svg+xml")
        for content_type in (*types, "text/html", "application/xhtml+xml", "application/wasm"):
            path = await self.deliver(
                f"Content-Type: {content_type}; name=a.js\r\n\r\nalert(1)".encode()
            )
            answer = await self.bob.get(f"{path}/attachments/0")
            self.assertEqual(answer.header("content-type"), "application/octet-stream")
            await self.change(self.bob, path, "move", to="trash")

    async def test_previews(self) -> None:
        """Browsers show images, and download everything else. All attachments have a page."""
        for content_type, name, served_type, disposition in (
            ("image/png", "a.png", "image/png", "inline"),
            ("application/pdf", "a.pdf", "application/pdf", "attachment"),
            ("text/html", "a.html", "application/octet-stream", "attachment"),
            ("image/svg+xml", "a.svg", "application/octet-stream", "attachment"),
        ):
            path = await self.deliver(
                f"Content-Type: {content_type}; name={name}\r\n\r\nx".encode()
            )
            self.assertIn(f"{path}/attachments/0?preview=1", (await self.bob.get(path)).text)
            viewer = await self.bob.get(f"{path}/attachments/0?preview=1")
            self.assertIn(f'data-title="{name}"', viewer.text)
            answer = await self.bob.get(f"{path}/attachments/0?view=1")
            self.assertEqual(answer.header("content-type"), served_type)
            self.assertEqual(answer.header("content-disposition").partition(";")[0], disposition)
            self.assertIn("default-src 'none'", answer.header("content-security-policy"))
            await self.bob.post("/mail/inbox/move", {"to": "trash", "uid": path.rpartition("/")[2]})

    async def test_attachments_in_an_archive_have_safe_and_different_names(self) -> None:
        part = b"--b\r\nContent-Type: text/plain; name=%s\r\n\r\nx\r\n"
        path = await self.deliver(
            b"Subject: s\r\nContent-Type: multipart/mixed; boundary=b\r\n\r\n"
            + b"".join(part % name for name in (b"3-a.txt", b"A.txt", b"a.txt", b"con.txt"))
            + b"--b--"
        )
        archive = ZipFile(BytesIO((await self.bob.get(f"{path}/attachments")).body))
        self.assertEqual(archive.namelist(), ["3-a.txt", "A.txt", "3-3-a.txt", "%63on.txt"])

    async def test_all_attachments_at_once(self) -> None:
        """Attachments are downloaded as an archive, or saved to Files with a number if the name exists."""
        part = b"--b\r\nContent-Type: text/plain; name=a.txt\r\n\r\n%s\r\n"
        path = await self.deliver(
            b"Subject: s\r\nContent-Type: multipart/mixed; boundary=b\r\n\r\n"
            + part % b"one"
            + part % b"two"
            + b"--b--"
        )
        answer = await self.bob.get(f"{path}/attachments")
        self.assertIn('filename="s.zip"', answer.header("content-disposition"))
        with ZipFile(BytesIO(answer.body)) as archive:
            self.assertEqual([archive.read(each) for each in archive.namelist()], [b"one", b"two"])
        answer = await self.bob.post(f"{path}/save")
        self.assertIn("Saved to Files", (await self.bob.get(answer.header("location"))).text)
        self.assertEqual((await self.bob.get("/files/a.txt")).body, b"one")
        self.assertEqual((await self.bob.get("/files/a%20(2).txt")).body, b"two")

    async def test_save_to_files(self) -> None:
        """One attachment is saved, unless the quota is exceeded."""
        path = await self.deliver(b"Content-Type: image/png; name=a.png\r\n\r\npng")
        await self.frontend.context.cloud.accounts.set_quota("bob", 1)
        self.assertEqual((await self.bob.post(f"{path}/save", {"number": "0"})).status, 507)
        self.assertEqual((await self.bob.get("/files/a.png")).status, 404)
        await self.frontend.context.cloud.accounts.set_quota("bob", 0)
        self.assertEqual((await self.bob.post(f"{path}/save", {"number": "0"})).status, 303)
        self.assertEqual((await self.bob.get("/files/a.png")).body, b"png")
        self.assertEqual((await self.bob.post(f"{path}/save", {"number": "7"})).status, 404)

    async def test_unverified_local_sender(self) -> None:
        """Mail from another server that claims to be from a user here is marked; the user's own is not."""
        warning = "may not be from alice@penncloud"
        await self.write(self.alice, to="bob", subject="real", text="x")
        path = await self.only(self.bob)
        self.assertNotIn("Unverified sender", (await self.bob.get("/mail")).text)
        self.assertNotIn(warning, (await self.bob.get(path)).text)
        await self.change(self.bob, path, "move", to="trash")

        environment = self.frontend.context.environment
        mail = self.frontend.context.cloud.mail
        lenient = Zone({"_dmarc.penncloud": [{"TXT": "v=DMARC1; p=none"}]})  # or it would be junk
        delivery = InboundDelivery(
            environment, mail.delivery, mail.outbox, "penncloud", DnsClient(lenient)
        )
        stranger = parse_address("stranger@example.org")
        bob = parse_address("bob@penncloud")
        envelope = Envelope(stranger, {bob: await delivery.resolve(bob)}, "192.0.2.1", "x", "ESMTP")
        message = await delivery.begin(envelope)
        await message.write(b"Date: x\r\nFrom: Alice <Alice@PennCloud>\r\n\r\nx\r\n")
        await message.deliver()
        for path in ("/mail", "/"):
            self.assertIn("Unverified sender", (await self.bob.get(path)).text)
        page = (await self.bob.get(await self.only(self.bob))).text
        self.assertIn(warning.lower(), page.lower())

    async def test_hostile_message(self) -> None:
        """A message nested 1,500 deep with parentheses in To is listed, opened and downloadable."""
        raw = (
            b"To: "
            + b"(" * 5000
            + b"\r\nSubject: deep\r\nReturn: x\r\n"
            + b"".join(
                b"Content-Type: multipart/mixed; boundary=b%d\r\n\r\n--b%d\r\n" % (n, n)
                for n in range(1500)
            )
        )
        path = await self.deliver(raw)
        self.assertIn("deep", (await self.bob.get("/mail")).text)
        page = await self.bob.get(path)
        self.assertEqual(page.status, 200)
        self.assertIn("too deeply nested", page.text)
        original = await self.bob.get(f"{path}/raw")
        self.assertEqual(original.body, b"Return-Path: <x@y.org>\r\n" + raw)
        self.assertEqual(original.header("content-type"), "message/rfc822")

    async def test_pages(self) -> None:
        """Long lists have pages. Invalid positions are refused."""
        for n in range(53):
            raw = b"Subject: n%d\r\n\r\n" % n
            await self.deliver_only(raw)
        first = (await self.bob.get("/mail")).text
        self.assertEqual(first.count('class="message-row '), 50)
        older = re.search(r'href="(/mail\?before=[0-9a-f/]+)"', first)
        assert older is not None
        rest = (await self.bob.get(older[1])).text
        self.assertEqual(rest.count('class="message-row '), 3)
        self.assertEqual((await self.bob.get("/mail?before=x")).status, 400)
        self.assertEqual((await self.bob.get("/mail/inbox/zz")).status, 404)

    async def _count_reads(self, path: str) -> int:
        """Return how many reads of the store a page of bob needs."""
        reads = self.frontend.table.record(READS)
        answer = await self.bob.get(path)
        self.assertEqual(answer.status, 200)
        return len(reads)

    async def test_number_of_reads(self) -> None:
        """An inbox needs session, folders and messages; a message also its body and its thread.

        Conversations also need their order and their totals. A later request first asks what has changed.
        """
        for day in (3, 1, 2):
            for n in range(30):
                await self.deliver_only(b"Subject: %d\r\n\r\n" % n, date=day * 86400.0 + n)
        await self.change(self.bob, "/mail/inbox/7", "star", star="7")
        await self.bob.get("/mail/archive")  # This groups all folders.
        self.assertEqual(await self._count_reads("/mail"), 5)
        self.assertEqual(await self._count_reads("/mail"), 4)
        self.assertEqual(await self._count_reads("/mail"), 2)
        await self.bob.post("/mail/inbox/view", {"conversations": ""})
        self.assertEqual(await self._count_reads("/mail"), 1 + 3)
        self.assertEqual(await self._count_reads("/mail/inbox/7"), 5)

    async def test_store_unavailable(self) -> None:
        """The response is 503. When the form is sent again, one message is sent."""
        page = (await self.alice.get("/mail/compose")).text
        fields = {**self.fields(page), "to": "bob", "subject": "s", "text": "x"}
        body, headers = multipart(list(fields.items()), [])
        count = 0

        def fail_the_second(write: Any) -> None:
            nonlocal count
            count += write.row.startswith((b"mail/", b"queue/", b"message/"))
            self.frontend.table.unavailable = count == 2

        self.frontend.table.before(WRITES, fail_the_second)
        answer = await self.alice.send("POST", "/mail/send", body, headers)
        self.assertEqual(answer.status, 503)
        self.frontend.table.unavailable = False
        answer = await self.alice.send("POST", "/mail/send", body, headers)
        self.assertEqual(answer.status, 303)
        await self.process_queue()
        await self.only(self.alice, "/mail/sent")
