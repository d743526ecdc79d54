"""`penncloud contents`: move the contents of files to another disk. See `store.lsm.content_move`."""

from __future__ import annotations

import argparse
import fcntl
import os
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import Any, Final

from attrs import frozen

from penncloud.cli._cluster import add_data_option, with_table
from penncloud.cli._command import DONE, add_command, add_group
from penncloud.cli._progress import Progress
from penncloud.cli.exporting.stopped_machine import open_machine
from penncloud.deploy.data_directory.configuration import read_topology, write_generated
from penncloud.deploy.data_directory.layout import Layout
from penncloud.deploy.systemd_units import enabled_unit
from penncloud.platform.children.commands import child_environment, python_command
from penncloud.platform.config import Storage, read_file, read_sections, section
from penncloud.platform.disks.lockfile import DirectoryLock, is_locked
from penncloud.platform.environment import Environment
from penncloud.platform.errors import ConfigurationError
from penncloud.services.backups.plan.plan import WRITABLE_PLACES
from penncloud.services.base.legacy import NEW_FORMATS
from penncloud.services.base.migrations import MIGRATIONS_ROW, VERSION, Migrations, decode_version
from penncloud.store.lsm.content_directory import content_root, is_missing, is_moving
from penncloud.store.lsm.content_move import (
    ContentMove,
    complete_switch,
    delete_copy,
    delete_old,
    give_up_new_place,
    require_directory,
)
from penncloud.store.lsm.store import ROOT, VALUES
from penncloud.store.table import StorageFailed, Table

# The copy is repeated while the server runs, until so little has changed, or at most so often.
_REST_BYTES: Final = 512 * 1024 * 1024
_MAX_PASSES: Final = 5
_NODE_TIMEOUT_S: Final = 180.0


@frozen
class _Server:
    """A storage server on this machine. `file` is its configuration."""

    role: Storage
    data: Path
    file: Path


def add_to(commands: Any) -> None:
    actions = add_group(commands, "contents", "move the contents of files to another disk")
    move = add_command(
        actions,
        "move",
        "move the contents of files on this machine to a directory",
        run_move,
        details="The cloud keeps running, except for a restart of the storage server at the end. After"
        " an interruption, run the same command again.",
    )
    place = move.add_mutually_exclusive_group(required=True)
    place.add_argument(
        "directory", metavar="DIRECTORY", nargs="?", help="a directory on the new disk"
    )
    place.add_argument("--back", action="store_true", help="move them back into the data directory")
    move.add_argument(
        "--same-disk",
        action="store_true",
        help="accept a DIRECTORY on the same file system as the data directory",
    )
    move.add_argument(
        "--accept-data-loss",
        action="store_true",
        help="continue without the contents that cannot be read, even if their whole disk is missing",
    )
    cancel = add_command(actions, "cancel", "delete the copy of an unfinished move", run_cancel)
    for parser in (move, cancel):
        cloud = parser.add_mutually_exclusive_group()
        add_data_option(cloud)
        cloud.add_argument(
            "--config", metavar="FILE", help="configuration file of a storage server"
        )
        parser.set_defaults(coordinators=None, tls_dir=None, timeout=15.0)


def run_move(arguments: argparse.Namespace) -> int:
    directory = None if arguments.back else Path(os.path.abspath(arguments.directory))
    servers = _find_servers(arguments)
    for server in servers:
        _check_place(arguments, server, directory)
    if directory and not any(content_root(x.data) or is_moving(x.data) for x in servers):
        _require_finalized(arguments, servers)
    for server in servers:
        with _moving_alone(server):
            _move(arguments, server, directory)
    return DONE


def run_cancel(arguments: argparse.Namespace) -> int:
    for server in _find_servers(arguments):
        with _moving_alone(server):
            _end_earlier_move(arguments, server)
            _report_leftover(delete_copy(server.data))
            _report_place(server)
    return DONE


