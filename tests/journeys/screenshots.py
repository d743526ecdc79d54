"""Takes the screenshots of the documentation from a cluster with the content of `penncloud up --demo`.

python -m tests.journeys.screenshots [DIRECTORY | --only NAME...]     (or scripts/screenshots)

`--only` takes some pictures of the user guide. With a directory, all pages are taken in two sizes, in light
and dark, to review them.
"""

from __future__ import annotations

import subprocess
import sys
import tempfile
import time
from argparse import ArgumentParser
from contextlib import ExitStack
from pathlib import Path
from types import SimpleNamespace
from typing import Final

from playwright.sync_api import Page, expect

from penncloud.cli.demo.samples import PASSWORD, PEOPLE
from penncloud.services.mail.queue.items import Item, Recipient
from tests.deploy.dns.servers import ZONES, Bind
from tests.journeys.browser import Chromium, find_chromium
from tests.journeys.camera import Camera, log_in
from tests.journeys.shared import VisitedCluster
from tests.journeys.user_pictures import PICTURES, UserPictures
from tests.waiting import PATIENCE_S

_DOMAIN: Final = ZONES[0]
_MACHINE_PASSWORD: Final = "words for machines"
_NEWCOMERS: Final = """name,email,groups
Mary Somerville,mary@mail.example,"lab, board"
Alan Turing,alan@mail.example,lab
"""
_SCROLL_TO_FAILOVER: Final = """() => {
    const trace = document.getElementById("trace");
    const failover = [...trace.querySelectorAll("[data-kind=PRIMARY]")].at(-1);
    if (!failover || !trace.querySelector("[data-kind=PRIMARY] ~ [data-kind=COMMIT]")) return false;
    trace.scrollTop += failover.getBoundingClientRect().top - trace.getBoundingClientRect().top;
    return true;
}"""
_SIZES: Final = {"": {"width": 1280, "height": 800}, "-phone": {"width": 390, "height": 844}}


class AdminPictures(Camera):
    """Does the usual tasks in the admin console, and takes a picture of each."""

    def take_admin_pages(self, name_server: Bind, backups: Path) -> None:
        page = self._page
        self._open("/admin/import", 590)
        page.get_by_label("Email addresses, or cells").fill(_NEWCOMERS)
        page.get_by_role("button", name="Preview").click()
        expect(page.get_by_role("button", name="Import 2 rows")).to_be_visible()
        self._save("invite")
        self._open("/admin/users", 590)
        self._save("users")

        self._open("/admin/backups", 650)
        page.get_by_label("Target").first.fill(str(backups))
        page.get_by_role("button", name="Start backing up").click()
        page.get_by_role("link", name="I have saved it").click()
        expect(page.locator("#backup-state")).to_contain_text("Intact")
        self._save("backups")

        self._open("/admin/dns?section=provider", 960)
        form = page.locator("#dns-preview")
        form.locator("[name=provider]").select_option("rfc2136")
        form.locator("[name=server]").fill(name_server.provider.server)
        form.locator("[name=key]").fill(name_server.provider.key)
        form.get_by_label("Password for adding machines").fill(_MACHINE_PASSWORD)
        form.get_by_role("button", name="Preview changes").click()
        expect(page.get_by_role("button", name="Apply changes")).to_be_visible()
        self._save("mail-setup")

    def take_cluster(self, cluster: VisitedCluster) -> None:
        """Take the diagram after a storage server has stopped, with its failover and a write in the trace."""
        page = self._page
        self._open("/admin/servers", 724)
        trace = page.locator("#trace")
        expect(trace).to_contain_text("tracing")
        self._save("machines", page.locator("#machines"))
        page.evaluate("scrollTo(0, 0)")
        cluster.penncloud("node", "stop", "storage-2")
        expect(page.locator('[data-server="storage-2"]')).to_contain_text("Stopped")
        cluster.penncloud("kv", "put", "greetings", "en", "Hello")
        page.wait_for_function(_SCROLL_TO_FAILOVER)
        page.get_by_role("button", name="Pause").click()
        page.evaluate(_SCROLL_TO_FAILOVER)
        expect(page.locator("#messages b")).to_have_count(0)
        self._save("admin")
        cluster.penncloud("node", "start", "storage-2")


