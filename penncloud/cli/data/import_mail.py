"""`penncloud import`: move existing mail into a mailbox. Other modules add their sources."""

from __future__ import annotations

import argparse
import getpass
import sys
from contextlib import closing
from pathlib import Path
from typing import Any

from penncloud.cli._cloud import with_cloud
from penncloud.cli._cluster import add_cluster_options, get_user_name
from penncloud.cli._command import DONE, FAILED, add_command, add_group
from penncloud.cli._progress import ImportProgress, printable
from penncloud.cli.data._import_collections import add_calendar_command, add_contacts_command
from penncloud.cli.data._import_slack import add_slack_command
from penncloud.platform.addresses import is_loopback
from penncloud.platform.errors import ConfigurationError
from penncloud.platform.text.typed_text import read_stdin_line
from penncloud.services.cloud import Cloud
from penncloud.services.mail.imports.files import MailFiles
from penncloud.services.mail.imports.imap import ImapAccount
from penncloud.services.mail.imports.importer import Counts
from penncloud.services.mail.imports.source import Source, SourceFolder


def add_to(commands: Any) -> None:
    sources = add_group(commands, "import", "move existing mail, calendars, contacts or Slack here")
    repeat = (
        "Run the command again after an interruption, or to import new messages:"
        " no message is added twice."
    )
    any_format = (
        "The format is recognized: mbox, Maildir, .eml, Thunderbird, Apple Mail and Google Takeout,"
        f" also compressed or in a zip or tar archive. {repeat}"
    )
    mbox = add_command(
        sources, "mbox", "import an mbox file or other files", _import_files, details=any_format
    )
    maildir = add_command(
        sources, "maildir", "import a Maildir or other files", _import_files, details=any_format
    )
    imap = add_command(
        sources,
        "imap",
        "import all folders of an account on an IMAP server",
        _import_imap,
        details=f"The password is read from the terminal or from stdin. {repeat}",
        example="penncloud import imap ada --host imap.example.com --login ada@example.com",
    )
    for parser in (mbox, maildir, imap):
        parser.add_argument(
            "user", metavar="USER", help="name or address of the account or group here"
        )
    for parser in (mbox, maildir):
        parser.add_argument("path", metavar="PATH", type=Path, help="file, archive or directory")
        parser.add_argument(
            "--folder",
            metavar="NAME",
            help="folder to import into, with all other folders in it (default: INBOX, and the"
            " others beside it)",
        )
    imap.add_argument("--host", required=True, help="name or address of the IMAP server")
    imap.add_argument("--port", type=int, default=993, help="its port with TLS (default: 993)")
    imap.add_argument("--login", metavar="NAME", required=True, help="name of the account there")
    imap.add_argument(
        "--no-tls", action="store_true", help="do not encrypt the connection, on this machine only"
    )
    for parser in (mbox, maildir, imap):
        add_cluster_options(parser)
    add_slack_command(sources)
    add_calendar_command(sources)
    add_contacts_command(sources)


def _import_files(arguments: argparse.Namespace) -> int:
    with closing(MailFiles(arguments.path, arguments.folder)) as files:
        return _import(arguments, files, arguments.path)


def _import_imap(arguments: argparse.Namespace) -> int:
    if arguments.no_tls and not is_loopback(arguments.host):
        raise ConfigurationError(
            f"--no-tls: others could read the password on the way to {arguments.host}"
        )
    account = ImapAccount(
        arguments.host,
        arguments.port,
        arguments.login,
        _read_password(f"Password of {arguments.login} at {arguments.host}: "),
        tls=not arguments.no_tls,
    )
    with closing(account):
        return _import(arguments, account)


def _read_password(prompt: str) -> str:
    if sys.stdin.isatty():
        return getpass.getpass(prompt)
    return read_stdin_line() or ""


def _import(arguments: argparse.Namespace, source: Source, path: Path | None = None) -> int:
    """Import all messages. `path` is the file or directory of `source`, which has to contain some."""
    user = get_user_name(arguments, arguments.user)

    async def run(cloud: Cloud) -> int:
        await cloud.mail.shared.check_owner(user)
        with _Progress() as progress:
            counts = await cloud.mail.importer(user, progress).run(source)
        if path is not None and counts == Counts():
            print(printable(f"{path} contains no messages"))
            return FAILED
        failed = f", failed: {counts.failed:,}" if counts.failed else ""
        print(f"Imported messages: {counts.added:,}{failed}")
        return FAILED if counts.failed else DONE

    return with_cloud(arguments, run)


class _Progress(ImportProgress):
    def progress(self, folder: SourceFolder, counts: Counts, part: float) -> None:
        self.show(_describe(folder, counts), part)

    def finished(self, folder: SourceFolder, counts: Counts) -> None:
        self.print(_describe(folder, counts))


def _describe(folder: SourceFolder, counts: Counts) -> str:
    text = f"{folder.target}: {counts.added:,} imported"
    text += f", {counts.present:,} imported before" if counts.present else ""
    return f"{text}, {counts.failed:,} failed" if counts.failed else text
