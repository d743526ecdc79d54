"""Ports of 127.0.0.1 for the servers of tests, reserved against the tests of other processes.

A port that is free now can be taken before a server listens on it, or while the server restarts. So all
ports come from sets that do not overlap, and a process reserves a whole set.
"""

import contextlib
import functools
import random
import socket
from collections import deque
from collections.abc import Sequence

from penncloud.deploy.data_directory.topology import Options, Topology, plan_topology

# A cloud's SMTP port is this far above its base port. Tests may use the ports between them.
SMTP_OFFSET = 29
# The data in `tests/compatibility/releases` was made with these base ports, and keeps its internal ports.
_RELEASE_BASE_PORTS = (25_370, 22_370, 20_120, 29_750, 21_034, 16_423, 18_899, 16_857, 18_346)
# Above 10080, which browsers refuse, and below the ports of outgoing connections (from 32768).
BLOCKS = range(10_100, 15_000, 20)
_BASE_PORTS = range(15_000, 31_700)
_LARGEST_CLOUD = {"coordinator": 5, "storage": 6, "http": 3, "smtp": 2, "imap": 2, "lb": 2}
_MAX_RESERVATIONS = 8
# Sockets whose names tell other processes which ports this one has chosen last.
_reservations: deque[socket.socket] = deque()


def free_ports(count: int) -> int:
    """Return the first of `count` consecutive free ports."""
    assert count <= BLOCKS.step
    return _reserve(BLOCKS, count)


def free_base_port() -> int:
    """Return a `--base-port`, and also reserve the internal ports that `penncloud up` derives from it."""
    return _reserve(base_ports(), SMTP_OFFSET + 1)


def port_options(base_port: int) -> list[str]:
    """Return the options of `penncloud up` and `penncloud join` for a base port."""
    return [f"--base-port={base_port}", f"--smtp-port={base_port + SMTP_OFFSET}"]


@functools.cache
def base_ports() -> list[int]:
    """Return base ports whose clouds have no port in common."""
    offsets = {port - _BASE_PORTS.start for port in cloud_ports(_BASE_PORTS.start)}
    taken = {base + offset for base in _RELEASE_BASE_PORTS for offset in offsets}
    chosen = []
    for base in _BASE_PORTS:
        if taken.isdisjoint(base + offset for offset in offsets):
            taken.update(base + offset for offset in offsets)
            chosen.append(base)
    return chosen


def cloud_ports(base_port: int) -> set[int]:
    """Return all ports that a test's cloud may use."""
    options = Options(base_port, base_port + SMTP_OFFSET, counts=_LARGEST_CLOUD)
    topology = plan_topology(options, None, lambda _host, _port: True)
    return ports_of(topology) | set(range(base_port, base_port + SMTP_OFFSET))


def ports_of(topology: Topology) -> set[int]:
    """Return the ports of the agent and the servers."""
    ports = {topology.agent_port}
    for one in topology.servers:
        ports |= {one.port, one.metrics_port, one.imap_port, one.submission_port, one.proxy_port}
    return ports - {0}


def _reserve(candidates: Sequence[int], count: int) -> int:
    for first in random.sample(candidates, len(candidates)):
        with contextlib.ExitStack() as probes:
            reservation = probes.enter_context(socket.socket(socket.AF_UNIX))
            try:
                reservation.bind(f"\0penncloud-tests-{first}")
                for port in range(first, first + count):
                    probes.enter_context(socket.socket()).bind(("127.0.0.1", port))
            except OSError:
                continue
            _reservations.append(reservation.dup())
            if len(_reservations) > _MAX_RESERVATIONS:
                _reservations.popleft().close()
            return first
    raise AssertionError("no free ports")


def all_free(host: str, port: int) -> bool:
    """Stand for the check of a port, in tests that start no server."""
    return True
