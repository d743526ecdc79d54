"""`penncloud recover`: rebuild the damaged tables, log or manifest of a stopped single machine."""

from __future__ import annotations

import argparse
import shlex
import sys
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager, suppress
from functools import partial
from pathlib import Path
from typing import Any, Final

from penncloud.cli._backup_target import TARGET_HELP, key_file, open_repository
from penncloud.cli._cluster import add_data_option
from penncloud.cli._command import DONE, actor, add_command
from penncloud.cli._connector import connector_of
from penncloud.cli._preview import add_dry_run_option, print_preview
from penncloud.cli.backups._restore_steps import choices_of
from penncloud.cli.running._questions import optional_input
from penncloud.deploy.data_directory.configuration import read_cluster, read_topology
from penncloud.deploy.data_directory.layout import Layout
from penncloud.deploy.systemd_units import enabled_unit
from penncloud.platform.config import Storage, read_file, section
from penncloud.platform.disks.file_owners import give_all_to_owner
from penncloud.platform.disks.lockfile import DirectoryLock
from penncloud.platform.disks.real_disk import RealDisk
from penncloud.platform.environment import Environment
from penncloud.platform.errors import ConfigurationError, DirectoryLocked
from penncloud.services.backups.storage.closed_access import is_reopenable
from penncloud.services.backups.storage.lookup import SavedBackup, newest_first
from penncloud.services.backups.storage.repository import Repository
from penncloud.services.base.consequences import Consequence, Preview
from penncloud.services.cloud import DECLARATIONS, Cloud
from penncloud.services.damage.recovered_cells import is_backup_of
from penncloud.services.damage.recovery import Recovery
from penncloud.services.damage.recovery_report import (
    describe_recovery,
    record_recovery,
    report_incomplete,
)
from penncloud.services.identity.cloud_settings import RENAMED_USERS, SETTINGS_ROW
from penncloud.store.lsm.content_directory import content_root, require_contents
from penncloud.store.lsm.salvage import Salvage
from penncloud.store.lsm.store import ROOT
from penncloud.store.server.node import engine_options

_HOW_TO_REOPEN: Final = Consequence(
    "change",
    "reopen",
    "",
    "Access in brackets is closed for good, because a lost change may have revoked it. If nothing was"
    " revoked in that period, add `--reopen all`, or `--reopen KIND:NAME` for a part.",
)
_NO_BACKUP: Final = Consequence(
    "unknown", "backup", "", "No backup was given. With one, less is lost: penncloud recover TARGET"
)


def add_to(commands: Any) -> None:
    parser = add_command(
        commands,
        "recover",
        "rebuild the damaged storage files of a stopped single machine",
        run_recover,
        details="It keeps all that is still readable, and takes the rest from a backup if you name one."
        " If changes may be lost, it lists whose data and which period, and asks first.",
        example="penncloud recover /srv/backups --key-file recovery-key.txt --dry-run",
    )
    add = parser.add_argument
    add("target", metavar="TARGET", nargs="?", help=f"backups in {TARGET_HELP}")
    add("--key-file", metavar="FILE", type=key_file, help="file with the recovery key (-: stdin)")
    add("--name", metavar="NAME", help="name of the backup (default: the latest of this cloud)")
    add(
        "--reopen",
        action="append",
        metavar="KIND[:NAME]",
        help="keep access that a lost change may have revoked, such as account:ada, share or all;"
        " --dry-run lists it",
    )
    add("--yes", action="store_true", help="accept the losses without a question")
    parser.set_defaults(new_passwords=False, is_private=False)
    add_dry_run_option(parser)
    add_data_option(parser)


def run_recover(arguments: argparse.Namespace) -> int:
    if arguments.target is None and (arguments.name or arguments.key_file):
        raise ConfigurationError("--name and --key-file need a TARGET")
    layout = Layout.at(arguments.data)
    role = _only_storage(layout)
    with ExitStack() as stack:
        has_target = arguments.target is not None
        repository = stack.enter_context(open_repository(arguments)) if has_target else None
        stack.enter_context(_locked(layout.data(role.id)))
        require_contents(layout.data(role.id))
        if contents := content_root(layout.data(role.id)):
            stack.callback(give_all_to_owner, contents, ROOT.__eq__)

        async def run(environment: Environment) -> int:
            disk = RealDisk(str(layout.data(role.id)), environment.reactor)
            try:
                with closing(Salvage(disk)) as salvage:
                    backup = None
                    if repository is not None:
                        backup = _choose_backup(repository, arguments.name, salvage)
                    recovery = Recovery(disk, salvage, backup, DECLARATIONS)
                    return await _recover(arguments, environment, recovery, role, disk)
            finally:
                await disk.close()

        return connector_of(arguments).run(run)


