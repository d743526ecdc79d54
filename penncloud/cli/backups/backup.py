"""`penncloud backup`: write a backup of the cloud."""

from __future__ import annotations

import argparse
import os
import sys
import time
from contextlib import closing
from datetime import UTC, datetime
from functools import partial
from typing import Any

from penncloud.cli._backup_target import (
    add_target_options,
    create_key_file,
    is_new_key_file,
    open_repository,
    open_target,
    plan_target,
    read_key,
    target_with_key,
)
from penncloud.cli._cluster import add_cluster_options, get_cluster, run_connected
from penncloud.cli._command import DONE, add_command, print_list
from penncloud.cli._connector import connector_of
from penncloud.cli._progress import Progress
from penncloud.cli.backups._final import cancel_final, closed_for_move
from penncloud.cli.backups._source import Source, shares_disk, warn
from penncloud.platform.environment import Environment
from penncloud.platform.errors import ConfigurationError, PennCloudError
from penncloud.platform.text.sizes import size_text
from penncloud.services.backups.plan.plan import MAX_UPLOAD_LIMIT, is_bucket, parse_target
from penncloud.services.backups.plan.recovery_key import RecoveryKey
from penncloud.services.backups.plan.state import SHARES_DISK
from penncloud.services.backups.storage.contents import describe_gaps, verify_backup
from penncloud.services.backups.storage.files import BackupDamaged, TargetFull, Traffic
from penncloud.services.backups.storage.holes import describe_holes
from penncloud.services.backups.storage.planned import made_of
from penncloud.services.backups.storage.pruning import last_copies, prune
from penncloud.services.backups.storage.repository import Manifest, NoSuchBackup, Repository
from penncloud.services.cloud import DECLARATIONS
from penncloud.services.formats.times import utc_time
from penncloud.store.client.connect import started
from penncloud.store.table import StorageFailed, Unavailable


def add_to(commands: Any) -> None:
    backup = add_command(
        commands,
        "backup",
        "back up the cluster while it is running",
        run_backup,
        details="TARGET can hold several backups. Each stores only data that the previous ones do not"
        " have. For automatic backups, see `penncloud backup-plan`.",
        example="penncloud backup /srv/backups --key-file recovery-key.txt",
    )
    add_target_options(
        backup, "encrypt with the recovery key in FILE (-: stdin); the first backup creates FILE"
    )
    action = backup.add_mutually_exclusive_group()
    action.add_argument("--list", action="store_true", help="list the backups in TARGET")
    action.add_argument(
        "--verify", nargs="?", const="all", metavar="NAME", help="verify a backup (default: `all`)"
    )
    action.add_argument("--remove", metavar="NAME", help="delete a backup")
    action.add_argument(
        "--purge",
        action="store_true",
        help="erase all data from TARGET that none of its backups has, and give up an unfinished backup",
    )
    action.add_argument(
        "--cancel-final",
        action="store_true",
        help="cancel a move: allow the cloud to start again after its final backup in TARGET",
    )
    backup.add_argument(
        "--final",
        action="store_true",
        help="for a move to another machine: stop accepting mail and changes for good, then create and"
        " verify the last backup",
    )
    action.add_argument(
        "--allow-missing",
        action="store_true",
        help="create the backup even if the contents of some files or emails are lost",
    )
    backup.add_argument(
        "--no-encryption",
        action="store_true",
        help="write to a bucket without --key-file, so that its provider can read all data",
    )
    backup.add_argument(
        "--upload-limit",
        type=_upload_limit,
        default=0,
        metavar="N",
        help="write at most N Mbit/s to TARGET",
    )
    backup.add_argument("--json", action="store_true", help="with --list: print JSON")
    add_cluster_options(backup)


def _upload_limit(text: str) -> int:
    if not (text.isdecimal() and int(text) <= MAX_UPLOAD_LIMIT):
        raise argparse.ArgumentTypeError(f"needs a whole number from 0 to {MAX_UPLOAD_LIMIT}")
    return int(text)


