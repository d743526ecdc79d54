"""Helpers with which commands select a cluster, read its configuration, and connect to it."""

from __future__ import annotations

import argparse
import re
from collections.abc import Awaitable, Callable, Sequence
from pathlib import Path
from typing import Any, Final

import msgspec
from twisted.internet.task import deferLater

from penncloud.cli._connector import connector_of
from penncloud.cli._default_cloud import LOCAL_DATA
from penncloud.deploy.agent_client import AgentControl
from penncloud.deploy.cloud_access import CloudClient, read_records_key
from penncloud.deploy.data_directory import cluster_file
from penncloud.deploy.data_directory.configuration import public_url, read_topology
from penncloud.deploy.data_directory.layout import Layout
from penncloud.deploy.running_copy import refuse_command_beside_copy
from penncloud.platform.config import (
    Cluster,
    Http,
    Smtp,
    cluster_section,
    parse_address,
    read_file,
    section,
)
from penncloud.platform.dns.lookups import DnsClient
from penncloud.platform.environment import Environment
from penncloud.platform.errors import ConfigurationError
from penncloud.platform.tls import ADMIN, Credentials
from penncloud.services.identity.user_names import user_name, user_names
from penncloud.store.client.connect import StoreTable, started
from penncloud.store.client.database_records import RecordsKey
from penncloud.store.client.directory import ClusterView, CoordinatorClient, ServerDirectory
from penncloud.store.table import Unavailable

_POLL_S: Final = 0.5

CoordinatorCommand = Callable[[CoordinatorClient, Environment], Awaitable[int]]
DirectoryCommand = Callable[[CloudClient, Environment], Awaitable[int]]
TableCommand = Callable[[StoreTable, Environment], Awaitable[int]]


def add_data_option(parser: Any) -> None:
    """Add `--data` to a parser or a group, for commands that need a cluster on this machine."""
    parser.add_argument(
        "--data",
        default=LOCAL_DATA,
        metavar="DIR",
        help="data directory (default: ./%(default)s if it exists, or the cloud installed on this machine)",
    )


def add_new_data_option(parser: argparse.ArgumentParser) -> None:
    """Add `--data`, for commands that can create the directory."""
    parser.add_argument(
        "--data",
        default=str(LOCAL_DATA),
        metavar="DIR",
        help="data directory of a local cluster (default: ./%(default)s)",
    )


def add_cluster_options(parser: argparse.ArgumentParser) -> None:
    """Add the options that select a cluster."""
    group = parser.add_argument_group("cluster")
    target = group.add_mutually_exclusive_group()
    add_data_option(target)
    target.add_argument(
        "--coordinators", metavar="HOST:PORT,...", help="coordinators of any other cluster"
    )
    target.add_argument(
        "--config", metavar="FILE", help="configuration file of a server of any other cluster"
    )
    group.add_argument(
        "--tls-dir",
        metavar="DIR",
        help="directory with ca.pem, admin.pem and admin.key (default: tls_dir in FILE)",
    )
    group.add_argument(
        "--timeout",
        type=float,
        default=15.0,
        metavar="SECONDS",
        help="time to wait for the cluster (default: 15)",
    )


def get_cluster(arguments: argparse.Namespace) -> Cluster:
    """Return the configuration of the selected cluster.

    Raises ConfigurationError, or Unavailable if the data directory has no cluster.
    """
    if arguments.coordinators:
        addresses = re.findall(r"[^\s,;]+", arguments.coordinators)
        for address in addresses:
            parse_address(address)
        return Cluster(coordinators=addresses, tls_dir=arguments.tls_dir or "")
    if arguments.config:
        cluster = cluster_section(read_file(arguments.config), f"{arguments.config}: ")
        return msgspec.structs.replace(cluster, tls_dir=arguments.tls_dir or cluster.tls_dir)
    return connector_of(arguments).local_cluster(Layout.at(arguments.data))


