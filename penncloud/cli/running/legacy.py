"""Upgrade notes for `penncloud upgrade --dry-run`, and the check that refuses too old a release.

docs/running/upgrade-old.md has the details of the notes.
"""

from __future__ import annotations

import argparse
import os
from collections.abc import Awaitable, Callable
from contextlib import chdir, suppress
from functools import partial
from pathlib import Path
from typing import Any, Final

from attrs import frozen

from penncloud.cli._default_cloud import choose_cloud, installed_clouds
from penncloud.cli.running._upgrade_machine import connected, with_environment
from penncloud.deploy.data_directory.layout import Layout
from penncloud.deploy.upgrade.conditions import release_problem
from penncloud.deploy.upgrade.installations import first_installation
from penncloud.deploy.upgrade.legacy import series
from penncloud.platform import container
from penncloud.platform.config import read_sections
from penncloud.platform.environment import Environment
from penncloud.platform.errors import PennCloudError
from penncloud.platform.releases import build_of
from penncloud.services.backups.plan.plans import BackupPlans
from penncloud.services.base.jobs.migrator import all_owners
from penncloud.services.base.records import RowKind
from penncloud.services.common import Common
from penncloud.services.files.tree.cells import NODES
from penncloud.services.files.tree.rows import FILE_ROWS
from penncloud.services.identity.rows import next_owners
from penncloud.services.mail.lists.rows import LIST_ROWS, SUBSCRIBERS
from penncloud.services.mail.mailbox.cells import MAILBOX_ROWS
from penncloud.services.mail.mailbox.import_marks import IMPORTED
from penncloud.services.moving.marks import MOVED_ROWS, OBJECTS

_PAGE: Final = "docs/running/upgrade-old.md"
_STEPS: Final = "CHANGELOG.md#upgrade-steps"
# The oldest release with each version of the data.
_RELEASES: Final = {9: "0.4", 10: "0.6", 11: "0.7", 12: "0.8"}


@frozen
class _Facts:
    """The cloud and this machine's configuration files, which decide which upgrade notes apply."""

    common: Common
    documents: list[dict[str, Any]]

    def is_set(self, name: str) -> bool:
        section, _, key = name.partition(".")
        values = [each.get(section, {}).get(key) for each in self.documents]
        return any(value and value != "auto" for value in values)


_Condition = Callable[[_Facts], Awaitable[bool]]


def _setting(*names: str, unless: str = "") -> _Condition:
    async def holds(facts: _Facts) -> bool:
        return any(map(facts.is_set, names)) and not facts.is_set(unless)

    return holds


def _cells(rows: RowKind, columns: Any, matches: Callable[[Any], bool] | None = None) -> _Condition:
    """Return a check of whether any user or group has a stored value that matches, in `rows`."""

    async def holds(facts: _Facts) -> bool:
        table = facts.common.table
        async for owner in all_owners(partial(next_owners, table)):
            async for cell in rows.open(table, owner).scan(columns):
                if matches is None or matches(cell.value):
                    return True
        return False

    return holds


async def _always(_: _Facts) -> bool:
    return True


async def _is_container(_: _Facts) -> bool:
    return container.is_inside()


async def _has_backup_plan(facts: _Facts) -> bool:
    plan, _ = await BackupPlans(facts.common).read()
    return plan is not None


@frozen
class _Note:
    """An instruction for the administrator, shown when upgrading from `release` or earlier."""

    release: str
    condition: _Condition
    text: str
    is_before: bool = False


