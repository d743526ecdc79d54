"""Runs a keepalived instance for one address. It shares no file or multicast group with other instances."""

from __future__ import annotations

import ctypes
import os
import signal
import socket
import struct
import subprocess
from contextlib import ExitStack, suppress
from ipaddress import IPv4Address, IPv6Address
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

from penncloud.deploy.floating.network import Interface, find_program
from penncloud.platform.errors import ConfigurationError
from penncloud.platform.i18n import tr

ADVERT_S: Final = 0.5
# Another machine takes over when so many advertisements are missing, or at once if the holder resigns. This
# takes longer than `orders.HOLD_S`, so that two machines which are cut apart never both have the address.
_MISSED_ADVERTS: Final = 11
_PR_SET_PDEATHSIG: Final = 1
_VRRP: Final = 112
_STOP_TIMEOUT_S: Final = 3.0
_READ_BYTES: Final = 64 * 1024
# In lines such as `INSTANCE "penncloud" MASTER 250`. Events such as MASTER_RX_LOWER_PRI change no state.
_STATES: Final = ("MASTER", "BACKUP", "FAULT", "STOP")

_CONFIGURATION: Final = """\
global_defs {{
    router_id penncloud
    vrrp_version 3
    vrrp_mcast_group{group.version} {group}
    vrrp_notify_fifo "{directory}/states"
    # A machine that was cut off can have announced the address, too.
    vrrp_garp_master_refresh 2
}}
track_file barred {{
    file "{directory}/barred"
}}
vrrp_instance penncloud {{
    state BACKUP
    nopreempt
    interface {interface}
    virtual_router_id {router_id}
    priority {priority}
    advert_int {advert_s}
    down_timer_adverts {missed_adverts}
    virtual_ipaddress {{
        {address}
    }}
    track_file {{
        barred weight 0
    }}
}}
"""


def channel_of(address: IPv4Address | IPv6Address) -> tuple[IPv4Address | IPv6Address, int]:
    """Derive the VRRP multicast group and router id from a floating IP; they are unique within a /18.

    Switches forward the groups 224.0.0.x without IGMP (RFC 4541, 2.1.2). Other routers use 224.0.0.18.
    """
    rest, router_id = divmod(int(address), 255)
    # Groups with ff12 are limited to the link, and not assigned to anyone (RFC 4291, 2.7).
    first = IPv4Address("224.0.0.160") if address.version == 4 else IPv6Address("ff12::a0")
    return first + rest % 80, router_id + 1


def _join_group(adverts: socket.socket, group: IPv4Address | IPv6Address, index: int) -> None:
    if group.version == 4:
        adverts.bind((str(group), 0))
        membership = struct.pack("4s4xi", group.packed, index)
        adverts.setsockopt(socket.IPPROTO_IP, socket.IP_ADD_MEMBERSHIP, membership)
    else:
        adverts.bind((str(group), 0, 0, index))
        membership = struct.pack("16si", group.packed, index)
        adverts.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_JOIN_GROUP, membership)


def _end_with_parent() -> None:
    """Have the kernel send SIGTERM to this process when its parent exits.

    This duplicates `platform.process`, whose imports would double the memory of a keeper.
    """
    ctypes.CDLL(None).prctl(_PR_SET_PDEATHSIG, signal.SIGTERM, 0, 0, 0)


class Keepalived:
    """A keepalived process that runs until `stack` is closed. At first it may not take the address.

    Raises ConfigurationError, OSError.
    """

    def __init__(self, stack: ExitStack, interface: Interface, machine_number: int) -> None:
        program = find_program("keepalived", "keepalived")
        group, self._router_id = channel_of(interface.floating.ip)
        self.state = ""  # until it reports one
        self.is_allowed = False
        self.heard_at = -float("inf")
        self._last_line = ""
        self._adverts = stack.enter_context(socket.socket(interface.family, socket.SOCK_RAW, _VRRP))
        _join_group(self._adverts, group, interface.index)
        directory = Path(stack.enter_context(TemporaryDirectory(prefix="penncloud-keepalived-")))
        self._barred = directory / "barred"
        self._barred.write_text("1")
        os.mkfifo(directory / "states", 0o600)
        self._states = os.open(directory / "states", os.O_RDWR)
        stack.callback(os.close, self._states)
        (directory / "keepalived.conf").write_text(
            _CONFIGURATION.format(
                directory=directory,
                group=group,
                router_id=self._router_id,
                interface=interface.name,
                address=" ".join(interface.words),
                # Machines with different priorities do not take over at the same moment.
                priority=250 - 23 * (machine_number - 1) % 249,
                advert_s=ADVERT_S,
                missed_adverts=_MISSED_ADVERTS,
            )
        )
        self._process = subprocess.Popen(
            [
                *(
                    program,
                    "--vrrp",
                    "--dont-fork",
                    "--dont-respawn",
                    "--log-console",
                    "--no-syslog",
                ),
                f"--use-file={directory}/keepalived.conf",
                f"--pid={directory}/main.pid",
                f"--vrrp_pid={directory}/vrrp.pid",
            ],
            env={},
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            process_group=0,
            preexec_fn=_end_with_parent,  # noqa: PLW1509 - a keeper has no threads
        )
        stack.enter_context(self._process)
        stack.callback(self._stop)
        assert self._process.stdout is not None
        self.descriptors = (self._states, self._adverts.fileno(), self._process.stdout.fileno())

    def allow(self, is_allowed: bool) -> bool:
        """Allow or forbid keepalived to take the address, and return whether that changed anything.

        A ban stays until keepalived has reported it, so that an earlier `state` is never taken as current.
        """
        if is_allowed == self.is_allowed or (is_allowed and self.state != "FAULT"):
            return False
        # Without truncating, because keepalived could take an empty file for 0.
        with self._barred.open("r+") as file:
            file.write("0" if is_allowed else "1")
        self.is_allowed = is_allowed
        return True

    def read(self, descriptor: int, now: float) -> None:
        """Read from one of `descriptors` that is ready. Raises ConfigurationError if keepalived has ended."""
        data = os.read(descriptor, _READ_BYTES)
        if not data:
            raise ConfigurationError(tr("keepalived has ended: {reason}", reason=self._last_line))
        if descriptor == self._states:
            if states := [each for each in data.decode().split() if each in _STATES]:
                self.state = states[-1]
        elif descriptor == self._adverts.fileno():
            has_header = self._adverts.family == socket.AF_INET
            advert = data[4 * (data[0] & 0x0F) :] if has_header else data
            if advert[1:2] == bytes([self._router_id]):
                self.heard_at = now
        else:
            for line in data.decode(errors="replace").splitlines():
                if "Stop" not in line:
                    self._last_line = line.partition(": ")[2][:200]

    def _stop(self) -> None:
        self._process.terminate()
        try:
            self._process.wait(_STOP_TIMEOUT_S)
        except subprocess.TimeoutExpired:
            with suppress(ProcessLookupError):
                os.killpg(self._process.pid, signal.SIGKILL)
