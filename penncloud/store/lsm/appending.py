"""Appends entries to the write-ahead log, in order.

An append is one record of the log. Its entries are *prepared* when `append` is called, and *durable* when the
log is synced. Large values are written to value files before the record that refers to them.

Appends wait in a queue while the memtables are too large, or while large values are being written. Entries
build on earlier ones, so if the disk has no space for an append, all later ones fail as well.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Sequence
from typing import Final, TypeAlias

from attrs import define, field
from twisted.internet.defer import Deferred, fail
from twisted.python.failure import Failure

from penncloud.platform.errors import DiskFull, PennCloudError
from penncloud.store.lsm.entry import Entry, PutEffect, encode_entries
from penncloud.store.lsm.errors import Overloaded
from penncloud.store.lsm.packing import packed
from penncloud.store.lsm.store import Batch, Store
from penncloud.store.lsm.values import large_values, with_references

_MAX_WAITING: Final = 10_000

Result: TypeAlias = Deferred[Sequence[Entry]]


@define(eq=False)
class _Append:
    """An append that is not yet in the log. `last` has the last version of each tablet in it."""

    entries: Sequence[Entry]
    last: dict[int, int]
    has_large_values: bool
    done: Result = field(factory=Deferred)


class Appender:
    """Appends entries to the log of `store`."""

    def __init__(self, store: Store) -> None:
        self._store = store
        self._tablets = store.tablets
        self._in_flight = store.in_flight
        self._in_flight_bytes = 0
        self._waiting: deque[_Append] = deque()
        # Its large values are being written. Later appends wait for it.
        self._writing_values: _Append | None = None
        # The last flush found no space, so the next one would not help.
        self._is_full = False
        self._closed = False

    @property
    def waiting(self) -> int:
        """Number of appends that wait for a flush, or for large values."""
        return len(self._waiting)

    def has_waiting(self, tablet: int) -> bool:
        """Return whether entries of a tablet are not yet in the log."""
        current = self._writing_values
        return any(tablet in append.last for append in self._waiting) or (
            current is not None and tablet in current.last
        )

    def append(self, entries: Sequence[Entry]) -> Result:
        """Append entries to the log, and fire when they are durable. See `Engine.append`."""
        try:
            if self._closed:
                raise Overloaded("the engine is closing")
            append = self._check(entries)
            if self._waiting or self._writing_values is not None or self._must_wait():
                self._enqueue(append)
                return append.done
            return self._start(append)
        except PennCloudError:
            return fail()

    def _check(self, entries: Sequence[Entry]) -> _Append:
        last: dict[int, int] = {}
        large_bytes = self._store.options.large_value_bytes
        has_large_values = False
        for entry in entries:
            tablet = entry.tablet
            version = (last.get(tablet) or self._prepared(tablet)) + 1
            if entry.version != version:
                raise ValueError(
                    f"entry {entry.version} of tablet {tablet} where {version} follows"
                )
            for effect in entry.effects:
                if type(effect) is PutEffect and len(effect.value) >= large_bytes:
                    has_large_values = True
            last[tablet] = version
        return _Append(entries, last, has_large_values)

    def _prepared(self, tablet: int) -> int:
        """Return the version of a tablet's last appended entry. Raises an error if it accepts no entries."""
        store = self._tablets.get(tablet) or self._store.tablet(tablet)
        if store.damaged:
            store.check()
        if store.sealed:
            raise Overloaded(f"tablet {tablet} is being split or dropped")
        return store.prepared

    def _set_prepared(self, last: dict[int, int]) -> None:
        for tablet, version in last.items():
            store = self._tablets[tablet]
            if version > store.prepared:  # noqa: PLR1730 (faster than `max`)
                store.prepared = version

    def _start(self, append: _Append) -> Result:
        """Write an append, now that no earlier append is waiting."""
        if not append.has_large_values:
            return self._log(append.entries, append.last)
        self._set_prepared(append.last)
        self._writing_values = append
        Deferred.fromCoroutine(self._write_values(append)).addErrback(self._values_failed, append)
        return append.done

    async def _write_values(self, append: _Append) -> None:
        values, limit = self._store.values, self._store.options.large_value_bytes
        references = await values.write(large_values(append.entries, limit))
        position = 0
        try:
            if self._writing_values is not append:
                return  # An earlier append has failed, so this one was refused.
            self._writing_values = None
            entries = with_references(append.entries, references, limit)
            self._log(entries, append.last).chainDeferred(append.done)
            position = self._in_flight[-1].position
        finally:
            values.logged(references, position)
        self._resume()

    def _values_failed(self, failure: Failure, append: _Append) -> None:
        if self._writing_values is append:
            self._refuse([], failure)

    def _log(self, entries: Sequence[Entry], last: dict[int, int]) -> Result:
        data = encode_entries(entries)
        size = sum(map(len, data))
        may_pack = self._store.options.compression == "zstd"
        stored = packed(data, size) if may_pack else data
        saved = 0 if stored is data else size - sum(map(len, stored))
        batch = Batch(entries, self._store.wal.append(stored, saved), size)
        self._in_flight_bytes += size
        self._store.metrics.logged_bytes.inc(size - saved)
        self._set_prepared(last)
        self._in_flight.append(batch)
        self._store.wal.sync().addCallbacks(
            self._synced, self._log_failed, callbackArgs=(batch,), errbackArgs=(batch,)
        )
        return batch.done

    def _synced(self, _ignored: None, batch: Batch) -> None:
        self._in_flight.remove(batch)
        self._in_flight_bytes -= batch.size_bytes
        position = batch.position
        tablet, store = -1, None
        for entry in batch.entries:
            if entry.tablet != tablet:
                # The tablet may have been dropped, and another one created with its number.
                tablet = entry.tablet
                store = self._tablets.get(tablet)
                if store is not None and position < store.state.log_position:
                    store = None
            if store is not None:
                store.add(entry, position)
        batch.done.callback(batch.entries)
        self._resume()

    def _log_failed(self, failure: Failure, batch: Batch) -> None:
        if batch not in self._in_flight:
            return
        refused = [batch.done for batch in self._in_flight]
        self._in_flight.clear()
        self._in_flight_bytes = 0
        self._refuse(refused, failure)

    def _refuse(self, refused: list[Result], failure: Failure) -> None:
        """Fail `refused` and all appends that are not yet in the log."""
        current, self._writing_values = self._writing_values, None
        if current is not None:
            refused.append(current.done)
        refused += [append.done for append in self._waiting]
        self._waiting.clear()
        for store in self._tablets.values():
            store.prepared = store.durable
        for batch in self._in_flight:
            for entry in batch.entries:
                if (found := self._tablets.get(entry.tablet)) is not None:
                    found.prepared = entry.version
        for done in refused:
            done.errback(failure)

    # -- queue --------------------------------------------------------------------------------

    def _must_wait(self) -> bool:
        """Return whether the memtables are too large to accept more."""
        held = self._store.memory_bytes + self._in_flight_bytes
        return held >= self._store.options.stall_bytes

    def _enqueue(self, append: _Append) -> None:
        if self._is_full and self._must_wait():
            raise DiskFull("no space left, and too much in memory that has to be flushed")
        if len(self._waiting) >= _MAX_WAITING:
            raise Overloaded("too many writes wait for the disk")
        self._set_prepared(append.last)
        self._waiting.append(append)
        self._store.metrics.stalls.inc()

    def flushed(self, is_full: bool) -> None:
        """Handle the end of a flush. `is_full` says that the disk had no space for it."""
        self._is_full = is_full
        if is_full and self._must_wait():
            self._refuse([], Failure(DiskFull("no space left for a flush")))
        self._resume()

    def _resume(self) -> None:
        while self._waiting and self._writing_values is None and not self._must_wait():
            append = self._waiting.popleft()
            try:
                started = self._start(append)
            except PennCloudError:
                append.done.errback(Failure())
                continue
            if started is not append.done:
                started.chainDeferred(append.done)

    def close(self) -> None:
        """Refuse new and waiting appends."""
        self._closed = True
        self._refuse([], Failure(Overloaded("the engine is closing")))
