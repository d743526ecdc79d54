"""A machine loses power. Connections through the others stay, and the administrator is told."""

import imaplib
import os
import smtplib
import ssl

from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.config import read_file
from tests.certificates import TestAuthority
from tests.disasters import disaster
from tests.harness.torture.network import NamespacesUnavailable
from tests.processes.machines import PASSWORD, Machines
from tests.processes.user import ROOT, User, connect, url_of
from tests.tiers import second_tier
from tests.waiting import PATIENCE_S, wait_until

CONTENT = os.urandom(1000) * 20_000


@second_tier
@disaster
class SurvivorTests(SynchronousTestCase):
    def test_connections_through_a_survivor_stay(self):
        try:
            machines = Machines(self, namespaces=True)
        except NamespacesUnavailable as error:
            self.skipTest(str(error))
        public = TestAuthority(self.mktemp()).issue("imap", "public")
        keys = {"tls_cert": public.certificate, "tls_key": public.key}
        settings = [f"--set={role}.{key}={keys[key]}" for role in ("imap", "smtp") for key in keys]
        first = machines.up("--single", *settings)
        self.machine = second = machines.join(first)
        machines.join(first)
        wait_until(
            lambda: "survives the loss of any one" in second.run("status"), "no copies", PATIENCE_S
        )
        self.lb = read_file(str(second.layout.first_configuration("lb")))["lb"]
        self.admin = User(url_of(second.host, second.port), "admin", timeout_s=PATIENCE_S)
        self.admin.log_in(PASSWORD)
        self.admin.upload("large", CONTENT)
        readers, senders = [self.idle() for _ in range(3)], [self.sender() for _ in range(3)]
        events = self.request("GET", "/events?topics=files").getresponse()
        self.read_until(events, b"event: files")
        download = self.request("GET", "/files/large").getresponse()
        target = f"/file/content?folder={ROOT}&name=new&size={len(CONTENT)}"
        upload = self.request("PUT", target, len(CONTENT))
        upload.send(CONTENT[:1000])

        machines.unplug(first)
        first.kill_all()

        for number, sender in enumerate(senders):
            text = f"From: admin@penncloud\r\nSubject: {number}\r\n\r\n"
            sender.sendmail("admin@penncloud", "admin@penncloud", text)
        for reader in readers:
            self.read_until(reader, b"EXISTS")
        upload.send(CONTENT[1000:])
        self.assertEqual(upload.getresponse().status, 201)
        self.read_until(events, b"event: files")
        self.assertTrue(download.read() == CONTENT)
        wait_until(
            lambda: any("machine-1" in each for each in self.admin.inbox()), "no alert", PATIENCE_S
        )
        for reader in readers:
            reader.send(b"DONE\r\n")
            self.read_until(reader, b"x OK")

    def read_until(self, connection, text):
        self.assertTrue(any(text in line for line in iter(connection.readline, b"")), text)

    def idle(self):
        reader = imaplib.IMAP4(self.machine.host, self.lb["imap_port"], PATIENCE_S)
        self.addCleanup(reader.shutdown)
        reader.starttls(ssl._create_unverified_context())
        reader.login("admin", PASSWORD)
        reader.select()
        reader.send(b"x IDLE\r\n")
        self.read_until(reader, b"+ ")
        return reader

    def sender(self):
        port = self.lb["submission_port"]
        sender = smtplib.SMTP(self.machine.host, port, "user.test", PATIENCE_S)
        self.addCleanup(sender.close)
        sender.starttls(context=ssl._create_unverified_context())
        sender.login("admin", PASSWORD)
        return sender

    def request(self, method, target, length=0):
        """Begin a request of a browser whose frontend is on the first machine."""
        cookies = self.admin.cookies | {"penncloud_frontend": "http-1"}
        headers = {"Content-Length": length, "X-CSRF-Token": self.admin.csrf}
        headers["Cookie"] = "; ".join(map("=".join, cookies.items()))
        connection = connect(self.admin.url, PATIENCE_S)
        self.addCleanup(connection.close)
        connection.request(method, target, headers=headers)
        return connection
