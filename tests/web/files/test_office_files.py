"""Office files in the viewer, with and without LibreOffice."""

from base64 import encodebytes
from pathlib import Path

from twisted.internet import reactor
from twisted.internet.defer import Deferred
from twisted.internet.task import Clock

from penncloud.services.base.blobs import BLOB_PREVIEWS, GRACE_S, BlobRef
from penncloud.services.base.concurrency import both
from penncloud.services.files.contents.pictures import StoredPdf
from penncloud.services.files.history.trash import Trash
from penncloud.services.files.tree.entries import ROOT
from penncloud.services.previews.renderer import CannotRender, Renderer
from tests.harness.clouds import cloud_on
from tests.services.previews.office_files import (
    ALL_FORMATS,
    CANNOT_CONVERT,
    DRAWING,
    LOCKED,
    WIDE,
    open_document,
    workbook,
)
from tests.services.previews.sample_files import pdf_text
from tests.services.previews.watching_reactor import once
from tests.tiers import second_tier
from tests.web.chat.case import ComposingCase
from tests.web.files.case import HTML, SharingCase, address
from tests.web.frontend import environment_for
from tests.web.mail.mail_case import MailCase

PHASE = "servers"

VALUES = workbook([(47637, 14), (1250, 3), (47637, "[$-40C]mmmm")])
GERMAN = {"accept-language": "de"}


async def shown_text(browser, url):
    """Return the text of the pages that the viewer requests, or its page if it has the text."""
    page = (await browser.get(url, **HTML)).text
    if CANNOT_CONVERT:
        return page
    return pdf_text((await browser.get(address('data-pdf="([^"]+)"', page))).body)


class OfficeCase(SharingCase):
    async def view(self, name, content):
        await self.client.put(name, content)
        return (await self.browser.get(f"/files/{name}?preview=1", **HTML)).text


class TextTests(OfficeCase):
    async def create_files(self):
        await super().create_files()
        self.frontend.context.renderer = Renderer(reactor, lambda _: None)

    async def test_all_formats_are_read_without_libreoffice(self):
        for name, content in ALL_FORMATS.items():
            page = await self.view(name.upper(), content)
            self.assertRegex(page, "(?s)does not have LibreOffice.*Zürich")
            self.assertNotIn("/file/edit", page)

    async def test_libreoffice_does_not_run_without_confinement(self):
        self.frontend.context.renderer = Renderer(reactor, Path, lambda: ["Landlock"])
        self.assertRegex(await self.view("a.odg", DRAWING), "(?s)run LibreOffice safely.*Zürich")
        answer = await self.browser.get("/files/a.odg?preview=pdf")
        self.assertIn("This server cannot show the pages", answer.text)

    async def test_cells_have_the_formats_of_the_reader(self):
        await self.client.put("a.xlsx", VALUES)
        page = await self.browser.get("/files/a.xlsx?preview=1", **GERMAN)
        self.assertRegex(page.text, r">03\.06\.2030<.*>1\.250<.*>juin<")

    async def test_a_region_never_gets_the_stored_pages_of_another(self):
        stored = [StoredPdf(self.table, BlobRef("blob", 0, 1), "x" * each) for each in range(50)]
        await stored[1].store(b"pages")
        self.assertEqual([each for each in stored if await each.load()], [stored[1]])

    async def test_problems_are_named(self):
        for name, content, text in (
            ("a.docx", LOCKED, "This file is password-protected."),
            ("b.docx", DRAWING[:300], "This file is damaged"),
            ("c.docx", LOCKED[:300], "an older format than its name says"),
            ("d.docx", b"", "This file is empty."),
            ("e.xlsx", b"only,a,text", "only,a,text"),
        ):
            self.assertIn(text, await self.view(name, content))


