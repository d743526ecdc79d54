"""The pictures of the user guide. The method `_take_mail_merge` makes `docs/images/mail-merge.png`.

Each method adds the data that it needs to the demo cloud, so it also works alone. They run in the order
of this file, which begins with those that should show the demo's data unchanged.
"""

from __future__ import annotations

import json
from base64 import b64encode
from collections.abc import Collection
from datetime import UTC, date, datetime, timedelta
from pathlib import Path
from typing import Any, Final

from playwright.sync_api import Locator, Page, expect

from penncloud.cli.demo.samples import PASSWORD, PEOPLE
from tests.journeys.browser import PHONE, Chromium
from tests.journeys.camera import Camera, log_in
from tests.journeys.document_case import run_in_editor, source, text_box, wait_for_state
from tests.journeys.shared import VisitedCluster
from tests.journeys.sheet_page import choose, press, wait_for_grid
from tests.services.previews.pdf_forms import form_file

_MINUTES: Final = """# Minutes of the board

Present: **Ada**, **Grace** and **Linus**.

## Summer party

We meet in the garden on the last Friday of June.

- [x] Book the garden
- [ ] Send the invitations
"""
_CHECKLIST: Final = """# Opening night

Doors open at **six**, and the *engine* starts at seven.

| Task | Who |
|---|---|
| Welcome the guests | Ada |
| Run the engine | Grace |

- [x] Print the catalogue
- [ ] Test the lights
"""
_DONORS: Final = """First name,Email,Amount
Amara,amara@example.org,$250
Hiro,hiro@example.org,$80
Samir,samir@example.org,$40
"""
_PREFIX: Final = "_take_"


def _in_days(days: int) -> date:
    return datetime.now(UTC).date() + timedelta(days)


def _scroll_to(element: Locator) -> None:
    element.evaluate("(element) => element.scrollIntoView({ block: 'center' })")


def _wait_for_images(page: Page) -> None:
    for image in page.locator("img:visible").all():
        expect(image).not_to_have_js_property("naturalWidth", 0)


