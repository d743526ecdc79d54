"""Mail goes to whom the writer meant: typed recipients, replies, and the lines above quotes."""

from __future__ import annotations

import email
import email.policy
import html
import json

from penncloud.services.mail.addresses.aliases import Aliases
from penncloud.services.mail.mailbox.additions import NewEntry
from penncloud.services.mail.message.summary import summarize
from tests.web.mail.mail_case import MailCase, multipart


class TypedRecipientTests(MailCase):
    async def sent(self):
        """Return the message that alice has sent, and its recipients in other domains."""
        raw = (await self.alice.get(await self.only(self.alice, "/mail/sent") + "/raw")).body
        queued = [each async for each in self.frontend.context.cloud.mail.queue.all()]
        addresses = sorted(each.address for item in queued for each in item.recipients)
        return email.message_from_bytes(raw, policy=email.policy.default), addresses

    async def test_surname_that_is_a_username_is_asked_about(self):
        answer = await self.write(self.alice, to="Bob, Maria <maria@uni.example>", text="words")
        self.assertEqual(answer.status, 422)
        self.assertIn('write "Bob, Maria" <maria@uni.example>', html.unescape(answer.text))
        form = self.fields(answer.text)
        self.assertEqual((form["to"], form["text"]), ("Bob, Maria <maria@uni.example>", "words"))
        self.assertEqual([each async for each in self.frontend.context.cloud.mail.queue.all()], [])
        self.assertIn("No mail yet", (await self.bob.get("/mail")).text)

    async def test_capitalised_username_before_an_address(self):
        await self.write(self.alice, to="Bob, carol@x.test")
        message, addresses = await self.sent()
        self.assertEqual(
            (message["to"], addresses), ("bob@penncloud, carol@x.test", ["carol@x.test"])
        )
        await self.only(self.bob)

    async def test_pasted_lists_reach_each_address_once(self):
        await Aliases(self.frontend.table).put("*", ["bob"])
        await self.write(
            self.alice,
            to="Bob, Maria <maria@uni.example>\r\nKim\tkim@maße.test\r\n",
            cc="Doe, Jane (jane@a.test), KIM@xn--mae-6ka.test",
            bcc="hidden@a.test jane@a.test",
            html="<div>שלום</div>",
        )
        message, addresses = await self.sent()
        self.assertEqual(
            addresses, ["hidden@a.test", "jane@a.test", "kim@xn--mae-6ka.test", "maria@uni.example"]
        )
        self.assertEqual(
            message["to"], '"Bob, Maria" <maria@uni.example>, Kim <kim@xn--mae-6ka.test>'
        )
        self.assertEqual(
            (message["cc"], message["bcc"]), ('"Doe, Jane" <jane@a.test>', "hidden@a.test")
        )
        self.assertIn('<div dir="rtl">שלום</div>', message.get_body().get_content())
        self.assertIn("No mail yet", (await self.bob.get("/mail")).text)

    async def test_only_the_copy_in_sent_has_the_hidden_recipients(self):
        files = [("a.txt", "text/plain", b"x" * 100_000)]
        await self.write(self.alice, files=files, to="bob", bcc="Jörg <j@x.test>, alice")
        page = (await self.alice.get("/mail/sent/1")).text
        self.assertRegex(page, r"<summary>to .*Jörg</bdi> \(Bcc\)")
        self.assertNotIn("bob</bdi> (Bcc)", page)
        self.assertRegex(page, r"<dt>Bcc</dt>\s*<dd>.*Jörg.*j@x.test.*alice@penncloud")
        self.assertIn("/mail/sent/1", (await self.alice.get("/mail/search?q=bcc:j@x.test")).text)
        self.assertEqual((await self.alice.get("/mail/sent/1/attachments/1")).body, files[0][2])
        self.assertNotIn("j@x.test", (await self.alice.get("/mail/sent/1/forward")).text)
        mail = self.frontend.context.cloud.mail
        (item,) = [each async for each in mail.queue.all()]
        self.assertEqual((await mail.mailbox("bob").get("inbox", 1)).entry.id, item.message_id)
        self.assertNotIn(b"j@x.test", await mail.bodies.read_all(item.message_id, 10_000))
        self.assertNotIn("sent/alice", await mail.bodies.references(item.message_id))

    async def test_draft_keeps_what_is_not_clear_yet(self):
        typed = {
            "to": "Bob, Märia <m@a.test>",
            "cc": "a@a.test b@@b.test (",
            "bcc": "a@a.test\nbob",
        }
        form = self.fields((await self.alice.get("/mail/compose")).text) | typed
        await self.alice.send("POST", "/mail/save", *multipart(list(form.items()), []))
        again = self.fields((await self.alice.get(f"/mail/compose?saved={form['token']}")).text)
        self.assertEqual({name: again[name] for name in typed}, typed | {"bcc": "a@a.test, bob"})

    async def test_check_returns_the_tidy_list_or_the_question(self):
        await Aliases(self.frontend.table).put("hill", ["bob"])

        async def check(text):
            answer = await self.alice.post("/mail/recipients/check", {"addresses": text})
            return json.loads(answer.text)

        self.assertEqual(await check("Bob\nalice"), {"problems": [], "text": "bob, alice"})
        self.assertIn("one recipient or two?", (await check("Hill, Jo <j@a.test>"))["problems"][0])
        many = " ".join(f"{n}@a.test" for n in range(101))
        self.assertEqual(
            await check(many), {"problems": ["A message must have 1 to 100 recipients."]}
        )


