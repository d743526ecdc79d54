"""Large files: their uploads can be paused, and continue after the page was closed."""

from __future__ import annotations

import hashlib
import os
from pathlib import Path

from playwright.sync_api import expect

from tests.journeys.browser import wait_for
from tests.journeys.files_case import choose_new
from tests.journeys.journey import Journey
from tests.journeys.relay import LosingRelay
from tests.tiers import second_tier

# Files from 16 MiB on can be continued.
_SIZE = 18_000_000
_HAS_SENT_A_THIRD = """() => {
  const bar = document.querySelector("[data-uploads] progress");
  return bar !== null && bar.value > bar.max / 3;
}"""


@second_tier
class LargeUploadJourney(Journey):
    def setUp(self) -> None:
        super().setUp()
        port = self.cluster.document.lb[0].port
        self.relay = self.enterContext(LosingRelay(port, _SIZE // 3))
        # The tests share a cluster, so each needs a user of its own.
        self.visitor = self.new_user(
            f"ursula{self._testMethodName.rpartition('_')[2]}", self.relay.url
        )
        self.page = self.visitor.page
        self.page.goto(self.relay.url + "files/")
        directory = Path(self.mktemp())
        directory.mkdir()
        self.path = directory / "large.bin"
        self.path.write_bytes(os.urandom(_SIZE))
        self.addCleanup(self.path.unlink)
        self.requests: list[str] = []
        self.page.on("request", lambda request: self.requests.append(request.method))

    def choose_file(self) -> None:
        with self.page.expect_file_chooser() as chooser:
            choose_new(self.page, "Upload files")
        chooser.value.set_files([self.path])

    def start(self) -> None:
        """Upload a third of the file."""
        self.choose_file()
        self.page.wait_for_function(_HAS_SENT_A_THIRD)
        wait_for(self.page, lambda: self.relay.is_losing, "a third of the file")

    def check_file(self) -> None:
        """The file is complete, and no part of it was sent with a second upload."""
        row = self.page.locator('tr[data-name="large.bin"]:visible')
        expect(row).to_be_visible()
        self.assertEqual(self.requests.count("POST"), 1)
        row.hover()
        with self.page.expect_download() as download:
            row.get_by_role("link", name="Download large.bin").click()
        found = hashlib.sha256(download.value.path().read_bytes()).digest()
        self.assertEqual(found, hashlib.sha256(self.path.read_bytes()).digest())

    def test_pause(self) -> None:
        self.start()
        self.page.get_by_role("button", name="Pause large.bin").click()
        expect(self.page.locator("[data-uploads-title]")).to_have_text("0 uploaded, 1 paused")
        self.check_page(self.visitor)
        self.page.get_by_role("button", name="Resume large.bin").click()
        self.check_file()

    def test_page_is_closed(self) -> None:
        """The upload continues when the same file is chosen again."""
        self.start()
        self.page.on("dialog", lambda dialog: dialog.accept())
        self.page.reload()
        self.choose_file()
        self.check_file()
        self.assertIn("HEAD", self.requests)

    def test_cancel(self) -> None:
        self.start()
        with self.page.expect_response(
            lambda response: response.request.method == "DELETE"
        ) as deleted:
            self.page.get_by_role("button", name="Cancel large.bin").click()
        self.assertEqual(deleted.value.status, 204)
        expect(self.page.locator("[data-uploads]")).to_be_hidden()
