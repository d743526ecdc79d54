"""Runs a command with the services of a cloud."""

from __future__ import annotations

import argparse
import sys
from collections.abc import Awaitable, Callable, Sequence
from contextlib import AsyncExitStack

from penncloud.cli._cluster import cloud_url, get_cluster, get_directory, with_table
from penncloud.cli._command import DONE, actor, with_usernames
from penncloud.platform.config import Http
from penncloud.platform.environment import Environment
from penncloud.platform.errors import ConfigurationError
from penncloud.platform.http.outside_http import Outside
from penncloud.platform.i18n import current_username
from penncloud.services.base.declarations import convert_old_data
from penncloud.services.cloud import Cloud
from penncloud.services.identity.guests.recipients import is_outsider
from penncloud.store.client.connect import started
from penncloud.store.table import Table, Unavailable


def with_cloud(
    arguments: argparse.Namespace,
    command: Callable[[Cloud], Awaitable[int | None]],
    *,
    needs_directory: bool = False,
    checks_version: bool = True,
    recipients: Sequence[str] = (),
    http: Http | None = None,
    outside: Callable[[argparse.Namespace, Environment], Outside | None] = lambda *_: None,
) -> int:
    """Run a command with the services of the selected cluster. Raises DataTooNew.

    Returns its exit code, or DONE if it has none.
    A command that shares with `recipients` needs `add_url_option`, because guests get a link by mail.
    `http` has the settings of frontends that another command depends on.
    """
    cluster = get_cluster(arguments)
    if any(map(is_outsider, recipients)):
        http = Http(lb_url=cloud_url(arguments))

    async def run(table: Table, environment: Environment) -> int:
        async with AsyncExitStack() as stack:
            directory = None
            if needs_directory or http:
                directory = get_directory(arguments, environment, cluster)
                await stack.enter_async_context(started(directory))
            cloud = Cloud(
                table,
                environment,
                cluster,
                directory=directory,
                role=http,
                outside=outside(arguments, environment),
            )
            stack.push_async_callback(cloud.stop)
            if checks_version:
                await _prepare_data(cloud)
                await _read_usernames(cloud)
            return await command(cloud) or DONE

    return with_table(arguments, run)


async def _prepare_data(cloud: Cloud) -> None:
    """Convert old data, unless the servers of its release may still run. Raises ConfigurationError."""
    if (await cloud.migrations.check()).is_from_old_release:
        raise ConfigurationError(
            "this cloud has the data of an earlier release of PennCloud; use that release's"
            " command, or upgrade the cloud first"
        )
    await convert_old_data(cloud.features)


async def _read_usernames(cloud: Cloud) -> None:
    """Read the names of renamed users. A command that does not need them works without their row."""
    try:
        await cloud.settings.read_renamed()
    except Unavailable:
        print("penncloud: warning: cannot read the new names of renamed users", file=sys.stderr)
    current_username.set(cloud.renamed.username)
    with_usernames.set(cloud.renamed.with_usernames)


def change_cloud(
    arguments: argparse.Namespace,
    change: Callable[[Cloud, str], Awaitable[object]],
    *,
    needs_directory: bool = False,
    recipients: Sequence[str] = (),
) -> int:
    """Run a command that modifies the cloud, passing it the OS user's name for the audit log.

    Its result is printed if it is a string.
    """

    async def run(cloud: Cloud) -> None:
        result = await change(cloud, actor())
        if isinstance(result, str):
            print(result)

    return with_cloud(arguments, run, needs_directory=needs_directory, recipients=recipients)
