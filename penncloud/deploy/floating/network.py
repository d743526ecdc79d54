"""Addresses, probes and TCP resets for a keeper. All calls block, and can raise OSError."""

from __future__ import annotations

import json
import select
import shutil
import socket
import struct
import subprocess
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from ipaddress import IPv6Address, ip_interface
from typing import Any, Final

from penncloud.deploy.floating.orders import MAX_CONNECTIONS, Connection, IpInterface
from penncloud.platform.addresses import normal_host, url_host
from penncloud.platform.errors import ConfigurationError
from penncloud.platform.i18n import tr, with_advice

_PATH: Final = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
_COMMAND_TIMEOUT_S: Final = 10.0
# Ends the label of our address, and tells it from those of the administrator.
_LABEL: Final = ":pc"
_LIFETIME_S: Final = 4
_ARP: Final = 0x0806
_SOLICITATION: Final = 135
_ADVERTISEMENT: Final = 136
_SOLICITED_NODES: Final = IPv6Address("ff02::1:ff00:0")
_PROBES: Final = 3
_PROBE_WAIT_S: Final = 0.3
_SYN_ACK: Final = 0x12


def find_program(name: str, package: str) -> str:
    """Return the path of a system program. Raises ConfigurationError, which names `package`."""
    path = shutil.which(name, path=_PATH)
    if path is None:
        raise ConfigurationError(
            with_advice(
                tr("{program} is not installed", program=name),
                tr("run `apt install {package}`", package=package),
            )
        )
    return path


def _run(program: str, *arguments: str) -> str:
    command = [find_program(program, "iproute2"), *arguments]
    try:
        return subprocess.run(
            command,
            input="",
            capture_output=True,
            text=True,
            timeout=_COMMAND_TIMEOUT_S,
            check=False,
        ).stdout
    except subprocess.TimeoutExpired as error:
        raise TimeoutError(str(error)) from error


def _is_floating(address: dict[str, Any]) -> bool:
    """Return whether an address listed by `ip` is a floating address.

    The label alone is not enough: a long interface name leaves no room for it, and IPv6 has no labels.
    """
    if address["prefixlen"] == 128 and address.get("nodad") and address.get("deprecated"):
        return True
    is_expiring: bool = address["valid_life_time"] <= _LIFETIME_S
    return is_expiring or str(address.get("label")).endswith(_LABEL)


