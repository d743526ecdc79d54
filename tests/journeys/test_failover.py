"""Frontends stop while people use them."""

from __future__ import annotations

import hashlib
import http.client
import os
import re
from pathlib import Path

from playwright.sync_api import Page, expect

from tests.journeys.browser import Visitor
from tests.journeys.journey import Journey
from tests.journeys.shared import VisitedCluster
from tests.long import IS_LONG
from tests.waiting import PATIENCE_S

# Errors that a browser logs when a server does not respond.
_CONNECTION_ERRORS = (
    "ERR_CONNECTION_REFUSED",
    "ERR_FAILED",
    "ERR_EMPTY_RESPONSE",
    "Failed to fetch",
    "net::ERR",
)
_FILE_BYTES = 200_000_000 if IS_LONG else 100_000_000
_CHUNK_BYTES = 1_000_000
_HAS_SENT_A_PART = """() => {
  const bar = document.querySelector("[data-uploads] progress");
  return bar !== null && bar.value > bar.max / 10;
}"""
_FULL_SPEED = {"offline": False, "latency": 0, "downloadThroughput": -1, "uploadThroughput": -1}
# Bytes per second at which the upload takes long enough to stop a server meanwhile.
_UPLOAD_SPEED = _FILE_BYTES // 20
_UPLOAD_TIMEOUT_MS = 120_000


class ProxyJourney(Journey):
    def test_frontend_dies(self) -> None:
        """An upload, an open page and a new page continue at the same address, without a new login."""
        visitor = self.new_user("vera")
        cookies = {cookie["name"]: cookie["value"] for cookie in visitor.context.cookies()}
        with visitor.ignoring("status of 50", *_CONNECTION_ERRORS):
            chat = visitor.context.new_page()
            chat.goto(self.cluster.url + "chat")
            chat.get_by_label("Message", exact=True).fill("half a sentence")
            files = visitor.page
            files.goto(self.cluster.url + "files/")
            network = visitor.context.new_cdp_session(files)
            network.send(
                "Network.emulateNetworkConditions",
                {**_FULL_SPEED, "uploadThroughput": _UPLOAD_SPEED},
            )
            uploads: list[str] = []
            files.on("request", lambda request: uploads.append(f"{request.method} {request.url}"))
            digest = self.start_upload(files, "large.bin")
            expect(files.locator("[data-uploads-title]")).to_contain_text("Uploading")
            self.cluster.kill(cookies["penncloud_frontend"])
            network.send("Network.emulateNetworkConditions", _FULL_SPEED)
            account = visitor.context.new_page()
            account.goto(self.cluster.url + "account")
            expect(account.get_by_role("button", name="Account of")).to_be_visible()
            expect(chat.get_by_label("Message", exact=True)).to_have_value("half a sentence")
            chat.get_by_label("Message", exact=True).press("Enter")
            expect(chat.locator(".message[data-id]", has_text="half a sentence")).to_be_visible()
            self.check_upload(visitor, files, "large.bin", digest)
            # It was not sent again from the beginning.
            self.assertEqual(uploads.count(f"POST {self.cluster.url}files/tus"), 1)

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
            page.get_by_role("button", name="Upload", exact=True).click()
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