def run_backup(arguments: argparse.Namespace) -> int:
    if arguments.json and not arguments.list:
        raise ConfigurationError("--json needs --list")
    is_removal = arguments.remove or arguments.purge
    if not (arguments.list or arguments.verify or is_removal or arguments.cancel_final):
        return _back_up(arguments)
    if arguments.final:
        raise ConfigurationError("--final creates a backup, so it takes no other action")
    with (
        open_repository(arguments, Traffic(arguments.upload_limit)) as repository,
        Progress() as progress,
    ):
        if arguments.cancel_final:
            return cancel_final(arguments, repository)
        if arguments.list:
            return _list(arguments, repository)
        if arguments.verify:
            return _verify(repository, arguments.verify, progress)
        repository.open_to_write()
        try:
            if arguments.purge:
                _purge(repository, progress)
            else:
                _remove(repository, arguments.remove, progress)
        except OSError as error:
            raise ConfigurationError(f"{repository.label}: {error.strerror}") from error
        return DONE


def _remove(repository: Repository, name: str, progress: Progress) -> None:
    if name in (last_copies(repository) or ()):
        raise PennCloudError(
            f"{name} may have the last good copy of items that the latest backup lacks. Restore them or"
            " delete them permanently, and create a new backup; `--verify` lists them"
        )
    try:
        repository.remove(name)
    except NoSuchBackup:
        _free_space(repository, progress)  # The same command may have been interrupted.
        raise
    _free_space(repository, progress)
    if repository.checkpoint() is not None:
        warn(
            "an unfinished backup keeps some of the space. Run the backup again to finish it, or give it"
            " up with --purge"
        )


def _free_space(repository: Repository, progress: Progress) -> None:
    try:
        if freed := prune(repository, time.time, progress.show):
            progress.print(f"Freed {size_text(freed)} by rewriting partly used files")
    except (BackupDamaged, OSError, TargetFull) as error:
        warn(f"the partly used files could not be rewritten: {error}")


def _purge(repository: Repository, progress: Progress) -> None:
    freed = prune(repository, time.time, progress.show, is_thorough=True)
    progress.print(f"Freed {size_text(freed)}")
    if old := [x for x in repository.names() if repository.manifest(x).pack_uses is None]:
        raise PennCloudError(
            f"the files of these backups are too old to be rewritten, and can have deleted data:"
            f" {', '.join(old)}. Delete these backups, and run this again"
        )


def _require_complete(arguments: argparse.Namespace, manifest: Manifest) -> None:
    # The restore of a final backup keeps all access, but a hole can hide a revocation.
    if manifest.holes and (arguments.final or not arguments.allow_missing):
        raise PennCloudError(
            f"{manifest.name} is saved, but may lack the changes that are listed above. Stop the cloud, run"
            " `penncloud recover`, and back up again"
        )
    if manifest.missing and not arguments.allow_missing:
        raise PennCloudError(
            f"{manifest.name} is saved, but incomplete: it lacks the damaged contents that are listed above"
        )


def _back_up(arguments: argparse.Namespace) -> int:
    cluster = get_cluster(arguments)
    traffic = Traffic(arguments.upload_limit)

    async def run(environment: Environment) -> int:
        # Otherwise, Ctrl-C would wait for the end of an upload, or of the whole verification.
        environment.reactor.addSystemEventTrigger("before", "shutdown", traffic.interrupt)
        async with started(connector_of(arguments).connect_table(environment, cluster)) as table:
            source = Source(arguments, environment, table, progress)
            setup = source.read_setup() if repository.key else None
            plan = await source.plan_for(repository)
            back_up = partial(
                source.back_up, repository, setup, plan, allow_missing=arguments.allow_missing
            )
            if arguments.final:
                async with closed_for_move(arguments, environment, table, progress):
                    manifest = await back_up()
                    _require_complete(arguments, manifest)
                    await environment.run_in_thread(repository.verify, manifest, progress.show)
                    repository.mark_final(manifest.name)
                progress.print(
                    f"{manifest.name} is verified and final. This cloud accepts nothing more, and does"
                    " not start again. Other mail servers keep its mail for some days. Now restore the"
                    " backup on the new machine. To stay here instead, run this with --cancel-final."
                )
            else:
                manifest = await back_up()
            is_shared = await shares_disk(arguments, environment, plan_target(arguments.target))
            for text in repository.advice():
                warn(text)
            if is_shared and sys.stderr.isatty():  # cron would mail it after every backup.
                warn(SHARES_DISK)
            try:
                await source.plans.record_backup(made_of(repository, manifest, is_shared))
            except (Unavailable, StorageFailed) as error:
                # The backup is complete, and a cloud whose disks are full needs one all the more.
                print(f"penncloud: the cloud has not noted this backup: {error}", file=sys.stderr)
        # Earlier attempts may have saved data that is deleted by now. A move does not wait for that.
        if source.has_resumed and not arguments.final:
            await environment.run_in_thread(_free_space, repository, progress)
        _require_complete(arguments, manifest)
        return DONE

    with Progress() as progress:
        key = _find_key(arguments, progress)
        arguments.target = target_with_key(arguments.target, key)
        files = open_target(arguments.target, traffic=traffic)
        with closing(Repository(files, key)) as repository:
            repository.open_to_write()
            return run_connected(arguments, run)


