"""The steps of an upgrade for scripts that replace the release themselves: container/upgrade and scripts/ec2.

Run as `python -m`. Messages go to stderr. `upgrade` and `rollback` print a verdict if the script may go on:

    ready           The machine has the turn, and its users have moved. The script stops the servers and
                    kills the hook, which keeps the turn until `finish`.
    down            The cloud does not answer, so nothing was checked.
    restore BACKUP  The older release needs this backup, which its own hook `restore` reads from stdin.
"""

from __future__ import annotations

import argparse
import sys
from collections.abc import Callable
from contextlib import redirect_stdout
from functools import partial
from pathlib import Path
from typing import Final

import msgspec
from attrs import frozen
from twisted.internet.task import deferLater

from penncloud.cli._cluster import add_data_option
from penncloud.cli._command import actor
from penncloud.cli._main import run_parser
from penncloud.cli.running._rollback import (
    can_exchange,
    check_switch,
    name_backup,
    refuse_container_rollback,
)
from penncloud.cli.running._upgrade_machine import connected, report, with_environment
from penncloud.cli.running.legacy import checked_conversion
from penncloud.deploy.data_directory.exchange import (
    aside_directory,
    begin_exchange,
    complete_exchange,
)
from penncloud.deploy.data_directory.layout import Layout
from penncloud.deploy.upgrade import conditions
from penncloud.deploy.upgrade.observer import Observer
from penncloud.deploy.upgrade.programs import Programs, UpgradeFailed
from penncloud.deploy.upgrade.restoring import Backup, Restoration
from penncloud.deploy.upgrade.runners import stopped_runner
from penncloud.deploy.upgrade.switching import TURN_S
from penncloud.platform.environment import Environment
from penncloud.platform.errors import PennCloudError
from penncloud.rpc.registration import DATA_VERSION
from penncloud.services.backups.plan.plans import BackupPlans
from penncloud.services.health.reports import read_releases
from penncloud.store.client.directory import ClusterView
from penncloud.store.coordinator.machines import by_machine, survival
from penncloud.store.table import Unavailable

# container/upgrade mounts the installation of the older image here.
_OLDER: Final = Path("/opt/older")
_STOP_S: Final = 300.0
_POLL_S: Final = 1.0


@frozen
class Hooks:
    """The steps of an upgrade or rollback, for an external script that switches releases itself.

    `tell` passes a verdict to the script.
    Methods raise UpgradeFailed, DataTooNew and Unavailable.
    """

    _arguments: argparse.Namespace
    _observer: Observer
    _tell: Callable[[str], None]

    async def upgrade(self) -> None:
        observer, force = self._observer, self._arguments.force
        try:
            view = await self._settled_view()
            await observer.require_upgradable(view)
            await observer.common.migrations.check()
        except Unavailable as error:
            if not force:
                raise Unavailable(f"{error}. Start the cloud, or go on with --force") from error
            self._tell("down")
            return
        await self._check_backup()
        if not force and (problem := await observer.problem({})):
            raise UpgradeFailed(f"this machine does not serve: {problem}. To go on, use --force")
        machine = observer.machine(view)
        async with observer.turn(machine, self._turn_s):
            await self._require_spare()
            report(conditions.expected_pause(view, machine))
            await self._hand_over()

    async def rollback(self) -> None:
        arguments, observer = self._arguments, self._observer
        if arguments.data_version > DATA_VERSION:
            raise UpgradeFailed("that release is newer than the running one")
        conditions.require_previous_release(arguments.data_version)
        try:
            view = await self._settled_view()
            begun = (await observer.common.migrations.version()).begun
        except PennCloudError as error:
            report(f"The cloud cannot tell whether the upgrade is final: {error}")
            self._tell("down")
            return
        if arguments.data_version < begun:
            await self._offer_restore(view)
            return
        check_switch(arguments, observer, view, arguments.data_version)
        if arguments.dry_run:
            report("A rollback would keep all data. Nothing was changed.")
            return
        async with observer.turn(observer.machine(view), self._turn_s):
            if await observer.common.finalization.postpone() > arguments.data_version:
                raise UpgradeFailed("the upgrade has just been finalized: repeat this command")
            await self._hand_over()

    async def postpone(self) -> None:
        """Postpone the upgrade's finalization by a week. If too late, name the backup for a rollback."""
        observer, known = self._observer, self._arguments.data_version
        try:
            async with observer.turn(observer.machine(await observer.cloud.view()), _STOP_S):
                needed = await observer.common.finalization.postpone()
        except Unavailable:
            if self._arguments.force:
                return  # If the upgrade is final, the earlier release refuses the data.
            raise
        if needed > known:
            await name_backup(self._arguments, observer, known)
            raise UpgradeFailed("the upgrade is final, so the earlier release needs a backup")

    async def finish(self) -> None:
        """End this machine's turn to upgrade, write the audit entry, and print the next step."""
        arguments, common = self._arguments, self._observer.common
        view = await self._observer.cloud.view()
        machine = self._observer.machine(view)
        await self._observer.end_turn(machine)
        target = f"{machine} from {arguments.old} to {arguments.new}"
        await self._observer.record(actor(), arguments.action, target, arguments.outcome)
        if arguments.outcome != "done":
            return
        releases = await read_releases(common.environment, view.nodes)
        done = {machine, *(name for name, x in releases.items() if x.version == arguments.new)}
        report(f"{machine} runs {arguments.new}.")
        report(conditions.next_step(view, done, is_rollback=arguments.action != "upgrade"))

    async def end_turn(self) -> None:
        await self._observer.end_turn(self._observer.machine(await self._observer.cloud.view()))

    @property
    def _turn_s(self) -> float:
        return TURN_S + 2 * float(self._arguments.start_timeout)

    async def _settled_view(self) -> ClusterView:
        """Wait for the machine that has restarted before this one to catch up."""
        clock = self._observer.common.environment.reactor
        deadline = clock.seconds() + self._arguments.start_timeout
        while True:
            view = await self._observer.cloud.view()
            is_copying = survival(view).level == "copying"
            if not is_copying or self._arguments.force or clock.seconds() >= deadline:
                return view
            await deferLater(clock, _POLL_S)

    async def _require_spare(self) -> None:
        view = await self._observer.cloud.view()
        if self._observer.own_servers(view) and not self._arguments.force:
            conditions.require_spare(view, self._observer.machine(view))

    async def _check_backup(self) -> None:
        common = self._observer.common
        plan, state = await BackupPlans(common).read()
        problem = conditions.backup_problem(state, common.environment.now())
        if problem and not self._arguments.without_backup:
            command = "backup-plan run --now" if plan else "backup DIRECTORY"
            raise UpgradeFailed(
                f"{problem}. Make one with `penncloud {command}`, or go on with --without-backup"
            )
        if problem:
            report(f"Warning: {problem}.")

    async def _hand_over(self) -> None:
        async with self._observer.handed_over():
            await self._require_spare()  # The hand-over can take minutes.
            self._tell("ready")
            await deferLater(self._observer.common.environment.reactor, _STOP_S)
        raise UpgradeFailed("the host has not stopped the container")

    async def _offer_restore(self, view: ClusterView) -> None:
        observer = self._observer
        report("That release cannot read the data: the upgrade is final.")
        backup = await name_backup(self._arguments, observer, self._arguments.data_version)
        store = observer.common.cluster.store
        has_all_data = len(by_machine(view.nodes)) == 1 and not (store.url or store.blobs)
        if not (backup and has_all_data and can_exchange(observer.layout)):
            refuse_container_rollback(backup)
        report("The cloud is unavailable during the restore. Its present data is kept aside.")
        if not backup.resumes_plan:
            report("Automatic backups will be off: see `penncloud backup-plan show` afterwards.")
        self._tell(f"restore {msgspec.json.encode(backup).decode()}")


