"""Takes the screenshots of the documentation from a cluster with the content of `penncloud up --demo`.

python -m tests.journeys.screenshots [DIRECTORY]     (or scripts/screenshots)

With a directory, all pages are taken in two sizes, in light and dark, to review them.
"""

from __future__ import annotations

import shutil
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from typing import Final

from playwright.sync_api import Page, expect

from penncloud.cli.demo.samples import PASSWORD, PEOPLE
from penncloud.services.mail.queue.items import Item, Recipient
from tests.journeys.browser import Chromium, find_chromium
from tests.journeys.shared import VisitedCluster

_DOCUMENTED: Final = ("mail", "files", "chat", "admin")
# So that the README loads quickly.
_MAX_PICTURE_BYTES: Final = 200 * 1024
_SIZES: Final = {"": {"width": 1280, "height": 800}, "-phone": {"width": 390, "height": 844}}


class Photographer:
    """Opens pages of a cluster and takes screenshots."""

    def __init__(
        self, cluster: VisitedCluster, browser: Chromium, target: Path, is_review: bool
    ) -> None:
        self._cluster = cluster
        self._browser = browser
        self._target = target
        self.is_review = is_review

    def run(self) -> None:
        base = self._cluster.frontend_url(1)
        page = self._browser.visitor("somebody").page
        for name in ("login", "signup", "forgot"):
            self._take(page, f"{base}/{name}", name)
        page = self._log_in(PEOPLE[0])
        for name, path in (
            ("home", "/"),
            ("files", "/files/"),
            ("mail", "/mail"),
            ("chat", "/chat"),
            ("notifications", "/notifications"),
            ("notification-settings", "/notifications/settings"),
            ("account", "/account"),
            ("mail-apps", "/account/mail-apps"),
            ("calendar-apps", "/account/calendar-apps"),
            ("file-apps", "/account/file-apps"),
            ("confirm-password", "/account/two-factor"),
            ("compose", "/mail/compose"),
            ("message", "/mail/inbox/1"),
            ("mail-search", "/mail/search?q=the"),
            ("mail-settings", "/mail/settings"),
        ):
            self._take(page, base + path, name)
        page.goto(base + "/account/two-factor")
        page.get_by_label("Current password").fill(PASSWORD)
        page.get_by_role("button", name="Continue").click()
        expect(page.get_by_role("heading", name="Two-factor authentication")).to_be_visible()
        self._take(page, base + "/account/two-factor", "two-factor")
        self._take(page, base + "/account/two-factor/app", "authenticator-app")
        # Otherwise, a banner asks to change the default password.
        self._cluster.penncloud("user", "passwd", "admin", stdin=PASSWORD.encode() + b"\n")
        page = self._log_in("admin")
        page.goto(base + "/admin/servers/storage-2/stop")
        page.locator("#confirm").fill("storage-2")
        page.get_by_role("button", name="Stop storage-2").click()
        expect(page.locator('tr[data-server="storage-2"]')).to_contain_text("Stopped")
        self._take(page, base + "/admin", "admin")
        self._queue_mail()
        for name, path in (
            ("users", "users"),
            ("user", f"users/{PEOPLE[0]}"),
            ("add-user", "add-user"),
            ("groups", "groups"),
            ("addresses", "addresses"),
            ("mail-queue", "mail-queue"),
            ("tablets", "tablets"),
            ("raw-data", "cells"),
            ("audit-log", "audit"),
        ):
            self._take(page, f"{base}/admin/{path}", name)

    def _queue_mail(self) -> None:
        """Add messages that other servers have not accepted yet."""
        now = time.time()
        for number, (subject, recipient, status, reply) in enumerate(
            (
                ("Notes on the engine", "charles@engine.example", "4.4.1", "Timeout (greeting)"),
                (
                    "Can machines think?",
                    "alan@example.org",
                    "4.7.1",
                    "451 Greylisted for 5 minutes",
                ),
                ("Photos from Turin", "luigi@turin.example", "4.2.2", "452 Mailbox over quota"),
            )
        ):
            domain = recipient.partition("@")[2]
            item = Item(
                id=f"{number:032x}.0",
                message_id=f"{number:032x}",
                user=PEOPLE[0],
                sender=f"{PEOPLE[0]}@penncloud",
                recipients=[Recipient(recipient, status, reply, f"mx.{domain}")],
                created=now - (30 - 10 * number) * 3600,
                due=now + 1800,
                domain=domain,
                is_held=number == 2,
            )
            self._cluster.queue_mail(subject, item)

    def take_components(self) -> None:
        """Take the page that shows all components of the design."""
        demo = subprocess.Popen(
            [sys.executable, "-m", "tests.web.demo", "0"], stdout=subprocess.PIPE, text=True
        )
        try:
            assert demo.stdout is not None
            url = next(line for line in demo.stdout if "http://" in line).split()[-1]
            page = self._browser.visitor("designer").page
            page.goto(url + "login")
            page.get_by_label("Username").fill("admin")
            page.get_by_label("Password").fill("password")
            page.get_by_role("button", name="Log in", exact=True).click()
            self._take(page, url + "components", "components")
        finally:
            demo.terminate()
            demo.wait()

    def _log_in(self, name: str) -> Page:
        page = self._browser.visitor(name).page
        page.goto(self._cluster.frontend_url(1) + "/login")
        page.get_by_label("Username").fill(name)
        page.get_by_label("Password").fill(PASSWORD)
        page.get_by_role("button", name="Log in", exact=True).click()
        expect(page.get_by_role("heading", name=f"Hello, {name}")).to_be_visible()
        return page

    def _take(self, page: Page, url: str, name: str) -> None:
        if not self.is_review and name not in _DOCUMENTED:
            return
        for suffix, size in _SIZES.items():
            page.set_viewport_size(size)  # type: ignore[arg-type]
            for scheme in ("light", "dark"):
                if not self.is_review and (suffix or scheme == "dark"):
                    continue
                page.emulate_media(color_scheme=scheme)
                page.goto(url)
                page.wait_for_load_state("load")
                page.evaluate("document.fonts.ready")
                page.mouse.move(0, 0)
                dark = "-dark" if scheme == "dark" else ""
                path = self._target / f"{name}{suffix}{dark}.png"
                page.screenshot(path=path, animations="disabled", caret="hide")
                if path.stat().st_size > _MAX_PICTURE_BYTES:
                    raise SystemExit(f"{path} is larger than {_MAX_PICTURE_BYTES} bytes")


def main() -> None:
    target = Path(sys.argv[1] if len(sys.argv) > 1 else "docs/images")
    target.mkdir(parents=True, exist_ok=True)
    chromium = find_chromium()
    if chromium is None:
        raise SystemExit("the pictures need chromium")
    root = tempfile.mkdtemp(prefix="penncloud-pictures-")
    cluster = VisitedCluster(root + "/data", ("--demo",))
    try:
        cluster.start()
        browser = Chromium(chromium)
        try:
            photographer = Photographer(cluster, browser, target, len(sys.argv) > 1)
            photographer.run()
            if photographer.is_review:
                photographer.take_components()
        finally:
            browser.close()
    finally:
        cluster.kill_all()
        shutil.rmtree(root, ignore_errors=True)


if __name__ == "__main__":
    main()
