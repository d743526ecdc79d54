"""Frontends stop while people use them."""

from __future__ import annotations

import hashlib
import http.client
import os
import re
from pathlib import Path

from playwright.sync_api import Page, expect

from tests.journeys.browser import Visitor, wait_for
from tests.journeys.files_case import choose_new
from tests.journeys.journey import Journey
from tests.journeys.relay import LosingRelay
from tests.journeys.shared import VisitedCluster
from tests.long import IS_LONG
from tests.tiers import second_tier
from tests.waiting import PATIENCE_S, wait_until

# Errors that a browser logs when a server does not respond.
_CONNECTION_ERRORS = (
    "ERR_CONNECTION_REFUSED",
    "ERR_FAILED",
    "ERR_EMPTY_RESPONSE",
    "Failed to fetch",
    "net::ERR",
)
_FILE_BYTES = 200_000_000 if IS_LONG else 24_000_000
_CHUNK_BYTES = 1_000_000
_HAS_SENT_A_PART = """() => {
  const bar = document.querySelector("[data-uploads] progress");
  return bar !== null && bar.value > bar.max / 10;
}"""
# The frontend dies after so many. It stores an upload in parts of 16 MiB.
_RECEIVED_BYTES = 20_000_000
_UPLOAD_TIMEOUT_MS = 120_000


@second_tier
class ProxyJourney(Journey):
    def test_frontend_dies(self) -> None:
        """An upload, an open page and a new page continue at the same address, without a new login."""
        relay = self.enterContext(LosingRelay(self.cluster.document.lb[0].port, _RECEIVED_BYTES))
        visitor = self.new_user("vera", relay.url)
        cookies = {cookie["name"]: cookie["value"] for cookie in visitor.context.cookies()}
        with visitor.ignoring("status of 50", *_CONNECTION_ERRORS):
            chat = visitor.context.new_page()
            chat.goto(relay.url + "chat")
            chat.get_by_label("Message", exact=True).fill("half a sentence")
            files = visitor.page
            files.goto(relay.url + "files/")
            uploads: list[str] = []
            files.on("request", lambda request: uploads.append(f"{request.method} {request.url}"))
            digest = self.start_upload(files, "large.bin")
            expect(files.locator("[data-uploads-title]")).to_contain_text("Uploading")
            wait_for(files, lambda: relay.is_losing, "a part of the file")
            self.addCleanup(self.wait_until_live, cookies["penncloud_frontend"])
            self.cluster.kill(cookies["penncloud_frontend"])
            account = visitor.context.new_page()
            account.goto(relay.url + "account")
            expect(account.get_by_role("button", name="Account of")).to_be_visible()
            expect(chat.get_by_label("Message", exact=True)).to_have_value("half a sentence")
            chat.get_by_label("Message", exact=True).press("Enter")
            expect(chat.locator(".message[data-id]", has_text="half a sentence")).to_be_visible()
            self.check_upload(visitor, files, "large.bin", digest)
            # It was not sent again from the beginning.
            self.assertEqual(uploads.count(f"POST {relay.url}files/tus"), 1)

    def wait_until_live(self, server: str) -> None:
        """The next test may use this frontend."""
        wait_until(lambda: self.cluster.is_listening(server), f"{server} is down", PATIENCE_S)

    def start_upload(self, page: Page, name: str) -> str:
        """Upload a large file. Return its digest when a part of it has been sent."""
        directory = Path(self.mktemp())
        directory.mkdir()
        path = directory / name
        digest = hashlib.sha256()
        with path.open("wb") as file:
            for _ in range(_FILE_BYTES // _CHUNK_BYTES):
                chunk = os.urandom(_CHUNK_BYTES)
                digest.update(chunk)
                file.write(chunk)
        self.addCleanup(path.unlink)
        with page.expect_file_chooser() as chooser:
            choose_new(page, "Upload files")
        chooser.value.set_files([path])
        page.wait_for_function(_HAS_SENT_A_PART)
        return digest.hexdigest()

    def check_upload(self, visitor: Visitor, page: Page, name: str, digest: str) -> None:
        """The file is listed and has the expected content."""
        row = page.locator(f'tr[data-name="{name}"]:visible')
        expect(row).to_be_visible(timeout=_UPLOAD_TIMEOUT_MS)
        cookies = "; ".join(f"{one['name']}={one['value']}" for one in visitor.context.cookies())
        port = self.cluster.document.lb[0].port
        connection = http.client.HTTPConnection("localhost", port, timeout=PATIENCE_S)
        connection.request("GET", f"/files/{name}", headers={"Cookie": cookies})
        response = connection.getresponse()
        self.assertEqual((response.status, response.length), (200, _FILE_BYTES))
        found = hashlib.sha256()
        while chunk := response.read(_CHUNK_BYTES):
            found.update(chunk)
        connection.close()
        self.assertEqual(found.hexdigest(), digest)


@second_tier
class RedirectJourney(Journey):
    def setUp(self) -> None:
        super().setUp()
        options = ["--storage=1", "--coordinators=1", "--set=cluster.replication_factor=1"]
        self.redirecting = VisitedCluster(self.mktemp(), [*options, "--set=lb.mode=redirect"])
        self.addCleanup(self.redirecting.kill_all)
        self.redirecting.start()

    def test_frontend_stops(self) -> None:
        """Browsers use a frontend's own address. When it stops, a link leads to another one."""
        cluster = self.redirecting
        cluster.penncloud("lb", "disable", "http-2")
        visitor = self.new_visitor("tilda")
        page = visitor.page
        page.goto(cluster.url)
        self.sign_up(visitor, "tilda")
        self.assertEqual(self.origin(visitor), cluster.frontend_url(1))
        page.goto(cluster.frontend_url(1) + "/chat")
        cluster.penncloud("lb", "enable", "http-2")
        with visitor.ignoring(*_CONNECTION_ERRORS):
            cluster.penncloud("node", "stop", "http-1")
            page.get_by_role("link", name="Continue on another server").click()
            expect(page).to_have_url(re.compile(re.escape(cluster.frontend_url(2))))
            expect(page.get_by_role("heading", name="Hello, tilda")).to_be_visible()
