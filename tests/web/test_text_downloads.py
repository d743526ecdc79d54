"""Text files that the browser displays itself."""

from __future__ import annotations

from tests.web.dav.client import DavCase


class TextDownloadTests(DavCase):
    async def test_displayed_text_names_its_encoding(self):
        await self.browser.log_in("ann")
        for codec, charset in (("utf-8", "utf-8"), ("cp1252", "windows-1252")):
            content = "Viele Grüße aus Köln".encode(codec)
            await self.check(201, "PUT", f"/dav/{codec}.txt", content)
            answer = await self.check(200, "GET", f"/files/{codec}.txt?view=1")
            self.assertEqual(answer.header("content-type"), f"text/plain; charset={charset}")
            self.assertEqual(answer.body, content)
