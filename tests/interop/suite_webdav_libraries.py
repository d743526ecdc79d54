"""WebDAV libraries of JavaScript and Python, and gvfs, which GNOME's file manager uses."""

from __future__ import annotations

import importlib
import io
import json
from pathlib import Path

from twisted.internet.threads import deferToThread

from tests.web.dav.programs import REPOSITORY, ProgramCase

# The first line of the input is the password. gvfs finds its own server on a bus of this test.
_GIO = """
read -r password
echo "$password" | gio mount "$1"
gio mkdir "$1/a%20b"
echo one >local
gio copy local "$1/a%20b/%C3%A9%23"
echo two | gio save "$1/a%20b/%C3%A9%23"
gio copy "$1/a%20b/%C3%A9%23" "$1/copy"
gio move "$1/a%20b" "$1/moved"
gio rename "$1/copy" "renamed é"
test "$(gio cat "$1/renamed%20%C3%A9")" = two
gio info "$1/renamed%20%C3%A9"
gio info --filesystem "$1"
gio remove "$1/renamed%20%C3%A9"
gio mount --unmount "$1"
"""


class LibraryTests(ProgramCase):
    async def setUp(self):
        await super().setUp()
        await self.frontend.context.cloud.accounts.set_quota("ann", 10**6)

    def library(self, name):
        try:
            return importlib.import_module(name)
        except ImportError:
            self.skipTest(f"the Python module {name} is not installed")

    async def npm_webdav(self, url):
        if not (REPOSITORY / "node_modules/webdav").exists():
            self.skipTest("the npm package webdav is not installed")
        script = Path(__file__).with_name("npm_webdav.mjs")
        return json.loads(await self.run_program("node", str(script), url, "ann", self.password))

    async def test_npm_webdav(self):
        await self.npm_webdav(self.url)
        self.assertEqual((await self.check(200, "GET", "/dav/moved")).text, "locked")

    async def test_npm_webdav_at_the_address_for_nextcloud(self):
        quota = await self.npm_webdav(self.url.replace("/dav/", "/remote.php/dav/files/ann/"))
        self.assertEqual(quota["used"] + quota["available"], 10**6)

    async def test_webdav4(self):
        client = self.library("webdav4.client").Client(self.url, auth=("ann", self.password))
        self.addCleanup(client.http.close)

        def use():
            client.mkdir("a b")
            client.upload_fileobj(io.BytesIO(b"0123456789"), "a b/é&.txt")
            client.copy("a b", "copy")
            client.move("copy", "moved")
            client.remove("a b")
            [info] = client.ls("moved")
            self.assertEqual((info["name"], info["content_length"]), ("moved/é&.txt", 10))
            self.assertEqual(info["created"].timestamp(), self.now)
            self.assertEqual(info["modified"].timestamp(), self.now)
            with client.open(info["name"], "rb") as file:
                file.seek(7)
                self.assertEqual(file.read(), b"789")
            self.assertFalse(client.exists("a b"))

        await deferToThread(use)

    async def test_webdavclient3(self):
        client = self.library("webdav3.client").Client(
            {
                "webdav_hostname": self.url.removesuffix("/dav/"),
                "webdav_root": "/dav",
                "webdav_login": "ann",
                "webdav_password": self.password,
            }
        )
        self.addCleanup(client.session.close)
        (self.directory / "local").mkdir()
        (self.directory / "local/é #1.txt").write_text("content")

        def use():
            client.upload("a b", str(self.directory / "local"))
            client.copy("a b", "copy")
            client.move("copy", "moved")
            client.clean("a b")
            self.assertEqual(client.list(), ["moved/"])
            self.assertEqual(client.info("moved/é #1.txt")["created"], "2023-11-14T22:13:20Z")
            colour = {"namespace": "urn:x", "name": "colour"}
            with client.lock("moved/é #1.txt") as locked:
                locked.set_property("moved/é #1.txt", {**colour, "value": "red"})
            self.assertEqual(client.get_property("moved/é #1.txt", colour), "red")
            client.download("moved", str(self.directory / "back"))
            self.assertEqual(client.free(), 10**6 - 14)

        await deferToThread(use)
        self.assertEqual((self.directory / "back/é #1.txt").read_text(), "content")

    async def test_gvfs(self):
        if not Path("/usr/share/gvfs/mounts/dav.mount").exists():
            self.skipTest("gvfs-backends is not installed")
        url = self.url.replace("http://", "dav://ann@").rstrip("/")
        environment = ("LC_ALL=C.UTF-8", "GVFS_DISABLE_FUSE=1", f"XDG_RUNTIME_DIR={self.directory}")
        command = ("dbus-run-session", "--", "sh", "-ec", _GIO, "sh", url)
        output = await self.run_program("env", *environment, *command, stdin=f"{self.password}\n")
        self.assertIn("time::created: 1700000000", output)
        self.assertIn("filesystem::size: 1000000", output)
        self.assertEqual((await self.check(200, "GET", "/dav/moved/%C3%A9%23")).text, "two\n")