_NOTES: Final = (
    _Note("0.3", _always, f"Follow the steps in {_PAGE}#from-version-03.", is_before=True),
    _Note(
        "0.4",
        _has_backup_plan,
        "Check `penncloud backup-plan show`: the plan now counts as confirmed.",
    ),
    _Note("0.4", _setting("lb.trusted_proxies"), "Let your proxy pass WebSockets."),
    _Note("0.4", _always, f"Check old links, shares and channels: {_PAGE}#from-version-04."),
    _Note(
        "0.5",
        _always,
        "If you have ever used `force-primary` or `async` replication, read"
        " `penncloud lsm quarantine`. The new release deletes these entries.",
        is_before=True,
    ),
    _Note("0.5", _always, "Run `penncloud purge` once, to remove deleted words from the indexes."),
    _Note(
        "0.5",
        _setting(
            "storage.split_bytes",
            "storage.block_cache_bytes",
            "storage.scrub_bytes_per_s",
        ),
        "Remove `split_bytes`, `block_cache_bytes` and `scrub_bytes_per_s`, unless you have tuned them.",
    ),
    _Note("0.5", _always, "Publish the changed records of `penncloud mail dns`."),
    _Note("0.5", _setting("lb.trusted_proxies"), "Set `http.lb_url` to the URL of your proxy."),
    _Note(
        "0.5",
        _always,
        "Tell your users that public links now show comments in Markdown. Upgrade computers that only"
        f" make backups: {_PAGE}#from-version-05.",
    ),
    _Note(
        "0.6",
        _setting("smtp.smart_host"),
        "Let your smart host accept the whole domain as senders, because the cloud's own mail now has"
        " a return address.",
        is_before=True,
    ),
    _Note("0.6", _is_container, f"Choose the container's network: {_PAGE}#in-a-container."),
    _Note(
        "0.6",
        _setting("smtp.rspamd", unless="cluster.clamd"),
        "To find viruses, set up ClamAV. rspamd gets only the first MiB of a message.",
    ),
    _Note(
        "0.6",
        _cells(LIST_ROWS, SUBSCRIBERS),
        "Remove imported subscribers who had opted out or were blocked. 0.6 has subscribed them.",
    ),
    _Note(
        "0.6",
        _cells(MAILBOX_ROWS, IMPORTED),
        "Repeat the imports of mail. 0.6 has put users' own folders such as Bulk and Bin into Junk and"
        " Trash, and got only 10,000 messages a folder from Yahoo and AOL.",
    ),
    _Note(
        "0.6",
        _cells(MOVED_ROWS, OBJECTS),
        "Repeat the imports from DAV servers. 0.6 has missed some events and contacts.",
    ),
    _Note(
        "0.6",
        _always,
        f"Check your scripts, above all if one runs `penncloud purge`: {_PAGE}#from-version-06.",
    ),
    _Note(
        "0.7",
        _cells(FILE_ROWS, NODES, lambda node: node.name.lower().endswith(".xlsx")),
        f"Tell the users of spreadsheets that some results are corrected: {_PAGE}#from-version-07.",
    ),
    _Note(
        "0.8",
        _always,
        f"Unsafe defaults are changed. Follow the steps in {_STEPS}: some scripts need new options,"
        " above all one that makes unencrypted backups to a bucket.",
        is_before=True,
    ),
    _Note(
        "0.8",
        _always,
        "List your own devices in `smtp.trusted_networks`, and this machine as 127.0.0.1. Other mail from"
        " private addresses is now checked for forged senders.",
        is_before=True,
    ),
    _Note(
        "0.8",
        _has_backup_plan,
        "Delete the earlier backups, or run `penncloud backup-plan set TARGET --adopt`. The plan prunes"
        " only those that it has made.",
    ),
)


def release_with(data_version: int) -> str:
    """Return the earlier release whose stored data has this format version, or ""."""
    return _RELEASES.get(data_version, "")


async def release_notes(
    arguments: argparse.Namespace, common: Common, origin: str
) -> tuple[list[str], list[str]]:
    """Return the administrator's to-do lists for before and after an upgrade from release `origin`.

    `origin` may be "".
    """
    files = [arguments.config] if arguments.config else Layout.at(arguments.data).etc.glob("*.toml")
    facts = _Facts(common, [read_sections(each) for each in files])
    notes = [each for each in _NOTES if origin and series(origin) <= series(each.release)]
    notes = [each for each in notes if await each.condition(facts)]
    before = [each.text for each in notes if each.is_before]
    after = [each.text for each in notes if not each.is_before]
    return before, after


def refusal_of_upgrade(parser: argparse.ArgumentParser, installation: Path, parent: Path) -> str:
    """Return why the old `penncloud upgrade` process that runs this release must not proceed, or "".

    `parent` is that process's directory in /proc.
    Before its switch, `penncloud upgrade` of 0.5 to 0.7 runs only `--version` of the new installation,
    which has no build file yet. If the cloud cannot be asked, the servers check the floor when they start.
    """
    if first_installation(installation) == installation or build_of(installation):
        return ""
    problem = ""

    async def check(environment: Environment) -> None:
        nonlocal problem
        async with connected(arguments, environment) as observer:
            problem = release_problem(await observer.cloud.view(), observer.ids)

    with suppress(OSError, PennCloudError, SystemExit), chdir(parent / "cwd"):
        words = os.fsdecode((parent / "cmdline").read_bytes()).split("\0")[:-1]
        if "upgrade" in words:
            arguments, _ = parser.parse_known_args(words[words.index("upgrade") :])
            choose_cloud(arguments, installed_clouds)
            with_environment(arguments, check)
    return problem
