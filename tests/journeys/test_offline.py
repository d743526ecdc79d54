"""Reading and writing in a tunnel. A relay cuts the network, so the service worker has none either."""

from __future__ import annotations

import json
import re
from datetime import UTC, datetime, timedelta

from playwright.sync_api import expect

from tests.journeys.browser import wait_for
from tests.journeys.journey import PASSWORD
from tests.journeys.mail_case import MailCase
from tests.journeys.relay import Relay
from tests.processes.user import User
from tests.tiers import second_tier
from tests.waiting import PATIENCE_S
from tests.web.api.case import basic

_HAS_WORKER = "navigator.serviceWorker.controller?.scriptURL.endsWith('&copy')"
_HAS_COPY = "caches.has('device-copy')"
_CONTACTS = """async () => {
  const html = await (await caches.match("/offline/kept/contacts?key=default")).text();
  return [...html.matchAll(/<summary><bdi>([^<]*)/g)].map((each) => each[1]);
}"""
_HAS_FILE = """async () => {
  const index = await (await caches.match("/offline/kept/index")).json();
  return !index.missing && Object.keys(index.items).some((each) => each.includes("/files/"));
}"""


class Tunnel(Relay):
    """`state` is "open", "cut" or "silent". The first answer for each action of an outbox is lost."""

    def __init__(self, port):
        super().__init__(port)
        self.state = "open"
        self.actions = set()
        self._doomed = set()

    def passes_to_server(self, client, data):
        if self.state == "cut":
            raise ConnectionResetError
        if new := set(re.findall(rb"(?i)x-action-id: (\w+)", data)) - self.actions:
            self.actions |= new
            self._doomed.add(client)
        return self.state == "open"

    def passes_to_client(self, client, data):
        if self.state == "cut" or client in self._doomed:
            raise ConnectionResetError
        return self.state == "open"