def _find_servers(arguments: argparse.Namespace) -> list[_Server]:
    if arguments.config:
        files = [Path(arguments.config)]
    else:
        layout = Layout.at(arguments.data)
        if (topology := read_topology(layout)) is None:
            raise ConfigurationError(f"no cloud in {layout.root}; name its directory with --data")
        files = [layout.configuration(each.id) for each in topology.of("storage")]
    servers = []
    for file in files:
        role = section(Storage, read_file(str(file)).get("storage", {}), f"{file}: [storage]")
        data = Path(role.data_dir) if arguments.config else Layout.at(arguments.data).data(role.id)
        if not (data / ROOT).is_dir():
            raise ConfigurationError(f"{data}: not the data directory of a storage server")
        servers.append(_Server(role, data.absolute(), file))
    if not servers:
        raise ConfigurationError(
            "this machine has no storage server, so the contents are on other machines, in PostgreSQL or"
            " in a bucket"
        )
    return servers


def _check_place(arguments: argparse.Namespace, server: _Server, directory: Path | None) -> None:
    """Raise ConfigurationError if the server could not use the directory, or it is probably a mistake."""
    configured = Path(server.role.content_dir) if server.role.content_dir else None
    if arguments.config and configured != directory:
        change = f'set content_dir = "{directory}" in' if directory else "remove content_dir from"
        raise ConfigurationError(
            f"first {change} [storage] of {server.file}. If systemd runs the server, then run"
            " `penncloud install`"
        )
    if directory is None:
        return
    require_directory(directory)
    cloud = server.data if arguments.config else server.data.parent
    if directory.resolve().is_relative_to(cloud.resolve()):
        raise ConfigurationError(f"choose a directory outside {cloud}, or use --back")
    is_writable = any(directory.resolve().is_relative_to(each) for each in WRITABLE_PLACES)
    if not arguments.config and not is_writable and enabled_unit(cloud):
        raise ConfigurationError(
            f"the service cannot write to {directory}: mount the disk below {', '.join(WRITABLE_PLACES)}"
        )
    is_new = ContentMove(server.data, directory).is_due
    if is_new and directory.stat().st_dev == server.data.stat().st_dev and not arguments.same_disk:
        raise ConfigurationError(
            f"{directory} is on the same disk as {cloud}, so the new disk is probably not mounted. Mount"
            " it, or add --same-disk"
        )
    if is_new and not arguments.config and not _is_visible(directory, Layout.at(arguments.data)):
        raise ConfigurationError(
            f"the running cloud does not see the disk at {directory}, probably because it was mounted"
            " after the start. Restart the cloud, and run this command again"
        )


def _is_visible(directory: Path, layout: Layout) -> bool:
    """Return False if the cloud is running, and finds another disk at this path, or nothing.

    A systemd service has its own mounts, and in some containers it does not get later ones.
    """
    if not is_locked(Path(layout.root)):
        return True
    root = Path(f"/proc/{layout.agent_pid()}/root")
    if not root.exists():  # Only root can look into some processes.
        return True
    seen = root / directory.resolve().relative_to("/")
    return seen.exists() and seen.samefile(directory)


def _require_finalized(arguments: argparse.Namespace, servers: list[_Server]) -> None:
    """Raise an error during an upgrade, because the previous release refuses the key `content_dir`."""

    async def check(table: Table, _environment: Environment) -> int:
        await Migrations(table).require_finalized(NEW_FORMATS)
        return DONE

    root = servers[0].data if arguments.config else Path(arguments.data)
    if any(is_locked(each) for each in (root, *(server.data for server in servers))):
        with_table(arguments, check)
        return
    with open_machine(root) as machine:
        try:
            cell = machine.get(MIGRATIONS_ROW.row(), VERSION.name)
        except StorageFailed as error:
            raise ConfigurationError(
                "this machine cannot tell whether an upgrade is under way; start it first"
            ) from error
        if cell is not None and 0 < decode_version(machine.value(cell)).begun < NEW_FORMATS.number:
            raise ConfigurationError(
                "the upgrade is not finalized: start the cloud, and run `penncloud upgrade --finalize`"
            )


