"""The relay's sockets: listens on one port for UDP and TCP, and connects each client to coturn.

Each client gets a TCP connection to coturn, also if it uses UDP, because closing that ends its allocation.
The process ends when coturn or the agent does.
"""

from __future__ import annotations

import errno
import os
import resource
import socket
import sys
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Any, Final

from twisted.internet.interfaces import IReadDescriptor
from twisted.internet.protocol import ClientCreator, Factory, Protocol, connectionDone
from twisted.internet.task import deferLater
from twisted.python.failure import Failure
from zope.interface import implementer

from penncloud.deploy.relay import messages
from penncloud.deploy.relay.coturn import start_coturn
from penncloud.deploy.relay.gate import Gate
from penncloud.deploy.relay.messages import BadMessage
from penncloud.deploy.relay.orders import READY, Order
from penncloud.platform.addresses import parse_ip
from penncloud.platform.connections.dual_stack import bindable_host
from penncloud.platform.errors import ConfigurationError
from penncloud.platform.process import end_with_parent

_NOBODY: Final = 65534
_IP_FREEBIND: Final = 15
_DATAGRAMS_IN_A_ROW: Final = 64
_MAX_EARLY_MESSAGES: Final = 4
_PACKET_INFO_BYTES: Final = socket.CMSG_SPACE(20)


class _Stream(Protocol):
    """A TCP connection that carries messages. While its buffer is full, it drops them, as UDP would."""

    transport: Any

    def __init__(self, received: Callable[[bytes], None], lost: Callable[[], None]) -> None:
        self._received = received
        self._lost = lost
        self._rest = b""
        self._is_full = False

    def connectionMade(self) -> None:
        self.transport.setTcpNoDelay(True)
        self.transport.registerProducer(self, True)

    def dataReceived(self, data: bytes) -> None:
        try:
            whole, self._rest = messages.split_stream(self._rest + data)
            for message in whole:
                self._received(message)
        except BadMessage:
            self._lost()

    def send(self, message: bytes) -> None:
        if not self._is_full:
            self.transport.write(message)

    def abort(self) -> None:
        if self.transport is not None:
            self.transport.abortConnection()

    def connectionLost(self, reason: Failure = connectionDone) -> None:
        self._lost()

    def pauseProducing(self) -> None:
        self._is_full = True

    def resumeProducing(self) -> None:
        self._is_full = False

    def stopProducing(self) -> None:
        self._is_full = True


class _Client:
    """A client's session, and its connection to coturn. `hang_up` closes the client's side."""

    def __init__(
        self, relay: _Relay, reply: Callable[[bytes], None], hang_up: Callable[[], None]
    ) -> None:
        self._relay = relay
        self._reply = reply
        self._hang_up = hang_up
        self._coturn: _Stream | None = None
        self._early: list[bytes] = []
        self._is_closed = False
        self._session = relay.gate.open(self._disconnect)

    def forward(self, message: bytes) -> None:
        """Pass on a message of the client, if the gate admits it. Raises BadMessage."""
        if self._is_closed or not self._relay.gate.admits(self._session, message):
            return
        if self._coturn is not None:
            self._coturn.send(message)
        elif len(self._early) < _MAX_EARLY_MESSAGES:
            self._early.append(message)
            if len(self._early) == 1:
                creator = ClientCreator(self._relay.reactor, _Stream, self._respond, self.close)
                host, port = self._relay.coturn_address
                # coturn then reports its shown address as the client's. Firefox refuses a loopback address.
                connecting = creator.connectTCP(host, port, bindAddress=(host, 0))
                connecting.addCallbacks(self._connected, lambda _: self.close())

    def close(self) -> None:
        self._relay.gate.close(self._session)

    def _connected(self, coturn: _Stream) -> None:
        self._coturn = coturn
        if self._is_closed:
            coturn.abort()
        else:
            coturn.send(b"".join(self._early))

    def _respond(self, message: bytes) -> None:
        if not self._is_closed:
            self._relay.gate.note_response(self._session, message)
            self._reply(message)

    def _disconnect(self) -> None:
        if not self._is_closed:
            self._is_closed = True
            self._hang_up()
            if self._coturn is not None:
                self._coturn.abort()


