"""The page of a Word file, and its requests."""

import json
import re

from penncloud.services.base.virus_scanner import VirusScanner
from penncloud.services.files.feature import FilesFeature
from penncloud.services.files.tree.entries import ROOT
from tests.harness.clamd import MARKER, FakeClamd
from tests.harness.guests import ADDRESS, allow_guests, guest_browser
from tests.services.word.documents import PICTURE, comment, document, paragraph
from tests.web.files.case import HTML, TermsCase
from tests.web.files.word_tab import WordTab, check_in_process, text_of, with_text

URL = "/files/docs/a.docx?open=1"
LOCK = (
    b'<lockinfo xmlns="DAV:"><lockscope><exclusive/></lockscope><locktype><write/></locktype>'
    b"</lockinfo>"
)


class WordCase(TermsCase):
    async def setUp(self):
        await super().setUp()
        check_in_process(self.cloud)
        await self.put(with_text("old"), 201)

    async def put(self, content, status=204):
        await self.dav("ann", status, "PUT", "docs/a.docx", content)

    async def stored(self, name="a.docx"):
        return (await self.dav("ann", 200, "GET", f"docs/{name}")).body

    async def give(self, name, **fields):
        body = {"path": "/docs", "recipient": name, "can_edit": True} | fields
        await self.api("ann").call("POST", "/shares", body)

    async def tab(self, name):
        return await WordTab.open(await self.pages(name), URL)

    async def create_link(self, **fields):
        body = {"path": "/docs/a.docx", "can_edit": True, "can_edit_docx": True} | fields
        return (await self.api("ann").call("POST", "/links", body))["id"]

    async def has_editor(self, browser, url):
        page = await browser.get(url, **HTML)
        self.assertEqual(page.status, 200)
        return "js/word/main.js" in page.text


class PageTests(WordCase):
    async def test_the_list_and_the_permalink_lead_to_the_editor_and_the_viewer_stays(self):
        ann = await self.pages("ann")
        listing = await ann.get("/files/docs", **HTML)
        key = re.search(r"a\.docx\?open=1&amp;id=([\w/]+)", listing.text)[1]
        self.assertTrue(await self.has_editor(ann, (await ann.get(f"/f/{key}")).header("location")))
        viewer = await ann.get("/files/docs/a.docx?preview=1", **HTML)
        self.assertIn("Open in the editor", viewer.text)
        self.assertNotIn("wasm", viewer.header("content-security-policy"))

    async def test_the_way_back_follows_a_renamed_folder(self):
        tab = await self.tab("ann")
        await self.dav("ann", 201, "MOVE", "docs", to="new")
        self.assertEqual((await tab.state())["folder_url"], "/files/new")

    async def test_readers_get_the_editor_only_if_they_may_download(self):
        await self.give("rita", can_edit=False)
        self.assertFalse((await (await self.tab("rita")).state())["can_edit"])
        await self.give("bob")
        tab = await self.tab("bob")
        await self.give("bob", hide_download=True)
        self.assertFalse(await self.has_editor(tab.browser, URL))
        for route in ("", "/inspection", "/content"):
            self.assertEqual((await tab.send("GET", route)).status, 403)

    async def test_only_links_with_the_right_to_word_files_open_the_editor(self):
        for fields, has_editor in (
            ({}, True),
            ({"can_edit_docx": False, "can_edit_xlsx": True}, False),
            ({"hide_download": True}, False),
        ):
            url = f"/s/{await self.create_link(**fields)}"
            self.assertEqual(
                await self.has_editor(self.frontend.browser(), url), has_editor, fields
            )

    async def test_the_dialog_makes_a_link_that_edits_the_file(self):
        ann, folder = await self.pages("ann"), await self.folder_id("ann", "docs")
        dialog = await ann.get(f"/file/share?folder={folder}&name=a.docx", **HTML)
        self.assertIn('type="hidden" name="edit_docx"', dialog.text)
        form = {"folder": folder, "name": "a.docx", "do": "create-link", "access": "edit"}
        await ann.post("/file/share", form | {"edit_docx": "yes"})
        [link] = await self.cloud.files.shares("ann").links()
        self.assertTrue(await self.has_editor(self.frontend.browser(), f"/s/{link.token}"))

    async def test_a_new_document_and_an_empty_file_can_be_edited(self):
        await self.script("ann", "/file/word", folder=ROOT, name="Letter 2.0")
        await self.put(b"")
        for url in ("/files/Letter%202.0.docx?open=1", URL):
            tab = await WordTab.open(await self.pages("ann"), url)
            content = (await tab.send("GET", "/content")).body
            self.assertEqual(text_of(content).strip(), "")
            self.assertEqual((await tab.save(content))["outcome"], "saved")

    async def test_comments_stay_text(self):
        mark = '<w:r><w:commentReference w:id="1"/></w:r>'
        await self.put(document(paragraph(mark), comments=comment(1, "&lt;b&gt;Why?")))
        inspection = (await self.tab("ann")).inspection
        self.assertIn("&lt;b&gt;Why?", inspection["comments_html"])
        self.assertIn("1 comment is kept", inspection["notices"][0])

    async def test_a_damaged_file_is_refused_with_the_reason(self):
        await self.put(b"PK junk")
        self.assertIn("damaged", (await self.tab("ann")).inspection["error"])


