"""`penncloud setup`: set up a cloud for a domain on a new machine, or show what is still missing.

It runs other commands (`up`, `install`) with options for a public cloud in one process, connects a provider
of DNS, and checks the network, the records and the certificate. Then it turns on backups. Every step is
skipped if it is done.
"""

from __future__ import annotations

import argparse
import getpass
import os
import re
import shlex
import subprocess
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from pathlib import PurePosixPath
from typing import Any, Final

from penncloud.cli._cluster import with_table
from penncloud.cli._command import DONE, FAILED, actor, add_command
from penncloud.cli._default_cloud import SETUP_DATA
from penncloud.cli.running import _setup_backups, _setup_dns
from penncloud.cli.running._growth import show_network
from penncloud.cli.running._questions import ask
from penncloud.cli.running._setup_checks import check_cloud
from penncloud.cli.running._setup_relay import install_coturn
from penncloud.cli.running.install import has_systemd
from penncloud.deploy.cloud_access import open_cloud
from penncloud.deploy.data_directory.configuration import (
    chosen_url,
    current_value,
    is_single,
    parse_setting,
    public_url,
    read_cluster,
    read_topology,
)
from penncloud.deploy.data_directory.layout import Layout
from penncloud.deploy.data_directory.topology import Topology, is_port_free
from penncloud.deploy.systemd_units import SINGLE, enabled_unit, plan_directory
from penncloud.platform import container
from penncloud.platform.addresses import (
    ALL_ADDRESSES,
    ALL_IPV4,
    ip_version,
    is_loopback,
    normal_host,
)
from penncloud.platform.children.commands import child_environment, python_command
from penncloud.platform.config import Cluster
from penncloud.platform.disks.lockfile import is_locked
from penncloud.platform.environment import Environment
from penncloud.platform.errors import ConfigurationError, PennCloudError
from penncloud.platform.text.typed_text import read_password
from penncloud.services.cloud import Cloud
from penncloud.services.cluster.dns_report import Provider
from penncloud.services.cluster.machine_invitations import MachineInvitations
from penncloud.services.formats.addresses import BadAddress, ascii_domain, parse_plain_address
from penncloud.services.identity.accounts import (
    ADMIN,
    Accounts,
    NameTaken,
    check_not_foreign,
    is_valid_name,
)
from penncloud.services.identity.passwords import BadPassword, check_password
from penncloud.services.identity.user_names import user_name
from penncloud.store.table import Table

# The load balancer and the servers for mail use the standard ports. Only they can be reached from outside.
_PORTS: Final = (25, 80, 143, 443, 465, 587, 993)
# At least two labels (RFC 1123, section 2.1). The last one is not a number, as in an IP address.
_DNS_NAME: Final = re.compile(
    r"(?=.{1,253}$)([a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?\.)+[a-z][a-z0-9-]{0,61}[a-z0-9]"
)
_MAX_INVITED: Final = 10
_OPTIONS: Final = (
    *("--smtp-port=25", "--imap-port=143", "--submission-port=587"),
    *("--set=lb.imaps_port=993", "--set=lb.submissions_port=465"),
)
# The web's ports and their options: without a proxy on this machine, and with one.
_WEB_PORTS: Final = (80, 443)
_WEB_OPTIONS: Final = ("--base-port=443", "--set=lb.clear_port=80")
_PROXIED_PORT: Final = 8443
_PROXIED_OPTIONS: Final = (
    f"--base-port={_PROXIED_PORT}",
    "--set=lb.clear_port=0",
    "--set=lb.plain_port=8080",
)


def add_to(commands: Any) -> None:
    parser = add_command(
        commands,
        "setup",
        "set up a cloud for a domain on this machine",
        run,
        details="Prompts for any value not given as an option, or uses the defaults if stdin is not a"
        " terminal. Run it again to continue, or to see what is still missing. The exit code is 1 if"
        " anything is missing, such as backups.",
        example="penncloud setup example.org",
    )
    parser.set_defaults(coordinators=None, config=None, tls_dir=None, timeout=60.0)
    add = parser.add_argument
    add("domain", help="domain of email addresses")
    add("--hostname", metavar="NAME", help="DNS name of this machine (default: cloud.DOMAIN)")
    add(
        "--admin",
        metavar="NAME",
        help="username of the administrator, who is created if necessary (default: admin); the password is"
        " read from the terminal or from stdin",
    )
    add(
        "--advertise",
        type=normal_host,
        metavar="ADDRESS",
        help="address that other machines use to reach this one (default: no other machine can join)",
    )
    add(
        "--invite",
        type=int,
        default=0,
        metavar="N",
        help="print the join commands for N more machines; requires --advertise",
    )
    add(
        "--ipv6",
        action=argparse.BooleanOptionalAction,
        help="also listen on IPv6 (default: yes, but a cloud that is already public keeps its setting)",
    )
    _setup_dns.add_dns_options(parser)
    _setup_backups.add_backup_options(parser)
    add(
        "--email",
        metavar="ADDRESS",
        help="email address for notices about the certificate (optional)",
    )
    add(
        "--data",
        default=SETUP_DATA,
        metavar="DIR",
        help="data directory (default: %(default)s)",
    )
    add(
        "--set",
        action="append",
        default=[],
        metavar="SECTION.KEY=VALUE",
        help="set another configuration key; may be repeated",
    )


