"""An administrator deletes an account, and gives its files to a colleague."""

from playwright.sync_api import expect

from tests.journeys.browser import wait_for
from tests.journeys.document_case import DocumentJourney


class DeletionJourney(DocumentJourney):
    def test_the_heir_gets_the_files(self):
        leaver, new_owner = self.new_user("lev.leaves"), self.new_user("hedda.stays")
        self.call(leaver, "PUT", "/dav/Minutes.txt", b"Agreed")
        admin = self.administrator()
        page = admin.page
        page.goto(self.cluster.url + "admin")
        self.check_page(admin)
        page.goto(self.cluster.url + "admin/deletions/lev.leaves")
        page.get_by_label("Transfer files and mail to").fill("hedda.stays,")
        expect(page.locator(".chip")).to_contain_text("hedda.stays")
        page.get_by_label("to confirm").fill("lev.leaves")
        self.check_page(admin)
        page.get_by_role("button", name="Delete lev.leaves").click()
        page.wait_for_url("**/admin/deletions*")

        def is_deleted():
            return "new owner: hedda.stays" in page.request.get(page.url).text()

        wait_for(page, is_deleted, "the deletion")
        self.assertEqual(
            self.call(new_owner, "GET", "/dav/lev.leaves/Minutes.txt").body(), b"Agreed"
        )
        leaver.page.goto(self.cluster.url + "files/")
        expect(leaver.page.get_by_role("button", name="Log in", exact=True)).to_be_visible()
        page.reload()
        self.check_page(admin)
        page.get_by_role("link", name="Erase now: lev.leaves").click()
        page.get_by_label("to confirm").fill("lev.leaves")
        self.check_page(admin)
        page.get_by_role("button", name="Erase now").click()
        wait_for(page, lambda: "Release name" in page.request.get(page.url).text(), "the erasure")
