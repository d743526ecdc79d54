"""`penncloud upgrade --dry-run`: print the remaining steps to upgrade a cloud to a release."""

from __future__ import annotations

import argparse
import os
from functools import partial
from pathlib import Path

from penncloud.cli.running._upgrade_machine import (
    connected,
    find_machine,
    not_running,
    report,
    time_text,
    with_environment,
)
from penncloud.cli.running.legacy import (
    as_if_converted,
    checked_conversion,
    steps_after,
    steps_before,
)
from penncloud.deploy.upgrade import advice, conditions
from penncloud.deploy.upgrade.observer import Observer
from penncloud.deploy.upgrade.programs import UpgradeFailed
from penncloud.deploy.upgrade.runners import find_runner
from penncloud.deploy.upgrade.sources import Source
from penncloud.platform import container
from penncloud.platform.environment import Environment
from penncloud.platform.releases import own_release
from penncloud.rpc.registration import COMPATIBILITY_FLOOR
from penncloud.services.backups.plan.plans import BackupPlans
from penncloud.services.common import Common
from penncloud.services.health.reports import read_releases
from penncloud.store.client.directory import ClusterView
from penncloud.store.coordinator.machines import by_machine, machine_of


def print_steps(arguments: argparse.Namespace, source: Source | None) -> int:
    if source is not None:
        return with_environment(arguments, partial(_ask_release, arguments, source))
    conversion = checked_conversion(arguments)
    if conversion.changes:
        report("The upgrade converts this machine's configuration, and keeps the original files:")
        report("\n".join(f"  {each}" for each in conversion.changes))
    with as_if_converted(arguments, conversion) as given:
        return with_environment(given, partial(_connect_and_print, given))


async def _connect_and_print(arguments: argparse.Namespace, environment: Environment) -> None:
    async with connected(arguments, environment) as observer:
        await _print_own_steps(observer)


async def _ask_release(
    arguments: argparse.Namespace, source: Source, environment: Environment
) -> None:
    """Install the target release temporarily, and print the output of its upgrade dry run.

    Only it knows its notes and the oldest release it supports.
    """
    machine = find_machine(arguments, environment)
    options = ["--config" if arguments.config else "--data", str(machine.place)]
    if arguments.tls_dir:
        options += ["--tls-dir", os.path.abspath(arguments.tls_dir)]
    runner = find_runner(machine.place)
    if runner is None:
        raise not_running(machine.place)
    with machine.temporary_installations() as installations:
        new = await installations.install(source, Path(runner.installation))
        command = (*advice.command_of(new), "upgrade", "--dry-run", *options)
        report(await machine.programs.run(*command, is_whole=True))


async def _print_own_steps(observer: Observer) -> None:
    common, own = observer.common, own_release()
    view = await observer.cloud.view()
    data = await common.migrations.check()
    if problem := conditions.release_problem(view, observer.ids):
        raise UpgradeFailed(problem)
    left = await _machines_to_upgrade(common, view)
    must_finalize = bool(left) and 0 < data.begun < COMPATIBILITY_FLOOR
    is_from_previous = must_finalize or COMPATIBILITY_FLOOR <= data.begun < common.migrations.latest
    steps = []
    if left:
        report(f"Steps for the upgrade to {own.version}:")
        if must_finalize:
            steps.append("Finalize the last upgrade with `penncloud upgrade --finalize`.")
        steps += await _backup_steps(common)
    else:
        report(f"All machines run {own.version}.")
    # Also after the upgrade, because the administrator may not have asked before it.
    if is_from_previous:
        steps += await steps_before(observer)
    if left:
        steps += _restart_steps(observer, view, left)
        steps.append("Run `penncloud doctor`.")
    if is_from_previous:
        steps += await steps_after(observer)
        deadline = None if left else await common.migrations.deadline()
        when = f"on {time_text(deadline)}" if deadline else "after a week"
        steps.append(
            f"The upgrade is finalized {when}, or by `penncloud upgrade --finalize`. Until then,"
            " `penncloud upgrade --rollback` keeps all data."
        )
    report(advice.numbered(steps) or "The upgrade is final, and no steps are known.")


async def _machines_to_upgrade(common: Common, view: ClusterView) -> set[str]:
    own = own_release()
    releases = await read_releases(common.environment, view.nodes)
    others = {
        name
        for name, release in releases.items()
        if release.version != own.version or (own.build and release.build != own.build)
    }
    older = common.migrations.older_servers(view.nodes)
    older += [node for node in view.nodes if 0 < node.data_version < COMPATIBILITY_FLOOR]
    return others | {machine_of(node) for node in older}


async def _backup_steps(common: Common) -> list[str]:
    plan, state = await BackupPlans(common).read()
    problem = conditions.backup_problem(state, common.environment.now())
    if not problem:
        return []
    command = "backup-plan run --now" if plan else "backup DIRECTORY"
    return [f"Run `penncloud {command}` of the running release, because {problem}."]


def _restart_steps(observer: Observer, view: ClusterView, left: set[str]) -> list[str]:
    own = observer.machine(view)
    machines = [each for each in by_machine(view.nodes) if each.name in left]
    machines.sort(key=lambda each: each.name != own)
    how = advice.CONTAINER_UPGRADE if container.is_inside() else advice.MACHINE_UPGRADE
    steps = []
    if obstacle := conditions.obstacle(view, machines[0].name):
        steps.append(f"Wait until the cloud can spare {machines[0].name}. {obstacle}")
    for each in machines:
        pause = conditions.expected_pause(view, each.name)
        steps.append(f"On {each.name} ({each.host}), {how}. {pause}")
    return steps
