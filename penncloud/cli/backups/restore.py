"""`penncloud restore`: restore the cloud, or the data of one user or group, from a backup."""

from __future__ import annotations

import argparse
import json
import sys
from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from typing import Any, Final

from attrs import evolve

from penncloud.cli._backup_target import (
    add_target_options,
    get_host,
    open_repository,
    plan_target,
)
from penncloud.cli._cluster import (
    add_cluster_options,
    get_cluster,
    get_control,
    get_directory,
    with_table,
)
from penncloud.cli._command import DONE, FAILED, actor, add_command
from penncloud.cli._connector import connector_of
from penncloud.cli._preview import add_dry_run_option, print_preview
from penncloud.cli._privacy import is_private_host, was_private
from penncloud.cli._progress import Progress
from penncloud.cli.backups import _restore_new
from penncloud.cli.backups._restore_access import restore_access
from penncloud.cli.backups._restore_check import BackupCheck
from penncloud.cli.backups._restore_checkpoints import Checkpoints
from penncloud.cli.backups._restore_offline import restore_offline
from penncloud.cli.backups._restore_owner import (
    add_owner_options,
    check_owner_options,
    restore_owner,
)
from penncloud.cli.backups._restore_questions import (
    ask_what_to_reopen,
    confirm_loss,
    describe_loss,
    may_ask,
)
from penncloud.cli.backups._restore_steps import (
    adopt_plan,
    check_holes,
    choices_for_running_cloud,
    choices_of,
    names_of,
    naming_damage,
    report_missing,
    select_backup,
    use_up_final,
)
from penncloud.cli.backups._source import open_confirmations, shares_disk
from penncloud.cli.backups._writers import Pause, running_writers, wait_until_serving
from penncloud.cli.running import _configuration
from penncloud.cli.running._questions import optional_input
from penncloud.deploy.data_directory import cloud_configuration as shared
from penncloud.deploy.data_directory.layout import Layout
from penncloud.deploy.data_directory.saved_setup import SavedSetup
from penncloud.platform.environment import Environment
from penncloud.platform.errors import ConfigurationError, PennCloudError
from penncloud.services.backups.plan.state import StoredPlan
from penncloud.services.backups.storage.access import (
    CREDENTIALS_LOST,
    AccessPlan,
    SavedAccess,
    plan_access,
    restore_with_plan,
)
from penncloud.services.backups.storage.closed_access import is_reopenable
from penncloud.services.backups.storage.create import get_cluster_id
from penncloud.services.backups.storage.repository import Manifest, Repository
from penncloud.services.backups.storage.restore import (
    Target,
    check_data_version,
    check_empty,
)
from penncloud.services.base.access_rules import Choices
from penncloud.services.base.consequences import Consequence, Preview
from penncloud.services.cloud import DECLARATIONS, Cloud
from penncloud.services.cluster.configuration import read_report
from penncloud.services.damage.missing import record_missing
from penncloud.store.client.connect import StoreTable, connect_loader, started, take_snapshot

_SETTINGS_WAIT_S: Final = 600.0
_OTHER_DOMAINS: Final = "cluster.other_domains"