def run(arguments: argparse.Namespace) -> int:
    layout = Layout.at(arguments.data)
    domain = _check_dns_name(arguments.domain, "example.org")
    before = read_cluster(layout)
    is_new = not layout.first_configuration("http").exists()
    if not is_new:
        _check_domain(layout, before, domain)
    present = None if is_new else read_topology(layout)
    _check_invite(arguments, present)
    _setup_backups.check_backup_options(arguments)
    host = _host(arguments, present)
    provider = _setup_dns.given_provider(arguments)
    needs_service = (
        has_systemd() and (is_new or is_single(layout)) and not enabled_unit(layout.root)
    )
    if needs_service:
        # Report directories that a service cannot use before anything is asked or written.
        plan_directory(
            SINGLE, PurePosixPath(layout.root), _PORTS, PurePosixPath(sys.executable).parent
        )
    hostname, email = _certificate_answers(arguments, domain, before)
    check_name = partial(_check_username, domains=[domain, *before.other_domains])
    name = arguments.admin and check_name(arguments.admin)
    if not name and is_new:
        name = ask("Username of the administrator", ADMIN, check_name)
    password = _read_new_password(name) if name else ""

    settings = list(arguments.set)
    if current_value(layout, [parse_setting(text) for text in settings], "http", "sign_up") is None:
        # Otherwise, everyone on the internet could send mail from the domain and read the chat.
        settings.append("http.sign_up=invitation")
    if is_new:
        settings.append(f"http.admin_name={name}")
    if hostname:
        settings += [f"cluster.acme_names={hostname}", f"smtp.hostname={hostname}"]
    if email:
        settings.append(f"cluster.acme_email={email}")
    is_configured = domain == before.domain and all(_is_set(layout, text) for text in settings)
    is_moved = present is not None and (
        arguments.advertise not in (None, normal_host(present.advertise))
        or (arguments.ipv6 is not None and host != present.host)
    )
    if needs_service or is_moved or not is_configured:
        options = [
            *_machine_options(present, arguments.advertise),
            f"--domain={domain}",
            *(f"--set={text}" for text in settings),
        ]
        with _service_disabled(layout):
            has_url = bool(chosen_url(layout, [parse_setting(text) for text in settings]))
            _configure(layout, host, options, password if is_new else None, has_url=has_url)
    elif not is_locked(layout.root):
        _start(layout)

    # Scripts give --admin, and must get no question, even on a terminal.
    if provider is None and is_new and not arguments.admin:
        provider = _setup_dns.ask_provider()
    if is_new and not arguments.admin:
        _setup_backups.ask_for_target(arguments)
    code = _finish(arguments, provider, name, password)
    has_options = bool(provider or arguments.invite or arguments.no_backup)
    _print_next_steps(layout, domain, is_complete=code == DONE, has_options=has_options)
    return code


def _certificate_answers(
    arguments: argparse.Namespace, domain: str, before: Cluster
) -> tuple[str | None, str | None]:
    """Return the host name and contact address for the certificate, each None if unchanged."""
    hostname, email = arguments.hostname, arguments.email
    default_hostname = f"cloud.{domain}"
    if hostname:
        hostname = _check_dns_name(hostname, default_hostname)
    elif not before.acme_names:
        hostname = ask(
            "Name of this machine in DNS",
            default_hostname,
            lambda answer: _check_dns_name(answer, default_hostname),
        )
    if email is not None:
        email = _check_addresses(email)
    elif not before.acme_names:
        email = ask("Mail address for certificate notices (optional)", check=_check_addresses)
    return hostname, email


