"""The pages that export and delete accounts."""

from __future__ import annotations

import io
import json
import zipfile

from twisted.web.client import ResponseFailed

from penncloud.platform.errors import PennCloudError
from penncloud.services.files.tree.entries import ROOT
from tests.harness.memory_table import SCANS
from tests.services.leaving_world import Notes
from tests.web.core.case import FrontendCase


class LeavingPagesTests(FrontendCase):
    async def setUp(self):
        super().setUp()
        self.frontend = self.start()
        self.cloud = self.frontend.context.cloud
        for name in ("admin", "ann", "bob"):
            await self.cloud.accounts.create(name, "correct horse", reserved_names=True)
        self.admin, self.ann = self.frontend.browser(), self.frontend.browser()
        await self.admin.log_in("admin")
        await self.ann.log_in("ann")

    async def upload(self, owner, name, content):
        upload = await self.cloud.files.home(owner).upload(ROOT, name)
        await upload.write(content)
        await upload.finish()

    async def test_download_my_data(self):
        self.assertIn('href="/account/export"', (await self.ann.get("/account")).text)
        answer = await self.ann.get("/account/export")
        self.assertEqual(
            answer.header("content-disposition"), 'attachment; filename="penncloud-ann.zip"'
        )
        account = zipfile.ZipFile(io.BytesIO(answer.body)).read("identity/account.json")
        self.assertEqual(json.loads(account)["name"], "ann")
        self.assertNotEqual((await self.frontend.browser().get("/account/export")).status, 200)

    async def test_failed_download_does_not_end_like_a_complete_one(self):
        await self.upload("ann", "large", bytes(3_000_000))
        self.cloud.table.refuse(SCANS, lambda scan: scan.row == b"mail/ann")
        self.cloud.features.sort(key=lambda each: each is self.cloud.mail)
        with self.assertRaises(ResponseFailed):
            await self.ann.get("/account/export")
        self.flushLoggedErrors(PennCloudError)

    async def test_too_many_downloads(self):
        running = [self.cloud.exports.zip("ann", actor="ann") for _ in range(2)]
        for pieces in running:
            await anext(pieces)
        answer = await self.ann.get("/account/export")
        for pieces in running:
            await pieces.aclose()
        self.assertEqual(answer.status, 429)
        self.assertIn("in progress", answer.text)

    async def test_pages_tell_what_an_heir_does_not_get(self):
        self.cloud.features.append(Notes(self.frontend.table))
        before = await self.admin.get("/admin/deletions/ann")
        await self.admin.post("/admin/deletions/ann", {"confirm": "ann", "new_owner": "bob"})
        await self.cloud.deletions.complete("ann")
        for page in (before, await self.admin.get("/admin/deletions")):
            self.assertRegex(
                page.text, r"gets files.*; contacts; forms\. Always deleted: .*; notes\."
            )

    async def test_warning_about_a_group_that_loses_its_only_member(self):
        await self.cloud.groups.create("lab", members=["ann"])
        await self.cloud.groups.create("team", members=["ann", "bob"])
        page = await self.admin.get("/admin/deletions/ann")
        self.assertIn("group lab is left without an active member", page.text)
        self.assertIn("Mail to lab@penncloud is rejected", page.text)
        self.assertNotIn("left without", (await self.admin.get("/admin/deletions/bob")).text)

    async def test_no_warning_of_refused_mail_for_a_list_or_a_mailbox(self):
        for name, switch in (("news", "is_list"), ("office", "has_mailbox")):
            await self.cloud.groups.create(name, members=["ann"])
            await self.cloud.groups.update(name, **{switch: True})
        page = await self.admin.get("/admin/deletions/ann")
        for name in ("news", "office"):
            self.assertIn(f"group {name} is left without an active member", page.text)
            self.assertNotIn(f"Mail to {name}@", page.text)

    async def test_names_in_zip_files_are_safe_on_windows(self):
        await self.upload("ann", "..\\..\\v.txt", b"v")
        for path, folder in (("/account/export", "files/home"), ("/file/zip?folder=root", "Files")):
            archive = zipfile.ZipFile(io.BytesIO((await self.ann.get(path)).body))
            self.assertEqual(archive.read(f"{folder}/..%5C..%5Cv.txt"), b"v")

    async def test_delete_and_release(self):
        self.assertIn(
            'href="/admin/deletions/ann"', (await self.admin.get("/admin/users/ann")).text
        )
        self.assertIn("cannot be undone", (await self.admin.get("/admin/deletions/ann")).text)
        answer = await self.admin.post("/admin/deletions/ann", {"confirm": " Ann "})
        self.assertEqual(answer.header("location"), "/admin/deletions?done=start")
        self.assertNotEqual((await self.ann.get("/account")).status, 200)
        self.assertEqual((await self.admin.post("/admin/deletions/ann/release")).status, 400)
        await self.cloud.deletions.complete("ann")
        self.assertIn("The data is kept until", (await self.admin.get("/admin/deletions")).text)
        self.assertIn("This erases: files", (await self.admin.get("/admin/deletions/ann")).text)
        self.assertEqual((await self.admin.post("/admin/deletions/ann/erase")).status, 400)
        await self.admin.post("/admin/deletions/ann/erase", {"confirm": "ann"})
        await self.cloud.deletions.complete("ann")
        self.assertIn("Release name", (await self.admin.get("/admin/deletions")).text)
        self.assertIn("was in use before", (await self.ann.sign_up("ann")).text)
        await self.admin.post("/admin/deletions/ann/release")
        self.assertEqual((await self.ann.sign_up("ann")).status, 303)

    async def test_refusals_keep_the_account(self):
        for fields, reason in (
            ({"confirm": "bob"}, "Type the name ann"),
            ({"confirm": "ann", "new_owner": "<b>"}, "no account &lt;b&gt;"),
            ({"confirm": "ann", "new_owner": ","}, "not the name of a user"),
        ):
            answer = await self.admin.post("/admin/deletions/ann", fields)
            self.assertEqual(answer.status, 400)
            self.assertIn(reason, answer.text)
        own = await self.admin.post("/admin/deletions/admin", {"confirm": "admin"})
        by_user = await self.ann.post("/admin/deletions/bob", {"confirm": "bob"})
        unknown = await self.admin.post("/admin/deletions/nobody", {"confirm": "nobody"})
        self.assertEqual((own.status, by_user.status, unknown.status), (409, 403, 404))
        self.assertEqual(await self.cloud.deletions.all(), [])

    async def test_failing_transfer_is_shown_and_can_be_cancelled(self):
        notes = Notes(self.frontend.table)
        self.cloud.features.append(notes)
        await self.admin.post(
            "/admin/deletions/ann", {"confirm": "ann", "new_owner": "bob@penncloud"}
        )
        notes.problem = "bob has too many notes"
        with self.assertRaises(PennCloudError):
            await self.cloud.deletions.complete("ann")
        for path in ("/admin/users/ann", "/admin/deletions"):
            self.assertIn("bob has too many notes", (await self.admin.get(path)).text)
        self.assertEqual((await self.admin.post("/admin/users/ann/enable")).status, 409)
        await self.admin.post("/admin/deletions/ann/cancel")
        self.assertEqual((await self.ann.log_in("ann")).status, 303)

    async def test_group_with_data_needs_a_confirmation(self):
        await self.cloud.groups.create("team", members=["ann"])
        await self.upload("team", "plan.txt", b"a plan")
        fields = {"action": "delete", "name": "team"}
        answer = await self.admin.post("/admin/addresses/group", fields)
        self.assertEqual(answer.header("location"), "/admin/deletions/team")
        await self.admin.post("/admin/deletions/team", {"confirm": "team"})
        await self.cloud.deletions.complete("team")
        self.assertEqual(await self.cloud.groups.all(), [])
