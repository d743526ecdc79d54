"""`penncloud purge`: erase permanently deleted data from the disks now."""

from __future__ import annotations

import argparse
import sys
from typing import Any, Final

from penncloud.cli._cloud import with_cloud
from penncloud.cli._cluster import add_cluster_options
from penncloud.cli._command import DONE, FAILED, actor, add_command, format_time
from penncloud.deploy.data_directory.exchange import ASIDE_PREFIX
from penncloud.platform.errors import ConfigurationError, PennCloudError
from penncloud.services.cloud import Cloud
from penncloud.services.health.leftovers import survey_leftovers
from penncloud.services.leaving.purge import purge_now
from penncloud.store.client.purge import purge_store

_EMPTYING: Final = (
    "This deletes the events, tasks, calendars, contacts, address books, forms and channels in the trash"
    " of every user and group. It cannot be undone."
)


def add_to(commands: Any) -> None:
    parser = add_command(
        commands,
        "purge",
        "erase permanently deleted data from the disks now",
        _purge,
        details="The cloud does this automatically within `purge_hours`. The command returns when all"
        " servers have done it, and fails if one could not. It does not affect backups, or what can"
        " still be restored: the trash, and the kept data of deleted users and groups, which it names."
        " It also names the leftovers of rollbacks, upgrades and removed servers, which you delete yourself.",
    )
    parser.add_argument(
        "--empty-trash",
        action="store_true",
        help="first delete everything on everybody's Trash page; Files and Mail are not affected",
    )
    parser.add_argument("--yes", action="store_true", help="do not ask before emptying the trash")
    add_cluster_options(parser)


def _confirm_emptying() -> None:
    """Raise an error unless somebody agrees on a terminal."""
    if not sys.stdin.isatty():
        raise ConfigurationError(f"add --yes to confirm. {_EMPTYING}")
    print(f"{_EMPTYING}\nType yes to continue: ", end="", flush=True)
    if sys.stdin.readline().strip().lower() != "yes":
        raise PennCloudError("nothing was deleted")


async def _print_kept(cloud: Cloud) -> None:
    """Name the deleted users and groups whose data a purge leaves."""
    for deletion in await cloud.deletions.unfinished():
        if deletion.is_kept:
            name = cloud.renamed.username(deletion.name)
            print(
                f"The data of the deleted {'group' if deletion.is_group else 'user'} {name} is kept until"
                f" {format_time(deletion.erase_at)}. To purge it, first run: penncloud user erase {name}"
            )


async def _print_leftovers(cloud: Cloud) -> bool:
    """Name the earlier data that was set aside on the machines. Return whether there may be any."""
    assert cloud.directory is not None
    survey = await survey_leftovers(cloud.environment, await cloud.directory.view())
    findings = survey.findings()
    for each in findings:
        print(f"{each.text}, and was not purged. Delete it when you no longer need it.")
    for machine in survey.unchecked:
        print(f"{machine} could not be checked for leftovers, such as {ASIDE_PREFIX}TIME.")
    return bool(findings or survey.unchecked)


def _purge(arguments: argparse.Namespace) -> int:
    if arguments.empty_trash and not arguments.yes:
        _confirm_emptying()

    async def purge(cloud: Cloud) -> int:
        async def purge_servers() -> dict[str, str]:
            left = await purge_store(cloud.environment, cloud.cluster)
            return {each.server: each.reason for each in left}

        print("Purging. In a large cloud, this takes a while.", flush=True)
        problems = await purge_now(
            cloud,
            cloud.deletions,
            purge_servers,
            actor=actor(),
            empties_trash=arguments.empty_trash,
        )
        await _print_kept(cloud)
        has_leftovers = await _print_leftovers(cloud)
        for name, reason in problems.items():
            print(f"Not purged: {name}: {reason}", file=sys.stderr)
        if problems:
            print("Remove the cause, and run `penncloud purge` again.", file=sys.stderr)
            return FAILED
        if cloud.cluster.store.url:
            print("The deleted data is in no row of PostgreSQL, but can still be in its files.")
        elif has_leftovers:
            print(
                "The servers have purged their current files. Leftovers can still have the deleted data."
            )
        else:
            print("The deleted data is gone from the files of all servers.")
        if cloud.cluster.store.blobs:
            print("A bucket with versioning keeps its deleted objects.")
        trash = "the trash of Files and Mail" if arguments.empty_trash else "the trash"
        print(f"Items in {trash} can still be restored, and were not purged.")
        print("Backups are unchanged.")
        return DONE

    return with_cloud(arguments, purge, needs_directory=True)
