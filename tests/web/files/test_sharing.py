"""The dialog "Share" and the public pages of links."""

from __future__ import annotations

import io
import re
import zipfile
from urllib.parse import urlencode

from attrs import evolve

from penncloud.services.files import sharing
from penncloud.services.files.tree.entries import ROOT
from tests.harness.memory_table import WRITES
from tests.web.files.case import HTML, Client, SharingCase, trash_ids
from tests.web.frontend import Answer, Browser

MULTIPART = {"Content-Type": "multipart/form-data; boundary=x"}


class DialogTests(SharingCase):
    async def test_share_with_a_user(self) -> None:
        answer = await self.share("share", user="Bob")
        self.assertEqual(answer.status, 303)
        self.assertIn("photos", (await self.bob.get("/files/")).text)
        self.assertIn("sea.png", (await self.bob.get("/files/photos")).text)
        # Only one message, although the right is changed later.
        await self.share("share", user="bob", role="edit")
        inbox = (await self.bob.get("/mail")).text
        self.assertIn("ann shared “photos” with you", inbox)
        self.assertEqual(inbox.count('class="message-row '), 1)
        await self.share("unshare", user="bob")
        self.assertEqual((await self.bob.get("/files/photos")).status, 404)

    async def test_deletion_in_a_shared_folder(self) -> None:
        """The user learns that the owner has the file in the trash, and can undo the deletion."""
        await self.share("share", user="bob", role="edit")
        page = await self.bob.get("/files/photos", **HTML)
        folder = page.text.partition('data-folder="')[2].partition('"')[0]
        deleted = await self.bob.post(
            "/file/delete", {"folder": folder, "item": ":sea.png"}, **HTML
        )
        page = await self.bob.get(deleted.header("location"), **HTML)
        self.assertIn("moved to the owner's trash", page.text)
        self.assertIn(
            "in the trash of their owner", (await self.bob.get("/file/trash", **HTML)).text
        )
        self.assertIn("sea.png", (await self.browser.get("/file/trash", **HTML)).text)
        (trash_id,) = trash_ids(page)
        await self.bob.post("/file/trash/restore", {"id": trash_id, "undo": "1"}, **HTML)
        self.assertEqual(set(await self.client.entries(self.photos)), {"sea.png"})

    async def test_only_the_owner_can_share(self) -> None:
        """A recipient can share neither a shared folder nor the files in it."""
        await self.share("share", user="bob")
        entries = await Client(self.bob).entries()
        for folder, name in ((ROOT, "photos"), (entries["photos"]["id"], "sea.png")):
            dialog = await self.bob.get(
                f"/file/share?{urlencode({'folder': folder, 'name': name})}"
            )
            self.assertIn("Only ann can share it with others", dialog.text)
            self.assertNotIn("Add people", dialog.text)

    async def test_shared_entries_are_marked(self) -> None:
        """The owner sees which files and folders are shared with users or by a valid link."""
        await self.client.folder("private")
        self.assertEqual(await self.marked(), [])
        await self.share("share", user="bob")
        self.assertEqual(await self.marked(), ["photos"])
        self.assertEqual((await self.browser.get("/files/")).text.count(">Shared<"), 1)
        await self.share("unshare", user="bob")
        self.assertEqual(await self.marked(), [])
        await self.share("create-link")
        self.assertEqual(await self.marked(), ["photos"])

    async def marked(self) -> list[str]:
        entries = await self.client.entries()
        return [name for name, entry in entries.items() if entry["is_shared"]]

    async def test_number_of_mails_is_limited(self) -> None:
        """Sharing again and again does not fill the mailbox of another user."""
        for _ in range(sharing.NOTICE_LIMIT.events + 2):
            await self.share("share", user="bob")
            await self.share("unshare", user="bob")
        inbox = await self.frontend.context.cloud.mail.mailbox("bob").folder("inbox")
        self.assertEqual(inbox.messages, sharing.NOTICE_LIMIT.events)

    async def test_simultaneous_shares_cannot_exceed_the_limit_on_mails(self) -> None:
        cloud, limit = self.frontend.context.cloud, evolve(sharing.NOTICE_LIMIT, events=1)
        self.patch(sharing, "NOTICE_LIMIT", limit)

        async def share_first(request):
            if request.row.startswith(b"throttle/share-notice"):
                hook.stop()
                await self.share("unshare", user="bob")
                await self.share("share", user="bob")

        hook = self.frontend.table.before(WRITES, share_first)
        await self.share("share", user="bob")
        self.assertEqual((await cloud.mail.mailbox("bob").folder("inbox")).messages, 1)

    async def test_error_is_shown(self) -> None:
        answer = await self.share("share", user="nobody", role="edit")
        self.assertEqual(answer.status, 409)
        self.assertIn("There is no user “nobody”", answer.text)
        self.assertIn('value="nobody"', answer.text)
        self.assertIn('value="edit" selected', answer.text)