class Interface:
    """The interface of this machine in the network of a floating address."""

    def __init__(self, floating: IpInterface) -> None:
        """Find the interface for `floating`.

        Raises ConfigurationError, also if the address belongs to this machine or its router.
        """
        self.floating = floating
        self.family = socket.AF_INET if floating.version == 4 else socket.AF_INET6
        links = json.loads(_run("ip", "-json", f"-{floating.version}", "address") or "[]")
        own = [
            (ip_interface(f"{each['local']}/{each['prefixlen']}"), link["ifname"])
            for link in sorted(links, key=lambda link: "LOWER_UP" not in link["flags"])
            for each in link["addr_info"]
            if "LOOPBACK" not in link["flags"] and not _is_floating(each)
        ]
        routes = json.loads(_run("ip", "-json", f"-{floating.version}", "route") or "[]")
        if floating.ip in {each.ip for each, _ in own}:
            raise ConfigurationError(
                with_advice(
                    tr("{address} is the machine's own", address=floating.ip),
                    tr("choose a free address"),
                )
            )
        if str(floating.ip) in {each.get("gateway") for each in routes}:
            raise ConfigurationError(
                with_advice(
                    tr("{address} is the router's", address=floating.ip),
                    tr("choose a free address"),
                )
            )
        names = [
            name
            for each, name in own
            if floating.ip in each.network
            and floating.network.prefixlen in (each.network.prefixlen, floating.max_prefixlen)
        ]
        if not names:
            networks = ", ".join(sorted({str(each.network) for each, _ in own})) or "none"
            raise ConfigurationError(
                with_advice(
                    tr(
                        "{address} is not in a network of the machine ({networks})",
                        address=floating,
                        networks=networks,
                    ),
                    tr("use an address and the prefix of the network that all machines share"),
                )
            )
        self.name: str = names[0]
        self.index = socket.if_nametoindex(self.name)
        # With the network's prefix, it could become the primary address. Linux removes the others with that.
        address = f"{floating.ip}/{floating.max_prefixlen}"
        # For `ip` and keepalived. A label has at most 15 characters, and `ip` wants the name at its start.
        label = self.name + _LABEL
        marks = ("label", label) * (len(label) <= 15)
        # Otherwise the machine would make its own connections from an IPv6 address that can leave.
        marks = marks if floating.version == 4 else ("preferred_lft", "0")
        self.words = (address, "dev", self.name, *marks)

    def exists(self) -> bool:
        """Return whether the interface still exists with the same index.

        A network restart replaces a bond, a bridge or a VLAN by a new one with the same name.
        """
        return (self.index, self.name) in socket.if_nameindex()

    def renew(self) -> None:
        """Renew the address's short lifetime, so that it expires even if all our processes are killed."""
        more = ("preferred_lft", str(_LIFETIME_S)) if self.floating.version == 4 else ("nodad",)
        _run("ip", "address", "change", *self.words, "valid_lft", str(_LIFETIME_S), *more)

    def release(self) -> None:
        """Reset the connections, so that clients connect again at once, and remove the address."""
        # Stop receiving first, or a client could reconnect to this machine. Resets can still be sent.
        _run("ip", "route", "delete", "table", "local", "local", *self.words[:3])
        _run("ss", "--kill", "-Htn", "state", "connected", "src", url_host(str(self.floating.ip)))
        _run("ip", "address", "delete", *self.words[:3])

    def connections(self) -> list[Connection]:
        lines = _run("ss", "-Htn", "state", "established", "src", url_host(str(self.floating.ip)))
        found = []
        for line in lines.splitlines()[:MAX_CONNECTIONS]:
            local, peer = line.split()[2:4]
            host, _, port = peer.rpartition(":")
            host = normal_host(host)
            if host != str(self.floating.ip):
                found.append((int(local.rpartition(":")[2]), host, int(port)))
        return found

    def tickle(self, connections: Sequence[Connection]) -> None:
        """Make clients drop their idle TCP connections to the dead machine that had the floating IP.

        A client answers an unexpected SYN with an ACK (RFC 5961, 4.2), and our kernel answers that with the
        right RST. Connections to this machine are not affected. Unlike an ACK with wrong numbers, a SYN-ACK
        passes the NAT of Linux routers.
        """
        with socket.socket(self.family, socket.SOCK_RAW, socket.IPPROTO_TCP) as raw:
            raw.setblocking(False)
            raw.bind((str(self.floating.ip), 0))
            for port, host, client_port in connections[:MAX_CONNECTIONS]:
                with suppress(OSError):
                    addresses = self.floating.ip.packed + socket.inet_pton(self.family, host)
                    raw.sendto(_syn_ack(addresses, port, client_port), (host, 0))

    def find_user(self, now: Callable[[], float]) -> str:
        """Return the hardware address of another device that has the address, or ""."""
        return self._ask_arp(now) if self.floating.version == 4 else self._ask_neighbours(now)

    def _ask_arp(self, now: Callable[[], float]) -> str:
        """Send an ARP probe, and return the responder's hardware address or "" (RFC 5227, 2.1.1)."""
        wanted = self.floating.ip.packed
        with socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM) as link:
            link.bind((self.name, _ARP))
            request = struct.pack(
                "!HHBBH6s10x4s", 1, 0x0800, 6, 4, 1, link.getsockname()[4], wanted
            )
            for packet in _answers(link, request, (self.name, _ARP, 0, 0, b"\xff" * 6), now):
                if packet[14:18] == wanted:
                    return packet[8:14].hex(":")
        return ""

    def _ask_neighbours(self, now: Callable[[], float]) -> str:
        """Like `_ask_arp`, with IPv6 neighbor discovery (RFC 4861, 4.3, 4.4).

        The kernel adds the checksum.
        """
        wanted = self.floating.ip.packed
        group = _SOLICITED_NODES + int.from_bytes(wanted[-3:])
        with socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM) as link:
            link.bind((self.name, 0))
            request = struct.pack("!B7x16sBB6s", _SOLICITATION, wanted, 1, 1, link.getsockname()[4])
        with socket.socket(socket.AF_INET6, socket.SOCK_RAW, socket.IPPROTO_ICMPV6) as raw:
            raw.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_MULTICAST_HOPS, 255)
            for packet in _answers(raw, request, (str(group), 0, 0, self.index), now):
                if packet[8:24] == wanted and packet[0] == _ADVERTISEMENT and packet[26:32]:
                    return packet[26:32].hex(":")
        return ""


def _answers(
    link: socket.socket, request: bytes, target: Any, now: Callable[[], float]
) -> Iterator[bytes]:
    """Send a request a few times, and yield the packets that arrive meanwhile."""
    for _ in range(_PROBES):
        link.sendto(request, target)
        deadline = now() + _PROBE_WAIT_S
        while (left_s := deadline - now()) > 0:
            if select.select([link], [], [], left_s)[0]:
                yield link.recv(64)


def _syn_ack(addresses: bytes, source_port: int, target_port: int) -> bytes:
    """Return a TCP segment with its checksum (RFC 9293, 3.1)."""
    head = struct.pack("!HHIIBBH", source_port, target_port, 0, 0, 5 << 4, _SYN_ACK, 1024)
    summed = addresses + struct.pack("!HH", socket.IPPROTO_TCP, len(head) + 4) + head
    return head + struct.pack("!HH", -int.from_bytes(summed) % 0xFFFF, 0)