def _finish(
    arguments: argparse.Namespace, provider: Provider | None, name: str, password: str
) -> int:
    """Finish setup on the running cloud: create the administrator, set up DNS and backups, and check them.

    Returns the exit code.
    """
    layout = Layout.at(arguments.data)

    async def finish(table: Table, environment: Environment) -> int:
        async with open_cloud(environment, layout, arguments.timeout) as directory:
            cloud = Cloud(table, environment, read_cluster(layout), directory=directory)
            if name:
                await cloud.set_up_if_new()
                await _create_administrator(cloud.accounts, name, password)
            if await cloud.parts.is_on_now("calls"):
                install_coturn(has_systemd=has_systemd())
            # Nothing is looked up before the records exist, because name servers would remember that.
            is_complete = not provider or await _setup_dns.connect(
                environment, directory, provider, arguments
            )
            if is_complete:
                await show_network(environment, layout)
                is_complete = await check_cloud(cloud, arguments)
                if arguments.invite:
                    invitations = MachineInvitations(environment, directory)
                    await _invite(invitations, layout, arguments.invite)
            # Last, so that the recovery key stays on the screen.
            has_backups = await _setup_backups.set_up_backups(cloud, arguments, _penncloud)
        return DONE if is_complete and has_backups else FAILED

    return with_table(arguments, finish)


def _check_invite(arguments: argparse.Namespace, present: Topology | None) -> None:
    if not 0 <= arguments.invite <= _MAX_INVITED:
        raise ConfigurationError(f"--invite {arguments.invite}: must be from 0 to {_MAX_INVITED}")
    address = arguments.advertise or (present.public_host if present else "127.0.0.1")
    if arguments.invite and is_loopback(address):
        raise ConfigurationError(
            "--invite needs --advertise with the address at which other machines reach this one"
        )


def _host(arguments: argparse.Namespace, present: Topology | None) -> str:
    """Return the address to listen on. A cloud that is public only on IPv4 gets IPv6 only on request."""
    advertise = arguments.advertise or (present.public_host if present else "")
    needs_ipv6 = ip_version(advertise) == 6 and not is_loopback(advertise)
    if arguments.ipv6 is False and needs_ipv6:
        raise ConfigurationError(f"--no-ipv6: other machines reach this one at {advertise}")
    if arguments.ipv6 is not None:
        return ALL_ADDRESSES if arguments.ipv6 else ALL_IPV4
    is_closed = present and not is_loopback(present.host) and ip_version(present.host) != 6
    return ALL_IPV4 if is_closed and not needs_ipv6 else ALL_ADDRESSES


def _machine_options(present: Topology | None, advertise: str | None) -> list[str]:
    """Return the `up` options for process mode and advertised address.

    A machine that others can reach keeps its current values.
    """
    if present is None or (present.is_alone and is_loopback(present.public_host)):
        return ["--single", f"--advertise={advertise or '127.0.0.1'}"]
    return [f"--advertise={advertise or present.public_host}"]


def _print_next_steps(layout: Layout, domain: str, *, is_complete: bool, has_options: bool) -> None:
    topology = read_topology(layout)
    assert topology is not None
    print(f"\nThe cloud is at {public_url(layout, topology)}")
    data = _data_option(layout)
    if not (enabled_unit(layout.root) or container.runs(layout.root)):
        print(
            f"It runs in the background as the user {getpass.getuser()}, until the machine is restarted."
            f"\nStart it again: penncloud up --detach {data}\nStop it: penncloud down {data}"
        )
    if not is_complete:
        print(f"When you have corrected the problems above: penncloud setup {domain} {data}")
        if has_options:
            print("Add your options for DNS, backups and invitations again.")
    else:
        print(f"Everything is set up. Next, invite users:\npenncloud user invite {data}")


def _data_option(layout: Layout) -> str:
    """Return the option with which other commands find the cloud."""
    return f"--data {shlex.quote(str(layout.root))}"


def _check_dns_name(text: str, example: str) -> str:
    """Validate a fully qualified domain name and return it in lower case. Raises ConfigurationError."""
    try:
        name = ascii_domain(text.strip().removeprefix("@").removesuffix(".")).lower()
    except BadAddress:
        name = ""
    if not _DNS_NAME.fullmatch(name):
        raise ConfigurationError(f"“{text}” is not a full name in DNS such as {example}")
    return name


def _check_addresses(text: str) -> str:
    """Validate any number of email addresses, separated by commas. Raises ConfigurationError."""
    for address in filter(None, map(str.strip, text.split(","))):
        try:
            parse_plain_address(address)
        except BadAddress as error:
            raise ConfigurationError(f"“{address}” is not an email address") from error
    return text


def _check_domain(layout: Layout, cluster: Cluster, domain: str) -> None:
    """Raise ConfigurationError if an existing cloud has another domain."""
    if cluster.domain in (domain, Cluster().domain):
        return
    domains = ",".join(dict.fromkeys([*cluster.other_domains, domain]))
    raise ConfigurationError(
        f"the cloud in {layout.root} has the domain {cluster.domain}. Nothing was changed. To receive mail"
        f" for {domain}, too: penncloud setup {cluster.domain} {_data_option(layout)}"
        f" --set cluster.other_domains={domains}"
    )


