"""Computers behind routers of their own, with NAT, firewalls and a bad line."""

import fcntl
import os
import random
import select
import struct
import subprocess
import threading
import time
from collections import deque
from contextlib import ExitStack, contextmanager

_TUNSETIFF = 0x400454CA
_IFF_TUN_WITHOUT_HEADER = 0x1001
_MAX_PACKET_BYTES = 65536
# An unsolicited packet that reached the router itself would occupy its port in the NAT.
_RULES = """
flush ruleset
table ip router {{
  chain input {{ type filter hook input priority 0; iifname eth0 drop; }}
  chain firewall {{ type filter hook forward priority 0; iifname != eth0 jump outgoing; }}
  chain outgoing {{ {outgoing}; }}
  chain forwarded {{ type nat hook prerouting priority -100; {forwarded}; }}
  chain source {{ type nat hook postrouting priority 100; oifname eth0 masquerade {ports}; }}
}}
"""
# What a firewall lets out.
EVERYTHING = "accept"
NO_UDP = "ip protocol udp drop"
ONLY_HTTPS = "tcp dport 443 accept; drop"


def run(host, command, stdin=None):
    subprocess.run([*host.prefix, *command.split()], input=stdin, text=True, check=True)


@contextmanager
def inside(host):
    """Create sockets and processes on a host of `Machines`."""
    with open("/proc/thread-self/ns/net") as own, open(host.namespaces["net"]) as other:
        os.setns(other.fileno(), os.CLONE_NEWNET)
        try:
            yield
        finally:
            os.setns(own.fileno(), os.CLONE_NEWNET)


class Site:
    """Moves a host of `Machines` behind a new router, whose address is `router.host`."""

    def __init__(self, machines, computer):
        self.computer = computer
        self.router = machines.new()
        self._subnet = f"192.168.{len(machines.all)}"
        self._number = 1
        run(computer, "ip link del eth0")
        run(self.router, f"ip link add lan type veth peer name eth0 netns {computer.prefix[-1]}")
        run(self.router, f"ip addr add {self._subnet}.1/24 dev lan")
        run(self.router, "ip link set lan up")
        run(self.router, "dd status=none of=/proc/sys/net/ipv4/ip_forward", "1")
        run(computer, "ip link set eth0 up")
        self.change_address()
        self.configure()

    @property
    def address(self):
        return f"{self._subnet}.{self._number}"

    def change_address(self):
        """Give the computer another address, as another network does. Its connections fall silent."""
        self._number += 1
        run(self.computer, "ip addr flush dev eth0")
        run(self.computer, f"ip addr add {self.address}/24 dev eth0")
        run(self.computer, f"ip route add default via {self._subnet}.1")

    def configure(self, outgoing=EVERYTHING, *, is_symmetric=False, forwarded=()):
        """Set the router up. `forwarded` has entries such as "udp dport 3478"."""
        rules = _RULES.format(
            outgoing=outgoing,
            forwarded="; ".join(f"iifname eth0 {x} dnat to {self.address}" for x in forwarded),
            ports="fully-random" if is_symmetric else "",
        )
        run(self.router, "nft -f -", rules)

    @contextmanager
    def bad_line(self, loss, delay_s):
        """Lose and delay packets in each direction. Not every kernel has netem, so a thread does it."""
        with ExitStack() as stack:
            ends = [stack.enter_context(_tunnel(each)) for each in (self.computer, self.router)]
            # These routes are more specific than the usual ones, and disappear with the tunnels.
            run(self.computer, f"ip route add 10.0.0.0/8 dev slow src {self.address}")
            run(self.router, f"ip route add {self.address}/32 dev slow")
            stopping = threading.Event()
            thread = threading.Thread(target=_carry, args=(ends, loss, delay_s, stopping))
            thread.start()
            stack.callback(thread.join)
            stack.callback(stopping.set)
            yield


@contextmanager
def _tunnel(host):
    with inside(host):
        end = os.open("/dev/net/tun", os.O_RDWR)
    try:
        fcntl.ioctl(end, _TUNSETIFF, struct.pack("16sH", b"slow", _IFF_TUN_WITHOUT_HEADER))
        run(host, "ip link set slow up")
        yield end
    finally:
        os.close(end)


def _carry(ends, loss, delay_s, stopping):
    chance = random.Random(0)
    other = dict(zip(ends, reversed(ends), strict=True))
    under_way = deque()
    while not stopping.is_set():
        wait_s = under_way[0][0] - time.monotonic() if under_way else delay_s
        for end in select.select(ends, [], [], max(wait_s, 0))[0]:
            packet = os.read(end, _MAX_PACKET_BYTES)
            if chance.random() >= loss:
                under_way.append((time.monotonic() + delay_s, other[end], packet))
        while under_way and under_way[0][0] <= time.monotonic():
            _, end, packet = under_way.popleft()
            os.write(end, packet)
