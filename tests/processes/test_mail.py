"""Mail between a real cluster and other mail programs."""

from __future__ import annotations

import json
import os
import re
import shutil
import smtplib
import subprocess
import time
from pathlib import Path
from types import SimpleNamespace
from typing import Any

from twisted.internet import reactor as _reactor
from twisted.internet.defer import Deferred, gatherResults
from twisted.internet.defer import TimeoutError as DeferredTimeout
from twisted.internet.task import deferLater
from twisted.internet.threads import deferToThread
from twisted.trial.unittest import TestCase

from tests.disasters import disaster
from tests.processes.cluster import RunningCluster
from tests.smtp.fake_servers import NameServer, ScriptedMailServer
from tests.tiers import second_tier
from tests.waiting import PATIENCE_S
from tests.web.frontend import Browser
from tests.web.mail.mail_case import multipart

reactor: Any = _reactor
PASSWORD = "correct horse battery"


class MailTestCase(TestCase):
    """A cluster that sends mail for example.org to `remote`."""

    # Additional options of `penncloud up`.
    options: tuple[str, ...] = ()

    async def setUp(self) -> None:  # type: ignore[override]
        self.names = NameServer()
        self.remote = ScriptedMailServer()
        # The first mail server of the domain is down.
        self.names.zone.mx["example.org"] = [(10, "down.example.org"), (20, "mail.example.org")]
        self.names.zone.a["down.example.org"] = ["127.0.0.9"]
        self.names.zone.a["mail.example.org"] = ["127.0.0.1"]
        options = [
            "--set=smtp.resolver=" + self.names.address,
            f"--set=smtp.relay_port={self.remote.listen()}",
            '--set=smtp.private_mx_networks=["127.0.0.0/8"]',
            "--set=smtp.retry_seconds=[2.0]",
            "--coordinators=1",
            "--http=1",
        ]
        self.cluster = RunningCluster(os.path.abspath(self.mktemp()), [*options, *self.options])
        await deferToThread(self.cluster.start)
        self.browsers: list[Browser] = []
        self.port = self.cluster.document.smtp[0].port

    async def tearDown(self) -> None:  # type: ignore[override]
        for browser in self.browsers:
            await browser.close()
        await deferToThread(self.cluster.kill_all)
        await self.remote.stop()
        await self.names.stop()

    async def sign_up(self, name: str) -> Browser:
        port = self.cluster.document.http[0].port
        frontend: Any = SimpleNamespace(url=f"http://127.0.0.1:{port}", reactor=reactor)
        browser = Browser(frontend)
        self.browsers.append(browser)
        self.assertEqual((await browser.sign_up(name, PASSWORD)).status, 303)
        return browser

    def deliver(self, recipient: str, subject: str, size: int = 0) -> None:
        """Send a message to the cluster. Blocks."""
        text = f"Subject: {subject}\r\n\r\n" + ("y" * 70 + "\r\n") * (size // 72 + 1)
        with smtplib.SMTP("127.0.0.1", self.port, timeout=PATIENCE_S) as client:
            client.sendmail("x@example.org", [recipient], text)

    async def send(self, browser: Browser, to: str) -> None:
        """Write a message in the browser and send it."""
        form = (await browser.get("/mail/compose")).text
        token = re.search(r'name="token" value="([0-9a-f]+)"', form)
        assert token is not None
        fields = [
            ("csrf", browser.csrf),
            ("token", token[1]),
            ("kind", "new"),
            ("to", to),
            ("subject", "to another server"),
            ("text", ".\n..dots\nGrüße\n"),
        ]
        body, headers = multipart(fields, [])
        answer = await browser.send("POST", "/mail/send", body, headers)
        self.assertEqual(answer.status, 303)

    async def wait_for_text(self, browser: Browser, path: str, text: str) -> str:
        """Reload a page until it contains `text`, and return it."""
        for _ in range(int(PATIENCE_S / 0.2)):
            page = (await browser.get(path)).text
            if text in page:
                return page
            await deferLater(reactor, 0.2)
        raise AssertionError(f"{text!r} does not appear at {path}\n{self.outgoing_log()}")

    async def wait_for_message(self, received: Deferred[None]) -> None:
        received.addTimeout(2 * PATIENCE_S, reactor)
        try:
            await received
        except DeferredTimeout:
            self.fail(f"no message was received\n{self.outgoing_log()}")

    def outgoing_log(self) -> str:
        """Return DNS queries, SMTP commands and the end of the mail server's log."""
        log = self.cluster.layout.log("smtp-1").read_text(errors="replace")
        return (
            f"DNS queries: {self.names.zone.asked}\nSMTP commands: {self.remote.lines}\n"
            + "\n".join(log.splitlines()[-40:])
        )


class MailTests(MailTestCase):
    async def test_mail(self) -> None:
        bob = await self.sign_up("bob")
        await self.check_memory()
        await self.check_swaks(bob)
        await self.check_delivery_and_bounce()
        await self.check_import()
        await self.check_killed_storage_server(bob)

    async def check_import(self) -> None:
        """`penncloud import` lists damaged messages. The exit code is 1 if there are some."""
        path = Path(self.mktemp())
        separator = "From a@example.org Thu Dec 24 09:00:00 2020\n"
        path.write_text(f"{separator}Subject: old\n\ntext\n\n{separator}\nno header\n")
        for imported in 1, 0:
            done = await deferToThread(
                self.cluster.penncloud, "import", "mbox", "bob", str(path), expect=1
            )
            output = done.stdout.decode()
            self.assertIn(f"{path}, byte 64: the message is damaged", output)
            self.assertIn(f"Imported messages: {imported}, failed: 1\n", output)

    async def check_memory(self) -> None:
        """The mail server does not need more memory for larger messages."""
        status = Path(f"/proc/{self.cluster.pid('smtp-1')}/status")
        count, small, large = 3, 2_400_000, 24_000_000

        def peak_memory() -> int:
            found = re.search(r"VmHWM:\s+(\d+) kB", status.read_text())
            assert found is not None
            return int(found[1]) * 1024

        async def deliver(size: int) -> None:
            await gatherResults(
                [deferToThread(self.deliver, "bob@penncloud", "large", size) for _ in range(count)]
            )

        await deliver(small)
        before = peak_memory()
        await deliver(large)
        growth = peak_memory() - before
        self.assertLess(growth, count * (large - small) / 2, "the server keeps whole messages")

    async def check_swaks(self, bob: Browser) -> None:
        """The mail client swaks can deliver an attachment, and gets errors for other recipients."""
        program = shutil.which("swaks")
        if program is None:
            return

        async def swaks(*arguments: str) -> subprocess.CompletedProcess[str]:
            command = [program, "--server", f"127.0.0.1:{self.port}", "--helo", "peer.example.org"]
            return await deferToThread(
                subprocess.run,
                [*command, "--from", "x@example.org", *arguments],
                capture_output=True,
                text=True,
                timeout=PATIENCE_S,
            )

        data = os.urandom(300_000)
        file = Path(self.mktemp())
        file.write_bytes(data)
        sent = await swaks(
            "--to", "bob@penncloud", "--header", "Subject: from swaks",
            "--attach-name", "data.bin", "--attach", f"@{file}",
        )  # fmt: skip
        self.assertEqual(sent.returncode, 0, sent.stdout)
        self.assertRegex(sent.stdout, r"<-  250 2\.0\.0 ")
        page = await self.wait_for_text(bob, "/mail", "from swaks")
        # The newest message comes first.
        message = re.findall(r'href="(/mail/inbox/[0-9a-f]+)"', page)[0]
        part = re.search(rf'href="({message}/attachments/\d+)"', (await bob.get(message)).text)
        assert part is not None
        self.assertEqual((await bob.get(part[1])).body, data)
        for recipient, code in (("nobody@penncloud", "550 5.1.1"), ("x@example.com", "550 5.7.1")):
            refused = await swaks("--to", recipient)
            self.assertEqual(refused.returncode, 24)
            self.assertIn(f"<** {code}", refused.stdout)

    async def check_delivery_and_bounce(self) -> None:
        """Mail is sent to the second MX host if the first is down. A refused recipient causes a bounce."""
        received: Deferred[None] = Deferred()
        self.remote.on_message = lambda: received.callback(None)
        self.remote.script["RCPT"] = lambda line: (
            "550 5.1.1 unknown recipient" if "<no@" in line else "250 2.1.5 ok"
        )
        alice = await self.sign_up("alice")
        await self.send(alice, "yes@example.org, no@example.org")
        await self.wait_for_message(received)
        self.assertIn(b"\r\nSubject: to another server\r\n", self.remote.messages[0])
        self.assertIn(b"\r\n=2E\r\n..dots\r\nGr=C3=BC=C3=9Fe\r\n", self.remote.messages[0])
        page = await self.wait_for_text(alice, "/mail", "Undelivered mail")
        [message] = re.findall(r'href="(/mail/inbox/[0-9a-f]+)"', page)
        self.assertIn("unknown recipient", (await alice.get(message)).text)
        self.assertEqual(len(self.remote.messages), 1)

    async def check_killed_storage_server(self, bob: Browser) -> None:
        """No message that was accepted is lost when a storage server is killed."""
        accepted: list[str] = []

        def deliver(number: int) -> None:
            try:
                self.deliver("bob@penncloud", f"n{number}")
            except smtplib.SMTPException, OSError:
                return
            accepted.append(f"n{number}")

        for number in range(6):
            await deferToThread(deliver, number)
        before = len(accepted)
        self.cluster.kill("storage-1")
        # Some messages may be refused until another server is primary.
        for number in range(6, 60):
            await deferToThread(deliver, number)
            if number >= 12 and len(accepted) > before:
                break
        self.assertGreater(len(accepted), before)
        page = await self.wait_for_text(bob, "/mail", accepted[-1])
        for subject in accepted:
            self.assertIn(subject, page)


@second_tier
class StandbyTests(MailTestCase):
    """The frontend replaces the mail server if that ends."""

    @disaster
    async def test_takeover(self) -> None:
        """Another process takes over the port, and a message that was being sent. It is sent only once."""
        await self.stop("smtp-1")
        await deferToThread(self.wait_for_port)
        await self.wait_for_status(r"http-1 .* live, serves mail")
        alice = await self.sign_up("alice")
        self.remote.script["DATA"] = ""  # Do not reply, so that the sender waits.
        await self.penncloud("node", "start", "smtp-1")
        await self.wait_for_status(r"http-1 .* live, stands by for mail")
        await deferToThread(self.wait_for_port)
        await self.send(alice, "yes@example.org")
        sender = await self.wait_for_sender()
        self.remote.lines.clear()
        await self.stop(sender.removesuffix("-mail"))
        successor = await self.wait_for_sender(other_than=sender)
        self.assertIn(successor, await self.penncloud("mail", "queue"))
        self.assertEqual(self.remote.messages, [])
        self.remote.script["DATA"] = "354 go"
        received: Deferred[None] = Deferred()
        self.remote.on_message = lambda: received.callback(None)
        self.remote.continue_data()
        await self.wait_for_message(received)
        while await self.queue():
            await deferLater(reactor, 0.5)
        self.assertEqual(len(self.remote.messages), 1)

    async def stop(self, node_id: str) -> None:
        """Kill a server, and keep the agent from restarting it."""
        self.cluster.kill(node_id)
        await self.penncloud("node", "stop", node_id)

    def wait_for_port(self) -> None:
        deadline = time.monotonic() + PATIENCE_S
        while True:
            try:
                with smtplib.SMTP("127.0.0.1", self.port, timeout=PATIENCE_S) as client:
                    self.assertEqual(client.noop()[0], 250)
                return
            except ConnectionRefusedError:
                self.assertLess(time.monotonic(), deadline, "no process has taken over the port")
                time.sleep(0.05)

    async def penncloud(self, *arguments: str) -> str:
        return (await deferToThread(self.cluster.penncloud, *arguments)).stdout.decode()

    async def wait_for_status(self, pattern: str) -> None:
        for _ in range(int(PATIENCE_S)):
            status = await self.penncloud("status")
            if re.search(pattern, status):
                return
            await deferLater(reactor, 0.5)
        raise AssertionError(f"{pattern!r} is not in\n{status}")

    async def queue(self) -> list[dict[str, Any]]:
        queue: list[dict[str, Any]] = json.loads(await self.penncloud("mail", "queue", "--json"))[
            "queue"
        ]
        return queue

    async def wait_for_sender(self, other_than: str = "") -> str:
        """Return the server that is sending the message, when `remote` has received DATA.

        The lease of a killed server can still be valid for a while, so its id is passed as `other_than`.
        """
        for _ in range(int(PATIENCE_S)):
            for item in await self.queue():
                if item["domain"] and item.get("lease") and "DATA" in self.remote.lines:
                    node = str(item["lease"]["node"])
                    if node != other_than:
                        return node
            await deferLater(reactor, 0.5)
        raise AssertionError(f"no server is sending\n{self.outgoing_log()}")
