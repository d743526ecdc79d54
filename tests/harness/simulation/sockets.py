"""Simulated TCP: ports, connectors and transports with the behaviour of Twisted's on a real kernel.

A connection has two sockets and two wires, one per direction. `Socket.write` buffers bytes. At the end of the
current event they are cut into random segments and sent as far as the receive window allows. A wire delivers
in order. A reader that pauses fills the window, then the writer's buffer grows and its producer is
paused, so back-pressure works end to end.

When a process is killed, its kernel still sends a part of the buffered data and then closes or resets the
connection. A host without power sends nothing: its peer notices when the restarted host refuses a segment,
or when retransmissions time out.
"""

from __future__ import annotations

from collections import deque
from typing import TYPE_CHECKING, Any, Final
from zlib import crc32

from twisted.internet.address import IPv4Address
from twisted.internet.base import BaseConnector
from twisted.internet.error import (
    ConnectionAborted,
    ConnectionDone,
    ConnectionLost,
    ConnectionRefusedError,
    TimeoutError,
)
from twisted.internet.interfaces import (
    IConsumer,
    IHalfCloseableDescriptor,
    IHalfCloseableProtocol,
    IListeningPort,
    IPushProducer,
    ITCPTransport,
)
from twisted.internet.protocol import Protocol
from twisted.python.failure import Failure
from zope.interface import implementer

from tests.harness.simulation.network import GIVE_UP_S, LONGEST_RETRY_S, RETRY_S
from tests.harness.simulation.timeline import NS, Event

if TYPE_CHECKING:
    from tests.harness.simulation.host import Host
    from tests.harness.simulation.network import Network
    from tests.harness.simulation.process import Process

# Receive window: bytes in flight or not yet read.
WINDOW_BYTES: Final = 64 * 1024
# Buffered bytes above which a producer is paused (same limit as Twisted).
BUFFER_BYTES: Final = 64 * 1024
SYN_RETRY_S: Final = 1.0

OPEN: Final = "open"
DATA: Final = "data"
END: Final = "end"
RESET: Final = "reset"


class Wire:
    """One direction of a connection. Delivers segments in order."""

    def __init__(self, network: Network, sender: Socket, receiver: Socket) -> None:
        self.unread_bytes = 0
        # The sending host has lost power, so nothing is retransmitted.
        self.is_sender_off = False
        self._network = network
        self._sender = sender
        self._receiver = receiver
        self._in_flight: deque[tuple[int, str, bytes]] = deque()
        self._event: Event | None = None
        self._last_ns = 0
        self._cut_since_ns: int | None = None
        self._retry_s = RETRY_S

    def send(self, kind: str, data: bytes = b"") -> None:
        self.unread_bytes += len(data)
        self._schedule(kind, data)

    def reschedule(self) -> None:
        """Compute the arrival of all segments in flight again, at the link's present speed."""
        if self._event is not None:
            self._event.cancel()
        segments, self._in_flight = self._in_flight, deque()
        self._event, self._last_ns = None, 0
        for _, kind, data in segments:
            self._schedule(kind, data)

    def _schedule(self, kind: str, data: bytes) -> None:
        network, link = self._network, (self._sender.host.name, self._receiver.host.name)
        if link in network.bandwidth_limits:
            network.limited_wires.setdefault(link, {})[self] = None
        now_ns = network.timeline.now_ns
        delay_ns = network.delay_ns(self._sender.host, self._receiver.host, len(data))
        self._last_ns = max(self._last_ns, now_ns + delay_ns)
        self._in_flight.append((self._last_ns, kind, data))
        if self._event is None:
            self._event = network.timeline.at(self._last_ns, self._deliver)

    def _deliver(self) -> None:
        self._event = None
        network = self._network
        if not network.reaches(self._sender.host, self._receiver.host):
            self._retransmit()
            return
        self._cut_since_ns = None
        self._retry_s = RETRY_S
        _, kind, data = self._in_flight.popleft()
        if self._in_flight:
            self._event = network.timeline.at(self._in_flight[0][0], self._deliver)
        self._receiver.receive(kind, data)

    def _retransmit(self) -> None:
        timeline = self._network.timeline
        if self._cut_since_ns is None:
            self._cut_since_ns = timeline.now_ns
        if self.is_sender_off or timeline.now_ns - self._cut_since_ns > GIVE_UP_S * NS:
            self._in_flight.clear()
            self._sender.process.execute(self._sender.connection_lost, TimeoutError())
            return
        pause_s = self._retry_s * self._network.rng.uniform(0.9, 1.1)
        self._retry_s = min(2 * self._retry_s, LONGEST_RETRY_S)
        self._event = timeline.after(pause_s, self._deliver)

    def acknowledge(self, size: int, since_ns: int | None = None) -> None:
        """Tell the sender that the receiver has read `size` bytes, retrying while the link is cut."""
        network = self._network
        if network.reaches(self._receiver.host, self._sender.host):
            self.unread_bytes -= size
            self._sender.flush()
            return
        begun_ns = network.timeline.now_ns if since_ns is None else since_ns
        if network.timeline.now_ns - begun_ns > GIVE_UP_S * NS:
            self._sender.process.execute(self._sender.connection_lost, TimeoutError())
        elif not self._sender.is_closed:
            network.timeline.after(RETRY_S, self.acknowledge, size, begun_ns)


