"""Who gets a vacation reply, when, and from which address (RFC 3834, RFC 5230)."""

from email import message_from_bytes

from penncloud.services.identity.accounts import ProviderLink
from penncloud.services.mail.settings.filters import FilterCondition, MailFilter
from tests.services.mail.world import START_S
from tests.smtp.forwarding_case import DAY_S, VacationCase, letter
from tests.smtp.sample_messages import STRANGER
from tests.smtp.vacation_cases import CASES


class VacationTests(VacationCase):
    async def test_only_personal_mail_from_people_is_answered(self):
        self.assertEqual([x for x in CASES if bool(await self.reply_to(x)) != x.is_answered], [])

    async def test_no_reply_while_access_has_lapsed(self):
        accounts, now = self.world.accounts, self.world.environment.now()
        await accounts.set_link("bob", ProviderLink("https://id.example", "7", ends=now - 1))
        self.assertIsNone(await self.reply("bob"))
        await accounts.set_link("bob", ProviderLink("https://id.example", "7", ends=now + 3600))
        self.assertIsNotNone(await self.reply("bob"))

    async def test_addresses_that_are_not_personal_do_not_answer(self):
        await self.group(members=["bob"])
        await self.leave("admin")
        await self.forward("carol", "bob")
        aliases = {
            "info": ["bob", "alice"],
            "all": ["team"],
            "*": ["bob"],
            "two": ["bob", "k@far.org"],
        }
        for name, targets in aliases.items():
            await self.world.mail.aliases.put(name, targets)
        for each in ("team", "info", "all", "two", "typo", "postmaster", "carol"):
            self.assertIsNone(await self.reply(each), each)
        self.assertEqual((await self.reply("team", "bob"))["From"], "bob@penncloud")

    async def test_reply_is_from_the_address_that_was_written_to(self):
        await self.group(members=["bob"], has_mailbox=True)
        await self.world.mail.aliases.put("help", ["team"])
        await self.leave("team")
        addresses = (
            "sales@penncloud",
            "sales+a@other.test",
            "bob@other.test",
            "team@penncloud",
            "help@penncloud",
        )
        for number, each in enumerate(addresses):
            self.assertEqual((await self.reply(each, sender=f"{number}@x.org"))["From"], each)

    async def test_chosen_sender_is_used_while_it_is_the_owners(self):
        await self.leave(sender="sales@penncloud")
        self.assertEqual((await self.reply("bob"))["From"], "sales@penncloud")
        await self.world.mail.aliases.put("sales", ["alice"])
        self.assertEqual((await self.reply("bob", sender="kim@x.org"))["From"], "bob@penncloud")

    async def test_mail_for_a_further_address_is_answered(self):
        message = letter(fields=b"To: Old@x.org\r\n")
        await self.leave(addresses=("old@X.org",))
        self.assertIsNone(await self.reply("bob", message=letter(fields=b"To: new@x.org\r\n")))
        self.assertIsNone(await self.reply("bob", message=message, sender="old+caf_=bob@x.org"))
        self.assertEqual((await self.reply("bob", message=message))["From"], "bob@penncloud")

    async def test_each_text_is_sent_once_a_week(self):
        self.assertTrue(await self.reply("bob", sender="prvs=1a=ann@x.org"))
        await self.world.run_jobs(6.9 * DAY_S)
        self.assertIsNone(await self.reply("sales", sender="prvs=2b=Ann@x.org"))
        await self.world.run_jobs(1.1 * DAY_S)
        self.assertTrue(await self.reply("bob"))
        await self.leave(text="Away for longer")
        self.assertTrue(await self.reply("bob"))

    async def test_replies_begin_with_the_first_day(self):
        await self.leave(since=START_S + DAY_S)
        self.assertIsNone(await self.reply("bob"))
        self.world.offset_s += DAY_S
        self.assertEqual((await self.reply("bob"))["Subject"], "Automatic reply")

    async def test_mail_that_a_filter_discards_is_not_answered(self):
        for folder in ("junk", "trash", "archive"):
            await self.leave(filters=[MailFilter([FilterCondition("from", "ann")], move_to=folder)])
            self.assertEqual(bool(await self.reply("bob")), folder == "archive")

    async def test_forged_sender_is_not_answered(self):
        forged = letter("kim@y.org", fields=b"To: bob@penncloud\r\n")
        self.assertIsNone(
            await self.reply("bob", message=forged, sender="kim@y.org", client=STRANGER)
        )
        self.assertEqual(await self.counts("bob"), [1])

    async def test_our_automatic_mail_asks_for_no_replies(self):
        await self.reply("bob")
        await self.world.mail.notices.send("kim@far.org", "Reminder", "text")
        found = {to[0]: message_from_bytes(raw) for _, to, raw in await self.sent()}
        self.assertEqual(
            {to: (x["Auto-Submitted"], x["X-Auto-Response-Suppress"]) for to, x in found.items()},
            {"ann@x.org": ("auto-replied", "All"), "kim@far.org": ("auto-generated", "All")},
        )
