"""`penncloud upgrade --rollback`: return this machine to the earlier release."""

from __future__ import annotations

import argparse
import shlex
import signal
from contextlib import ExitStack
from typing import Final, NoReturn

from penncloud.cli.running._questions import ask
from penncloud.cli.running._rollback_backups import find_backup
from penncloud.cli.running._upgrade_machine import (
    Machine,
    connected,
    find_machine,
    interruptible,
    report,
    say_what_is_next,
    time_text,
)
from penncloud.deploy.data_directory.configuration import read_topology
from penncloud.deploy.data_directory.exchange import has_own_disks
from penncloud.deploy.data_directory.layout import Layout
from penncloud.deploy.upgrade import advice, conditions, legacy
from penncloud.deploy.upgrade.installations import release_of
from penncloud.deploy.upgrade.observer import Observer
from penncloud.deploy.upgrade.programs import UpgradeFailed
from penncloud.deploy.upgrade.restoring import Backup
from penncloud.deploy.upgrade.rollback import Plan, Rollback
from penncloud.deploy.upgrade.runners import find_runner
from penncloud.deploy.upgrade.sources import Source
from penncloud.platform import container
from penncloud.platform.environment import Environment
from penncloud.rpc.registration import COMPATIBILITY_FLOOR
from penncloud.services.backups.plan.plans import BackupPlans
from penncloud.store.client.directory import ClusterView
from penncloud.store.coordinator.machines import by_machine, machine_of

_NEEDS_STEPS: Final = "nothing was changed. This rollback needs the steps above"
_CONTAINER_TURN_S: Final = 60.0
_REOPENS_ACCESS: Final = (
    "Warning: the earlier release cannot keep revocations. Disabled and deleted accounts, old passwords,"
    " sessions, tokens, links and shares work again, and the audit log ends at the backup. To list what"
    " you have to revoke again, first run `penncloud restore` for that backup with --replace --dry-run,"
    " and save the output of `penncloud audit`."
)


async def roll_back(
    arguments: argparse.Namespace, source: Source | None, environment: Environment
) -> None:
    if container.is_inside():
        async with connected(arguments, environment) as observer:
            await _prepare_container(arguments, observer)
        return
    machine = find_machine(arguments, environment)
    if arguments.dry_run:
        async with connected(arguments, environment) as observer:
            await _preview(machine, source, observer)
        return
    with machine.locked():
        is_done = False
        while not is_done:
            async with connected(arguments, environment) as observer:
                is_done = await _proceed(machine, source, observer)


async def _proceed(machine: Machine, source: Source | None, observer: Observer) -> bool:
    """Run the rollback. Return False if it restored a backup and must be resumed with new connections.

    The present connections have cached the replaced cloud.
    """
    environment = observer.common.environment
    rollback = machine.procedure(Rollback, observer)
    command = await interruptible(
        environment, rollback, rollback.resume(find_runner(machine.place))
    )
    if command is None:
        planning = rollback.plan(source, find_runner(machine.place))
        plan = await interruptible(environment, rollback, planning)
        if plan is None:
            return True
        if not plan.keeps_data:
            backup = await _offer_restore(machine.arguments, observer, plan)
            if not (machine.arguments.yes or _confirm()):
                raise UpgradeFailed(
                    "nothing was changed. To restore this backup, type yes or add --yes"
                )
            await interruptible(environment, rollback, rollback.restore(plan, backup))
            return False
        command = await interruptible(environment, rollback, rollback.run(plan))
    await say_what_is_next(observer, command, is_rollback=True)
    return True


def _confirm() -> bool:
    # The reactor, which handles signals otherwise, waits meanwhile.
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, signal.default_int_handler)
    try:
        return ask("Restore it, and lose these changes? Type yes", "no").lower() == "yes"
    except EOFError, KeyboardInterrupt:
        return False


async def _preview(machine: Machine, source: Source | None, observer: Observer) -> None:
    machine.installations.check()
    with ExitStack() as stack:
        temporary = stack.enter_context(machine.temporary_installations()) if source else None
        rollback = machine.procedure(Rollback, observer, temporary)
        planning = rollback.plan(source, find_runner(machine.place))
        plan = await interruptible(observer.common.environment, rollback, planning)
        if plan is None:
            return
        if plan.keeps_data and plan.view is None:
            report(
                "A rollback would keep the data, or fail if the upgrade is final. Start the cloud to"
                " find out which."
            )
        elif plan.keeps_data:
            name = release_of(plan.old).name
            report(
                f"A rollback would restart this machine with {name}, and keep data and settings."
            )
            check_switch(machine.arguments, observer, plan.view, plan.known_version)
        else:
            await _offer_restore(machine.arguments, observer, plan)
    report("Nothing was changed.")


