"""Joins an empty data directory to a cloud as a new machine. On failure, both stay unchanged.

Everything that can be checked is checked before the token is used. If the process is killed before the
configuration is complete, the next attempt finds its secret, with which the used token works again.
"""

from __future__ import annotations

import contextlib
import shutil
from collections.abc import AsyncIterator, Sequence
from pathlib import Path
from typing import Any, Final

from attrs import evolve, frozen
from msgspec.structs import asdict
from twisted.internet.defer import Deferred, gatherResults, maybeDeferred
from twisted.internet.protocol import Factory, Protocol
from twisted.internet.task import deferLater

from penncloud.deploy.cloud_access import CloudClient
from penncloud.deploy.data_directory import cloud_configuration
from penncloud.deploy.data_directory.certificates import certificate_hosts
from penncloud.deploy.data_directory.configuration import Setting, write_configuration
from penncloud.deploy.data_directory.layout import Layout
from penncloud.deploy.data_directory.topology import (
    HOW_TO_OPEN,
    NEW_CLUSTER,
    PORT_OPTIONS,
    IsFree,
    Options,
    Topology,
    add_server,
    is_port_free,
    plan_topology,
)
from penncloud.deploy.machines.admission import Admission, AdmissionFailed, Checked, Token
from penncloud.deploy.machines.machine_removal import (
    forget_report,
    forget_servers,
    nodes_of,
    tablets_only_on,
)
from penncloud.platform.addresses import (
    ALL_ADDRESSES,
    ALL_IPV4,
    ip_version,
    is_loopback,
    is_public,
    is_wildcard,
    normal_host,
)
from penncloud.platform.config import Cluster, parse_address
from penncloud.platform.connections.listening import listen
from penncloud.platform.disks.plain_files import replace_file
from penncloud.platform.environment import Environment
from penncloud.platform.errors import ConfigurationError
from penncloud.platform.resources import version
from penncloud.rpc.endpoints import address_text, can_connect
from penncloud.store.client.connect import check_store, connect_directory, started
from penncloud.store.client.directory import NodeInfo
from penncloud.store.coordinator.machines import by_machine
from penncloud.store.placement.capacity import Space

_PROBE_TIMEOUT_S: Final = 3.0
_STOP_WAIT_S: Final = 30.0
_POLL_S: Final = 0.2
# Other machines connect to the main ports of these roles. They reach mail servers at `proxy_port`.
_INTERNAL_ROLES: Final = ("coordinator", "storage", "http", "agent")
# A directory with only these counts as empty. A new file system has lost+found.
_HARMLESS_FILES: Final = ("LOCK", "lost+found", "JOINING.new")


@frozen
class Plan:
    """The servers of a new machine, and `settings` for its additional ports and the store.

    `space` is that of the cloud before the machine joins, if it is known.
    """

    topology: Topology
    settings: Sequence[Setting]
    space: Space | None = None


def check_directory(layout: Layout) -> None:
    """Raise ConfigurationError unless the data directory is missing, empty, or left by a killed attempt."""
    try:
        if layout.joining.exists():
            return
        names = [path.name for path in layout.root.iterdir()] if layout.root.exists() else []
        if layout.first_configuration("agent").exists():
            raise ConfigurationError(
                f"{layout.root} is already a machine of a cloud: start it with `penncloud up --data"
                f" {layout.root}`, which also completes an interrupted join. For a further machine, use"
                " another directory in --data"
            )
        used = [
            name
            for name in sorted(names)
            if name not in _HARMLESS_FILES
            and not (name in ("etc", "logs") and not any((layout.root / name).iterdir()))
        ]
    except OSError as error:
        raise ConfigurationError(f"--data {layout.root}: {error.strerror}") from error
    if used:
        raise ConfigurationError(
            f"{layout.root} is not empty (it has {used[0]}): use a new or empty directory in --data"
        )


def clear_directory(layout: Layout, *, keep_root: bool) -> None:
    """Delete what a failed attempt to join a cloud has written to the data directory.

    The directory must have passed `check_directory`.
    """
    _delete_all(layout, keep=[layout.joining])
    layout.joining.unlink(missing_ok=True)
    if not keep_root:
        with contextlib.suppress(OSError):
            layout.root.rmdir()


def _delete_all(layout: Layout, keep: Sequence[Path]) -> None:
    for path in layout.root.iterdir():
        if path.name == "lost+found" or path in keep:
            continue
        if path.is_dir():
            shutil.rmtree(path, ignore_errors=True)
        else:
            path.unlink(missing_ok=True)


