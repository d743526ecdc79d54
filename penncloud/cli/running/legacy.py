"""The steps of the upgrade from 0.8, and the checks that run inside the upgrade command of a release."""

from __future__ import annotations

import argparse
import os
import tempfile
from collections.abc import Iterator
from contextlib import chdir, contextmanager, suppress
from functools import partial
from pathlib import Path
from typing import Any

from penncloud.cli._default_cloud import choose_cloud, installed_clouds
from penncloud.cli._privacy import is_private_host
from penncloud.cli.running._upgrade_machine import connected, with_environment
from penncloud.deploy.agents.backup_host import BackupHost
from penncloud.deploy.data_directory.layout import Layout
from penncloud.deploy.data_directory.legacy import Conversion, plan_conversion
from penncloud.deploy.upgrade.conditions import release_problem
from penncloud.deploy.upgrade.installations import first_installation
from penncloud.deploy.upgrade.observer import Observer
from penncloud.platform.environment import Environment
from penncloud.platform.errors import ConfigurationError, PennCloudError
from penncloud.platform.releases import build_of
from penncloud.services.applications.clients import Clients
from penncloud.services.backups.plan.plans import BackupPlans
from penncloud.services.base.jobs.migrator import all_owners
from penncloud.services.base.records import RowKind, Span
from penncloud.services.common import Common
from penncloud.services.files.tree.cells import VERSIONS
from penncloud.services.files.tree.rows import FILE_ROWS
from penncloud.services.identity.rows import next_owners
from penncloud.services.ldap.rows import LDAP_ROW, SETUP
from penncloud.services.mail.lists.rows import LIST_ROWS, SUBSCRIBERS


async def steps_before(observer: Observer) -> list[str]:
    """Return what the administrator of this cloud has to do before the upgrade."""
    common = observer.common
    steps = [
        "Unsafe defaults are changed. Follow the steps in CHANGELOG.md#upgrade-steps: some scripts need"
        " new options, above all one that makes unencrypted backups to a bucket."
    ]
    if _is_reachable(observer):
        steps += [
            "If other machines use http://, change apps, scripts and `lb_url` to https://. List a proxy"
            " that connects without TLS in `lb.trusted_proxies`.",
            "If `admin` has its initial or a very common password, or people use the demo's accounts,"
            " run `penncloud user passwd NAME`. Otherwise they cannot log in.",
            "List your own devices in `smtp.trusted_networks`, and this machine as 127.0.0.1. Other mail"
            " from private addresses is now checked for forged senders.",
        ]
    if await LDAP_ROW.open(common.table).get(SETUP):
        steps.append(
            "Tell LDAP users that a new password in the directory ends their app passwords, forwarding"
            " and other mail accounts."
        )
    if await Clients(common).all():
        steps.append("Move applications that have the cloud's host name to names of their own.")
    return steps


async def steps_after(observer: Observer) -> list[str]:
    """Return what the administrator of this cloud has to do between the upgrade and its finalization."""
    common = observer.common
    steps = []
    if _is_reachable(observer):
        steps.append("If everybody may sign up, run `penncloud settings --sign-up open`.")
    plan, _ = await BackupPlans(common).read()
    if plan is not None:
        steps.append(
            "Delete the earlier backups, or run `penncloud backup-plan set TARGET --adopt`. The plan"
            " prunes only those that it has made."
        )
    if await Clients(common).all():
        steps.append(
            'With oidc_allow = ["*"], applications for all users no longer admit those who have created'
            " their own account. To admit them, run `penncloud app set NAME --provider-users`."
        )
    if await _any_owner_has(common, LIST_ROWS, SUBSCRIBERS):
        steps.append(
            "If you have imported subscribers from a table that marks who has opted out, import it again."
        )
    if await _any_owner_has(common, FILE_ROWS, VERSIONS):
        steps.append(
            "Tell your users to download the old file versions that they need. After the finalization,"
            " those older than 90 days are thinned out, and most of those older than a year are deleted."
        )
    return steps


def _is_reachable(observer: Observer) -> bool:
    return not is_private_host(BackupHost(observer.common.cluster, observer.layout))


async def _any_owner_has(common: Common, rows: RowKind, span: Span[Any, Any]) -> bool:
    async for owner in all_owners(partial(next_owners, common.table)):
        if await rows.open(common.table, owner).has_any(span):
            return True
    return False


def checked_conversion(arguments: argparse.Namespace) -> Conversion:
    """Plan the conversion of this machine's files. Raises ConfigurationError if they need an editor."""
    place = Path(arguments.config) if arguments.config else Layout.at(arguments.data)
    conversion = plan_conversion(place)
    conversion.check()
    return conversion


@contextmanager
def as_if_converted(
    arguments: argparse.Namespace, conversion: Conversion
) -> Iterator[argparse.Namespace]:
    """Yield arguments with which a command can connect to the cloud before its files are converted."""
    path = Path(arguments.config or Layout.at(arguments.data).first_configuration("agent"))
    content = conversion.converted(path)
    if content is None:
        yield arguments
        return
    with tempfile.NamedTemporaryFile(buffering=0) as file:
        file.write(content)
        yield argparse.Namespace(**(vars(arguments) | {"config": file.name}))


def refusal_of_upgrade(parser: argparse.ArgumentParser, installation: Path, parent: Path) -> str:
    """Return why the old `penncloud upgrade` process that runs this release must not proceed, or "".

    `parent` is that process's directory in /proc.
    Before its switch, `penncloud upgrade` of 0.5 to 0.8 runs only `--version` of the new installation,
    which has no build file yet. If the cloud cannot be asked, the servers check the floor when they start.
    """
    if first_installation(installation) == installation or build_of(installation):
        return ""
    with suppress(OSError, PennCloudError, SystemExit), chdir(parent / "cwd"):
        words = os.fsdecode((parent / "cmdline").read_bytes()).split("\0")[:-1]
        if "upgrade" in words:
            arguments, _ = parser.parse_known_args(words[words.index("upgrade") :])
            choose_cloud(arguments, installed_clouds)
            return _find_problem(arguments)
    return ""


def _find_problem(arguments: argparse.Namespace) -> str:
    try:
        conversion = checked_conversion(arguments)
    except ConfigurationError as error:
        return str(error)
    problem = ""

    async def check(given: argparse.Namespace, environment: Environment) -> None:
        nonlocal problem
        async with connected(given, environment) as observer:
            problem = release_problem(await observer.cloud.view(), observer.ids)

    with suppress(PennCloudError), as_if_converted(arguments, conversion) as given:
        with_environment(given, partial(check, given))
    return problem
