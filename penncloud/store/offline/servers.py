"""Writes the data directories of a new cluster's storage servers and coordinators.

The result is a cluster that has been stopped: each tablet has identical replicas, and no primary.
Everything is durable on return. Functions raise DiskError and OSError.
"""

from __future__ import annotations

import os
import shutil
from collections import defaultdict
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any

from msgspec.structs import replace

from penncloud.platform.disks.plain_files import PlainFiles, sync_directory
from penncloud.platform.disks.real_disk import RealDisk
from penncloud.rpc.registration import Identity
from penncloud.store.coordinator.commands import CreateTablets, RegisterNode, TabletRecord
from penncloud.store.coordinator.failover import initial_tablets
from penncloud.store.coordinator.raft_driver import accepted
from penncloud.store.coordinator.raft_store import RaftStore
from penncloud.store.coordinator.state_machine import StateMachine
from penncloud.store.coordinator.take_over import OfflineRecords
from penncloud.store.lsm.cache import BlockCache
from penncloud.store.lsm.manifest import Manifest, TabletState, decode_manifest, encode_manifest
from penncloud.store.lsm.store import LOG, MANIFEST, ROOT, TABLES, VALUES, table_path
from penncloud.store.lsm.table import Table
from penncloud.store.lsm.values import path_of
from penncloud.store.offline.table import EPOCH
from penncloud.store.raft.messages import HardState, Membership, Snapshot
from penncloud.store.server.replica_metadata import ReplicaMetadata, ReplicaMetadataFile


class NewCluster:
    """A cluster whose servers have their data directories in `root`, named by their ids.

    `copies` is the configured number of members of a tablet. The coordinators begin with `records`.
    """

    def __init__(
        self,
        reactor: Any,
        root: Path,
        storages: Sequence[Identity],
        coordinators: Sequence[str],
        copies: int,
    ) -> None:
        self._reactor = reactor
        self._root = root
        self._storages = [each.id for each in storages]
        self._coordinators = coordinators
        self._copies = copies
        self._machine = StateMachine()
        self.records = OfflineRecords(self._machine)
        for each in storages:
            accepted(self._machine.apply(RegisterNode(0, each, 0)))

    async def write(self, source: Path) -> dict[str, list[str]]:
        """Give the servers the tablets of the closed `OfflineTable` in `source`, but not yet their files.

        Return the servers that need each file, for `distribute`.
        """
        manifest = decode_manifest((source / MANIFEST).read_bytes(), MANIFEST)
        tablets = self._place(manifest.tablets)
        holders: dict[str, list[str]] = defaultdict(list)
        for server in self._storages:
            own = {x.id: manifest.tablets[x.id] for x in tablets if server in x.members}
            await self._write_storage(server, manifest, own)
            for name in _files_of(source, own):
                holders[name].append(server)
            sync_directory(self._root / server / ROOT)
        accepted(self._machine.apply(CreateTablets(0, tablets)))
        for server in self._coordinators:
            await self._write_coordinator(server)
        sync_directory(self._root)
        return dict(holders)

    def _place(self, states: Mapping[int, TabletState]) -> list[TabletRecord]:
        return [
            replace(
                each,
                lo=states[each.id].lo,
                hi=states[each.id].hi,
                epoch=EPOCH,
                confirmed=sorted(each.members),
            )
            for each in initial_tablets(len(states), self._storages, self._copies)
        ]

    async def _write_storage(
        self, server: str, manifest: Manifest, tablets: Mapping[int, TabletState]
    ) -> None:
        """Write everything but the tables and values. The server begins its own log."""
        states = {number: replace(state, log_position=0) for number, state in tablets.items()}
        disk = self._new_disk(server)
        try:
            for directory in (LOG, TABLES, VALUES):
                disk.makedirs(directory)
            own = replace(manifest, log_from=0, tablets=states)
            await disk.replace(MANIFEST, encode_manifest(own))
            initialized = ReplicaMetadata(sealed_epoch=EPOCH, uninitialized=False)
            await ReplicaMetadataFile(disk).update(dict.fromkeys(tablets, initialized))
        finally:
            await disk.close()

    async def _write_coordinator(self, server: str) -> None:
        members = Membership(frozenset(self._coordinators))
        disk = self._new_disk(server)
        store = RaftStore(disk, self._reactor)
        try:
            await store.initialize(members)
            # A snapshot at index 0 would never be sent to a coordinator that joins.
            snapshot = Snapshot(1, 1, members, self._machine.snapshot())
            await store.save(HardState(snapshot.term, ""), snapshot, ())
        finally:
            await store.close()
            await disk.close()

    def _new_disk(self, server: str) -> RealDisk:
        directory = self._root / server
        directory.mkdir()
        return RealDisk(str(directory), self._reactor)


def _files_of(source: Path, tablets: Mapping[int, TabletState]) -> set[str]:
    """Return the names of the tables of some tablets, and of the value files to which they refer."""
    names = set()
    files = PlainFiles(str(source))
    for number in Manifest(tablets=dict(tablets)).tables():
        table = Table(files, table_path(number), number, BlockCache(0))
        names.add(table.path)
        names.update(path_of(VALUES, each) for each in table.properties.values)
        table.release()
    return names


def distribute(
    source: Path,
    root: Path,
    holders: Mapping[str, Sequence[str]],
    progress: Callable[[float], None],
) -> None:
    """Move each file to its first server, and copy it to the others. It continues after an interruption.

    Hard links would share damage, and the holes that a server punches into its value files.
    """
    for number, (name, servers) in enumerate(holders.items()):
        first, *others = (root / server / name for server in servers)
        is_moved = not (source / name).exists()
        for path in others:
            if not (is_moved and path.exists()):
                shutil.copy(first if is_moved else source / name, path)
                with path.open("rb") as copy:
                    os.fsync(copy.fileno())
        if not is_moved:
            (source / name).rename(first)
        progress(number / len(holders))
    for server in {server for servers in holders.values() for server in servers}:
        for directory in (TABLES, VALUES):
            sync_directory(root / server / directory)
