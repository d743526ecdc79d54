"""Registers that are read through a `RowCache`, as frontends read rights and mailboxes."""

from functools import partial

from penncloud.services.base.concurrency import gather
from penncloud.services.base.records import BYTES, ReadOnlyRow, RowCache, RowKind
from tests.harness.checkers.workloads import Registers, StaleReadRegister

VALUE = RowKind("register/{number}", "A register.").column("v", BYTES, "its value")


class CachedRegisters(Registers):
    """A result has up to three registers, which can be on different servers."""

    def __init__(self, rng, prefix=""):
        super().__init__(rng, prefix)
        self._reads = 0.8
        self._caches = {}

    async def _read(self, user, key, deadline_s):
        table = user.access.table
        cache = self._caches.setdefault(table, RowCache("test", table, 2**20, user.now_s))
        keys = (key, *self._keys[:2])
        values = await cache.get(key, partial(_read_all, table, keys, deadline_s))
        return values[0]


class StaleCachedRegister(StaleReadRegister, CachedRegisters):
    """Clients that only ask for stamps stay with an isolated primary."""


def _read_all(table, keys, deadline_s):
    return gather(ReadOnlyRow(table, key.encode(), deadline_s).get(VALUE) for key in keys)
