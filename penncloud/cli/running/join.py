"""`penncloud join`: make this machine a part of a cloud.

Until the machine serves, a failure or a signal undoes everything, here and in the cloud.
"""

from __future__ import annotations

import argparse
import shlex
import shutil
import sys
from contextlib import ExitStack, suppress
from typing import Any, Final

from twisted.internet.task import deferLater

from penncloud.cli._cluster import add_new_data_option
from penncloud.cli._command import DONE, add_command, print_line
from penncloud.cli._connector import connector_of
from penncloud.cli.running import install
from penncloud.cli.running._growth import proxy_advice, show_growth, show_network
from penncloud.cli.running._running import (
    continue_in_background,
    create_cluster,
    detach_from_terminal,
    stop_on_signals,
)
from penncloud.cli.running._setup_relay import install_coturn
from penncloud.deploy.cloud_access import open_cloud
from penncloud.deploy.data_directory.configuration import balancer_url, public_url
from penncloud.deploy.data_directory.layout import Layout
from penncloud.deploy.data_directory.topology import Options, Topology
from penncloud.deploy.local_cluster import LocalCluster, NotReady, has_login_page
from penncloud.deploy.machines.admission import Token, parse_token
from penncloud.deploy.machines.directory_lock import lock_directory
from penncloud.deploy.machines.joining import (
    Joining,
    check_directory,
    clear_directory,
    forget_stopped_machine,
)
from penncloud.platform import container
from penncloud.platform.addresses import ALL_ADDRESSES, is_loopback
from penncloud.platform.environment import Environment
from penncloud.platform.errors import PennCloudError
from penncloud.platform.process import choose_reactor
from penncloud.services.cluster.space_texts import preview_join
from penncloud.store.placement.capacity import default_reserve_bytes
from penncloud.store.table import Unavailable

_POLL_S: Final = 0.25


class Interrupted(PennCloudError):
    """A signal has interrupted `penncloud join` before the new machine was serving."""


def add_to(commands: Any) -> None:
    parser = add_command(
        commands,
        "join",
        "add this machine to a cloud",
        run,
        details="It starts one server of each role. If you run it as root on a machine with systemd,"
        " they run as a service. Otherwise they run until Ctrl-C, or in the background with --detach,"
        " and `penncloud up` starts them again.",
        example="penncloud join TOKEN --data /var/lib/penncloud",
    )
    add = parser.add_argument
    add("token", nargs="+", metavar="TOKEN", help='from `penncloud node invite`; "-" for stdin')
    add_new_data_option(parser)
    add("--detach", action="store_true", help="run in the background; stop with `penncloud down`")
    add(
        "--host",
        metavar="ADDRESS",
        help="address to listen on (default: the one this machine uses to reach the cloud, or :: if"
        " that address is public and the cloud listens on IPv6)",
    )
    add(
        "--advertise", metavar="HOST", help="name or address that other machines use, if not --host"
    )
    for name, purpose in (
        ("base", "of the load balancer, from which the other ports are derived"),
        ("smtp", "for incoming mail"),
        ("imap", "for mail clients to read mail with IMAP"),
        ("submission", "for mail clients to send mail with SMTP"),
    ):
        add(
            f"--{name}-port",
            type=int,
            metavar="PORT",
            help=f"port {purpose} (default: same as the cloud)",
        )
    add(
        "--single",
        action=argparse.BooleanOptionalAction,
        help="run all servers in one process (default: same as the cloud)",
    )
    add("--dry-run", action="store_true", help="only check, and show the resulting capacity")
    add("--no-systemd", action="store_true", help="do not install a service")
    install.add_bin_option(parser)
    add(
        "--timeout",
        type=float,
        default=120.0,
        metavar="SECONDS",
        help="time to wait for the servers to become ready (default: 120)",
    )


def run(arguments: argparse.Namespace) -> int:
    token = parse_token(sys.stdin.read() if arguments.token == ["-"] else " ".join(arguments.token))
    layout = Layout.at(arguments.data)
    check_directory(layout)
    if container.runs(layout.root):
        # As container/start will run the machine.
        arguments.single = True
        arguments.host = arguments.host or ALL_ADDRESSES
        arguments.detach = False
    if arguments.dry_run:
        arguments.detach = False
    if arguments.detach and (code := continue_in_background(None)) is not None:
        return code
    choose_reactor("prompt")  # for a single process
    return connector_of(arguments).run(
        lambda environment: _Join(environment, layout, token, arguments).run()
    )


