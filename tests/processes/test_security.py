"""TLS certificates of a real cluster, for connections between servers and from outside."""

from __future__ import annotations

import smtplib
import socket
import ssl
from pathlib import Path
from urllib.error import URLError
from urllib.request import urlopen

from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.tls import PROTOCOL_VERSION
from tests.certificates import TestAuthority
from tests.processes.cluster import RunningCluster
from tests.waiting import PATIENCE_S


class SecurityTests(SynchronousTestCase):
    def setUp(self) -> None:
        ca = TestAuthority(self.mktemp())
        ca.issue("http", "public", "localhost")
        self.public = ca.out / "public"
        self.context = ssl.create_default_context(cafile=str(ca.out / "ca.pem"))
        files = {"tls_cert": f"{self.public}.pem", "tls_key": f"{self.public}.key"}
        options = [
            f"--set={role}.{key}={path}"
            for role in ("lb", "http", "smtp")
            for key, path in files.items()
        ]
        # In proxy mode the frontend would need its certificate of the cluster instead.
        options.append("--set=lb.mode=redirect")
        # The host name in the certificate is localhost.
        options += ["--coordinators=1", "--http=1", "--storage=1", "--advertise=localhost"]
        self.cluster = RunningCluster(self.mktemp(), options)
        self.addCleanup(self.cluster.kill_all)
        self.cluster.start()

    def internal_ports(self) -> dict[str, int]:
        document = self.cluster.document
        ports = {entry.id: entry.port for entry in document.coordinators + document.storage}
        ports["agent"] = document.agent.port
        ports |= {f"metrics of {each.id}": each.metrics_port for each in document.servers}
        return ports

    def request(self, port: int, data: bytes, certificate: str | None) -> bytes:
        """Return the response to `data` with TLS, or b"" if the connection is refused."""
        if certificate is not None:
            context = self.cluster.tls_context(certificate)
            if certificate != "admin":
                context.set_alpn_protocols([f"penncloud-{PROTOCOL_VERSION}"])
        else:
            context = ssl.create_default_context(cafile=str(self.cluster.layout.tls / "ca.pem"))
        try:
            with (
                socket.create_connection(("127.0.0.1", port), PATIENCE_S) as plain,
                context.wrap_socket(plain, server_hostname="127.0.0.1") as connection,
            ):
                connection.sendall(data)
                return connection.recv(1024)
        except ssl.SSLError, ConnectionError:
            return b""

    def request_without_tls(self, port: int, data: bytes) -> bytes:
        try:
            with socket.create_connection(("127.0.0.1", port), PATIENCE_S) as connection:
                connection.sendall(data)
                response = connection.recv(1024)
                is_tls_alert = response[:1] == b"\x15"
                return b"" if is_tls_alert else response
        except ConnectionError:
            return b""

    def test_certificates(self) -> None:
        self.check_public_ports()
        self.check_connections_without_certificate()
        self.check_roles()
        self.check_rotation()

    def check_connections_without_certificate(self) -> None:
        """Internal ports do not respond without a certificate. The log has a line for each address."""
        get, page = b"GET;a;b\r\n", b"GET /metrics HTTP/1.0\r\n\r\n"
        for name, port in self.internal_ports().items():
            for data in (get, page, b"\0\0\0\x05hello", b"\x16\x03\x01\x00\x05hello"):
                self.assertEqual(self.request_without_tls(port, data), b"", f"{name}: {data!r}")
            self.assertEqual(self.request(port, get, None), b"", name)
        for entry in self.cluster.document.servers:
            log = self.cluster.layout.log(entry.id).read_text()
            self.assertIn("rejected connection from 127.0.0.1", log, entry.id)
            self.assertNotIn("Traceback", log, entry.id)

    def check_roles(self) -> None:
        """The role in a certificate determines which requests are allowed."""
        get, page = b"GET;a;b\r\n", b"GET /metrics HTTP/1.0\r\n\r\n"
        self.cluster.penncloud("kv", "put", "a", "b", "before")
        document = self.cluster.document
        storage, coordinator = document.storage[0].port, document.coordinators[0].port
        self.assertEqual(self.request(storage, get, "lb-1"), b"")
        self.assertIn(b"-ERR;FORBIDDEN", self.request(storage, get, "coordinator-1"))
        self.assertIn(b"+VAL", self.request(storage, get, "http-1"))
        self.assertIn(b"+AT", self.request(coordinator, b"WHERE;a;b\r\n", "admin"))
        self.assertEqual(self.request(document.agent.port, get, "lb-1"), b"")
        metrics = document.storage[0].metrics_port
        self.assertIn(b"200 OK", self.request(metrics, page, "lb-1"))

    def check_rotation(self) -> None:
        """Replacing the certificate authority does not interrupt connections."""
        storage = self.cluster.document.storage[0].port
        before = (self.cluster.layout.tls / "ca.pem").read_bytes()
        for step in ("begin", "switch", "finish"):
            self.cluster.penncloud("ca", "rotate", step)
            self.cluster.penncloud("kv", "get", "a", "b")
            self.assertIn(b"+VAL", self.request(storage, b"GET;a;b\r\n", "http-1"))
        after = (self.cluster.layout.tls / "ca.pem").read_bytes()
        self.assertNotEqual(before, after)
        self.cluster.kill("storage-1")
        self.cluster.penncloud("kv", "get", "a", "b")
        self.cluster.penncloud("node", "restart", "http-1")

    def check_public_ports(self) -> None:
        """Browsers use HTTPS and mail servers use STARTTLS.

        Renewed certificates are loaded without a restart.
        """
        document = self.cluster.document
        url = f"https://localhost:{document.lb[0].port}/"
        with urlopen(url, timeout=PATIENCE_S, context=self.context) as answer:
            self.assertIn(b"<form", answer.read())
            self.assertTrue(answer.url.startswith(f"https://localhost:{document.http[0].port}/"))
            self.assertEqual(answer.headers["strict-transport-security"], "max-age=31536000")
            self.assertIn("Secure", answer.headers["set-cookie"])
        self.cluster.penncloud("user", "add", "bob", stdin=b"correct horse battery\n")
        with smtplib.SMTP("localhost", document.smtp[0].port, timeout=PATIENCE_S) as client:
            client.starttls(context=self.context)
            client.sendmail("x@y.org", ["bob@penncloud"], b"Subject: s\r\n\r\nhello\r\n")
        other = TestAuthority(self.mktemp())
        other.issue("http", "public", "localhost")
        for kind in ("key", "pem"):
            new = (other.out / f"public.{kind}").read_bytes()
            Path(f"{self.public}.{kind}").write_bytes(new)
        with self.assertRaises(URLError):
            urlopen(url, timeout=PATIENCE_S, context=self.context)
        renewed = ssl.create_default_context(cafile=str(other.out / "ca.pem"))
        with urlopen(url, timeout=PATIENCE_S, context=renewed) as answer:
            self.assertIn(b"<form", answer.read())
