"""Makes a stopped coordinator the only one of its group, after the machines with the majority were lost.

This is outside the rules of Raft: it is safe only if the other coordinators never run again. The log of this
one may lack the last changes that they made. So the counters jump past anything that a server can have seen.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import Final

import msgspec

from penncloud.rpc.registration import Identity
from penncloud.store.coordinator.commands import Command, ForgetCoordinator, ForgetNode, SetRecord
from penncloud.store.coordinator.invitations import bar_machine
from penncloud.store.coordinator.raft_driver import accepted
from penncloud.store.coordinator.raft_store import PersistentState, RaftStore
from penncloud.store.coordinator.state import ClusterRecord
from penncloud.store.coordinator.state_machine import StateMachine
from penncloud.store.raft.messages import HardState, Membership, Snapshot

_JUMP: Final = 1000


class OfflineRecords:
    """Implements `ClusterRecords` on the state of a coordinator that does not run."""

    def __init__(self, machine: StateMachine) -> None:
        self._machine = machine

    async def read_records(self, prefix: str) -> dict[str, ClusterRecord]:
        records = self._machine.state.records
        return {name: records[name] for name in records if name.startswith(prefix)}

    async def write_record(self, name: str, value: bytes, expected_version: int) -> None:
        accepted(self._machine.apply(SetRecord(0, name, value, expected_version)))


class StoredCoordinator(OfflineRecords):
    """The state of a coordinator with all entries of its log, committed or not."""

    def __init__(self, stored: PersistentState) -> None:
        super().__init__(StateMachine())
        self._stored = stored
        self._machine.restore(stored.snapshot.data)
        for entry in stored.entries:
            if entry.kind == "command":
                self._machine.apply(msgspec.msgpack.decode(entry.data, type=Command))

    @property
    def nodes(self) -> list[Identity]:
        return [record.node for record in self._machine.state.nodes.values()]

    def tablets_only_on(self, machines: Collection[str]) -> int:
        """Return the number of tablets whose up-to-date replicas are all on these machines."""
        lost = {node.id for node in self.nodes if node.machine in machines}
        return sum(set(one.members) <= lost for one in self._machine.state.tablets.values())

    async def forget(self, machine: str, number: int, storage: str) -> None:
        """Remove a machine from the cluster state, and make servers refuse its certificates.

        The server `storage` gets the tablets that have no other member.
        Raises CallFailed.
        """
        await bar_machine(self, number)
        replacements = dict.fromkeys(self._machine.state.tablets, storage)
        for node in self.nodes:
            if node.machine == machine and node.role == "coordinator":
                accepted(self._machine.apply(ForgetCoordinator(0, node.id)))
            elif node.machine == machine:
                accepted(self._machine.apply(ForgetNode(0, node.id, True, replacements)))

    async def save(self, store: RaftStore, own_id: str) -> None:
        """Replace the log by a snapshot in which this coordinator is the only member. Raises DiskError."""
        state, stored = self._machine.state, self._stored
        state.map_version += _JUMP
        state.next_tablet += _JUMP
        for number, tablet in state.tablets.items():
            state.tablets[number] = msgspec.structs.replace(tablet, epoch=tablet.epoch + _JUMP)
        index = stored.snapshot.index + len(stored.entries) + _JUMP
        term = stored.hard_state.term + _JUMP
        snapshot = Snapshot(index, term, Membership(frozenset({own_id})), self._machine.snapshot())
        await store.save(HardState(term, ""), snapshot, ())
