"""Listing everything below a folder."""

from __future__ import annotations

from penncloud.services.files import ROOT, Item
from penncloud.web.dav.core import depth
from tests.web.dav.client import DavCase


class InfiniteDepthTests(DavCase):
    async def setUp(self):
        await super().setUp()
        self.patch(depth, "_PAGE_ENTRIES", 2)
        self.paths = ["a/", "a/b/", "a/b/x", "a/c/", "a/d/", "a/d/y", "a/z", "top"]
        for path in self.paths:
            await self.check(201, "MKCOL" if path.endswith("/") else "PUT", f"/dav/{path}")
        context = self.frontend.context
        await context.cloud.accounts.create("bob", "correct horse")
        self.files = context.cloud.files
        self.bob = self.files.home("bob")
        shared = await self.bob.create_folder(ROOT, "shared")
        inner = await self.bob.create_folder(shared.id, "inner")
        await self.bob.create_file(inner.id, "seen", b"")
        await self.bob.create_file(ROOT, "private", b"")
        await self.files.shares("bob").share(shared, "ann", can_edit=False)

    async def test_own_and_shared_files_are_listed_at_all_levels(self):
        paths = ["", *self.paths, "shared/", "shared/inner/", "shared/inner/seen"]
        for root in ("/dav/", "/remote.php/dav/files/ann/"):
            found = await self.propfind(root, depth="infinity")
            self.assertCountEqual(found, [root + path for path in paths])
        found = await self.propfind("/dav/a/d", depth="Infinity")
        self.assertEqual(list(found), ["/dav/a/d/", "/dav/a/d/y"])

    async def test_folder_that_is_deleted_meanwhile_does_not_end_the_listing(self):
        home = self.files.home("ann")
        paths = []
        async for page in depth.covered(home, (), await home.lookup(()), "infinity"):
            if not paths:
                await self.bob.delete([Item(ROOT, "shared")])
            paths += ["/".join(path) for path, _ in page]
        self.assertCountEqual(paths, ["", "shared", *(path.rstrip("/") for path in self.paths)])