class ReplyTests(MailCase):
    async def add(self, fields, folder="inbox"):
        """Put a message into bob's folder as a mail program does, and return its path."""
        raw = fields.replace("\n", "\r\n").encode() + b"\r\nSubject: s\r\n\r\ntext\r\n"
        writer = await self.bodies().open()
        await writer.write(raw)
        await writer.finish(["inbox/bob"])
        entry = NewEntry(writer.message_id, writer.message_id, summarize(raw, len(raw)))
        uid = await self.frontend.context.cloud.mail.delivery.mailbox("bob").additions.add(
            folder, entry
        )
        return f"/mail/{folder}/{uid}"

    async def check(self, fields, reply, reply_all, folder="inbox"):
        """The expected values are To, Cc and Bcc, joined by "|"."""
        path = await self.add(fields, folder)
        for action, expected in (("reply", reply), ("reply-all", reply_all)):
            form = self.fields((await self.bob.get(f"{path}/{action}")).text)
            found = "|".join(form[name] for name in ("to", "cc", "bcc")).rstrip("|")
            self.assertEqual(found, expected, f"{action} to {fields}")
        return path

    async def test_untidy_headers(self):
        path = await self.check(
            "From: Alice, Maria <m@x.test>\nTo: Team: bob+x@penncloud, Kim Lee k@x.test;\n"
            "Cc: alice, a@x.test b@x.test, M@x.test, nobody:;",
            '"Alice, Maria" <m@x.test>',
            '"Alice, Maria" <m@x.test>, Kim Lee <k@x.test>|a@x.test, b@x.test',
        )
        self.assertEqual((await self.write(self.bob, f"{path}/reply-all")).status, 303)
        self.assertIn("No mail yet", (await self.alice.get("/mail")).text)

    async def test_reply_to(self):
        both = "a@x.test, b@x.test"
        await self.check(f"From: m@x.test\nReply-To: {both}\nTo: bob@penncloud", both, both)
        form = "From: bob@penncloud\nReply-To: visitor@x.test\nTo: bob@penncloud"
        await self.check(form, "visitor@x.test", "visitor@x.test")

    async def test_own_message_in_any_folder(self):
        fields = "From: Bob <BOB@penncloud>\nReply-To: bob@x.test\nTo: a@x.test\nCc: c@x.test\nBcc: h@x.test"
        for folder in ("sent", "archive", "inbox"):
            await self.check(fields, "a@x.test", "a@x.test|c@x.test|h@x.test", folder)
        await self.check("From: bob@old.test\nTo: a@x.test", "a@x.test", "a@x.test", "sent")
        await self.check("From: a@x.test\nTo: bob@penncloud", "a@x.test", "a@x.test", "sent")

    async def test_own_message_without_others_in_to(self):
        hidden = "bob@penncloud||h@x.test"
        await self.check("From: bob@penncloud\nTo: nobody:;\nBcc: h@x.test", hidden, hidden, "sent")
        await self.check("From: bob@penncloud\nCc: c@x.test", "c@x.test", "c@x.test", "sent")
        await self.check("From: bob@penncloud\nTo: bob@penncloud", "bob@penncloud", "bob@penncloud")

    async def test_aliases_and_groups(self):
        await Aliases(self.frontend.table).put("info", ["bob"])
        groups = self.frontend.context.cloud.groups
        await groups.create("sales")
        await groups.add("sales", "bob")
        path = await self.check(
            "From: info@penncloud\nTo: a@x.test", "a@x.test", "a@x.test", "archive"
        )
        self.assertIn(
            "<option selected>info@penncloud<", (await self.bob.get(f"{path}/reply")).text
        )
        sales = "sales@penncloud"
        await self.check(f"From: {sales}\nTo: bob@penncloud", sales, sales)
        await self.check(f"From: bob@penncloud\nTo: {sales}", sales, sales, "sent")

    async def test_reply_to_all_reaches_the_others_who_share_an_address(self):
        await Aliases(self.frontend.table).put("info", ["bob"])
        await Aliases(self.frontend.table).put("desk", ["bob", "alice"])
        groups = self.frontend.context.cloud.groups
        await groups.create("team")
        for user in ("alice", "bob"):
            await groups.add("team", user)
        await self.check(
            "From: m@x.test\nTo: Team@penncloud, info@penncloud\nCc: desk@penncloud, bob@penncloud",
            "m@x.test",
            "m@x.test, Team@penncloud|desk@penncloud",
        )

    async def test_reply_to_all_is_offered_if_it_reaches_more_people(self):
        for fields, is_offered in (
            ("From: m@x.test\nTo: list@x.test", True),
            ("From: m@x.test\nCc: list@x.test", True),
            ("From: bob@penncloud\nTo: m@x.test\nBcc: h@x.test", True),
            ("From: m@x.test\nTo: list@x.test\nReply-To: list@x.test", False),
            ("From: m@x.test\nTo: BOB+shop@penncloud", False),
            ("From: m@x.test\nTo: m@x.test", False),
            ("From: bob@penncloud\nTo: m@x.test", False),
        ):
            page = (await self.bob.get(await self.add(fields))).text
            self.assertEqual("/reply-all" in page, is_offered, fields)

    async def test_repeated_fields_all_count(self):
        await self.check(
            "From: m@x.test\nTo: a@x.test\nCc: c@x.test\nTo: b@x.test\nCc: d@x.test",
            "m@x.test",
            "m@x.test, a@x.test, b@x.test|c@x.test, d@x.test",
        )

    async def test_address_within_the_senders_name_is_answered(self):
        for sender in ("=?utf-8?b?SsO2cmcgPGpAeC50ZXN0Pg==?=", '"Jörg <j@x.test>'):
            await self.check(f"From: {sender}", "Jörg <j@x.test>", "Jörg <j@x.test>")

    async def test_names_above_quotes_have_no_backslashes(self):
        path = await self.add('From: "Kim \\"K\\" Lee" <k@x.test>\nTo: "Roe, Ann" <a@x.test>')
        reply = self.fields((await self.bob.get(f"{path}/reply")).text)
        self.assertIn('Kim "K" Lee <k@x.test> wrote:', reply["text"])
        forward = self.fields((await self.bob.get(f"{path}/forward")).text)
        self.assertIn('From: Kim "K" Lee <k@x.test>\n', forward["text"])
        self.assertIn('To: "Roe, Ann" <a@x.test>\n', forward["text"])

    async def test_reply_to_too_many_leaves_nobody_out(self):
        many = ",\n ".join(f"{n}@x.test" for n in range(120))
        path = await self.add(f"From: m@x.test\nTo: bob@penncloud, {many}")
        answer = await self.write(self.bob, f"{path}/reply-all")
        self.assertIn("A message must have 1 to 100 recipients", answer.text)

    async def test_quote_and_forward_have_the_writers_time(self):
        path = await self.add(
            "From: m@x.test\nTo: bob@penncloud\nCc: Kim <k@x.test>\nBcc: h@x.test\n"
            "Date: Wed, 1 Jul 2026 23:30:00 +0000"
        )
        for zone, time in (
            ("Europe/Berlin", "2026-07-02 at 01:30 CEST"),
            ("Asia/Kathmandu", "2026-07-02 at 05:15 +0545"),
            ("Europe", "2026-07-01 at 23:30 UTC"),
            ("../zone", "2026-07-01 at 23:30 UTC"),
        ):
            self.bob.cookies["penncloud_zone"] = zone
            reply = self.fields((await self.bob.get(f"{path}/reply")).text)
            self.assertIn(f"On {time}, m@x.test wrote:", reply["text"])
            forward = self.fields((await self.bob.get(f"{path}/forward")).text)
            self.assertIn(
                f"Date: {time}\nSubject: s\nTo: bob@penncloud\nCc: Kim <k@x.test>\n\n",
                forward["text"],
            )
