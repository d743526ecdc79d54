"""A page can act although it has missed a change by its user, but not one by somebody else."""

import re

from penncloud.services.files.tree.changes import KEPT_RECORDS, RECENT
from penncloud.services.files.tree.entries import ROOT
from tests.web.team_case import TeamCase


class OwnChangesTests(TeamCase):
    async def setUp(self):
        await super().setUp()
        self.home = self.cloud.files.home("ann")
        self.data = await self.folder_id("ann", "lab", "data")
        self.seen = await self.shown(self.data, "run.csv")

    async def shown(self, folder, name):
        """Return what the row of an entry has."""
        entry = await self.home.find(folder, name)
        return {"name": name, "version": str(entry.version)}

    async def act(self, action, item, folder=None, /, **more):
        """Send an action of ann's page. Return the reasons of its refusals."""
        arguments = {"folder": folder or self.data, "items": [item], "accepts_own": True} | more
        _, self.answer = await self.script("ann", f"/file/{action}", **arguments)
        return [each["reason"] for each in self.answer["refused"]]

    async def test_shares_and_links_keep_the_version(self):
        await self.home.create_folder(ROOT, "Drafts")
        seen = await self.shown(ROOT, "Drafts")
        await self.api("ann").call("POST", "/shares", {"path": "/Drafts", "recipient": "sam"})
        await self.link("ann", "/Drafts")
        self.assertEqual(await self.shown(ROOT, "Drafts"), seen)
        self.assertEqual(await self.act("move", seen, ROOT, target=self.data), [])

    async def test_each_action_follows_an_own_save(self):
        await self.dav("ann", 204, "PUT", "lab/data/run.csv", b"3")
        self.assertEqual(await self.act("copy", self.seen, target=self.data), [])
        renaming = {"folder": self.data, "new_name": "b", "accepts_own": True} | self.seen
        self.assertEqual((await self.script("ann", "/file/rename", **renaming))[0], 200)
        self.assertEqual(await self.act("move", self.seen | {"name": "b"}, target=ROOT), [])
        self.assertEqual((await self.dav("ann", 200, "GET", "b")).body, b"3")

    async def test_actions_follow_an_undo(self):
        self.assertEqual(await self.act("delete", self.seen), [])
        await self.script("ann", "/file/trash/restore", ids=self.answer["trash_ids"])
        for target in (await self.folder_id("ann", "lab"), ROOT):
            self.assertEqual(await self.act("move", self.seen, target=target), [])
            await self.act("move", {"name": "run.csv"}, target, target=self.data)
        self.assertEqual(await self.act("delete", self.seen), [])

    async def test_a_folder_can_be_deleted_after_it_has_come_back_from_another_owner(self):
        lab = await self.folder_id("ann", "lab")
        seen = await self.shown(lab, "data")
        await self.act("move", seen, lab, target=ROOT)
        await self.act("move", {"name": "data"}, ROOT, target=lab)
        self.assertEqual(await self.act("delete", seen, lab), [])

    async def test_the_forms_of_versions_follow_an_own_change(self):
        browser = await self.pages("ann")
        await self.dav("ann", 204, "PUT", "lab/data/run.csv", b"3")
        details = f"/file/details?folder={self.data}&name=run.csv"
        [first] = await self.home.versions(await self.home.find(self.data, "run.csv"))
        for address in (f"/files/lab/data/run.csv?preview=1&version={first.number}", details):
            page = (await browser.get(address)).text
            form = re.search(r'action="/file/restore-version".*?</form>', page, re.S)[0]
            await self.dav("ann", 201, "MOVE", "lab/data/run.csv", to="lab/run.csv")
            await self.dav("ann", 201, "MOVE", "lab/run.csv", to="lab/data/run.csv")
            fields = dict(re.findall(r'name="(\w+)" value="([^"]*)"', form))
            self.assertEqual((await browser.post("/file/restore-version", fields)).status, 303)

    async def test_an_outdated_form_of_versions_gets_the_present_list(self):
        browser = await self.pages("ann")

        def submit(action, page, accept="text/html"):
            form = re.findall(rf'action="{action}".*?</form>', page.text, re.S)[-1]
            fields = dict(re.findall(r'name="(\w+)" value="([^"]*)"', form))
            return browser.post(action, fields, accept=accept)

        await self.dav("ann", 204, "PUT", "lab/data/run.csv", b"3")
        for action in ("/file/restore-version", "/file/delete-version"):
            page = await browser.get(f"/file/details?folder={self.data}&name=run.csv")
            await self.dav("bob", 204, "PUT", "lab/data/run.csv", b"4")
            self.assertIn('"changed"', (await submit(action, page, "application/json")).text)
            refusal = await submit(action, page)
            self.assertEqual(refusal.status, 409)
            self.assertIn("Check its versions", refusal.text)
            self.assertEqual((await self.dav("ann", 200, "GET", "lab/data/run.csv")).body, b"4")
            self.assertEqual((await submit(action, refusal)).status, 303)

    async def test_a_change_whose_record_may_have_been_deleted_is_a_conflict(self):
        await self.home.create_file(ROOT, "a.txt", b"1")
        seen = await self.shown(ROOT, "a.txt")
        saved = await self.home.create_file(ROOT, "a.txt", b"2", overwrite=True)
        for number in range(KEPT_RECORDS):
            await self.home.create_file(ROOT, str(number), b"")
        await self.cloud.table.delete(b"files/ann", RECENT[saved.version].name)
        self.assertEqual(await self.act("delete", seen, ROOT), ["changed"])

    async def test_a_save_by_somebody_else_is_a_conflict_also_between_own_ones(self):
        for name in ("bob", "ann"):
            await self.dav(name, 204, "PUT", "lab/data/run.csv", name.encode())
            self.assertEqual(await self.act("delete", self.seen), ["changed"])

    async def test_a_move_by_somebody_else_is_a_conflict(self):
        await self.dav("ann", 201, "PUT", "lab/other", b"")
        await self.dav("ann", 204, "DELETE", "lab/data/run.csv")
        await self.dav("bob", 201, "MOVE", "lab/other", to="lab/data/run.csv")
        self.assertEqual(await self.act("delete", self.seen), ["changed"])

    async def test_what_others_did_before_or_to_other_files_is_no_conflict(self):
        await self.dav("bob", 204, "PUT", "lab/data/run.csv", b"3")
        seen = await self.shown(self.data, "run.csv")
        await self.dav("bob", 201, "PUT", "lab/data/other", b"")
        await self.dav("bob", 201, "MKCOL", "lab/data/more")
        await self.dav("ann", 204, "PUT", "lab/data/run.csv", b"4")
        self.assertEqual(await self.act("delete", seen), [])

    async def test_a_client_that_does_not_ask_for_it_gets_a_strict_comparison(self):
        await self.dav("ann", 204, "PUT", "lab/data/run.csv", b"3")
        self.assertEqual(await self.act("delete", self.seen, accepts_own=False), ["changed"])