class SavingTests(WordCase):
    async def test_a_save_after_a_replacement_becomes_a_copy(self):
        tab = await self.tab("ann")
        await self.put(with_text("synced"))
        outdated = await tab.send("GET", "/content", etag=tab.inspection["etag"])
        self.assertEqual(outdated.status, 412)
        receipt = await tab.save(with_text("typed"))
        copy = await tab.browser.get(receipt["copy_url"])
        self.assertIn("conflict%20copy", copy.header("location"))
        self.assertEqual(text_of(await self.stored()), "synced")
        self.assertEqual(text_of(await self.stored("a%20(conflict%20copy).docx")), "typed")

    async def test_a_loss_is_named_with_the_version_that_has_it(self):
        note = paragraph("Kept", '<w:r><w:footnoteReference w:id="1"/></w:r>')
        await self.put(document(paragraph("old"), note))
        tab = await self.tab("ann")
        lossy = document(paragraph("new"), paragraph("Kept"), footnotes="")
        refusal = await tab.post(lossy, deleted=3)
        self.assertEqual(refusal.status, 409)
        self.assertIn("1 footnote is missing. ", refusal.text)
        self.assertIn("characters of text are missing.", refusal.text)
        self.assertEqual(text_of(await self.stored()), "oldKept")
        loss_id = json.loads(refusal.body)["loss_id"]
        damage = (await tab.save(lossy, deleted=3, accepted_loss=loss_id))["damage"]
        self.assertIn("1 footnote is missing.", damage["sentences"])
        viewer = (await tab.browser.get(damage["url"])).header("location")
        self.assertIn("restore-version", (await tab.browser.get(viewer, **HTML)).text)

    async def test_the_export_has_the_saved_content(self):
        await (await self.tab("ann")).save(with_text("typed"))
        exported = self.cloud.feature(FilesFeature).export("ann")
        [file] = [each async for each in exported if each.path.endswith("docs/a.docx")]
        self.assertEqual(text_of(b"".join([each async for each in file.content])), "typed")

    async def test_an_invalid_package_and_a_full_storage_are_refused(self):
        tab = await self.tab("ann")
        for content in (b"", b"junk"):
            self.assertEqual((await tab.post(content)).status, 422)
        await self.cloud.accounts.set_quota("ann", 10)
        self.assertEqual(
            (await tab.post(document(paragraph("new", PICTURE), image=b"x" * 99))).status, 507
        )
        self.assertEqual(text_of(await self.stored()), "old")

    async def test_what_a_visitor_saves_is_scanned_also_as_a_version(self):
        clamd, token = FakeClamd(self), await self.create_link()
        self.cloud.virus_scanner = VirusScanner(self.cloud.environment, clamd.address)
        tab = await WordTab.open(self.frontend.browser(), f"/s/{token}", link=token)
        for text in ("old", "synced"):
            self.assertEqual((await tab.post(with_text("new") + MARKER)).status, 415)
            self.assertEqual(text_of(await self.stored()), text)
            await self.put(with_text("synced"))
        self.assertEqual((await tab.save(with_text("new")))["outcome"], "version")


class LockTests(WordCase):
    async def test_webdav_clients_and_the_editor_obey_each_other(self):
        await self.give("bob")
        bob = await self.tab("bob")
        self.assertEqual((await bob.lock("hold"))["holder"], "this")
        await self.put(b"new", 423)
        await self.dav("ann", 423, "LOCK", "docs/a.docx", LOCK)
        found = await self.dav("ann", 207, "PROPFIND", "docs/a.docx")
        self.assertIn(b"bob (browser)", found.body)
        await bob.lock("release")
        await self.dav("ann", 200, "LOCK", "docs/a.docx", LOCK)
        lock = await bob.lock("hold")
        self.assertEqual((lock["holder"], lock["name"]), ("app", "ann"))

    async def test_the_locks_of_guests_and_visitors_hold(self):
        await allow_guests(self.cloud)
        await self.give(ADDRESS)
        token = await self.create_link()
        guest = await WordTab.open(await guest_browser(self.frontend), URL)
        visitor = await WordTab.open(
            self.frontend.browser(), f"/s/{token}", link=token, guest="<V>"
        )
        for tab in (guest, visitor):
            self.assertEqual((await tab.lock("hold"))["holder"], "this")
            await self.put(b"new", 423)
            await self.list(f"{self.act_as('ann')}/docs", "d:lockdiscovery")
            await tab.lock("release")