def add_to(commands: Any) -> None:
    restore = add_command(
        commands,
        "restore",
        "restore a backup",
        run_restore,
        details="If --data is an empty directory, this starts a new cloud there, with the domain of the"
        " original, and its settings if the backup is encrypted. A running cluster requires --replace,"
        " even a new one, because it contains the admin account. The number of servers can differ from"
        " the original. If the command is interrupted, run it again to continue.",
        example="penncloud restore /srv/backups --key-file recovery-key.txt --data /srv/cloud",
    )
    add_target_options(restore, "file with the recovery key of encrypted backups (-: stdin)")
    restore.add_argument("--name", metavar="NAME", help="name of the backup (default: the latest)")
    restore.add_argument("--replace", action="store_true", help="delete all data of the cluster")
    restore.add_argument(
        "--yes",
        action="store_true",
        help="in a terminal: do not ask before --replace deletes the data",
    )
    restore.add_argument(
        "--stop-frontends",
        action="store_true",
        help="stop web frontends and mail servers during the restore, which is required, and wait until"
        " they serve again",
    )
    restore.add_argument(
        "--allow-missing",
        action="store_true",
        help="accept that the contents of some files or emails are missing or damaged in the backup",
    )
    restore.add_argument(
        "--keep-settings",
        action="store_true",
        help="keep the domain and the settings of a running cloud instead of restoring them",
    )
    restore.add_argument(
        "--reopen",
        action="append",
        metavar="KIND[:NAME]",
        help="restore access that was or may have been revoked after the backup, such as account:ada,"
        " share, all:lab or all; --dry-run lists it",
    )
    restore.add_argument(
        "--close-access",
        action="store_true",
        help="on a new machine: close all access even though the cloud is private",
    )
    restore.set_defaults(is_private=False)
    restore.add_argument(
        "--access-only",
        action="store_true",
        help="after a restore on a new machine: list the access that it has closed, or give back what"
        " --reopen names; no data is changed",
    )
    restore.add_argument(
        "--new-passwords",
        action="store_true",
        help="keep the passwords, second factors and secrets that were set after the backup; not after a"
        " break-in",
    )
    add_dry_run_option(restore)
    add_owner_options(restore)
    add_cluster_options(restore)
    _restore_new.add_options(restore)


def run_restore(arguments: argparse.Namespace) -> int:
    check_owner_options(arguments)
    with open_repository(arguments) as repository, Progress(logs=True) as progress:
        if arguments.access_only:
            return restore_access(arguments, repository)
        manifest = select_backup(arguments, repository)
        check_holes(arguments, manifest, progress)
        if arguments.user is not None:
            return restore_owner(arguments, repository, manifest, progress)
        is_new = _restore_new.is_new(arguments)
        arguments.is_private = _stays_private(arguments, manifest, is_new=is_new)
        if not is_new:
            return _restore(arguments, repository, manifest, progress, is_new=False)
        if arguments.dry_run:
            return _preview_new_cloud(arguments, repository, manifest, progress)
        is_offline = _restore_new.can_restore_offline(arguments)
        arguments.replace = arguments.stop_frontends = True
        if may_ask(arguments, repository, manifest):
            arguments.reopen = ask_what_to_reopen(manifest, progress)
        setup = _setup_of_new_cloud(arguments, repository, manifest, progress)
        job = arguments, repository, manifest, progress
        with _restore_new.new_cloud(arguments, setup) as cloud:
            if is_offline:
                options = _restore_new.describe_options(arguments)
                checkpoints = Checkpoints(Layout.at(arguments.data), manifest, options)
                restore = partial(restore_offline, *job, checkpoints=checkpoints)
                missing = cloud.fill_offline(checkpoints, restore, progress)
                progress.print(f"Restored {manifest.name}")
                code = report_missing(arguments, progress, missing)
            else:
                code = cloud.fill_running(partial(_restore, *job, is_new=True))
            use_up_final(repository, manifest)
        _report_withheld(setup, progress)
        return code


def _stays_private(arguments: argparse.Namespace, manifest: Manifest, *, is_new: bool) -> bool:
    if arguments.close_access or not was_private(manifest):
        return False
    if is_new:
        return _restore_new.will_be_private(arguments, manifest)
    return is_private_host(get_host(arguments, get_cluster(arguments)))


def _preview_new_cloud(
    arguments: argparse.Namespace,
    repository: Repository,
    manifest: Manifest,
    progress: Progress,
) -> int:
    async def run(environment: Environment) -> int:
        check = BackupCheck(repository, manifest, progress, environment, None)
        await check.run(allow_missing=True)
        saved = SavedAccess(repository, manifest, DECLARATIONS, check.access)
        plan = await saved.plan_without_cloud(choices_of(arguments), environment.now())
        text = f"A new cloud starts in {arguments.data}, with the data of {manifest.name}."
        new_cloud = Consequence("change", "cloud", manifest.name, text)
        found = [
            new_cloud,
            CREDENTIALS_LOST,
            *plan.consequences,
            *_how_to_reopen(plan.consequences),
        ]
        print_preview(Preview.of(found), is_dry_run=True)
        return DONE

    return connector_of(arguments).run(run)


