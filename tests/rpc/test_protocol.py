"""Tests of RpcProtocol: two connected sides in memory."""

from __future__ import annotations

from functools import partial
from typing import Any

from twisted.internet.defer import Deferred
from twisted.internet.testing import StringTransport
from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import Locale, message_of, speaking, tr, translate
from penncloud.rpc import protocol as subject
from penncloud.rpc.errors import (
    CallFailed,
    CallTimedOut,
    Disconnected,
    MessageTooLarge,
    RpcBusy,
    RpcError,
)
from penncloud.rpc.frames import MAX_FRAME_BYTES, Heartbeat, Hello, encode_frame
from penncloud.rpc.protocol import Calls, RpcProtocol
from tests.rpc.pair import Add, Pair, Sum, Text


def adding() -> Calls:
    calls = Calls()
    calls.on_call(Add, lambda _, add: Sum(add.a + add.b))
    return calls


def answering_later(answers: list[Deferred[Sum]]) -> Calls:
    """Return a handler of Add that returns Deferreds, which the test fires."""

    async def serve(connection: RpcProtocol, add: Add) -> Sum:
        answers.append(Deferred())
        return await answers[-1]

    calls = Calls()
    calls.on_call(Add, serve)
    return calls


class CallTests(SynchronousTestCase):
    def test_answer(self) -> None:
        """A call returns the result of the handler."""
        pair = Pair(server_calls=adding())
        result = pair.client.call(Add(2, 3), Sum, 1.0)
        pair.pump.flush()
        self.assertEqual(self.successResultOf(result), Sum(5))

    def test_call_to_client(self) -> None:
        """The accepting side can make calls, too."""
        pair = Pair(client_calls=adding())
        result = pair.server.call(Add(2, 3), Sum, 1.0)
        pair.pump.flush()
        self.assertEqual(self.successResultOf(result), Sum(5))

    def test_answers_in_other_order(self) -> None:
        """Answers can arrive in another order than the calls."""
        answers: list[Deferred[Sum]] = []
        pair = Pair(server_calls=answering_later(answers))
        first = pair.client.call(Add(1, 0), Sum, 1.0)
        second = pair.client.call(Add(2, 0), Sum, 1.0)
        pair.pump.flush()
        answers[1].callback(Sum(2))
        pair.pump.flush()
        self.assertNoResult(first)
        self.assertEqual(self.successResultOf(second), Sum(2))
        answers[0].callback(Sum(1))
        pair.pump.flush()
        self.assertEqual(self.successResultOf(first), Sum(1))

    def test_notes_in_order(self) -> None:
        """Notes arrive in the order in which they were sent."""
        received: list[str] = []
        calls = Calls()
        calls.on_notification(Text, lambda _, message: received.append(message.text))
        pair = Pair(server_calls=calls)
        for text in "abc":
            pair.client.notify(Text(text))
        pair.pump.flush()
        self.assertEqual(received, ["a", "b", "c"])

    def test_error_of_handler(self) -> None:
        """CallFailed of the handler is raised at the caller with the same code and text."""

        def fail(connection: RpcProtocol, add: Add) -> Sum:
            raise CallFailed("STALE", "epoch 3 is known")

        calls = Calls()
        calls.on_call(Add, fail)
        pair = Pair(server_calls=calls)
        result = pair.client.call(Add(1, 1), Sum, 1.0)
        pair.pump.flush()
        error = self.failureResultOf(result, CallFailed).value
        self.assertEqual((error.code, error.text), ("STALE", "epoch 3 is known"))

    def test_bug_in_handler(self) -> None:
        """An unexpected exception is logged by the server. The caller does not get its text."""

        def broken(connection: RpcProtocol, add: Add) -> Sum:
            raise ZeroDivisionError("secret detail")

        calls = Calls()
        calls.on_call(Add, broken)
        pair = Pair(server_calls=calls)
        result = pair.client.call(Add(1, 1), Sum, 1.0)
        pair.pump.flush()
        error = self.failureResultOf(result, CallFailed).value
        self.assertEqual(error.code, "INTERNAL")
        self.assertNotIn("secret", error.text)
        self.assertEqual(len(self.flushLoggedErrors(ZeroDivisionError)), 1)

    def test_penncloud_error_in_handler(self) -> None:
        """The caller gets the text of a PennCloudError."""

        def broken(connection: RpcProtocol, add: Add) -> Sum:
            raise PennCloudError("the disk is full")

        calls = Calls()
        calls.on_call(Add, broken)
        pair = Pair(server_calls=calls)
        result = pair.client.call(Add(1, 1), Sum, 1.0)
        pair.pump.flush()
        self.assertEqual(self.failureResultOf(result, CallFailed).value.text, "the disk is full")

    def test_messages_stay_translatable(self) -> None:
        """Errors and responses bring the wordings of their messages."""
        cause = tr("cannot read {path}: {reason}", path="/a", reason=tr("wrong checksum"))

        def serve(connection: RpcProtocol, add: Add) -> Text:
            if add.a:
                raise (PennCloudError(cause), RpcBusy(cause), CallFailed("STALE", cause))[add.a - 1]
            return Text(cause)

        calls = Calls()
        calls.on_call(Add, serve)
        pair = Pair(server_calls=calls)
        results = [pair.client.call(Add(each, 0), Text, 1.0) for each in range(4)]
        pair.pump.flush()
        texts = [self.successResultOf(results[0]).text]
        texts += [message_of(self.failureResultOf(each).value) for each in results[1:]]
        with speaking(Locale("de")):
            for text in texts:
                self.assertIn(translate(cause), translate(text))
            self.assertNotEqual(translate(cause), cause)

    def test_unknown_call(self) -> None:
        """An unknown call fails and does not affect the connection."""
        pair = Pair(server_calls=adding())
        unknown = pair.client.call(Text("x"), Sum, 1.0)
        known = pair.client.call(Add(1, 1), Sum, 1.0)
        pair.pump.flush()
        self.assertEqual(self.failureResultOf(unknown, CallFailed).value.code, "BAD_MESSAGE")
        self.assertEqual(self.successResultOf(known), Sum(2))

    def test_unexpected_answer(self) -> None:
        """A call fails if the answer has another type than expected."""
        pair = Pair(server_calls=adding())
        result = pair.client.call(Add(1, 1), Text, 1.0)
        pair.pump.flush()
        self.failureResultOf(result, RpcError)

    def test_deadline(self) -> None:
        """A call without an answer fails at its deadline. A later answer is ignored."""
        answers: list[Deferred[Sum]] = []
        pair = Pair(server_calls=answering_later(answers))
        result = pair.client.call(Add(1, 1), Sum, 0.5)
        pair.wait(0.4)
        self.assertNoResult(result)
        pair.wait(0.2)
        self.failureResultOf(result, CallTimedOut)
        answers[0].callback(Sum(2))
        pair.pump.flush()
        again = pair.client.call(Add(1, 1), Sum, 0.5)
        pair.pump.flush()
        answers[1].callback(Sum(2))
        pair.pump.flush()
        self.assertEqual(self.successResultOf(again), Sum(2))

    def test_connection_lost(self) -> None:
        """Calls fail when the connection is lost, and afterwards."""
        pair = Pair(server_calls=answering_later([]))
        result = pair.client.call(Add(1, 1), Sum, 1.0)
        pair.server.close()
        pair.pump.flush()
        self.failureResultOf(result, Disconnected)
        self.failureResultOf(pair.client.call(Add(1, 1), Sum, 1.0), Disconnected)
        self.assertRaises(Disconnected, pair.client.notify, Text("x"))
        self.assertEqual(sorted(pair.closed), ["client", "server"])

    def test_too_large(self) -> None:
        """A call that is too large is not sent. An answer that is too large becomes an error."""
        calls = Calls()
        calls.on_call(Add, lambda _, __: Text("x" * MAX_FRAME_BYTES))
        pair = Pair(server_calls=calls)
        sent = pair.client.call(Text("x" * MAX_FRAME_BYTES), Sum, 1.0)
        self.failureResultOf(sent, MessageTooLarge)
        answered = pair.client.call(Add(1, 1), Text, 1.0)
        pair.pump.flush()
        self.assertEqual(self.failureResultOf(answered, CallFailed).value.code, "TOO_LARGE")

    def test_number_of_calls_is_limited(self) -> None:
        """Further calls fail with RpcBusy if too many are in progress at the caller or the server."""
        answers: list[Deferred[Sum]] = []
        pair = Pair(server_calls=answering_later(answers))
        calls_in_progress = [
            pair.client.call(Add(1, 1), Sum, 0.5) for _ in range(subject.MAX_CALLS)
        ]
        self.failureResultOf(pair.client.call(Add(1, 1), Sum, 0.5), RpcBusy)
        pair.wait(0.6)  # the calls time out, but their handlers still run
        for result in calls_in_progress:
            self.failureResultOf(result, CallTimedOut)
        refused = pair.client.call(Add(1, 1), Sum, 0.5)
        pair.pump.flush()
        self.failureResultOf(refused, RpcBusy)
        answers[0].callback(Sum(2))
        accepted = pair.client.call(Add(1, 1), Sum, 0.5)
        pair.pump.flush()
        answers[-1].callback(Sum(2))
        pair.pump.flush()
        self.assertEqual(self.successResultOf(accepted), Sum(2))


