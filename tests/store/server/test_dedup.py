"""Tests of the recorded outcomes of mutations: retries, refused ids, limits, encoding."""

from __future__ import annotations

import contextlib
import tracemalloc

from hypothesis import given
from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase

from penncloud.store.server.dedup import (
    MAX_RECORDED_VALUE_BYTES,
    CorruptTable,
    DedupTable,
    ExpiredRequestId,
    FailedComparison,
    Outcome,
    decode_outcome,
    encode_outcome,
    to_outcome,
    to_reply,
)
from penncloud.store.wire.messages import Error, Mismatch, Missing, Ok, OutOfRange

_outcomes = st.one_of(
    st.integers(1, 1000),
    st.builds(
        FailedComparison,
        st.binary(max_size=3),
        st.booleans(),
        st.integers(0, 9),
        st.none() | st.binary(max_size=3),
    ),
    st.sampled_from([b"+OK;5;-1\r\n", b"-RANGE;c;5\r\n"]),
)
_records = st.lists(
    st.tuples(st.sampled_from([b"a", b"b", b"c", b"d"]), st.integers(0, 12), _outcomes), max_size=60
)


class DedupTableTests(SynchronousTestCase):
    def assert_expired(self, table: DedupTable, client: bytes, seq: int) -> None:
        self.assertRaises(ExpiredRequestId, table.find, client, seq)

    def test_find(self) -> None:
        """An outcome is found only under its own id."""
        table = DedupTable()
        table.record(b"me", 5, 17)
        self.assertEqual(table.find(b"me", 5), 17)
        self.assertIsNone(table.find(b"me", 6))
        self.assertIsNone(table.find(b"me", 4))
        self.assertIsNone(table.find(b"you", 5))

    def test_expired_ids(self) -> None:
        """An id whose outcome may have been deleted is refused."""
        table = DedupTable(window=2)
        for seq in (1, 2, 3):
            table.record(b"me", seq, seq * 10)
        self.assert_expired(table, b"me", 1)
        self.assert_expired(table, b"me", 0)
        self.assertEqual((table.find(b"me", 2), table.find(b"me", 3)), (20, 30))

    def test_ids_out_of_order(self) -> None:
        """A recorded id is found even if a higher one has expired."""
        table = DedupTable(window=2)
        for seq in (5, 6, 1):
            table.record(b"me", seq, seq)
        self.assertEqual(table.find(b"me", 1), 1)
        self.assertEqual(table.find(b"me", 6), 6)
        self.assert_expired(table, b"me", 5)

    def test_too_many_outcomes(self) -> None:
        """A client whose outcomes were all deleted is still remembered."""
        table = DedupTable(window=2, max_outcomes=3)
        table.record(b"old", 1, 1)
        table.record(b"mid", 1, 2)
        table.record(b"new", 1, 3)
        table.record(b"new", 2, 4)
        self.assertEqual(len(table), 3)
        self.assert_expired(table, b"old", 1)
        self.assertIsNone(table.find(b"old", 2))
        self.assertEqual(table.find(b"mid", 1), 2)
        table.record(b"old", 2, 5)
        self.assert_expired(table, b"old", 1)

    def test_outcomes_of_inactive_clients_take_little_memory(self) -> None:
        """That holds after a checkpoint and after a restart, and the outcomes are still found."""
        tracemalloc.start()
        self.addCleanup(tracemalloc.stop)
        before = tracemalloc.get_traced_memory()[0]
        table, restored = DedupTable(), DedupTable()
        for number in range(10_000):
            table.record(b"client%d" % (number % 20), number, number + 1)
        restored.restore(table.encode())
        self.assertLess(tracemalloc.get_traced_memory()[0] - before, 2 * 10_000 * 30)
        self.assertEqual([each.find(b"client3", 9_003) for each in (table, restored)], [9_004] * 2)

    def test_too_many_clients(self) -> None:
        """The least recently active client is deleted."""
        table = DedupTable(max_clients=2)
        table.record(b"a", 1, 1)
        table.record(b"b", 1, 2)
        table.record(b"a", 2, 3)
        table.record(b"c", 1, 4)
        self.assertIsNone(table.find(b"b", 1))
        self.assertEqual((table.find(b"a", 1), table.find(b"c", 1)), (1, 4))
        self.assertEqual(len(table), 3)

    @given(_records)
    def test_never_executed_twice(self, records: list[tuple[bytes, int, Outcome]]) -> None:
        """With few clients, each recorded id is found or has expired, and the size is limited."""
        table = DedupTable(window=3, max_outcomes=5, max_clients=4)
        for client, seq, outcome in records:
            table.record(client, seq, outcome)
            self.assertEqual(table.find(client, seq), outcome)
            self.assertLessEqual(len(table), 5)
        for client, seq, _ in records:
            with contextlib.suppress(ExpiredRequestId):
                self.assertIsNotNone(table.find(client, seq))

    @given(_records, _records)
    def test_restore(
        self, before: list[tuple[bytes, int, Outcome]], later: list[tuple[bytes, int, Outcome]]
    ) -> None:
        """A restored table finds and deletes the same outcomes as the original."""
        table, restored = DedupTable(3, 5, 3), DedupTable(3, 5, 3)
        for record in before:
            table.record(*record)
        restored.restore(table.encode())
        for record in later:
            table.record(*record)
            restored.record(*record)
        self.assertEqual(restored.encode(), table.encode())
        self.assertEqual(len(restored), len(table))

    def test_corrupt_table(self) -> None:
        """Invalid bytes raise an error. No bytes are an empty table."""
        table = DedupTable()
        for invalid in (b"\x00", b"junk", DedupTable().encode()[:-1], b"\x92\x01\x02"):
            self.assertRaises(CorruptTable, table.restore, invalid)
        self.assertRaises(CorruptTable, decode_outcome, b"junk")
        table.restore(b"")
        self.assertEqual(len(table), 0)

    def test_table_of_version_0_2(self) -> None:
        """A table that was written before there were counters can be read."""
        encoded = (
            b"\x92\x91\x93\xc4\x02me\xff\x92\x92\x01\x07\x92\x02\x95\xc4\x01c\xc2\x03\xc4\x01v\xc2"
            b"\x91\x92\xc4\x03old\x05"
        )
        table = DedupTable()
        table.restore(encoded)
        self.assertEqual(table.find(b"me", 1), 7)
        self.assertEqual(table.find(b"me", 2), FailedComparison(b"c", False, 3, b"v"))
        self.assert_expired(table, b"old", 5)
        self.assertEqual(table.encode(), encoded)


class OutcomeTests(SynchronousTestCase):
    def test_replies(self) -> None:
        """A recorded outcome gives the first reply again."""
        short = b"v" * MAX_RECORDED_VALUE_BYTES
        for reply in (
            *(Ok(7), Ok(7, sums=(1, -2)), OutOfRange(b"c;", 9), Error("INTEGER", "no")),
            *(Missing(), Mismatch(3, short), Mismatch(3, b""), Mismatch(0, None)),
        ):
            outcome = to_outcome(reply, b"c")
            self.assertEqual(decode_outcome(encode_outcome(outcome)), outcome)
            self.assertEqual(to_reply(outcome, Mismatch(9, b"now")), reply)

    def test_long_value(self) -> None:
        """A long value of a failed comparison is not recorded. The retry gets the present one."""
        outcome = to_outcome(Mismatch(3, b"v" * (MAX_RECORDED_VALUE_BYTES + 1)), b"c")
        self.assertEqual(outcome, FailedComparison(b"c", False, 3, None, True))
        self.assertEqual(to_reply(outcome, Mismatch(4, b"now")), Mismatch(4, b"now"))
