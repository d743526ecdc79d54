"""`penncloud backup-plan`: automatic backups."""

from __future__ import annotations

import argparse
import os
import signal
import sys
from contextlib import closing, suppress
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from typing import Any, Final

import msgspec

from penncloud.cli._backup_target import (
    add_target_options,
    create_key_file,
    get_host,
    is_new_key_file,
    open_target,
    plan_target,
    read_key,
)
from penncloud.cli._cloud import change_cloud, with_cloud
from penncloud.cli._cluster import add_cluster_options, get_cluster, with_table
from penncloud.cli._command import (
    DONE,
    FAILED,
    actor,
    add_command,
    add_group,
    add_json_option,
    format_json,
)
from penncloud.cli._fields import add_field_options
from penncloud.cli._progress import Progress, printable
from penncloud.cli.backups._show_key import show_key
from penncloud.cli.backups._source import (
    Source,
    examine_disk,
    open_confirmations,
    shares_disk,
    warn,
)
from penncloud.cli.running._questions import ask
from penncloud.platform.environment import Environment
from penncloud.platform.errors import ConfigurationError, PennCloudError
from penncloud.platform.process import end_with_parent
from penncloud.platform.text.sizes import size_text
from penncloud.rpc.errors import CallFailed
from penncloud.services.backups.plan.key_folders import key_folder, outer_target
from penncloud.services.backups.plan.plan import SCHEDULE_FIELDS, Plan, checked_plan, is_bucket
from penncloud.services.backups.plan.plans import BackupStatus, DeletesBackups, NoPlan
from penncloud.services.backups.plan.recovery_key import RecoveryKey, key_id
from penncloud.services.backups.plan.state import HOW_TO_CONFIRM, SHARES_DISK, StoredPlan
from penncloud.services.backups.storage.files import BackupDamaged
from penncloud.services.backups.storage.planned import LOCK_WAIT_S, PlannedRun
from penncloud.services.backups.storage.repository import Repository
from penncloud.services.backups.storage.watch import Watch
from penncloud.services.cloud import DECLARATIONS, Cloud
from penncloud.store.client.connect import StoreTable

_DEFAULTS: Final = Plan(target="")
_NICENESS: Final = 10


def add_to(commands: Any) -> None:
    defaults = SCHEDULE_FIELDS.read(_DEFAULTS).items()
    initial = " ".join(f"--{name.replace('_', '-')} {value}" for name, value in defaults)
    actions = add_group(commands, "backup-plan", "set up and monitor automatic backups")
    change = add_command(
        actions,
        "set",
        "create encrypted backups on a schedule",
        _set,
        details="The first one starts immediately. Omitted options keep their values. For a bucket, the"
        " cloud stores AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY from this command's environment."
        " With --key-file, this also confirms a plan that was set in the admin console."
        f" A new plan has the defaults `{initial}`.",
        example="penncloud backup-plan set /mnt/backup --key-file recovery-key.txt --every day",
    )
    add_target_options(change, "file with the recovery key; it is created if it does not exist")
    add = change.add_argument
    add("--machine", metavar="NAME", help="machine that has the directory (default: this one)")
    add(
        "--new-key",
        action="store_true",
        help="replace the recovery key; the old one is not needed, and still opens the earlier backups",
    )
    add(
        "--adopt",
        action="store_true",
        help="also apply the retention to the backups that `show` lists as not made by the plan",
    )
    add("--yes", action="store_true", help="do not ask before a change that deletes backups")
    add_field_options(change, SCHEDULE_FIELDS)
    show = add_command(actions, "show", "show the plan and its latest results", _show)
    add_json_option(show)
    key = add_command(
        actions,
        "show-key",
        "print the recovery key, if your copy is lost",
        show_key,
        details="Run it as root on a machine of the running cloud. The cloud also keeps the keys that"
        " `backup-plan set` has replaced.",
        example="penncloud backup-plan show-key",
    )
    key.add_argument(
        "id", nargs="?", metavar="ID", help="ID of the key (default: the confirmed key)"
    )
    run = add_command(
        actions,
        "run",
        "run the backup tasks that are due, in this process",
        _run,
        details="The cloud runs this automatically. It creates a backup, verifies it, and removes the"
        " plan's old ones.",
        example="penncloud backup-plan run --now --check",
    )
    run.add_argument("--now", action="store_true", help="back up, even if it is not due")
    run.add_argument("--check", action="store_true", help="verify the entire latest backup")
    run.add_argument("--parent", type=int, help=argparse.SUPPRESS)
    start_over = add_command(
        actions,
        "start-over",
        "continue in a target that has lost its backups, such as a new disk",
        _start_over,
    )
    pause = add_command(actions, "pause", "pause the schedule, and keep the plan", _pause)
    pause.set_defaults(is_paused=True)
    resume = add_command(actions, "resume", "resume the schedule", _pause)
    resume.set_defaults(is_paused=False)
    remove = add_command(
        actions, "remove", "delete the plan and its keys, but keep the backups", _remove
    )
    remove.add_argument("--yes", action="store_true", help="do not ask before deleting the keys")
    for parser in (change, show, key, run, start_over, pause, resume, remove):
        add_cluster_options(parser)


