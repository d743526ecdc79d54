"""Tests of the request format: examples, limits and errors."""

from __future__ import annotations

from twisted.trial.unittest import SynchronousTestCase

from penncloud.store.request_receiver import RequestReceiver
from penncloud.store.wire.limits import (
    MAX_CLIENT_BYTES,
    MAX_COL_BYTES,
    MAX_COUNTER,
    MAX_DISCARD_BYTES,
    MAX_GET_CELLS,
    MAX_GET_RANGES,
    MAX_HEADER_BYTES,
    MAX_MUTATION_BYTES,
    MAX_MUTATIONS,
    MAX_PREFIX_BYTES,
    MAX_ROW_BYTES,
    MAX_SCAN_CELLS,
    MAX_TRACE_BYTES,
    MAX_VALUE_BYTES,
)
from penncloud.store.wire.messages import (
    AddToCell,
    AppendCell,
    CompareAndPut,
    CompareVersionAndPut,
    Delete,
    DeleteCell,
    Get,
    GetMany,
    IfValue,
    IfVersion,
    Malformed,
    Map,
    Mutate,
    Put,
    PutCell,
    Range,
    Request,
    RequestId,
    Scan,
    ScanTablet,
    TraceId,
    Unwatch,
    Watch,
    Where,
)
from penncloud.store.wire.requests import encode_request
from tests.store.wire.buffers import buffered_bytes

GOOD = Get(b"r", b"c")
GOOD_LINE = b"GET;r;c\r\n"


class ExampleTests(SynchronousTestCase):
    def check(self, line: bytes, request: Request) -> None:
        self.assertEqual(RequestReceiver().feed(line), [request])
        self.assertEqual(encode_request(request), line)

    def test_basic_commands(self) -> None:
        self.check(b"GET;r;c\r\n", Get(b"r", b"c"))
        self.check(b"PUTV;r;c;5;a;\r\nb\r\n", Put(b"r", b"c", b"a;\r\nb"))
        self.check(b"CPUT;r;c;1;2;x;yz\r\n", CompareAndPut(b"r", b"c", b"x", b"yz"))
        self.check(b"DELE;r;c\r\n", Delete(b"r", b"c"))

    def test_other_commands(self) -> None:
        self.check(b"CPUV;r;c;0;1;x\r\n", CompareVersionAndPut(b"r", b"c", 0, b"x"))
        self.check(b"RQID;me;7\r\n", RequestId(b"me", 7))
        self.check(b"TRAC;0af3-1\r\n", TraceId(b"0af3-1"))
        self.check(b"SCAN;r;a;;10\r\n", Scan(b"r", b"a", b"", 10))
        self.check(b"SCANR;r;;z;10;64\r\n", Scan(b"r", b"", b"z", 10, True, 64))
        self.check(b"SCANT;3;;;100;256\r\n", ScanTablet(3, b"", b"", 100, 256))
        self.check(b"WATCH;r\r\n", Watch(b"r"))
        self.check(b"UNWATCH;r\r\n", Unwatch(b"r"))
        self.check(b"WHERE;r;c\r\n", Where(b"r", b"c"))
        self.check(b"MAP\r\n", Map())
        self.check(
            b"MUTA;r;5\r\nIFV;a;0\r\nIFE;b;1;x\r\nPUT;a;2;\r\n\r\nAPP;p/;0;\r\nDEL;b\r\n",
            Mutate(
                b"r",
                (
                    IfVersion(b"a", 0),
                    IfValue(b"b", b"x"),
                    PutCell(b"a", b"\r\n"),
                    AppendCell(b"p/", b""),
                    DeleteCell(b"b"),
                ),
            ),
        )

    def test_counters(self) -> None:
        self.check(
            b"MUTA;r;4\r\nADD;n;1\r\nADD;q%3B;-5;100\r\nAPN;p/;n;2;\r\n\r\nAPN;;q%3B;0;\r\n",
            Mutate(
                b"r",
                (
                    AddToCell(b"n", 1),
                    AddToCell(b"q;", -5, 100),
                    AppendCell(b"p/", b"\r\n", b"n"),
                    AppendCell(b"", b"", b"q;"),
                ),
            ),
        )

    def test_percent_encoding(self) -> None:
        """Only bytes that need it are encoded. Lower-case digits are accepted."""
        self.check(b"GET;user/a b;%00%25%3B%FF\r\n", Get(b"user/a b", b"\x00%;\xff"))
        self.assertEqual(RequestReceiver().feed(b"GET;%3b;%41\r\n"), [Get(b";", b"A")])