@implementer(ITCPTransport, IConsumer, IPushProducer, IHalfCloseableDescriptor)
class Socket:
    """One end of a connection: the transport of its protocol."""

    def __init__(self, process: Process, local: IPv4Address, remote: IPv4Address) -> None:
        self.process = process
        self.host: Host = process.host
        self.connected = False
        self.disconnecting = False
        self.is_closed = False
        self.protocol: Any = None
        self.connector: Connector | None = None
        # The listening port, until the connection is accepted.
        self.port: Port | None = None
        self.peer: Socket | None = None
        self.wire: Wire | None = None
        self._network = process.host.world.network
        self._local = local
        self._remote = remote
        self._outgoing = bytearray()
        self._is_send_scheduled = False
        self._received: deque[tuple[str, bytes]] = deque()
        self._draining = False
        self._reading = True
        self._aborting = False
        self._ending_write = False
        self._write_ended = False
        self._producer: Any = None
        self._streaming = False
        self._producer_paused = False

    # -- ITransport ------------------------------------------------------------------------------

    def write(self, data: bytes) -> None:
        if not self.connected or self._write_ended or self.process.dead or not data:
            return
        for observe in self._network.observers:
            observe(self, data)
        self._outgoing += data
        if (
            self._producer is not None
            and self._streaming
            and not self._producer_paused
            and len(self._outgoing) > BUFFER_BYTES
        ):
            self._producer_paused = True
            self._producer.pauseProducing()
        self.flush()

    def writeSequence(self, data: Any) -> None:
        self.write(b"".join(data))

    def loseConnection(self) -> None:
        if not self.connected or self.disconnecting:
            return
        self._reading = False
        if self._write_ended:
            self.process.callLater(0, self.connection_lost, ConnectionDone())
        else:
            self.disconnecting = True
            self._schedule_send()

    def abortConnection(self) -> None:
        if self.is_closed or self._aborting or not self.connected:
            return
        self._aborting = self.disconnecting = True
        self._reading = False
        self._outgoing.clear()
        self._transmit(RESET)
        self.process.callLater(0, self.connection_lost, ConnectionAborted())

    def loseWriteConnection(self) -> None:
        self._ending_write = True
        self._schedule_send()

    def getHost(self) -> IPv4Address:
        return self._local

    def getPeer(self) -> IPv4Address:
        return self._remote

    def getTcpNoDelay(self) -> bool:
        return True

    def setTcpNoDelay(self, enabled: bool) -> None:
        """Do nothing: segments are cut at random anyway."""

    def getTcpKeepAlive(self) -> bool:
        return True

    def setTcpKeepAlive(self, enabled: bool) -> None:
        """Do nothing: keep-alive intervals are longer than any run."""

    # -- IHalfCloseableDescriptor, as a reactor would call it ------------------------------------

    def writeConnectionLost(self, reason: Failure) -> None:
        if IHalfCloseableProtocol.providedBy(self.protocol):
            self.protocol.writeConnectionLost()

    def readConnectionLost(self, reason: Failure) -> None:
        if IHalfCloseableProtocol.providedBy(self.protocol):
            self.protocol.readConnectionLost()
        else:
            self.connection_lost(ConnectionDone())

    # -- IConsumer, IPushProducer ----------------------------------------------------------------

    def registerProducer(self, producer: Any, streaming: bool) -> None:
        if self._producer is not None:
            raise RuntimeError("there is a producer already")
        if self.is_closed:
            producer.stopProducing()
            return
        self._producer, self._streaming = producer, streaming
        self._producer_paused = False
        if not streaming:
            producer.resumeProducing()

    def unregisterProducer(self) -> None:
        self._producer = None
        if self.connected and self.disconnecting:
            self._schedule_send()

    def pauseProducing(self) -> None:
        self._reading = False

    def resumeProducing(self) -> None:
        if self.connected and not self.disconnecting and not self._reading:
            self._reading = True
            self.process.callLater(0, self._drain)

    def stopProducing(self) -> None:
        self.loseConnection()

    # -- connecting ------------------------------------------------------------------------------

    def connect(self, attempt: int = 0) -> None:
        """Try to connect, with retries while the target is not reachable."""
        network, target = self._network, self._network.host(self._remote.host)
        if self.is_closed or self.process.dead:
            return
        timeline = network.timeline
        if target is None:
            timeline.after(0, self.process.execute, self.failIfNotConnected, TimeoutError())
            return
        reaches = network.reaches(self.host, target) and network.reaches(target, self.host)
        if not reaches:
            timeline.after(SYN_RETRY_S * 2**attempt, self.connect, attempt + 1)
            return
        there_ns = timeline.now_ns + network.delay_ns(self.host, target, 0)
        timeline.at(there_ns, self._reach_port, target)

    def _reach_port(self, target: Host) -> None:
        network = self._network
        back_ns = network.timeline.now_ns + network.delay_ns(target, self.host, 0)
        port = network.listening(self._remote.host, self._remote.port)
        if port is None:
            network.timeline.at(
                back_ns, self.process.execute, self.failIfNotConnected, ConnectionRefusedError()
            )
            return
        peer = Socket(port.process, self._remote, self._local)
        peer.port = port
        self.peer, peer.peer = peer, self
        self.wire = Wire(network, self, peer)
        peer.wire = Wire(network, peer, self)
        network.timeline.at(back_ns, self.process.execute, self._connect_done)

    def _connect_done(self) -> None:
        if self.is_closed:
            return
        assert self.connector is not None
        self.connected = True
        self.process.sockets[self] = None
        self._transmit(OPEN)
        self.protocol = self.connector.buildProtocol(self._remote)
        if self.protocol is None:
            self.protocol = Protocol()
            self.loseConnection()
        else:
            self.protocol.makeConnection(self)

    def failIfNotConnected(self, error: Exception) -> None:
        if self.connected or self.is_closed:
            return
        self.is_closed = True
        assert self.connector is not None
        self.connector.connectionFailed(Failure(error))

    # -- sending ---------------------------------------------------------------------------------

    def _transmit(self, kind: str, data: bytes = b"") -> None:
        assert self.wire is not None
        world = self.host.world
        peer = self.peer
        assert peer is not None
        stamped = self._network.nondeterministic_ports.intersection(
            (self._local.port, self._remote.port)
        )
        content = "" if stamped else f"{crc32(data):08x}"
        world.trace.record(self.host.name, f"{kind} to {peer.host.name} {len(data)} {content}")
        self.wire.send(kind, data)

    def flush(self) -> None:
        """Send buffered data if the window allows."""
        if self._outgoing or self._producer_paused:
            self._schedule_send()

    def _schedule_send(self) -> None:
        if not self._is_send_scheduled and not self.is_closed:
            self._is_send_scheduled = True
            self._network.timeline.after(0, self.process.execute, self._send_segments)

    def _send_segments(self) -> None:
        self._is_send_scheduled = False
        if self.is_closed or self._aborting or self.wire is None:
            return
        while self._outgoing and (room := WINDOW_BYTES - self.wire.unread_bytes) > 0:
            size = self._network.segment_size(min(room, len(self._outgoing)))
            data = bytes(self._outgoing[:size])
            del self._outgoing[:size]
            self._transmit(DATA, data)
        if self._outgoing:
            return
        if self._producer is not None and (not self._streaming or self._producer_paused):
            self._producer_paused = False
            self._producer.resumeProducing()
        elif self.disconnecting and self._producer is None:
            self._end()
        elif self._ending_write and not self._write_ended:
            self._write_ended = True
            self._transmit(END)
            self.writeConnectionLost(Failure(ConnectionDone()))

    def _end(self) -> None:
        if not self._write_ended:
            # Closing with unread data resets the connection, as in a real kernel.
            self._transmit(RESET if any(kind == DATA for kind, _ in self._received) else END)
            self._write_ended = True
        self.connection_lost(ConnectionDone())

    # -- receiving -------------------------------------------------------------------------------

    def receive(self, kind: str, data: bytes) -> None:
        """Handle a segment from the wire. The process may be dead."""
        assert self.peer is not None
        if self.is_closed or self.process.dead:
            if kind in (OPEN, DATA):
                self._network.refuse(self.peer, self.host)
            return
        self._received.append((kind, data))
        self.process.execute(self._drain)

    def _drain(self) -> None:
        if self._draining:
            return
        self._draining = True
        try:
            while self._received and not self.is_closed and not self._aborting:
                kind = self._received[0][0]
                if kind == RESET:
                    self.connection_lost(ConnectionLost())
                    return
                if not self._reading and kind != OPEN:
                    return
                self._handle(*self._received.popleft())
        finally:
            self._draining = False

    def _handle(self, kind: str, data: bytes) -> None:
        if kind == OPEN:
            self.process.sockets[self] = None
            self.connected = True
            port, self.port = self.port, None
            assert port is not None
            self.protocol = port.factory.buildProtocol(self._remote)
            if self.protocol is None:
                self.protocol = Protocol()
                self.abortConnection()
            else:
                self.protocol.makeConnection(self)
        elif kind == DATA:
            assert self.peer is not None
            assert self.peer.wire is not None
            self.protocol.dataReceived(data)
            self.peer.wire.acknowledge(len(data))
        elif kind == END:
            self.readConnectionLost(Failure(ConnectionDone()))

    # -- the end ---------------------------------------------------------------------------------

    def connection_lost(self, error: Exception) -> None:
        """Close this end because of `error` and notify the protocol."""
        if self.is_closed:
            return
        self.is_closed = True
        was_connected, self.connected = self.connected, False
        self.process.sockets.pop(self, None)
        if isinstance(error, ConnectionDone) and not self._write_ended and self.wire is not None:
            self._transmit(END)
        self._outgoing.clear()
        self._received.clear()
        if not was_connected:
            return
        producer, self._producer = self._producer, None
        if producer is not None:
            producer.stopProducing()
        reason = Failure(error)
        self.protocol.connectionLost(reason)
        if self.connector is not None:
            self.connector.connectionLost(reason)

    def reset(self) -> None:
        """Reset the connection from outside. Both ends are notified."""
        for end in (self, self.peer):
            if end is not None and not end.is_closed:
                end.process.execute(end.connection_lost, ConnectionLost())

    def on_process_killed(self, power: bool) -> None:
        """Close the socket after its process was killed or its host lost power."""
        self.is_closed = True
        self.connected = False
        if self.wire is None or self._write_ended:
            return
        if power:
            self.wire.is_sender_off = True
            return
        sent = self._network.rng.randint(0, len(self._outgoing))
        if sent:
            self._transmit(DATA, bytes(self._outgoing[:sent]))
        self._transmit(RESET if self._received or sent < len(self._outgoing) else END)


