"""Tests of messages at their limits. Each is decoded as a whole, and in small pieces."""

from __future__ import annotations

from typing import Any

from hypothesis import given
from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase

from penncloud.store.request_receiver import RequestReceiver
from penncloud.store.wire.limits import (
    MAX_CLIENT_BYTES,
    MAX_COL_BYTES,
    MAX_COUNTER,
    MAX_MUTATIONS,
    MAX_PREFIX_BYTES,
    MAX_ROW_BYTES,
    MAX_TRACE_BYTES,
    MAX_VALUE_BYTES,
)
from penncloud.store.wire.messages import (
    AddToCell,
    AppendCell,
    CellLine,
    Cells,
    Changed,
    DeleteCell,
    Get,
    GetMany,
    IfValue,
    IfVersion,
    Malformed,
    Map,
    Missing,
    Mutate,
    Ok,
    Put,
    PutCell,
    Range,
    Reply,
    Request,
    RequestId,
    Scan,
    TraceId,
    Value,
)
from penncloud.store.wire.replies import ReplyDecoder
from penncloud.store.wire.requests import encode_request

_FIELDS = st.sampled_from([b"r", b"a b", b"%41", b"%", b"\x7f", b"\x1f", b"~", b"", b"0", b"7"])


class DecoderTestCase(SynchronousTestCase):
    decoder: Any

    def decode(self, data: bytes) -> list[Any]:
        """Return the messages, and check that they are the same if the data arrives in pieces."""
        decoder, size = self.decoder(), 1 + len(data) // 500
        pieces = [data[at : at + size] for at in range(0, len(data), size)]
        found = [message for piece in pieces for message in decoder.feed(piece)]
        self.assertEqual(self.decoder().feed(data), found)
        return found

    def assert_decoded(self, data: bytes, message: Request | Reply) -> None:
        self.assertEqual(self.decode(data), [message])

    def assert_not_decoded(self, data: bytes) -> None:
        self.assertIn([type(each) for each in self.decode(data)], ([], [Malformed]), data[:50])


