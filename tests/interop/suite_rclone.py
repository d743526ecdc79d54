"""The current rclone with each of its settings for WebDAV servers, and restic through it."""

from __future__ import annotations

import json
import random

from tests.web.dav.programs import ODD_NAMES, RCLONE, CurrentRcloneCase


class RcloneTests(CurrentRcloneCase):
    async def setUp(self):
        await super().setUp()
        for name in ODD_NAMES:
            (self.local / name).mkdir()
            (self.local / name / name).write_text(name)
        (self.local / "empty").touch()
        self.large = random.Random(1).randbytes(21 * 2**20)
        (self.local / "large").write_bytes(self.large)

    async def use_vendor(self, vendor, path):
        url = self.url.removesuffix("/dav/") + path
        await self.rclone("config", "update", "cloud", f"vendor={vendor}", f"url={url}")

    async def do_everything(self):
        await self.frontend.context.cloud.accounts.set_quota("ann", 10**9)
        await self.rclone("sync", "local", "cloud:a")
        self.assertNotIn("Copied", await self.rclone("sync", "-v", "local", "cloud:a"))
        await self.rclone("check", "local", "cloud:a")
        about = json.loads(await self.rclone("about", "--json", "cloud:"))
        self.assertEqual(about["total"], 10**9)
        self.assertGreater(about["used"], len(self.large))
        output = await self.rclone("copy", "-v", "cloud:a", "cloud:b")
        self.assertIn("server-side copy", output)
        output = await self.rclone("move", "-v", "cloud:b", "cloud:c/d")
        self.assertIn("Server side directory move succeeded", output)
        await self.rclone("moveto", "cloud:a/large", "cloud:c/d/large", "--ignore-times")
        await self.rclone("copy", "--multi-thread-cutoff=1M", "cloud:c/d", "back")
        await self.rclone("check", "local", "back")
        await self.rclone("rcat", "--streaming-upload-cutoff=1k", "cloud:text", stdin="abc" * 9000)
        self.assertEqual(await self.rclone("cat", "--offset=-4", "cloud:text"), "cabc")
        await self.rclone("purge", "cloud:a")
        self.assertEqual(await self.rclone("lsf", "cloud:"), "c/\ntext\n")

    async def test_vendor_nextcloud(self):
        await self.do_everything()
        self.assertNotIn("could not be checked", await self.rclone("check", "local", "cloud:c/d"))

    async def test_vendor_nextcloud_with_a_mail_address(self):
        await self.use_vendor("nextcloud", "/remote.php/dav/files/ann@penncloud/")
        await self.rclone("config", "update", "cloud", "user=ann@penncloud")
        await self.rclone("copy", "local/large", "cloud:")
        self.assertEqual((await self.check(200, "GET", "/dav/large")).body, self.large)

    async def test_vendor_owncloud(self):
        await self.use_vendor("owncloud", "/remote.php/webdav/")
        await self.do_everything()
        await self.rclone("touch", "-t", "2020-02-03T04:05:06", "cloud:c/d/large")
        self.assertIn("03 Feb 2020", await self.text("/dav/c/d/large", "getlastmodified"))

    async def test_vendor_other(self):
        await self.use_vendor("other", "/dav/")
        await self.do_everything()

    async def test_folder_of_another_user(self):
        """Large files count in the quota of the owner, and the folder is no external storage."""
        context = self.frontend.context
        await context.cloud.accounts.create("bob", "correct horse")
        await context.cloud.accounts.set_quota("ann", 1000)
        folder = await context.cloud.files.home("bob").create_folder("root", "team")
        await context.cloud.files.shares("bob").share(folder, "ann", can_edit=True)
        await self.rclone("sync", "local", "cloud:team")
        await self.rclone("check", "local", "cloud:team")
        listing = await self.rclone("lsf", "--webdav-owncloud-exclude-mounts", "cloud:")
        self.assertEqual(listing, "team/\n")

    async def test_restic(self):
        """A backup is made, read completely, pruned and restored."""
        (self.directory / "password").write_text("secret")

        async def restic(*arguments):
            options = ("-o", f"rclone.program={RCLONE} --config=rclone.conf", "--no-cache")
            repository = ("-r", "rclone:cloud:backup", "-p", "password")
            return await self.run_program("restic", *repository, *options, *arguments)

        await restic("init")
        await restic("backup", "local")
        (self.local / "large").write_bytes(self.large[: 12 * 2**20])
        await restic("backup", "local")
        await restic("forget", "--keep-last=1", "--prune")
        self.assertIn("no errors were found", await restic("check", "--read-data"))
        await restic("restore", "latest", "--target=back")
        await self.rclone("check", "local", "back/local")