@second_tier
class PagesTests(OfficeCase):
    skip = CANNOT_CONVERT

    async def test_only_a_wide_sheet_opens_as_cells(self):
        self.assertIn("data-pdf=", await self.view("a.xlsx", ALL_FORMATS["budget.xlsx"]))
        self.assertIn("Week 52</td>", await self.view("b.ods", WIDE))
        self.assertIn("data-pdf=", (await self.browser.get("/files/b.ods?preview=1&as=pages")).text)

    async def test_pages_have_the_formats_of_the_reader(self):
        await self.client.put("a.xlsx", VALUES)
        url = "/files/a.xlsx?preview=pdf"
        first = await self.browser.get(url, **GERMAN)
        self.assertEqual(pdf_text(first.body).split(), ["03.06.2030", "1.250", "juin"])
        other = await self.browser.get(url, **{"if-none-match": first.header("etag")})
        self.assertEqual(pdf_text(other.body).split(), ["6/3/2030", "1,250", "juin"])

    async def test_a_date_in_another_order_keeps_its_slashes(self):
        dates = [(47637, each) for each in ("m/d/yyyy", '"<ü/"m/d h AM/PM;@', "dd/mm/yy")]
        await self.client.put("a.xlsx", workbook([*dates, (0.5, "?/?"), (1, "[$-422]d/m")]))
        pages = await self.browser.get("/files/a.xlsx?preview=pdf", **GERMAN)
        self.assertRegex(pdf_text(pages.body), r"6/3/2030\s+<ü/6/3 12 [^/]+03\.06\.30\s+1/2")

    async def test_pages_are_stored_and_deleted_with_the_content(self):
        await self.client.put("a.odg", DRAWING)
        url, files = (
            "/files/a.odg?preview=pdf",
            cloud_on(self.table, environment_for(Clock())).files,
        )
        stored = StoredPdf(self.table, (await files.home("ann").resolve(["a.odg"])).blob)
        first = await self.browser.get(url)
        self.assertEqual(await stored.load(), first.body)
        again = await self.browser.get(url, **{"if-none-match": first.header("etag")})
        self.assertEqual(again.status, 304)
        await stored.store(b"large" * 500_000)
        self.assertEqual((await self.browser.get(url)).body, b"large" * 500_000)
        await self.client.post("/file/delete", {"folder": ROOT, "items": [{"name": "a.odg"}]})
        await Trash(files.as_owner("ann")).empty()
        later = environment_for(reactor, lambda: 1_700_000_001 + GRACE_S)
        await cloud_on(self.table, later).files.clean_up("ann")
        self.assertIsNone(await stored.load())

    async def test_simultaneous_readers_share_one_conversion(self):
        stored, renderer = StoredPdf(self.table, BlobRef("blob", 0, 1)), Renderer(reactor)
        first, second = await both(
            renderer.convert("ann", "draw", once(DRAWING), stored),
            renderer.convert("bob", "draw", once(b"is not read"), stored),
        )
        self.assertEqual(first, second)


class AccessTests(OfficeCase):
    async def test_stored_problems_and_mixed_pieces_are_not_sent_as_pages(self):
        stored = StoredPdf(self.table, BlobRef("blob", 0, 1))
        await stored.store(CannotRender("too large"))
        await self.assertFailure(Deferred.fromCoroutine(stored.load()), CannotRender)
        await stored.store(b"one")
        await self.table.put(BLOB_PREVIEWS.row("blob"), b"pdf/0", b"two")
        self.assertIsNone(await stored.load())

    @second_tier
    async def test_versions_shares_and_links_that_hide_downloads(self):
        old, new = (open_document("text", f"<text:p>{x}</text:p>") for x in ("Sketch", "Final"))
        await self.share("share", user="bob", role="view", hide_download="yes")
        await self.client.put("a.odt", old, self.photos)
        version = (await self.client.entries(self.photos))["a.odt"]["version"]
        await self.client.put("a.odt", new, self.photos, replace=version)
        link, url = await self.create_link(hide_download="yes"), "/files/photos/a.odt"
        page = (await self.bob.get(f"{url}?preview=1")).text
        query = "?preview=1&" + address(r'(version=\d+)"', page)
        self.assertIn("Sketch", await shown_text(self.bob, url + query))
        self.assertIn("Final", await shown_text(self.visitor, f"{link}/a.odt{query}"))
        self.assertEqual((await self.bob.get(f"{url}?view=1")).status, 403)
        await self.share("unshare", user="bob")
        self.assertEqual((await self.bob.get(f"{url}?preview=pdf")).status, 404)


@second_tier
class MailAttachmentTests(MailCase):
    async def test_an_attachment_is_shown(self):
        head = b"Content-Type: application/zip; name=a.odg\r\nContent-Transfer-Encoding: base64\r\n\r\n"
        path = await self.deliver(head + encodebytes(DRAWING))
        self.assertIn("Zürich", await shown_text(self.bob, f"{path}/attachments/0?preview=1"))


@second_tier
class ChatAttachmentTests(ComposingCase):
    async def test_an_attachment_is_shown(self):
        await self.begin()
        file, _ = await self.send("a.odg", DRAWING)
        self.assertIn("Zürich", await shown_text(self.browser, file["url"] + "?preview=1"))
