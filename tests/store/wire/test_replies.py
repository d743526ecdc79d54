"""Tests of the reply format."""

from __future__ import annotations

from io import BytesIO
from random import Random

from hypothesis import given
from hypothesis.strategies import lists, sampled_from
from twisted.trial.unittest import SynchronousTestCase

from penncloud.store.wire.limits import (
    MAX_GET_CELLS,
    MAX_SCAN_CELLS,
    MAX_TEXT_BYTES,
    MAX_VALUE_BYTES,
)
from penncloud.store.wire.messages import (
    At,
    Busy,
    CellLine,
    Cells,
    Changed,
    Error,
    Malformed,
    Mismatch,
    Missing,
    Moved,
    Ok,
    OutOfRange,
    Reply,
    TabletLine,
    Tablets,
    Unknown,
    Value,
)
from penncloud.store.wire.replies import ReplyDecoder, encode_reply


class ExampleTests(SynchronousTestCase):
    def check(self, line: bytes, reply: Reply) -> None:
        self.assertEqual(encode_reply(reply), line)
        self.assertEqual(ReplyDecoder().feed(line), [reply])

    def test_all_replies(self) -> None:
        self.check(b"+OK;7\r\n", Ok(7))
        self.check(b"+OK;7;local\r\n", Ok(7, local=True))
        self.check(b"+OK;7;5;-12\r\n", Ok(7, sums=(5, -12)))
        self.check(b"+OK;7;local;5\r\n", Ok(7, local=True, sums=(5,)))
        self.check(b"+VAL;7;4;a\r\nb\r\n", Value(7, b"a\r\nb"))
        self.check(b"-MISSING\r\n", Missing())
        self.check(b"-MISMATCH;7;1;x\r\n", Mismatch(7, b"x"))
        self.check(b"-MISMATCH;0;-1;\r\n", Mismatch(0, None))
        self.check(b"-RANGE;c%3B;-5\r\n", OutOfRange(b"c;", -5))
        self.check(b"-MOVED;127.0.0.1:8700;3\r\n", Moved("127.0.0.1:8700", 3))
        self.check(b"-MOVED;;3\r\n", Moved("", 3))
        self.check(b"-BUSY;50\r\n", Busy(50))
        self.check(b"-UNKNOWN\r\n", Unknown())
        self.check(b"-ERR;FORMAT;a; b\r\n", Error("FORMAT", "a; b"))
        self.check(b"+AT;2;3;127.0.0.1:8700\r\n", At(2, 3, "127.0.0.1:8700"))
        self.check(b"!CHANGED;r%3B;9\r\n", Changed(b"r;", 9))
        cells = (CellLine(b"r", b"c%", 1, 10, b"\r\n"), CellLine(b"r", b"d", 2, 0, b""))
        self.check(b"+CELLS;2;1\r\nr;c%25;1;10;2;\r\n\r\nr;d;2;0;0;\r\n", Cells(cells, True))
        tablets = (TabletLine(1, 0, 9, 4, "h:1"), TabletLine(2, 9, 12, 5, ""))
        self.check(b"+MAP;3;2\r\n1;0;9;4;h:1\r\n2;9;12;5;\r\n", Tablets(3, tablets))

    @given(lists(sampled_from([1, 2, 4095, 4096, 49_988, 50_000]), min_size=1))
    def test_large_values_in_pieces(self, sizes: list[int]) -> None:
        replies = [Value(1, Random(seed).randbytes(100_000)) for seed in range(2)]
        stream = BytesIO(b"".join(map(encode_reply, replies)))
        decoder = ReplyDecoder()
        pieces = [*map(stream.read, sizes), stream.read()]
        self.assertEqual([each for piece in pieces for each in decoder.feed(piece)], replies)
        self.assertEqual((decoder._unread, decoder._partial), (b"", None))

    def test_text_of_errors(self) -> None:
        """The text of an error is one line of limited length."""
        (reply,) = ReplyDecoder().feed(encode_reply(Error("FORMAT", "a\r\n+OK;1\r\n\u20ac" * 999)))
        assert isinstance(reply, Error)
        self.assertEqual(len(reply.text), MAX_TEXT_BYTES)
        self.assertEqual(reply.text[:12], "a  +OK;1  ?a")


class FaultyServerTests(SynchronousTestCase):
    """Every error in a reply is fatal."""

    def test_invalid_replies(self) -> None:
        for line in (
            *(b"\r\n", b"OK;1\r\n", b"+OK\r\n", b"+OK;x\r\n", b"+OK;1;x\r\n", b"-BUSY;\r\n"),
            *(b"+OK;1;2;local\r\n", b"-RANGE;c\r\n", b"-RANGE;c;x\r\n"),
            *(b"+VAL\r\n", b"+VAL;1\r\n", b"+VAL;1;x;y\r\n", b"+VAL;1;1;xyz\r\n"),
            *(b"-MISMATCH;0\r\n", b"-MISMATCH;0;-1;x\r\n", b"-MISMATCH;x;1;y\r\n"),
            *(b"-MOVED;\xff;1\r\n", b"!CHANGED;%;1\r\n", b"-ERR\r\n", b"-ERR;\xff;x\r\n"),
            *(b"+CELLS;1\r\n", b"+CELLS;1;0\r\nr;c\r\n", b"+MAP;1\r\n", b"+MAP;1;1\r\n1;2\r\n"),
            b"+VAL;1;%d;" % (MAX_VALUE_BYTES + 1),
            b"+CELLS;%d;0\r\n" % (MAX_SCAN_CELLS + MAX_GET_CELLS + 1),
            b"+MAP;1;99999999\r\n",
        ):
            decoder = ReplyDecoder()
            found = decoder.feed(b"+OK;1\r\n" + line + b"+OK;2\r\n")
            self.assertEqual(len(found), 2, line)
            assert isinstance(found[1], Malformed), line
            self.assertTrue(found[1].fatal)
            self.assertEqual(decoder.feed(b"+OK;3\r\n"), [])
