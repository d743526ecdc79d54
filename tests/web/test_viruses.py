"""Each way in which an outsider can upload a file leads through the scanner for viruses."""

import re
from base64 import b64encode

from twisted.internet.defer import Deferred

from penncloud.platform.config import Cluster
from penncloud.services.files.tree.entries import ROOT
from tests.harness.clamd import MARKER, SIGNATURE, FakeClamd, start_clamd
from tests.harness.guests import ADDRESS, allow_guests, guest_browser
from tests.tiers import second_tier
from tests.web.api.case import ApiCase
from tests.web.multipart_forms import post_parts

PHASE = "servers"

WAYS = ("link_page", "link_dav", "guest_put", "guest_page", "guest_tus", "picture", "chat", "form")


class UploadCase(ApiCase):
    """Each method in `WAYS` uploads a content, and returns the response."""

    async def setUp(self):
        self.cluster = Cluster(clamd=self.start_scanner())
        await super().setUp()
        cloud = self.frontend.context.cloud
        await allow_guests(cloud)
        self.home = cloud.files.home("ada")
        self.folder = await self.home.create_folder(ROOT, "Lab")
        document = await self.home.create_file(self.folder.id, "a.md", b"text")
        self.owner, self.visitor = self.frontend.browser(), self.frontend.browser()
        await self.owner.log_in("ada")
        await self.ada.call(
            "POST", "/shares", {"path": "/Lab", "recipient": ADDRESS, "can_edit": True}
        )
        self.link = await cloud.files.shares("ada").create_link(self.folder, can_upload=True)
        await self.visitor.get(f"/s/{self.link.token}")
        await self.owner.post("/chat/new", {"name": "deal", "private": "1", "members": ADDRESS})
        editor = (await self.owner.post("/forms", {"title": "New"})).header("location")
        design = {"title": "Fair", "title-f": "Photo", "kind-f": "file", "is_public": "on"}
        await self.owner.post(editor, design)
        self.form_path = editor.removesuffix("/edit")
        self.form_link = (await self.ada.call("GET", self.form_path))["path"]
        self.guest = await guest_browser(self.frontend)
        self.guest.headers["x-csrf-token"] = self.guest.csrf
        page = await self.guest.get(f"/file/edit?id=ada/{document.id}")
        self.document_id = re.search('data-document="(.+?)"', page.text)[1]
        self.shared_id = f"{self.folder.id}:{self.folder.id}"

    async def stored(self):
        """Return the number of uploaded files and answers."""
        entries = (await self.home.list(self.folder.id)).entries
        count = sum(not each.is_folder for each in entries) - 1
        for folder in (each for each in entries if each.is_folder):
            count += len((await self.home.list(folder.id)).entries)
        count += len((await self.ada.call("GET", f"{self.form_path}/answers"))["answers"])
        return count + bool(await self.frontend.context.cloud.chat.attachments.used_bytes("ada"))

    def link_page(self, content):
        parts = ('name="csrf"', self.visitor.csrf), ('name="file"; filename="a"', content.decode())
        return post_parts(self.visitor, f"/s/{self.link.token}/upload", *parts)

    def link_dav(self, content):
        return self.visitor.send("PUT", f"/public.php/dav/files/{self.link.token}/b", content)

    def guest_put(self, content):
        return self.guest.send(
            "PUT", f"/file/content?folder={self.shared_id}&name=c&keep=both", content
        )

    def guest_page(self, content):
        fields = ('name="csrf"', self.guest.csrf), ('name="folder"', self.shared_id)
        file = 'name="file"; filename="d"', content.decode()
        return post_parts(self.guest, "/file/upload", *fields, file)

    async def guest_tus(self, content):
        """The end of the content comes in another request."""
        headers = {"tus-resumable": "1.0.0", "content-type": "application/offset+octet-stream"}
        metadata = f"filename {b64encode(b'e').decode()},path {b64encode(b'Lab').decode()}"
        first = {"upload-length": str(len(content)), "upload-metadata": metadata}
        created = await self.guest.send("POST", "/files/tus", content[:-3], headers | first)
        self.tus_url, offset = created.header("location"), {"upload-offset": str(len(content) - 3)}
        return await self.guest.send("PATCH", self.tus_url, content[-3:], headers | offset)

    def picture(self, content):
        url = f"/file/document/{self.document_id}/picture"
        return self.guest.send("POST", url, b"\x89PNG\r\n\x1a\n" + content)

    def chat(self, content):
        return self.guest.send("POST", "/chat/c/deal/attachments?name=a.txt", content)

    def form(self, content):
        fields = ('name="csrf"', self.visitor.csrf), ('name="nonce"', "1"), ('name="name"', "Eve")
        file = 'name="q-f"; filename="f"', content.decode()
        return post_parts(self.visitor, self.form_link, *fields, file)

    async def check_refused(self, content, text, statuses):
        for way in WAYS:
            answer = await getattr(self, way)(content)
            self.assertIn(text, answer.text, way)
            self.assertIn(answer.status, statuses, way)
        self.assertEqual(await self.stored(), 0)

    async def check_viruses(self):
        for content in (MARKER, b"x" * 1_100_000 + MARKER):
            await self.check_refused(content, SIGNATURE, (409, 415, 422))
        for way in WAYS:
            self.assertLess((await getattr(self, way)(b"harmless")).status, 400, way)
        self.assertEqual(await self.stored(), len(WAYS))


class UploadTests(UploadCase):
    def start_scanner(self):
        self.clamd = FakeClamd(self)
        return self.clamd.address

    async def test_only_files_that_have_passed_are_stored(self):
        await self.check_viruses()

    async def test_a_file_that_is_not_scanned_to_its_end_is_refused(self):
        self.clamd.reply = b"stream: Heuristics.Limits.Exceeded.MaxScanSize FOUND\0"
        await self.check_refused(b"harmless", "too large to be checked", (409, 413, 422))
        status = await self.guest.send("HEAD", self.tus_url, headers={"tus-resumable": "1.0.0"})
        self.assertEqual(status.status, 404)

    async def test_without_the_scanner_outsiders_try_again_and_members_work(self):
        self.clamd.reply = b""
        await self.check_refused(b"harmless", "try again in a few minutes", (503,))
        self.assertIn('value="Eve"', (await self.form(b"harmless")).text)
        await self.home.create_file(ROOT, "own", b"text")
        self.clamd.reply = "scan"
        await self.guest.send("HEAD", self.tus_url, headers={"tus-resumable": "1.0.0"})
        self.assertEqual((await self.home.find(self.folder.id, "e")).size, len(b"harmless"))

    async def test_a_share_that_ends_during_the_scan_takes_no_file(self):
        self.clamd.reply = None
        upload = Deferred.fromCoroutine(self.guest_put(b"harmless"))
        scan = await self.clamd.received
        [share] = [x for x in (await self.ada.call("GET", "/shares"))["shares"] if x.get("address")]
        await self.ada.call("DELETE", f"/shares/{share['id']}")
        scan.answer()
        self.assertIn((await upload).status, (403, 404))
        self.assertEqual(await self.stored(), 0)


@second_tier
class ClamavTests(UploadCase):
    def start_scanner(self):
        return start_clamd(self)

    async def test_only_files_that_have_passed_are_stored(self):
        await self.check_viruses()
