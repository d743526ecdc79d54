"""Base class of the browser tests, with checks of every visited page."""

from __future__ import annotations

import os
import re
from pathlib import Path
from typing import Any, Final
from urllib.parse import urljoin

from playwright.sync_api import Page, expect
from twisted.trial.unittest import SkipTest, SynchronousTestCase

from tests.journeys.browser import PATIENCE_MS, Visitor, find_chromium
from tests.journeys.evidence import FailureWatcher, keep_evidence
from tests.journeys.shared import SHARED, VisitedCluster
from tests.processes.user import User
from tests.waiting import PATIENCE_S

PASSWORD: Final = "correct horse battery"
ADMIN_PASSWORD: Final = "password"
# A trace always has the steps and the console. Recording the page at each step takes much time.
_HAS_FULL_TRACE: Final = bool(os.environ.get("PENNCLOUD_FULL_TRACE"))


class Journey(SynchronousTestCase):
    """Browser test on the shared cluster."""

    # Chromium's headless shell lacks some features, such as notifications.
    needs_full_browser = False
    service_workers = "block"  # or "allow"
    # "small" has one coordinator and storage server, "replicas" three each, and "postgres" a database and
    # a bucket instead. "demo" is "small" with sample data. There are always two frontends.
    store = "small"

    def run(self, result: Any) -> None:
        self._visitors: list[Visitor] = []
        self._directories: list[Path] = []
        super().run(FailureWatcher(result, self._keep_evidence))

    def mktemp(self) -> str:
        path = super().mktemp()
        self._directories.append(Path(path).absolute())
        return path

    def _keep_evidence(self) -> None:
        logs = SHARED.new_logs()
        # The test may have started clouds of its own.
        for number, directory in enumerate(self._directories, 1):
            for path in directory.glob("**/logs/*.log"):
                logs[f"{number}-{path.parents[1].name}-{path.name}"] = path.read_bytes()
        keep_evidence(f"{self.id()}-{self.store}", self._visitors, logs)

    def setUp(self) -> None:
        chromium = find_chromium()
        if chromium is None:
            raise SkipTest("no chromium on this machine (apt install chromium)")
        expect.set_options(timeout=PATIENCE_MS)
        SHARED.acquire(chromium, self.store)
        self.addCleanup(SHARED.release)

    @property
    def cluster(self) -> VisitedCluster:
        return SHARED.cluster

    def new_visitor(self, name: str, **options: Any) -> Visitor:
        """Return a visitor with a new browser profile, whose pages are checked at the end of the
        test. `options` are those of Browser.new_context."""
        visitor = SHARED.browser.visitor(
            name,
            needs_full_browser=self.needs_full_browser,
            accept_downloads=True,
            service_workers=self.service_workers,
            **options,
        )
        visitor.context.tracing.start(snapshots=_HAS_FULL_TRACE, screenshots=_HAS_FULL_TRACE)
        self._visitors.append(visitor)
        self.addCleanup(visitor.close)
        self.addCleanup(visitor.check)
        return visitor

    def new_user(self, name: str, at: str = "", *, at_home: bool = False) -> Visitor:
        """Return a visitor with a new account.

        `name` must not be used by other tests, because they share the cluster. `at` is the URL of a
        frontend instead of the load balancer. Unless it is `at_home`, the browser shows an empty page.
        """
        visitor = self.new_visitor(name)
        user = User(urljoin(at or self.cluster.url, "/"), name, timeout_s=PATIENCE_S)
        user.sign_up(PASSWORD)
        self._open_start_page(visitor, user, at_home=at_home)
        return visitor

    def _open_start_page(self, visitor: Visitor, user: User, *, at_home: bool) -> None:
        """Give the browser the session of `user`. That is much cheaper than filling in the forms."""
        visitor.context.add_cookies(
            [
                {"name": name, "value": value, "url": user.url, "httpOnly": True, "sameSite": "Lax"}
                for name, value in user.cookies.items()
            ]
        )
        visitor.page.goto(urljoin(user.url, "/" if at_home else "/healthz"))

    def sign_up(self, visitor: Visitor, name: str) -> None:
        """Create an account, starting at the login page."""
        visitor.page.get_by_role("link", name="Sign up").click()
        visitor.page.locator("input[name=name]").fill(name)
        visitor.page.locator("input[name=password]").fill(PASSWORD)
        visitor.page.locator("input[name=again]").fill(PASSWORD)
        visitor.page.get_by_role("button", name="Sign up").click()
        expect(visitor.page.get_by_role("heading", name=f"Hello, {name}")).to_be_visible()

    def administrator(self, *, at_home: bool = False) -> Visitor:
        """Return the administrator, logged in."""
        visitor = self.new_visitor("admin")
        user = User(self.cluster.url, "admin", timeout_s=PATIENCE_S)
        user.log_in(ADMIN_PASSWORD)
        self._open_start_page(visitor, user, at_home=at_home)
        return visitor

    def log_in(self, visitor: Visitor, name: str, password: str, at: str = "") -> None:
        """Log in at the load balancer, or at the address `at`."""
        visitor.page.goto(at or self.cluster.url)
        visitor.page.get_by_label("Name").fill(name)
        visitor.page.get_by_label("Password").fill(password)
        visitor.page.get_by_role("button", name="Log in", exact=True).click()
        expect(visitor.page.get_by_role("heading", name=f"Hello, {name}")).to_be_visible()

    def log_out(self, page: Page) -> None:
        page.get_by_role("button", name="Account of").click()
        page.get_by_role("button", name="Log out").click()

    def check_page(self, visitor: Visitor) -> None:
        """Check that the current page is accessible, fits on a phone and has no errors."""
        visitor.check_accessibility()
        visitor.check_phone_width()
        visitor.check()

    def origin(self, visitor: Visitor) -> str:
        """Return the origin of the current page."""
        match = re.match(r"https?://[^/]+", visitor.page.url)
        assert match is not None
        return match.group()