class UserPictures(Camera):
    """Does the usual tasks of the user guide as Ada, and takes a picture of each."""

    def __init__(self, cluster: VisitedCluster, browser: Chromium, target: Path) -> None:
        super().__init__(log_in(cluster, browser, PEOPLE[0]), target)
        self._cluster = cluster
        self._browser = browser

    def take(self, names: Collection[str]) -> None:
        for name, method in PICTURES.items():
            if name in names:
                self._save(name, method(self))

    def _take_mail(self) -> None:
        self._open("/mail/inbox/7")
        # The counts change when the open message has been marked as read.
        expect(self._page.get_by_role("link", name="Inbox 6 unread")).to_be_visible()

    def _take_chat(self) -> None:
        self._open("/chat/c/general")

    def _take_notifications(self) -> None:
        self._open("/notifications", 540)

    def _take_search(self) -> None:
        self._open("/search?q=Thursday", 560)

    def _take_home(self) -> None:
        self._open("/")

    def _take_phone(self) -> None:
        self._open("/mail/inbox", 640, PHONE[0])

    def _take_tasks(self) -> None:
        self._open("/tasks", 700)

    def _take_board(self) -> None:
        self._open("/tasks?list=lab~default&board=1", 600)

    def _take_files(self) -> None:
        self._open("/files/")

    def _take_team_folder(self) -> None:
        self._open("/files/lab/", 460)

    def _take_viewer(self) -> None:
        self._open("/files/Photos/", 600)
        self._page.locator('a[href*="turin-2"]').first.click()
        expect(self._page.locator(".viewer .next")).to_be_visible()
        _wait_for_images(self._page)

    def _take_sharing(self) -> Locator:
        return self._open_share_dialog("Photos")

    def _take_calendar(self) -> None:
        # The sample events are in the coming days.
        self._open(f"/calendar?view=week&date={_in_days(2)}")
        expect(self._page.locator(".ec-event").first).to_be_visible()

    def _take_meeting(self) -> None:
        self._open("/calendar?view=agenda", 640)
        link = self._page.locator('a[href*="/events/"]:has-text("Grant planning")').first
        self._page.goto(link.evaluate("(link) => link.href"))

    def _take_calendar_sharing(self) -> None:
        self._open("/calendar/default/sharing", 640)

    def _take_contacts(self) -> None:
        self._open("/contacts", 560)
        self._page.get_by_role("link", name="Amara Okafor").click()
        expect(self._page.get_by_role("heading", name="Amara Okafor")).to_be_visible()

    def _take_form(self) -> None:
        self._open("/forms", 620)
        self._page.get_by_role("link", name="Helpers for the exhibition").click()
        expect(self._page.get_by_role("link", name="Download as CSV")).to_be_visible()

    def _take_mail_filter(self) -> None:
        self._open("/mail/settings?section=filters", 480)

    def _take_shared_mailbox(self) -> None:
        self._open("/mail/@office", 680)
        self._page.locator(".message-row", has_text="Room for Thursday").first.click()
        expect(self._page.get_by_label("New internal note")).to_be_visible()

    def _take_mailing_list(self) -> None:
        self._open("/account/groups/seminar/list", 680)

    def _take_other_accounts(self) -> None:
        self._open("/mail/accounts", 400)
        self._page.get_by_label("Email address").fill("ada@university.example")

    def _take_migration(self) -> None:
        self._open("/account/moves/new?from=takeout", 620)

    def _take_mail_apps(self) -> None:
        self._open("/account/mail-apps", 600)

    def _take_file_apps(self) -> None:
        self._open("/account/file-apps", 600)

    def _take_language(self) -> None:
        self._open("/account", 520)
        _scroll_to(self._page.get_by_label("Date and number format"))

    def _take_offline(self) -> None:
        self._open("/account?section=devices", 460)
        _scroll_to(self._page.locator("#offline"))

    def _take_webhooks(self) -> None:
        self._open("/chat/c/general/webhooks", 480)

    def _take_spreadsheet(self) -> None:
        """Select a cell with a formula, so that the bar shows it."""
        self._open_budget()
        for column in "BCDE":
            press(self._page, "ArrowRight", f"{column}1")
        for row in (2, 3):
            press(self._page, "ArrowDown", f"E{row}")

    def _take_dropdown(self) -> None:
        self._open_budget(640)
        press(self._page, "ArrowRight", "B1")
        press(self._page, "ArrowDown", "B2")
        choose(self._page, "Data", "Data validation")
        dialog = self._page.get_by_role("dialog", name="Data validation")
        dialog.get_by_label("Cells", exact=True).fill("B2:B13")
        dialog.get_by_label("Options").fill("Ada\nGrace\nLinus\nMargaret")

    def _take_chart(self) -> None:
        self._open("/files/", 640)
        self._call("PUT", "/dav/Visitors.xlsx", b"")
        months = [["Month", "Adults", "Children"], ["May", 420, 180], ["June", 510, 260]]
        months += [["July", 640, 410], ["August", 580, 390]]
        self._call("PUT", "/api/v1/cells?path=/Visitors.xlsx&range=A1:C5", {"values": months})
        self._page.goto("/files/Visitors.xlsx?open=1")
        wait_for_grid(self._page)
        choose(self._page, "Insert", "Chart")
        self._page.get_by_label("Title", exact=True).fill("Visitors")
        self._page.keyboard.press("Tab")
        expect(self._page.locator("[data-charts]")).to_contain_text("Visitors")
        wait_for_state(self._page, "saved")

    def _take_document(self) -> None:
        page = self._page
        self._open("/file/edit?folder=root&name=notes.md", 520)
        wait_for_state(page, "saved")
        start = _MINUTES.index("last Friday")
        change = {
            "changes": {"from": 0, "to": len(source(page)), "insert": _MINUTES},
            "selection": {"anchor": start, "head": start + len("last Friday")},
        }
        text_box(page).focus()
        run_in_editor(page, f"view.dispatch({json.dumps(change)})")
        page.get_by_role("button", name="Comment on the selection").click()
        comments = page.get_by_role("region", name="Comments")
        comments.get_by_role("textbox").fill("Would Saturday suit more people?")
        comments.get_by_role("button", name="Comment", exact=True).click()
        expect(comments.get_by_role("button", name="Resolve", exact=True)).to_be_visible()
        wait_for_state(page, "saved")

    def _take_document_formatting(self) -> None:
        self._call("PUT", "/dav/Opening night.md", _CHECKLIST.encode())
        self._open("/file/edit?folder=root&name=Opening night.md", 540)
        wait_for_state(self._page, "saved")

    def _take_word(self) -> None:
        self._write_word_file("Invitation.docx", "We begin at six:\n- A tour\nA talk by Grace")

    def _take_word_spelling(self) -> None:
        self._write_word_file("Letter.docx", "You will recieve a ticket by email. ")
        self._page.reload()  # Words that were incomplete during the typing can still have marks.
        self._page.locator(".misspelled").click(button="right", force=True)
        expect(self._page.get_by_role("button", name="receive", exact=True)).to_be_visible()

    def _take_pdf(self) -> None:
        self._call("PUT", "/dav/Consent.pdf", form_file())
        self._open("/files/", 520)
        self._page.get_by_role("link", name="Consent.pdf", exact=True).click()
        self._page.get_by_role("link", name="Fill in and sign").click()
        self._page.locator(".annotationLayer [name=name]").fill("Ada Lovelace")
        self._page.locator("input[name=agrees]").check()

    def _take_file_templates(self) -> None:
        self._call("MKCOL", "/dav/Templates")
        self._call("PUT", "/dav/Templates/Minutes.md", _MINUTES.encode())
        self._open("/files/", 560)
        self._click("New")
        expect(self._page.locator("#new-menu").get_by_text("Minutes.md")).to_be_visible()
        _wait_for_images(self._page)

    def _take_guest(self) -> Locator:
        self._cluster.penncloud("share", "add", PEOPLE[0], "/Thesis", "amara@outside.example")
        return self._open_share_dialog("Thesis")

    def _take_public_link(self) -> Page:
        link = self._call("POST", "/api/v1/links", {"path": "/Photos"})
        visitor = self._visit(link["url"], 480)
        _wait_for_images(visitor)
        return visitor

    def _take_booking(self) -> Page:
        self._open("/calendar/booking-page")
        self._page.get_by_label("Title").fill("Office hours")
        self._click("Save")
        return self._visit(self._page.locator(".booking-link a").get_attribute("href"), 640)

    def _take_trash(self) -> None:
        events = "/api/v1/calendars/default/events"
        for title in ("Dinner with the speakers", "Guided tour"):
            event = self._call("POST", events, {"title": title, "start": f"{_in_days(3)}T18:00"})
            self._call("DELETE", f"{events}/{event['name']}")
        self._open("/trash", 460)

    def _take_chat_writing(self) -> None:
        self._open("/chat/c/compiler", 560)
        self._page.get_by_role("textbox", name="Message").click()
        self._page.keyboard.type("The **new cards** have arrived, @gr")
        expect(self._page.get_by_role("option", name="Grace Hopper")).to_be_visible()

    def _take_poll(self) -> None:
        question = {"question": "Where do we have lunch?", "options": ["Canteen", "Park", "Pizza"]}
        poll = self._call("POST", "/api/v1/chat/channels/lab/polls", question)["poll"]
        for user, option in zip(PEOPLE, "2213", strict=True):
            vote = {"values": {"vote": [option]}}
            self._call("PUT", f"/api/v1/forms/{poll}/answer", vote, user=user)
        self._open("/chat/c/lab", 600)
        expect(self._page.locator(".poll strong")).to_have_text(["1", "2", "1"])

    def _take_call(self) -> None:
        self._open(self._call("POST", "/api/v1/call-rooms", {})["url"], 640, 960)
        expect(self._page.locator(".is-own.has-video")).to_be_visible()

    def _take_form_requests(self) -> None:
        questions = [
            {"id": "purpose", "kind": "text", "title": "Purpose"},
            {"id": "amount", "kind": "text", "title": "Amount"},
        ]
        design = {"title": "Expenses", "needs_approval": True, "questions": questions}
        form = self._call("POST", "/api/v1/forms", {"design": design})["id"]
        claims = (("Punched cards", "$84.75"), ("Coffee", "$36.80"), ("Posters", "$228.40"))
        for user, (purpose, amount) in zip(PEOPLE[1:], claims, strict=True):
            values = {"purpose": [purpose], "amount": [amount]}
            self._call("PUT", f"/api/v1/forms/{form}/answer", {"values": values}, user=user)
        self._open("/forms", 520)
        self._page.get_by_role("link", name="Expenses").first.click()
        self._page.get_by_role("link", name="Responses", exact=True).click()
        expect(self._page.get_by_role("link", name="Review")).to_have_count(3)

    def _take_mail_templates(self) -> None:
        self._write_draft("Opening hours", "The exhibition is open daily from ten to six.")
        self._click("Templates")
        self._click("Save as template…")
        self._page.locator("#save-template").get_by_label("Subject").press("Enter")
        expect(self._page.locator("#status")).to_have_text("Template saved.")
        self._click("Templates")
        expect(self._page.locator("#template-choices")).to_contain_text("Opening hours")

    def _take_mail_merge(self) -> None:
        page, subject = self._page, "Thank you, {{First name}}"
        self._call("PUT", "/dav/Donors.csv", _DONORS.encode())
        self._write_draft(subject, "Your gift of {{Amount}} has arrived.")
        self._open("/mail/drafts", 600)
        page.get_by_role("link", name="Send to each row").click()
        page.locator("select[name=message]").select_option(label=subject)
        self._click("Choose from Files")
        page.get_by_label("Donors.csv").check()
        self._click("Choose")
        expect(page.get_by_label("Link to the table")).not_to_be_empty()
        self._click("Show the preview")
        expect(page.frame_locator("#preview iframe").locator("body")).to_contain_text("$250")

    def _take_delegation(self) -> None:
        self._open("/mail/delegates", 600)
        self._page.get_by_label("Colleague", exact=True).fill(PEOPLE[1])
        self._page.get_by_label("Last day").fill(str(_in_days(14)))
        self._click("Give access")
        expect(self._page.get_by_role("button", name="End access")).to_be_visible()

    def _take_applications(self) -> None:
        for name in ("Wiki", "Notebooks"):
            callback = f"--redirect-uri=https://{name.lower()}.example.org/callback"
            self._cluster.penncloud("app", "add", name, callback, "--all-users")
        self._open("/", 460)

    def _open_share_dialog(self, name: str) -> Locator:
        self._open("/files/")
        self._page.locator(f'tr[data-name="{name}"]').hover()
        self._page.get_by_role("button", name=f"Share {name}").click()
        dialog = self._page.get_by_role("dialog", name=f"Share “{name}”")
        expect(dialog.get_by_label("Add people")).to_be_visible()
        return dialog

    def _open_budget(self, height: int = 760) -> None:
        self._open("/files/Exhibition budget.xlsx?open=1", height)
        wait_for_grid(self._page)

    def _write_word_file(self, name: str, ending: str) -> None:
        page = self._page
        self._open("/files/", 560)
        self._click("New")
        page.locator("#new-menu").get_by_role("button", name="New Word document").click()
        page.get_by_label("Name", exact=True).fill(name)
        self._click("Create")
        wait_for_state(page, "saved")
        expect(page.get_by_role("textbox", name="Document content")).to_be_focused()
        page.keyboard.press("Control+b")
        page.keyboard.type("Dear friends of the engine,")
        page.keyboard.press("Control+b")
        page.keyboard.press("Enter")
        page.keyboard.type(f"Our exhibition opens on Friday. {ending}")
        page.keyboard.press("Control+s")
        wait_for_state(page, "saved")

    def _write_draft(self, subject: str, text: str) -> None:
        self._open("/mail/compose", 640)
        self._page.locator("#subject").fill(subject)
        with self._page.expect_response(lambda each: "/mail/save" in each.url):
            self._page.get_by_role("textbox", name="Message").press_sequentially(text)

    def _click(self, button: str) -> None:
        self._page.get_by_role("button", name=button, exact=True).click()

    def _visit(self, url: str | None, height: int) -> Page:
        """Open a public link in a browser that is not logged in."""
        size = {"width": 1280, "height": height}
        base = self._cluster.frontend_url(1)
        page = self._browser.visitor("visitor", base_url=base, locale="en-US", viewport=size).page
        page.goto(url)
        return page

    def _call(self, method: str, path: str, data: object = None, *, user: str = PEOPLE[0]) -> Any:
        """Send a request to the API or to WebDAV. Return its JSON, if it has any."""
        login = b64encode(f"{user}:{PASSWORD}".encode()).decode()
        headers = {"authorization": f"Basic {login}"}
        response = self._page.request.fetch(path, method=method, headers=headers, data=data)
        assert response.ok, f"{method} {path}: {response.text()}"
        return response.json() if "json" in response.headers.get("content-type", "") else None


# Each method returns the part of the page or the other tab to take, or None for Ada's whole tab.
PICTURES: Final = {
    name.removeprefix(_PREFIX).replace("_", "-"): method
    for name, method in vars(UserPictures).items()
    if name.startswith(_PREFIX)
}
