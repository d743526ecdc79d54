"""Mail programs and the load balancer of a real cluster."""

from __future__ import annotations

import os
import ssl
import urllib.request
from typing import Any

from imapclient import IMAPClient
from imapclient.exceptions import IMAPClientAbortError
from twisted.trial.unittest import SynchronousTestCase

from penncloud.deploy.data_directory.cluster_file import ServerEntry
from tests.processes.cluster import WITHOUT_REPLICAS, RunningCluster
from tests.processes.ports import free_ports
from tests.tiers import second_tier
from tests.waiting import PATIENCE_S

PASSWORD = "correct horse battery"


class MailProgramTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.port = free_ports(2)
        directory = os.path.abspath(self.mktemp())
        options = [
            *WITHOUT_REPLICAS,
            "--http=1",
            "--imap=2",
            f"--imap-port={self.port}",
            f"--set=lb.imaps_port={self.port + 1}",
            f"--set=imap.tls_cert={directory}/tls/imap-1.pem",
            f"--set=imap.tls_key={directory}/tls/imap-1.key",
        ]
        self.cluster = RunningCluster(directory, options)
        self.addCleanup(self.cluster.kill_all)
        self.cluster.start()
        self.cluster.penncloud("user", "add", "ada", stdin=PASSWORD.encode())

    def log_in(self) -> Any:
        client: Any = IMAPClient("127.0.0.1", self.port, ssl=False, timeout=PATIENCE_S)
        self.addCleanup(client.shutdown)
        client.login("ada", PASSWORD)
        client.select_folder("INBOX")
        return client

    def has_clients(self, server: ServerEntry) -> bool:
        url = f"https://127.0.0.1:{server.metrics_port}/metrics"
        with urllib.request.urlopen(url, context=self.cluster.tls_context()) as response:
            return b"\npenncloud_imap_sessions 0.0\n" not in response.read()

    @second_tier
    def test_killed_server(self) -> None:
        """A program whose server dies reconnects at the same address, and finds everything that it did."""
        client = self.log_in()
        (server,) = (each for each in self.cluster.document.imap if self.has_clients(each))
        for number in range(1, 4):
            client.append("INBOX", b"Subject: message %d\r\n\r\nText\r\n" % number)
        client.set_flags([1, 2], [b"\\Flagged", b"$Label"])
        client.delete_messages([3])
        client.idle()
        self.cluster.kill(server.id)
        with self.assertRaises((IMAPClientAbortError, OSError)):
            client.idle_check(timeout=PATIENCE_S)
            client.idle_done()

        client = self.log_in()
        flags = {
            uid: set(each) - {b"\\Recent"} for uid, each in client.get_flags([1, 2, 3]).items()
        }
        self.assertEqual(flags[1], {b"\\Flagged", b"$Label"})
        self.assertEqual(flags[2], flags[1])
        self.assertEqual(flags[3], {b"\\Deleted"})
        client.append("INBOX", b"Subject: message 4\r\n\r\nText\r\n")
        self.assertEqual(client.search(["SUBJECT", "message"]), [1, 2, 3, 4])

    def test_encryption(self) -> None:
        """TLS works on both ports, from the first byte and with STARTTLS. It ends at the mail server."""
        context = ssl.create_default_context(cafile=self.cluster.layout.tls / "ca.pem")
        context.check_hostname = False
        for port, has_tls in (self.port, False), (self.port + 1, True):
            client: Any = IMAPClient(
                "127.0.0.1", port, ssl=has_tls, ssl_context=context, timeout=PATIENCE_S
            )
            self.addCleanup(client.shutdown)
            if not has_tls:
                client.starttls(context)
            client.login("ada", PASSWORD)
            self.assertEqual(client.select_folder("INBOX")[b"EXISTS"], 0)
