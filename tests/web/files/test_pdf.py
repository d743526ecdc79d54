"""The page on which a PDF file is filled in, and its saves."""

import json

from tests.web.files.case import HTML, TermsCase, address

URL = "/files/docs/a.pdf"


class PdfTests(TermsCase):
    async def setUp(self):
        await super().setUp()
        await self.dav("ann", 201, "PUT", "docs/a.pdf", b"blank")

    async def stored(self):
        return (await self.dav("ann", 200, "GET", "docs/a.pdf")).body

    async def open(self, browser, url=URL):
        """Return a function that saves as the editor does."""
        page = await browser.get(f"{url}?edit=1", **HTML)
        target = address('data-save="(.+?)"', page.text)
        loaded = (await browser.get(f"{url}?download=1")).header("etag").strip('"')
        headers = {"Accept": "application/json"}
        headers["X-CSRF-Token"] = address('name="csrf" content="(.+?)"', page.text)

        def save(content, upload="u" * 16, base=loaded):
            return browser.send("POST", f"{target}&base={base}&upload={upload}", content, headers)

        return save

    async def link(self, path="/docs/a.pdf", **fields):
        body = {"path": path, "can_edit": True, "can_edit_pdf": True} | fields
        return (await self.api("ann").call("POST", "/links", body))["id"]

    async def test_each_save_makes_a_version_once(self):
        ann = await self.pages("ann")
        save = await self.open(ann)
        first, repeated = await save(b"filled"), await save(b"filled")
        self.assertEqual((first.status, repeated.body), (200, first.body))
        await save(b"signed", "v" * 16, json.loads(first.body)["etag"])
        self.assertEqual(await self.stored(), b"signed")
        viewer = await ann.get(f"{URL}?preview=1", **HTML)
        self.assertEqual(viewer.text.count("&amp;version="), 2)

    async def test_an_unseen_content_is_kept(self):
        save = await self.open(await self.pages("ann"))
        await self.dav("ann", 204, "PUT", "docs/a.pdf", b"other")
        answer = await save(b"filled")
        self.assertEqual((answer.status, await self.stored()), (409, b"other"))

    async def test_a_save_follows_a_renamed_file_and_is_never_empty(self):
        save = await self.open(await self.pages("ann"))
        self.assertEqual((await save(b"")).status, 400)
        home = self.cloud.files.home("ann")
        await (await self.pages("ann")).post(
            "/file/rename",
            {"folder": (await home.resolve(["docs"])).id, "name": "a.pdf", "new_name": "b.pdf"},
        )
        await save(b"filled")
        self.assertEqual((await self.dav("ann", 200, "GET", "docs/b.pdf")).body, b"filled")

    async def test_a_visitor_saves_until_the_link_stops_allowing_it(self):
        token, visitor = await self.link(), self.frontend.browser()
        self.assertIn("Fill in and sign", (await visitor.get(f"/s/{token}", **HTML)).text)
        save = await self.open(visitor, f"/s/{token}")
        etag = json.loads((await save(b"signed")).body)["etag"]
        await self.api("ann").call("PATCH", f"/links/{token}", {"can_edit": False})
        answer = await save(b"again", "v" * 16, etag)
        self.assertEqual((answer.status, await self.stored()), (403, b"signed"))

    async def test_links_for_texts_or_without_downloads_offer_no_editor(self):
        visitor = self.frontend.browser()
        for fields in ({"can_edit_pdf": False}, {"hide_download": True}, {}):
            token = await self.link("/docs", **fields)
            page = await visitor.get(f"/s/{token}/a.pdf?edit=1", **HTML)
            self.assertEqual("data-save=" in page.text, not fields)