class GreetingTests(SynchronousTestCase):
    def test_nothing_before_the_greeting(self) -> None:
        """A call before the greeting is not executed."""
        executed: list[Any] = []
        calls = Calls()

        def record(connection: RpcProtocol, add: Add) -> Sum:
            executed.append(add)
            return Sum(0)

        calls.on_call(Add, record)
        call = b"\x93\xa4call\x01\x83\xa4type\xa3add\xa1a\x01\xa1b\x01"
        frame = len(call).to_bytes(4, "big") + call
        pair = Pair(server_calls=calls, greet=False)
        pair.server.dataReceived(frame)
        self.assertEqual(executed, [])
        self.assertTrue(pair.server_side.disconnecting)
        pair = Pair(server_calls=calls)
        pair.server.dataReceived(frame)
        self.assertEqual(executed, [Add(1, 1)])  # the frame is valid

    def test_greeting_deadline(self) -> None:
        """A connection without a greeting is closed."""
        pair = Pair(greet=False)
        pair.client_side.stream.clear()  # the client's hello is lost
        pair.wait(subject.GREETING_TIMEOUT_S - 0.5)
        self.assertEqual(pair.closed, [])
        pair.wait(2)
        self.assertEqual(sorted(pair.closed), ["client", "server"])

    def test_large_greeting(self) -> None:
        """Large frames are not accepted before the greeting."""
        pair = Pair(greet=False)
        pair.server.dataReceived((1025).to_bytes(4, "big"))
        self.assertTrue(pair.server_side.disconnecting)

    def test_other_version(self) -> None:
        """A connection to a peer with another protocol version is closed."""
        pair = Pair(greet=False)
        pair.server.dataReceived(encode_frame(Hello(subject.VERSION + 1)))
        self.assertTrue(pair.server_side.disconnecting)


