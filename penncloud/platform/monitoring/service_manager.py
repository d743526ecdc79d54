"""Notifications to systemd about the state of this process (sd_notify(3)).

systemd passes the address of a datagram socket in NOTIFY_SOCKET and the timeout of its watchdog in
WATCHDOG_USEC. Without these variables, nothing is sent.
"""

from __future__ import annotations

import contextlib
import os
import socket
from collections.abc import MutableMapping
from typing import Any, Final

from twisted.internet.task import LoopingCall

# While the process starts or stops, it extends the timeout periodically: recovery of a large log
# can take minutes. So systemd kills the process only if its reactor hangs.
_EXTENSION_S: Final = 30
_EXTENSION_INTERVAL_S: Final = 10.0


class ServiceManager:
    def __init__(
        self,
        reactor: Any,
        name: str,
        variables: MutableMapping[str, str] = os.environ,
        pid: int | None = None,
    ) -> None:
        """Read the environment variables, and remove them to hide them from child processes."""
        address = variables.pop("NOTIFY_SOCKET", "")
        watchdog_us = variables.pop("WATCHDOG_USEC", "")
        watchdog_pid = variables.pop("WATCHDOG_PID", "")
        self._name = name
        self._reactor = reactor
        # @ stands for the NUL at the beginning of an abstract address.
        self._address = "\0" + address[1:] if address.startswith("@") else address
        self._watchdog_s = 0.0
        if watchdog_us.isdecimal() and watchdog_pid in ("", str(pid or os.getpid())):
            self._watchdog_s = int(watchdog_us) / 1_000_000
        self._timer: LoopingCall | None = None

    def starting(self) -> None:
        self._send(f"STATUS={self._name} starts")
        self._repeat(f"EXTEND_TIMEOUT_USEC={_EXTENSION_S}000000", _EXTENSION_INTERVAL_S)

    def ready(self) -> None:
        self._send(f"READY=1\nSTATUS={self._name} is ready")
        # Half of the timeout, as sd_watchdog_enabled(3) recommends.
        self._repeat("WATCHDOG=1", self._watchdog_s / 2)

    def reloading(self) -> None:
        """Announce that the configuration is reloaded. `ready` must follow."""
        self._send(f"RELOADING=1\nMONOTONIC_USEC={round(self._reactor.seconds() * 1_000_000)}")

    def stopping(self) -> None:
        self._send(f"STOPPING=1\nSTATUS={self._name} stops")
        interval_s = min(self._watchdog_s / 2 or _EXTENSION_INTERVAL_S, _EXTENSION_INTERVAL_S)
        self._repeat(f"WATCHDOG=1\nEXTEND_TIMEOUT_USEC={_EXTENSION_S}000000", interval_s)

    def stopped(self) -> None:
        if self._timer is not None and self._timer.running:
            self._timer.stop()

    def _repeat(self, message: str, interval_s: float) -> None:
        self.stopped()
        if self._address and interval_s > 0:
            self._timer = LoopingCall(self._send, message)
            self._timer.clock = self._reactor
            self._timer.start(interval_s)

    def _send(self, message: str) -> None:
        if not self._address:
            return
        # A server must not fail or block because of its service manager.
        with (
            contextlib.suppress(OSError),
            socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK) as channel,
        ):
            channel.sendto(message.encode(), self._address)
