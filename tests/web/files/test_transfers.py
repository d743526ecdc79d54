"""A large move continues in the background: what pages, WebDAV and the API say about it."""

from penncloud.services.files.home import transfers
from penncloud.services.files.tree.entries import ROOT
from penncloud.web.files import _actions
from tests.harness.jobs import run_due_jobs
from tests.web.team_case import TeamCase


class BackgroundTests(TeamCase):
    async def setUp(self):
        await super().setUp()
        # The clock of the test stands still.
        self.patch(transfers, "WAIT_S", 0.0)
        self.patch(_actions, "_WAIT_S", 0.0)
        home = self.cloud.files.home("ann")
        folder = await home.create_folder(ROOT, "<b>photos")
        for number in range(40):
            await home.create_file(folder.id, str(number), b"x")

    async def run_jobs(self):
        await run_due_jobs(self.cloud.jobs, self.cloud.table, self.cloud.environment)

    async def listed(self, user):
        answer = await self.api(user).call("GET", "/transfers")
        return [(x["action"], x["state"], x["files"]) for x in answer["transfers"]]

    async def test_webdav_gets_no_success_before_the_end(self):
        for _ in range(2):
            await self.dav("ann", 503, "MOVE", "%3Cb%3Ephotos", to="lab/photos")
        self.assertEqual(await self.listed("ann"), [("move", "running", 31)])
        self.assertEqual((await self.listed("bob"), await self.names("bob", "lab")), ([], ["data"]))
        await self.run_jobs()
        self.assertEqual(await self.listed("ann"), [("move", "done", 40)])
        self.assertEqual(await self.names("bob", "lab"), ["data", "photos"])

    async def test_form_leads_to_the_progress(self):
        pages = await self.pages("ann")
        await pages.get("/files/")
        form = {"folder": ROOT, "item": ":<b>photos", "target_path": "/lab"}
        answer = await pages.post("/file/copy", form)
        self.assertEqual(answer.header("location"), "/file/transfers")
        words = await self.words("ann", "/file/transfers")
        self.assertIn("Copying “<b>photos”… 31 files so far", words)
        await self.run_jobs()
        self.assertIn("“<b>photos” has been copied.", await self.words("ann", "/file/transfers"))
        await pages.post("/file/transfers", {})
        self.assertIn("Nothing is being copied", await self.words("ann", "/file/transfers"))
