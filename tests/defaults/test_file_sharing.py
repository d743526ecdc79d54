"""The pages, the API and the commands of files have the same defaults."""

import contextlib
import io
import re
import sys

from msgspec.structs import replace

from penncloud.services.files.tree.entries import Item
from tests.harness.memory_connector import MemoryConnector
from tests.web.team_case import TeamCase


class DefaultsTests(TeamCase):
    def command(self, *words, stdin=b""):
        """Run a command, and return its exit code."""
        self.patch(sys, "stdin", io.TextIOWrapper(io.BytesIO(stdin)))
        with contextlib.redirect_stdout(io.StringIO()), contextlib.redirect_stderr(io.StringIO()):
            return MemoryConnector(self.cloud).call(*words)

    async def post(self, address, /, **form):
        pages = await self.pages("ann")
        await pages.get("/files/")
        return await pages.post(address, form)

    async def test_a_share_only_lets_view_and_keeps_its_limits_when_it_is_repeated(self):
        names = "page", "api", "command"
        for name in names:
            await self.dav("ann", 201, "MKCOL", name)

        async def share_in_each_way():
            await self.post("/file/share", do="share", folder="root", name="page", user="sam")
            await self.api("ann").call("POST", "/shares", {"path": "/api", "recipient": "sam"})
            self.assertEqual(self.command("share", "add", "ann", "/command", "sam"), 0)
            shares = await self.cloud.files.shares("ann").grants()
            return [(x.can_edit, x.hides_download, str(x.last_day)) for x in shares]

        self.assertEqual(await share_in_each_way(), [(False, False, "None")] * 3)
        limits = {"recipient": "sam", "hide_download": True, "last_day": "2100-01-01"}
        for name in names:
            await self.api("ann").call("POST", "/shares", {"path": f"/{name}", **limits})
        self.assertEqual(await share_in_each_way(), [(False, True, "2100-01-01")] * 3)

    async def test_a_link_only_lets_view(self):
        await self.dav("ann", 201, "MKCOL", "Plans")
        await self.post("/file/share", do="create-link", folder="root", name="Plans")
        await self.link("ann", "/Plans")
        links = await self.cloud.files.shares("ann").links()
        of_page, of_api = (replace(each, token="", created=0) for each in links)
        self.assertEqual((of_page, of_page.can_edit, of_page.accepts_files), (of_api, False, False))

    async def test_an_outdated_text_goes_to_a_copy(self):
        await self.dav("ann", 201, "PUT", "a.md", b"new")
        edit = {"text": "old", "etag": "outdated"}
        _, of_page = await self.script("ann", "/file/edit", folder="root", name="a.md", **edit)
        of_api = await self.api("ann").call("PUT", "/text", {"path": "/a.md", **edit})
        code = self.command("note", "save", "ann", "/a.md", "--etag", "outdated", stdin=b"old")
        self.assertEqual((of_page["outcome"], of_api["outcome"], code), ("conflict", "conflict", 1))
        self.assertEqual((await self.dav("ann", 200, "GET", "a.md")).body, b"new")

    async def test_what_the_command_replaces_unseen_stays_a_version(self):
        home = self.cloud.files.home("ann")
        for text in (b"start", b"draft", b"the final text"):
            await home.create_file("root", "a.md", text, overwrite=True)
        for text in (b"1", b"2", b"3"):
            self.assertEqual(self.command("note", "save", "ann", "/a.md", stdin=text), 0)
        versions = await home.versions(await home.lookup(["a.md"]))
        self.assertIn(len(b"the final text"), [each.size for each in versions])

    async def test_emptying_the_trash_spares_what_its_page_has_not_shown(self):
        bob = self.cloud.files.home("bob")
        await bob.delete([Item(await self.folder_id("bob", "lab", "data"), "run.csv")])
        page = await (await self.pages("ann")).get("/file/trash?team=lab")
        await bob.delete([Item(await self.folder_id("bob", "lab"), "data")])
        [version] = re.findall(r'name="trash_version" value="(\d+)"', page.text)
        await self.post("/file/trash/empty?team=lab", trash_version=version)
        trashed = await (await bob.teams.get("lab")).trashed()
        self.assertEqual([each.entry.name for each in trashed.entries], ["data"])
