"""`penncloud backup` and `penncloud restore`."""

from __future__ import annotations

import argparse
from collections.abc import Sequence
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from typing import Any, Final

from twisted.internet.defer import maybeDeferred

from penncloud.cli._cluster import add_cluster_options, get_agents, get_cluster, get_credentials
from penncloud.cli._command import DONE, add_command, format_json, format_table, run_command
from penncloud.deploy.agent_client import AgentControl
from penncloud.platform.config import Cluster
from penncloud.platform.environment import Environment
from penncloud.platform.errors import ConfigurationError
from penncloud.rpc.errors import RpcError
from penncloud.services.backups.contents import ContentsMissing, describe_gaps, verify_backup
from penncloud.services.backups.create import create_backup, get_cluster_id
from penncloud.services.backups.files import BackupDamaged
from penncloud.services.backups.repository import Manifest, NoSuchBackup, Repository
from penncloud.services.backups.restore import (
    Target,
    check_data_version,
    check_empty,
    restore_backup,
)
from penncloud.services.base.times import utc_time
from penncloud.services.cloud import Cloud
from penncloud.store.client.connect import (
    StoreTable,
    connect_directory,
    connect_table,
    take_snapshot,
)
from penncloud.store.client.directory import ServerDirectory
from penncloud.store.client.snapshot import SnapshotLost

# A backup starts again if a storage server restarts, because that ends its snapshot.
_ATTEMPTS: Final = 3
_WRITING_ROLES: Final = ("http", "smtp", "imap")


def add_to(commands: Any) -> None:
    backup = add_command(
        commands,
        "backup",
        "back up the cluster while it is running",
        run_backup,
        details="DIR can have several backups. Each stores only data that the previous ones do not have.",
        example="penncloud backup /srv/backups",
    )
    backup.add_argument("directory", metavar="DIR", help="directory of the backups")
    action = backup.add_mutually_exclusive_group()
    action.add_argument("--list", action="store_true", help="list the backups in DIR")
    action.add_argument(
        "--verify", nargs="?", const="all", metavar="NAME", help="verify a backup (default: `all`)"
    )
    action.add_argument("--remove", metavar="NAME", help="delete a backup")
    action.add_argument(
        "--allow-missing",
        action="store_true",
        help="make the backup even if the contents of some files or mails are lost",
    )
    backup.add_argument("--json", action="store_true", help="with --list: print JSON")
    add_cluster_options(backup)

    restore = add_command(
        commands,
        "restore",
        "restore a backup",
        run_restore,
        details="The cluster can have another number of servers than the original one. --replace is required"
        " unless the cluster is empty. A new cluster is not empty: it contains the admin account.",
        example="penncloud restore /srv/backups --stop-frontends --replace",
    )
    restore.add_argument("directory", metavar="DIR", help="directory of the backups")
    restore.add_argument("--name", metavar="NAME", help="name of the backup (default: the latest)")
    restore.add_argument("--replace", action="store_true", help="delete all data of the cluster")
    restore.add_argument(
        "--stop-frontends",
        action="store_true",
        help="stop web frontends and mail servers during the restore, which is required",
    )
    restore.add_argument(
        "--allow-missing",
        action="store_true",
        help="restore the backup even if it lacks the contents of some files or mails",
    )
    add_cluster_options(restore)


def _print(line: str) -> None:
    print(line, flush=True)


def run_backup(arguments: argparse.Namespace) -> int:
    repository = Repository(Path(arguments.directory))
    if arguments.json and not arguments.list:
        raise ConfigurationError("--json needs --list")
    if arguments.list:
        repository.check()
        return _list(repository, as_json=arguments.json)
    if arguments.verify:
        repository.check()
        return _verify(repository, arguments.verify)
    if arguments.remove:
        repository.check()
        repository.open_to_write()
        try:
            repository.remove(arguments.remove)
        finally:
            repository.close()
        return DONE
    cluster = get_cluster(arguments)

    async def run(environment: Environment) -> int:
        repository.open_to_write()
        table = connect_table(environment, cluster)
        table.start()
        try:
            manifest = await _backup(
                environment, cluster, table, repository, arguments.allow_missing
            )
            _print(
                f"{manifest.name}: {manifest.cells:,} cells, {manifest.bytes:,} bytes"
                f" ({manifest.new_bytes:,} bytes new)"
            )
        except OSError as error:
            raise ConfigurationError(f"{repository.root}: {error.strerror}") from error
        finally:
            await maybeDeferred(table.stop)
            repository.close()
        return DONE

    return run_command(run, get_credentials(arguments))


