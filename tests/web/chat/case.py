"""Base classes of the tests of the chat's pages and live events."""

import json
import re

from twisted.internet.defer import Deferred
from twisted.internet.testing import MemoryReactorClock
from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.chat.model import GENERAL_ID
from penncloud.web.chat._rendering import rendered
from tests.harness.chat import say
from tests.harness.costs import CountingTable
from tests.web.api.case import ApiCase, basic
from tests.web.core.stream_request import StreamRequest
from tests.web.frontend import start_frontend

PAGE = f"/chat/c/{GENERAL_ID}"


def shown(html):
    return re.findall(r'<article class="message[^"]*" data-id="([^"]+)"', html)


class MessagesCase(ApiCase):
    async def log_in(self, name):
        browser = self.frontend.browser()
        await browser.log_in(name)
        await browser.get("/account")
        return browser

    async def ask(self, browser, path, body=None):
        """Send a request like the scripts, and return status and JSON."""
        headers = {"x-csrf-token": browser.csrf, "content-type": "application/json"}
        data = None if body is None else json.dumps(body).encode()
        answer = await browser.send("POST" if data else "GET", path, data, headers)
        return answer.status, json.loads(answer.body)

    async def fill(self, count, thread=""):
        return [(await say(self.cloud, "grace", f"n{x}", thread=thread)).id for x in range(count)]


class ComposingCase(ApiCase):
    """The private channel `lab`, with ada and grace."""

    async def begin(self):
        self.chat, self.grace = self.cloud.chat, self.client(basic("grace"))
        self.access = await self.chat.channels.create("ada", "lab", is_private=True)
        await self.chat.channels.add(self.access, ["grace"])
        self.browser = await self.log_in("ada")

    async def log_in(self, name):
        browser = self.frontend.browser()
        await browser.log_in(name)
        return browser

    async def script(self, path, body, method="POST"):
        headers = {"x-csrf-token": self.browser.csrf, "accept": "application/json"}
        body = body if isinstance(body, bytes) else json.dumps(body).encode()
        headers["content-type"] = "application/json"
        answer = await self.browser.send(method, f"/chat/c/lab/{path}", body, headers)
        return answer.status, json.loads(answer.body)

    async def send(self, name, content):
        """Send a file as the page does, and return its description and the HTML of the message."""
        status, file = await self.script(f"attachments?name={name}", content)
        self.assertEqual(status, 200, file)
        self.message = await self.chat.messages.post(
            self.access, "", file["id"], attachments=[file["id"]]
        )
        [html] = await rendered(self.frontend.context, self.access.channel, [self.message])
        return file, html


def received(request):
    """Return name and data of the events since the last call, without heartbeats."""
    blocks = [each.decode().split("\n") for each in request.sent if each.startswith(b"id:")]
    request.sent.clear()
    events = [(lines[1][7:].partition(":")[0], json.loads(lines[2][6:])) for lines in blocks]
    return [each for each in events if each[0] != "beat"]


class LiveCase(SynchronousTestCase):
    """`ann` manages the private channel `lab`. People listen at another frontend than she writes at."""

    def setUp(self):
        self.clock, self.table = MemoryReactorClock(), CountingTable()
        self.context = start_frontend(self.clock, table=self.table, now=self.now).context
        self.clock.advance(1)  # Processes differ by the time of their start.
        self.other = start_frontend(self.clock, table=self.table, now=self.now).context
        self.cloud, self.do = self.other.cloud, self.successResultOf
        self.channels = self.cloud.chat.channels
        self.do(self.cloud.accounts.create("ann", "a good password"))
        self.lab = self.do(self.channels.create("ann", "lab", is_private=True))
        self.lab_id = self.lab.channel.id
        self.addCleanup(lambda: self.assertEqual(self.table.watched_rows(), []))

    def now(self):
        return 1_700_000_000 + self.clock.seconds()

    def wait(self, seconds=2):
        self.clock.pump([0.25] * int(seconds * 4))

    def listen(self, name, topics, *, is_member=True):
        account = self.do(self.cloud.accounts.create(name, "a good password"))
        if is_member:
            self.do(self.channels.add(self.lab, [name]))
        request = StreamRequest(self.do(self.cloud.sessions.start(account)), topics)
        self.addCleanup(self.do, Deferred.fromCoroutine(self.context.events.serve(request)))
        self.addCleanup(self.context.events.end)
        return request

    def say(self, text, channel=""):
        """Post a message as an open page does."""
        return self.do(
            say(self.cloud, "ann", text, channel=channel or self.lab_id, is_watched=True)
        )