class RequestTests(DecoderTestCase):
    decoder = RequestReceiver

    def test_largest_fields(self) -> None:
        row, col = b"r" * MAX_ROW_BYTES, b"~" * MAX_COL_BYTES
        self.assert_decoded(b"GET;%b;%b\r\n" % (row, col), Get(row, col))
        self.assert_decoded(b"PUTV;%b;%b;5;\r\n;\r\n\r\n" % (row, col), Put(row, col, b"\r\n;\r\n"))
        self.assert_decoded(b"PUTV;r;c;0;\r\n", Put(b"r", b"c", b""))
        value = b"v" * MAX_VALUE_BYTES
        self.assert_decoded(b"PUTV;r;c;%d;%b\r\n" % (len(value), value), Put(b"r", b"c", value))
        client = b"c" * MAX_CLIENT_BYTES
        request_id = RequestId(client, MAX_COUNTER)
        self.assert_decoded(b"RQID;%b;%d\r\n" % (client, MAX_COUNTER), request_id)
        self.assert_decoded(
            b"TRAC;%b\r\n" % (b"t" * MAX_TRACE_BYTES), TraceId(b"t" * MAX_TRACE_BYTES)
        )

    def test_reads_and_escaped_names(self) -> None:
        name = bytes(range(256)) + b"=41 =\r\n_"
        for request in (
            Get(name, name),
            Put(name, name, b"%41"),
            GetMany(name, (name, b"c"), 5, (Range(b"", name, 7),)),
            Scan(name, name, b"", 10),
            Scan(b"r", b"", b"z", 10, reverse=True, max_value=0),
            Mutate(name, (AddToCell(name, 1), AppendCell(name, b"%41", name), DeleteCell(name))),
        ):
            self.assert_decoded(encode_request(request), request)

    def test_mutations(self) -> None:
        operations = (
            IfVersion(b"a", 0),
            IfVersion(b"z", MAX_COUNTER),
            IfValue(b"b", b"\r\n"),
            AddToCell(b"n", -3),
            AddToCell(b"m", 2, 10),
            AppendCell(b"", b"x;y"),
            AppendCell(b"p" * MAX_PREFIX_BYTES, b"", b"n"),
            PutCell(b"c" * MAX_COL_BYTES, b"v" * 1000),
            DeleteCell(b"d"),
        )
        for count in range(1, len(operations) + 1):
            request = Mutate(b"row", operations[:count])
            self.assert_decoded(encode_request(request), request)
        most = Mutate(b"r" * MAX_ROW_BYTES, (DeleteCell(b"c"),) * MAX_MUTATIONS)
        self.assert_decoded(encode_request(most), most)

    def test_incomplete_and_invalid_mutations(self) -> None:
        for data in (
            b"MUTA;r;0\r\n",
            b"MUTA;r;2\r\nDEL;c\r\n",
            b"MUTA;r;1\r\nDEL;%3\r\n",
            b"MUTA;r;1\r\nDEL;c;d\r\n",
            b"MUTA;r;1\r\nPUT;c;2;vv\r",
            b"MUTA;r;1\r\nPUT;c;1;vv\r\n",
            b"MUTA;r;1\r\nIFV;c;%d\r\n" % (MAX_COUNTER + 1),
            b"MUTA;r;1\r\nAPP;%b;1;v\r\n" % (b"p" * (MAX_PREFIX_BYTES + 1)),
            b"MUTA;r;1\r\nAPN;p;n;1;v\r\n",
            b"MUTA;r;%d\r\n" % (MAX_MUTATIONS + 1) + b"DEL;c\r\n" * (MAX_MUTATIONS + 1),
            b"MUTA;r;5\r\n" + (b"PUT;c;%d;" % 2**20 + b"v" * 2**20 + b"\r\n") * 5,
        ):
            self.assert_not_decoded(data)

    def test_incomplete_and_invalid_messages(self) -> None:
        for data in (
            b"GET;%b;c\r\n" % (b"r" * (MAX_ROW_BYTES + 1)),
            b"GET;r;%b\r\n" % (b"c" * (MAX_COL_BYTES + 1)),
            b"GET;r%3;c\r\n",
            b"GETM;r;;0;2;c\r\n",
            b"GETM;r;;0;2;c;\r\n",
            b"SCAN;r;;\r\n",
            b"SCAN;r;;;0\r\n",
            b"GET;r;c;d\r\n",
            b"GET;;c\r\n",
            b"GET;r;c\r",
            b"get;r;c\r\n",
            b"PUTV;r;c;4;vv\r\n",
            b"PUTV;r;c;1;vv\r\n",
            b"PUTV;r;c;-1;v\r\n",
            b"PUTV;r;c;2;vv\r",
            b"PUTV;r;c;%d;" % (MAX_VALUE_BYTES + 1) + b"v" * (MAX_VALUE_BYTES + 1) + b"\r\n",
            b"RQID;c;%d\r\n" % (MAX_COUNTER + 1),
            b"RQID;%b;1\r\n" % (b"c" * (MAX_CLIENT_BYTES + 1)),
            b"TRAC;%b\r\n" % (b"t" * (MAX_TRACE_BYTES + 1)),
        ):
            self.assert_not_decoded(data)

    def test_pipelined_requests(self) -> None:
        found = self.decode(b"GET;r;c\r\nTRAC;t\r\nMAP\r\nGET;r;c\r\n")
        self.assertEqual(found, [Get(b"r", b"c"), TraceId(b"t"), Map(), Get(b"r", b"c")])

    def test_value_after_a_name_with_carriage_return(self) -> None:
        """The value of an invalid request is not taken for a request."""
        self.assert_not_decoded(b"PUTV;r\r;c;5;\r\nMAP\r\n")

    @given(
        st.lists(
            st.tuples(
                st.sampled_from(
                    [b"GET", b"PUTV", b"RQID", b"TRAC", b"MUTA", b"ADD", b"DEL", b"PUT"]
                ),
                _FIELDS,
                _FIELDS,
            )
        )
    )
    def test_any_lines_in_pieces(self, lines: list[tuple[bytes, bytes, bytes]]) -> None:
        data = b"".join(b";".join(line) + b"\r\n" for line in lines)
        self.decode(data)