def _setup_of_new_cloud(
    arguments: argparse.Namespace, repository: Repository, manifest: Manifest, progress: Progress
) -> SavedSetup:
    """Return the backup's configuration. If it has none, add its mail domains to `arguments`."""
    given = [text.partition("=")[0].strip() for text in arguments.set or ()]
    if not manifest.configuration:
        progress.print("The backup has no configuration, so the cloud gets the default settings.")
    if not (manifest.configuration or arguments.domain):
        ask = optional_input if sys.stdin.isatty() and sys.stdout.isatty() else None
        with naming_damage(repository, manifest):
            arguments.domain, *others = _restore_new.choose_domains(
                repository, manifest, progress.print, ask
            )
        if others and _OTHER_DOMAINS not in given:
            arguments.set = [*(arguments.set or ()), f"{_OTHER_DOMAINS}={json.dumps(others)}"]
    return _usable(SavedSetup.parse(manifest.configuration), progress).for_new_cloud(given)


def _usable(setup: SavedSetup, progress: Progress) -> SavedSetup:
    for name, problem in setup.wrong_values().items():
        progress.print(f"{name} is not restored, so set it with `penncloud settings`: {problem}")
    return setup.without_wrong_values()


def _report_withheld(setup: SavedSetup, progress: Progress) -> None:
    if setup.withheld:
        progress.print(
            f"The backup lacks {', '.join(setup.withheld)}, because its plan was not confirmed. Set them with"
            " `penncloud settings`: passwords with --secret KEY, files with --set KEY=FILE."
        )


def _restore(
    arguments: argparse.Namespace,
    repository: Repository,
    manifest: Manifest,
    progress: Progress,
    *,
    is_new: bool,
) -> int:
    cluster = get_cluster(arguments)

    async def run(table: StoreTable, environment: Environment) -> int:
        directory = get_directory(arguments, environment, cluster)
        control = get_control(arguments, environment, directory)
        cloud = Cloud(table, environment, cluster, directory=directory)
        target = Target(
            table=table,
            tablet_map=table.tablet_map,
            take_snapshot=lambda: take_snapshot(environment, cluster, table),
            report=progress.print,
            advance_version=table.advance_version,
            now=environment.now,
            features=cloud.features,
            progress=progress.show,
        )
        check = BackupCheck(
            repository, manifest, progress, environment, None if arguments.dry_run else table
        )
        # What the backup lacks may exist only in a running cloud.
        checked = await check.run(allow_missing=is_new or arguments.allow_missing)
        async with started(directory):
            check_data_version(repository, manifest, target.features)
            plan_with = partial(plan_access, repository, manifest, target, cells=check.access)
            if arguments.dry_run:
                if not arguments.replace:
                    await check_empty(target)
                plan = await plan_with(choices_for_running_cloud(arguments))
                print_preview(_preview(manifest, plan.consequences), is_dry_run=True)
                return DONE
            writers = await running_writers(directory, control)
            if writers and not arguments.stop_frontends:
                raise ConfigurationError(
                    f"these servers must be stopped during a restore: {', '.join(writers)};"
                    " use --stop-frontends"
                )
            if not arguments.replace:
                # Do not interrupt the users for a restore that would fail.
                await check_empty(target)
            if not is_new:  # Before the frontends stop, so that no user waits for the answer.
                await _ask(
                    arguments, repository, manifest, progress, environment, plan_with=plan_with
                )
            nodes = (await directory.view()).nodes
            before = [node for node in nodes if node.id in writers]
            target = evolve(target, loader=connect_loader(environment, cluster, table))
            pause = Pause(table, directory, control, progress.print)
            await pause.begin(writers)
            try:
                # Only now, because until the frontends have stopped, people can revoke more.
                plan = await plan_with(choices_for_running_cloud(arguments))
                _print_plan(manifest, plan, is_new=is_new)
                await check.save(checked.progress)
                async with started(target.loader):
                    await restore_with_plan(
                        repository,
                        manifest,
                        target,
                        plan,
                        audit=cloud.audit,
                        actor=actor(),
                        lost=checked.lost,
                    )
                await record_missing(table, checked.gaps)
                progress.print(f"Restored {manifest.name}")
                if not is_new:
                    use_up_final(repository, manifest)
                await _adopt_plan(arguments, cloud, repository, manifest, progress)
            finally:
                # Without its settings, a new cloud would send the waiting mail the wrong way.
                if is_new:
                    await pause.forget()
                else:
                    before += await pause.end(writers)
            if not (is_new or arguments.keep_settings):
                await _restore_settings(cloud, manifest, progress)
            if not is_new:
                await wait_until_serving(environment, directory, before)
        code = report_missing(arguments, progress, names_of(checked.gaps))
        return FAILED if pause.not_started else code

    return with_table(arguments, run)


