"""Runs outside programs against a frontend behind a load balancer."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
from pathlib import Path
from typing import Any

from prometheus_client import CollectorRegistry
from twisted.internet import reactor
from twisted.internet.defer import Deferred
from twisted.internet.threads import deferToThread

from penncloud.lb.node import LbNode
from penncloud.platform.config import Cluster, Lb
from penncloud.platform.process import real_environment
from penncloud.store.client.directory import NodeInfo
from tests.harness.memory_directory import MemoryDirectory
from tests.web.dav.client import DavCase

REPOSITORY = Path(__file__).parents[3]
RCLONE = REPOSITORY / ".venv/rclone/bin/rclone"
ODD_NAMES = (
    *("a b", " leading", "100%", "%41", "a#b", "a+b", "a&b=c;d", "a?b", "l'été", "日本語", "😀"),
    *('"quoted"', "<tag>", "dots...", ".hidden", "back\\slash", "tilde~1", "(1)", "[x]", "{y}"),
    *("a:b", "a|b", "a*b", "a,b", "@", "$HOME", "`", "^", "é" * 100),
)


class ProgramCase(DavCase):
    timeout = 900

    async def setUp(self) -> None:  # type: ignore[override]
        await super().setUp()
        self.directory = Path(self.mktemp()).absolute()
        self.directory.mkdir()
        balancer = LbNode(
            real_environment(reactor),
            Cluster(),
            Lb(id="lb-1", port=0, mode="proxy"),
            directory := MemoryDirectory(),
            CollectorRegistry(),
        )
        await balancer.start()
        self.addCleanup(lambda: Deferred.fromCoroutine(balancer.stop()))
        directory.set(NodeInfo("http", "http-1", "127.0.0.1", self.frontend.port, 1, "live"))
        self.url = f"http://127.0.0.1:{balancer.port}/dav/"

    async def run_program(self, *command: str, stdin: str = "", expect: int = 0) -> str:
        """Return the output of a program."""
        if shutil.which(command[0]) is None:
            self.skipTest(f"{command[0]} is not installed")

        def run() -> subprocess.CompletedProcess[str]:
            return subprocess.run(
                command,
                input=stdin,
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
                text=True,
                errors="replace",
                check=False,
                cwd=self.directory,
                env={**os.environ, "HOME": str(self.directory)},
            )

        done = await deferToThread(run)
        self.assertEqual(done.returncode, expect, done.stdout)
        return done.stdout


class CurrentRcloneCase(ProgramCase):
    """The remote `cloud` is created with the command in the documentation."""

    async def setUp(self) -> None:  # type: ignore[override]
        await super().setUp()
        if not RCLONE.exists():
            self.skipTest(f"{RCLONE} is missing; scripts/test installs it with micromamba")
        self.local = self.directory / "local"
        self.local.mkdir()
        page = (REPOSITORY / "docs/using/webdav.md").read_text()
        [command] = re.findall(r"^rclone (config create .*)$", page, re.MULTILINE)
        command = command.replace("https://cloud.example.org/", self.url.removesuffix("dav/"))
        command = re.sub(r"\bada\b", "ann", command).replace("APP-PASSWORD", self.password)
        await self.rclone(*command.split())

    async def rclone(self, *arguments: str, **options: Any) -> str:
        """Run rclone without its retries, which would hide errors."""
        flags = ("--config=rclone.conf", "--retries=1", "--low-level-retries=1")
        return await self.run_program(str(RCLONE), *arguments, *flags, **options)
