"""Earlier versions, notebooks and the buttons for sharing in the viewer."""

from __future__ import annotations

from io import BytesIO

from PIL import Image

from penncloud.services.previews.render_child import MAX_NOTEBOOK_BYTES, MAX_TEXT_BYTES
from tests.services.previews.notebooks import code, notebook, prose, result
from tests.services.previews.sample_files import image_file
from tests.web.chat.case import ComposingCase
from tests.web.files.case import HTML, SharingCase, address
from tests.web.mail.mail_case import MailCase


class ViewerVersionTests(SharingCase):
    async def replace(self, name: str, old: bytes, new: bytes) -> str:
        """Store two contents of a file in `photos`. Return the address of the viewer for the old one."""
        await self.client.put(name, old, self.photos)
        version = (await self.client.entries(self.photos))[name]["version"]
        await self.client.put(name, new, self.photos, replace=version)
        page = await self.browser.get(f"/files/photos/{name}?preview=1", **HTML)
        return address(r'href="([^"]+version=\d+)"', page.text)

    async def test_an_earlier_text_is_shown_and_downloaded_but_not_edited(self) -> None:
        url = await self.replace("a.md", b"# Draft", b"# Final")
        page = (await self.browser.get(url, **HTML)).text
        self.assertIn("<h1>Draft</h1>", page)
        self.assertNotIn('aria-label="Edit"', page)
        download = await self.browser.get(address(r'href="([^"]+)" download', page))
        self.assertEqual(download.body, b"# Draft")
        for number, status in (("1", 404), ("x", 400)):
            answer = await self.browser.get(f"/files/photos/a.md?preview=1&version={number}")
            self.assertEqual(answer.status, status)

    async def test_earlier_pictures_and_pdf_files(self) -> None:
        for name, kind in (("a.png", "PNG"), ("a.tiff", "TIFF")):
            url = await self.replace(name, image_file((60, 40), kind), image_file((90, 90), kind))
            page = (await self.browser.get(url, **HTML)).text
            picture = await self.browser.get(address(r'<img src="(/file[^"]+)"', page))
            self.assertEqual(Image.open(BytesIO(picture.body)).size, (60, 40))
        page = (await self.browser.get(await self.replace("a.pdf", b"old", b"new"), **HTML)).text
        self.assertEqual((await self.browser.get(address('data-pdf="([^"]+)"', page))).body, b"old")

    async def test_a_reader_sees_versions_while_the_share_lasts(self) -> None:
        earlier = await self.replace("b.md", b"# Salaries", b"# Final")
        await self.share("share", user="bob", role="view", hide_download="yes")
        number = earlier.rpartition("=")[2]
        folder = address(
            'data-folder="([^"]+)"', (await self.bob.get("/files/photos/", **HTML)).text
        )
        for hidden in (earlier, f"/file/version?folder={folder}&name=b.md&number={number}&view=1"):
            self.assertEqual((await self.bob.get(hidden, **HTML)).status, 404)
        url = await self.replace("a.md", b"# Draft", b"# Final")
        page = (await self.bob.get(url, **HTML)).text
        self.assertIn("<h1>Draft</h1>", page)
        self.assertNotRegex(page, ">Restore<| download ")
        current = (await self.bob.get("/files/photos/a.md?preview=1", **HTML)).text
        self.assertIn('data-viewer-copy="/f/ann/', current)
        self.assertNotIn("data-viewer-share", current)
        await self.share("unshare", user="bob")
        self.assertNotIn("Draft", (await self.bob.get(url, **HTML)).text)

    async def test_editors_can_edit_a_text_and_readers_follow_it(self) -> None:
        await self.client.put("a.md", b"# Draft", self.photos)
        for role, action in (("view", ">View live<"), ("edit", ' aria-label="Edit"')):
            await self.share("share", user="bob", role=role)
            page = (await self.bob.get("/files/photos/a.md?preview=1")).text
            self.assertRegex(page, f'href="/file/edit[^"]+"{action}')
        link = await self.create_link(access="edit")
        page = (await self.visitor.get(f"{link}/a.md?preview=1")).text
        self.assertIn(f'href="{link}/a.md?edit=1" aria-label="Edit"', page)

    async def test_a_public_link_shows_only_the_current_content(self) -> None:
        url = await self.replace("a.md", b"# Draft", b"# Final")
        picture = await self.replace("a.tiff", image_file((60, 40), "TIFF"), b"new")
        page = (await self.browser.get(picture, **HTML)).text
        query = address(r'<img src="/files[^"?]+([^"]+)"', page)
        link = await self.create_link()
        page = (await self.visitor.get(f"{link}/a.md?preview=1&{url.rpartition('&')[2]}")).text
        self.assertIn("<h1>Final</h1>", page)
        self.assertNotRegex(page, "data-viewer-(version|copy|share)|edit=1")
        self.assertEqual((await self.visitor.get(f"{link}/a.tiff{query}")).status, 404)

    async def test_notebooks_may_be_larger_than_other_texts(self) -> None:
        large = notebook(code("", result({"image/png": "A" * MAX_TEXT_BYTES})), prose("# End"))
        await self.client.put("large.ipynb", large)
        page = (await self.browser.get("/files/large.ipynb?preview=1", **HTML)).text
        self.assertIn("<h1>End</h1>", page)
        self.assertNotIn("too long", page)
        await self.client.put("huge.ipynb", large.ljust(MAX_NOTEBOOK_BYTES + 1))
        page = (await self.browser.get("/files/huge.ipynb?preview=1", **HTML)).text
        self.assertIn("This notebook is too large to be shown.", page)


class MailAttachmentTests(MailCase):
    async def test_the_name_of_an_attachment_tells_its_format(self) -> None:
        head = b"Content-Type: application/octet-stream; name=a.ipynb\r\n\r\n"
        path = await self.deliver(head + notebook(prose("# Growth")))
        page = await self.bob.get(f"{path}/attachments/0?preview=1")
        self.assertIn("<h1>Growth</h1>", page.text)


class ChatAttachmentTests(ComposingCase):
    async def test_a_notebook_is_read_further_than_other_texts(self) -> None:
        await self.begin()
        large = notebook(code("", result({"image/png": "A" * MAX_TEXT_BYTES})), prose("# End"))
        for name, is_whole in (("a.ipynb", True), ("a.txt", False)):
            file, _ = await self.send(name, large)
            page = (await self.browser.get(file["url"] + "?preview=1")).text
            self.assertEqual("End" in page, is_whole, name)
