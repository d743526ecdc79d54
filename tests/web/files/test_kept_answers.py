"""Polls and pages of folders are kept, and still show each change at once."""

from urllib.parse import quote

from penncloud.services.base.locks import Lock
from penncloud.services.files.tree.entries import ROOT, Item
from penncloud.services.identity.grants import Terms
from tests.harness.clouds import cloud_on
from tests.harness.memory_table import READS
from tests.web.team_case import TeamCase


class KeptAnswerTests(TeamCase):
    """sam shares `docs` with bob for 500 s. Changes are made through another server."""

    async def setUp(self):
        await super().setUp()
        self.other = cloud_on(self.table, self.cloud.environment)
        self.sam, self.shares = self.other.files.home("sam"), self.other.files.shares("sam")
        self.docs = await self.sam.create_folder(ROOT, "docs")
        self.file = await self.sam.create_file(self.docs.id, "a.txt", b"1")
        await self.shares.share(self.docs, "bob", can_edit=True, terms=Terms(self.now + 500))

    async def etag(self):
        [etag] = {await self.property("bob", "", "d:getetag") for _ in range(3)}
        return etag

    async def page(self, name="bob", address="/files/docs"):
        [words] = {await self.words(name, address) for _ in range(3)}
        return words

    async def pass_time(self):
        self.now += 500

    async def test_nothing_is_read_again_without_a_change(self):
        before, reads = (await self.etag(), await self.page()), []
        self.table.before(READS, reads.append)
        self.assertEqual((await self.etag(), await self.page()), before)
        self.assertEqual(
            [x for x in reads if x.row.startswith(b"files/") and x.kind != "stamps"], []
        )

    async def test_poll_shows_each_change(self):
        team = await self.folder_id("ann", "lab")
        changes = [
            lambda: self.other.files.home("bob").create_file(ROOT, "f", b"1"),
            lambda: self.other.files.home("ann").create_file(team, "f", b"1"),
            lambda: self.sam.create_file(self.docs.id, "f", b"1"),
            lambda: self.other.groups.update("lab", readers=["bob"]),
            self.pass_time,
        ]
        for number, change in enumerate(changes):
            before = await self.etag()
            await change()
            self.assertNotEqual(await self.etag(), before, number)

    async def test_users_do_not_share_the_poll_of_one_address(self):
        for name in ["bob"] * 3 + ["sam"]:
            self.act_as(name)
            self.assertEqual(await self.text("/dav/", "d:displayname"), name)

    async def test_poll_obeys_its_conditions(self):
        for _ in range(3):
            await self.check(207, "PROPFIND", "/dav/", depth="0")
        await self.check(412, "PROPFIND", "/dav/", depth="0", **{"if-match": '"old"'})

    async def test_poll_counts_down_the_time_of_a_lock(self):
        await self.other.files.trees.locks("ann", can_edit=True).add(
            Lock("t", (), True, False, "", self.now + 5)
        )
        for remaining_s in range(5, 0, -1):
            answer = await self.check(207, "PROPFIND", "/dav/", depth="0")
            self.assertIn(b"Second-%d<" % remaining_s, answer.body)
            self.now += 1

    async def test_page_shows_a_changed_file(self):
        self.assertIn("a.txt sam 1 B", await self.page())
        await self.sam.create_file(self.docs.id, "a.txt", b"22", overwrite=True)
        self.assertIn("a.txt sam 2 B", await self.page())

    async def test_page_ends_with_the_share(self):
        await self.page()
        await self.pass_time()
        self.assertEqual((await self.browsers["bob"].get("/files/docs")).status, 404)

    async def test_page_marks_a_file_until_its_link_expires(self):
        await self.shares.create_link(self.file, expires=self.now + 100)
        self.assertIn("a.txtShared", await self.page("sam"))
        self.assertNotIn("a.txtShared", await self.page("bob"))
        self.now += 100
        self.assertNotIn("a.txtShared", await self.page("sam"))

    async def test_rows_follow_a_renamed_folder(self):
        await self.page("sam")
        await self.sam.rename(Item(ROOT, "docs"), "papers")
        self.assertIn("/files/papers/a.txt", (await self.browsers["sam"].get("/files/papers")).text)

    async def test_names_stay_text(self):
        name = """<i>"x'&y z.png"""
        folder = await self.sam.create_folder(ROOT, name)
        await self.sam.create_file(folder.id, name, b"1")
        browser = await self.pages("sam")
        for address in ("/files/", f"/files/{quote(name)}", "/file/recent"):
            page = (await browser.get(address)).text
            self.assertIn("<bdi>&lt;i&gt;&#34;x&#39;&amp;y z.png</bdi>", page)
            self.assertNotRegex(page, """<i>|"x'|&y|&name""")