def _check_username(typed: str, domains: Sequence[str]) -> str:
    name = user_name(typed, domains)
    check_not_foreign(name, ConfigurationError)
    if not is_valid_name(name):
        raise ConfigurationError(f"“{typed}” is not a valid username")
    return name


def _read_new_password(name: str) -> str:
    """Read the password of a new account. Raises ConfigurationError, BadPassword."""
    while True:
        password = read_password(name)
        try:
            check_password(name, password)
        except BadPassword as error:
            if not sys.stdin.isatty():
                raise
            print(error)
        else:
            return password


def _is_set(layout: Layout, text: str) -> bool:
    """Return whether the configuration has the setting SECTION.KEY=VALUE."""
    setting = parse_setting(text)
    return bool(current_value(layout, [], setting.section, setting.key) == setting.value)


# -- servers -----------------------------------------------------------------------------------------


@contextmanager
def _service_disabled(layout: Layout) -> Iterator[None]:
    """Stop and disable the cloud's service, if it has one. Warn if the block does not enable it again."""
    unit = enabled_unit(layout.root)
    if unit:
        _run(["systemctl", "disable", "--now", "--quiet", unit])
    try:
        yield
    finally:
        if unit and not enabled_unit(layout.root):
            print(
                "The cloud is stopped and does not start with the machine. Correct the problem and run"
                " `penncloud setup` again.",
                file=sys.stderr,
            )


def _configure(
    layout: Layout, host: str, options: list[str], first_password: str | None, *, has_url: bool
) -> None:
    """Write the configuration by starting the cloud with `penncloud up`, and let systemd run it, if possible.

    `first_password` is that of the account `admin` of a new cloud. `has_url`: `lb_url` is set.
    """
    if container.ends_with(layout.root):
        raise ConfigurationError(
            "setup cannot restart a container: change .env on the host, where PENNCLOUD_OPTIONS takes"
            " options such as --advertise and --set, and run `docker compose up --detach`"
        )
    if is_locked(layout.root):
        _penncloud("down", f"--data={layout.root}")
    used = [port for port in _PORTS if not is_port_free(host, port)]
    has_web_server = any(port in used for port in _WEB_PORTS)
    web_options: Sequence[str] = _WEB_OPTIONS
    if has_url and (has_web_server or current_value(layout, (), "lb", "port") == _PROXIED_PORT):
        used = [port for port in used if port not in _WEB_PORTS]
        web_options = _PROXIED_OPTIONS
        print("Only the proxy needs the ports 8080 and 8443. Close them in the firewall.")
    if used:
        hint = ". To keep a proxy in front of the cloud, add --set http.lb_url=https://NAME"
        raise ConfigurationError(
            f"other programs use the ports {', '.join(map(str, used))}: stop them, for example a web or"
            f" mail server{hint if has_web_server and not has_url else ''}"
        )
    up = [
        "up",
        "--detach",
        f"--data={layout.root}",
        f"--host={host}",
        *_OPTIONS,
        *web_options,
        *options,
    ]
    if first_password is None:
        _penncloud(*up)
    else:
        _penncloud(*up, "--admin-password-stdin", stdin=first_password)
    if has_systemd():
        _penncloud("down", f"--data={layout.root}")
        _penncloud("install", f"--single={layout.root}")
        _start(layout)
        print("Started the cloud as a systemd service")


def _start(layout: Layout) -> None:
    if unit := enabled_unit(layout.root):
        _run(["systemctl", "start", unit])
    else:
        _penncloud("up", "--detach", f"--data={layout.root}")


def _penncloud(*arguments: str, stdin: str = "") -> None:
    _run(python_command("penncloud.cli", *arguments), stdin)


def _run(command: list[str], stdin: str = "") -> None:
    """Run a command, which prints its own errors. Raises SetupFailed."""
    variables = child_environment(os.environ)
    done = subprocess.run(command, input=f"{stdin}\n", text=True, env=variables, check=False)
    if done.returncode != 0:
        raise SetupFailed("this step failed; correct the problem and run the same command again")


class SetupFailed(PennCloudError):
    """A `penncloud` subcommand that setup runs has failed."""


# -- accounts and further machines -------------------------------------------------------------------


async def _create_administrator(accounts: Accounts, name: str, password: str) -> None:
    try:
        await accounts.create(name, password, reserved_names=True, administrator=name != ADMIN)
    except NameTaken:
        # The account exists after an earlier run, or if the frontend of a new cloud has just created it.
        if not await accounts.exists(name):
            raise
    else:
        print(f"Created the administrator {name}")


async def _invite(invitations: MachineInvitations, layout: Layout, count: int) -> None:
    print("\nRun one of these on each further machine, within an hour. Keep them secret:")
    for _ in range(count):
        print(f"{(await invitations.create(actor())).command} {_data_option(layout)}")