def _find_key(arguments: argparse.Namespace, progress: Progress) -> RecoveryKey | None:
    """Return the key, which is created for the first backup."""
    path = arguments.key_file
    if path is None:
        if is_bucket(parse_target(arguments.target)) and not arguments.no_encryption:
            raise ConfigurationError(
                "a backup in a bucket must be encrypted: add --key-file FILE, which the first backup in"
                " an empty target creates. To let the bucket's provider read all data, add"
                " --no-encryption. No backup was made"
            )
        return None
    if arguments.no_encryption:
        raise ConfigurationError("--no-encryption contradicts --key-file")
    if not is_new_key_file(path):
        return read_key(path)
    with closing(open_target(arguments.target)) as files:
        if files.has_other_files():
            raise ConfigurationError(
                f"{path} does not exist, and {files.label} is not empty: give the file with the"
                " recovery key of its backups, or choose an empty target for a new key"
            )
    key = RecoveryKey.generate(os.urandom)
    progress.print(create_key_file(path, key, arguments.target))
    return key


def _list(arguments: argparse.Namespace, repository: Repository) -> int:
    rows, backups = [], []
    for name in repository.names():
        manifest = repository.manifest(name)
        sizes = {key: getattr(manifest, key) for key in ("cells", "bytes", "new_bytes", "missing")}
        backups.append({"name": name, "time": utc_time(manifest.at), **sizes})
        time = datetime.fromtimestamp(manifest.at, UTC).strftime("%Y-%m-%d %H:%M:%SZ")
        note = f"incomplete: {manifest.missing:,} missing" if manifest.missing else ""
        rows.append((name, time, manifest.cells, manifest.bytes, manifest.new_bytes, note))
    header = ("NAME", "TIME", "CELLS", "BYTES", "NEW BYTES", "")
    print_list(arguments, header, rows, backups=backups)
    return DONE


def _verify(repository: Repository, selected: str, progress: Progress) -> int:
    names = repository.names() if selected.lower() == "all" else [selected]
    if not names:
        raise NoSuchBackup(f"{repository.label} contains no complete backup")
    problems = []
    try:
        if selected.lower() == "all":
            repository.check_latest()
    except BackupDamaged as error:
        problems.append(str(error))
    for name in names:
        try:
            manifest = repository.manifest(name)
            gaps = verify_backup(repository, manifest, DECLARATIONS, progress.show)
        except BackupDamaged as error:
            problems.append(f"{name} is damaged: {error}")
            continue
        if manifest.holes:
            problems.append(f"{name} is incomplete. {describe_holes(manifest.holes)}")
        if gaps:
            problems.append(f"{name} is incomplete; {describe_gaps(gaps, len(gaps))}")
        if not (gaps or manifest.holes):
            progress.print(f"{name}: ok ({manifest.cells:,} cells, {manifest.bytes:,} bytes)")
    if problems:
        raise BackupDamaged("\n".join(problems))
    return DONE
