"""`penncloud import`: import existing mail into a mailbox. Other modules add more import sources."""

from __future__ import annotations

import argparse
import math
import sys
from contextlib import closing
from pathlib import Path
from typing import Any, Final

from twisted.internet.task import deferLater

from penncloud.cli._cloud import with_cloud
from penncloud.cli._cluster import add_cluster_options, get_user_name
from penncloud.cli._command import DONE, FAILED, add_command, add_group
from penncloud.cli._progress import ImportProgress, printable
from penncloud.cli.data._imap_login import add_login_options, ask_for_consent, get_host, read_login
from penncloud.cli.data._import_check import CheckOutput, add_check_option
from penncloud.cli.data._import_collections import add_calendar_command, add_contacts_command
from penncloud.cli.data._import_dav import add_dav_command
from penncloud.cli.data._import_directory import add_directory_command
from penncloud.cli.data._import_pst import add_pst_command
from penncloud.cli.data._import_slack import add_slack_command
from penncloud.cli.data._import_takeout import add_takeout_command
from penncloud.platform.addresses import is_loopback
from penncloud.platform.errors import ConfigurationError
from penncloud.services.cloud import Cloud
from penncloud.services.formats.ledger import Kind, Ledger, Tally
from penncloud.services.formats.sources import Skipped, SourceError, TryLater
from penncloud.services.mail.imports.checker import Checker
from penncloud.services.mail.imports.files import MailFiles
from penncloud.services.mail.imports.imap import ImapAccount
from penncloud.services.mail.imports.source import MissingMail, Source

# How often a command waits for a server that asks for it. Gmail can block an account for a day.
_MAX_PAUSES: Final = 100
# The limit on total backoff without a terminal. Scheduled runs would otherwise pile up.
_MAX_UNATTENDED_WAIT_S: Final = 600.0


def add_to(commands: Any) -> None:
    sources = add_group(
        commands, "import", "import existing mail, files, calendars, contacts or Slack history"
    )
    repeat = (
        "Run the command again after an interruption, or to import new messages:"
        " no message is added twice."
    )
    any_format = (
        "The format is detected automatically: mbox, Maildir, .eml, Thunderbird, Apple Mail and Google"
        f" Takeout, even if compressed or in a zip or tar archive. {repeat}"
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
        details=f"A password or secret is read from the terminal or from stdin. {repeat}",
        example="penncloud import imap ada --host imap.example.com --login ada@example.com",
    )
    for parser in (mbox, maildir, imap):
        parser.add_argument(
            "user", metavar="USER", help="name or address of the destination account or group"
        )
    for parser in (mbox, maildir):
        parser.add_argument("path", metavar="PATH", type=Path, help="file, archive or directory")
        parser.add_argument(
            "--folder",
            metavar="NAME",
            help="folder to import into, with all other folders as its subfolders (default: INBOX, with"
            " the other folders next to it)",
        )
    imap.add_argument(
        "--host", help="name or address of the IMAP server, unless it is Microsoft's or Google's"
    )
    imap.add_argument(
        "--port", type=int, default=993, help="its port with TLS or STARTTLS (default: 993)"
    )
    imap.add_argument(
        "--login", metavar="NAME", required=True, help="username on the source server"
    )
    imap.add_argument(
        "--no-tls",
        action="store_true",
        help="do not encrypt the connection, only for a server on this machine",
    )
    imap.add_argument(
        "--labels", action="store_true", help="turn Gmail's labels into labels instead of folders"
    )
    add_login_options(imap)
    for parser in (mbox, maildir, imap):
        add_check_option(parser)
        add_cluster_options(parser)
    add_takeout_command(sources)
    add_pst_command(sources)
    add_dav_command(sources)
    add_directory_command(sources)
    add_slack_command(sources)
    add_calendar_command(sources)
    add_contacts_command(sources)


