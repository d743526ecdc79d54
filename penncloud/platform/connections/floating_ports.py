"""Lets a server that listens on its machine's own address answer at the floating address, too.

The agent writes that address to a file in `tls_dir`, the one directory that all servers of a machine know. So
a change needs no restart. The ports are open before the address arrives.
"""

from __future__ import annotations

import socket
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Any, Final

from twisted.logger import Logger

from penncloud.platform.addresses import (
    ALL_ADDRESSES,
    ALL_IPV4,
    ip_version,
    is_loopback,
    normal_host,
)
from penncloud.platform.connections.dual_stack import server_socket
from penncloud.platform.connections.listening import BACKLOG, port_of, send_without_delay
from penncloud.platform.disks.plain_files import replace_file
from penncloud.platform.scheduling.periodic import Periodic

_FILE: Final = "floating-address"
# Less than keepalived needs to take a new address.
CHECK_S: Final = 1.0
_IP_FREEBIND: Final = 15


def announce_floating(directory: Path, address: str) -> None:
    """Tell the servers the floating address, or "". Raises ConfigurationError."""
    if announced_floating(directory) != address:
        replace_file(directory / _FILE, address.encode(), 0o644)


def announced_floating(directory: Path) -> str:
    try:
        return (directory / _FILE).read_text("ascii")
    except FileNotFoundError, UnicodeDecodeError:
        return ""


class FloatingPorts:
    """Opens a server's public ports on the floating address as well.

    `originals` returns the server's public ports on `host`, with None for ports that are not open.
    """

    log = Logger()

    def __init__(
        self, reactor: Any, tls_dir: str, host: str, originals: Callable[[], Iterable[Any]]
    ) -> None:
        self._reactor = reactor
        self._directory = Path(tls_dir)
        self._host = normal_host(host) or ALL_IPV4
        self._is_needed = bool(tls_dir) and self._host != ALL_ADDRESSES and not is_loopback(host)
        self._originals = originals
        self._open: dict[tuple[str, int], Any] = {}
        self._failed: set[tuple[str, int]] = set()
        self._checks = Periodic(reactor, CHECK_S, self._check)

    def start(self) -> None:
        if self._is_needed:
            self._checks.start(now=True)

    async def stop(self) -> None:
        self._checks.stop()
        while self._open:
            await self._open.popitem()[1].stopListening()

    def _check(self) -> None:
        address = announced_floating(self._directory)
        if self._host == ALL_IPV4 and ip_version(address) == 4:
            address = ""  # The original ports answer there.
        wanted = {(address, port_of(x)): x.factory for x in self._originals() if address and x}
        for where in self._open.keys() - wanted.keys():
            self._open.pop(where).stopListening()
        for where in wanted.keys() - self._open.keys():
            try:
                self._open[where] = self._listen(where, wanted[where])
            except OSError as error:
                if where not in self._failed:
                    self._failed.add(where)
                    self.log.error(
                        "cannot listen on port {at[1]} of {at[0]}: {why}",
                        at=where,
                        why=error.strerror,
                    )

    def _listen(self, where: tuple[str, int], factory: Any) -> Any:
        with server_socket(where[0]) as port:
            port.setsockopt(socket.IPPROTO_IP, _IP_FREEBIND, 1)
            send_without_delay(port)
            port.bind(where)
            port.listen(BACKLOG)
            return self._reactor.adoptStreamPort(port.fileno(), port.family, factory)
