"""`penncloud upgrade`: install a release beside the running one, and restart this machine with it."""

from __future__ import annotations

import argparse
import math
import os
import shutil
import signal
from contextlib import suppress
from pathlib import Path
from typing import Any

from twisted.internet.defer import CancelledError, Deferred

from penncloud.cli._cluster import add_data_option, get_cluster, with_directory
from penncloud.cli._command import DONE, actor, add_command
from penncloud.cli._connector import connector_of
from penncloud.deploy.cloud_access import CloudAccess
from penncloud.deploy.data_directory.layout import Layout
from penncloud.deploy.systemd_units import configured_roles
from penncloud.deploy.upgrade.conditions import next_step
from penncloud.deploy.upgrade.installations import Installations, first_installation, release_of
from penncloud.deploy.upgrade.journal import Journal
from penncloud.deploy.upgrade.observer import Observer
from penncloud.deploy.upgrade.procedure import Choices, Upgrade
from penncloud.deploy.upgrade.programs import Programs, UpgradeFailed
from penncloud.deploy.upgrade.runners import Runner, find_runner
from penncloud.deploy.upgrade.sources import Source, parse_source
from penncloud.platform import container
from penncloud.platform.config import read_file
from penncloud.platform.disks.lockfile import DirectoryLock
from penncloud.platform.disks.plain_files import as_owner_of, replace_file
from penncloud.platform.environment import Environment
from penncloud.platform.errors import ConfigurationError, DirectoryLocked
from penncloud.services.common import Common
from penncloud.services.health.reports import read_releases
from penncloud.store.client.connect import started
from penncloud.store.coordinator.machines import machine_of
from penncloud.store.table import Unavailable


def add_to(commands: Any) -> None:
    parser = add_command(
        commands,
        "upgrade",
        "upgrade this machine to another release",
        run,
        details="Checks that the cloud can spare the machine and has a recent backup, installs the"
        " release beside the running one, and restarts the machine with it. If it does not start, and"
        " no data was converted, the earlier release runs again. Repeat an interrupted command.",
        example="penncloud upgrade . --data /var/lib/penncloud",
    )
    add = parser.add_argument
    add("source", metavar="SOURCE", help="a checkout, a wheel, or a git URL with an optional @TAG")
    add("--without-backup", action="store_true", help="go on without a recent backup")
    add(
        "--force",
        action="store_true",
        help="go on if the cloud cannot spare this machine, or it runs but does not serve",
    )
    add(
        "--timeout",
        dest="start_timeout",
        type=float,
        default=120.0,
        metavar="SECONDS",
        help="time for the servers to start (default: 120)",
    )
    place = parser.add_mutually_exclusive_group()
    add_data_option(place)
    place.add_argument("--config", metavar="FILE", help="file of a host that is configured by hand")
    add(
        "--tls-dir",
        metavar="DIR",
        help="directory with ca.pem, admin.pem and admin.key (default: tls_dir in FILE)",
    )
    parser.set_defaults(coordinators=None, timeout=10.0)


def run(arguments: argparse.Namespace) -> int:
    if not 0 < arguments.start_timeout < math.inf:
        raise ConfigurationError("--timeout: expected a number of seconds above 0")
    if container.is_inside():
        raise ConfigurationError(
            "a container needs a new image: update the clone on the host, and run"
            " `docker compose up --build --detach` there"
        )
    source = parse_source(arguments.source)

    async def connect(directory: CloudAccess, environment: Environment) -> int:
        cluster = get_cluster(arguments)
        async with started(connector_of(arguments).connect_table(environment, cluster)) as table:
            common = Common(table, environment, cluster)
            try:
                await _upgrade(arguments, source, _observer(arguments, common, directory))
            finally:
                await common.stop()
        return DONE

    try:
        _check_place(arguments)
        return with_directory(arguments, connect)
    except OSError as error:
        raise UpgradeFailed(str(error)) from error


def _check_place(arguments: argparse.Namespace) -> None:
    if not arguments.config and not Layout.at(arguments.data).etc.is_dir():
        raise ConfigurationError(f"no cloud in {arguments.data}; use --data or --config")


def _observer(arguments: argparse.Namespace, common: Common, directory: CloudAccess) -> Observer:
    if arguments.config:
        layout, document = None, read_file(arguments.config)
        ids = [document[role].get("id", "") for role in configured_roles(document)]
    else:
        layout = Layout.at(arguments.data)
        ids = [each.stem for each in layout.etc.glob("*.toml")]
    return Observer(common, directory, ids, layout, _report)


async def _upgrade(arguments: argparse.Namespace, source: Source, observer: Observer) -> None:
    place = Path(arguments.config or arguments.data).absolute()
    reactor = observer.common.environment.reactor
    programs = Programs(reactor)
    first, uid = _find_installation(place, find_runner(place), observer.layout)
    installations = Installations(first, uid, programs, _report)
    installations.prepare()
    try:
        lock = DirectoryLock(str(installations.directory))
    except DirectoryLocked as error:
        raise UpgradeFailed("another upgrade is running on this machine: wait for it") from error
    try:
        journal, runner = Journal(installations.directory, place), find_runner(place)
        if runner is None and journal.read() is None:
            raise _not_running(place)
        choices = Choices(
            actor(), arguments.start_timeout, arguments.without_backup, arguments.force
        )
        upgrade = Upgrade(
            observer, installations, journal, programs=programs, choices=choices, report=_report
        )
        running = Deferred.fromCoroutine(upgrade.run(source, runner))
        _handle_signals(reactor, upgrade, running)
        command = await running
    except CancelledError:
        raise UpgradeFailed("interrupted; the servers were not changed") from None
    finally:
        lock.release()
    await _say_what_is_next(observer, command)


def _find_installation(
    place: Path, runner: Runner | None, layout: Layout | None
) -> tuple[Path, int]:
    """Return the machine's first installation, and the user of its servers."""
    if runner is not None:
        first = first_installation(Path(runner.installation))
        if layout is not None:
            with as_owner_of(layout.root):
                replace_file(layout.installation, bytes(first), 0o600)
        return first, runner.uid
    if layout is None or not layout.installation.exists():
        raise _not_running(place)
    # An upgrade may have stopped the machine. The servers' user can write this file.
    with as_owner_of(layout.root):
        first = Path(os.fsdecode(layout.installation.read_bytes()))
    return first, layout.root.stat().st_uid


def _not_running(place: Path) -> Unavailable:
    return Unavailable(
        f"neither systemd nor `penncloud up --detach` runs {place}: start it, or upgrade by hand"
    )


def _handle_signals(reactor: Any, upgrade: Upgrade, running: Deferred[Path]) -> None:
    def interrupt() -> None:
        if upgrade.is_switching:
            _report("The upgrade goes on until this machine serves again.")
        else:
            running.cancel()

    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        if signal.getsignal(number) is not signal.SIG_IGN:  # nohup
            signal.signal(number, lambda *_: reactor.callFromThread(interrupt))


def _report(line: str) -> None:
    with suppress(OSError):  # The terminal may be gone.
        print(line, flush=True)


async def _say_what_is_next(observer: Observer, command: Path) -> None:
    found = shutil.which("penncloud")
    if found is None or not command.samefile(found):
        _report(f"From now on, use the command {command}, also to start the machine.")
    with suppress(Unavailable):
        view = await observer.cloud.view()
        releases = await read_releases(observer.common.environment, view.nodes)
        own = {machine_of(node) for node in observer.own_servers(view)}
        wanted = release_of(command.resolve().parents[1]).name
        done = own | {name for name, release in releases.items() if release.name == wanted}
        _report(next_step(view, done))
