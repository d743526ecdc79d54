"""The card of unread mail on the home page."""

from attrs import evolve

from penncloud.services.mail.mailbox.cells import SEEN
from tests.web.mail.mail_case import MailCase


class HomeCardTests(MailCase):
    async def test_unread_mail_below_many_newer_messages_is_counted(self):
        await self.deliver_only(b"Subject: Old\r\n\r\nText", date=1.0)
        mailbox = self.frontend.context.cloud.mail.mailbox("bob")

        async def content():
            yield b"Subject: New\r\n\r\nText"

        async with mailbox.storing(content()) as entry:
            read = [evolve(entry, token=str(n), flags=frozenset({SEEN})) for n in range(500)]
            for start in range(0, 500, 20):
                await mailbox.additions.add_imported("inbox", read[start : start + 20])
        page = (await self.bob.get("/")).text
        self.assertNotIn("No unread mail", page)
        self.assertRegex(page, r'(?s)href="/mail/unread".*1 unread')
        self.assertIn("Old", (await self.bob.get("/mail/unread")).text)
