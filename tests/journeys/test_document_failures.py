"""Five browsers and two sync clients edit one file while servers are killed."""

import contextlib
import itertools
from base64 import b64encode
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from http.client import HTTPException
from pathlib import Path
from threading import Event
from urllib.request import Request, urlopen

from tests.disasters import disaster
from tests.journeys.browser import wait_for
from tests.journeys.document_case import DocumentJourney, run_in_editor, source, wait_for_state
from tests.journeys.journey import PASSWORD
from tests.tiers import second_tier
from tests.waiting import PATIENCE_S
from tests.web.nextcloud.device import PROGRAM, Device

NAMES = ("ann", "writer1", "writer2", "writer3", "writer4")
TEXT = "first:\nsecond:\nthird:\n"
# Inserts words that differ from all others, at the ends of the lines in turn.
_TYPE = """(window.typed ??= [], window.typing = setInterval(() => {
  typed.push(`NAME-é😀${typed.length}.`);
  view.dispatch({changes: {from: view.state.doc.line(1 + typed.length % 3).to, insert: ` ${typed.at(-1)}`}});
}, 400))"""


def with_word(content, word):
    return content.replace(b"second:", f"second: {word}".encode())


class DavWriter:
    """Adds words with conditional PUTs. Those without an answer are `uncertain`."""

    def __init__(self, url):
        self.confirmed, self.uncertain, self.stopped = [], [], Event()
        self._url, self._written = url + "dav/Plan.md", b""

    def request(self, method, content=None, headers=()):
        login = {"Authorization": b"Basic " + b64encode(f"ann:{PASSWORD}".encode())}
        request = Request(self._url, content, login | dict(headers), method=method)
        with urlopen(request, timeout=PATIENCE_S) as answer:
            return answer.read(), answer.headers["ETag"]

    def run(self):
        for number in itertools.count():
            with contextlib.suppress(OSError, HTTPException):
                self._add(f"dav-{number}.")
            if self.stopped.wait(1.5):
                return

    def _add(self, word):
        content, etag = self.request("GET")
        # On a slow machine, PUTs without a break would win against each save.
        if content != self._written:
            self._written = with_word(content, word)
            self.uncertain.append(word)
            self.request("PUT", self._written, {"If-Match": etag})
            self.confirmed.append(self.uncertain.pop())


@second_tier
@disaster
class FailureJourney(DocumentJourney):
    store = "replicas"
    skip = None if PROGRAM else "needs nextcloudcmd (apt install nextcloud-desktop-cmd)"

    def setUp(self):
        super().setUp()
        self.visitors = [self.new_user(name) for name in NAMES]
        self.pages = [each.page for each in self.visitors]
        self.put(self.visitors[0], TEXT)
        for name in NAMES[1:]:
            self.share(self.visitors[0], name, can_edit=True)
        for each in self.visitors:
            self.enterContext(each.ignoring("WebSocket", "status of 50", "net::ERR"))
            each.page.goto(self.cluster.url + "file/edit?folder=root&name=Plan.md")
            wait_for_state(each.page, "saved")
        self.dav = DavWriter(self.cluster.url)
        self.device = Device(Path(self.mktemp()).absolute(), self.cluster.url, PASSWORD)
        self.device.sync()
        self.synced = []

    def test_all_end_with_the_same_text_that_has_each_confirmed_edit_once(self):
        self.edit_on_device()
        self.device.sync()
        self.type_while_servers_are_killed()
        typed = [x for page in self.pages for x in page.evaluate("clearInterval(typing), typed")]
        self.wait_for_agreement()
        self.device.sync()
        self.wait_for_agreement()
        self.edit_on_device()
        self.device.sync()
        text = self.wait_for_agreement()

        words, files = Counter(text.split()), self.device.contents()
        self.assertEqual(files.pop("Plan.md").decode(), text)
        # If both sides have changed, nextcloudcmd uploads nothing, and keeps its text as a local copy.
        in_copies = set(b" ".join(files.values()).decode().split()) & set(self.synced[1:-1])
        confirmed = Counter([*TEXT.split(), *typed, *self.dav.confirmed, *self.synced])
        self.assertEqual(set(confirmed - words) - in_copies, set(), "lost")
        self.assertEqual(words - confirmed - Counter(self.dav.uncertain), {}, "repeated or damaged")

    def type_while_servers_are_killed(self):
        for name, page in zip(NAMES, self.pages, strict=True):
            run_in_editor(page, _TYPE.replace("NAME", name))
        http, storage = self.cluster.document.http, self.cluster.document.storage
        with ThreadPoolExecutor() as pool:
            writing = pool.submit(self.dav.run)
            try:
                for server in (storage[0], http[0], storage[1], http[1], storage[2]):
                    self.edit_on_device()
                    with self.device.start():
                        self.kill(server.id)
                    self.wait_for_progress()
            finally:
                self.dav.stopped.set()
            writing.result()

    def edit_on_device(self):
        self.synced.append(f"device-{len(self.synced)}.")
        self.device.write("Plan.md", with_word(self.device.contents()["Plan.md"], self.synced[-1]))

    def kill(self, server):
        cluster, old = self.cluster, self.cluster.pid(server)
        cluster.kill(server)

        def runs_again():
            pid = next(x.pid for x in cluster.document.servers if x.id == server)
            return pid not in (old, None) and cluster.is_listening(server)

        wait_for(self.pages[0], runs_again, f"the restart of {server}")

    def wait_for_progress(self):
        """Wait until WebDAV has written again, and the file has everybody's latest word."""
        latest = {page.evaluate("typed.at(-1) ?? 'first:'") for page in self.pages}
        count = len(self.dav.confirmed)
        wait_for(self.pages[0], lambda: len(self.dav.confirmed) > count, "a PUT")
        wait_for(self.pages[0], lambda: latest <= set(self.file_text().split()), "the file")

    def file_text(self):
        with contextlib.suppress(OSError, HTTPException):
            return self.dav.request("GET")[0].decode()
        return ""

    def wait_for_agreement(self):
        def common_text():
            texts = {*map(source, self.pages), self.file_text()}
            return len(texts) == 1 and texts.pop()

        for page in self.pages:
            wait_for_state(page, "saved")
        return wait_for(self.pages[0], common_text, "the same text everywhere")
