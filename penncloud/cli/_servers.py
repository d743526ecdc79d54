"""Finds the address of the cloud, and the configuration of this machine's servers."""

from __future__ import annotations

import argparse
from pathlib import Path

from penncloud.cli._connector import connector_of
from penncloud.deploy.data_directory.configuration import public_url, read_topology
from penncloud.deploy.data_directory.layout import Layout
from penncloud.platform.config import Http, Smtp, read_file, section
from penncloud.platform.dns.lookups import DnsClient
from penncloud.platform.environment import Environment
from penncloud.platform.errors import ConfigurationError


def add_url_option(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "--url",
        metavar="URL",
        help="address of the cloud in browsers (default: that of a local cluster, or lb_url in --config)",
    )


def cloud_url(arguments: argparse.Namespace) -> str:
    """Return the address of the cloud in browsers. Raises ConfigurationError."""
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
    """Return a client that sees the cloud's records as other mail servers do. Raises ConfigurationError."""
    server = smtp_section(arguments).resolver
    return DnsClient(connector_of(arguments).public_resolver(environment, server))
