"""`penncloud upgrade`: install a release beside the running one, and restart this machine with it."""

from __future__ import annotations

import argparse
import math
from functools import partial
from typing import Any

from penncloud.cli._cluster import (
    add_data_option,
)
from penncloud.cli._command import actor, add_command
from penncloud.cli.running._rollback import roll_back
from penncloud.cli.running._upgrade_machine import (
    connected,
    find_machine,
    interruptible,
    not_running,
    report,
    say_what_is_next,
    with_environment,
)
from penncloud.cli.running._upgrade_steps import print_steps
from penncloud.cli.running.legacy import as_if_converted, checked_conversion
from penncloud.deploy.data_directory.layout import Layout
from penncloud.deploy.upgrade import advice
from penncloud.deploy.upgrade.procedure import Upgrade
from penncloud.deploy.upgrade.programs import UpgradeFailed
from penncloud.deploy.upgrade.runners import find_runner
from penncloud.deploy.upgrade.sources import Source, parse_source
from penncloud.platform import container
from penncloud.platform.environment import Environment
from penncloud.platform.errors import ConfigurationError


def add_to(commands: Any) -> None:
    parser = add_command(
        commands,
        "upgrade",
        "upgrade this machine to another release, or roll it back",
        run,
        details="Checks that the cloud can spare the machine and has a recent backup, installs the"
        " release alongside the running one, and restarts the machine with it. If it does not start,"
        " and no data was converted, the previous release is started again. If the command is"
        " interrupted, run it again.",
        example="penncloud upgrade . --data /var/lib/penncloud",
    )
    add = parser.add_argument
    add(
        "source",
        nargs="?",
        metavar="SOURCE",
        help="a checkout, a wheel, or a git URL with an optional @TAG",
    )
    action = parser.add_mutually_exclusive_group()
    action.add_argument(
        "--rollback",
        action="store_true",
        help="roll back to the previous release; give SOURCE if it is no longer installed",
    )
    action.add_argument(
        "--finalize",
        action="store_true",
        help="finalize the upgrade now, ending the week in which a rollback keeps all data",
    )
    add("--dry-run", action="store_true", help="print the steps for this cloud, and change nothing")
    add(
        "--yes",
        action="store_true",
        help="with --rollback of a finalized upgrade: restore the backup without asking",
    )
    add("--without-backup", action="store_true", help="continue without a recent backup")
    add(
        "--force",
        action="store_true",
        help="continue even if the cloud cannot spare this machine, or is running but not serving",
    )
    add(
        "--timeout",
        dest="start_timeout",
        type=float,
        default=120.0,
        metavar="SECONDS",
        help="time to wait for the servers to start (default: 120)",
    )
    place = parser.add_mutually_exclusive_group()
    add_data_option(place)
    place.add_argument(
        "--config", metavar="FILE", help="configuration file of a manually configured host"
    )
    add(
        "--tls-dir",
        metavar="DIR",
        help="directory with ca.pem, admin.pem and admin.key (default: tls_dir in FILE)",
    )
    parser.set_defaults(coordinators=None, timeout=10.0)


def run(arguments: argparse.Namespace) -> int:
    _check_options(arguments)
    source = None if arguments.source is None else parse_source(arguments.source)
    try:
        if not arguments.config and not Layout.at(arguments.data).etc.is_dir():
            raise ConfigurationError(f"no cloud in {arguments.data}; use --data or --config")
        if arguments.finalize:
            return with_environment(arguments, partial(_finalize, arguments))
        if arguments.rollback:
            return with_environment(arguments, partial(roll_back, arguments, source))
        if arguments.dry_run:
            return print_steps(arguments, source)
        assert source is not None
        return _convert_and_upgrade(arguments, source)
    except OSError as error:
        raise UpgradeFailed(str(error)) from error


def _check_options(arguments: argparse.Namespace) -> None:
    if not 0 < arguments.start_timeout < math.inf:
        raise ConfigurationError("--timeout: expected a number of seconds above 0")
    if arguments.yes and not arguments.rollback:
        raise ConfigurationError("--yes is only for --rollback")
    if arguments.source is None:
        if not (arguments.dry_run or arguments.rollback or arguments.finalize):
            raise ConfigurationError("give SOURCE, or one of --dry-run, --rollback and --finalize")
        return
    if arguments.finalize:
        raise ConfigurationError("--finalize takes no SOURCE: upgrade all machines first")
    if container.is_inside():
        if arguments.rollback or arguments.dry_run:
            raise ConfigurationError("a container cannot install a release: leave out SOURCE")
        raise ConfigurationError(f"a container needs a new image: {advice.CONTAINER_UPGRADE}")


def _convert_and_upgrade(arguments: argparse.Namespace, source: Source) -> int:
    """Upgrade the machine. Files of the previous release are converted first, so that we can read them."""
    conversion = checked_conversion(arguments)
    with as_if_converted(arguments, conversion) as given:

        async def upgrade(environment: Environment) -> None:
            if conversion.changes:
                # An older release could not read the converted files.
                async with connected(given, environment) as observer:
                    await observer.require_upgradable(await observer.cloud.view())
                report("\n".join(conversion.apply()))
            await _upgrade(arguments, source, environment)

        return with_environment(given, upgrade)


async def _upgrade(arguments: argparse.Namespace, source: Source, environment: Environment) -> None:
    async with connected(arguments, environment) as observer:
        machine = find_machine(arguments, environment)
        with machine.locked():
            runner = find_runner(machine.place)
            if runner is None and machine.journal.read() is None:
                raise not_running(machine.place)
            upgrade = machine.procedure(Upgrade, observer)
            command = await interruptible(environment, upgrade, upgrade.run(source, runner))
        await say_what_is_next(observer, command)


async def _finalize(arguments: argparse.Namespace, environment: Environment) -> None:
    async with connected(arguments, environment) as observer:
        common = observer.common
        if (await common.migrations.check()).begun >= common.migrations.latest:
            report("The upgrade is already final.")
        elif arguments.dry_run:
            status = await common.job_admin.data_status((await observer.cloud.view()).nodes)
            if status.older_servers:
                raise UpgradeFailed(f"first upgrade or remove {', '.join(status.older_servers)}")
            report("Finalizing would start these migrations:")
            report(advice.numbered(status.pending))
            report("A rollback would then need a backup. Nothing was changed.")
        else:
            await common.finalization.finalize(actor())
            report("The upgrade is final. A rollback now needs a backup from before this moment.")