def check_switch(
    arguments: argparse.Namespace, observer: Observer, view: ClusterView | None, version: int
) -> None:
    """Print the effects of a rollback to a data version. Raises UpgradeFailed."""
    if warning := legacy.rollback_warning(version):
        report(warning)
    if view is None:
        return
    machine = observer.machine(view)
    if observer.own_servers(view) and not arguments.force:
        conditions.require_spare(view, machine)
    report(conditions.expected_pause(view, machine))
    upgraded = {machine_of(node) for node in view.nodes if node.data_version > version}
    if others := sorted(upgraded - {machine}):
        report(f"Afterwards, roll back {', '.join(others)}, one machine at a time.")


async def _offer_restore(arguments: argparse.Namespace, observer: Observer, plan: Plan) -> Backup:
    """Find the backup that a rollback needs, print what restoring it would do, and return it.

    Raises UpgradeFailed if the restore has to be done by hand.
    """
    name = release_of(plan.old).name
    report(f"{name} cannot read the present data: the cloud is new, or its upgrade is final.")
    assert plan.view is not None  # Otherwise the plan assumes that the data can be kept.
    backup = await name_backup(arguments, observer, plan.known_version)
    store = observer.common.cluster.store
    has_external_store = bool(store.url or store.blobs)
    is_alone = len(by_machine(plan.view.nodes)) == 1
    if backup and is_alone and not has_external_store and can_exchange(observer.layout):
        report(
            "The cloud is unavailable during the restore. The configuration stays. The present data is"
            " kept aside, so the disk needs room for both."
        )
        backup_plan, _ = await BackupPlans(observer.common).read()
        if backup_plan is not None and not backup.resumes_plan:
            report("Automatic backups will be off: see `penncloud backup-plan show` afterwards.")
        return backup
    selected = _restore_arguments(backup)
    report(
        advice.restore_steps(
            name, selected, has_external_store=has_external_store, is_alone=is_alone
        )
    )
    raise UpgradeFailed(_NEEDS_STEPS)


def refuse_container_rollback(backup: Backup | None) -> NoReturn:
    """Print how to restore a backup into a container by hand, and raise UpgradeFailed."""
    report(advice.CONTAINER_RESTORE.format(backup=_restore_arguments(backup)))
    raise UpgradeFailed(_NEEDS_STEPS)


def _restore_arguments(backup: Backup | None) -> str:
    return shlex.join(backup.arguments) if backup else "TARGET --name NAME"


def can_exchange(layout: Layout | None) -> bool:
    """Return whether a rollback can swap this machine's data for a restored backup."""
    if layout is None or has_own_disks(layout):
        return False
    topology = read_topology(layout)
    return topology is not None and topology.is_alone


async def name_backup(
    arguments: argparse.Namespace, observer: Observer, version: int
) -> Backup | None:
    """Find the newest backup with at most this data version, and print what restoring it loses."""
    backup = await find_backup(arguments, observer.common, version)
    if backup is None:
        report(
            "No backup that it can read was found. If you have one from before the upgrade, restoring"
            " it loses all later changes."
        )
        report(_REOPENS_ACCESS)
        return None
    report(f"The newest backup that it can read is {backup.name} in {backup.target}.")
    report(
        f"Restoring it loses everything since {time_text(backup.at)}: mail, files, chat, events,"
        " contacts, and changes of accounts, passwords and rights. A DNS provider or floating address"
        " has to be set up again. Apps synchronize again, and some, such as mbsync, need a reset."
    )
    report(_REOPENS_ACCESS)
    if backup.missing:
        report(f"It also lacks the contents of {backup.missing:,} files and mails.")
    return backup


async def _prepare_container(arguments: argparse.Namespace, observer: Observer) -> None:
    """Prepare a container's rollback: check that it is possible, and postpone finalizing the upgrade.

    Only the host can change the image.
    """
    common = observer.common
    view = await observer.cloud.view()
    needed = (await common.migrations.version()).begun
    if needed == COMPATIBILITY_FLOOR:
        check_switch(arguments, observer, view, COMPATIBILITY_FLOOR)
        if not arguments.dry_run:
            async with observer.turn(observer.machine(view), _CONTAINER_TURN_S):
                needed = await common.finalization.postpone()
    if needed != COMPATIBILITY_FLOOR:
        report("The previous release cannot read the present data: the upgrade is final.")
        refuse_container_rollback(await name_backup(arguments, observer, COMPATIBILITY_FLOOR))
    if arguments.dry_run:
        report("A rollback would keep all data. Nothing was changed.")
    else:
        report(
            f"The finalization waits for another week. To roll back, {advice.CONTAINER_ROLLBACK}."
        )
