"""A real storage engine as the source of backups."""

from itertools import count

import msgspec
from twisted.internet.defer import maybeDeferred, succeed

from penncloud.platform.config import Cluster
from penncloud.rpc.protocol import Calls
from penncloud.store.client.snapshot import ClusterSnapshot
from penncloud.store.lsm.entry import Entry
from penncloud.store.lsm.options import EngineOptions
from penncloud.store.placement.tablets import HASH_SPACE, Tablet, TabletMap, row_hash
from penncloud.store.server.backup import BackupServer
from penncloud.store.server.backup_messages import HeldTablet
from tests.store.lsm.machine import Machine


class Store:
    """An engine with its `BackupServer`. It stands in for the router and the connection, too."""

    def __init__(self, **options):
        self.machine = Machine(options=EngineOptions(large_value_bytes=8000, **options))
        self.machine.open()
        self.machine.run(self.machine.engine.create_tablet(1, 0, HASH_SPACE))
        self.tablets = [HeldTablet(1, 0, HASH_SPACE, 1)]
        self.versions = {1: 0}
        self.sent_cells = self.reads = 0
        self.client = b"client"
        self._ids = count(2)

    def write(self, *effects):
        for each in self.tablets:
            if own := [x for x in effects if each.lo <= row_hash(x.row) < each.hi]:
                version = self.versions[each.id] = self.versions[each.id] + 1
                entry = Entry(each.id, version, each.epoch, self.client, version, tuple(own), b"")
                self.machine.run(self.machine.engine.append([entry]))
                self.machine.engine.commit(each.id, version)

    def flush(self):
        for each in self.tablets:
            self.machine.run(self.machine.engine.checkpoint(each.id))

    def compact(self):
        self.machine.run(self.machine.engine.compact(self.tablets[0].id))

    def purge(self):
        self.machine.run(self.machine.engine.purge())

    def restart(self):
        self.machine.reopen()
        self.tablets = [msgspec.structs.replace(x, epoch=x.epoch + 1) for x in self.tablets]
        for each in self.tablets:
            self.machine.engine.commit(each.id, self.versions[each.id])

    def split(self):
        old, left, right = self.tablets.pop(), next(self._ids), next(self._ids)
        middle, epoch = (old.lo + old.hi) // 2, old.epoch + 1
        self.machine.run(self.machine.engine.split_tablet(old.id, middle, left, right))
        self.tablets += (
            HeldTablet(left, old.lo, middle, epoch),
            HeldTablet(right, middle, old.hi, epoch),
        )
        self.versions[left] = self.versions[right] = self.versions[old.id]

    def contents(self):
        return {k: v for t in self.tablets for k, (_, v) in self.machine.cells(t.id).items()}

    def take_snapshot(self, environment):
        class Connected(ClusterSnapshot):
            def _client(_, server):
                return self

        self._calls, engine = Calls(), self.machine.engine
        server = BackupServer(
            environment.reactor, engine, self, lambda: self.tablets, lambda: succeed(None)
        )
        server.serve(self._calls)
        return Connected.take(environment, Cluster(), self)

    async def tablet_map(self):
        return TabletMap(1, [Tablet(t.id, t.lo, t.hi, t.epoch, "s", ("s",)) for t in self.tablets])

    async def call(self, message, kind, timeout_s):
        handler, call = self._calls.calls.decode(msgspec.Raw(msgspec.msgpack.encode(message)), None)
        answer = await maybeDeferred(handler, None, call)
        self.reads += 1
        self.sent_cells += len(getattr(answer, "cells", ()))
        return answer

    def hold_mutations(self): ...

    async def wait_for_answered_writes(self): ...

    def release_mutations(self): ...
