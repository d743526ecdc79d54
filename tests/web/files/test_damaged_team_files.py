"""The notification about a damaged file of a group leads to the group's pages."""

from penncloud.services.base.blobs import CHUNK_BYTES, chunk_cells
from penncloud.services.damage.naming import find_items
from penncloud.services.files.tree.entries import ROOT
from tests.web.team_case import TeamCase


class DamagedTeamFileTests(TeamCase):
    async def page_of(self, file):
        """Return the text of the page to which the notification about a file leads."""
        row, column, _ = next(chunk_cells(file.blob))
        [item] = await find_items(self.cloud, [(row, column)])
        browser = await self.pages("ann")
        answer = await browser.get(item.url, accept="text/html")
        if answer.status == 303:
            answer = await browser.get(
                answer.headers.getRawHeaders("location")[0], accept="text/html"
            )
        return answer.text

    async def test_the_link_shows_the_team_folder_and_then_its_trash(self):
        await self.dav("ann", 201, "PUT", "lab/photo.jpg", bytes(range(256)) * (CHUNK_BYTES // 128))
        tree = self.cloud.files.as_owner("lab")
        [folder] = (await tree.list(ROOT, None, 10)).entries
        file = await tree.find(folder.id, "photo.jpg")
        self.assertIn("photo.jpg", await self.page_of(file))
        await self.dav("ann", 204, "DELETE", "lab/photo.jpg")
        self.assertIn("photo.jpg", await self.page_of(file))