class ReviewPictures:
    """Takes pages in two sizes, in light and dark."""

    def __init__(self, cluster: VisitedCluster, browser: Chromium, target: Path) -> None:
        self._cluster = cluster
        self._browser = browser
        self._target = target

    def run(self) -> None:
        base = self._cluster.frontend_url(1)
        page = self._browser.visitor("somebody").page
        for name in ("login", "signup", "forgot"):
            self._take(page, f"{base}/{name}", name)
        page = log_in(self._cluster, self._browser, PEOPLE[0])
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
        page = log_in(self._cluster, self._browser, "admin")
        page.goto(base + "/admin/servers/storage-2/stop")
        page.locator("#confirm").fill("storage-2")
        page.get_by_role("button", name="Stop storage-2").click()
        expect(page.locator('[data-server="storage-2"]')).to_contain_text("Stopped")
        self._take(page, base + "/admin", "admin")
        self._take(page, base + "/admin/servers", "services")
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
                sender=f"{PEOPLE[0]}@{_DOMAIN}",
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

    def _take(self, page: Page, url: str, name: str) -> None:
        for suffix, size in _SIZES.items():
            page.set_viewport_size(size)  # type: ignore[arg-type]
            for scheme in ("light", "dark"):
                page.emulate_media(color_scheme=scheme)
                page.goto(url)
                page.wait_for_load_state("load")
                page.evaluate("document.fonts.ready")
                page.mouse.move(0, 0)
                dark = "-dark" if scheme == "dark" else ""
                path = self._target / f"{name}{suffix}{dark}.png"
                page.screenshot(path=path, animations="disabled", caret="hide")


def main() -> None:
    parser = ArgumentParser(prog="scripts/screenshots")
    choice = parser.add_mutually_exclusive_group()
    choice.add_argument("directory", nargs="?", type=Path, help="take all pages, to review them")
    choice.add_argument("--only", nargs="+", choices=PICTURES, help="pictures of the user guide")
    options = parser.parse_args()
    target = options.directory or Path("docs/images")
    target.mkdir(parents=True, exist_ok=True)
    chromium = find_chromium()
    if chromium is None:
        raise SystemExit("the pictures need chromium")
    expect.set_options(timeout=PATIENCE_S * 1000)
    with ExitStack() as stack:
        root = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="penncloud-")))
        name_server = Bind(SimpleNamespace(mktemp=lambda: root / "dns", addCleanup=stack.callback))
        resolver = f"--set=smtp.resolver={name_server.provider.server}"
        cluster = VisitedCluster(str(root / "data"), ("--demo", f"--domain={_DOMAIN}", resolver))
        stack.callback(cluster.kill_all)
        cluster.start()
        # Otherwise, a banner asks to change the default password.
        cluster.penncloud("user", "passwd", "admin", stdin=PASSWORD.encode() + b"\n")
        cluster.penncloud("node", "password", stdin=_MACHINE_PASSWORD.encode() + b"\n")
        browser = Chromium(chromium)
        stack.callback(browser.close)
        if options.directory:
            review = ReviewPictures(cluster, browser, target)
            review.run()
            review.take_components()
            return
        UserPictures(cluster, browser, target).take(options.only or PICTURES)
        if not options.only:
            # With a public name, the demo's users can no longer log in.
            cluster.penncloud("settings", f"--set=http.host_names={_DOMAIN}")
            console = AdminPictures(log_in(cluster, browser, "admin"), target)
            console.take_admin_pages(name_server, root / "backups")
            console.take_cluster(cluster)


if __name__ == "__main__":
    main()