def _set(arguments: argparse.Namespace) -> int:
    target, path = plan_target(arguments.target), arguments.key_file
    changes = SCHEDULE_FIELDS.read(arguments)
    if arguments.machine is not None:
        changes["machine"] = arguments.machine
    if arguments.new_key and path is not None and not is_new_key_file(path):
        raise ConfigurationError(
            "--new-key writes the key to --key-file: name a file that does not exist"
        )
    key = None if path is None or is_new_key_file(path) else read_key(path)

    failures: list[PennCloudError] = []

    async def run(cloud: Cloud) -> int:
        stored, state = await cloud.backup_plans.read()
        old = stored.plan if stored else _DEFAULTS
        is_same_target = outer_target(old.target) == outer_target(target)
        if not is_same_target or old.machine not in await cloud.backup_plans.machines():
            changes.setdefault("machine", cloud.cluster.machine)
        plan = checked_plan(msgspec.structs.replace(old, target=target, **changes))
        chosen = key
        is_new_key = arguments.new_key or (path is not None and key is None)
        if is_new_key:
            chosen = RecoveryKey.generate(cloud.environment.entropy)
            if is_same_target:
                is_local = plan.machine == old.machine == cloud.cluster.machine
                _check_replacement(arguments, old.target if is_local and state.kept else None)
                plan = msgspec.structs.replace(plan, target=key_folder(plan.target, chosen.id))
            if path is not None:
                print(create_key_file(path, chosen, outer_target(target)))
        elif stored and old.target == key_folder(
            target, key.id if key else key_id(stored.fingerprint)
        ):
            plan = msgspec.structs.replace(plan, target=old.target)
        if plan.machine in ("", cloud.cluster.machine) and not (is_same_target and state.kept):
            get_host(arguments, cloud.cluster).create_directory(target)
        save = partial(
            cloud.backup_plans.set,
            actor(),
            plan,
            key=chosen,
            is_new_key=is_new_key,
            credentials=_credentials(),
            confirm=partial(_confirm, arguments, cloud, failures),
            adopts_backups=arguments.adopt,
            confirmed_plan=await _confirmed_plan(arguments, cloud),
        )
        try:
            new = await save()
        except DeletesBackups as refusal:
            _agree_to_deletion(arguments, str(refusal))
            new = await save(may_delete=refusal.names)
        if arguments.new_key and path is None:
            new = chosen
        if new is not None:
            print(
                f"This is the recovery key:\n\n    {new.text}\n\nIt is not shown again. Keep it away"
                " from this machine, for example on paper. Without it, nobody can restore the backups."
            )
        _print_status(await cloud.backup_plans.status())
        async with open_confirmations(arguments, cloud) as confirmations:
            permission = await confirmations.permission()
        if stored and permission and stored.fingerprint != permission.stored.fingerprint:
            warn(
                f"the earlier backups stay in {printable(old.target)} until you delete them, and still"
                " need their own key:"
                f" `penncloud backup-plan show-key {key_id(stored.fingerprint)}`"
            )
        is_here = plan.machine in ("", cloud.cluster.machine)
        if is_here and await shares_disk(arguments, cloud.environment, plan.target):
            warn(SHARES_DISK)
        if permission is not None and not permission.may_save_secrets:
            print(
                "The backups lack the configuration's passwords and private keys until the plan is"
                f" confirmed: {HOW_TO_CONFIRM}"
            )
        return FAILED if failures else DONE

    return with_cloud(arguments, run, needs_directory=True)


async def _confirmed_plan(arguments: argparse.Namespace, cloud: Cloud) -> Plan | None:
    """Return the plan whose retention also applies until this command replaces it."""
    with suppress(CallFailed, ConfigurationError):  # Then the command cannot replace it, either.
        async with open_confirmations(arguments, cloud) as confirmations:
            return await confirmations.plan()
    return None