class ReplyTests(DecoderTestCase):
    decoder = ReplyDecoder

    def test_smallest_and_largest_fields(self) -> None:
        value = b"v" * MAX_VALUE_BYTES
        for data, reply in (
            (b"+OK;%d\r\n" % MAX_COUNTER, Ok(MAX_COUNTER)),
            (b"-MISSING\r\n", Missing()),
            (b"+OK;1;local\r\n", Ok(1, local=True)),
            (b"!CHANGED;r;1\r\n", Changed(b"r", 1)),
            (b"+OK;7;-1;2\r\n", Ok(7, sums=(-1, 2))),
            (b"+CELLS;0;0\r\n", Cells((), False)),
            (b"+VAL;7;0;\r\n", Value(7, b"")),
            (b"+VAL;7;2;\r\n\r\n", Value(7, b"\r\n")),
            (b"+VAL;%d;%d;%b\r\n" % (MAX_COUNTER, len(value), value), Value(MAX_COUNTER, value)),
        ):
            self.assert_decoded(data, reply)

    def test_incomplete_and_invalid_messages(self) -> None:
        for data in (
            b"+OK;%d\r\n" % (MAX_COUNTER + 1),
            b"+OK;\r\n",
            b"+OK;1\r",
            b"-MISSING;\r\n",
            b"+VAL;7;3;vv\r\n",
            b"+VAL;7;1;vv\r\n",
            b"+VAL;%d;1;v\r\n" % (MAX_COUNTER + 1),
            b"+VAL;1;%d;" % (MAX_VALUE_BYTES + 1) + b"v" * (MAX_VALUE_BYTES + 1) + b"\r\n",
        ):
            self.assert_not_decoded(data)

    @given(
        st.lists(st.sampled_from([b"+OK;1", b"+VAL;1;1;v", b"-MISSING", b"-BUSY;5", b"+VAL;1;2;v"]))
    )
    def test_any_lines_in_pieces(self, lines: list[bytes]) -> None:
        data = b"".join(line + b"\r\n" for line in lines)
        self.decode(data)

    def test_cells(self) -> None:
        data = b"+CELLS;2;1\r\nr%3B;a b;7;9;3;\r\n;\r\ns;%00;8;0;0;\r\n"
        cells = CellLine(b"r;", b"a b", 7, 9, b"\r\n;"), CellLine(b"s", b"\0", 8, 0, b"")
        self.assert_decoded(data, Cells(cells, True))
        for end in range(len(data)):
            self.assertEqual(self.decode(data[:end]), [])
        for refused in (b"%4;c;1;1;0;\r\n", b"r;c;1;1;0;xx", b"r;c;9%b;1;0;\r\n" % (b"9" * 18)):
            self.assert_not_decoded(b"+CELLS;1;0\r\n" + refused)

    @given(st.lists(st.tuples(_FIELDS, _FIELDS, _FIELDS, _FIELDS), max_size=4), st.integers(0, 80))
    def test_any_cells_in_pieces(self, cells: list[tuple[bytes, ...]], split: int) -> None:
        data = b"+CELLS;%d;0\r\n" % len(cells)
        data += b"".join(b"%b;%b;%b;1;%b;value12\r\n" % each for each in cells)
        decoder = ReplyDecoder()
        self.assertEqual(decoder.feed(data[:split]) + decoder.feed(data[split:]), self.decode(data))
