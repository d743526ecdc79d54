"""Data and messages of an earlier version, which this version must read.

`golden/` holds a coordinator's data directory with one log entry of every kind, the state that
results from applying them, and one message of every kind. These files are never rewritten.
"""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any, Final

import msgspec
from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.disks.real_disk import RealDisk
from penncloud.store.coordinator import messages
from penncloud.store.coordinator.commands import Command, SetRecord
from penncloud.store.coordinator.messages import (
    EncodedRaftMessage,
    decode_raft_message,
    encode_raft_message,
)
from penncloud.store.coordinator.raft_store import inspect
from penncloud.store.coordinator.state_machine import StateMachine
from penncloud.store.raft.messages import (
    Appended,
    AppendEntries,
    Entry,
    HardState,
    InstallSnapshot,
    Membership,
    Message,
    ReadAnswer,
    ReadRequest,
    RequestVote,
    SnapshotReceived,
    TimeoutNow,
    Vote,
)

GOLDEN: Final = Path(__file__).parent / "golden"
DOCUMENT: Final[Any] = json.loads((GOLDEN / "messages.json").read_text("utf-8"))
# Message classes that were renamed since.
RENAMED: Final = {
    "WhoIs": "GetStatus",
    "Who": "CoordinatorStatus",
    "Decide": "Execute",
    "Decided": "Executed",
}
MEMBERS: Final = Membership(frozenset({"c1", "c2", "c3"}), frozenset({"c4"}))
ENTRIES: Final = (
    Entry(4, 2, "noop"),
    Entry(5, 2, "command", b"\0\xff"),
    Entry(6, 2, "membership", b"", MEMBERS),
)
RAFT_MESSAGES: Final[tuple[Message, ...]] = (
    RequestVote("c1", "c2", 3, 6, 2, pre=True),
    Vote("c2", "c1", 3, True),
    AppendEntries("c1", "c2", 3, 3, 1, ENTRIES, 2, 9),
    Appended("c2", "c1", 3, False, 4, 9, 2, 1),
    InstallSnapshot("c1", "c2", 3, 6, 2, MEMBERS, 100, b"\0piece", True, 7),
    SnapshotReceived("c2", "c1", 3, 6, 107),
    TimeoutNow("c1", "c2", 3),
    ReadRequest("c2", "c1", 3, 55),
    ReadAnswer("c1", "c2", 3, 55, 6),
)


class GoldenTests(SynchronousTestCase):
    def test_data_directory(self) -> None:
        stored, damages = inspect(RealDisk(str(GOLDEN), None))
        assert stored is not None
        self.assertEqual(damages, [])
        self.assertEqual(stored.hard_state, HardState(2, "coordinator-2"))
        self.assertEqual(stored.snapshot.membership.learners, {"coordinator-3"})
        self.assertEqual(stored.entries[-1].membership, Membership(frozenset({"coordinator-1"})))
        machine, expected = StateMachine(), StateMachine()
        machine.restore(stored.snapshot.data)
        commands: list[Command] = [
            msgspec.msgpack.decode(entry.data, type=Command)
            for entry in stored.entries
            if entry.kind == "command"
        ]
        self.assertEqual({type(one) for one in commands}, set(Command.__args__) - {SetRecord})
        for command in commands:
            machine.apply(command)
        expected.restore((GOLDEN / "state.msgpack").read_bytes())
        self.assertEqual(machine.state, expected.state)

    def test_messages(self) -> None:
        for name, text in DOCUMENT["messages"].items():
            kind = name.split()[0]
            decoded = msgspec.json.decode(text, type=getattr(messages, RENAMED.get(kind, kind)))
            document = json.loads(text)
            self.assertEqual(_without_new_fields(msgspec.to_builtins(decoded), document), document)

    def test_raft_messages(self) -> None:
        for message in RAFT_MESSAGES:
            encoded = msgspec.msgpack.encode(encode_raft_message(message))
            self.assertEqual(encoded.hex(), DOCUMENT["raft"][type(message).__name__])
            received = msgspec.msgpack.decode(encoded, type=EncodedRaftMessage)
            self.assertEqual(decode_raft_message(received), message)

    def test_invalid_raft_messages(self) -> None:
        for encoded in (
            EncodedRaftMessage("Exec", msgspec.Raw(b"\x80")),
            EncodedRaftMessage("Vote", msgspec.Raw(b"\x80")),
            EncodedRaftMessage("Vote", msgspec.Raw(b"\xc1")),
        ):
            with self.assertRaises(ValueError):
                decode_raft_message(encoded)


def _without_new_fields(present: Any, earlier: Any) -> Any:
    """Return `present` without the fields that messages did not have in the `earlier` version."""
    if isinstance(earlier, dict):
        return {key: _without_new_fields(present[key], value) for key, value in earlier.items()}
    if isinstance(earlier, list):
        return [_without_new_fields(*pair) for pair in zip(present, earlier, strict=True)]
    return present
