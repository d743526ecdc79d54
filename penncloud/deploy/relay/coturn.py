"""Starts coturn. It has only loopback addresses, so clients reach it only through the gate."""

from __future__ import annotations

import os
import socket
import subprocess
from functools import partial
from ipaddress import IPv4Address
from typing import Any, Final

from twisted.internet.task import deferLater

from penncloud.deploy.relay.orders import Order
from penncloud.platform.errors import ConfigurationError
from penncloud.platform.memory_files import create_memory_file
from penncloud.platform.process import end_with_parent

# A browser allocates for each other person, transport and network interface, and again when it reconnects.
PERSON_ALLOCATIONS: Final = 200
MACHINE_ALLOCATIONS: Final = 2000
# Browsers see this as the address of allocations. It is reserved (RFC 5737), and so leads nowhere.
_SHOWN_ADDRESS: Final = "192.0.2.1"
_START_TIMEOUT_S: Final = 30.0
_POLL_S: Final = 0.05

# The ports are above those that Linux gives to clients. `external-ip` allows its second address as a peer.
_CONFIGURATION: Final = """
listening-ip={address}
listening-port={port}
relay-ip={address}
external-ip={shown_address}/{address}
min-port=61001
max-port=65535
allow-loopback-peers
denied-peer-ip=0.0.0.0-255.255.255.255
denied-peer-ip=::-ffff:ffff:ffff:ffff:ffff:ffff:ffff:ffff
no-multicast-peers
use-auth-secret
static-auth-secret={secret}
realm=penncloud
userdb=:memory:
user-quota={person_allocations}
total-quota={machine_allocations}
max-allocate-lifetime=600
relay-threads=1
no-udp
no-tls
no-dtls
no-tcp-relay
no-stun
no-rfc5780
no-cli
no-software-attribute
no-dynamic-ip-list
no-dynamic-realms
pidfile=
log-file=stdout
"""


async def start_coturn(clock: Any, order: Order) -> tuple[subprocess.Popen[bytes], tuple[str, int]]:
    """Start coturn, which ends with this process. Return it and its TCP address, once it listens.

    Raises ConfigurationError, OSError.
    """
    # The process id keeps two clouds on one computer apart.
    address = str(IPv4Address("127.64.0.0") + os.getpid())
    with socket.create_server((address, 0)) as probe:
        port = probe.getsockname()[1]
    # The secret is neither on a disk nor on a command line.
    with open(create_memory_file("turnserver.conf"), "w") as file:
        file.write(
            _CONFIGURATION.format(
                address=address,
                port=port,
                shown_address=_SHOWN_ADDRESS,
                secret=order.secret,
                person_allocations=PERSON_ALLOCATIONS,
                machine_allocations=MACHINE_ALLOCATIONS,
            )
        )
        file.flush()
        process = subprocess.Popen(
            [order.program, "-c", f"/proc/self/fd/{file.fileno()}"],
            env={},
            cwd="/",
            stdin=subprocess.DEVNULL,
            # It logs an error for each address that a browser tries in vain.
            stdout=subprocess.DEVNULL,
            pass_fds=[file.fileno()],
            preexec_fn=partial(end_with_parent, os.getpid()),  # noqa: PLW1509 - there are no threads
        )
    await _wait_for_port(clock, process, (address, port))
    return process, (address, port)


async def _wait_for_port(
    clock: Any, process: subprocess.Popen[bytes], address: tuple[str, int]
) -> None:
    deadline = clock.seconds() + _START_TIMEOUT_S
    while process.poll() is None and clock.seconds() < deadline:
        with socket.socket() as probe:
            if probe.connect_ex(address) == 0:
                return
        await deferLater(clock, _POLL_S)
    raise ConfigurationError(f"coturn does not start (exit code {process.returncode})")