@second_tier
class OfflineJourney(MailCase):
    service_workers = "allow"

    def test_what_is_done_in_a_tunnel_happens_once_and_the_copy_ends_with_the_session(self):
        self.tunnel = self.enterContext(Tunnel(self.cluster.document.lb[0].port))
        self.visitor = self.new_user("tunde", self.tunnel.url)
        self.page = self.visitor.page
        self.elsewhere = User(self.cluster.url, "tunde", timeout_s=PATIENCE_S)
        self.enterContext(self.visitor.ignoring("Failed to load resource", "fetching the script"))
        self.add_data()
        self.allow_copy()
        self.change_contacts()
        self.reload_while_writing()
        self.act_on_open_pages()
        self.read_and_write()
        self.leave_tunnel()
        self.end_session()

    def api(self, path, body=None):
        data = json.dumps(body).encode() if body else b""
        headers = {
            "Authorization": basic("tunde", PASSWORD),
            "Content-Type": "application/json",
        }
        answer = self.elsewhere.request(
            "POST" if body else "GET", f"/api/v1{path}", [data], headers
        )
        self.assertLess(answer.status, 300, answer.body)
        return json.loads(answer.body)

    def post(self, path, form):
        headers = {"Content-Type": "application/x-www-form-urlencoded"}
        self.assertLess(self.elsewhere.request("POST", path, [form.encode()], headers).status, 400)

    def open(self, path):
        self.page.goto(self.tunnel.url + path)

    def press(self, name):
        self.page.get_by_role("button", name=name, exact=True).click()

    def follow(self, name):
        self.page.get_by_role("link", name=name).click()

    def sees(self, text):
        expect(self.page.get_by_text(text)).to_be_visible()

    def add_data(self):
        self.elsewhere.log_in(PASSWORD)
        self.elsewhere.upload("ticket.txt", b"Seat 42")
        for title in ("Pack", "Water"):
            self.post("/calendar/tasks", f"title={title}")
        for subject in ("Timetable", "Advert"):
            self.api("/mail/send", {"to": ["tunde"], "subject": subject, "html": "<b>At nine</b>"})
        start = (datetime.now(UTC) + timedelta(1)).isoformat(timespec="seconds")
        self.api("/calendars/default/events", {"title": "Arrival", "start": start})
        self.api("/contacts/books/default/contacts", {"full_name": "Hotel Alpina"})
        self.post("/chat/new", "name=tunnel-trip&private=1")
        self.api("/chat/channels/tunnel-trip/messages", {"text": "Where **are** you?"})

    def allow_copy(self):
        page = self.page
        self.open("account?section=devices")
        self.assertFalse(page.evaluate(_HAS_COPY))
        page.get_by_role("switch", name="Keep an offline copy").click()
        self.press("Choose files")
        page.get_by_role("dialog").get_by_text("ticket.txt").click()
        self.press("Choose")
        self.sees("The offline copy is complete")
        wait_for(page, lambda: page.evaluate(_HAS_FILE) and page.evaluate(_HAS_WORKER), "the copy")
        self.check_page(self.visitor)

    def change_contacts(self):
        for name in ("Zug", "Bahn"):
            self.api("/contacts/books/default/contacts", {"full_name": name})
        with self.page.expect_request(re.compile("items/contacts.*since=")):
            self.open("mail")
        expected = ["Bahn", "Hotel Alpina", "Zug"]
        wait_for(self.page, lambda: self.page.evaluate(_CONTACTS) == expected, "the merged rows")

    def reload_while_writing(self):
        self.open("mail/compose?to=tunde&text=Half")
        self.page.get_by_label("Subject").fill("Unfinished")
        self.sees("Draft saved")
        self.tunnel.state = "cut"
        self.page.reload()
        expect(self.page.get_by_label("Subject")).to_have_value("Unfinished")
        expect(self.page.get_by_role("textbox", name="Message")).to_have_value(re.compile("Half"))
        self.press("Discard")
        self.sees("Nothing is waiting")
        self.tunnel.state = "open"

    def act_on_open_pages(self):
        tasks, self.other_tab = self.visitor.context.new_page(), self.visitor.context.new_page()
        tasks.goto(self.tunnel.url + "tasks")
        self.other_tab.goto(self.tunnel.url + "mail/compose?to=tunde&subject=Begun&text=before")
        self.open("mail/inbox/2")
        self.line(self.page, "Advert").wait_for()
        self.tunnel.state = "cut"
        self.page.keyboard.press("e")
        self.sees("1 item in the outbox")
        tasks.get_by_label("Done: Pack").click()
        self.sees("2 items in the outbox")
        tasks.close()
        self.other_tab.get_by_role("button", name="Send", exact=True).click()
        self.sees("3 items in the outbox")

    def read_and_write(self):
        page = self.page
        self.open("mail")
        self.sees("Last updated")
        expect(page.get_by_role("listitem")).to_have_text([re.compile("Timetable")])
        self.check_page(self.visitor)
        self.follow("Timetable")
        page.get_by_text("Reply", exact=True).click()
        page.get_by_role("textbox", name="Message").fill("I will be late")
        page.reload()
        expect(page.frame_locator("iframe").get_by_text("At nine")).to_be_visible()
        expect(page.get_by_role("textbox", name="Message")).to_have_value("I will be late")
        self.check_page(self.visitor)
        self.press("Send")
        self.follow("Timetable")
        self.press("Archive")
        self.follow("New message")
        page.get_by_label("To", exact=True).fill("no-such-person")
        page.get_by_label("Subject").fill("Corrected")
        page.get_by_role("textbox", name="Message").fill("Keep these words")
        self.press("Send")

        self.open("chat/c/tunnel-trip")
        page.get_by_role("textbox", name="Message").fill("In a tunnel")
        self.press("Send")
        self.sees("Waiting for a connection")
        self.check_page(self.visitor)
        for part, text in (("Calendar", "Arrival"), ("Contacts", "Alpina"), ("Tasks", "Water")):
            self.follow(part)
            self.sees(text)
            self.check_page(self.visitor)
        page.get_by_label("Done: Water").click()
        self.open("files/")
        expect(self.page.get_by_role("link", name="ticket.txt")).to_be_visible()
        expect(self.page.locator("#missing")).to_be_hidden()
        self.follow("Files")
        self.follow("ticket.txt")
        self.sees("Seat 42")

    def leave_tunnel(self):
        page = self.page
        self.tunnel.state = "open"
        self.open("offline/outbox")
        expect(page.locator("#outbox .problem")).to_contain_text("no-such-person")
        expect(page.locator("#outbox form")).to_have_count(1)
        expect(page.get_by_role("textbox", name="Message")).to_have_value("Keep these words")
        self.check_page(self.visitor)
        with page.expect_event("dialog", lambda dialog: dialog.dismiss() or True) as warning:
            self.log_out(page)
        self.assertIn("1 item has not been sent", warning.value.message)
        page.get_by_label("To", exact=True).fill("tunde")
        self.press("Send")
        self.sees("Nothing is waiting")
        self.assertEqual(len(self.tunnel.actions), 9)
        wait_for(page, lambda: len(self.inbox()) >= 3, "the mail")
        self.assertEqual(self.inbox(), ["Begun", "Corrected", "Re: Timetable"])
        self.assertEqual(
            str(self.api("/chat/channels/tunnel-trip/messages")).count("In a tunnel"), 1
        )
        self.assertNotIn(b"Done: ", self.elsewhere.get("/offline/items/calendars?key=tasks"))

    def inbox(self):
        listed = self.api("/mail/mailboxes/tunde/folders/inbox/messages")
        return sorted(each["subject"] for each in listed["messages"])

    def end_session(self):
        page = self.page
        self.other_tab.close()
        self.tunnel.state = "silent"
        self.open("calendar")
        self.sees("Last updated")
        self.elsewhere.change_password(PASSWORD, PASSWORD + "!")
        self.tunnel.state = "open"
        page.evaluate("dispatchEvent(new Event('online'))")
        expect(page.get_by_role("heading", name="Log in")).to_be_visible()
        self.assertFalse(page.evaluate(_HAS_COPY))