@contextmanager
def _moving_alone(server: _Server) -> Iterator[None]:
    descriptor = os.open(server.data / ROOT, os.O_RDONLY | os.O_DIRECTORY)
    try:
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise ConfigurationError(
                f"another command is moving the contents of {server.role.id}"
            ) from None
        yield
    finally:
        os.close(descriptor)


def _move(arguments: argparse.Namespace, server: _Server, directory: Path | None) -> None:
    data = server.data
    if arguments.accept_data_loss:
        give_up_new_place(data)
    _end_earlier_move(arguments, server)
    move = ContentMove(data, directory, accepts_loss=arguments.accept_data_loss)
    if move.follow_mount() or not (move.is_due or is_missing(data / VALUES)):
        _report_leftover(delete_copy(data))
        _record_place(arguments, server)
        _report_place(server)
        return
    move.begin(server.role.id, os.urandom)
    with Progress(logs=True) as progress:
        show = partial(progress.show, f"Copying the contents of {server.role.id}")
        for _ in range(_MAX_PASSES):
            if move.copy(show) <= _REST_BYTES:
                break
        with _stopped(arguments, server):
            move.switch(show)
            _record_place(arguments, server)
    _report_leftover(delete_old(data))
    if move.damaged:
        print("Some contents could not be read. `penncloud damage` lists them when they are found.")
    _report_place(server)


def _end_earlier_move(arguments: argparse.Namespace, server: _Server) -> None:
    """Start a server that an interrupted move may have stopped, and complete a move that was decided."""
    if not is_moving(server.data):
        return
    complete_switch(server.data)
    _record_place(arguments, server)
    has_agent = not arguments.config and is_locked(Path(arguments.data))
    if has_agent and not is_locked(server.data) and not is_missing(server.data / VALUES):
        _control(arguments, "start", server)
    _report_leftover(delete_old(server.data))


@contextmanager
def _stopped(arguments: argparse.Namespace, server: _Server) -> Iterator[None]:
    """Hold the lock of the server's data directory. A running server is stopped meanwhile."""
    is_running = is_locked(server.data)
    try:
        if is_running:
            _control(arguments, "stop", server)
        lock = DirectoryLock(str(server.data))
        try:
            yield
        finally:
            lock.release()
    finally:
        if is_running and not is_locked(server.data):
            _control(arguments, "start", server)


def _control(arguments: argparse.Namespace, action: str, server: _Server) -> None:
    """Stop or start a server. This needs a process of its own, because a reactor runs only once."""
    cloud = f"--config={arguments.config}" if arguments.config else f"--data={arguments.data}"
    command = python_command("penncloud.cli", "node", action, server.role.id, cloud)
    try:
        subprocess.run(
            command,
            env=child_environment(os.environ),
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=_NODE_TIMEOUT_S,
            check=True,
        )
    except (subprocess.CalledProcessError, subprocess.TimeoutExpired) as error:
        reason = error.stderr.strip() if isinstance(error.stderr, str) else "no response"
        raise ConfigurationError(
            f"cannot {action} {server.role.id} ({reason}). Do that yourself, and run this command again"
        ) from error


def _record_place(arguments: argparse.Namespace, server: _Server) -> None:
    """Make `content_dir` in a generated configuration file say where the contents are."""
    if arguments.config:
        return
    document = read_sections(server.file)
    root = content_root(server.data)
    place = str(root.parent) if root else ""
    if document["storage"].pop("content_dir", "") != place:
        document["storage"] |= {"content_dir": place} if place else {}
        write_generated(server.file, document)


def _report_place(server: _Server) -> None:
    print(f"The contents of {server.role.id} are in {content_root(server.data) or server.data}.")


def _report_leftover(place: Path | None) -> None:
    if place is not None:
        print(f"{place} cannot be reached. If its disk returns, delete that directory.")