class ErrorTests(SynchronousTestCase):
    def assert_error(self, wrong: bytes, code: str) -> None:
        """Check that an invalid request gives an error with this code, and does not affect others."""
        for deliveries in ([GOOD_LINE + wrong + GOOD_LINE], [GOOD_LINE, wrong, GOOD_LINE]):
            decoder = RequestReceiver()
            found = [message for delivery in deliveries for message in decoder.feed(delivery)]
            self.assertEqual(len(found), 3, found)
            first, middle, last = found
            self.assertEqual((first, last), (GOOD, GOOD))
            assert isinstance(middle, Malformed)
            self.assertEqual((middle.code, middle.fatal), (code, False), middle)

    def assert_fatal(self, wrong: bytes, code: str) -> None:
        """Check that an invalid request gives a fatal error, and that later data is ignored."""
        decoder = RequestReceiver()
        found = decoder.feed(GOOD_LINE + wrong + GOOD_LINE)
        self.assertEqual(len(found), 2, found)
        assert isinstance(found[1], Malformed)
        self.assertEqual((found[0], found[1].code, found[1].fatal), (GOOD, code, True))
        self.assertEqual(decoder.feed(GOOD_LINE), [])
        self.assertEqual(buffered_bytes(decoder), 0)

    def test_unknown_commands(self) -> None:
        """Unknown and lower-case commands are errors."""
        for line in (b"\r\n", b"get;r;c\r\n", b"HELLO\r\n", b"HELLO;a;b;c\r\n", b"PUT;c;1;x\r\n"):
            self.assert_error(line, "COMMAND")

    def test_wrong_number_of_fields(self) -> None:
        lines = (b"GET;r", b"GET", b"GET;r;c;d", b"MAP;", b"SCAN;r;;", b"SCAN;r;;;1;2;3", b"WATCH")
        for line in (*lines, b"PUTV", b"PUTV;r", b"PUTV;r;c", b"PUTV;r;c;3", b"CPUT;r;c;1"):
            self.assert_error(line + b"\r\n", "FORMAT")
        self.assert_error(b"MUTA\r\n", "FORMAT")

    def test_invalid_names(self) -> None:
        """Empty, over-long and wrongly encoded names are errors."""
        for row in (b"", b"a" * (MAX_ROW_BYTES + 1), b"%", b"%4", b"%zz", b"\x80", b"\t"):
            self.assert_error(b"GET;" + row + b";c\r\n", "FORMAT")
            self.assert_error(b"PUTV;" + row + b";c;2;\r\n\r\n", "FORMAT")
        longest = Get(b"\xff" * MAX_ROW_BYTES, b"\x00" * MAX_COL_BYTES)
        self.assertEqual(RequestReceiver().feed(encode_request(longest)), [longest])

    def test_invalid_numbers(self) -> None:
        """Numbers are decimal, without sign, and at most 2^63 - 1."""
        for text in (b"", b"-1", b"+1", b"1 ", b"0x1", b"%d" % (MAX_COUNTER + 1), b"9" * 30):
            self.assert_error(b"RQID;me;" + text + b"\r\n", "FORMAT")
        top = RequestId(b"c" * MAX_CLIENT_BYTES, MAX_COUNTER)
        self.assertEqual(RequestReceiver().feed(encode_request(top)), [top])
        self.assert_error(b"TRAC;" + b"t" * (MAX_TRACE_BYTES + 1) + b"\r\n", "FORMAT")
        self.assert_error(b"RQID;" + b"c" * (MAX_CLIENT_BYTES + 1) + b";1\r\n", "FORMAT")

    def test_scan_limits(self) -> None:
        """The limit of a scan is 1 to MAX_SCAN_CELLS."""
        for limit in (0, MAX_SCAN_CELLS + 1):
            self.assert_error(b"SCAN;r;;;%d\r\n" % limit, "FORMAT")
            self.assert_error(b"SCANT;1;;;%d;0\r\n" % limit, "FORMAT")

    def test_get_many_limits(self) -> None:
        """GETM needs a column or a range, and the number of both and of their cells is limited."""
        some = Range(b"", b"", MAX_SCAN_CELLS // MAX_GET_RANGES)
        largest = GetMany(
            b"r", (b";" * MAX_COL_BYTES,) * MAX_GET_CELLS, 0, (some,) * MAX_GET_RANGES
        )
        self.assertEqual(RequestReceiver().feed(encode_request(largest)), [largest])
        for invalid in (
            GetMany(b"r", ()),
            GetMany(b"r", (b"c", b"")),
            GetMany(b"r", (b"c",) * (MAX_GET_CELLS + 1)),
            GetMany(b"r", (), None, (Range(b"", b"", 1),) * (MAX_GET_RANGES + 1)),
            GetMany(b"r", (), None, (some, Range(b"", b"", MAX_SCAN_CELLS))),
        ):
            self.assert_error(encode_request(invalid), "FORMAT")
        self.assert_error(b"GETM;r;;1;3;a;b\r\n", "FORMAT")

    def test_scan_after_longest_column(self) -> None:
        """The start of a scan can be one byte longer than a column, to continue after the longest one."""
        scan = Scan(b"r", b"c" * MAX_COL_BYTES + b"\x00", b"", 1)
        self.assertEqual(RequestReceiver().feed(encode_request(scan)), [scan])
        self.assert_error(encode_request(Scan(b"r", b"c" * (MAX_COL_BYTES + 2), b"", 1)), "FORMAT")

    def test_length_of_prefix(self) -> None:
        """The prefix of an appended cell leaves room for the version."""
        fits = Mutate(b"r", (AppendCell(b"p" * MAX_PREFIX_BYTES, b""),))
        self.assertEqual(RequestReceiver().feed(encode_request(fits)), [fits])
        wrong = Mutate(b"r", (AppendCell(b"p" * (MAX_PREFIX_BYTES + 1), b""),))
        self.assert_error(encode_request(wrong), "FORMAT")

    def test_numbers_of_additions(self) -> None:
        """Numbers of ADD can have a sign, and have at most 64 bits."""
        for text in (b"", b"+1", b"--1", b"1.0", b"%d" % (MAX_COUNTER + 1), b"-%d" % 2**63):
            self.assert_error(b"MUTA;r;1\r\nADD;c;" + text + b"\r\n", "FORMAT")
            self.assert_error(b"MUTA;r;1\r\nADD;c;1;" + text + b"\r\n", "FORMAT")
        lowest = Mutate(b"r", (AddToCell(b"c", -MAX_COUNTER, -MAX_COUNTER),))
        self.assertEqual(RequestReceiver().feed(encode_request(lowest)), [lowest])

    def test_append_without_addition(self) -> None:
        """The counter of APN must be the column of an earlier ADD."""
        self.assert_error(b"MUTA;r;1\r\nAPN;p;c;1;v\r\n", "FORMAT")
        self.assert_error(b"MUTA;r;2\r\nAPN;p;c;1;v\r\nADD;c;1\r\n", "FORMAT")

    def test_longest_line(self) -> None:
        """The longest line is accepted even if CRLF arrives later."""
        line = b"X" * MAX_HEADER_BYTES
        self.assert_error(line + b"\r\n", "COMMAND")
        decoder = RequestReceiver()
        self.assertEqual(decoder.feed(line), [])
        self.assertEqual(decoder.feed(b"\r"), [])
        self.assertEqual(len(decoder.feed(b"\n")), 1)

    def test_line_too_long(self) -> None:
        """A line that is too long is a fatal error."""
        self.assert_fatal(b"X" * (MAX_HEADER_BYTES + 2), "LINE")
        self.assert_fatal(b"GET;" + b"X" * (MAX_HEADER_BYTES + 2), "LINE")
        decoder = RequestReceiver()
        found = [m for _ in range(MAX_HEADER_BYTES + 2) for m in decoder.feed(b"X")]
        self.assertEqual([isinstance(m, Malformed) and m.code for m in found], ["LINE"])

    def test_framing_errors(self) -> None:
        """Errors are fatal if the start of the next request is unknown."""
        self.assert_fatal(b"PUTV;r;c;x;abc\r\n", "SIZE")
        self.assert_fatal(b"PUTV;r;c;-1;\r\n", "SIZE")
        self.assert_fatal(b"PUTV;r;c;2;abc\r\n", "FRAMING")
        self.assert_fatal(b"CPUT;r;c;1;1;ab;c\r\n", "FRAMING")
        self.assert_fatal(b"MUTA;r;x\r\nDEL;c\r\n", "SIZE")
        self.assert_fatal(b"MUTA;r;0\r\n", "LIMIT")
        self.assert_fatal(b"MUTA;r;%d\r\n" % (MAX_MUTATIONS + 1), "LIMIT")
        self.assert_fatal(b"MUTA;r\r\n", "FORMAT")
        self.assert_fatal(b"MUTA;r;1\r\nGET;c\r\n", "COMMAND")
        self.assert_fatal(b"MUTA;r;1\r\nPUT\r\n", "COMMAND")
        self.assert_fatal(b"MUTA;r;1\r\nPUT;c\r\n", "FORMAT")
        self.assert_fatal(b"MUTA;r;1\r\nAPN;p;c\r\n", "FORMAT")
        self.assert_fatal(b"MUTA;r;1\r\nADD;c\r\n", "COMMAND")

    def test_value_longer_than_its_size(self) -> None:
        """Excess bytes of a value are not parsed as a request."""
        self.assert_fatal(b"PUTV;r;c;1;a;GET;r;c\r\n", "FRAMING")


class LargeValueTests(SynchronousTestCase):
    def feed_value(self, decoder: RequestReceiver, size: int) -> list[Request | Malformed]:
        found: list[Request | Malformed] = []
        piece = b"v" * 65536
        while size:
            found += decoder.feed(piece[:size])
            size -= min(size, len(piece))
            self.assertLessEqual(buffered_bytes(decoder), MAX_VALUE_BYTES + 2)
        return found

    def test_largest_value(self) -> None:
        decoder = RequestReceiver()
        decoder.feed(b"PUTV;r;c;%d;" % MAX_VALUE_BYTES)
        self.assertEqual(self.feed_value(decoder, MAX_VALUE_BYTES), [])
        (put,) = decoder.feed(b"\r\n")
        assert isinstance(put, Put)
        self.assertEqual(len(put.value), MAX_VALUE_BYTES)

    def test_value_too_large(self) -> None:
        """A value that is too large is skipped without buffering it, and is not a fatal error."""
        decoder = RequestReceiver()
        decoder.feed(b"PUTV;r;c;%d;" % (MAX_VALUE_BYTES * 5))
        self.assertEqual(self.feed_value(decoder, MAX_VALUE_BYTES * 5), [])
        self.assertEqual(buffered_bytes(decoder), 0)
        wrong, good = decoder.feed(b"\r\n" + GOOD_LINE)
        assert isinstance(wrong, Malformed)
        self.assertEqual((wrong.code, wrong.fatal, good), ("FORMAT", False, GOOD))

    def test_value_too_large_in_comparison(self) -> None:
        """Both values of CPUT are skipped if one is too large."""
        for sizes in ((MAX_VALUE_BYTES + 1, 3), (3, MAX_VALUE_BYTES + 1)):
            decoder = RequestReceiver()
            decoder.feed(b"CPUT;r;c;%d;%d;" % sizes)
            self.assertEqual(self.feed_value(decoder, sizes[0]), [])
            decoder.feed(b";")
            self.assertEqual(self.feed_value(decoder, sizes[1]), [])
            wrong, good = decoder.feed(b"\r\n" + GOOD_LINE)
            assert isinstance(wrong, Malformed)
            self.assertEqual((wrong.fatal, good), (False, GOOD))

    def test_value_too_large_to_skip(self) -> None:
        """Values beyond MAX_DISCARD_BYTES are a fatal error."""
        for size in (MAX_DISCARD_BYTES + 1, MAX_COUNTER):
            (lost,) = RequestReceiver().feed(b"PUTV;r;c;%d;" % size)
            assert isinstance(lost, Malformed)
            self.assertEqual((lost.code, lost.fatal), ("SIZE", True))

    def test_mutation_too_large(self) -> None:
        """The total size of the values of a MUTA is limited."""
        count = MAX_MUTATION_BYTES // MAX_VALUE_BYTES + 1
        decoder = RequestReceiver()
        decoder.feed(b"MUTA;r;%d\r\n" % count)
        found: list[Request | Malformed] = []
        for index in range(count):
            decoder.feed(b"PUT;c%d;%d;" % (index, MAX_VALUE_BYTES))
            self.feed_value(decoder, MAX_VALUE_BYTES)
            found += decoder.feed(b"\r\n")
        (wrong,) = found
        assert isinstance(wrong, Malformed)
        self.assertFalse(wrong.fatal)
        self.assertEqual(decoder.feed(GOOD_LINE), [GOOD])

    def test_invalid_sub_operation(self) -> None:
        """After an invalid sub-operation the others are skipped, and the next request is found."""
        decoder = RequestReceiver()
        head = b"MUTA;r;3\r\nPUT;a;1;x\r\n"
        for wrong in (b"DEL;%zz\r\n", b"IFV;c;x\r\n", b"PUT;;1;x\r\n", b"IFE;\x80;1;x\r\n"):
            found = decoder.feed(head + wrong + b"PUT;b;1;y\r\n" + GOOD_LINE)
            self.assertEqual(len(found), 2, found)
            assert isinstance(found[0], Malformed)
            self.assertEqual((found[0].code, found[0].fatal, found[1]), ("FORMAT", False, GOOD))
