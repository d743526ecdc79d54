"""The machine of open pages loses power: it has executed their requests, but no answer arrives."""

import contextlib
import select
import socket
import socketserver
import threading

from playwright.sync_api import expect

from tests.journeys.browser import wait_for
from tests.journeys.editor_case import EditorJourney
from tests.journeys.mail_case import MailCase

CHANGES = (b"POST /mail/send", b"/messages HTTP", b"PUT /file/content", b"POST /calendar/new")
# Returns the seconds at which a stream without pulses tries to connect, if no attempt is answered.
ATTEMPTS = """async (isReachable) => {
  const main = document.querySelector("script[src*='documents/main.js']").src;
  const { EventStream } = await import(new URL("../event-stream.js", main));
  const [real, timers, attempts] = [{ setTimeout, clearTimeout, fetch, EventSource }, [], []];
  let now = 0;
  Object.assign(window, {
    setTimeout: (run, ms) => timers.push({ run, at: now + ms / 1000 }) - 1,
    clearTimeout: (id) => delete timers[id],
    fetch: () => new Promise(() => {}),
    EventSource: class extends EventTarget {
      static OPEN = 1;
      number = attempts.push(now);
      close() {}
    },
  });
  const stream = new EventStream(() => {});
  stream.subscribe("mail", "");
  stream.connectionLost(0);
  for (; now < 50; now++) {
    if (isReachable && now % 3 === 0) stream.retryEarly();
    for (const [id, timer] of timers.entries()) {
      if (timer?.at <= now && delete timers[id]) timer.run();
    }
  }
  Object.assign(window, real);
  return attempts;
}"""
# Lets the stream count as lost, and notes when the page tells the worker that a server answers.
REPORT = """async () => {
  const main = document.querySelector("script[src*='documents/main.js']").src;
  (await import(new URL("../http.js", main))).link.isConnected = false;
  MessagePort.prototype.postMessage = (message) => (window.isReported ||= message?.kind === "reachable");
}"""


class Relay(socketserver.ThreadingTCPServer):
    """Forwards connections to a port. Those in `silent` get nothing more, and stay open."""

    daemon_threads = True

    def __init__(self, port):
        super().__init__(("127.0.0.1", 0), None)
        self.port = port
        self.streams, self.silent, self.changes = set(), set(), []

    def finish_request(self, client, _):
        with (
            contextlib.suppress(OSError),
            socket.create_connection(("127.0.0.1", self.port)) as server,
        ):
            while True:
                source = select.select([client, server], [], [])[0][0]
                if not (data := source.recv(65536)):
                    return
                if source is client:
                    self.silence_first_attempt(client, data)
                    server.sendall(data)
                elif client not in self.silent:
                    if b"event: pulse" in data:
                        self.streams.add(client)
                    client.sendall(data)

    def silence_first_attempt(self, client, data):
        for change in CHANGES:
            if change in data.partition(b"\n")[0]:
                if change not in self.changes:
                    self.silent.add(client)
                self.changes.append(change)


class SilenceJourney(MailCase):
    def test_pages_reconnect_and_repeat_their_changes_without_doubling_them(self):
        relay = self.enterContext(Relay(self.cluster.document.lb[0].port))
        threading.Thread(target=relay.serve_forever).start()
        self.addCleanup(relay.shutdown)
        url = f"http://localhost:{relay.server_address[1]}/"
        visitor = self.new_user("silas", url)
        mail, chat, files, calendar = pages = [visitor.context.new_page() for _ in range(4)]
        paths = ("mail/compose", "chat/with/silas", "files/", "calendar")
        for page, path in zip(pages, paths, strict=True):
            page.goto(url + path)
        mail.get_by_label("To", exact=True).fill("silas")
        mail.get_by_label("Subject").fill("Only once")
        chat.get_by_label("Message", exact=True).fill("Only once")
        calendar.get_by_role("link", name="New event").click()
        calendar.get_by_label("Title").fill("Only once")
        with files.expect_file_chooser() as chooser:
            files.get_by_role("button", name="Upload", exact=True).click()

        chooser.value.set_files({"name": "once.txt", "mimeType": "text/plain", "buffer": b"x"})
        mail.get_by_role("button", name="Send").click()
        chat.get_by_label("Message", exact=True).press("Enter")
        calendar.get_by_role("button", name="Save").click()
        wait_for(mail, lambda: set(relay.changes) == set(CHANGES), "the requests")
        relay.streams.clear()
        wait_for(mail, lambda: relay.streams, "a pulse")
        relay.silent.update(relay.streams)

        expect(mail.get_by_role("status").filter(has_text="sent")).to_be_visible()
        expect(files.locator("[data-uploads]")).to_contain_text("1 file uploaded")
        expect(calendar.get_by_label("Title")).to_be_hidden()
        wait_for(chat, lambda: relay.changes.count(b"/messages HTTP") > 1, "the repetition")
        self.deliver("silas@penncloud", ["Afterwards"])
        expect(self.line(mail, "Afterwards")).to_be_visible()
        for page in pages:
            expect(page.locator("[data-connection]")).to_be_hidden()
            page.reload()
        expect(mail.locator(".message-list .subject")).to_have_count(2)
        expect(self.line(mail, "Only once")).to_be_visible()
        expect(chat.locator(".message[data-id]", has_text="Only once")).to_have_count(1)
        expect(files.locator("tr[data-name^=once]")).to_have_count(1)
        expect(calendar.get_by_role("button", name="Only once")).to_have_count(1)


class ReconnectionJourney(EditorJourney):
    def test_unanswered_attempts_are_given_up_and_sooner_if_the_editor_is_connected(self):
        self.open_editor("silretry")
        self.assertEqual(self.page.evaluate(ATTEMPTS, arg=False), [0, 6, 13, 22, 35, 48])
        early = self.page.evaluate(ATTEMPTS, arg=True)
        self.assertEqual(early, [0, 6, 9, 12, 15, 18, 21, 24, 31, 40])
        self.page.evaluate(REPORT)
        wait_for(self.page, lambda: self.page.evaluate("window.isReported"), "the report")
