"""Records in the coordinators' state machine."""

from __future__ import annotations

import msgspec
from twisted.trial.unittest import SynchronousTestCase

from penncloud.store.coordinator.commands import SetRecord
from penncloud.store.coordinator.raft_driver import describe
from penncloud.store.coordinator.state_machine import (
    MAX_RECORD_BYTES,
    MAX_RECORDS_BYTES,
    StateMachine,
)
from penncloud.store.raft.messages import Entry


class RecordTests(SynchronousTestCase):
    def setUp(self):
        self.machine = StateMachine()

    def write(self, name, value, version, request=""):
        result = self.machine.apply(SetRecord(1.0, name, value, version, request))
        return getattr(result, "code", "done")

    def test_a_version_is_not_used_again_after_a_deletion(self):
        self.assertEqual(self.write("a", b"1", 0), "done")
        self.assertEqual(self.write("a", b"2", 0), "STALE")
        self.assertEqual(self.write("a", b"", 1), "done")
        self.assertEqual(self.write("a", b"3", 0), "done")
        self.assertEqual(self.write("a", b"4", 1), "STALE")

    def test_a_repeated_request_has_the_first_result(self):
        self.assertEqual([self.write("a", b"1", 0, "id") for _ in range(2)], ["done", "done"])
        self.assertEqual(self.machine.state.records["a"].version, 1)

    def test_snapshots_have_the_records(self):
        self.write("a", b"1", 0)
        other = StateMachine()
        other.restore(self.machine.snapshot())
        self.assertEqual(other.state, self.machine.state)

    def test_the_size_of_all_is_bounded(self):
        for number in range(MAX_RECORDS_BYTES // MAX_RECORD_BYTES):
            self.assertEqual(self.write(f"{number:03}", bytes(MAX_RECORD_BYTES - 3), 0), "done")
        self.assertEqual(self.write("more", b"1", 0), "TOO_MANY")
        self.assertEqual(self.write("000", b"", 1), "done")
        self.assertEqual(self.write("more", b"1", 0), "done")

    def test_inspection_of_the_log_shows_no_value(self):
        data = msgspec.msgpack.encode(SetRecord(1.0, "a", b"secret", 0))
        self.assertIn('"value":""', describe(Entry(1, 1, "command", data)))
