"""Files from templates, and editable copies. See docs/using/file-templates.md."""

import json
import re
import subprocess
from io import BytesIO
from pathlib import Path
from zipfile import ZipFile

from penncloud.services.files.tree.entries import ROOT
from tests.services.previews.office_files import CANNOT_CONVERT, changed, sample
from tests.tiers import second_tier
from tests.web.files.case import HTML, FilesCase

_TYPES = "[Content_Types].xml"
_TEMPLATES = {
    "report.docx": ("Letter.dotx", "document.main", "template.main"),
    "budget.xlsx": ("Costs.XLTX", "sheet.main", "template.main"),
}


def _parts(content):
    archive = ZipFile(BytesIO(content))
    return {each: archive.read(each) for each in archive.namelist()}


class TemplateTests(FilesCase):
    async def offered(self):
        page = (await self.browser.get("/file/templates")).text
        return re.findall(r'data-template="([^"]+)" data-folder="([^"]+)"', page)

    async def create(self, name, folder, new_name):
        fields = {"folder": folder, "name": name, "new_name": new_name, "target": ROOT}
        return await self.client.post("/file/templates", fields)

    async def edit_copy(self, name):
        fields = {"folder": ROOT, "name": name, "csrf": self.browser.csrf}
        return await self.browser.post("/file/edit-copy", fields)

    async def test_own_and_group_templates_are_offered_and_copied(self):
        self.assertEqual(await self.offered(), [])
        cloud = self.frontend.context.cloud
        [user] = [each async for each in cloud.accounts.names()]
        await cloud.groups.create("lab", members=[user])
        await cloud.groups.update("lab", has_folder=True)
        own = await self.client.folder("Templates")
        team = await self.client.folder("Templates", (await self.client.entries())["lab"]["id"])
        await self.client.folder("Old", own)
        for name in (".DS_Store", "Thumbs.db", "Desktop.ini"):
            await self.client.put(name, b"1", own)
        for name, folder in (("Minutes.md", own), ("Report.md", team)):
            await self.client.put(name, name.encode(), folder)
        self.assertEqual(await self.offered(), [("Minutes.md", own), ("Report.md", team)])
        created = await self.create("Report.md", team, "May 2.0")
        self.assertTrue(json.loads(created.body)["edit"].startswith("/f/"))
        self.assertEqual((await self.browser.get("/files/May%202.0.md")).body, b"Report.md")
        self.assertEqual((await self.create("Minutes.md", own, "May 2.0")).status, 409)
        await cloud.groups.remove("lab", user)
        self.assertEqual(await self.offered(), [("Minutes.md", own)])
        self.assertEqual((await self.create("Report.md", team, "June")).status, 404)

    async def test_the_new_file_is_not_as_old_as_its_template(self):
        await self.client.put("Minutes.md", b"1", modified=1_000_000_000)
        await self.create("Minutes.md", ROOT, "May")
        entries = await self.client.entries()
        self.assertIn("2001-09-09", entries["Minutes.md"]["modified"])
        self.assertNotIn("2001-09-09", entries["May.md"]["modified"])

    async def test_an_office_template_becomes_the_document_that_it_was_made_from(self):
        for original, (name, old, new) in _TEMPLATES.items():
            await self.client.put(name, changed(original, _TYPES, old, new))
            self.assertEqual((await self.create(name, ROOT, "New")).status, 200)
            created = await self.browser.get(f"/files/New{Path(original).suffix}")
            self.assertEqual(_parts(created.body), _parts(sample(original)))
            page = await self.browser.get(f"/files/{name}?preview=1", **HTML)
            self.assertIn("New file from this template", page.text)

    async def test_a_damaged_template_creates_nothing(self):
        await self.client.put("a.dotx", b"no zip file")
        self.assertEqual((await self.edit_copy("a.dotx")).status, 422)
        self.assertEqual(list(await self.client.entries()), ["a.dotx"])

    @second_tier
    async def test_other_formats_are_converted_beside_their_namesakes(self):
        if CANNOT_CONVERT:
            self.skipTest(CANNOT_CONVERT)
        directory = Path(self.mktemp()).absolute()
        directory.mkdir()
        for name, old, new, part in (
            ("report.odt", "doc", "docx", "word/document.xml"),
            ("budget.ods", "xls", "xlsx", "xl/sharedStrings.xml"),
        ):
            source = directory / name
            source.write_bytes(sample(name))
            profile = f"-env:UserInstallation={(directory / 'profile').as_uri()}"
            command = "soffice", profile, "--headless", "--convert-to", old, name
            subprocess.run(command, cwd=directory, check=True, capture_output=True)
            word = re.search(rb"<text:p[^>]*>(\w{4,})", _parts(sample(name))["content.xml"])[1]
            for file, number in ((source, ""), (source.with_suffix(f".{old}"), "%20(2)")):
                await self.client.put(file.name, file.read_bytes())
                page = await self.browser.get(f"/files/{file.name}?preview=1", **HTML)
                self.assertIn(f"Edit a copy as {new}", page.text)
                self.assertEqual((await self.edit_copy(file.name)).status, 303)
                copy = await self.browser.get(f"/files/{file.stem}{number}.{new}")
                self.assertIn(word, _parts(copy.body)[part])