async def _restore(arguments: argparse.Namespace, environment: Environment) -> None:
    """Restore the backup described on stdin with the earlier release, replacing the machine's data.

    The machine must be stopped.
    """
    backup = msgspec.json.decode(sys.stdin.read(), type=Backup)
    layout = Layout.at(arguments.data)
    runner = stopped_runner(layout, _OLDER)
    restoration = Restoration(layout, _OLDER, runner, Programs(environment.reactor))
    report(f"Restoring {backup.name}; this can take long")
    try:
        await restoration.restore(backup, arguments.start_timeout)
    except PennCloudError, OSError:
        await restoration.discard()
        raise
    aside = aside_directory(layout, environment.now())
    report(f"Moving the replaced data to {aside}: delete it when you no longer need it.")
    begin_exchange(layout, aside)
    complete_exchange(layout)


def _run(arguments: argparse.Namespace) -> int:
    verdicts = sys.stdout

    def tell(verdict: str) -> None:
        if not arguments.dry_run:
            print(verdict, file=verdicts, flush=True)

    async def call_hook(environment: Environment) -> None:
        async with connected(arguments, environment) as observer:
            await getattr(Hooks(arguments, observer, tell), arguments.hook.replace("-", "_"))()

    command = partial(_restore, arguments) if arguments.hook == "restore" else call_hook
    with redirect_stdout(sys.stderr):
        if arguments.hook == "upgrade":  # Otherwise this hook could not read the files.
            for line in checked_conversion(arguments).apply():
                report(line)
        return with_environment(arguments, command)


def parser() -> argparse.ArgumentParser:
    top = argparse.ArgumentParser(prog="penncloud upgrade")
    add = top.add_argument
    add("hook", choices=("upgrade", "rollback", "postpone", "restore", "finish", "end-turn"))
    add("--data-version", type=int, help="the latest one that the older release knows")
    add("--timeout", dest="start_timeout", type=float, default=120.0)
    for flag in ("--dry-run", "--force", "--without-backup"):
        add(flag, action="store_true")
    for option in ("--config", "--tls-dir", "--action", "--outcome", "--old", "--new"):
        add(option)
    add_data_option(top)
    top.set_defaults(run=_run, command_parser=top, coordinators=None, timeout=10.0)
    return top


if __name__ == "__main__":
    sys.exit(run_parser(parser(), sys.argv[1:]))
