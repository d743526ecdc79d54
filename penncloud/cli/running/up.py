"""`penncloud up`: start a local cluster and supervise it.

The process of this command is the agent of the cluster, so its log is that of the agent.
"""

from __future__ import annotations

import argparse
import os
import sys
from collections.abc import Sequence
from typing import Any

from penncloud.cli._cluster import add_new_data_option
from penncloud.cli._command import DONE, add_command, print_line
from penncloud.cli._connector import connector_of
from penncloud.cli._default_cloud import LOCAL_DATA
from penncloud.cli.running._running import (
    continue_in_background,
    create_cluster,
    detach_from_terminal,
    log_path,
    stop_on_signals,
)
from penncloud.deploy.data_directory.configuration import (
    Setting,
    current_value,
    is_single,
    parse_setting,
)
from penncloud.deploy.data_directory.layout import Layout
from penncloud.deploy.data_directory.legacy import plan_conversion
from penncloud.deploy.data_directory.topology import (
    DEFAULT_BASE_PORT,
    DEFAULT_COUNTS,
    DEFAULT_SMTP_PORT,
    Options,
)
from penncloud.deploy.machines.directory_lock import lock_directory
from penncloud.deploy.systemd_units import enabled_unit
from penncloud.platform.addresses import is_loopback
from penncloud.platform.environment import Environment
from penncloud.platform.errors import ConfigurationError
from penncloud.platform.monitoring.service_manager import ServiceManager
from penncloud.platform.process import choose_reactor
from penncloud.platform.text.typed_text import read_password
from penncloud.services.formats.addresses import BadAddress, parse_address
from penncloud.services.identity.accounts import ADMIN
from penncloud.services.identity.passwords import check_password

_SERVER_NAMES = {
    "coordinator": "coordinators",
    "storage": "storage servers",
    "http": "web frontends",
    "smtp": "mail servers",
    "imap": "IMAP servers",
    "lb": "load balancers",
}


def add_to(commands: Any) -> None:
    parser = add_command(
        commands,
        "up",
        "start a local cluster",
        run,
        details="It runs until Ctrl-C, or in the background with --detach. When an existing cluster is"
        " started again, omitted options keep their values.",
        example="penncloud up --data /srv/cloud --detach",
    )
    add = parser.add_argument
    add_new_data_option(parser)
    add("--detach", action="store_true", help="run in the background; stop with `penncloud down`")
    add(
        "--single",
        action=argparse.BooleanOptionalAction,
        help="run all servers in one process, with web workers if there are more than two cores",
    )
    add("--demo", action="store_true", help="add sample people, mail, files and chat")
    add(
        "--base-port",
        type=int,
        metavar="PORT",
        help="port of the first load balancer; the web frontends use the next ones"
        f" (default: {DEFAULT_BASE_PORT})",
    )
    add(
        "--smtp-port",
        type=int,
        metavar="PORT",
        help=f"port for incoming mail (default: {DEFAULT_SMTP_PORT})",
    )
    add(
        "--imap-port",
        type=int,
        metavar="PORT",
        help="IMAP port for mail clients (default: a free port above the base port)",
    )
    add(
        "--submission-port",
        type=int,
        metavar="PORT",
        help="SMTP submission port for mail clients (default: a free port above the base port)",
    )
    for role, name in _SERVER_NAMES.items():
        add(
            "--coordinators" if role == "coordinator" else f"--{role}",
            type=int,
            metavar="N",
            dest=f"count_{role}",
            help=f"number of {name} (default: {DEFAULT_COUNTS[role]})",
        )
    add("--domain", type=mail_domain, help="domain of email addresses (default: penncloud)")
    add(
        "--host",
        metavar="ADDRESS",
        help="address to listen on; :: means all IPv4 and IPv6 addresses (default: 127.0.0.1)",
    )
    add(
        "--advertise",
        metavar="HOST",
        help="name or address that other machines use, if not --host",
    )
    add(
        "--tls",
        choices=("on", "off"),
        help="encrypt connections between servers (default: on); off only on loopback addresses",
    )
    add(
        "--set",
        action="append",
        default=[],
        metavar="SECTION.KEY=VALUE",
        help="set a configuration key, such as smtp.relay_port=2525; may be repeated",
    )
    add(
        "--admin-password-stdin",
        action="store_true",
        help="read the password of the first admin account from stdin; required for a new cluster if"
        " --host is not a loopback address",
    )
    add(
        "--timeout",
        type=float,
        default=120.0,
        metavar="SECONDS",
        help="time to wait for the cluster to become ready (default: 120)",
    )


