"""`penncloud damage`: list, repair and delete the items that the store cannot read."""

from __future__ import annotations

import argparse
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, closing
from functools import partial
from typing import Any

import msgspec

from penncloud.cli._backup_target import TARGET_HELP, key_file, open_repository, open_target
from penncloud.cli._cloud import with_cloud
from penncloud.cli._cluster import add_cluster_options
from penncloud.cli._command import (
    DONE,
    FAILED,
    actor,
    add_command,
    add_group,
    add_json_option,
    format_json,
    print_line,
)
from penncloud.cli._progress import printable
from penncloud.cli.backups._source import open_confirmations
from penncloud.platform.errors import ConfigurationError
from penncloud.platform.i18n import tr, translate
from penncloud.platform.process import end_with_parent
from penncloud.services.backups.storage.repository import Repository
from penncloud.services.base.damaged_items import DamagedItem
from penncloud.services.base.records import AccountKey
from penncloud.services.cloud import Cloud
from penncloud.services.damage.cells import list_cells
from penncloud.services.damage.healing import delete_item, repair
from penncloud.services.damage.job import repair_plan
from penncloud.services.damage.missing import list_missing
from penncloud.services.damage.naming import find_listed_items


class _Listed(msgspec.Struct, frozen=True):
    owner: AccountKey
    name: str
    url: str


def add_to(commands: Any) -> None:
    actions = add_group(
        commands, "damage", "list and repair files and messages that cannot be read"
    )
    listing = add_command(
        actions,
        "list",
        "name the items that cannot be read",
        _list,
        details="It lists what reads, backups and the scrub have found. The exit code is 1 if there is any.",
    )
    add_json_option(listing)
    repairing = add_command(
        actions,
        "repair",
        "repair damaged items from a backup",
        _repair,
        details="Only values with the right size and checksum are written, so nothing gets an older content."
        " The cloud does this automatically with its own backups. The exit code is 1 if damage remains.",
        example="penncloud damage repair /mnt/old-backup --key-file recovery-key.txt",
    )
    add = repairing.add_argument
    add("target", nargs="?", metavar="TARGET", help=f"{TARGET_HELP} (default: the cloud's backups)")
    add("--key-file", metavar="FILE", type=key_file, help="file with the recovery key of TARGET")
    add("--parent", type=int, help=argparse.SUPPRESS)
    deleting = add_command(
        actions,
        "delete",
        "delete damaged earlier versions, items in the trash, contacts and events",
        _delete,
        details="Other files and messages stay until their owners replace or delete them.",
    )
    deleting.add_argument("--yes", action="store_true", help="delete them instead of listing them")
    for each in (listing, repairing, deleting):
        add_cluster_options(each)


async def _damaged_items(cloud: Cloud) -> list[DamagedItem]:
    items = await find_listed_items(cloud, await list_cells(cloud.table))
    return sorted((each for each in items if each.is_needed), key=lambda each: each.label)


def _print(heading: str, text: str) -> None:
    print_line(f"{heading}: {printable(translate(text))}")


def _list(arguments: argparse.Namespace) -> int:
    async def run(cloud: Cloud) -> int:
        items = await _damaged_items(cloud)
        if arguments.json:
            print(format_json(items=[_Listed(x.owner, translate(x.name), x.url) for x in items]))
        else:
            lines = [printable(translate(each.label)) for each in items]
            print("\n".join(lines) or "No damage is known.")
        return FAILED if items else DONE

    return with_cloud(arguments, run)


@asynccontextmanager
async def _open_backups(arguments: argparse.Namespace, cloud: Cloud) -> AsyncIterator[Repository]:
    """Open the target of the command line, or else the cloud's own."""
    stored, state = await cloud.backup_plans.read()
    if arguments.target is None and stored is not None:
        async with open_confirmations(arguments, cloud) as confirmations:
            permission = await confirmations.permission()
        if permission is not None:
            credentials = permission.credentials(cloud.cluster.store.blobs)
            files = open_target(permission.stored.plan.target, credentials)
            with closing(Repository(files, permission.key())) as repository:
                repository.check()
                yield repository
            return
    if arguments.target is None:
        if (plan := repair_plan(None, state)) is None:
            raise ConfigurationError(tr("the cloud knows no backup; give a TARGET"))
        arguments.target = plan.target
    with open_repository(arguments) as repository:
        yield repository


def _repair(arguments: argparse.Namespace) -> int:
    if arguments.parent:
        end_with_parent(arguments.parent)

    async def run(cloud: Cloud) -> int:
        async with _open_backups(arguments, cloud) as repository:
            if arguments.parent:
                # The agent ends a process that prints nothing, and its log is no place for users' names.
                repaired = await repair(cloud, repository, "(repair)", partial(print_line, ""))
                print_line(f"Repaired items: {len(repaired)}")
                return DONE
            repaired = await repair(cloud, repository, actor())
        for each in repaired:
            _print(f"Repaired from {each.backup}", each.label)
        remaining = await _damaged_items(cloud)
        missing = await list_missing(cloud.table)
        for item in remaining:
            if missing.isdisjoint(item.cells):
                _print("Not in these backups", item.label)
            else:
                _print("Missing, so it needs `penncloud restore --user`", item.label)
        if not (repaired or remaining):
            print_line("No damage is known.")
        return FAILED if remaining else DONE

    return with_cloud(arguments, run)


def _delete(arguments: argparse.Namespace) -> int:
    async def run(cloud: Cloud) -> None:
        items = [each for each in await _damaged_items(cloud) if each.remove is not None]
        if items and not arguments.yes:
            for item in items:
                _print("Would be deleted", item.label)
            raise ConfigurationError("nothing was deleted. Confirm with --yes")
        for item in items:
            if await delete_item(cloud, item, actor()):
                _print("Deleted", item.label)

    return with_cloud(arguments, run)