class _Join:
    def __init__(
        self, environment: Environment, layout: Layout, token: Token, arguments: argparse.Namespace
    ) -> None:
        self._environment = environment
        self._layout = layout
        self._arguments = arguments
        self._stop = stop_on_signals(environment.reactor, self._kill)
        self._was_there = layout.root.exists()
        self._lock = ExitStack()
        self._lock.callback(lock_directory(layout).release)
        check_directory(layout)  # Another attempt may have ended since the first check.
        self._joining = Joining(environment, token, layout)
        self._topology: Topology | None = None
        # The servers run in one of these.
        self._cluster: LocalCluster | None = None
        self._unit = ""

    async def run(self) -> int:
        try:
            url = await self._join()
        except Exception as error:
            await self._undo(error)
            raise
        if url is None:
            self._lock.close()
            if not self._layout.joining.exists():
                clear_directory(self._layout, keep_root=self._was_there)
            print_line("This machine has not joined. The token is still valid.")
            return DONE
        try:
            await self._report(url)
            if container.runs(self._layout.root):
                print_line(f"This machine stops now. {container.HOW_TO_START}")
            elif self._cluster is not None and not self._stop.called:
                if self._arguments.detach:
                    detach_from_terminal()
                await self._stop
        finally:
            if self._cluster is not None:
                await self._cluster.stop()
            self._lock.close()
        if self._unit and self._arguments.detach:
            detach_from_terminal()
        return DONE

    def _kill(self) -> None:
        if self._cluster is not None:
            self._cluster.kill()

    def _check_signals(self) -> None:
        if self._stop.called:
            raise Interrupted("interrupted")

    async def _join(self) -> str | None:
        """Join the cloud and start this machine's servers. Return the URL for browsers once they serve.

        A dry run returns None.
        """
        names = ("host", "advertise", "base_port", "smtp_port", "imap_port", "submission_port")
        given = {name: getattr(self._arguments, name) for name in names}
        plan = await self._joining.check(Options(single=self._arguments.single, **given))
        self._check_signals()
        print_line("Checked the cloud, the token, the clock and the ports")
        if plan.space is not None:
            disk = shutil.disk_usage(self._layout.root)
            after = plan.space.with_machine(disk.free - default_reserve_bytes(disk.total))
            print_line("\n".join(preview_join(plan.space, after)))
        if self._arguments.dry_run:
            return None
        self._topology = topology = await self._joining.admit(plan)
        self._check_signals()
        print_line(f"Starting {topology.machine} at {topology.public_host}")
        deadline = self._environment.reactor.seconds() + self._arguments.timeout
        if self._can_use_systemd(topology):
            self._lock.close()
            installation = install.plan_directory(self._layout, self._arguments.bin)
            self._unit = installation.units[0]
            install.install(installation, start=True)
        else:
            self._cluster = create_cluster(self._environment, self._layout, topology.single)
            await self._cluster.start(Options(), ())
            await self._cluster.wait_until_ready(self._arguments.timeout, self._stop)
        return await self._wait_until_serving(topology, deadline)

    def _can_use_systemd(self, topology: Topology) -> bool:
        # Machines on loopback addresses are for trying things out.
        if (
            self._arguments.no_systemd
            or is_loopback(topology.public_host)
            or not install.has_systemd()
        ):
            return False
        if obstacle := install.find_obstacle(self._layout, self._arguments.bin):
            print_line(f"Running without systemd: {obstacle}")
        return not obstacle

    async def _wait_until_serving(self, topology: Topology, deadline: float) -> str:
        clock = self._environment.reactor
        url = balancer_url(self._layout, topology)
        missing = {server.id for server in topology.servers}
        async with open_cloud(self._environment, self._layout) as cloud:
            while True:
                self._check_signals()
                with suppress(Unavailable):
                    view = await cloud.view()
                    missing -= {node.id for node in view.nodes if node.state == "live"}
                if not missing and await has_login_page(clock, topology.host, url):
                    return public_url(self._layout, topology)
                if clock.seconds() >= deadline:
                    break
                await deferLater(clock, _POLL_S)
        problem = f"not registered: {', '.join(sorted(missing))}" if missing else "no login page"
        hint = f". See `journalctl -u {self._unit}`" if self._unit else ""
        raise NotReady(f"not ready after {self._arguments.timeout:g} s ({problem}){hint}")

    async def _report(self, url: str) -> None:
        assert self._topology is not None
        print_line(f"{self._topology.machine} has joined. PennCloud is ready at {url}")
        if self._unit:
            print_line(f"systemd runs it as {self._unit}, also after a reboot.")
            install_coturn(has_systemd=True)
        elif not container.runs(self._layout.root):
            data = shlex.quote(str(self._layout.root))
            print_line(f"After a stop or a reboot, start it with: penncloud up --data {data}")
        if advice := proxy_advice(self._layout, self._topology.host):
            print_line(advice)
        async with open_cloud(self._environment, self._layout) as cloud:
            await show_growth(self._environment.reactor, cloud, self._layout, self._stop)
        if not self._stop.called:
            await show_network(self._environment, self._layout, with_pointers=True)

    async def _undo(self, cause: Exception) -> None:
        """Leave the cloud and empty the directory. If the machine cannot leave, keep the directory."""
        try:
            if self._cluster is not None or self._unit:
                await self._leave(cause)
            try:
                await self._joining.withdraw()
            except PennCloudError as error:
                print_line(f"The token may be used up, because the cloud does not answer: {error}")
            else:
                if self._topology is not None:
                    print_line("This machine has not joined. The token is still valid.")
        finally:
            self._lock.close()
        clear_directory(self._layout, keep_root=self._was_there)

    async def _leave(self, cause: Exception) -> None:
        assert self._topology is not None
        machine, data = self._topology.machine, shlex.quote(str(self._layout.root))
        try:
            if self._cluster is not None:
                await self._cluster.stop()
            if self._unit:
                install.uninstall(self._unit)
            async with open_cloud(self._environment, self._layout) as cloud:
                await forget_stopped_machine(self._environment.reactor, cloud, machine)
        except PennCloudError as error:
            raise NotReady(
                f"{cause}\nThe cloud could not remove {machine} again ({error}), so its directory is"
                f" kept. Start it with `penncloud up --data {data}`, or run `penncloud node remove"
                f" {machine}` on another machine."
            ) from error
