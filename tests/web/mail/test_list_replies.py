"""The sender and recipients of a reply, if an address of the user is also a list, a group or an alias."""

import re

from tests.harness.jobs import run_due_jobs
from tests.web.mail.mail_case import MailCase, multipart

BOB, ALICE, CHOIR = "bob@penncloud", "alice@penncloud", "choir@penncloud"
VIA = f"From: Kim via choir <{CHOIR}>\nReply-To: kim@x.test\nList-Id: <choir.penncloud>\n"


class ListReplyTests(MailCase):
    async def setUp(self):
        await super().setUp()
        self.cloud = self.frontend.context.cloud
        await self.cloud.groups.create("choir", members=["alice", "bob"])
        await self.cloud.groups.update("choir", is_list=True)

    async def post(self, to="choir", **fields):
        await self.write(self.alice, to=to, subject="Tour", text="Who comes?", **fields)
        await run_due_jobs(self.cloud.jobs, self.cloud.table, self.cloud.environment)

    async def receive(self, fields):
        """Put a message into bob's inbox, and return its path."""
        await self.deliver_only(f"{fields}\n\nText".replace("\n", "\r\n").encode())
        return (
            f"/mail/inbox/{(await self.cloud.mail.mailbox('bob').overview()).folders[0].last_uid}"
        )

    async def form(self, path, browser=None):
        """Return the sender and the recipients that a form would submit."""
        page = (await (browser or self.bob).get(path)).text
        choice = page.partition('<select id="sender"')[2].partition("</select>")[0]
        sender = re.search("selected>([^<]*)", choice) or re.search("<option >([^<]*)", choice)
        fields = self.fields(page)
        return sender[1], ", ".join(filter(None, (fields["to"], fields["cc"])))

    async def check(self, path, sender, reply, reply_all):
        self.assertEqual(await self.form(f"{path}/reply"), (sender, reply))
        self.assertEqual(await self.form(f"{path}/reply-all"), (sender, reply_all))
        self.assertEqual(await self.form(f"{path}/forward"), (sender, ""))
        self.assertEqual("/reply-all" in (await self.bob.get(path)).text, reply != reply_all)

    async def test_a_member_answers_a_post_in_their_own_name(self):
        await self.post()
        await self.check("/mail/inbox/1", BOB, ALICE, f"{ALICE}, {CHOIR}")
        self.assertEqual((await self.form("/mail/compose?folder=inbox&uid=1"))[0], BOB)

    async def test_the_author_answers_their_own_post_on_the_list(self):
        await self.post()
        for path in ("/mail/inbox/1/reply", "/mail/sent/1/reply-all"):
            self.assertEqual(await self.form(path, self.alice), (ALICE, CHOIR))

    async def test_a_post_that_is_from_the_lists_address_is_not_the_members_own(self):
        kim = "kim@x.test"
        await self.check(await self.receive(f"{VIA}To: {CHOIR}"), BOB, kim, f"{kim}, {CHOIR}")
        path = await self.receive(f"{VIA}To: lee@x.test\nCc: {CHOIR}")
        await self.check(path, BOB, kim, f"{kim}, lee@x.test, {CHOIR}")

    async def test_an_alias_of_the_list_and_its_managers_address_are_no_senders(self):
        await self.cloud.mail.aliases.put("singers", ["choir"])
        for to in ("singers@penncloud", "choir+owner@penncloud"):
            path = await self.receive(f"From: kim@x.test\nTo: {to}")
            await self.check(path, BOB, "kim@x.test", f"kim@x.test, {to}")

    async def test_a_personal_alias_beside_the_list_is_the_sender(self):
        await self.cloud.mail.aliases.put("tenor", ["bob"])
        await self.post(cc="tenor")
        for uid in (1, 2):
            await self.check(f"/mail/inbox/{uid}", "tenor@penncloud", ALICE, f"{ALICE}, {CHOIR}")

    async def test_in_the_archive_too_and_in_a_colleagues_draft(self):
        await self.cloud.groups.update("choir", has_mailbox=True)
        await self.post()
        path = "/mail/@choir/inbox/1"
        await self.check(path, BOB, ALICE, f"{ALICE}, {CHOIR}")
        fields = self.fields((await self.bob.get(f"{path}/reply")).text) | {"sender": BOB}
        await self.bob.send("POST", "/mail/@choir/save", *multipart([*fields.items()], []))
        self.assertEqual(await self.form("/mail/@choir/drafts/1", self.alice), (ALICE, ALICE))

    async def test_a_group_answers_strangers_but_its_members_answer_each_other_in_person(self):
        await self.cloud.groups.update("choir", is_list=False, outside=["lee@x.test"])
        for author, sender in (("kim@x.test", CHOIR), (ALICE, BOB), ("Lee@x.test", BOB)):
            path = await self.receive(f"From: {author}\nTo: {CHOIR}")
            await self.check(path, sender, author, f"{author}, {CHOIR}")

    async def test_what_was_sent_as_the_list_is_continued_with_the_list(self):
        await self.write(self.bob, sender=CHOIR, to="choir", cc="kim@x.test")
        self.assertEqual(await self.form("/mail/sent/1/reply-all"), (CHOIR, f"{CHOIR}, kim@x.test"))
