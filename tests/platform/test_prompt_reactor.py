"""Tests of the reactor with real sockets and a recorded epoll object."""

from __future__ import annotations

import select
import socket
import threading
from collections.abc import Callable
from typing import Any

from twisted.internet.endpoints import TCP4ClientEndpoint, connectProtocol
from twisted.internet.interfaces import IPullProducer
from twisted.internet.protocol import Factory, Protocol
from twisted.python import context, log
from twisted.trial.unittest import SynchronousTestCase
from zope.interface import implementer

from penncloud.platform.scheduling.prompt_reactor import PromptReactor

# Stop the reactor if the expected event never happens.
_WITHIN_S = 60.0


class _RecordingEpoll:
    """epoll object that records the calls for each descriptor."""

    def __init__(self, poller: Any) -> None:
        self._poller = poller
        self.told: list[str] = []

    def register(self, fd: int, flags: int) -> None:
        self.told.append("register")
        self._poller.register(fd, flags)

    def modify(self, fd: int, flags: int) -> None:
        self.told.append("modify")
        self._poller.modify(fd, flags)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._poller, name)


class _Echo(Protocol):
    def dataReceived(self, data: bytes) -> None:
        assert self.transport is not None
        self.transport.write(data)


class _Collector(Protocol):
    def __init__(self, on_end: Callable[[], None]) -> None:
        self.data = b""
        self._on_end = on_end

    def dataReceived(self, data: bytes) -> None:
        self.data += data

    def connectionLost(self, reason: Any = None) -> None:
        self._on_end()


class _PingPong(Protocol):
    """Sends a byte and waits until it comes back, a given number of times. Then `done` fires."""

    def __init__(self, times: int, done: Callable[[], None]) -> None:
        self._left = times
        self._done = done

    def connectionMade(self) -> None:
        self.dataReceived(b"")

    def dataReceived(self, data: bytes) -> None:
        assert self.transport is not None
        if not self._left:
            self._done()
            return
        self._left -= 1
        self.transport.write(b"x")


@implementer(IPullProducer)
class _EndlessProducer(Protocol):
    """Always has more data to send."""

    def __init__(self) -> None:
        self.asked = 0

    def connectionMade(self) -> None:
        transport: Any = self.transport
        transport.registerProducer(self, False)

    def resumeProducing(self) -> None:
        self.asked += 1
        assert self.transport is not None
        self.transport.write(b"e")

    def stopProducing(self) -> None:
        pass


class PromptReactorTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.reactor: Any = PromptReactor()
        self.addCleanup(self._put_away)
        self.timed_out = False

    def _put_away(self) -> None:
        for reader in list(self.reactor._internalReaders):
            self.reactor.removeReader(reader)
            reader.connectionLost(None)
        self.reactor.disconnectAll()
        self.reactor._poller.close()

    def run_reactor(self) -> None:
        def too_long() -> None:
            self.timed_out = True
            self.reactor.stop()

        late = self.reactor.callLater(_WITHIN_S, too_long)
        self.reactor.run(installSignalHandlers=False)
        self.assertFalse(self.timed_out)
        late.cancel()

    def listen(self, protocol: Callable[[], Protocol]) -> int:
        factory = Factory.forProtocol(protocol)
        port = self.reactor.listenTCP(0, factory, interface="127.0.0.1")
        number: int = port.getHost().port
        return number

    def connect(self, port: int, protocol: Protocol) -> None:
        where = TCP4ClientEndpoint(self.reactor, "127.0.0.1", port)
        connectProtocol(where, protocol).addErrback(log.err)

    def pair(self, protocol: Protocol) -> tuple[Any, socket.socket]:
        """Return the transport of a new connection in the reactor, and the peer's socket."""
        ours, theirs = socket.socketpair(socket.AF_UNIX)
        self.addCleanup(theirs.close)
        theirs.setblocking(False)
        factory = Factory.forProtocol(lambda: protocol)
        self.reactor.adoptStreamConnection(ours.fileno(), socket.AF_UNIX, factory)
        ours.close()
        return protocol.transport, theirs

    def test_small_responses_do_not_use_epoll(self) -> None:
        spy = self.reactor._poller = _RecordingEpoll(self.reactor._poller)
        port = self.listen(_Echo)
        asking = _PingPong(50, self.reactor.stop)
        self.reactor.callWhenRunning(self.connect, port, asking)
        self.run_reactor()
        # The listening port and both ends. The client's end also waits until it is connected.
        self.assertLess(len(spy.told), 12)

    def tcp_pair(self) -> tuple[Any, socket.socket]:
        """Like `pair`, for TCP with a small buffer. The peer's socket blocks."""
        with socket.create_server(("127.0.0.1", 0)) as server:
            theirs = socket.create_connection(server.getsockname())
            self.addCleanup(theirs.close)
            with server.accept()[0] as ours:
                ours.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 4096)
                protocol = Protocol()
                factory = Factory.forProtocol(lambda: protocol)
                self.reactor.adoptStreamConnection(ours.fileno(), socket.AF_INET, factory)
        return protocol.transport, theirs

    def test_nothing_is_sent_after_an_abort(self) -> None:
        """Otherwise the last chunk of a failed response would make it look complete."""
        transport, theirs = self.tcp_pair()

        def abort_and_finish() -> None:
            transport.abortConnection()
            transport.write(b"0\r\n\r\n")

        self.reactor.callLater(0, abort_and_finish)
        self.reactor.iterate(0)
        self.reactor.iterate(0)
        self.assertRaises(ConnectionResetError, theirs.recv, 100)

    def test_small_writes_to_a_full_tcp_socket_arrive_in_order(self) -> None:
        transport, theirs = self.tcp_pair()
        pieces = [bytes([number]) * 9999 for number in range(60)]
        for piece in pieces:
            transport.write(piece)
            self.reactor.iterate(0)
        self.assertIn(transport, self.reactor.getWriters())
        transport.loseConnection()
        receiver = _Collector(self.reactor.stop)
        theirs.setblocking(False)
        factory = Factory.forProtocol(lambda: receiver)
        self.reactor.adoptStreamConnection(theirs.fileno(), socket.AF_INET, factory)
        self.run_reactor()
        self.assertEqual(receiver.data, b"".join(pieces))

    def test_sleeps_past_cancelled_and_postponed_timers(self) -> None:
        self.reactor.seconds = lambda: 0.0
        cancelled, postponed, _ = (self.reactor.callLater(delay_s, list) for delay_s in (1, 2, 4))
        self.assertEqual(self.reactor.timeout(), 1)
        cancelled.cancel()
        postponed.reset(3)
        self.assertEqual(self.reactor.timeout(), 3)

    def test_thread_does_not_signal_a_busy_reactor(self) -> None:
        def start_thread() -> None:
            thread = threading.Thread(target=self.reactor.callFromThread, args=[self.reactor.stop])
            thread.start()
            thread.join()
            signalled.extend(select.select([self.reactor.waker], [], [], 0)[0])

        signalled: list[object] = []
        self.reactor.callLater(0, start_thread)
        self.run_reactor()
        self.assertEqual(signalled, [])

    def test_no_call_of_a_thread_is_missed(self) -> None:
        """The calls arrive before, during and after a poll. A missed one would wait for the time limit."""

        def call_repeatedly() -> None:
            for _ in range(2000):
                self.reactor.callFromThread(handled.release)
                handled.acquire()
            self.reactor.callFromThread(self.reactor.stop)

        handled = threading.Semaphore(0)
        self.reactor.callWhenRunning(threading.Thread(target=call_repeatedly, daemon=True).start)
        self.run_reactor()

    def test_call_before_poll_follows_the_output_of_the_turn(self) -> None:
        transport, theirs = self.pair(Protocol())
        received: list[bytes] = []

        def turn() -> None:
            self.reactor.call_before_poll(lambda: received.append(theirs.recv(100)))
            transport.write(b"entries")

        self.reactor.callLater(0, turn)
        self.reactor.iterate(0)
        self.reactor.iterate(0)
        self.assertEqual(received, [b"entries"])

    def test_endless_producer_does_not_block_others(self) -> None:
        endless = _EndlessProducer()
        rounds = [0]
        poll = self.reactor.doIteration

        def counted(timeout: float | None) -> None:
            rounds[0] += 1
            poll(timeout)

        self.reactor.doIteration = counted
        producing = self.listen(lambda: endless)
        echoing = self.listen(_Echo)
        reader = Protocol()
        self.reactor.callWhenRunning(self.connect, producing, reader)
        self.reactor.callWhenRunning(self.connect, echoing, _PingPong(50, self.reactor.stop))
        self.run_reactor()
        self.assertGreater(endless.asked, 1)
        self.assertLessEqual(endless.asked, 3 * rounds[0])

    def test_full_socket_waits_for_epoll(self) -> None:
        size = 8 * 1024 * 1024
        transport, theirs = self.pair(Protocol())
        writes = [0]
        write_some = transport.writeSomeData

        def counted(data: bytes) -> Any:
            writes[0] += 1
            return write_some(data)

        transport.writeSomeData = counted
        transport.write(b"x" * size)
        for _ in range(200):
            self.reactor.iterate(0)
        tried = writes[0]
        for _ in range(50):
            self.reactor.iterate(0)
        self.assertEqual(writes[0], tried)
        self.assertEqual(self.reactor.getWriters(), [transport])
        taken = 0
        for _ in range(10_000):
            self.reactor.iterate(0)
            try:
                taken += len(theirs.recv(1 << 20))
            except BlockingIOError:
                continue
            if taken == size:
                break
        self.assertEqual(taken, size)
        self.reactor.iterate(0)
        self.assertEqual(self.reactor.getWriters(), [])

    def test_error_while_writing_affects_one_connection(self) -> None:
        class Broken(Protocol):
            def connectionLost(self, reason: Any = None) -> None:
                raise ZeroDivisionError("connectionLost")

        broken, _ = self.pair(Broken())
        sound, theirs = self.pair(Protocol())
        broken.loseConnection()
        sound.write(b"x")
        self.reactor.iterate(0)
        self.assertEqual(theirs.recv(2), b"x")
        self.assertEqual(len(self.flushLoggedErrors(ZeroDivisionError)), 1)

    def test_error_while_reading_affects_one_connection(self) -> None:
        class Broken(Protocol):
            def dataReceived(self, data: bytes) -> None:
                raise ZeroDivisionError("dataReceived")

            def connectionLost(self, reason: Any = None) -> None:
                raise ZeroDivisionError("connectionLost")

        got: list[bytes] = []

        class Sound(Protocol):
            def dataReceived(self, data: bytes) -> None:
                got.append(data)

        (_, to_broken), (_, to_sound) = self.pair(Broken()), self.pair(Sound())
        to_broken.send(b"x")
        to_sound.send(b"x")
        self.reactor.iterate(0)
        self.assertEqual(got, [b"x"])
        self.assertEqual(len(self.flushLoggedErrors(ZeroDivisionError)), 2)

    def test_stop_during_a_write(self) -> None:
        stop = self.reactor.stop

        class Stopping(Protocol):
            def connectionLost(self, reason: Any = None) -> None:
                stop()

        transport, _ = self.pair(Stopping())
        self.reactor.callWhenRunning(transport.loseConnection)
        self.run_reactor()

    def test_log_context_of_each_connection(self) -> None:
        seen: list[str] = []

        class Named(Protocol):
            def __init__(self, name: str) -> None:
                self._name = name

            def logPrefix(self) -> str:
                return self._name

            def dataReceived(self, data: bytes) -> None:
                seen.append(context.get(log.ILogContext)["system"])
                assert self.transport is not None
                self.transport.write(data)

        before = len(context.theContextTracker.currentContext().contexts)
        ports = [self.listen(lambda name=name: Named(name)) for name in ("one", "two")]  # type: ignore[misc]
        left = [2]

        def done() -> None:
            left[0] -= 1
            if not left[0]:
                self.reactor.stop()

        for port in ports:
            self.reactor.callWhenRunning(self.connect, port, _PingPong(3, done))
        self.run_reactor()
        self.assertEqual(len(seen), 6)
        for name in ("one", "two"):
            self.assertEqual(sum(system.startswith(name) for system in seen), 3)
        self.assertEqual(len(context.theContextTracker.currentContext().contexts), before)


class CallsWithoutDelayTests(SynchronousTestCase):
    def test_they_behave_like_other_timers(self):
        reactor, called = PromptReactor(), []
        self.addCleanup(reactor.waker.connectionLost, None)
        reactor.callLater(0, reactor.callLater, 0, called.append, "next turn")
        reactor.callLater(0, called.append, "cancelled").cancel()
        (postponed := reactor.callLater(0, called.append, "postponed")).reset(3600)
        reactor.callLater(0, lambda: 1 / 0)
        reactor.callLater(0, called.append, "now")
        self.assertEqual((len(reactor.getDelayedCalls()), reactor.timeout()), (4, 0))
        reactor.runUntilCurrent()
        self.assertEqual((called, len(self.flushLoggedErrors(ZeroDivisionError))), (["now"], 1))
        reactor.runUntilCurrent()
        self.assertEqual((called, reactor.getDelayedCalls()), (["now", "next turn"], [postponed]))