def _agree_to_deletion(arguments: argparse.Namespace, loss: str) -> None:
    """Tell what a command deletes. Raises ConfigurationError unless the user agrees."""
    if not (arguments.yes or sys.stdin.isatty()):
        raise ConfigurationError(f"{loss}. Nothing was changed. Confirm with --yes")
    warn(loss)
    if not arguments.yes and ask("Continue? (yes or no)", "no").lower() not in ("y", "yes"):
        raise ConfigurationError("nothing was changed")


def _check_replacement(arguments: argparse.Namespace, used_here: str | None) -> None:
    """Refuse a new key for the present target if it may be a mistake.

    `used_here` is that target, if this machine has made backups in it.
    """
    if not arguments.new_key:
        raise ConfigurationError(
            f"{arguments.key_file} does not exist. `penncloud backup-plan show-key` prints the present"
            " key. To replace it, add --new-key, or choose a new target"
        )
    # Otherwise the backups would fill the disk below a mount point.
    if used_here and not is_bucket(used_here) and not Repository(Path(used_here)).exists():
        raise ConfigurationError(
            f"the backups in {used_here} are gone. Is their disk mounted? Nothing was changed"
        )


async def _confirm(
    arguments: argparse.Namespace,
    cloud: Cloud,
    failures: list[PennCloudError],
    stored: StoredPlan,
    is_key_shown: bool,
) -> StoredPlan:
    """Confirm the backup plan and return it. An error is added to `failures`, and leaves it unconfirmed."""
    try:
        async with open_confirmations(arguments, cloud) as confirmations:
            return await confirmations.confirm(stored, is_key_shown)
    except (CallFailed, ConfigurationError) as error:
        print(f"The plan is not confirmed: {error}")
        failures.append(error)
        return stored


def _credentials() -> tuple[str, str] | None:
    found = os.environ.get("AWS_ACCESS_KEY_ID", ""), os.environ.get("AWS_SECRET_ACCESS_KEY", "")
    # Session credentials would expire.
    return found if all(found) and not os.environ.get("AWS_SESSION_TOKEN") else None


def _show(arguments: argparse.Namespace) -> int:
    async def run(cloud: Cloud) -> None:
        await examine_disk(arguments, cloud)
        status = await cloud.backup_plans.status()
        if arguments.json:
            print(format_json(**msgspec.structs.asdict(status)))
        else:
            _print_status(status)

    return with_cloud(arguments, run)


def _print_status(status: BackupStatus) -> None:
    def time(at: float) -> str:
        return datetime.fromtimestamp(at, UTC).strftime("%Y-%m-%d %H:%M:%SZ")

    plan, latest, check = status.plan, status.latest, status.check
    lines = {"plan": "none"} if plan is None else _describe(plan, status)
    lines["last good"] = f"{latest.name}, {size_text(latest.bytes)}" if latest else "none"
    if others := [each.name for each in status.backups if not each.is_automatic]:
        lines["not pruned"] = f"{', '.join(others)} (not made by this plan)"
    if check is not None:
        lines["last check"] = f"{time(check.at)}, {check.name}: {check.problem or 'ok'}"
    if status.unconfirmed:
        lines["to confirm"] = f"{' and '.join(status.unconfirmed)}: {HOW_TO_CONFIRM}"
    if status.advice:
        lines["advice"] = " ".join(status.advice)
    if status.problem:
        lines["failed"] = status.problem
    if status.progress:
        lines["running"] = status.progress.text
    if status.running or status.next is not None:
        lines["next"] = "now" if status.running or status.next is None else time(status.next)
    for name, text in lines.items():
        print(f"{name + ':':<12}{printable(text)}")


def _describe(plan: Plan, status: BackupStatus) -> dict[str, str]:
    lines = {"target": plan.target + (f" on {plan.machine}" if plan.machine else "")}
    if is_bucket(plan.target):
        lines["access key"] = status.access_key_id or "that of the machine"
    if plan.upload_limit:
        lines["limit"] = f"{plan.upload_limit:,} Mbit/s"
    return lines | {
        "schedule": f"every {plan.every.replace('-', ' ')}, at {plan.at} {plan.zone}"
        + (" (paused)" if plan.paused else ""),
        "keeps": f"{plan.keep_latest} latest, {plan.keep_daily} daily, {plan.keep_weekly} weekly,"
        f" {plan.keep_monthly} monthly; {len(status.backups)} now",
        "key id": status.key_id,
    }


def _start_over(arguments: argparse.Namespace) -> int:
    return change_cloud(arguments, lambda cloud, name: cloud.backup_plans.start_over(name))


