"""`penncloud import dav`: copy an account from Nextcloud or another DAV server."""

from __future__ import annotations

import argparse
from ipaddress import IPv4Address, IPv6Address, ip_address
from pathlib import Path
from typing import Any

from penncloud.cli._cluster import add_cluster_options
from penncloud.cli._command import add_command
from penncloud.cli._encoding import add_encoding_option, choose_codec
from penncloud.cli.data._import_check import add_check_option
from penncloud.cli.data._import_origin import read_password, run_origin
from penncloud.platform.addresses import is_loopback
from penncloud.platform.dns.lookups import host_addresses
from penncloud.platform.errors import ConfigurationError
from penncloud.platform.http.outside_http import AddressRefused, OutsideHttp
from penncloud.services.cloud import Cloud
from penncloud.services.formats.csv_tables import NotATable, decode_table, read_rows
from penncloud.services.identity.user_names import user_name
from penncloud.services.moving.dav.client import checked_url
from penncloud.services.moving.dav.origin import DavOrigin


def add_dav_command(sources: Any) -> None:
    parser = add_command(
        sources,
        "dav",
        "import files, calendars and contacts from Nextcloud or another DAV server",
        _import,
        details="The password is read from the terminal or from stdin. Run the command again after an"
        " interruption, or to import changes: nothing is added twice.",
        example="penncloud import dav ada --url https://old.example.com --login ada",
    )
    parser.add_argument(
        "user", metavar="USER", help="name or address of the destination account or group"
    )
    parser.add_argument(
        "--url",
        required=True,
        help="URL of the server, or of one folder, calendar or address book",
    )
    parser.add_argument(
        "--login", metavar="NAME", required=True, help="username on the source server"
    )
    parser.add_argument(
        "--mapping",
        metavar="FILE.csv",
        type=Path,
        help="for Nextcloud's shares: table that maps each Nextcloud account or group:NAME to its name"
        " in this cloud",
    )
    parser.add_argument(
        "--former-url",
        metavar="URL",
        help="URL that the same server had during a previous import, so that nothing is added twice",
    )
    parser.add_argument(
        "--ignore-permissions",
        action="store_true",
        help="import a team folder that has advanced permissions, so that all members see all its files",
    )
    add_encoding_option(parser, "the mapping")
    add_check_option(parser)
    add_cluster_options(parser)


def _import(arguments: argparse.Namespace) -> int:
    url, login = checked_url(arguments.url), arguments.login
    former = [checked_url(arguments.former_url)] if arguments.former_url else []
    typed = read_mapping(arguments.mapping, arguments.encoding) if arguments.mapping else {}
    password = read_password(f"Password of {login} at {url}: ")

    def make(cloud: Cloud) -> DavOrigin:
        names = {old: user_name(new, cloud.cluster.domains) for old, new in typed.items()}
        http = _AdministratorsHttp(cloud.environment.reactor, (), "")
        return DavOrigin(
            cloud.environment,
            http,
            url,
            login,
            password,
            names=names,
            former_urls=former,
            requires_former=bool(former),
            ignores_permissions=arguments.ignore_permissions,
        )

    return run_origin(arguments, arguments.user, make)


def read_mapping(path: Path, codec: str | None = None) -> dict[str, str]:
    """Read a CSV file that maps old names to names in this cloud. Raises ConfigurationError."""
    try:
        data = path.read_bytes()
        rows = read_rows(decode_table(data, choose_codec(codec, path, data)))
    except OSError as error:
        raise ConfigurationError(f"{path}: {error.strerror}") from error
    except NotATable as error:
        raise ConfigurationError(f"{path}: {error}") from error
    names: dict[str, str] = {}
    for row in rows:
        old, *rest = map(str.strip, row.cells)
        if not old or not rest or any(rest[1:]):
            raise ConfigurationError(
                f"{path}, line {row.line}: write the old name, a comma and the name here"
            )
        if rest[0] and names.setdefault(old, rest[0]) != rest[0]:
            raise ConfigurationError(f"{path}, line {row.line}: {old} is {names[old]} already")
    return names


class _AdministratorsHttp(OutsideHttp):
    """An HTTP client that may also reach private addresses, since an administrator runs it."""

    async def allowed_addresses(
        self, host: str, is_encrypted: bool
    ) -> list[IPv4Address | IPv6Address]:
        if not is_encrypted and not is_loopback(host):
            raise AddressRefused(f"others could read the data on the way to {host}; use https://")
        return [ip_address(each) for each in await host_addresses(self._reactor, host)]
