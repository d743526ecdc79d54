"""`penncloud extract`: turn a backup or a stopped machine's data into plain files, without a server."""

from __future__ import annotations

import argparse
import os
import sqlite3
import sys
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import closing, contextmanager, suppress
from pathlib import Path
from typing import Any

from attrs import frozen

from penncloud.cli._backup_target import TARGET_HELP, key_file, open_repository
from penncloud.cli._command import DONE, FAILED, add_command
from penncloud.cli._connector import connector_of
from penncloud.cli._progress import Progress
from penncloud.cli.backups._restore_steps import select_backup
from penncloud.cli.exporting.directory import RENAMED, DirectoryOutput, open_journal
from penncloud.cli.exporting.extraction import Extraction
from penncloud.cli.exporting.journal import Journal
from penncloud.cli.exporting.stopped_machine import open_machine, storage_directories
from penncloud.cli.exporting.writer import Writer
from penncloud.deploy.data_directory.configuration import read_cluster
from penncloud.deploy.data_directory.layout import Layout
from penncloud.platform.config import Cluster
from penncloud.platform.environment import Environment
from penncloud.platform.errors import ConfigurationError, PennCloudError
from penncloud.platform.text.sizes import size_text
from penncloud.services.backups.plan.plan import is_bucket
from penncloud.services.backups.storage.backup_cells import table_of_backup
from penncloud.services.backups.storage.checking import identity_of
from penncloud.services.backups.storage.saved_table import OnDamage, SavedTable
from penncloud.services.leaving.exports import MISSING


@frozen
class _Source:
    """Saved data. `identity` is the same as long as the data is, and `doubts` apply to all of it."""

    name: str
    identity: str
    time: float
    domains: list[str]
    open_table: Callable[[OnDamage], SavedTable]
    doubts: Iterable[str] = ()


def add_to(commands: Any) -> None:
    extract = add_command(
        commands,
        "extract",
        "write the data of a backup or a stopped machine as plain files",
        run_extract,
        details="Each user and group gets a folder with the files, the mail as mbox, calendars as"
        " iCalendar, contacts as vCard, and everything else as JSON. No server is needed, and SOURCE is"
        f" not changed. Damaged items are listed in {MISSING}, and the exit code is then 1. If the command"
        " is interrupted, run it again to continue.",
        example="penncloud extract /srv/backups rescued --key-file recovery-key.txt --user ada",
    )
    extract.add_argument(
        "target", metavar="SOURCE", help=f"a data directory, or backups in {TARGET_HELP}"
    )
    extract.add_argument("directory", metavar="DIRECTORY", help="a new or empty directory")
    extract.add_argument("--user", metavar="NAME", help="extract only this user or group")
    extract.add_argument("--name", metavar="NAME", help="name of the backup (default: the latest)")
    extract.add_argument(
        "--key-file",
        metavar="FILE",
        type=key_file,
        help="file with the recovery key of encrypted backups (-: stdin)",
    )
    # Every command takes them.
    for option in ("--data", "--config"):
        extract.add_argument(option, dest="unused", help=argparse.SUPPRESS)


def run_extract(arguments: argparse.Namespace) -> int:
    if not (arguments.target and arguments.directory) or arguments.user == "":
        raise ConfigurationError("SOURCE, DIRECTORY and --user must not be empty")
    root = Path(arguments.directory).expanduser().resolve()
    with _open_source(arguments, root) as source, Progress(logs=True) as progress:
        try:
            with closing(open_journal(root)) as journal:
                _check_same_source(journal, source, root)
                return _extract(arguments, source, root, journal, progress)
        except BrokenPipeError:
            raise
        except (OSError, sqlite3.Error) as error:
            reason = getattr(error, "strerror", None) or error
            raise PennCloudError(
                f"cannot write {root}: {reason}. Correct that, and run the command again to continue"
            ) from error


@contextmanager
def _open_source(arguments: argparse.Namespace, output: Path) -> Iterator[_Source]:
    if not is_bucket(arguments.target):
        root = Path(arguments.target).expanduser().resolve()
        if output.is_relative_to(root):
            raise ConfigurationError(f"choose a directory outside of {root}, which must not change")
        if not (root.is_dir() and os.access(root, os.R_OK | os.X_OK)):
            raise ConfigurationError(f"{root} is not a directory that this user can read")
        if storage_directories(root) or Layout(root).etc.is_dir():
            with _open_data_directory(arguments, root) as source:
                yield source
            return
    with open_repository(arguments) as repository:
        manifest = select_backup(arguments, repository)
        yield _Source(
            name=manifest.name,
            identity=identity_of(manifest),
            time=manifest.at,
            domains=list(manifest.domains),
            open_table=lambda on_damage: table_of_backup(repository, manifest, on_damage),
        )


@contextmanager
def _open_data_directory(arguments: argparse.Namespace, root: Path) -> Iterator[_Source]:
    if arguments.name or arguments.key_file:
        raise ConfigurationError(f"{root} is a data directory, so it needs no --name or --key-file")
    cluster = Cluster()
    with suppress(ConfigurationError):  # It only has the domains of the users' addresses.
        cluster = read_cluster(Layout(root))
    with open_machine(root) as machine:
        yield _Source(
            name=str(root),
            identity=machine.fingerprint(),
            time=time.time(),
            domains=list(cluster.domains),
            open_table=lambda on_damage: SavedTable(machine, on_damage),
            doubts=machine.doubts(),
        )


def _check_same_source(journal: Journal, source: _Source, root: Path) -> None:
    """Refuse to mix the files of different times in one directory."""
    if journal.note("source") not in ("", source.identity):
        earlier = journal.note("name")
        advice = f", or continue with --name {earlier}" if earlier.isalnum() else ""
        raise ConfigurationError(
            f"{root} has other data, from an earlier extraction of {earlier}. Choose a new directory{advice}"
        )


def _extract(
    arguments: argparse.Namespace, source: _Source, root: Path, journal: Journal, progress: Progress
) -> int:
    async def run(environment: Environment) -> int:
        with closing(DirectoryOutput(root, journal, source.time)) as output:
            writer = Writer(output, journal, progress, environment)
            for doubt in source.doubts:
                writer.add_loss("all data", doubt)
            extraction = Extraction(writer, progress)
            with closing(source.open_table(extraction.report_damage)) as table:
                await extraction.run(table, environment, source.domains, arguments.user)
            losses = writer.print_losses()
            renamed = output.finish()
        print(f"Extracted {size_text(writer.done_bytes)} to {root}.")
        if renamed:
            print(f"Files and folders with other names: {renamed:,}, see {RENAMED}.")
        if losses:
            print(f"The result is incomplete. {MISSING} lists the problems.", file=sys.stderr)
        return FAILED if losses else DONE

    progress.print(f"{'Continuing with' if journal.note('source') else 'Reading'} {source.name}")
    journal.set_note("source", source.identity)
    journal.set_note("name", source.name)
    return connector_of(arguments).run(run)
