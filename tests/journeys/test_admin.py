"""The admin console: states, raw cells, and a storage server that is stopped and started again."""

from __future__ import annotations

import hashlib
import re
from functools import partial

from playwright.sync_api import Page, expect

from penncloud.services.mail.queue.items import Item, Recipient
from penncloud.store.placement.tablets import row_hash
from tests.journeys.browser import Visitor
from tests.journeys.journey import Journey
from tests.journeys.scriptless import (
    frontends_of_new_visitors,
    in_session_of,
)
from tests.tiers import second_tier
from tests.waiting import PATIENCE_S, wait_until


def choose_action(page: Page, action: str, server: str) -> None:
    page.locator(f'[data-server="{server}"]').click()
    page.get_by_role("link", name=f"{action} {server}", exact=True).click()


@second_tier
class ServersJourney(Journey):
    """Stopping and starting the servers of the store."""

    store = "replicas"

    def test_a_storage_server_and_coordinators_are_stopped_and_started(self) -> None:
        # One test, because each process that runs a part would have to start a cloud with replicas.
        admin = self.administrator(at_home=True)
        self.stop_and_start_a_storage_server(admin)
        self.stop_and_start_coordinators(admin)

    def stop_and_start_a_storage_server(self, admin: Visitor) -> None:
        """The console works while a storage server with the administrator's own account is stopped."""
        page = admin.page
        page.get_by_role("link", name="Admin").first.click()
        page.get_by_text("Show all services").click()
        for server in ("lb-1", "http-1", "http-2", "smtp-1"):
            expect(page.locator(f'[data-server="{server}"]')).to_contain_text("Running")
        expect(page.locator(".coordinators .box.lead")).to_contain_text("Leader")
        expect(page.locator("#trace")).to_contain_text("tracing 6 of 6 servers")
        pid = page.locator("#menu-storage-1 [data-pid]").text_content()
        self.assertEqual(int(pid), self.cluster.pid("storage-1"))
        self.check_page(admin)

        victim = self.holder_of(b"user/admin")
        choose_action(page, "Stop", victim)
        expect(page.locator("#effect")).to_contain_text("At least 2 replicas")
        self.check_page(admin)
        with admin.ignoring("422"):
            page.locator("#confirm").fill("storage-9")
            page.get_by_role("button", name=f"Stop {victim}").click()
            expect(page.get_by_role("alert")).to_contain_text("Nothing was changed")
        self.addCleanup(self.cluster.penncloud, "node", "start", victim)
        page.locator("#confirm").fill(victim)
        page.get_by_role("button", name=f"Stop {victim}").click()
        row = page.locator(f'[data-server="{victim}"]')
        expect(row).to_contain_text("Stopped")
        self.assertEqual(self.cluster.state(victim), "dead")
        expect(row).to_be_focused()
        expect(page.locator("#trace [data-kind=PRIMARY]").first).to_contain_text(victim)
        expect(page.locator("#trace [data-kind=COMMIT]").first).to_be_attached()
        page.get_by_role("button", name="Pause").click()
        count = page.locator("#trace li").count()
        self.cluster.penncloud("kv", "put", "paused", "column", "value")
        self.assertEqual(page.locator("#trace li").count(), count)
        page.get_by_role("button", name="Resume").click()
        page.get_by_label("Show writes").uncheck()
        expect(page.locator("#trace [data-kind=COMMIT]").first).to_be_hidden()
        self.check_page(admin)
        page.goto(self.origin(admin) + "/admin")
        problem = page.locator(f'[data-finding="{victim}:down"]')
        start = problem.get_by_role("button", name=f"Start {victim}")
        expect(start).to_be_visible()
        expect(problem).to_contain_text("Warning")
        page.get_by_role("button", name="Dismiss the warning about machines").click()
        expect(page.locator("#other-checks")).to_contain_text("1 warning dismissed")

        # Other servers become primary for its tablets, which can take a moment.
        reader = in_session_of(admin)

        def lists_cells() -> bool:
            reader.go("/admin/cells")
            return 'role="alert"' not in reader.html and 'id="cells"' in reader.html

        wait_until(lists_cells, "the cells cannot be read", PATIENCE_S)
        self.assertIn("storage-", reader.html.partition('id="cells"')[2])
        start.click()
        expect(page.locator("#machines")).not_to_contain_text("Stopped")
        expect(problem).to_have_count(0)

        page.goto(self.origin(admin) + "/admin/audit?kind=actions")
        expect(page.locator("#audit")).to_contain_text(victim)
        self.assertEqual(
            [action for action, _ in self.audited(page)[:3]], ["start", "accept warning", "stop"]
        )
        self.check_page(admin)

    def stop_and_start_coordinators(self, admin: Visitor) -> None:
        """The cluster works with two of three. Without a majority, the states are marked as stale, and the
        missing ones can be started from the same page."""
        page = admin.page
        page.goto(self.cluster.frontend_url(1) + "/admin/servers")
        expect(page.locator("#freshness")).to_contain_text("running")
        for name in ("coordinator-1", "coordinator-2"):
            choose_action(page, "Stop", name)
            self.addCleanup(self.cluster.penncloud, "node", "start", name)
            page.locator("#confirm").fill(name)
            page.get_by_role("button", name=f"Stop {name}").click()
            if name == "coordinator-1":
                expect(page.locator('[data-server="coordinator-1"]')).to_contain_text("Stopped")
                expect(page.locator("#freshness")).to_contain_text("running")
        expect(page.locator("#freshness")).to_contain_text("Out of date")
        self.check_page(admin)
        for name in ("coordinator-2", "coordinator-1"):
            self._start(page, name)
        expect(page.locator("#freshness")).to_contain_text("running")
        expect(page.locator(".coordinators .box.lead")).to_contain_text("Leader")

    def holder_of(self, row: bytes) -> str:
        """The storage server that serves a row."""
        place = row_hash(row)
        for tablet in self.cluster.status["tablets"]:
            if tablet["range"][0] <= place < tablet["range"][1]:
                return str(tablet["primary"])
        raise AssertionError("no tablet holds the row")

    def audited(self, page: Page) -> list[tuple[str, str]]:
        """(action, server) of the log's entries, newest first."""
        rows = page.locator("#audit tbody tr").all()
        cells = [row.locator("td").all_inner_texts() for row in rows]
        return [(texts[2], texts[3]) for texts in cells]

    def _start(self, page: Page, server: str) -> None:
        choose_action(page, "Start", server)
        page.get_by_role("button", name=f"Start {server}", exact=True).click()
        expect(page.locator("#notices")).to_contain_text(f"Started {server}.")


