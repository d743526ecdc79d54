"""The part of `penncloud settings` that changes configuration keys on all machines."""

from __future__ import annotations

import argparse
import difflib
import getpass
import sys
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Final, TypeGuard

from twisted.internet.task import deferLater

from penncloud.cli._command import actor
from penncloud.deploy.cloud_access import CloudClient
from penncloud.deploy.data_directory import cloud_configuration as shared
from penncloud.deploy.data_directory.cloud_configuration import CloudConfiguration
from penncloud.deploy.data_directory.configuration import parse_setting
from penncloud.platform.config import SECTIONS
from penncloud.platform.errors import ConfigurationError, PennCloudError
from penncloud.platform.legacy import refuse_old_key
from penncloud.platform.text.typed_text import read_stdin_line
from penncloud.services.cloud import Cloud
from penncloud.services.cluster.configuration import ConfigurationReport, read_report
from penncloud.services.formats.addresses import BadAddress, parse_address
from penncloud.store.client.directory import CoordinatorClient, ServerDirectory
from penncloud.store.client.table_directory import TableDirectory
from penncloud.store.coordinator.cluster_records import read_record
from penncloud.store.coordinator.machines import natural_order
from penncloud.store.table import Unavailable

_POLL_S: Final = 0.25
# A machine in one process misses pings while it restarts its servers.
_DOWN_AFTER_S: Final = 15.0


def add_options(parser: argparse.ArgumentParser) -> None:
    add = parser.add_argument
    add(
        "--set",
        action="append",
        default=[],
        metavar="SECTION.KEY=VALUE",
        help="set a configuration key on all machines; may be repeated",
    )
    add(
        "--unset",
        action="append",
        default=[],
        metavar="SECTION.KEY",
        help="reset a key to its default; may be repeated",
    )
    add(
        "--secret",
        metavar="SECTION.KEY",
        help="set a key such as smtp.smart_host_password to the first line of stdin",
    )
    add(
        "--wait-timeout",
        type=float,
        default=600.0,
        metavar="SECONDS",
        help="time to wait until all running machines have the change (default: 600)",
    )


def read_changes(arguments: argparse.Namespace) -> CloudConfiguration:
    """Return the changes that the options ask for, as `values` and `paths`. Raises ConfigurationError."""
    changes = CloudConfiguration()
    for text in arguments.unset:
        changes.values[_shared_name(text, "--unset")] = None
    for text in arguments.set:
        name = _shared_name(text.partition("=")[0], "--set")
        if shared.is_secret(name):
            raise ConfigurationError(
                f"--set {name}: other users can read the command line; use --secret {name}"
            )
        value = parse_setting(name + text[len(text.partition("=")[0]) :]).value
        if shared.is_file(name) and value:
            changes.paths[name] = str(Path(value).absolute())
            value = shared.read_named_file(name, value)
        changes.values[name] = _domain(value) if name == shared.DOMAIN else value
    if arguments.secret:
        name = _shared_name(arguments.secret.partition("=")[0], "--secret")
        if not shared.is_secret(name):
            raise ConfigurationError(f"--secret {name}: this key is no secret; use --set")
        if "=" in arguments.secret:
            raise ConfigurationError(f"--secret {name}: give the value on stdin")
        secret = getpass.getpass(f"{name}: ") if sys.stdin.isatty() else read_stdin_line()
        if not secret:
            raise ConfigurationError(f"--secret {name}: no value on stdin; --unset removes it")
        changes.values[name] = secret
    return changes


def _shared_name(typed: str, option: str) -> str:
    name = typed.strip().lower().replace("-", "_")
    refuse_old_key(name, option)
    if not shared.is_known(name):
        key = name.rpartition(".")[2]
        found = [f"{role}.{key}" for role in SECTIONS if shared.is_known(f"{role}.{key}")]
        known = [f"{role}.{each}" for role in SECTIONS for each in SECTIONS[role].__struct_fields__]
        found = found or difflib.get_close_matches(name, known, 1, 0.8)
        hint = f"did you mean {' or '.join(found)}?" if found else "expected SECTION.KEY"
        raise ConfigurationError(f"{option} {typed}: there is no such key; {hint}")
    if not shared.is_shared(name):
        raise ConfigurationError(
            f"{option} {name}: each machine has its own value; change it there with --set of"
            " `penncloud setup` or `penncloud up`"
        )
    return name


def _domain(text: str) -> str:
    try:
        return parse_address(f"postmaster@{text}").domain
    except BadAddress:
        raise ConfigurationError(f"“{text}” is not a domain such as example.org") from None


def can_change(directory: ServerDirectory | None) -> TypeGuard[CloudClient]:
    """Return whether this client is able to write the cloud-wide configuration."""
    if isinstance(directory, TableDirectory):
        return directory.has_key
    return isinstance(directory, CoordinatorClient)


async def change(
    cloud: Cloud, changes: CloudConfiguration, timeout_s: float
) -> ConfigurationReport | None:
    """Apply changes to the cloud-wide configuration, if any, and return each machine's status.

    Raises PennCloudError if they are refused, Unavailable.
    """
    for name, path in changes.paths.items():
        if shared.is_server_file(path, cloud.cluster.tls_dir):
            raise ConfigurationError(
                f"{name}: {path} belongs to one server, and must not go to other machines; set it there"
                " with `penncloud up --set`"
            )
    coordinators = cloud.directory
    if changes.values:
        if not can_change(coordinators):
            raise ConfigurationError(
                "this host is configured by hand, or has not been started with this release: change keys"
                " in the configuration files, or with `penncloud up --set`"
            )
        wait = partial(_wait, cloud, coordinators, timeout_s=timeout_s)
        await shared.change(coordinators, cloud.audit, actor(), changes, wait)
    return await read_report(coordinators)


async def _wait(cloud: Cloud, coordinators: CloudClient, revision: int, timeout_s: float) -> None:
    clock = cloud.environment.reactor
    deadline = clock.seconds() + timeout_s
    printed = ""
    while True:
        with suppress(Unavailable):  # A coordinator restarts.
            configuration = shared.decode((await read_record(coordinators, shared.RECORD)).value)
            report = await read_report(coordinators) or ConfigurationReport()
            nodes = (await coordinators.view()).nodes
            agents = [node for node in nodes if node.role == "agent" and node.machine]
            wanted = max(revision, configuration.revision)
            behind = [one for one in agents if report.revisions.get(one.machine, 0) < wanted]
            are_down = all(one.state == "dead" and one.seen_s >= _DOWN_AFTER_S for one in behind)
            if not configuration.proposed and are_down:
                break
            if report.restarting not in ("", printed):
                printed = report.restarting
                print(f"Restarting servers of {printed}", file=sys.stderr, flush=True)
        if clock.seconds() >= deadline:
            raise Unavailable(
                f"not finished after {timeout_s:g} s. The machines go on by themselves; a change waits"
                " while all servers that use the key are stopped"
            )
        await deferLater(clock, _POLL_S)
    if configuration.refusal:
        raise PennCloudError(f"nothing was changed, because on {configuration.refusal}")
    for machine in sorted((one.machine for one in behind), key=natural_order):
        print(f"{machine} is down, and gets the change when it starts", file=sys.stderr)


def lines(report: ConfigurationReport | None) -> list[str]:
    if report is None:
        return []
    return [
        *(f"{name} = {text}" for name, text in report.values.items()),
        *(f"{one.subject} {one.text}" for one in report.findings()),
    ]
