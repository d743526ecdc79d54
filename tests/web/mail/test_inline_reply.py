"""The form that the page of a message shows below the conversation."""

from tests.web.mail.test_mail import MailCase


class InlineReplyTests(MailCase):
    async def test_only_the_inline_form_can_be_framed_and_only_by_our_pages(self):
        await self.deliver_only(b"From: ann@example.org\r\nSubject: Plans\r\n\r\nText")
        for query, ancestors in (("", "'none'"), ("?inline=1", "'self'")):
            response = await self.bob.get(f"/mail/inbox/1/reply{query}")
            self.assertIn(
                f"frame-ancestors {ancestors}", response.header("content-security-policy")
            )
            self.assertRegex(response.text, r'value="Re: Plans"[^>]*readonly')
