"""The commands of `user` and `group` for people who leave: export, delete, erase, and release a name."""

from __future__ import annotations

import argparse
import sqlite3
import sys
from pathlib import Path
from typing import Any, Final

from penncloud.cli._cloud import with_cloud
from penncloud.cli._cluster import add_cluster_options, get_user_name
from penncloud.cli._command import (
    DONE,
    FAILED,
    actor,
    add_command,
    add_json_option,
    format_time,
    print_list,
)
from penncloud.cli._preview import (
    add_dry_run_option,
    awaited_preview,
    failed_preview,
    print_preview,
)
from penncloud.cli._progress import Progress
from penncloud.cli.exporting.zip_file import export_zip
from penncloud.platform.errors import ConfigurationError, PennCloudError
from penncloud.platform.i18n import account_name
from penncloud.platform.text.sizes import size_text
from penncloud.services.applications.feature import ApplicationsFeature
from penncloud.services.base.consequences import Action, Consequence
from penncloud.services.base.declarations import Inheritance
from penncloud.services.base.migrations import UpgradePending
from penncloud.services.cloud import Cloud
from penncloud.services.identity.accounts import AccountLeaving, BadName, NoSuchAccount
from penncloud.services.identity.administration import OwnAccount
from penncloud.services.identity.groups import NoSuchGroup
from penncloud.services.identity.rows import Deletion
from penncloud.services.leaving.deletions import (
    KEPT_DAYS,
    DeletionRefused,
    DeletionStatus,
    GroupInUse,
    NotConfirmed,
)
from penncloud.services.leaving.exports import MISSING
from penncloud.services.mail.addresses.disabled_users import BadForward

_REFUSALS: Final = (
    AccountLeaving,
    BadForward,
    BadName,
    DeletionRefused,
    NoSuchAccount,
    NoSuchGroup,
    OwnAccount,
    UpgradePending,
)


class CannotWrite(PennCloudError):
    """The file of an export cannot be written."""


def add_user_commands(actions: Any) -> None:
    export = add_command(
        actions,
        "export",
        "export all data of a user or group to a zip file",
        _export,
        details="It contains the files, the mail as mbox, calendars as iCalendar, contacts as vCard,"
        " and everything else as JSON. Only you can read it. If the command is interrupted, run it"
        " again within a day to continue.",
        example="penncloud user export ada ada.zip",
    )
    delete = add_command(
        actions,
        "delete",
        "delete an account with its data",
        _delete_user,
        details=f"Access ends immediately, and the data is erased after {KEPT_DAYS} days. Until then,"
        " `--cancel` restores an account whose data was not transferred. The command waits for the"
        " transfer; if it is interrupted, the servers continue. Chat messages are kept. The name stays"
        " reserved until `penncloud user release`.",
        example="penncloud user delete ada --yes --transfer-to grace",
    )
    erase = add_command(
        actions,
        "erase",
        "erase the kept data of a deleted user or group now",
        _erase,
        details="Waits until the data is gone. This cannot be undone.",
        example="penncloud user erase ada --yes",
    )
    erase.add_argument("--yes", action="store_true", help="do not ask before erasing the data")
    release = add_command(
        actions,
        "release",
        "release the name of a deleted user or group for reuse",
        _release,
        details="It also releases a name that a user got in a rename and no longer uses.",
    )
    deletions = add_command(
        actions, "deletions", "list deleted users and groups, and when they are erased", _list
    )
    for parser in (export, delete, erase, release):
        parser.add_argument("name", metavar="NAME", help="username or email address of the account")
    export.add_argument("file", metavar="FILE.zip", type=Path, help="replaced if it exists")
    add_delete_options(delete)
    add_json_option(deletions)
    for parser in (export, delete, erase, release, deletions):
        add_cluster_options(parser)


def add_delete_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--yes", action="store_true", help="do not ask before deleting data")
    add_dry_run_option(parser)
    parser.add_argument(
        "--erase-now",
        action="store_true",
        help=f"do not keep the data for {KEPT_DAYS} days; this cannot be undone",
    )
    choice = parser.add_mutually_exclusive_group()
    choice.add_argument(
        "--transfer-to",
        metavar="OWNER",
        help="first transfer the files, mail, calendars, contacts, forms and the email address to this"
        " user, or to a group with a team folder",
    )
    choice.add_argument(
        "--cancel",
        action="store_true",
        help="restore a deleted user or group, unless the data has been transferred or erased",
    )