class LimitTests(SynchronousTestCase):
    def test_bad_frame(self) -> None:
        """An invalid frame closes the connection."""
        pair = Pair()
        pair.client.dataReceived(b"\x00\x00\x00\x01\xc1")
        pair.pump.flush()
        self.assertEqual(sorted(pair.closed), ["client", "server"])

    def test_idle_connection(self) -> None:
        """Heartbeats keep an idle connection open."""
        pair = Pair()
        pair.wait(10 * subject.SILENCE_TIMEOUT_S)
        self.assertEqual(pair.closed, [])

    def test_silence(self) -> None:
        """A connection on which nothing is received is closed."""
        pair = Pair()
        for _ in range(round(subject.SILENCE_TIMEOUT_S * 10) + 20):
            pair.clock.advance(0.1)
            pair.server_side.stream.clear()
        self.assertTrue(pair.client_side.disconnecting)

    def test_peer_that_does_not_read(self) -> None:
        """If the peer does not read, calls fail with RpcBusy, and the connection is closed after a
        while."""
        pair = Pair()
        pair.client.pauseProducing()  # the transport's buffer is full
        for _ in range(3):
            pair.client.notify(Text("x" * (MAX_FRAME_BYTES - 100)))
        self.assertRaises(RpcBusy, pair.client.notify, Text("x"))
        self.failureResultOf(pair.client.call(Add(1, 1), Sum, 1.0), RpcBusy)
        pair.client.resumeProducing()
        pair.client.notify(Text("x"))
        pair.client.pauseProducing()
        for _ in range(round(subject.WRITE_TIMEOUT_S * 10) + 10):
            pair.clock.advance(0.1)
            pair.client.dataReceived(encode_frame(Heartbeat()))
        self.assertTrue(pair.client_side.disconnecting)

    def test_messages_wait_while_the_buffer_is_full(self) -> None:
        """The transport gets them when its buffer is empty, or when the connection is closed."""
        for end in (RpcProtocol.resumeProducing, RpcProtocol.close):
            received: list[Text] = []
            calls = Calls()
            calls.on_notification(Text, partial(_append, received))
            pair = Pair(server_calls=calls)
            pair.client.pauseProducing()
            pair.client.notify(Text("1"))
            pair.client.notify(Text("2"))
            self.assertEqual(pair.client_side.stream, [])
            end(pair.client)
            pair.pump.flush()
            self.assertEqual(received, [Text("1"), Text("2")])

    def test_size_of_answers_is_limited(self) -> None:
        """A connection is closed if the peer makes calls and does not read the answers."""
        calls = Calls()
        calls.on_call(Add, lambda _, __: Text("x" * (MAX_FRAME_BYTES - 100)))
        pair = Pair(server_calls=calls)
        pair.server.pauseProducing()
        for _ in range(5):
            pair.client.call(Add(1, 1), Text, 1.0).addErrback(lambda _: None)
            data = pair.client_side.getOutBuffer()
            if not pair.server_side.disconnecting:
                pair.server.dataReceived(data)
        self.assertTrue(pair.server_side.disconnecting)
        self.assertLessEqual(
            sum(map(len, pair.server_side.stream)), subject.MAX_BACKLOG_BYTES + MAX_FRAME_BYTES
        )
        pair.wait(1)

    def test_peer_address(self) -> None:
        """`peer` is available before the connection is made."""
        connection = Pair().client
        connection.transport = None
        self.assertEqual(connection.peer, "unknown")
        connection.transport = StringTransport()
        self.assertIn(":", connection.peer)


def _append(received: list[Text], _: RpcProtocol, message: Text) -> None:
    received.append(message)
