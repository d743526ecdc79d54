"""Requests in line mode and in raw mode, with both line endings."""

from __future__ import annotations

import inspect
import sys

from hypothesis import given
from hypothesis import strategies as st
from twisted.protocols.basic import LineReceiver
from twisted.trial.unittest import SynchronousTestCase

from penncloud.store.request_receiver import RequestReceiver
from penncloud.store.server.protocol import KeyValueProtocol
from penncloud.store.wire.limits import MAX_HEADER_BYTES
from penncloud.store.wire.messages import CompareAndPut, Get, Malformed, Mutate, Put, PutCell
from tests.store.wire.messages import pieces

_MARKS = st.lists(st.sampled_from([b"\r", b"\n", b";", b"v", b"GET;r;c"]), max_size=5).map(b"".join)
# The longer ones make a line about as long as its limit, or much longer.
_SIZES = st.just(0) | st.integers(MAX_HEADER_BYTES - 30, MAX_HEADER_BYTES + 2) | st.just(20_000)
_VALUES = st.builds(lambda start, size, end: start + b"x" * size + end, _MARKS, _SIZES, _MARKS)


@st.composite
def typed_requests(draw):
    """Draw a request and its bytes, without the production encoder. Each line has either ending."""
    a, b = draw(_VALUES), draw(_VALUES)
    request, *lines = draw(
        st.sampled_from(
            [
                (Get(b"r", b"c"), b"GET;r;c"),
                (Put(b"r", b"c", a), b"PUTV;r;c;%d;%b" % (len(a), a)),
                (CompareAndPut(b"r", b"c", a, b), b"CPUT;r;c;%d;%d;%b;%b" % (len(a), len(b), a, b)),
                (
                    Mutate(b"r", (PutCell(b"a", a), PutCell(b"b", b))),
                    b"MUTA;r;2",
                    b"PUT;a;%d;%b" % (len(a), a),
                    b"PUT;b;%d;%b" % (len(b), b),
                ),
            ]
        )
    )
    return request, b"".join(line + draw(st.sampled_from([b"\n", b"\r\n"])) for line in lines)


def receive(deliveries):
    receiver = RequestReceiver()
    return [request for data in deliveries for request in receiver.feed(data)]


class _Recorder(RequestReceiver):
    def __init__(self):
        super().__init__()
        self.lines, self.raw = [], []

    def lineReceived(self, line):
        self.lines.append(line)
        super().lineReceived(line)

    def rawDataReceived(self, data):
        self.raw.append(data)
        super().rawDataReceived(data)


class ReceiverTests(SynchronousTestCase):
    @given(st.lists(typed_requests(), max_size=4), st.data())
    def test_values_are_exact_in_any_pieces(self, typed, data):
        stream = b"".join(text for _, text in typed)
        expected = [request for request, _ in typed]
        self.assertEqual(receive([stream]), expected)
        self.assertEqual(receive(data.draw(pieces(stream))), expected)
        # Cuts around line endings are the difficult ones.
        self.assertEqual(receive(stream.splitlines(keepends=True)), expected)
        before_lf = stream.replace(b"\n", b"\0\n").split(b"\0")
        self.assertEqual(receive(before_lf), expected)

    @given(_VALUES.filter(lambda value: value[-1:] not in b"\r\n"), st.data())
    def test_size_that_is_too_small_is_fatal(self, value, data):
        stream = b"PUTV;r;c;%d;%b\nGET;r;c\n" % (len(value) - 1, value)
        (error,) = receive(data.draw(pieces(stream)))
        self.assertIsInstance(error, Malformed)
        self.assertEqual((error.code, error.fatal), ("FRAMING", True))

    def test_many_long_values_in_one_piece_need_no_recursion(self):
        # LineReceiver copies the rest of the piece for each value, so a thousand would take many seconds.
        self.addCleanup(sys.setrecursionlimit, sys.getrecursionlimit())
        sys.setrecursionlimit(len(inspect.stack(0)) + 80)
        value = b"x" * (2 * MAX_HEADER_BYTES)
        found = receive([b"PUTV;r;c;%d;%b\n" % (len(value), value) * 100])
        self.assertEqual(found, [Put(b"r", b"c", value)] * 100)

    def test_longest_line_with_either_ending(self):
        for ending in (b"\n", b"\r\n"):
            for excess, code in ((0, "COMMAND"), (1, "LINE")):
                (error,) = receive([b"X" * (MAX_HEADER_BYTES + excess) + ending])
                self.assertEqual(error.code, code)

    def test_modes(self):
        """Text is read in line mode, and binary and long values continue in raw mode."""
        self.assertTrue(issubclass(KeyValueProtocol, RequestReceiver))
        self.assertTrue(issubclass(RequestReceiver, LineReceiver))
        receiver = _Recorder()
        receiver.feed(b"GET;r;c\nPUTV;r;c;4;blue\r\n")
        self.assertEqual((receiver.lines, receiver.raw), ([b"GET;r;c", b"PUTV;r;c;4;blue\r"], []))
        receiver.feed(b"PUTV;r;c;5;a\nb\nc\n")
        receiver.feed(b"PUTV;r;c;10003;" + b"x" * 10_000)
        receiver.feed(b"end\n")
        self.assertEqual(receiver.raw, [b"b\nc\n", b"end\n"])