def get_user_name(arguments: argparse.Namespace, typed: str) -> str:
    """Return the name for an argument that is a name or mail address. Raises the errors of `get_cluster`.

    A user may have been renamed, so convert it with `cloud.renamed.key` once the command is connected.
    """
    return user_name(typed, _get_domains(arguments, typed))


def get_user_names(arguments: argparse.Namespace, words: Sequence[str]) -> list[str]:
    """Parse a list of users, given as one or more shell words, and return their names.

    Raises the errors of `user_names` and `get_cluster`.
    """
    # An argument in quotes, such as "Ada Lovelace <ada@example.org>", is an entry of its own.
    text = " ".join(f";{word};" if "<" in word[1:] and len(words) > 1 else word for word in words)
    names = user_names(text, _get_domains(arguments, text))
    if not names:
        raise ConfigurationError("expected at least one name")
    return names


def get_optional_names(arguments: argparse.Namespace, words: Sequence[str]) -> list[str]:
    """Parse a possibly empty list of users from the command line, and return their names."""
    return get_user_names(arguments, words) if "".join(words).strip() else []


def require_domains(arguments: argparse.Namespace) -> None:
    """Raise ConfigurationError unless `get_cluster` knows the mail domains."""
    if arguments.coordinators:
        raise ConfigurationError("the coordinators do not know the domains; use --data or --config")


def _get_domains(arguments: argparse.Namespace, typed: str) -> list[str]:
    """Return the mail domains whose addresses stand for local users. Raises like `get_cluster`."""
    if "@" not in typed.lstrip("@"):
        return []
    if arguments.coordinators:
        raise ConfigurationError(
            f"“{typed}”: the coordinators do not know the domains; use usernames, or --data or --config"
        )
    return get_cluster(arguments).domains


def _get_credentials(arguments: argparse.Namespace) -> Credentials | None:
    """Return the administrator's credentials, or None for a cluster without TLS.

    Raises ConfigurationError.
    """
    if arguments.coordinators or arguments.config:
        tls_dir = get_cluster(arguments).tls_dir
        credentials = Credentials.at(tls_dir, ADMIN) if tls_dir else None
    else:
        document = cluster_file.read(Layout.at(arguments.data))
        tls = document.tls if document is not None else None
        credentials = Credentials(tls.ca, tls.cert, tls.key) if tls is not None else None
    if credentials is not None:
        credentials.context()  # Report invalid files before connecting.
    return credentials


def get_records_key(arguments: argparse.Namespace) -> RecordsKey | None:
    """Return the key of the records in PostgreSQL, if this machine has it. Raises like `get_cluster`."""
    cluster = get_cluster(arguments)
    if not cluster.store.url or (arguments.config and not cluster.tls_dir):
        return None
    return read_records_key(Path(cluster.tls_dir or Layout.at(arguments.data).tls))


def get_agents(arguments: argparse.Namespace) -> list[str]:
    """Return the local cluster's agent addresses, as a fallback for when no coordinator responds."""
    if arguments.coordinators or arguments.config:
        return []
    return connector_of(arguments).local_agents(Layout.at(arguments.data))


def get_directory(
    arguments: argparse.Namespace, environment: Environment, cluster: Cluster
) -> CloudClient:
    """Return a client for the cloud's server registry. The caller starts and stops it."""
    return connector_of(arguments).connect_directory(
        environment, cluster, deadline_s=arguments.timeout, key=get_records_key(arguments)
    )


def get_control(
    arguments: argparse.Namespace, environment: Environment, directory: ServerDirectory
) -> AgentControl:
    return connector_of(arguments).connect_agents(environment, directory, get_agents(arguments))


def run_connected(
    arguments: argparse.Namespace, command: Callable[[Environment], Awaitable[int]]
) -> int:
    """Run a command with the credentials for the selected cluster. Return its exit code."""

    async def run(environment: Environment) -> int:
        if not arguments.coordinators and not arguments.config:
            await refuse_command_beside_copy(environment, Layout.at(arguments.data))
        return await command(environment)

    return connector_of(arguments).run(run, _get_credentials(arguments))


