"""Pages on bad connections: they are used before their scripts are loaded, and requests fail."""

from __future__ import annotations

import re
import smtplib
from collections.abc import Iterator
from contextlib import contextmanager
from email.message import EmailMessage

from playwright.sync_api import FilePayload, Page, Route, expect

from tests.journeys.browser import intercept, wait_for
from tests.journeys.files_case import store_files
from tests.journeys.mail_case import MailCase
from tests.journeys.scriptless import (
    in_session_of,
)
from tests.tiers import second_tier

# Drops a file that the browser cannot read, for example because it was deleted meanwhile.
_DROP_UNREADABLE = """() => {
  DataTransferItem.prototype.webkitGetAsEntry = () => ({
    name: "x.txt",
    isFile: true,
    file: (resolve, reject) => reject(new DOMException("The file could not be read.")),
  });
  const dataTransfer = new DataTransfer();
  dataTransfer.items.add(new File(["x"], "x.txt"));
  document.body.dispatchEvent(new DragEvent("drop", { bubbles: true, dataTransfer }));
}"""


@second_tier
class BadConnectionJourney(MailCase):
    @contextmanager
    def without_scripts(self, page: Page, url: str) -> Iterator[None]:
        """Open a page whose scripts are loaded at the end of the block."""
        waiting: list[Route] = []
        pattern = "**/static/*/{js/core/http,joined/common}.js"  # all others need this one
        page.route(pattern, waiting.append)
        page.goto(url, wait_until="commit")
        # A request that arrives after the loop below would never be continued.
        wait_for(page, lambda: waiting, "the request for the script")
        yield
        for route in waiting:
            route.continue_()
        # Requests for other scripts can get lost if the interception ends while they are under way.
        page.wait_for_load_state()
        page.unroute(pattern)

    def test_files_before_the_scripts_are_loaded(self) -> None:
        """Clicks and input take effect once the scripts are loaded."""
        visitor = self.new_user("benno")
        page, url = visitor.page, self.origin(visitor) + "/files/"
        with self.without_scripts(page, url):
            page.get_by_role("button", name="New", exact=True).click()
        with page.expect_file_chooser() as chooser:
            page.locator("#new-menu").get_by_role("button", name="Upload files").click()
        files: list[FilePayload] = [
            {"name": name, "mimeType": "text/plain", "buffer": b"x"} for name in ("a.txt", "b.txt")
        ]
        chooser.value.set_files(files)
        for file in files:
            expect(page.locator(f'tr[data-name="{file["name"]}"]')).to_be_visible()
        with self.without_scripts(page, url):
            page.get_by_role("checkbox", name="Select all").check()
            page.get_by_label("Search files").fill("b.t")
        expect(page.get_by_text("2 selected")).to_be_visible()
        expect(page.get_by_role("group", name="Files").get_by_role("option")).to_be_visible()

    def test_mail_before_the_scripts_are_loaded(self) -> None:
        """The draft is saved, and the field in which the user writes keeps the focus."""
        visitor = self.new_user("bodo")
        page = visitor.page
        with self.without_scripts(page, self.origin(visitor) + "/mail/compose"):
            page.get_by_role("button", name="Cc Bcc").click()
            page.get_by_label("To", exact=True).fill("bodo")
        expect(page.get_by_label("Bcc")).to_be_visible()
        expect(page.get_by_label("To", exact=True)).to_be_focused()
        expect(page.get_by_text("Draft saved")).to_be_visible()

    def test_problems_with_files_are_shown(self) -> None:
        visitor = self.new_user("berta")
        page = visitor.page
        store_files(in_session_of(visitor), {"Letters/": b""})
        page.goto(self.origin(visitor) + "/files/")
        page.evaluate(_DROP_UNREADABLE)
        failed = page.locator('[data-uploads] [data-state="failed"]', has_text="x.txt")
        expect(failed).to_contain_text("The file could not be read.")
        # The console can report the response later than the page.
        self.enterContext(visitor.ignoring("status of 404"))
        other = visitor.context.new_page()
        other.goto(self.origin(visitor) + "/files/Letters")
        page.locator('tr[data-name="Letters"]').hover()
        page.get_by_role("button", name="Delete Letters").click()
        expect(other.get_by_role("alert")).to_contain_text("has been deleted")
        expect(other.get_by_role("heading", name="Files")).to_be_visible()

    def test_problems_with_mail_are_shown(self) -> None:
        """The page reports an attachment that cannot be saved, and text that cannot be converted."""
        visitor = self.new_user("birte")
        page = visitor.page
        message = EmailMessage()
        message["From"], message["To"] = "nils@example.org", "birte@penncloud"
        message["Subject"] = "Question"
        message.set_content("Text")
        for name in ("a.txt", "b.txt"):
            message.add_attachment(name, filename=name)
        with smtplib.SMTP("127.0.0.1", self.cluster.smtp_port) as smtp:
            smtp.send_message(message)
        page.goto(self.origin(visitor) + "/mail")
        self.line(page, "Question").click()
        # The console can report a failed request later than the page.
        self.enterContext(visitor.ignoring("ERR_FAILED"))
        intercept(page, "**/save", lambda route: route.abort())
        page.get_by_role("button", name="Save a.txt to Files").click()
        page.get_by_role("button", name="Save here").click()
        expect(page.locator("#notices")).to_contain_text("The server cannot be reached.")
        page.goto(page.url + "/reply")
        text = page.get_by_role("textbox", name="Message")
        text.press_sequentially("Yes")
        page.get_by_role("link", name="Edit recipients").click()
        expect(page.get_by_label("To", exact=True)).to_be_editable()
        expect(text).to_contain_text("Yes")
        intercept(page, "**/mail/convert", lambda route: route.abort())
        page.get_by_role("button", name="Plain text").click()
        expect(page.get_by_role("alert").first).to_have_text("The server cannot be reached.")
        page.unroute("**/mail/convert")
        page.get_by_role("button", name="Plain text").click()
        expect(page.locator("textarea#text")).to_have_value(re.compile("^Yes"))