class Joining:
    """A data directory's attempt to join a cloud.

    Methods raise AdmissionFailed or ConfigurationError, which say what to do.
    """

    def __init__(self, environment: Environment, token: Token, layout: Layout) -> None:
        self._environment = environment
        self._token = token
        self._layout = layout
        self._has_asked = layout.joining.exists()
        attempt = layout.joining.read_bytes() if self._has_asked else b""
        self._admission = Admission(environment, token, attempt)

    async def check(self, options: Options) -> Plan:
        """Check the token, the clock, the version and the ports. This changes nothing."""
        checked = await self._check_token()
        if checked.version.split(".")[:2] != version().split(".")[:2]:
            raise AdmissionFailed(
                f"this machine has PennCloud {version()}, and the cloud has {checked.version}: install"
                " the same release on both"
            )
        plan = plan_machine(options, checked, is_port_free)
        await self._check_outgoing(checked.nodes)
        await self._check_incoming(plan.topology)
        await self._check_store(checked)
        return plan

    async def admit(self, plan: Plan) -> Topology:
        """Use the token, and write the machine's certificates and configuration. Return its topology."""
        layout, planned = self._layout, plan.topology
        roles = [*(server.role for server in planned.servers), "agent"]
        _delete_all(layout, keep=[layout.lock, layout.joining])
        layout.create()
        replace_file(layout.joining, self._admission.attempt, 0o600)
        self._has_asked = True
        admitted = await self._admission.admit(layout.tls, roles, certificate_hosts(planned))
        shared = cloud_configuration.decode(admitted.configuration)
        topology = evolve(
            planned.as_machine(admitted.machine),
            domain=shared.domain,
            other_coordinators=tuple(admitted.coordinators),
        )
        write_configuration(layout, topology, plan.settings)
        cloud_configuration.apply_configuration(layout, topology, shared.values, shared.paths)
        layout.joining.unlink()
        return topology

    async def withdraw(self) -> None:
        """Revoke the machine's certificates, and make the token valid again."""
        if self._has_asked:
            await self._admission.withdraw()

    async def _check_token(self) -> Checked:
        addresses = [parse_address(address) for address in self._token.coordinators]
        if all(is_loopback(host) for host, _ in addresses) and not any(
            await self._reach(addresses)
        ):
            raise AdmissionFailed(
                f"cannot reach the cloud at {', '.join(self._token.coordinators)}. If it is on this"
                f" computer, start it. {HOW_TO_OPEN}"
            )
        checked = await self._admission.check()
        if not checked.configuration:
            raise AdmissionFailed(
                "the coordinators do not have the configuration of the cloud. If it has just started,"
                " try again. If its machines are configured by hand, configure this one in the same way"
            )
        return checked

    async def _check_store(self, checked: Checked) -> None:
        cluster = Cluster(store=checked.store)
        try:
            await check_store(self._environment, cluster)
        except ConfigurationError as error:
            raise AdmissionFailed(
                f"this machine cannot use the cloud's database or bucket ({error}). It needs the same"
                " access as the others, such as their file with the password. Then try again with the"
                " same token"
            ) from error
        if not cluster.store.url:
            return
        async with started(connect_directory(self._environment, cluster)) as directory:
            found = {(node.id, node.incarnation) for node in (await directory.view()).nodes}
        if found.isdisjoint((node.id, node.incarnation) for node in checked.nodes):
            raise AdmissionFailed(
                "the cloud's store.url leads to another database on this machine: start the cloud with"
                " `penncloud up --set store.url=URL` and hosts that all machines reach"
            )

    async def _reach(self, addresses: Sequence[tuple[str, int]]) -> list[bool]:
        reactor = self._environment.reactor
        probes = [can_connect(reactor, *address, _PROBE_TIMEOUT_S) for address in addresses]
        return await gatherResults([Deferred.fromCoroutine(probe) for probe in probes])

    async def _check_outgoing(self, nodes: Sequence[NodeInfo]) -> None:
        addresses = sorted(
            {
                (node.host, port)
                for node in nodes
                if node.state == "live"
                for port in _internal_ports(
                    node.role, node.port, node.proxy_port, node.metrics_port
                )
            }
        )
        reached = await self._reach(addresses)
        closed = [
            address_text(*each) for each, ok in zip(addresses, reached, strict=True) if not ok
        ]
        if closed:
            raise AdmissionFailed(
                f"this machine cannot connect to {', '.join(closed)}: let the firewalls pass these TCP"
                " ports between the machines, and try again with the same token"
            )

    async def _check_incoming(self, topology: Topology) -> None:
        complete = topology
        if topology.of("storage"):  # The cloud may give this machine a coordinator later.
            complete, _ = add_server(topology, "coordinator", is_port_free)
        ports = [topology.agent_port]
        for each in complete.servers:
            ports += _internal_ports(each.role, each.port, each.proxy_port, each.metrics_port)
        async with self._listening(topology.host, ports):
            checked = await self._admission.check(topology.public_host, sorted(ports))
        if checked.unreachable:
            raise AdmissionFailed(
                f"the cloud cannot connect to {topology.public_host} on the ports"
                f" {', '.join(map(str, checked.unreachable))}: let the firewalls pass these TCP ports"
                " between the machines, or give this machine's address with --host. Then try again with"
                " the same token"
            )

    @contextlib.asynccontextmanager
    async def _listening(self, host: str, ports: Sequence[int]) -> AsyncIterator[None]:
        factory = Factory.forProtocol(_Closing)
        factory.noisy = False
        async with contextlib.AsyncExitStack() as stack:
            for port in ports:
                listening = await listen(self._environment.reactor, host, port, factory)
                stack.push_async_callback(maybeDeferred, listening.stopListening)
            yield