class _Relay(Factory):
    """What all clients share. It is the factory of the TCP ports."""

    noisy = False

    def __init__(self, reactor: Any, gate: Gate, coturn_address: tuple[str, int]) -> None:
        self.reactor = reactor
        self.coturn_address = coturn_address
        self.gate = gate

    def buildProtocol(self, addr: Any) -> _Stream:
        stream = _Stream(lambda message: client.forward(message), lambda: client.close())  # noqa: PLW0108
        client = _Client(self, stream.send, stream.abort)
        return stream


@implementer(IReadDescriptor)
class _UdpPort:
    """Serves a UDP socket. Unlike Twisted's port, it responds from the address that the client has used."""

    def __init__(self, relay: _Relay, port: socket.socket) -> None:
        self._relay = relay
        self._socket = port
        self._clients: dict[Any, _Client] = {}

    def doRead(self) -> None:
        for _ in range(_DATAGRAMS_IN_A_ROW):
            try:
                data, info, _flags, source = self._socket.recvmsg(
                    messages.MAX_MESSAGE_BYTES, _PACKET_INFO_BYTES
                )
            except OSError:
                return
            with suppress(BadMessage):
                self._received(messages.from_datagram(data), (source, tuple(info)))

    def _received(self, message: bytes, flow: Any) -> None:
        kind = int.from_bytes(message[:2])
        if kind == messages.BINDING:
            # coturn would report the gate's address.
            host, port, *_ = flow[0]
            if address := parse_ip(host):
                self._send(flow, messages.binding_response(messages.parse(message), address, port))
            return
        if kind == messages.ALLOCATE and flow not in self._clients:
            forget = partial(self._forget, flow)
            self._clients[flow] = _Client(self._relay, partial(self._send, flow), forget)
        if client := self._clients.get(flow):
            client.forward(message)

    def _forget(self, flow: Any) -> None:
        del self._clients[flow]

    def _send(self, flow: Any, message: bytes) -> None:
        source, info = flow
        with suppress(OSError):
            self._socket.sendmsg([message], info, 0, source)

    def fileno(self) -> int:
        return self._socket.fileno()

    def logPrefix(self) -> str:
        return "relay"

    def connectionLost(self, reason: Failure) -> None:
        self._socket.close()


def _bind(host: str, port: int, kind: socket.SocketKind) -> socket.socket:
    """Return a server's socket. Raises OSError."""
    family, *_, address = socket.getaddrinfo(bindable_host(host), port, type=kind)[0]
    bound = socket.socket(family, kind)
    bound.setblocking(False)
    # The floating address may be on another machine.
    bound.setsockopt(socket.IPPROTO_IP, _IP_FREEBIND, 1)
    if family == socket.AF_INET6:
        bound.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 0)
    if kind == socket.SOCK_STREAM:
        bound.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    elif family == socket.AF_INET6:
        bound.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_RECVPKTINFO, 1)
    else:
        bound.setsockopt(socket.IPPROTO_IP, socket.IP_PKTINFO, 1)
    bound.bind(address)
    if kind == socket.SOCK_STREAM:
        bound.listen(socket.SOMAXCONN)
    return bound


def _give_up_root() -> None:
    if os.geteuid() != 0:
        return
    try:
        os.setgid(_NOBODY)
        os.setgroups([])
        os.setuid(_NOBODY)
    except OSError as error:
        # In a user namespace with one user, "root" is an ordinary user of the machine.
        if error.errno != errno.EINVAL:
            raise


async def serve(reactor: Any, now: Callable[[], float], order: Order) -> None:
    """Serve until coturn ends. `now` returns the Unix time. Raises ConfigurationError, OSError."""
    try:
        udp = [_bind(host, order.port, socket.SOCK_DGRAM) for host in order.hosts]
        tcp = [_bind(host, order.port, socket.SOCK_STREAM) for host in order.hosts]
    except OSError as error:
        raise ConfigurationError(f"port {order.port}: {error.strerror}") from error
    _, max_files = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (max_files, max_files))
    _give_up_root()
    end_with_parent(order.parent_pid)
    coturn, coturn_address = await start_coturn(reactor, order)
    relay = _Relay(reactor, Gate(now), coturn_address)
    for each in udp:
        reactor.addReader(_UdpPort(relay, each))
    for each in tcp:
        reactor.adoptStreamPort(each.fileno(), each.family, relay)
    os.write(sys.stdout.fileno(), READY)
    while coturn.poll() is None:
        await deferLater(reactor, 1.0)
        relay.gate.tick()
    raise ConfigurationError(f"coturn has ended (exit code {coturn.returncode})")
