"""Simulated links between hosts: latency, bandwidth, partitions and listening ports.

No segment is lost for good, because TCP retransmits. A cut link delays segments until it is restored or the
sender gives up. Links can be cut in one direction only.
"""

from __future__ import annotations

import random
from collections.abc import Callable
from typing import TYPE_CHECKING, Final

from attrs import define
from twisted.internet.error import CannotListenError, ConnectionLost, TimeoutError

from tests.harness.simulation.timeline import NS, Timeline

if TYPE_CHECKING:
    from tests.harness.simulation.host import Host
    from tests.harness.simulation.process import Process
    from tests.harness.simulation.sockets import Port, Socket, Wire

# Retransmission delay, doubled up to the maximum, and the time after which a sender gives up.
# (Linux retries for 15 minutes; no test depends on that.)
RETRY_S: Final = 0.2
LONGEST_RETRY_S: Final = 2.0
GIVE_UP_S: Final = 20.0
_FIRST_FREE_PORT: Final = 40_000


@define
class LinkQuality:
    """Properties of all links. The latency of each segment is drawn between the two bounds."""

    min_latency_s: float = 0.0001
    max_latency_s: float = 0.001
    bytes_per_s: float = 100e6  # of each link
    # Share of segments that are retransmitted, which takes RETRY_S.
    loss_rate: float = 0.0
    # Share of segments that are split at a random byte.
    split_rate: float = 0.2


class Network:
    def __init__(self, timeline: Timeline, rng: random.Random) -> None:
        self.timeline = timeline
        self.rng = rng
        self.quality = LinkQuality()
        # Cut links: (from, to) by host name.
        self.cut_links: set[tuple[str, str]] = set()
        self.extra_latency_s: dict[tuple[str, str], float] = {}
        # Ports whose traffic contains the real time. Its content is not part of the trace's digest.
        self.nondeterministic_ports: set[int] = set()
        self.bandwidth_limits: dict[tuple[str, str], float] = {}
        # The wires that have sent something under each of these limits, as an ordered set.
        self.limited_wires: dict[tuple[str, str], dict[Wire, None]] = {}
        # Called with all that a process writes to a socket.
        self.observers: list[Callable[[Socket, bytes], None]] = []
        # Time until which each link is busy with earlier segments.
        self._busy_until_ns: dict[tuple[str, str], int] = {}
        self._hosts: dict[str, Host] = {}
        self._names: dict[str, str] = {}
        self._ports: dict[tuple[str, int], Port] = {}
        self._free_port = _FIRST_FREE_PORT

    def add(self, host: Host) -> None:
        self._hosts[host.address] = host
        self._names[host.name] = host.address

    def resolve(self, name: str) -> str:
        """Return the address of a host name. Addresses are returned unchanged."""
        return self._names.get(name, name)

    # -- ports -----------------------------------------------------------------------------------

    def free_port(self) -> int:
        self._free_port += 1
        return self._free_port

    def open_port(self, port: Port) -> None:
        """Register a listening port. Raises CannotListenError."""
        if port.process.dead:
            # The host lost power during this event, so nothing that the program still does has an
            # effect.
            return
        key = (port.address, port.number)
        if key in self._ports:
            raise CannotListenError(port.address, port.number, OSError("address in use"))
        self._ports[key] = port

    def close_port(self, port: Port) -> None:
        if self._ports.get((port.address, port.number)) is port:
            del self._ports[port.address, port.number]

    def close_ports(self, process: Process) -> None:
        for key, port in list(self._ports.items()):
            if port.process is process:
                del self._ports[key]

    def listening(self, address: str, number: int) -> Port | None:
        return self._ports.get((address, number))

    def host(self, address: str) -> Host | None:
        return self._hosts.get(address)

    # -- links -----------------------------------------------------------------------------------

    def delay_ns(self, source: Host, target: Host, size: int) -> int:
        """Return the delay of a segment of `size` bytes, including the wait for earlier segments."""
        quality, link = self.quality, (source.name, target.name)
        delay_s = self.rng.uniform(quality.min_latency_s, quality.max_latency_s)
        if size:
            now_ns = self.timeline.now_ns
            rate = self.bandwidth_limits.get(link, quality.bytes_per_s)
            begins_ns = max(now_ns, self._busy_until_ns.get(link, 0))
            through_ns = self._busy_until_ns[link] = begins_ns + int(size * NS / rate)
            delay_s += (through_ns - now_ns) / NS
        if quality.loss_rate and self.rng.random() < quality.loss_rate:
            delay_s += RETRY_S
        delay_s += self.extra_latency_s.get(link, 0.0)
        return int(delay_s * NS) + 1

    def end_bandwidth_limit(self, link: tuple[str, str]) -> None:
        """Restore the full speed of a link, also for the segments that wait for it."""
        if self.bandwidth_limits.pop(link, None) is not None:
            self._busy_until_ns.pop(link, None)
            for wire in self.limited_wires.pop(link, ()):
                wire.reschedule()

    def reaches(self, source: Host, target: Host) -> bool:
        """Return whether a segment sent now would arrive."""
        return target.powered and (source.name, target.name) not in self.cut_links

    def segment_size(self, size: int) -> int:
        """Return the size of the next segment, given `size` bytes to send."""
        if size > 1 and self.rng.random() < self.quality.split_rate:
            return self.rng.randint(1, size - 1)
        return size

    def refuse(self, socket: Socket, source: Host, since_ns: int | None = None) -> None:
        """Reset `socket`, because the process on the other end (on `source`) no longer exists."""
        begun_ns = self.timeline.now_ns if since_ns is None else since_ns
        delay_ns = self.delay_ns(source, socket.host, 0)
        self.timeline.at(self.timeline.now_ns + delay_ns, self._refused, socket, source, begun_ns)

    def _refused(self, socket: Socket, source: Host, begun_ns: int) -> None:
        if socket.is_closed:
            return
        if self.reaches(source, socket.host):
            socket.process.execute(socket.connection_lost, ConnectionLost())
        elif self.timeline.now_ns - begun_ns > GIVE_UP_S * NS:
            socket.process.execute(socket.connection_lost, TimeoutError())
        else:
            self.timeline.after(RETRY_S, self._refused, socket, source, begun_ns)
