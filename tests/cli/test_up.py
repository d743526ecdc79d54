from __future__ import annotations

import contextlib
import io
import sys

from twisted.trial.unittest import SynchronousTestCase

from penncloud.cli import up
from penncloud.cli._main import parser
from penncloud.deploy.layout import Layout
from penncloud.platform.errors import ConfigurationError


class UpTests(SynchronousTestCase):
    def test_missing_options(self) -> None:
        """Options that are not given are None, which keeps their previous values."""
        options = up.cluster_options(parser().parse_args(["up"]))
        self.assertEqual((options.base_port, options.smtp_port, options.host), (None, None, None))
        self.assertEqual(set(options.counts.values()), {None})

    def test_invalid_domain(self) -> None:
        for domain in ("@club.example", "me@club.example", "https://club.example", ""):
            errors = io.StringIO()
            with contextlib.redirect_stderr(errors), self.assertRaises(SystemExit):
                parser().parse_args(["up", f"--domain={domain}"])
            self.assertIn("is not a domain", errors.getvalue())

    def password(self, *options: str, stdin: str = "") -> str | None:
        self.patch(sys, "stdin", io.StringIO(stdin))
        layout = Layout.at(self.mktemp())
        return up.admin_password(parser().parse_args(["up", *options]), layout)

    def test_admin_password(self) -> None:
        """A password is needed if other machines can connect, and is never an argument."""
        self.assertIsNone(self.password())
        self.assertIsNone(self.password("--host", "127.0.0.1"))
        stdin = "long enough\n"
        self.assertEqual(self.password("--admin-password-stdin", stdin=stdin), "long enough")
        with self.assertRaises(ConfigurationError) as caught:
            self.password("--host", "0.0.0.0", "--advertise", "example.org")
        self.assertIn("--admin-password-stdin", str(caught.exception))