async def _backup(
    environment: Environment,
    cluster: Cluster,
    table: StoreTable,
    repository: Repository,
    allow_missing: bool,
) -> Manifest:
    cluster_id = await get_cluster_id(table, environment)
    take = partial(take_snapshot, environment, cluster, table)
    for attempt in range(_ATTEMPTS):
        snapshot = await take()
        try:
            return await create_backup(
                snapshot,
                repository,
                environment,
                cluster_id,
                _print,
                take_snapshot=take,
                allow_missing=allow_missing,
            )
        except SnapshotLost as error:
            if attempt == _ATTEMPTS - 1:
                raise
            _print(f"Starting again: {error}")
        finally:
            await snapshot.close()
    raise AssertionError("unreachable")


def _list(repository: Repository, *, as_json: bool) -> int:
    rows, backups = [], []
    for name in repository.names():
        manifest = repository.manifest(name)
        sizes = {key: getattr(manifest, key) for key in ("cells", "bytes", "new_bytes", "missing")}
        backups.append({"name": name, "time": utc_time(manifest.at), **sizes})
        time = datetime.fromtimestamp(manifest.at, UTC).strftime("%Y-%m-%d %H:%M:%SZ")
        note = f"incomplete: {manifest.missing:,} missing" if manifest.missing else ""
        rows.append((name, time, manifest.cells, manifest.bytes, manifest.new_bytes, note))
    header = ("NAME", "TIME", "CELLS", "BYTES", "NEW BYTES", "")
    print(format_json(backups=backups) if as_json else format_table(header, rows))
    return DONE


def _verify(repository: Repository, selected: str) -> int:
    names = repository.names() if selected.lower() == "all" else [selected]
    if not names:
        raise NoSuchBackup(f"{repository.root} contains no complete backup")
    problems = []
    for name in names:
        try:
            manifest = repository.manifest(name)
            gaps = verify_backup(repository, manifest)
        except BackupDamaged as error:
            problems.append(f"{name} is damaged: {error}")
            continue
        if gaps:
            problems.append(f"{name} is incomplete; {describe_gaps(gaps)}")
        else:
            _print(f"{name}: ok ({manifest.cells:,} cells, {manifest.bytes:,} bytes)")
    if problems:
        raise BackupDamaged("\n".join(problems))
    return DONE


# -- restore -----------------------------------------------------------------------------------------


def run_restore(arguments: argparse.Namespace) -> int:
    repository = Repository(Path(arguments.directory))
    repository.check()
    manifest = repository.manifest(arguments.name) if arguments.name else repository.latest()
    cluster = get_cluster(arguments)
    # Before anything is deleted, because the cluster may have the only copy of what the backup lacks.
    _print(f"Checking {manifest.name}")
    gaps = verify_backup(repository, manifest)
    if gaps and not arguments.allow_missing:
        raise ContentsMissing(
            gaps, "Nothing was changed. To restore everything else, use --allow-missing."
        )
    if gaps:
        _print(describe_gaps(gaps))

    async def run(environment: Environment) -> int:
        directory = connect_directory(environment, cluster, deadline_s=arguments.timeout)
        directory.start()
        control = AgentControl(environment, cluster, directory, get_agents(arguments))
        table = connect_table(environment, cluster)
        table.start()
        target = Target(
            table,
            table.tablet_map,
            lambda: take_snapshot(environment, cluster, table),
            _print,
            table.advance_version,
            environment.now,
            Cloud(table, environment, cluster).features,
        )
        try:
            check_data_version(repository, manifest, target.features)
            writers = await _running_writers(directory, control)
            if writers and not arguments.stop_frontends:
                raise ConfigurationError(
                    f"these servers must be stopped during a restore: {', '.join(writers)};"
                    " use --stop-frontends"
                )
            if writers and not arguments.replace:
                # Do not interrupt the users for a restore that would fail.
                await check_empty(target)
            for node_id in writers:
                _print(f"Stopping {node_id}")
                await control.stop(node_id)
            try:
                await restore_backup(repository, manifest, target, replace=arguments.replace)
                _print(f"Restored {manifest.name}")
            finally:
                for node_id in writers:
                    _print(f"Starting {node_id}")
                    await control.start(node_id)
        finally:
            await maybeDeferred(table.stop)
            await directory.stop()
        return DONE

    return run_command(run, get_credentials(arguments))


async def _running_writers(directory: ServerDirectory, control: AgentControl) -> Sequence[str]:
    """Return the ids of web frontends and mail servers that are running or will be restarted."""
    view = await directory.view()
    found = {
        node.id
        for node in view.nodes
        if node.role in _WRITING_ROLES and node.state in ("live", "suspected")
    }
    for agent in {node.agent for node in view.nodes if node.agent}:
        try:
            servers = await control.servers(agent)
        except RpcError:
            continue  # The host is down.
        found |= {
            each.id for each in servers if each.role in _WRITING_ROLES and each.state != "down"
        }
    return sorted(found)
