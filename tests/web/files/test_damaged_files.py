"""A damaged file fails clearly, and does not affect the others."""

import io
import random
import zipfile

from penncloud.services.base.blobs import CHUNK_BYTES, chunk_cells
from penncloud.services.base.legacy import NEW_FORMATS
from penncloud.services.base.migrations import MIGRATIONS_ROW, VERSION, DataVersion
from penncloud.services.damage.cells import list_cells
from penncloud.services.damage.naming import find_items
from penncloud.services.files.tree.entries import ROOT
from penncloud.web.core.security import CONTENT_SECURITY_POLICY
from tests.harness.clouds import cloud_on
from tests.web.files.case import HTML, FilesCase

PHOTO = random.Random(1).randbytes(2 * CHUNK_BYTES + 5000)


class DamagedFileTests(FilesCase):
    async def upload_damaged(self, name, chunk, folder=ROOT):
        await self.client.put(name, PHOTO, folder)
        file = await cloud_on(self.table).files.tree("ann").find(folder, name)
        row, column, _ = list(chunk_cells(file.blob))[chunk]
        self.table.damage(row, column)

    async def test_a_download_gets_an_error_page_instead_of_the_file(self):
        await self.upload_damaged("a.jpg", 0)
        answer = await self.browser.send("GET", "/files/a.jpg", headers=HTML)
        self.assertEqual(answer.status, 500)
        self.assertIn("damaged on the server", answer.text)
        self.assertIn("text/html", answer.headers.getRawHeaders("content-type")[0])
        self.assertFalse(answer.headers.hasHeader("content-disposition"))
        policy = answer.headers.getRawHeaders("content-security-policy")
        self.assertEqual(policy, [CONTENT_SECURITY_POLICY])

    async def test_the_notifications_link_to_the_folders(self):
        await self.upload_damaged("a.jpg", 0)
        await self.upload_damaged("b.jpg", 0, await self.client.folder("Photos"))
        items = await find_items(cloud_on(self.table), await list_cells(self.table))
        for item, name in zip(
            sorted(items, key=lambda x: x.label), ("b.jpg", "a.jpg"), strict=True
        ):
            answer = await self.browser.send("GET", item.url, headers=HTML)
            if answer.status == 303:
                [location] = answer.headers.getRawHeaders("location")
                answer = await self.browser.send("GET", location, headers=HTML)
            self.assertEqual(answer.status, 200, item.url)
            self.assertIn(name, answer.text)

    async def test_the_copy_of_a_folder_has_the_others_and_names_the_damaged_one(self):
        """Contents are read only until an upgrade is finalized. Later, the copy shares the damage."""
        previous = NEW_FORMATS.number - 1
        await MIGRATIONS_ROW.open(self.table).put(VERSION, DataVersion(*[previous] * 3))
        folder, target = await self.client.folder("Photos"), await self.client.folder("Copies")
        await self.upload_damaged("a.jpg", 1, folder)
        await self.client.put("b.jpg", b"intact", folder)
        request = {"folder": ROOT, "items": [{"name": "Photos"}], "target": target}
        answer = await self.client.post("/file/copy", request)
        self.assertIn("a.jpg", answer.text)
        self.assertIn("is damaged on the server", answer.text)
        copy = (await self.client.entries(target))["Photos"]
        self.assertEqual(list(await self.client.entries(copy["id"])), ["b.jpg"])

    async def test_a_zip_file_has_the_others_and_names_the_damaged_ones(self):
        await self.upload_damaged("a.jpg", 0)
        await self.client.put("b.jpg", PHOTO)
        await self.upload_damaged("c.jpg", 1)
        await self.client.put("d.txt", b"text")
        answer = await self.client.get("/file/zip", folder=ROOT)
        archive = zipfile.ZipFile(io.BytesIO(answer.body))
        self.assertEqual(
            archive.namelist(), ["Files/", "Files/b.jpg", "Files/d.txt", "MISSING.txt"]
        )
        self.assertEqual(archive.read("Files/b.jpg"), PHOTO)
        self.assertEqual(
            archive.read("MISSING.txt").splitlines()[1:], [b"Files/a.jpg", b"Files/c.jpg"]
        )
