"""An expense claim is approved and reaches a spreadsheet, and a draft is sent to each row of a table."""

from __future__ import annotations

from zipfile import ZipFile

from playwright.sync_api import expect

from tests.journeys.journey import Journey
from tests.tiers import second_tier


class OfficeJourney(Journey):
    @second_tier
    def test_a_claim_is_approved(self) -> None:
        treasurer, volunteer = self.new_user("tressa"), self.new_user("claimant")
        page, own = treasurer.page, volunteer.page
        page.goto(self.origin(treasurer) + "/forms")
        page.get_by_label("Title of a new form").fill("Expenses")
        page.keyboard.press("Enter")
        page.wait_for_selector("#form-editor[data-ready]")
        page.get_by_placeholder("Question").fill("Amount")
        page.get_by_label("Question type").select_option("number")
        page.get_by_role("button", name="Add question").click()
        page.keyboard.type("Receipt")
        page.get_by_label("Question type").last.select_option("file")
        page.get_by_label("A person can send several responses").check()
        page.get_by_label("Responses need approval").check()
        page.get_by_role("button", name="Save").click()
        expect(page.get_by_text("Saved.", exact=True)).to_be_visible()

        own.goto(page.get_by_label("Link for people with an account").input_value())
        for amount in ("23.40", "7"):
            own.wait_for_selector("#form-answer[data-ready]")
            own.get_by_role("textbox", name="Amount").fill(amount)
            receipt = {"name": "bill.pdf", "mimeType": "application/pdf", "buffer": amount.encode()}
            own.locator("input[type=file]").set_input_files(receipt)
            own.get_by_role("button", name="Submit").click()
            own.get_by_role("link", name="Send another response").click()
        expect(own.locator("#own-responses li")).to_have_count(2)
        self.check_page(volunteer)

        page.get_by_role("link", name="Responses", exact=True).click()
        with page.expect_download() as download:
            page.get_by_role("link", name="Download all files").click()
        with ZipFile(download.value.path()) as archive:
            self.assertEqual(sorted(map(archive.read, archive.namelist())), [b"23.40", b"7"])
        self.check_page(treasurer)
        page.get_by_role("row", name="23.40").get_by_role("link", name="Review").click()
        page.get_by_label("Comment for the sender").fill("Paid on Friday")
        self.check_page(treasurer)
        page.get_by_role("button", name="Approve").click()
        expect(page.locator(".verdict")).to_have_text("Approved")
        own.get_by_role("listitem").filter(has_text="23.40").get_by_role("link").click()
        expect(own.locator("#decision-comment")).to_have_text("Paid on Friday")
        self.check_page(volunteer)

        page.get_by_role("button", name="More", exact=True).click()
        page.get_by_role("link", name="Send responses to a spreadsheet").click()
        self.check_page(treasurer)
        page.get_by_role("button", name="Connect").click()
        expect(page.get_by_role("link", name="Open the spreadsheet")).to_be_visible()
        self.check_page(treasurer)

    @second_tier
    def test_a_draft_is_sent_to_each_row(self) -> None:
        sender, donor = self.new_user("mergit"), self.new_user("donata")
        page, origin = sender.page, self.origin(sender)
        table = "Name,Email,Gift\nDonata,donata@penncloud,$50\nNobody,,$5\n"
        page.goto(origin + "/files/")
        upload = {"name": "donors.csv", "mimeType": "text/csv", "buffer": table.encode()}
        page.locator("input[type=file]").first.set_input_files(upload)
        expect(page.get_by_role("link", name="donors.csv").first).to_be_visible()
        page.goto(origin + "/mail/compose")
        page.locator("#subject").fill("Thank you, {{Name}}")
        with page.expect_response(lambda each: "/mail/save" in each.url):
            page.get_by_role("textbox", name="Message").press_sequentially("You gave {{gift}}.")

        page.goto(origin + "/mail/drafts")
        page.get_by_role("link", name="Send to each row").click()
        page.get_by_label("Draft or template").select_option(label="Thank you, {{Name}}")
        page.get_by_role("button", name="Choose from Files").click()
        page.get_by_label("donors.csv").check()
        page.get_by_role("button", name="Choose", exact=True).click()
        expect(page.get_by_label("Link to the table")).not_to_be_empty()
        self.check_page(sender)
        page.get_by_role("button", name="Show the preview").click()
        expect(page.locator("#preview")).to_contain_text("Thank you, Donata")
        self.check_page(sender)
        page.get_by_role("button", name="Send the emails").click()
        expect(page.locator("#merge")).to_contain_text("Sent: 1 of 1. Failed: 0. Skipped: 1.")
        self.check_page(sender)
        donor.page.goto(self.origin(donor) + "/mail")
        expect(donor.page.get_by_text("Thank you, Donata").first).to_be_visible()