def _pause(arguments: argparse.Namespace) -> int:
    return change_cloud(
        arguments, lambda cloud, name: cloud.backup_plans.pause(name, is_paused=arguments.is_paused)
    )


async def _key_ids(arguments: argparse.Namespace, cloud: Cloud) -> list[str]:
    with suppress(CallFailed, ConfigurationError):  # Then the command cannot delete them, either.
        async with open_confirmations(arguments, cloud) as confirmations:
            return [each.key.id for each in await confirmations.keys()]
    return []


def _remove(arguments: argparse.Namespace) -> int:
    async def remove(cloud: Cloud, name: str) -> None:
        stored, state = await cloud.backup_plans.read()
        if state.latest is not None and (ids := await _key_ids(arguments, cloud)):
            _agree_to_deletion(
                arguments,
                f"this deletes the cloud's copy of the recovery keys {', '.join(ids)}, and nobody can"
                " restore the backups without them. `penncloud backup-plan show-key ID` prints them",
            )
        await cloud.backup_plans.remove(name)
        try:
            async with open_confirmations(arguments, cloud) as confirmations:
                await confirmations.forget()
        except (CallFailed, ConfigurationError) as error:
            if stored is not None and not stored.has_key:  # Otherwise it was never confirmed.
                raise PennCloudError(f"the plan is deleted, but not its keys: {error}") from error

    return change_cloud(arguments, remove)


def _run(arguments: argparse.Namespace) -> int:
    if arguments.parent:
        end_with_parent(arguments.parent)
        os.nice(_NICENESS)
    cluster = get_cluster(arguments)

    async def follow(source: Source, environment: Environment, progress: Progress) -> None:
        permission = await source.permission()
        if permission is None:
            raise NoPlan
        stored = permission.stored
        if cluster.machine and stored.plan.machine not in ("", cluster.machine):
            raise ConfigurationError(f"run this on {stored.plan.machine}, which has the directory")
        setup = source.read_setup()
        if setup is not None and not permission.may_save_secrets:
            setup = setup.without_secrets()
        source.host.check_directory(permission)
        credentials = permission.credentials(cluster.store.blobs)
        # The agent ends a run that prints nothing for hours.
        is_alive = partial(print, flush=True) if arguments.parent else lambda: None
        watch = Watch(environment, source.plans, stored, progress.show, is_alive)
        with closing(open_target(stored.plan.target, credentials, watch.traffic)) as files:
            repository = Repository(files, permission.key())
            planned = PlannedRun(
                environment=environment,
                plans=source.plans,
                stored=stored,
                repository=repository,
                back_up=lambda is_full: source.back_up(
                    repository,
                    setup,
                    permission.saved,
                    allow_missing=True,
                    is_full=is_full,
                    progress=watch.progress("backup"),
                ),
                report=progress.print,
                progress=watch.progress("verify"),
                pruning_progress=watch.progress("prune"),
                # Otherwise each restart would be reported as a failure until the backup is complete.
                lock_wait_s=LOCK_WAIT_S
                if arguments.parent and is_bucket(stored.plan.target)
                else 0,
                confirmed=permission.confirmed,
                withheld=setup.withheld if setup else (),
                features=DECLARATIONS,
                shares_disk=partial(shares_disk, arguments, environment, stored.plan.target),
            )
            async with watch.running():
                state = await planned.run(backup=arguments.now, check=arguments.check)
        current, _ = await source.plans.read()
        own_folder = key_folder(stored.plan.target, key_id(stored.fingerprint))
        if current and current.plan.target == own_folder != stored.plan.target:
            await follow(source, environment, progress)
            return
        if arguments.check and not state.kept:
            raise PennCloudError("the plan has no backup to verify yet; add --now")
        if arguments.now and state.kept and state.kept[-1].missing:
            raise PennCloudError(
                f"{state.kept[-1].name} is incomplete: it lacks the contents that are listed above"
            )
        if state.check is not None and state.check.problem:
            problem = f"{state.check.name} is damaged: {state.check.problem}"
            if not arguments.parent:
                raise BackupDamaged(problem)
            # A finding reports it. If the job failed, it would be repeated without need.
            print(problem)

    async def run(table: StoreTable, environment: Environment) -> int:
        # The reactor would wait for the end of a check, which can take hours. A run may die at any point.
        for number in (signal.SIGINT, signal.SIGTERM):
            signal.signal(number, signal.SIG_DFL)
        with Progress() as progress:
            await follow(Source(arguments, environment, table, progress), environment, progress)
        return DONE

    return with_table(arguments, run)
