"""The cloud's free space on pages, in the console, and for WebDAV clients."""

from msgspec.structs import replace

from penncloud.services.identity.cloud_space import KEPT_S
from penncloud.store.placement.capacity import ServerDisk, space_of
from tests.web.admin.overview_case import OverviewCase, text_of
from tests.web.dav.client import DavCase

GB = 10**9


def set_free(frontend, free_bytes, used_bytes=0):
    disk = ServerDisk("storage-1", "machine-1", free_bytes, held_bytes=used_bytes)
    directory = frontend.directory
    directory.current = replace(directory.current, space=space_of([disk], used_bytes, 3))


class DavTests(DavCase):
    async def available(self, path="/dav/"):
        (found,) = (await self.propfind(path, "quota-available-bytes")).values()
        return [each.text for each in found.values()]

    async def test_clients_get_the_smaller_of_the_quota_and_the_disks(self):
        set_free(self.frontend, 5000)
        for path in ("/dav/", "/remote.php/dav/files/ann/"):
            self.assertEqual(await self.available(path), ["5000"])
        await self.frontend.context.cloud.accounts.set_quota("ann", 2000)
        self.assertEqual(await self.available(), ["2000"])

    async def test_full_cloud_has_no_space(self):
        set_free(self.frontend, 0, used_bytes=GB)
        self.assertEqual(await self.available(), ["0"])

    async def test_space_is_unknown_without_coordinators(self):
        set_free(self.frontend, 5000)
        self.frontend.directory.unavailable = True
        self.assertEqual(await self.available(), [])
        self.assertEqual(await self.available("/remote.php/dav/files/ann/"), ["-3"])


class PageTests(OverviewCase):
    async def test_pages_follow_the_free_space(self):
        for free_gb in (7, 3):
            set_free(self.frontend, free_gb * GB)
            self.now += KEPT_S + 1
            self.frontend.reactor.advance(KEPT_S + 1)
            for path in ("/", "/file/storage"):
                page = (await self.browser.get(path)).text
                self.assertRegex(page, rf"used, {free_gb}(\.0)?\sGB free")

    async def test_console_shows_the_space_and_warns(self):
        set_free(self.frontend, 10 * GB, used_bytes=90 * GB)
        self.assertRegex(text_of(await self.page(), "space"), r"10\S* GB of 100\S* GB free")
        problem = (await self.problems())["space"]
        self.assertIn("would add no space", problem["advice"])