async def _ask(
    arguments: argparse.Namespace,
    repository: Repository,
    manifest: Manifest,
    progress: Progress,
    environment: Environment,
    *,
    plan_with: Callable[[Choices], Awaitable[AccessPlan]],
) -> None:
    """Get the loss confirmed. If the restore would close all access, also ask for `arguments.reopen`."""
    await environment.run_in_thread(confirm_loss, arguments, manifest, progress)
    if may_ask(arguments, repository, manifest) and (await plan_with(Choices())).closed:
        arguments.reopen = await environment.run_in_thread(ask_what_to_reopen, manifest, progress)


def _print_plan(manifest: Manifest, plan: AccessPlan, *, is_new: bool) -> None:
    if is_new:
        print_preview(Preview.of([CREDENTIALS_LOST, *plan.shown]), is_dry_run=False)
    else:
        print_preview(_preview(manifest, plan.shown), is_dry_run=False)


def _preview(manifest: Manifest, of_access: Sequence[Consequence]) -> Preview:
    returns = (
        "Items that are in the trash now return with the shares and links that they still have."
    )
    return Preview.of(
        [
            Consequence("loss", "data", manifest.name, describe_loss(manifest)),
            CREDENTIALS_LOST,
            *of_access,
            *_how_to_reopen(of_access),
            Consequence("change", "trash", "", returns),
        ]
    )


def _how_to_reopen(of_access: Sequence[Consequence]) -> list[Consequence]:
    closed = list(filter(is_reopenable, of_access))
    if not closed:
        return []
    text = (
        "To get one of these back, restore with --reopen and the name in its brackets, such as"
        f" `--reopen {closed[0].kind}:{closed[0].subject}`."
    )
    return [Consequence("change", "reopen", "", text)]


async def _restore_settings(cloud: Cloud, manifest: Manifest, progress: Progress) -> None:
    """When restoring into a different cloud, apply the saved settings that it has not set itself."""
    setup = SavedSetup.parse(manifest.configuration)
    if manifest.cluster == await get_cluster_id(cloud.table, cloud.environment):
        return
    saved = _usable(setup, progress).cloud
    _report_withheld(setup, progress)
    if not saved.values:
        return
    report = await read_report(cloud.directory)
    if report is None or not _configuration.can_change(cloud.directory):
        progress.print("This cloud is configured by hand. The original had these keys:")
        for name, text in shared.shown(saved).items():
            progress.print(f"{name} = {text}")
        return
    values = {
        name: value
        for name, value in saved.values.items()
        if shared.is_shared(name) and name not in report.values
    }
    if not values:
        return
    progress.print(f"Restoring settings: {', '.join(values)}")
    changes = shared.CloudConfiguration(values, saved.paths)
    try:
        await _configuration.change(cloud, changes, _SETTINGS_WAIT_S)
    except PennCloudError as error:
        raise PennCloudError(f"the data is restored, but not the settings: {error}") from error


async def _adopt_plan(
    arguments: argparse.Namespace,
    cloud: Cloud,
    repository: Repository,
    manifest: Manifest,
    progress: Progress,
) -> None:
    target = plan_target(arguments.target)

    async def confirm(saved: StoredPlan) -> StoredPlan:
        async with open_confirmations(arguments, cloud) as confirmations:
            return await confirmations.confirm_restored(saved, target)

    is_shared = partial(shares_disk, arguments, cloud.environment, target)
    await adopt_plan(cloud, repository, manifest, progress, confirm=confirm, shares_disk=is_shared)
