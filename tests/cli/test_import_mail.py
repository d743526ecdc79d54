from __future__ import annotations

import argparse
import contextlib
import io
import sys
from pathlib import Path

from twisted.internet.defer import Deferred
from twisted.trial.unittest import SynchronousTestCase

from penncloud.cli import import_mail
from penncloud.cli._cluster import TableCommand
from penncloud.cli._main import parser, run
from penncloud.platform.config import Cluster
from penncloud.platform.errors import ConfigurationError
from penncloud.services.accounts import Accounts
from tests.services.mail_world import MailWorld


class ImportTests(SynchronousTestCase):
    def test_unencrypted_connection(self) -> None:
        """The password is only sent without TLS if it does not leave the machine."""
        self.patch(sys, "stdin", io.StringIO("secret\n"))
        arguments = parser().parse_args(
            ["import", "imap", "ada", "--host", "imap.example.org", "--login", "ada", "--no-tls"]
        )
        with self.assertRaisesRegex(ConfigurationError, "--no-tls: .*imap.example.org"):
            arguments.run(arguments)

    def test_directory_as_mbox(self) -> None:
        arguments = parser().parse_args(["import", "mbox", "ada", "."])
        with self.assertRaisesRegex(ConfigurationError, "import maildir"):
            arguments.run(arguments)

    def test_empty_file(self) -> None:
        """A file without messages is probably the wrong one."""
        world = MailWorld()
        creating = Accounts(world.table, world.environment).create("ada", "correct horse")
        self.successResultOf(Deferred.fromCoroutine(creating))

        def with_table(arguments: argparse.Namespace, command: TableCommand) -> int:
            async def run() -> int:
                return await command(world.table, world.environment)

            code: int = self.successResultOf(Deferred.fromCoroutine(run()))
            return code

        self.patch(import_mail, "with_table", with_table)
        self.patch(import_mail, "get_cluster", lambda _: Cluster())
        path = Path(self.mktemp())
        for content, code in ((b"", 1), (b"From \nSubject: hi\n\nhello\n", 0)):
            path.write_bytes(content)
            with contextlib.redirect_stdout(io.StringIO()) as output:
                self.assertEqual(run(["import", "mbox", "ada", str(path)]), code)
            self.assertEqual("contains no messages" in output.getvalue(), code == 1)
