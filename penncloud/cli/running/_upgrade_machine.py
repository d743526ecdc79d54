"""Helpers for all modes of `penncloud upgrade`: finding the machine, connecting, and handling signals."""

from __future__ import annotations

import argparse
import os
import shutil
import signal
import tempfile
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Iterator
from contextlib import asynccontextmanager, contextmanager, suppress
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, TypeVar

from attrs import frozen
from twisted.internet.defer import CancelledError, Deferred

from penncloud.cli._cluster import (
    get_cluster,
    get_directory,
    run_connected,
)
from penncloud.cli._command import DONE, actor
from penncloud.cli._connector import connector_of
from penncloud.deploy.cloud_access import CloudAccess
from penncloud.deploy.data_directory.layout import Layout
from penncloud.deploy.systemd_units import configured_roles
from penncloud.deploy.upgrade.conditions import next_step
from penncloud.deploy.upgrade.installations import Installations, first_installation, release_of
from penncloud.deploy.upgrade.journal import Journal
from penncloud.deploy.upgrade.observer import Observer
from penncloud.deploy.upgrade.programs import Programs, UpgradeFailed
from penncloud.deploy.upgrade.runners import find_runner
from penncloud.deploy.upgrade.switching import Choices, Procedure
from penncloud.platform.config import read_file
from penncloud.platform.disks.lockfile import DirectoryLock
from penncloud.platform.disks.plain_files import as_owner_of, replace_file
from penncloud.platform.environment import Environment
from penncloud.platform.errors import DirectoryLocked
from penncloud.services.cloud import Cloud
from penncloud.services.common import Common
from penncloud.services.health.reports import read_releases
from penncloud.store.client.connect import started
from penncloud.store.coordinator.machines import machine_of
from penncloud.store.table import Unavailable

P = TypeVar("P", bound=Procedure)


def with_environment(
    arguments: argparse.Namespace, command: Callable[[Environment], Awaitable[None]]
) -> int:
    async def run(environment: Environment) -> int:
        await command(environment)
        return DONE

    return run_connected(arguments, run)


@asynccontextmanager
async def connected(
    arguments: argparse.Namespace, environment: Environment
) -> AsyncIterator[Observer]:
    """Connect to the cloud, and yield the object through which an upgrade checks its state.

    This succeeds even if the cloud is down.
    """
    cluster = get_cluster(arguments)
    async with (
        started(get_directory(arguments, environment, cluster)) as directory,
        started(connector_of(arguments).connect_table(environment, cluster)) as table,
    ):
        cloud = Cloud(table, environment, cluster, directory=directory)
        try:
            yield _observer(arguments, cloud, directory)
        finally:
            await cloud.stop()


def _observer(arguments: argparse.Namespace, common: Common, directory: CloudAccess) -> Observer:
    if arguments.config:
        layout, document = None, read_file(arguments.config)
        ids = [document[role].get("id", "") for role in configured_roles(document)]
    else:
        layout = Layout.at(arguments.data)
        ids = [each.stem for each in layout.etc.glob("*.toml")]
    return Observer(common, directory, ids, layout, report)


@frozen
class Machine:
    """The machine to upgrade.

    `place` is its data directory or configuration file, and `first` its original installation.
    """

    arguments: argparse.Namespace
    place: Path
    first: Path
    uid: int
    programs: Programs

    @property
    def installations(self) -> Installations:
        return Installations(self.first, self.uid, self.programs, report)

    @property
    def journal(self) -> Journal:
        return Journal(self.installations.directory, self.place)

    @contextmanager
    def locked(self) -> Iterator[None]:
        """Prepare the installations directory, and lock it against other upgrades and rollbacks."""
        self.installations.prepare()
        try:
            lock = DirectoryLock(str(self.installations.directory))
        except DirectoryLocked as error:
            raise UpgradeFailed(
                "another upgrade is running on this machine: wait for it"
            ) from error
        try:
            if not self.arguments.config:
                with as_owner_of(self.place):
                    replace_file(Layout(self.place).installation, bytes(self.first), 0o600)
            yield
        finally:
            lock.release()

    @contextmanager
    def temporary_installations(self) -> Iterator[Installations]:
        """Give a dry run a place to install a release. /tmp is often too small, or forbids programs."""
        self.installations.check()
        with tempfile.TemporaryDirectory(prefix="dry-run-", dir=self.first) as name:
            Path(name).chmod(0o755)
            yield Installations(self.first, self.uid, self.programs, report, Path(name))

    def procedure(
        self, kind: type[P], observer: Observer, installations: Installations | None = None
    ) -> P:
        given = self.arguments
        return kind(
            observer,
            installations or self.installations,
            self.journal,
            programs=self.programs,
            choices=Choices(actor(), given.start_timeout, given.without_backup, given.force),
            report=report,
        )


def find_machine(arguments: argparse.Namespace, environment: Environment) -> Machine:
    """Return the machine that `--config` or `--data` selects. Raises Unavailable, ConfigurationError."""
    place = Path(arguments.config or arguments.data).absolute()
    programs = Programs(environment.reactor)
    if runner := find_runner(place):
        first = first_installation(Path(runner.installation))
        return Machine(arguments, place, first, runner.uid, programs)
    layout = Layout(place)
    if arguments.config or not layout.installation.exists():
        raise not_running(place)
    # An upgrade may have stopped the machine. The servers' user can write this file.
    with as_owner_of(place):
        first = Path(os.fsdecode(layout.installation.read_bytes()))
    return Machine(arguments, place, first, place.stat().st_uid, programs)


def not_running(place: Path) -> Unavailable:
    return Unavailable(
        f"neither systemd nor `penncloud up --detach` runs {place}: start it, or upgrade by hand"
    )


async def interruptible[T](
    environment: Environment, procedure: Procedure, step: Coroutine[Any, Any, T]
) -> T:
    """Run a step of an upgrade or rollback. Signals cancel it, unless the release is being switched."""

    def interrupt() -> None:
        if procedure.is_switching:
            report("The command goes on until this machine serves again.")
        else:
            running.cancel()

    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        if signal.getsignal(number) is not signal.SIG_IGN:  # nohup
            signal.signal(number, lambda *_: environment.reactor.callFromThread(interrupt))
    running = Deferred.fromCoroutine(step)
    try:
        return await running
    except CancelledError:
        raise UpgradeFailed("interrupted; the servers were not changed") from None


def time_text(at: float) -> str:
    return f"{datetime.fromtimestamp(at, UTC):%Y-%m-%d %H:%M} UTC"


def report(line: str) -> None:
    with suppress(OSError):  # The terminal may be gone.
        print(line, flush=True)


async def say_what_is_next(observer: Observer, command: Path, *, is_rollback: bool = False) -> None:
    found = shutil.which("penncloud")
    if found is None or not command.samefile(found):
        report(f"From now on, use the command {command}, also to start the machine.")
    with suppress(Unavailable):
        view = await observer.cloud.view()
        releases = await read_releases(observer.common.environment, view.nodes)
        own = {machine_of(node) for node in observer.own_servers(view)}
        wanted = release_of(command.resolve().parents[1]).name
        done = own | {name for name, release in releases.items() if release.name == wanted}
        report(next_step(view, done, is_rollback=is_rollback))
