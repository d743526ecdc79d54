"""The choice and the download of npm's packages, with the real npm and a registry on loopback."""

import base64
import hashlib
import io
import json
import os
import shutil
import socket
import tarfile
from contextlib import redirect_stderr
from pathlib import Path
from unittest import mock

from twisted.trial.unittest import SynchronousTestCase

from scripts.installing.npm_packages import install, select
from tests.packaging.builds import ROOT
from tests.packaging.file_server import FileServer
from tests.tiers import second_tier

PHASE = "servers"


class SelectionTests(SynchronousTestCase):
    def test_it_follows_the_needed_dependencies_as_node_finds_them(self):
        locked = {
            "node_modules/a": {"version": "1", "dependencies": {"b": "1", "server": "1"}},
            "node_modules/a/node_modules/b": {"version": "1", "dependencies": {"@c/d": "1"}},
            "node_modules/@c/d": {"version": "1", "dependencies": {"a": "1"}},
            "node_modules/b": {"version": "2"},
            "node_modules/server": {"version": "1"},
        }
        entries = select(locked, ["a"], lambda package, name: name != "server")
        self.assertEqual(list(entries), ["", *list(locked)[:3]])
        self.assertEqual(entries["node_modules/a"]["dependencies"], {"b": "1"})

    def test_both_builds_of_esbuild_have_the_same_version(self):
        versions = json.loads((ROOT / "package.json").read_text())["dependencies"]
        self.assertEqual(versions["esbuild"], versions["esbuild-wasm"])


class DownloadTests(SynchronousTestCase):
    skip = None if shutil.which("npm") else "npm is not installed"

    def setUp(self):
        self.work = Path(self.mktemp()).absolute()
        self.registry = FileServer(self.work / "registry")
        authority = self.registry.use_tls(self.work / "authority")
        self.enterContext(self.registry.running())
        self.variables = {
            "PATH": os.environ["PATH"],
            "HOME": str(self.work),
            "npm_config_cafile": str(authority),
            "npm_config_fetch_retries": "0",
            "npm_config_registry": f"{self.registry.url}/mirror",
        }
        self.locked = {}
        self.remarks = io.StringIO()

    def publish(self, name, location, **facts):
        """Put a package into the registry and the lock. `location` is the path of its archive."""
        archive = self.registry.directory / location
        archive.parent.mkdir(parents=True)
        manifest = {"name": name, "version": "1.0.0"}
        with tarfile.open(archive, "w:gz") as members:
            for file in ("package.json", "lib/read.js", "unread.js", "../outside.js"):
                member = tarfile.TarInfo(f"package/{file}")
                member.size = len(content := json.dumps(manifest).encode())
                members.addfile(member, io.BytesIO(content))
        digest = base64.b64encode(hashlib.sha512(archive.read_bytes()).digest()).decode()
        self.locked[f"node_modules/{name}"] = {**manifest, "integrity": f"sha512-{digest}", **facts}
        listed = {**manifest, "dist": {"tarball": f"{self.registry.url}/{location}"}}
        listing = self.registry.directory / "mirror" / name / "index.html"
        listing.parent.mkdir(parents=True, exist_ok=True)
        listing.write_text(json.dumps({"name": name, "versions": {"1.0.0": listed}}))

    def install(self, *names):
        """Return the installed scripts."""
        entries = select(self.locked, names, lambda package, name: True)
        with mock.patch.dict(os.environ, self.variables, clear=True), redirect_stderr(self.remarks):
            install(self.work / "target", entries, lambda package, file: file != "unread.js")
        packages = self.work / "target/node_modules"
        return {path.relative_to(packages).as_posix() for path in packages.rglob("*.js")}

    def test_only_archives_for_this_system_are_fetched_and_only_read_files_are_written(self):
        self.variables["npm_config_@b:registry"] = f"{self.registry.url}/scoped/"
        self.publish("a", "mirror/a/-/a-1.0.0.tgz", optionalDependencies={"aix": "1.0.0"})
        self.publish("aix", "mirror/aix/-/aix-1.0.0.tgz", optional=True, os=["aix"])
        self.publish("@b/c", "scoped/@b/c/-/c-1.0.0.tgz")
        self.assertEqual(self.install("a", "@b/c"), {"a/lib/read.js", "@b/c/lib/read.js"})
        self.assertEqual(len(self.registry.requests), 2)

    def test_the_name_of_the_registry_is_looked_up_once(self):
        for name in "abc":
            self.publish(name, f"mirror/{name}/-/{name}-1.0.0.tgz")
        with mock.patch("socket.getaddrinfo", wraps=socket.getaddrinfo) as look_up:
            self.assertEqual(len(self.install(*"abc")), 3)
            self.assertIs(socket.getaddrinfo, look_up)
        look_up.assert_called_once()

    @second_tier
    def test_npm_takes_over_if_the_registry_keeps_its_archives_elsewhere(self):
        self.publish("a", "files/1.tgz")
        self.assertIn("a/lib/read.js", self.install("a"))
        self.assertIn("404", self.remarks.getvalue())

    @second_tier
    def test_a_changed_archive_is_refused(self):
        self.publish("a", "mirror/a/-/a-1.0.0.tgz")
        with (self.registry.directory / "mirror/a/-/a-1.0.0.tgz").open("ab") as archive:
            archive.write(b"\0")
        with self.assertRaisesRegex(SystemExit, "EINTEGRITY"):
            self.install("a")

    @second_tier
    def test_nothing_is_fetched_if_npm_is_offline(self):
        self.variables["npm_config_offline"] = "true"
        self.publish("a", "mirror/a/-/a-1.0.0.tgz")
        with self.assertRaisesRegex(SystemExit, "ENOTCACHED"):
            self.install("a")
        self.assertEqual(self.registry.requests, [])