class AdminJourney(Journey):
    """Pages below /admin, for the administrator and for other users."""

    @second_tier
    def test_cells_are_found_by_row_and_downloaded(self) -> None:
        """Binary values are not changed by the command line and the console."""
        admin = self.administrator()
        value = bytes(range(256)) * 300
        self.cluster.penncloud("kv", "put", "raw;journey", "binary", stdin=value)
        self.cluster.penncloud("kv", "put", "raw;journey", "text", "gr\u00fc\u00dfe")
        page = admin.page
        page.goto(self.origin(admin) + "/admin/cells")
        expect(page.locator("#cells tbody tr").first).to_contain_text("storage-")
        self.check_page(admin)
        page.get_by_label("Row starts with").fill("raw;jour")
        page.get_by_role("button", name="Search").click()
        rows = page.locator("#cells tbody tr")
        expect(rows).to_have_count(2)
        expect(rows.nth(0)).to_contain_text("raw%3Bjourney")
        expect(rows.nth(0)).to_contain_text(str(len(value)))
        expect(rows.nth(0)).to_contain_text("00 01 02 03")
        expect(rows.nth(1)).to_contain_text("gr\u00fc\u00dfe")
        with page.expect_download() as download:
            rows.nth(0).get_by_role("link").click()
        whole = download.value.path().read_bytes()
        self.assertEqual(hashlib.sha256(whole).digest(), hashlib.sha256(value).digest())
        self.check_page(admin)

    @second_tier
    def test_the_diagram_follows_a_load_balancer_that_begins_to_redirect(self) -> None:
        admin = self.administrator()
        page = admin.page
        old, new = (self.cluster.frontend_url(n) + "/admin/servers" for n in (1, 2))
        page.goto(old)
        with admin.ignoring("ERR_FAILED"):
            page.route(
                f"{old}*", lambda route: route.fulfill(status=307, headers={"location": new})
            )
            expect(page).to_have_url(new)

    @second_tier
    def test_the_trace_keeps_its_end_in_view_when_it_is_resized(self) -> None:
        admin = self.administrator()
        page = admin.page
        page.goto(self.origin(admin) + "/admin/servers")
        expect(page.locator("#trace")).to_contain_text("tracing")
        self.cluster.penncloud("kv", "shell", stdin=b"PUTV;resized;c;1;x\n" * 30)
        expect(page.locator("#trace li").nth(25)).to_be_attached()
        trace = page.locator("#trace")
        trace.evaluate("log => { log.style.flex = '0 0 8rem'; }")
        expect(trace.locator("li").last).to_be_in_viewport()

    def test_a_frontend_is_disabled_and_enabled(self) -> None:
        """A disabled frontend gets no new visitors and is shown as disabled, not as failed."""
        admin = self.administrator()
        page = admin.page
        page.goto(self.cluster.frontend_url(1) + "/admin/servers")
        choose_action(page, "Disable", "http-2")
        self.addCleanup(self.cluster.penncloud, "lb", "enable", "http-2")
        page.get_by_role("button", name="Disable http-2").click()
        row = page.locator('[data-server="http-2"]')
        expect(row.get_by_text("Disabled", exact=True)).to_be_visible()
        expect(row).not_to_contain_text("Offline")
        frontends = partial(frontends_of_new_visitors, self.cluster)
        # The load balancer can learn of the change later than the console.
        wait_until(lambda: frontends() == {"http-1"}, "http-2 still gets visitors", PATIENCE_S)
        self.assertEqual(frontends(), {"http-1"})
        choose_action(page, "Enable", "http-2")
        page.get_by_role("button", name="Enable http-2").click()
        expect(row.get_by_text("Disabled", exact=True)).to_be_hidden()

    @second_tier
    def test_the_frontend_of_the_page_is_restarted(self) -> None:
        """The browser continues on another frontend."""
        admin = self.administrator()
        page = admin.page
        page.goto(self.cluster.frontend_url(2) + "/admin/servers")
        before = self.cluster.pid("http-2")
        choose_action(page, "Restart", "http-2")
        page.locator("#confirm").fill("http-2")
        with admin.ignoring("ERR_CONNECTION"):
            page.get_by_role("button", name="Restart http-2").click()
            expect(page).not_to_have_url(self.cluster.frontend_url(2) + "/admin/servers")
        expect(page).to_have_url(re.compile("/admin/servers$"))
        self.check_page(admin)
        wait_until(lambda: self.cluster.pid("http-2") != before, "a new http-2", PATIENCE_S)
        live = self.cluster.state
        wait_until(lambda: live("http-2") == "live", "http-2 does not come back", PATIENCE_S)

    @second_tier
    def test_long_target_does_not_squeeze_the_action_on_a_phone(self) -> None:
        label = "Nightly report about the used space of all accounts"
        self.cluster.penncloud("token", "create", "admin", "--scope=mail", f"--label={label}")
        admin = self.administrator()
        admin.page.set_viewport_size({"width": 375, "height": 700})
        admin.page.goto(self.origin(admin) + "/admin/audit")
        action = admin.page.locator("#audit tr", has_text=label).get_by_text("create API token")
        lines = action.evaluate(
            "cell => { const text = new Range(); text.selectNodeContents(cell);"
            " return text.getClientRects().length; }"
        )
        self.assertEqual(lines, 1)

    @second_tier
    def test_graphs_show_what_the_servers_have_counted(self) -> None:
        admin = self.administrator()
        page = admin.page
        self.cluster.penncloud("job", "retry", "health")

        reader = in_session_of(admin)
        counted = re.compile(r"Requests: peak of [1-9][\d,]* in 5 minutes")
        wait_until(lambda: b'class="graph' in reader.get("/admin"), "no graphs", PATIENCE_S)
        page.goto(self.origin(admin) + "/admin")
        page.get_by_role("link", name="3 hours").click()
        expect(page.get_by_role("img", name=counted)).to_be_visible()
        expect(page.locator(".graph", has_text="Fullest disk")).to_contain_text("% used")
        self.check_page(admin)
        page.get_by_role("link", name="Show as a table").click()
        expect(page.get_by_role("rowheader", name="All 3 hours")).to_be_visible()
        self.check_page(admin)

    @second_tier
    def test_tablets(self) -> None:
        """The page lists all tablets, in the order of their hash ranges."""
        admin: Visitor = self.administrator()
        admin.page.goto(self.origin(admin) + "/admin/tablets")
        rows = admin.page.locator("tbody tr")
        self.assertEqual(rows.count(), len(self.cluster.status["tablets"]))
        expect(rows.first).to_contain_text("00000000")
        expect(rows.last).to_contain_text("ffffffff")
        self.check_page(admin)

    @second_tier
    def test_queued_mail_is_deleted(self) -> None:
        """A mail server returns the deleted message to its sender."""
        admin = self.administrator()
        item = Item(
            id="0" * 32 + ".0",
            message_id="0" * 32,
            user="admin",
            sender="admin@penncloud",
            recipients=[Recipient("b@x.example", "4.4.1", "Timeout", "mx.x.example")],
            created=0.0,
            due=0.0,
            domain="x.example",
            is_held=True,
        )
        self.cluster.queue_mail("Minutes of Monday", item)
        page = admin.page
        page.goto(self.origin(admin) + "/admin/mail-queue")
        row = page.locator("#mail-queue tbody tr").filter(has_text="Minutes of Monday")
        expect(row).to_contain_text("mx.x.example cannot be reached.")
        expect(row).to_contain_text("On hold")
        expect(page.get_by_role("button", name="Delete")).to_be_hidden()
        page.get_by_label("Select all").check()
        self.check_page(admin)
        page.get_by_role("button", name="Delete").click()
        self.check_page(admin)
        page.get_by_role("button", name="Delete").click()
        expect(page.get_by_role("status").filter(has_text="deleted")).to_be_visible()
        expect(row).to_have_count(0)
        self.check_page(admin)
        reader, notice = in_session_of(admin), "Undelivered mail returned to sender"
        wait_until(lambda: notice in reader.go("/mail"), "the sender is not told", PATIENCE_S)