def _export(arguments: argparse.Namespace) -> int:
    typed, path = get_user_name(arguments, arguments.name), arguments.file.expanduser()

    async def run(cloud: Cloud) -> int:
        try:
            with Progress(logs=True) as progress:
                written, losses = await export_zip(cloud, cloud.renamed.key(typed), path, progress)
            size = size_text(written.stat().st_size)
        except (OSError, sqlite3.Error) as error:
            reason = getattr(error, "strerror", None) or error
            raise CannotWrite(f"cannot write {path}: {reason}") from error
        if not losses:
            print(f"Exported {typed} to {path} ({size}).")
            return DONE
        print(
            f"The export of {typed} is incomplete, because contents are lost. {written} ({size}) has"
            f" everything else, and names them in {MISSING}.",
            file=sys.stderr,
        )
        return FAILED

    return with_cloud(arguments, run)


async def show_preview(cloud: Cloud, action: Action, arguments: argparse.Namespace) -> bool:
    """Print what an action will do, and return whether to go on with it.

    Only a dry run raises the errors of the preview. A real action reports its own refusals, and must be
    possible while a part of the data is unavailable or damaged.
    """
    found: list[Consequence] = []
    try:
        making = cloud.previews.of(action, actor=actor(), on_found=found.append)
        clock = cloud.environment.reactor
        preview = await awaited_preview(making, clock, is_dry_run=arguments.dry_run)
    except Exception as error:
        if arguments.dry_run:
            raise
        if not isinstance(error, _REFUSALS):
            print_preview(failed_preview(found, error), is_dry_run=False)
    else:
        print_preview(preview, is_dry_run=arguments.dry_run)
    return not arguments.dry_run


async def warn_of_applications(cloud: Cloud, name: str) -> None:
    if warning := await cloud.feature(ApplicationsFeature).access_warning(name):
        print(warning, file=sys.stderr)


def _delete_user(arguments: argparse.Namespace) -> int:
    return _delete(arguments, get_user_name(arguments, arguments.name), is_group=False)


def delete_group(arguments: argparse.Namespace) -> int:
    return _delete(arguments, get_user_name(arguments, arguments.group), is_group=True)


def _delete(arguments: argparse.Namespace, typed: str, *, is_group: bool) -> int:
    if arguments.cancel and arguments.dry_run:
        raise ConfigurationError("--dry-run cannot be combined with --cancel")
    if arguments.cancel and arguments.erase_now:
        raise ConfigurationError("--erase-now cannot be combined with --cancel")
    typed_new_owner = ""
    if arguments.transfer_to is not None:
        typed_new_owner = get_user_name(arguments, arguments.transfer_to)
        if not typed_new_owner:
            # Probably an unset variable in a script. Do not delete the data without an export.
            raise ConfigurationError("--transfer-to needs the name of a user or group")

    async def run(cloud: Cloud) -> None:
        name = typed if is_group else cloud.renamed.key(typed)
        new_owner = cloud.renamed.key(typed_new_owner)
        deletions, inheritance = cloud.deletions, cloud.deletions.inheritance()
        if arguments.cancel:
            is_closed = await deletions.cancel(name, actor=actor())
            print(f"Cancelled the deletion of {typed}.")
            if is_closed:
                print(
                    "The account comes from a backup, so it is disabled, and has no password or"
                    " administrator rights. To reopen it, enable it and set a password.",
                    file=sys.stderr,
                )
            return
        action = Action("delete", name, is_group=is_group, new_owner=new_owner)
        if not await show_preview(cloud, action, arguments):
            return
        erase_now = arguments.erase_now
        if is_group and not new_owner and not arguments.yes:
            try:
                await deletions.delete_group(name, actor=actor())
            except GroupInUse:
                erase_now = True
                inheritance = Inheritance(deleted=("the member list", "the shares with the group"))
            except NotConfirmed as error:
                print(error, file=sys.stderr)
            else:
                return
        if not arguments.yes:
            _confirm(typed, typed_new_owner, inheritance, erase_now=erase_now)
        start = deletions.start_group if is_group else deletions.start
        await start(name, new_owner, actor=actor(), erase_now=arguments.erase_now)
        command = "group" if is_group else "user"
        await _complete(cloud, name, command)
        print(f"Deleted {typed}.")
        if new_owner:
            print(f"Given to {typed_new_owner}: {_listed(inheritance.given)}")
            print(f"Deleted: {_listed(inheritance.deleted)}")
        if (deletion := await deletions.get(name)) and deletion.is_kept:
            print(_choices(deletion, typed, command), file=sys.stderr)

    return with_cloud(arguments, run)


