"""`penncloud restore --user`: bring the data of one user or group back, while the cloud runs."""

from __future__ import annotations

import argparse
import re
import time
from contextlib import closing
from functools import partial
from typing import Final

from penncloud.cli._cloud import with_cloud
from penncloud.cli._cluster import get_user_name
from penncloud.cli._command import DONE, FAILED, actor
from penncloud.cli._preview import print_preview
from penncloud.cli._progress import Progress
from penncloud.platform.errors import ConfigurationError
from penncloud.services.backups.storage.one_owner import (
    can_restore,
    not_restored,
    open_saved_cloud,
    restore_parts,
    saved_hashes,
)
from penncloud.services.backups.storage.repository import Manifest, Repository
from penncloud.services.backups.storage.saved_table import describe_damage
from penncloud.services.backups.storage.trial_table import TrialTable
from penncloud.services.base.consequences import Consequence, Preview
from penncloud.services.base.restoration import Restoration
from penncloud.services.cloud import DECLARATIONS, Cloud
from penncloud.services.identity.groups import find_group

# These get the free space first.
_MAIN_PARTS: Final = ("files", "mail", "lists", "forms")
_PARTS: Final = tuple(
    dict.fromkeys([*_MAIN_PARTS, *(x.name for x in DECLARATIONS if can_restore(x))])
)


def add_owner_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "--user",
        metavar="NAME",
        help="restore only this user's or group's missing data, and delete nothing; with --replace,"
        " changed files get their old content back",
    )
    parser.add_argument(
        "--only",
        action="append",
        type=str.lower,
        choices=_PARTS,
        help="with --user: restore only this kind of data; may be repeated",
    )
    parser.add_argument("--folder", metavar="PATH", help="with --user: restore only this folder")
    parser.add_argument(
        "--into-new-owner",
        action="store_true",
        help="with --user: give the data to a user or group that was created again with this name",
    )


def check_owner_options(arguments: argparse.Namespace) -> None:
    """Raise ConfigurationError if options for restoring one user's data are given without `--user`."""
    if arguments.user is None and (arguments.only or arguments.folder is not None):
        raise ConfigurationError("--only and --folder need --user")
    if arguments.user is None and arguments.into_new_owner:
        raise ConfigurationError("--into-new-owner needs --user")
    if arguments.user is not None and (arguments.reopen or arguments.new_passwords):
        raise ConfigurationError(
            "--user restores no access, so it takes no --reopen or --new-passwords"
        )


def restore_owner(
    arguments: argparse.Namespace, repository: Repository, manifest: Manifest, progress: Progress
) -> int:
    typed = get_user_name(arguments, arguments.user)
    folder = [name for name in re.split(r"\s*/\s*", (arguments.folder or "").strip()) if name]
    day = time.strftime("%Y-%m-%d", time.gmtime(manifest.at))

    consequences: list[Consequence] = []
    parts: dict[str, Restoration] = {}
    damaged_rows: set[bytes] = set()

    def report_damage(row: bytes, reason: str) -> None:
        if row not in damaged_rows:
            progress.print(f"Not restored: {describe_damage(row, reason)}")
        damaged_rows.add(row)

    def report(feature: str, item: str, problem: str) -> None:
        if not problem:
            consequences.append(Consequence("change", feature, item, f"{feature}: {item} returns."))
        if problem:
            progress.print(f"Not restored: {item}: {problem}")
        else:
            part = parts[feature]
            progress.show(f"{feature}: {item}", part.done / part.total if part.total else None)

    async def run(cloud: Cloud) -> int:
        owner = cloud.renamed.key(typed)
        progress.print(f"Reading {manifest.name}")
        hashes = saved_hashes(repository, manifest)
        parts.update(
            (
                name,
                Restoration(
                    owner=owner,
                    day=day,
                    report=partial(report, name),
                    folder=folder,
                    replaces=arguments.replace,
                    saved_hash=hashes,
                ),
            )
            for name in _PARTS
            if not arguments.only or name in arguments.only
        )
        with open_saved_cloud(cloud, repository, manifest, report_damage) as saved:
            async for name in restore_parts(
                cloud, saved, actor(), owner, parts, into_new_owner=arguments.into_new_owner
            ):
                progress.print(_summary(name, parts[name], is_dry_run=arguments.dry_run))
                for remark in parts[name].remarks:
                    progress.print(f"  {remark}")
            if not folder and (names := await not_restored(cloud, saved, owner, arguments.only)):
                progress.print("The backup also has this, which the command does not restore:")
                for name in names:
                    progress.print(f"  {name}")
        print_preview(Preview.of(consequences), is_dry_run=arguments.dry_run)
        if switches := await _hiding_switches(cloud, owner, parts):
            progress.print(
                f"To let the members see it, run: penncloud group set {owner} {' '.join(switches)}"
            )
        done = parts.values()
        if folder and not any(each.restored or each.present or each.failed for each in done):
            progress.print(f"The backup has nothing in the folder “{'/'.join(folder)}” of {typed}.")
            if folder[0] != owner and await find_group(cloud.table, owner):
                progress.print(f"Paths in the team folder begin with “{owner}/”.")
            return FAILED
        return FAILED if damaged_rows or any(each.failed for each in done) else DONE

    async def try_out(cloud: Cloud) -> int:
        with closing(TrialTable(cloud.table)) as table:
            trial = Cloud(table, cloud.environment, cloud.cluster)
            try:
                await trial.settings.read_renamed()
                return await run(trial)
            finally:
                await trial.stop()

    return with_cloud(arguments, try_out if arguments.dry_run else run)


async def _hiding_switches(cloud: Cloud, owner: str, parts: dict[str, Restoration]) -> list[str]:
    """Return the `group set` options that are off and therefore hide data that was restored."""
    group = await find_group(cloud.table, owner)
    if group is None:
        return []
    switches = (
        ("files", "--folder", group.has_folder),
        ("mail", "--mailbox", group.has_mailbox),
        ("chat", "--channel", group.has_channel),
        ("calendars", "--calendar", group.has_calendar),
    )
    restored = {name for name, each in parts.items() if each.restored}
    return [option for name, option, is_on in switches if name in restored and not is_on]


def _summary(feature: str, done: Restoration, *, is_dry_run: bool) -> str:
    verb = "to restore" if is_dry_run else "restored"
    text = f"{feature}: {done.restored:,} {verb}, {done.present:,} still there"
    return f"{text}, {done.failed:,} failed" if done.failed else text