def with_coordinators(arguments: argparse.Namespace, command: CoordinatorCommand) -> int:
    """Run a command with a connection to the coordinators. Return its exit code."""

    async def run(directory: ServerDirectory, environment: Environment) -> int:
        if not isinstance(directory, CoordinatorClient):
            raise ConfigurationError(
                "this cloud stores its data in PostgreSQL: it has no coordinators"
            )
        return await command(directory, environment)

    return with_directory(arguments, run)


def with_directory(arguments: argparse.Namespace, command: DirectoryCommand) -> int:
    """Run a command with a client for the cloud's server registry, and return its exit code.

    It works with the coordinators and with PostgreSQL.
    """
    cluster = get_cluster(arguments)

    async def run(environment: Environment) -> int:
        async with started(get_directory(arguments, environment, cluster)) as directory:
            return await command(directory, environment)

    return run_connected(arguments, run)


def with_table(arguments: argparse.Namespace, command: TableCommand) -> int:
    """Run a command with a connection to the key-value store. Return its exit code."""
    cluster = get_cluster(arguments)

    async def run(environment: Environment) -> int:
        async with started(connector_of(arguments).connect_table(environment, cluster)) as table:
            return await command(table, environment)

    return run_connected(arguments, run)


async def wait_for_view(
    environment: Environment,
    coordinators: ServerDirectory,
    progress: Callable[[ClusterView], str],
    timeout_s: float,
) -> None:
    """Print `progress(view)` whenever it changes, until it is "". Raises Unavailable after `timeout_s`."""
    clock = environment.reactor
    deadline = clock.seconds() + timeout_s
    printed = ""
    while True:
        try:
            text = progress(await coordinators.view())
        except Unavailable as error:
            # Coordinators may be unavailable for a moment.
            text = str(error)
        if not text:
            return
        if text != printed:
            printed = text
            print(text, flush=True)
        if clock.seconds() >= deadline:
            raise Unavailable(f"not finished after {timeout_s:g} s, but still in progress: {text}")
        await deferLater(clock, _POLL_S)


def add_url_option(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "--url",
        metavar="URL",
        help="public URL of the cloud (default: the URL of a local cluster, or lb_url in --config)",
    )


def cloud_url(arguments: argparse.Namespace) -> str:
    """Return the cloud's public URL. Raises ConfigurationError."""
    if arguments.url:
        return str(arguments.url).strip()
    if arguments.config and (url := read_file(arguments.config).get("http", {}).get("lb_url")):
        return str(url)
    layout = Layout.at(arguments.data)
    topology = None if arguments.coordinators or arguments.config else read_topology(layout)
    if topology is None:
        raise ConfigurationError("use --url with the address of the cloud in browsers")
    return public_url(layout, topology)


def http_section(arguments: argparse.Namespace) -> Http | None:
    """Return this machine's [http] section, if it has one."""
    if arguments.coordinators:
        return None
    path = arguments.config or str(Layout.at(arguments.data).first_configuration("http"))
    document = read_file(path) if Path(path).exists() else {}
    return section(Http, document["http"], f"{path}: [http]") if "http" in document else None


def smtp_section(arguments: argparse.Namespace) -> Smtp:
    """Return this machine's [smtp] section, or the defaults."""
    if arguments.coordinators:
        return Smtp()
    path = arguments.config or str(Layout.at(arguments.data).first_configuration("smtp"))
    document = read_file(path) if Path(path).exists() else {}
    return section(Smtp, document.get("smtp", {}), f"{path}: [smtp]")


def get_public_dns(arguments: argparse.Namespace, environment: Environment) -> DnsClient:
    """Return a DNS client that sees the cloud's records as outsiders do. Raises ConfigurationError."""
    server = smtp_section(arguments).resolver
    return DnsClient(connector_of(arguments).public_resolver(environment, server))