class LinkTests(SharingCase):
    async def test_folder(self) -> None:
        link = await self.create_link()
        page = await self.visitor.get(link)
        self.assertIn(f'href="{link}/sea.png?preview=1"', page.text)
        self.assertIn("Download", (await self.visitor.get(f"{link}/sea.png")).text)
        self.assertEqual((await self.visitor.get(f"{link}/sea.png?download=1")).body, b"sea")
        download = await self.visitor.get(f"{link}?download=1")
        self.assertIn("photos.zip", download.header("content-disposition"))
        with zipfile.ZipFile(io.BytesIO(download.body)) as archive:
            self.assertEqual(archive.read("photos/sea.png"), b"sea")
        for path in (f"{link}/missing", f"{link}/..", "/s/x", f"/s/{'x' * 22}"):
            self.assertEqual((await self.visitor.get(path)).status, 404, path)
        token = link.removeprefix("/s/")
        await self.share("delete-link", token=token)
        self.assertEqual((await self.visitor.get(link)).status, 404)

    async def test_password(self) -> None:
        link = await self.create_link(password="secret")
        self.assertNotIn("sea", (await self.visitor.get(link)).text)
        self.assertEqual((await self.visitor.get(f"{link}/sea.png?download=1")).status, 403)
        wrong = await self.unlock(self.visitor, link, "wrong")
        self.assertIn("Incorrect password", wrong.text)
        self.assertEqual((await self.unlock(self.visitor, link, "secret")).status, 303)
        self.assertIn("sea.png", (await self.visitor.get(link)).text)
        for _ in range(10):
            await self.unlock(self.bob, link, "wrong")
        blocked = await self.unlock(self.bob, link, "secret")
        self.assertIn("Too many attempts", blocked.text)

    async def unlock(self, browser: Browser, link: str, password: str) -> Answer:
        await browser.get(link)
        return await browser.post(f"{link}/unlock", {"csrf": browser.csrf, "password": password})

    async def change_link(self, **fields: str) -> Answer:
        dialog = await self.browser.get(f"/file/share?folder={ROOT}&name=photos")
        base = re.search('name="base" value="([^"]*)"', dialog.text)[1]
        return await self.share("change-link", base=base, **fields)

    async def test_change(self) -> None:
        """A new password applies also to visitors who know the old one. An empty field keeps it."""
        link = await self.create_link(password="secret")
        await self.unlock(self.visitor, link, "secret")
        token = link.removeprefix("/s/")
        changed = await self.change_link(token=token, expires="2100-01-31")
        self.assertEqual(changed.status, 303)
        dialog = await self.browser.get(changed.header("location"))
        self.assertIn("with a password, until 2100-01-31", " ".join(dialog.text.split()))
        self.assertIn("sea.png", (await self.visitor.get(link)).text)
        await self.change_link(token=token, password="new")
        self.assertIn("Enter the password", (await self.visitor.get(link)).text)
        self.assertEqual((await self.unlock(self.visitor, link, "new")).status, 303)
        await self.change_link(token=token, remove_password="yes")
        self.assertIn("sea.png", (await self.bob.get(link)).text)
        refused = await self.change_link(token=token, expires="2020-01-31")
        self.assertIn("2020-01-31 is in the past", refused.text)
        self.assertEqual((await self.visitor.get(link)).status, 200)
        self.assertEqual((await self.change_link(token="x" * 22)).status, 409)

    async def test_upload(self) -> None:
        """Visitors can add files, but see nothing."""
        link = await self.create_link(access="upload")
        page = await self.visitor.get(link)
        self.assertNotIn("sea.png", page.text)
        self.assertEqual((await self.visitor.get(f"{link}/sea.png?download=1")).status, 404)
        answer = await self.visitor.send("POST", f"{link}/upload", self.form("sea.png"), MULTIPART)
        self.assertIn("1 file uploaded", answer.text)
        self.assertEqual(set(await self.client.entries(self.photos)), {"sea.png", "sea (2).png"})

    async def upload_twin(self, access: str) -> str:
        link = await self.create_link(access=access)
        await self.visitor.get(link)
        answer = await self.visitor.send("POST", f"{link}/upload", self.form("Sea.png"), MULTIPART)
        self.assertIn("1 file uploaded", answer.text)
        return answer.text

    async def test_a_visitor_who_sees_the_folder_is_warned_of_twins(self) -> None:
        self.assertIn("“Sea.png” and “sea.png” differ", await self.upload_twin("add"))

    async def test_a_link_for_uploads_tells_of_no_twins(self) -> None:
        self.assertNotIn("sea.png", await self.upload_twin("upload"))

    async def test_upload_is_refused(self) -> None:
        """An upload by link needs the permission to upload and the token of the page."""
        link = await self.create_link()
        await self.visitor.get(link)
        answer = await self.visitor.send("POST", f"{link}/upload", self.form("x"), MULTIPART)
        self.assertEqual(answer.status, 403)
        link = await self.create_link(access="upload")
        form = self.form("x").replace(self.visitor.csrf.encode(), b"wrong")
        answer = await self.visitor.send("POST", f"{link}/upload", form, MULTIPART)
        self.assertEqual(answer.status, 403)

    def form(self, name: str) -> bytes:
        parts = [
            f'--x\r\nContent-Disposition: form-data; name="csrf"\r\n\r\n{self.visitor.csrf}\r\n',
            f'--x\r\nContent-Disposition: form-data; name="file"; filename="{name}"\r\n\r\nnew\r\n',
            "--x--\r\n",
        ]
        return "".join(parts).encode()
