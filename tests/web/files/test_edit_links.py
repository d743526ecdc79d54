"""The setting that lets the visitors of a link edit texts."""

import json
import re

from penncloud.services.files.documents.access import Guest
from penncloud.services.files.feature import FilesFeature
from penncloud.services.files.home.addresses import Address
from penncloud.services.files.shares.links import NoSuchLink
from tests.web.files.case import TermsCase
from tests.web.team_case import SHARES


class EditLinkTests(TermsCase):
    async def create(self, path="/docs", **fields):
        body = {"path": path, "can_edit": True, **fields}
        return await self.api("ann").call("POST", "/links", body)

    async def update(self, link, **fields):
        return await self.api("ann").call("PATCH", f"/links/{link['id']}", fields)

    async def test_it_stays_with_other_changes_but_never_with_upload_only(self):
        self.assertFalse((await self.create(upload_only=True))["can_edit"])
        link = await self.create()
        self.assertTrue((await self.update(link, label="Guests"))["can_edit"])
        self.assertFalse((await self.update(link, upload_only=True))["can_edit"])
        self.assertFalse((await self.update(link, upload_only=False))["can_edit"])

    async def test_the_dialog_sets_it_and_the_lists_show_it(self):
        pages = await self.pages("ann")
        await pages.get("/files/")
        form = {"folder": "root", "name": "docs", "do": "create-link", "access": "add-edit"}
        await pages.post("/file/share", form)
        dialog = await pages.get("/file/share?folder=root&name=docs")
        self.assertIn('value="add-edit" selected', dialog.text)
        self.assertIn("view, upload and edit text files", await self.words("ann", "/file/shared"))
        [listed] = await self.cloud.link_admin.following("", 10, "ann")
        self.assertTrue(listed.can_edit)
        exported = self.cloud.feature(FilesFeature).export("ann")
        [file] = [each async for each in exported if each.path == "links.json"]
        self.assertTrue(json.loads(b"".join([x async for x in file.content]))[0]["can_edit"])

    async def edits_xlsx(self, link):
        file = await self.cloud.files.home("ann").lookup(("docs", "b.xlsx"))
        sheets = self.cloud.feature(FilesFeature).sheets
        return (await sheets.open_file(Guest(link["id"], ""), Address("ann", file.id))).can_edit

    async def test_xlsx_files_need_a_right_of_their_own(self):
        await self.dav("ann", 201, "PUT", "docs/b.xlsx", b"")
        for path in ("/docs", "/docs/b.xlsx"):
            link = await self.create(path)
            self.assertFalse(await self.edits_xlsx(link))
            self.assertTrue(await self.edits_xlsx(await self.update(link, can_edit_xlsx=True)))
            self.assertTrue(await self.edits_xlsx(await self.update(link, label="Club")))
            self.assertFalse(await self.edits_xlsx(await self.update(link, can_edit=False)))
            self.assertFalse(await self.edits_xlsx(await self.update(link, can_edit=True)))

    async def test_the_dialog_gives_the_right_to_xlsx_files_only_on_request(self):
        await self.dav("ann", 201, "PUT", "b.xlsx", b"")
        link, pages = await self.create("/b.xlsx"), await self.pages("ann")
        dialog, guest = "/file/share?folder=root&name=b.xlsx", self.frontend.browser()
        self.assertNotIn('value="edit" selected', (await pages.get(dialog)).text)
        self.assertNotIn("data-grid", (await guest.get(f"/s/{link['id']}")).text)
        form = {"folder": "root", "name": "b.xlsx", "do": "change-link", "token": link["id"]}
        form["base"] = re.search('name="base" value="([^"]*)"', (await pages.get(dialog)).text)[1]
        await pages.post("/file/share", form | {"access": "edit", "edit_xlsx": "yes"})
        self.assertIn("also xlsx files", (await pages.get(dialog)).text)
        self.assertIn("data-grid", (await guest.get(f"/s/{link['id']}")).text)

    async def test_a_visit_ends_when_the_link_stops_allowing_it(self):
        link = await self.create()
        opened = await self.cloud.files.open_link(link["id"])
        await self.cloud.files.confirm_link(opened.link)
        await self.update(link, can_edit=False)
        with self.assertRaises(NoSuchLink):
            await self.cloud.files.confirm_link(opened.link)

    async def test_apps_give_it_only_with_the_permissions_to_view_and_change(self):
        for sent, given in ((1, 1), (2, 1), (3, 3), (5, 5), (6, 4), (7, 7), (19, 3)):
            link = await self.share(shareType=3, permissions=sent)
            self.assertEqual((await self.change(link, note="Hi"))["permissions"], given, sent)
        self.assertEqual((await self.change(link, permissions=1))["permissions"], 1)
        self.assertEqual((await self.share(shareType=3, publicUpload="true"))["permissions"], 5)

    async def test_viewing_and_adding_is_a_bad_request_for_a_file(self):
        self.act_as("ann")
        for sent in (5, 7):
            fields = {"path": "/docs/a.txt", "shareType": 3, "permissions": sent}
            self.assertEqual((await self.ocs_status("POST", SHARES, **fields))[0], 400)

    async def test_webdav_cannot_replace_a_file_through_it(self):
        link = await self.create(can_add=True)
        await self.check(403, "PUT", f"/public.php/dav/files/{link['id']}/a.txt", b"new")

    async def test_a_link_to_a_text_opens_the_editor_after_its_password(self):
        url = "/s/" + (await self.create("/docs/a.txt", password="sesame"))["id"]
        guest = self.frontend.browser()
        self.assertIn("Enter the password", (await guest.get(f"{url}?edit=1")).text)
        await guest.post(f"{url}/unlock", {"password": "sesame"})
        self.assertIn("data-document", (await guest.get(url)).text)
        self.assertIn(f"{url}?edit=1", (await guest.get(f"{url}?edit=0")).text)
        self.assertEqual((await guest.get(f"{url}?download=1")).body, b"secret")

    async def test_a_file_that_is_no_text_can_still_be_downloaded(self):
        await self.dav("ann", 201, "PUT", "b.txt", bytes(range(256)))
        page = await self.frontend.browser().get("/s/" + (await self.create("/b.txt"))["id"])
        self.assertIn("?download=1", page.text)

    async def test_only_such_a_link_offers_the_editor_in_a_folder(self):
        for can_edit in (True, False):
            link = await self.create(can_edit=can_edit)
            page = await self.frontend.browser().get(f"/s/{link['id']}/a.txt?preview=1")
            self.assertEqual("a.txt?edit=1" in page.text, can_edit)
