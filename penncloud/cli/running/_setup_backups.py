"""The step of `penncloud setup` that turns on automatic backups."""

from __future__ import annotations

import argparse
import sys
from collections.abc import Callable
from typing import Final

from twisted.internet.task import deferLater

from penncloud.cli._backup_target import TARGET_HELP, key_file, plan_target
from penncloud.cli._progress import printable
from penncloud.cli.running._questions import ask, optional_input
from penncloud.platform.errors import ConfigurationError
from penncloud.services.cloud import Cloud

_NONE: Final = "none"
# A new cloud's first backup takes seconds. One that still runs after this time counts as working.
_FIRST_BACKUP_S: Final = 60


def add_backup_options(parser: argparse.ArgumentParser) -> None:
    choice = parser.add_mutually_exclusive_group()
    choice.add_argument(
        "--backup", metavar="TARGET", help=f"create encrypted backups every night in {TARGET_HELP}"
    )
    choice.add_argument(
        "--no-backup", action="store_true", help="do not count the lack of backups as missing"
    )
    parser.add_argument(
        "--backup-key-file",
        type=key_file,
        metavar="FILE",
        help="file with the recovery key of the backups; it is created if it does not exist",
    )


def check_backup_options(arguments: argparse.Namespace) -> None:
    """Raise ConfigurationError if the options give no backups that somebody can open."""
    if arguments.backup is None:
        if arguments.backup_key_file:
            raise ConfigurationError("--backup-key-file needs --backup")
        return
    plan_target(arguments.backup)
    if arguments.backup_key_file == "-":
        raise ConfigurationError("--backup-key-file needs a file, because stdin has the password")
    if not (arguments.backup_key_file or sys.stdout.isatty()):
        raise ConfigurationError(
            "--backup needs --backup-key-file FILE, because no terminal can show the recovery key"
        )


def ask_for_target(arguments: argparse.Namespace) -> None:
    """On a terminal, ask for what the options do not say, and add the answer to `arguments`."""
    if arguments.backup or arguments.no_backup or not sys.stdout.isatty():
        return

    def check(answer: str) -> str:
        return answer.lower() if answer.lower() in ("", _NONE) else plan_target(answer)

    question = f"Target for backups: a directory on another disk, s3://BUCKET/PREFIX, or `{_NONE}`"
    answer = ask(question, "", check, optional_input)
    if answer == _NONE:
        arguments.no_backup = True
    elif answer:
        arguments.backup = answer


async def set_up_backups(
    cloud: Cloud, arguments: argparse.Namespace, penncloud: Callable[..., None]
) -> bool:
    """Set the plan of backups, and return whether the cloud has backups or the administrator wants none.

    `penncloud` runs a command, and blocks.
    """
    if arguments.backup:
        command = ["backup-plan", "set", plan_target(arguments.backup), f"--data={arguments.data}"]
        if arguments.backup_key_file:
            command.append(f"--key-file={arguments.backup_key_file}")
        print(flush=True)
        await cloud.environment.run_in_thread(penncloud, *command)
    if await _report_backups(cloud) or arguments.no_backup:
        return True
    print(
        "If the disk fails, all data is lost. Add --backup TARGET --backup-key-file FILE, with another disk"
        " or a bucket as the target. To do without backups, add --no-backup."
    )
    return False


async def _report_backups(cloud: Cloud) -> bool:
    """Wait for the first backup, print the state, and return whether the cloud gets backups."""
    status = await cloud.backup_plans.status()
    for _ in range(_FIRST_BACKUP_S):
        if status.backups or status.problem or not status.running:
            break
        await deferLater(cloud.environment.reactor, 1)
        status = await cloud.backup_plans.status()
    if status.problem or not (status.latest or status.running):
        print(f"Backups: {printable(status.problem) or 'none'}")
        return False
    print("Backups: ok" if status.latest else "Backups: the first one is running")
    return True
