"""The limits of shares and links also hold for renames and locks."""

from penncloud.services.files.sharing import Sharing
from penncloud.services.files.tree.entries import ROOT, Item
from tests.web.files.case import TODAY, TermsCase

LOCK = b'<lockinfo xmlns="DAV:"><lockscope><exclusive/></lockscope><locktype><write/></locktype></lockinfo>'


class HiddenDownloadTests(TermsCase):
    async def test_own_name_for_a_shared_file_does_not_open_the_viewer(self):
        await self.dav("ann", 201, "PUT", "pay.xlsx", b"secret")
        await self.share(path="/pay.xlsx", permissions=1, hideDownload="true")
        pages = await self.pages("bob")
        for old, new, query in (("xlsx", "pdf", "view"), ("pdf", "txt", "preview")):
            await self.dav("bob", 201, "MOVE", f"pay.{old}", to=f"pay.{new}")
            self.assertEqual((await pages.get(f"/files/pay.{new}?{query}=1")).status, 403)

    async def test_editor_cannot_change_the_type_of_a_file(self):
        await self.share(hideDownload="true")
        for method in ("COPY", "MOVE"):
            await self.dav("bob", 403, method, "docs/a.txt", to="docs/a.pdf")
            await self.dav("bob", 201, method, "docs/a.txt", to=f"docs/{method}.txt")

    async def test_api_gives_a_reader_no_text(self):
        await self.share(permissions=1, hideDownload="true")
        answer = await self.api("bob").send("GET", "/text?path=/docs/a.txt")
        self.assertEqual(answer.status, 403)

    async def test_ignored_switch_is_named(self):
        share = await self.share(hideDownload="true")
        changed = await self.change(share, hideDownload="false", permissions=1)
        self.assertIn("hideDownload", changed["warnings"][0])

    async def test_pages_say_that_downloads_are_off(self):
        await self.dav("ann", 201, "PUT", "docs/a.zip", b"PK\3\4\0\0")
        url = f"/s/{(await self.share(shareType=3, hideDownload='true'))['token']}"
        for page, notice in (
            (url, "without downloads"),
            (f"{url}/a.zip", "without downloads"),
            (f"{url}/a.zip?preview=1", "Downloads are turned off"),
        ):
            self.assertIn(notice, (await self.frontend.browser().get(page)).text)

    async def test_folder_page_tells_only_the_recipient_that_downloads_are_off(self):
        await self.share(hideDownload="true")
        for name, state in (("bob", ""), ("ann", "hidden")):
            page = await (await self.pages(name)).get("/files/docs/sub/")
            self.assertIn(f"data-no-downloads {state}>", page.text)


class PartialRightTests(TermsCase):
    async def test_locks_need_the_right_to_change(self):
        share = await self.share()
        await self.dav("bob", 200, "LOCK", "docs/a.txt", LOCK)
        await self.change(share, permissions=5)
        await self.dav("ann", 204, "PUT", "docs/a.txt", b"new")
        await self.dav("bob", 403, "LOCK", "docs/a.txt", LOCK)

    async def test_move_that_makes_a_file_vanish_needs_the_right_to_delete(self):
        await self.dav("ann", 201, "PUT", "docs/b.tmp", b"b")
        await self.share(permissions=7)
        await self.dav("bob", 403, "MOVE", "docs/b.tmp", to="docs/a.txt")
        await self.dav("bob", 403, "MOVE", "docs/a.txt", to="docs/._a.txt")
        await self.dav("bob", 201, "PUT", "docs/a.tmp", b"saved")
        await self.dav("bob", 204, "MOVE", "docs/a.tmp", to="docs/a.txt")

    async def test_page_knows_what_is_denied(self):
        await self.share(permissions=5)
        page = await (await self.pages("bob")).get("/files/docs/")
        self.assertIn('data-denied="change delete"', page.text)

    async def test_last_day_is_not_shown_if_the_share_of_a_group_lasts(self):
        await self.share(expireDate=TODAY)
        await self.share(shareType=1, shareWith="lab", permissions=1)
        self.assertNotIn(TODAY, await self.words("bob", "/file/share?folder=root&name=docs"))

    async def test_upload_of_a_visitor_does_not_inherit_a_link(self):
        link = await self.share(path="/docs/a.txt", shareType=3)
        drop = await self.share(shareType=3, permissions=5)
        await self.dav("ann", 201, "MOVE", "docs/a.txt", to="docs/a.txt.bak")
        self.log_in(drop["token"], "")
        await self.check(201, "PUT", "/public.php/webdav/a.txt", b"visitor")
        await self.dav("ann", 204, "DELETE", "docs/a.txt.bak")
        self.assertEqual((await self.frontend.browser().get(f"/s/{link['token']}")).status, 404)


class OwnerTests(TermsCase):
    async def test_hidden_files_can_be_shown_and_removed_from_the_trash(self):
        await self.dav("ann", 201, "PUT", "docs/._big", b"x")
        pages = await self.pages("ann")
        for choice in (1, 0):
            self.assertIn(f"?hidden={choice}", (await pages.get("/file/storage")).text)
            await pages.get(f"/files/?hidden={choice}")
            self.assertEqual("._big" in (await pages.get("/files/docs/")).text, bool(choice))
        await self.dav("ann", 204, "DELETE", "docs/._big")
        self.assertIn("Empty trash", await self.words("ann", "/file/trash"))

    async def test_clients_can_set_the_properties_of_shares(self):
        for name in ("note", "hidden", "sharees", "hide-download", "metadata-photos-size"):
            element = f'<{name} xmlns="http://nextcloud.org/ns">mine</{name}>'
            body = (
                f'<propertyupdate xmlns="DAV:"><set><prop>{element}</prop></set></propertyupdate>'
            )
            await self.dav("ann", 207, "PROPPATCH", "docs/a.txt", body.encode())
            self.assertEqual(await self.property("ann", "docs/a.txt", f"nc:{name}"), "mine")

    async def test_mail_about_a_move_names_the_destination_and_each_link(self):
        links = [await self.share(shareType=3) for _ in range(2)]
        texts = []
        sharing = Sharing(self.cloud, self.cloud.files, lambda *mail: texts.append(mail[2]))
        endings = await sharing.ended_by_move(
            "ann", [Item(ROOT, "docs")], await self.folder_id("ann", "lab")
        )
        await sharing.tell_ended("ann", endings, ("lab", "docs"))
        for part in ("“lab/docs”", *(each["token"][:6] for each in links)):
            self.assertIn(part, texts[0])