def _choices(deletion: Deletion, name: str, command: str) -> str:
    """Tell how long a deleted owner's data is kept, and what can be done until then."""
    until = format_time(deletion.erase_at or 0.0)
    if deletion.can_cancel:
        kept = f"The data is kept until {until}."
        way_back = f"To restore it: penncloud {command} delete {name} --cancel"
    else:
        kept = f"The data that was not transferred is kept until {until}."
        way_back = f"To save it: penncloud user export {name} {name}.zip"
    return f"{kept}\n{way_back}\nTo erase it now: penncloud user erase {name}"


def _erase(arguments: argparse.Namespace) -> int:
    typed = get_user_name(arguments, arguments.name)

    async def run(cloud: Cloud) -> None:
        name = cloud.renamed.key(typed)
        deletion = await cloud.deletions.get(name)
        if deletion is not None and deletion.finished is None and not arguments.yes:
            inheritance = cloud.deletions.inheritance()
            erased = (
                inheritance.deleted
                if deletion.new_owner
                else inheritance.given + inheritance.deleted
            )
            _confirm(typed, "", Inheritance(deleted=erased), erase_now=True)
        await cloud.deletions.erase(name, actor=actor())
        await _complete(cloud, name, "group" if deletion and deletion.is_group else "user")
        print(f"Erased the data of {typed}.")

    return with_cloud(arguments, run)


def _listed(parts: tuple[str, ...]) -> str:
    return "; ".join(parts) + "."


def _confirm(name: str, new_owner: str, inheritance: Inheritance, *, erase_now: bool) -> None:
    """Raise an error unless somebody types the name on a terminal."""
    if erase_now:
        outlook = "This cannot be undone."
    elif new_owner:
        outlook = f"The transfer cannot be undone. The rest is erased after {KEPT_DAYS} days."
    else:
        outlook = f"You can undo this for {KEPT_DAYS} days."
    if not sys.stdin.isatty():
        raise ConfigurationError(f"add --yes to delete {name}. {outlook}")
    if new_owner:
        print(f"Will be given to {new_owner}: {_listed(inheritance.given)}")
    deleted = inheritance.deleted if new_owner else inheritance.given + inheritance.deleted
    print(f"Will be deleted: {_listed(deleted)}\n{outlook}")
    print(f"Type {name} to continue: ", end="", flush=True)
    if sys.stdin.readline().strip().lower() != name:
        raise DeletionRefused("nothing was deleted")


async def _complete(cloud: Cloud, name: str, command: str) -> None:
    try:
        await cloud.deletions.complete(name)
    except PennCloudError as error:
        advice = "The servers keep trying. Repeat the command to wait for them."
        deletion = None if error.retryable else await cloud.deletions.get(name)
        if deletion is not None and deletion.can_cancel:
            advice = (
                "Nothing was deleted. Remove the cause and repeat the command, or give up with:"
                f" penncloud {command} delete {name} --cancel"
            )
        print(f"The deletion of {name} is not complete. {advice}", file=sys.stderr)
        raise
    if deletion := await cloud.deletions.get(name):
        for line in deletion.skipped:
            print(f"Skipped {line}", file=sys.stderr)


def _release(arguments: argparse.Namespace) -> int:
    typed = get_user_name(arguments, arguments.name)

    async def run(cloud: Cloud) -> None:
        await cloud.deletions.release(typed, actor=actor())
        print(f"Released the name {typed}.")

    return with_cloud(arguments, run)


def _problem(deletion: Deletion) -> str:
    return deletion.problem or "; ".join(f"skipped {each}" for each in deletion.skipped)


def _kept_until(deletion: Deletion) -> str:
    return format_time(deletion.erase_at or 0.0) if deletion.is_kept else "-"


def _list(arguments: argparse.Namespace) -> int:
    async def run(cloud: Cloud) -> None:
        deletions = await cloud.deletions.all()
        rows = [
            (
                account_name(x.name),
                format_time(x.started),
                account_name(x.new_owner or "-"),
                x.state,
                _problem(x),
                _kept_until(x),
            )
            for x in deletions
        ]
        header = ("NAME", "STARTED", "NEW OWNER", "STATE", "PROBLEM", "KEPT UNTIL")
        print_list(arguments, header, rows, deletions=[DeletionStatus.of(x) for x in deletions])

    return with_cloud(arguments, run)
