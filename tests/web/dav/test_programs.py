"""Programs that people use, and litmus, which tests WebDAV servers. They use a load balancer."""

from __future__ import annotations

import os
import re
import shutil
import tempfile
from pathlib import Path

from tests.long import IS_LONG
from tests.tiers import second_tier
from tests.web.dav.programs import ODD_NAMES, ProgramCase

PHASE = "servers"

_CADAVER = """
mkcol "new folder"
cd "new folder"
put "a b.txt"
lock "a b.txt"
copy "a b.txt" c.txt
propset "a b.txt" colour red
propget "a b.txt" colour
unlock "a b.txt"
move c.txt "d#.txt"
get "d#.txt" back.txt
delete "a b.txt"
ls
quit
"""
# The buffer is larger than the default, which is too small for Linux 6.18.
_DAVFS = """
use_locks 1
delay_upload 0
buf_size 2048
cache_dir {cache}
secrets {path}/secrets
"""
_USE_MOUNTED = """
cd mounted
mkdir a
echo one >"a/c# d"
echo two >>"a/c# d"
mv a b
test "$(ls b)" = "c# d"
"""
_RCLONE = """
[cloud]
type = webdav
url = {url}/dav/
vendor = owncloud
user = ann
pass = {password}

[checksums]
type = webdav
url = {url}/remote.php/dav/files/ann/
vendor = nextcloud
user = ann
pass = {password}
"""


@second_tier
class ProgramTests(ProgramCase):
    async def test_litmus(self) -> None:
        """All tests of the standard test suite pass, without warnings."""
        output = await self.run_program("litmus", "-k", self.url, "ann", self.password)
        results = re.findall(r"of (\d+) tests run: (\d+) passed", output)
        self.assertEqual(sum(int(passed) for _, passed in results), 104, output)
        self.assertNotIn("WARNING", output)

    async def test_cadaver(self) -> None:
        """A file is uploaded, locked, copied, downloaded and deleted."""
        (self.directory / ".netrc").write_text(
            f"machine 127.0.0.1\nlogin ann\npassword {self.password}\n"
        )
        (self.directory / "a b.txt").write_text("content")
        output = await self.run_program("cadaver", self.url, stdin=_CADAVER)
        self.assertNotIn("failed", output)
        self.assertIn("red", output)
        self.assertIn("d#.txt", output.rpartition("Listing collection")[2])
        self.assertNotIn("a b.txt", output.rpartition("Listing collection")[2])
        self.assertEqual((self.directory / "back.txt").read_text(), "content")

    async def test_davfs2(self) -> None:
        """A folder is mounted like a disk."""
        if os.geteuid() != 0 or not Path("/dev/fuse").exists():
            self.skipTest("mounting needs root and /dev/fuse")
        # The program continues as the user davfs2, who may have no access to the checkout.
        cache = tempfile.mkdtemp(prefix="penncloud-davfs-")
        self.addCleanup(shutil.rmtree, cache, ignore_errors=True)
        os.chmod(cache, 0o777)
        (self.directory / "davfs.conf").write_text(_DAVFS.format(path=self.directory, cache=cache))
        secrets = self.directory / "secrets"
        secrets.touch(0o600)
        secrets.write_text(f"{self.url} ann {self.password}\n")
        (self.directory / "mounted").mkdir()
        options = f"conf={self.directory}/davfs.conf"
        await self.run_program("mount.davfs", "-o", options, self.url, "mounted")
        try:
            await self.run_program("sh", "-ec", _USE_MOUNTED)
        finally:
            await self.run_program("umount", "mounted")
        self.assertEqual((await self.check(200, "GET", "/dav/b/c%23%20d")).text, "one\ntwo\n")


@second_tier
class RcloneTests(ProgramCase):
    async def setUp(self) -> None:  # type: ignore[override]
        await super().setUp()
        self.local = self.directory / "local"
        secret = (await self.run_program("rclone", "obscure", self.password)).strip()
        text = _RCLONE.format(url=self.url.removesuffix("/dav/"), password=secret)
        (self.directory / "rclone.conf").write_text(text)

    def write_files(self, count: int) -> None:
        for number in range(count):
            folder = self.local / ODD_NAMES[number % 7]
            folder.mkdir(parents=True, exist_ok=True)
            name = f"{ODD_NAMES[number % len(ODD_NAMES)]}{number}"
            (folder / name).write_text(f"content {number}")

    async def rclone(self, *arguments: str) -> str:
        options = ("--config=rclone.conf", "--retries=1", "--low-level-retries=1")
        return await self.run_program("rclone", *arguments, *options)

    async def test_copy_and_sync(self) -> None:
        """Files with odd names are copied both ways without differences."""
        self.write_files(200 if IS_LONG else 50)
        await self.rclone("copy", "local", "checksums:backup")
        output = await self.rclone("check", "local", "checksums:backup")
        self.assertNotIn("could not be checked", output)
        # Sizes and times are the same, so nothing is transferred again.
        output = await self.rclone("copy", "-v", "local", "checksums:backup")
        self.assertNotIn("Copied", output)
        for path in sorted(self.local.rglob("*7")):
            path.unlink()
        await self.rclone("sync", "local", "checksums:backup")
        await self.rclone("copy", "checksums:backup", "copy")
        await self.rclone("check", "local", "copy")

    async def test_bisync(self) -> None:
        """Changes on both sides are exchanged."""
        self.write_files(100)
        await self.rclone("mkdir", "cloud:both")
        await self.rclone("bisync", "--resync", "local", "cloud:both")
        (self.local / "here").write_text("new here")
        await self.check(201, "PUT", "/dav/both/there", b"new there")
        await self.rclone("bisync", "local", "cloud:both")
        self.assertEqual((self.local / "there").read_text(), "new there")
        self.assertEqual((await self.check(200, "GET", "/dav/both/here")).body, b"new here")