def _import_files(arguments: argparse.Namespace) -> int:
    async def run(cloud: Cloud) -> int:
        user = cloud.renamed.key(typed)
        await cloud.mail.shared.check_owner(user)
        if arguments.check:
            return await _check(cloud, user, files)
        with _Progress() as progress:
            await cloud.mail.importer(user, progress).run(files)
        if progress.total == Tally():
            print(printable(f"{arguments.path} contains no messages"))
            return FAILED
        return _report(progress.total)

    with closing(MailFiles(arguments.path, arguments.folder)) as files:
        typed = get_user_name(arguments, arguments.user)
        return with_cloud(arguments, run)


def _import_imap(arguments: argparse.Namespace) -> int:
    host = get_host(arguments)
    if arguments.no_tls and not is_loopback(host):
        raise ConfigurationError(f"--no-tls: others could read the password on the way to {host}")
    login = read_login(arguments, host)
    typed = get_user_name(arguments, arguments.user)

    async def run(cloud: Cloud) -> int:
        user = cloud.renamed.key(typed)
        await cloud.mail.shared.check_owner(user)
        account = ImapAccount(
            environment=cloud.environment,
            guard=None,
            host=host,
            port=arguments.port,
            name=arguments.login,
            login=login or await ask_for_consent(arguments, cloud.environment),
            tls=not arguments.no_tls,
            labels=arguments.labels,
        )
        with closing(account):
            if arguments.check:
                return await _check(cloud, user, account)
            return _report(await _import_with_pauses(cloud, user, account))

    return with_cloud(arguments, run)


async def _import_with_pauses(cloud: Cloud, user: str, source: Source) -> Tally:
    earlier, pauses = Tally(), 0
    left_s = math.inf if sys.stdout.isatty() else _MAX_UNATTENDED_WAIT_S
    while True:
        with _Progress() as progress:
            try:
                await _import_all(cloud, user, source, progress)
                return earlier + progress.total
            except TryLater as error:
                if not 0 < error.wait_s <= left_s or pauses == _MAX_PAUSES:
                    raise
                pauses += 1
                left_s -= error.wait_s
                earlier.added += progress.total.added
                progress.print(f"Waiting for {error.wait_s:,.0f} s. {error}")
                await deferLater(cloud.environment.reactor, error.wait_s)


async def _import_all(cloud: Cloud, user: str, source: Source, ledger: Ledger) -> None:
    """Import a user's mail, then compare with the source and import the messages still missing.

    Resuming from a checkpoint skips older messages, such as formerly hidden ones.
    """
    await cloud.mail.importer(user, ledger).run(source)
    if ledger.total.present > ledger.total.identical:
        missing: MissingMail = {}
        try:
            await Checker(cloud, cloud.mail.mailbox(user), Ledger(), source, missing).run()
        except SourceError as error:  # The import itself has worked.
            problem = f"the older mail could not be compared: {error}"
            ledger.leave_out("mail", Skipped(user, problem, is_failure=False, is_warning=True))
            return
        await cloud.mail.importer(user, ledger).bring(source, missing)


async def _check(cloud: Cloud, user: str, source: Source) -> int:
    with CheckOutput() as output:
        await Checker(cloud, cloud.mail.mailbox(user), output, source, {}).run()
        return output.conclude()


def _report(counts: Tally) -> int:
    failed = f", failed: {counts.failed:,}" if counts.failed else ""
    print(f"Imported messages: {counts.added:,}{failed}")
    return FAILED if counts.failed else DONE


class _Progress(ImportProgress):
    """Prints one line for each folder."""

    def advance(self, place: str, tally: Tally, part: float | None = None) -> None:
        self.show(_describe(place, tally), part)

    def finish(self, kind: Kind, place: str, tally: Tally) -> None:
        self.print(_describe(place, tally))


def _describe(folder: str, counts: Tally) -> str:
    text = f"{folder}: {counts.added:,} imported"
    text += f", {counts.present:,} imported before" if counts.present else ""
    return f"{text}, {counts.failed:,} failed" if counts.failed else text
