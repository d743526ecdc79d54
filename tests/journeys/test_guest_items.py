"""A guest follows the link in a mail, and works in a folder, a document, a channel and a calendar."""

import socket

from playwright.sync_api import expect

from tests.harness.guests import ADDRESS
from tests.journeys.document_case import DocumentJourney, wait_for_state
from tests.journeys.shared import VisitedCluster
from tests.tiers import second_tier


class GuestJourney(DocumentJourney):
    def setUp(self):
        super().setUp()
        # A name server that never answers keeps the mail in the queue.
        silent = self.enterContext(socket.socket(type=socket.SOCK_DGRAM))
        silent.bind(("127.0.0.1", 0))
        resolver = f"--set=smtp.resolver=127.0.0.1:{silent.getsockname()[1]}"
        self.cloud = VisitedCluster(self.mktemp(), ["--single", resolver])
        self.addCleanup(self.cloud.kill_all)
        self.cloud.start()

    @second_tier
    def test_a_guest_in_a_group_gets_its_tasks_but_not_its_contacts(self):
        url, run = self.cloud.url, self.cloud.penncloud
        uma, gina = self.new_user("uma.office", url), self.new_visitor("gina")
        run("group", "create", "board")
        run("group", "add", "board", "uma.office", ADDRESS)
        run("group", "set", "board", "--folder", "--channel", "--calendar", "--address-book")

        office = uma.page
        office.goto(url + "contacts")
        office.get_by_role("link", name="board").click()
        expect(office.get_by_role("heading", name="board")).to_be_visible()
        office.get_by_role("link", name="New contact").first.click()
        office.get_by_label("First name").fill("Dora")
        office.get_by_role("button", name="Save").click()
        expect(office.locator(".contact .card")).to_contain_text("board")
        self.check_page(uma)
        office.goto(url + "account/groups/board")
        expect(office.locator("#member-list")).to_contain_text(ADDRESS)
        self.check_page(uma)

        page = gina.page
        page.goto(self.cloud.queued_link(ADDRESS))
        page.get_by_label("Your name").fill("Gina Lee")
        page.get_by_role("button", name="Continue").click()
        expect(page.get_by_role("link", name="#board")).to_be_visible()
        self.check_page(gina)
        page.get_by_role("link", name="Tasks in").click()
        page.get_by_label("New task", exact=True).fill("Sign the report")
        page.get_by_role("button", name="Add", exact=True).click()
        page.get_by_role("link", name="Sign the report").click()
        page.get_by_label("Assigned to").select_option(label="Gina Lee (guest)")
        self.check_page(gina)
        page.goto(url + "account/groups/board")
        expect(page.locator("#member-list")).to_contain_text("uma.office")
        self.check_page(gina)
        self.assertEqual(page.request.get(url + "contacts").status, 403)

        page.goto(url + "chat/c/board")
        expect(page.get_by_role("heading", level=1)).to_contain_text("Has guests")
        self.check_page(gina)
        run("group", "remove", "board", ADDRESS)
        expect(page.get_by_text("You are no longer in this channel")).to_be_visible()

    def test_a_guest_works_with_what_is_shared_until_that_ends(self):
        url = self.cloud.url
        ann, gina = self.new_user("ann.host", url), self.new_visitor("gina")
        self.call(ann, "MKCOL", "/dav/Offer")
        self.call(ann, "PUT", "/dav/Offer/Plan.md", b"Price")
        ann.page.goto(url + "files/Offer/")
        ann.page.get_by_role("button", name="Share this folder").click()
        dialog = ann.page.get_by_role("dialog")
        dialog.get_by_label("Add people or groups").fill(f"{ADDRESS},")
        expect(dialog.locator(".chip")).to_contain_text("(guest)")
        dialog.get_by_label("Access", exact=True).select_option("edit")
        dialog.get_by_role("button", name="Share", exact=True).click()
        expect(dialog.get_by_role("list", name="People with access")).to_contain_text(ADDRESS)

        page = gina.page
        page.goto(self.cloud.queued_link(ADDRESS))
        page.get_by_label("Your name").fill("Gina Lee")
        page.get_by_role("button", name="Continue").click()
        expect(page.get_by_role("heading", name="Offer")).to_be_visible()
        expect(page.get_by_role("button", name="Share")).to_have_count(0)
        page.get_by_role("link", name="Plan.md").first.click()
        wait_for_state(page, "saved")

        self.call(ann, "PUT", f"/api/v1/calendars/default/shares/{ADDRESS}", {"right": "write"})
        page.goto(url + "calendar")
        page.get_by_role("link", name="New event").click()
        page.get_by_label("Title", exact=True).fill("Visit")
        page.get_by_role("button", name="Save").click()
        expect(page.get_by_text("Event created")).to_be_visible()

        member = f"/api/v1/chat/channels/deal/members/{ADDRESS}"
        self.call(ann, "POST", "/api/v1/chat/channels", {"name": "deal", "private": True})
        self.call(ann, "PUT", member)
        page.goto(url + "chat")
        page.get_by_role("textbox", name="Message").fill("Hello")
        page.get_by_role("button", name="Send").click()
        expect(page.locator(".message[data-id] .author")).to_have_text("Gina Lee Guest")
        self.check_page(gina)
        self.call(ann, "DELETE", member)
        expect(page.get_by_text("You are no longer in this channel")).to_be_visible()