class Connector(BaseConnector):
    """Return value of `connectTCP`."""

    def __init__(
        self, process: Process, address: str, port: int, factory: Any, timeout: float
    ) -> None:
        super().__init__(factory, timeout, process)  # type: ignore[arg-type]
        self._process = process
        self._remote = IPv4Address("TCP", address, port)

    def _makeTransport(self) -> Any:
        process = self._process
        local = IPv4Address("TCP", process.host.address, process.host.world.network.free_port())
        socket = Socket(process, local, self._remote)
        socket.connector = self
        # The factory must not be called before `connect` has returned.
        process.callLater(0, socket.connect)
        return socket

    def getDestination(self) -> IPv4Address:
        return self._remote


@implementer(IListeningPort)
class Port:
    """Return value of `listenTCP`. It listens on the address of its host, whatever interface is requested."""

    def __init__(self, process: Process, number: int, factory: Any) -> None:
        self.process = process
        self.factory = factory
        self.address = process.host.address
        self.number = number or process.host.world.network.free_port()

    def startListening(self) -> None:
        """Open the port. Raises CannotListenError."""
        self.process.host.world.network.open_port(self)
        self.factory.doStart()

    def stopListening(self) -> None:
        self.process.host.world.network.close_port(self)
        self.factory.doStop()

    def getHost(self) -> IPv4Address:
        return IPv4Address("TCP", self.address, self.number)