def _only_storage(layout: Layout) -> Storage:
    topology = read_topology(layout)
    if topology is None:
        raise ConfigurationError(f"no cloud in {layout.root}; name its directory with --data")
    servers = topology.of("storage")
    if len(servers) != 1:
        raise ConfigurationError(
            "this command is for a cloud with one storage server. Replicas repair each other when the"
            " cloud runs, and PostgreSQL has its own tools"
        )
    path = str(layout.configuration(servers[0].id))
    return section(Storage, read_file(path)["storage"], path)


@contextmanager
def _locked(directory: Path) -> Iterator[None]:
    try:
        lock = DirectoryLock(str(directory))
    except DirectoryLocked as error:
        raise ConfigurationError(f"stop the cloud first, with `penncloud down`: {error}") from error
    try:
        yield
    finally:
        lock.release()


def _choose_backup(repository: Repository, name: str | None, salvage: Salvage) -> SavedBackup:
    named = [SavedBackup(repository, repository.manifest(name))] if name else None
    for backup in named or newest_first(repository):
        if is_backup_of(backup, salvage):
            return backup
    raise ConfigurationError(
        f"{repository.label} has no {name or 'backup'} that was made from this data directory."
        " Name another target, or none"
    )


def _start_command(layout: Layout) -> str:
    if unit := enabled_unit(layout.root):
        return f"systemctl start {unit}"
    return f"penncloud up --detach --data {shlex.quote(str(layout.root))}"


async def _recover(
    arguments: argparse.Namespace,
    environment: Environment,
    recovery: Recovery,
    role: Storage,
    disk: RealDisk,
) -> int:
    if not recovery.problems:
        print("The tables, the log and the manifest are intact. Nothing was changed.")
        return DONE
    layout = Layout.at(arguments.data)
    is_lossy = bool(recovery.cells.final_losses or recovery.gaps)
    with closing(recovery.new_draft()) as draft:
        cloud = Cloud(draft, environment, read_cluster(layout))
        renamed = await SETTINGS_ROW.open(draft).get(RENAMED_USERS, {})
        usernames = {key: names.current for key, names in renamed.items()}
        modified_at = partial(_modified_at, layout.data(role.id))
        found = list(describe_recovery(recovery, DECLARATIONS, usernames, modified_at))
        adapted = await recovery.adapt(
            draft, cloud.features, choices_of(arguments), environment.now()
        )
        found += await report_incomplete(recovery, cloud, usernames)
        found += adapted
        print_preview(Preview((*found, *_advice(recovery, found))), is_dry_run=arguments.dry_run)
        if arguments.dry_run:
            return DONE
        if recovery.cells.final_losses and not arguments.yes:
            _confirm()
        await record_recovery(cloud.audit, actor(), found)
        await recovery.write(draft, engine_options(role, disk), environment.entropy)
    result = "Recovered, with the losses above." if is_lossy else "Recovered. Nothing was lost."
    print(f"{result} Start the cloud with `{_start_command(layout)}`, and make a backup.")
    if recovery.gaps:
        print("Until the incomplete items are replaced or deleted, `backup` needs --allow-missing.")
    return DONE


def _advice(recovery: Recovery, found: Sequence[Consequence]) -> Iterator[Consequence]:
    if recovery.cells.final_losses and recovery.backup is None:
        yield _NO_BACKUP
    if any(map(is_reopenable, found)):
        yield _HOW_TO_REOPEN


def _confirm() -> None:
    question = "Accept these losses? (yes or no) [no]: "
    if not (sys.stdin.isatty() and optional_input(question).strip().lower() in ("y", "yes")):
        raise ConfigurationError("nothing was changed. To accept the losses, add --yes")


def _modified_at(directory: Path, path: str) -> float | None:
    with suppress(OSError):
        return (directory / path).stat().st_mtime
    return None