def mail_domain(text: str) -> str:
    try:
        return parse_address(f"postmaster@{text.strip()}").domain
    except BadAddress:
        raise argparse.ArgumentTypeError(f"“{text}” is not a domain such as example.org") from None


def run(arguments: argparse.Namespace) -> int:
    settings = [parse_setting(text) for text in arguments.set]
    layout = Layout.at(arguments.data)
    if (unit := enabled_unit(layout.root)) and "NOTIFY_SOCKET" not in os.environ:
        # The user of the service could not read the files that this process would create.
        raise ConfigurationError(
            f"systemd runs the cloud in {layout.root}: use `systemctl start {unit}`. To run it"
            f" without systemd, first run `systemctl disable --now {unit}`"
        )
    if arguments.data == LOCAL_DATA and _is_new(layout):
        for _, path in connector_of(arguments).installed_clouds():
            print(f"Starting a new cloud in {layout.root}, not that of {path}", file=sys.stderr)
    _convert_old_files(layout)
    if arguments.single is None:
        arguments.single = is_single(layout)
    if _is_new(layout) and not arguments.single:
        settings.insert(0, Setting("http", "smtp_standby", True))
    password = admin_password(arguments, layout)
    if password is not None:
        name = current_value(layout, settings, "http", "admin_name") or ADMIN
        is_local = arguments.host is None or is_loopback(arguments.host)
        # Scripts give the same password at each start. If it is used, the frontend checks it again.
        check_password(name, password, may_be_common=is_local or not _is_new(layout))
        settings.append(Setting("http", "admin_password", password))
    if arguments.detach:
        code = continue_in_background(log_path(layout, arguments.single))
        if code is not None:
            return code
    if arguments.single:
        choose_reactor("prompt")
    return connector_of(arguments).run(
        lambda environment: _run_cluster(environment, layout, arguments, settings)
    )


def _convert_old_files(layout: Layout) -> None:
    conversion = plan_conversion(layout)
    if conversion.changes:
        lock = lock_directory(layout)
        try:
            print(*conversion.apply(), sep="\n", file=sys.stderr)
        finally:
            lock.release()


def cluster_options(arguments: argparse.Namespace) -> Options:
    return Options(
        base_port=arguments.base_port,
        smtp_port=arguments.smtp_port,
        imap_port=arguments.imap_port,
        submission_port=arguments.submission_port,
        counts={role: getattr(arguments, f"count_{role}", None) for role in DEFAULT_COUNTS},
        domain=arguments.domain,
        host=arguments.host,
        advertise=arguments.advertise,
        tls=None if arguments.tls is None else arguments.tls == "on",
        single=arguments.single,
    )


def admin_password(arguments: argparse.Namespace, layout: Layout) -> str | None:
    """Return the password for the first admin account, or None if none is needed."""
    if arguments.admin_password_stdin:
        return read_password(ADMIN)
    is_public = arguments.host is not None and not is_loopback(arguments.host)
    if not (is_public and _is_new(layout)):
        return None
    if not sys.stdin.isatty():
        raise ConfigurationError(
            f"--host {arguments.host}: the admin account needs a password, because other machines can"
            " connect; use --admin-password-stdin"
        )
    return read_password(ADMIN)


def _is_new(layout: Layout) -> bool:
    return not layout.first_configuration("http").exists()


async def _run_cluster(
    environment: Environment,
    layout: Layout,
    arguments: argparse.Namespace,
    settings: Sequence[Setting],
) -> int:
    lock = lock_directory(layout)
    try:
        manager = ServiceManager(environment.reactor, "penncloud")
        manager.starting()
        cluster = create_cluster(environment, layout, arguments.single)
        stop = stop_on_signals(environment.reactor, cluster.kill)
        try:
            await cluster.start(cluster_options(arguments), settings)
            url = await cluster.wait_until_ready(arguments.timeout, stop)
            if url:
                manager.ready()
                if cluster.is_serving:
                    print_line(f"PennCloud is ready at {url}")
                elif cluster.damage:
                    print_line(
                        f"Only a part of the cloud works at {url}, because a file is damaged:"
                        f" {cluster.damage}\nStop the cloud, and run `penncloud recover`."
                    )
                else:
                    print_line(f"This machine serves at {url} as soon as enough of the others run")
                if arguments.demo:
                    # Other clusters do not need this code in the agent.
                    from penncloud.cli.demo.samples import add_samples

                    if how_to_log_in := await add_samples(environment, cluster):
                        print_line(how_to_log_in)
                        print_line("The last 30 days in the admin console's graphs are sample data")
                if arguments.detach:
                    detach_from_terminal()
                await stop
        finally:
            manager.stopping()
            await cluster.stop()
    finally:
        lock.release()
    return DONE
