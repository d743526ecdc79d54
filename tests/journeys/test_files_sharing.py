"""Sharing files and folders in the browser."""

from __future__ import annotations

from playwright.sync_api import FilePayload, expect

from tests.journeys.files_case import FilesCase, choose_new
from tests.journeys.scriptless import (
    in_session_of,
)
from tests.tiers import second_tier


class SharingJourney(FilesCase):
    def test_share_with_a_user_and_by_link(self) -> None:
        """Lena shares a folder with Max, who adds a file, and gives a link to somebody without an account."""
        max_ = self.new_user("max")
        linda = self.open_folder("linda", {"Regatta/": b""})
        page = linda.page
        row = page.locator('tr[data-name="Regatta"]')
        row.hover()
        row.get_by_role("button", name="Share Regatta").click()
        dialog = page.get_by_role("dialog", name="Share “Regatta”")
        expect(dialog.get_by_label("Add people")).to_be_focused()
        dialog.get_by_label("Add people").fill("nobody")
        dialog.get_by_role("button", name="Share", exact=True).click()
        expect(dialog.locator("#problem")).to_contain_text("There is no user")
        dialog.get_by_role("button", name="Remove nobody").click()
        dialog.get_by_label("Add people").fill("max")
        dialog.get_by_label("Access", exact=True).select_option("edit")
        page.keyboard.press("Tab")
        dialog.get_by_role("button", name="Share", exact=True).click()
        expect(dialog.get_by_label("Access for max")).to_have_value("edit")
        dialog.locator("summary", has_text="New link").click()
        dialog.get_by_label("Password").fill("wind")
        expect(dialog.get_by_role("button", name="Create link")).to_be_in_viewport(ratio=1)
        dialog.get_by_role("button", name="Create link").click()
        expect(dialog.get_by_role("button", name="Copy", exact=True)).to_be_focused()
        link = dialog.get_by_label("Link URL").input_value()
        linda.check_accessibility()
        dialog.get_by_text("Edit", exact=True).click()
        dialog.get_by_label("Expires after").last.fill("2100-01-31")
        linda.check_accessibility()
        dialog.get_by_role("button", name="Save").click()
        expect(dialog.get_by_text("with a password, until 2100-01-31")).to_be_visible()
        dialog.get_by_role("button", name="Close").click()
        expect(row).to_contain_text("Shared")
        linda.check_accessibility()

        max_.page.goto(self.origin(max_) + "/files/Regatta")
        max_.page.locator("[data-file-input]").set_input_files(
            FilePayload(name="start.txt", mimeType="text/plain", buffer=b"10:00")
        )
        expect(max_.page.locator('tr[data-name="start.txt"]')).to_be_visible()

        page.goto(self.origin(linda) + "/file/share?folder=root&name=Regatta")
        with page.expect_navigation():
            page.get_by_label("Access for max").select_option("view")
        expect(page.get_by_label("Access for max")).to_have_value("view")
        self.check_page(linda)
        # Max can use the button only in folders that he can change.
        upload = max_.page.get_by_role("button", name="New", exact=True)
        max_.page.reload()
        expect(upload).to_be_disabled()
        max_.page.get_by_role("navigation", name="Folders").get_by_role("link").click()
        expect(upload).to_be_enabled()
        max_.page.locator('tr[data-name="Regatta"] .name a').click()
        expect(upload).to_be_disabled()
        self.assertIn("start.txt", in_session_of(max_).go("/file/recent"))

        guest = self.new_visitor("guest")
        guest.page.goto(self.origin(linda) + "/s/" + link.rpartition("/")[2])
        guest.page.get_by_label("Password").fill("wind")
        guest.page.keyboard.press("Enter")
        expect(guest.page.get_by_role("heading", name="Regatta")).to_be_visible()
        self.check_page(guest)
        guest.page.get_by_role("link", name="start.txt").click()
        with guest.page.expect_download() as download:
            guest.page.locator("[data-viewer]").get_by_role("link", name="Download").click()
        self.assertEqual(download.value.path().read_bytes(), b"10:00")

    @second_tier
    def test_opening_a_shared_folder_from_the_list_clears_its_notification(self):
        page = self.new_user("nadia").page
        owner = self.user_with("noel", {"Minutes/": b""})
        self.cluster.penncloud("share", "add", "noel", "/Minutes", "nadia")
        page.goto(self.origin(owner) + "/files/")
        count = page.locator(".bell [data-count]")
        expect(count).to_have_text("1")
        page.locator('tr[data-name="Minutes"] .name a').click()
        expect(count).to_be_hidden()

    @second_tier
    def test_limit_a_share_and_move_its_folder_to_a_team(self):
        perpetua = self.new_user("perpetua")
        self.cluster.penncloud("group", "create", "jury")
        self.cluster.penncloud("group", "add", "jury", "perpetua")
        self.cluster.penncloud("group", "set", "jury", "--folder")
        page = perpetua.page
        page.goto(self.origin(perpetua) + "/files/")
        choose_new(page, "New folder")
        page.get_by_label("Name", exact=True).fill("Drafts")
        page.keyboard.press("Enter")
        page.locator('tr[data-name="Drafts"]').hover()
        page.get_by_role("button", name="Share Drafts").click()
        dialog = page.get_by_role("dialog", name="Share “Drafts”")
        dialog.get_by_text("Expiration, downloads and note").click()
        dialog.get_by_label("Add people").fill("jury")
        dialog.get_by_label("Last day").fill("2100-01-31")
        dialog.get_by_label("Hide downloads").first.check()
        dialog.get_by_label("Access", exact=True).select_option("edit")
        dialog.get_by_role("button", name="Share", exact=True).click()
        people = dialog.get_by_role("list", name="People with access")
        people.get_by_text("Until 2100-01-31. Cannot download files.").click()
        people.get_by_label("Last day").fill("")
        people.get_by_label("Hide downloads").uncheck()
        people.get_by_label("Can delete files").uncheck()
        perpetua.check_accessibility()
        people.get_by_role("button", name="Save").click()
        expect(people.locator("summary")).to_have_text("Cannot delete files.")
        dialog.get_by_role("button", name="Close").click()
        expect(page.locator('tr[data-name="Drafts"]')).to_contain_text("Shared")

        page.get_by_role("button", name="More actions for Drafts").click()
        page.locator("#entry-menu").get_by_role("button", name="Move").click()
        picker = page.get_by_role("dialog", name="Move “Drafts” to…")
        picker.get_by_text("jury").click()
        picker.get_by_role("button", name="Move here").click()
        question = page.get_by_role("dialog", name="Move “Drafts” to “jury”?")
        expect(question).to_contain_text("The share of “Drafts” with jury")
        question.get_by_role("button", name="Move").click()
        expect(page.locator('tr[data-name="Drafts"]')).to_have_count(0)