async def forget_stopped_machine(clock: Any, coordinators: CloudClient, machine: str) -> None:
    """Remove a machine whose start has failed from the cloud's lists. Raises PennCloudError."""
    deadline = clock.seconds() + _STOP_WAIT_S
    view = await coordinators.view()
    while any(node.state != "dead" for node in nodes_of(view, machine)):
        if clock.seconds() >= deadline:
            raise AdmissionFailed("its servers still count as running")
        await deferLater(clock, _POLL_S)
        view = await coordinators.view()
    if nodes_of(view, machine) and tablets_only_on(view, machine):
        raise AdmissionFailed("it has the only copy of some data")
    await forget_servers(coordinators, nodes_of(view, machine), with_tablets=True)
    await forget_report(coordinators, machine)


class _Closing(Protocol):
    def connectionMade(self) -> None:
        assert self.transport is not None
        self.transport.loseConnection()


def _internal_ports(role: str, port: int, proxy_port: int, metrics_port: int) -> list[int]:
    """Return the ports of a server to which other machines connect."""
    return list(filter(None, (port * (role in _INTERNAL_ROLES), proxy_port, metrics_port)))


def plan_machine(options: Options, cloud: Checked, is_free: IsFree) -> Plan:
    """Plan a machine like those of the cloud, except where `options` differ. Raises ConfigurationError.

    One name in DNS can stand for all machines only if they have the same public ports.
    """
    host, advertise = _addresses(options, cloud, is_free)
    ports = cloud_configuration.decode(cloud.configuration).ports
    if options.base_port not in (None, ports.get("lb.port")):
        ports = {key: port for key, port in ports.items() if key == "smtp.port"}
    inherited: dict[str, Any] = {
        name: ports[key]
        for key, name in PORT_OPTIONS.items()
        if key in ports and getattr(options, name) is None
    }
    single = _has_single_processes(cloud.nodes) if options.single is None else options.single
    options = evolve(options, host=host, advertise=advertise, single=single, **inherited)
    options = evolve(options, external_store=bool(cloud.store.url))
    # The coordinators choose the number later.
    topology = plan_topology(options, evolve(NEW_CLUSTER, number=2), is_free)
    further = {key: port for key, port in ports.items() if key not in PORT_OPTIONS}
    for key, port in further.items():
        if not is_free(host, port):
            raise ConfigurationError(
                f"port {port} on {host} is already in use, and the cloud has it as {key}: stop the"
                " program that uses it, or choose other ports with --base-port"
            )
    settings = [
        Setting(key.partition(".")[0], key.partition(".")[2], further[key]) for key in further
    ]
    store = [Setting("store", key, value) for key, value in asdict(cloud.store).items() if value]
    return Plan(topology, [*settings, *store], cloud.space)


def _addresses(options: Options, cloud: Checked, is_free: IsFree) -> tuple[str, str]:
    """Return the address to listen on, and the address to advertise if it differs."""
    seen = normal_host(cloud.seen_host)
    host = normal_host((options.host or "").strip()) or _default_host(options, cloud, is_free)
    advertise = options.advertise or (seen if is_wildcard(host) else "")
    is_local = all(is_loopback(parse_address(address)[0]) for address in cloud.coordinators)
    if is_local and not is_loopback(advertise or host):
        raise ConfigurationError(f"{advertise or host} is not a loopback address. {HOW_TO_OPEN}")
    if is_loopback(advertise or host) and not is_local:
        raise ConfigurationError(
            f"other machines cannot reach {advertise or host}: give an address of this machine's"
            " network with --host"
        )
    return host, advertise


def _default_host(options: Options, cloud: Checked, is_free: IsFree) -> str:
    seen = normal_host(cloud.seen_host)
    # A machine in a private network may also have a public address, which stays closed.
    if cloud.is_dual_stack and is_public(seen):
        return ALL_ADDRESSES
    if not options.advertise and _is_own_address(seen, is_free):
        return seen
    has_ipv6 = cloud.is_dual_stack or 6 in map(ip_version, (seen, options.advertise or ""))
    return ALL_ADDRESSES if has_ipv6 else ALL_IPV4


def _is_own_address(address: str, is_free: IsFree) -> bool:
    """Return False if a router translates this machine's address to `address`."""
    try:
        return is_free(address, 0)
    except ConfigurationError:
        return False


def _has_single_processes(nodes: Sequence[NodeInfo]) -> bool:
    """Return whether each machine runs all its servers in one process."""
    machines = by_machine(node for node in nodes if node.state == "live")
    return all(len({node.pid for node in machine.nodes}) == 1 for machine in machines)
