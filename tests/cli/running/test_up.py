from __future__ import annotations

import contextlib
import io
import sys

from twisted.trial.unittest import SynchronousTestCase

from penncloud.cli._main import parser
from penncloud.cli.running import up
from penncloud.deploy.data_directory.layout import Layout
from penncloud.deploy.data_directory.topology import plan_topology
from penncloud.platform.errors import ConfigurationError
from penncloud.services.identity.passwords import BadPassword
from tests.harness.memory_connector import ending_with


class UpTests(SynchronousTestCase):
    def test_missing_options(self) -> None:
        """Options that are not given are None, which keeps their previous values."""
        options = up.cluster_options(parser("up").parse_args(["up"]))
        self.assertEqual((options.base_port, options.smtp_port, options.host), (None, None, None))
        self.assertEqual(set(options.counts.values()), {None})

    def test_invalid_domain(self) -> None:
        for domain in ("@club.example", "me@club.example", "https://club.example", ""):
            errors = io.StringIO()
            with contextlib.redirect_stderr(errors), self.assertRaises(SystemExit):
                parser("up").parse_args(["up", f"--domain={domain}"])
            self.assertIn("is not a domain", errors.getvalue())

    def test_advertised_name_is_no_url(self) -> None:
        for name in ("https://club.example", "club.example:8080", "wolke.münchen.test"):
            options = up.cluster_options(parser("up").parse_args(["up", f"--advertise={name}"]))
            with self.assertRaisesRegex(ConfigurationError, "write only a name"):
                plan_topology(options, None, lambda host, port: True)

    def test_existing_public_cloud_starts_with_its_common_password(self) -> None:
        layout = Layout.at(self.mktemp())
        layout.create()
        options = [f"--data={layout.root}", "--host=0.0.0.0", "--admin-password-stdin"]

        def start() -> int:
            self.patch(sys, "stdin", io.StringIO("admin123\n"))
            return ending_with(0).call("up", *options)

        self.assertRaises(BadPassword, start)
        layout.configuration("http-1").write_text("[http]\n")
        self.assertEqual(start(), 0)

    def password(self, *options: str, stdin: str = "") -> str | None:
        self.patch(sys, "stdin", io.StringIO(stdin))
        layout = Layout.at(self.mktemp())
        return up.admin_password(parser("up").parse_args(["up", *options]), layout)

    def test_admin_password(self) -> None:
        """A password is needed if other machines can connect, and is never an argument."""
        self.assertIsNone(self.password())
        self.assertIsNone(self.password("--host", "127.0.0.1"))
        stdin = "long enough\n"
        self.assertEqual(self.password("--admin-password-stdin", stdin=stdin), "long enough")
        with self.assertRaises(ConfigurationError) as caught:
            self.password("--host", "0.0.0.0", "--advertise", "example.org")
        self.assertIn("--admin-password-stdin", str(caught.exception))
