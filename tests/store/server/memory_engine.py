"""A storage engine in memory. Tests decide when its appends become durable."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import nullcontext
from typing import Any

from attrs import define, field
from sortedcontainers import SortedDict
from twisted.internet.defer import Deferred, succeed

from penncloud.store.lsm.engine import TabletRecovery
from penncloud.store.lsm.entry import Entry, PutEffect
from penncloud.store.lsm.manifest import TabletState
from penncloud.store.lsm.memtable import StoredCell
from penncloud.store.lsm.sizes import Estimate
from penncloud.store.lsm.tablet import ScannedCell


@define
class _Store:
    """A tablet. `meta` is the data of its owner in the last checkpoint."""

    lo: int
    hi: int
    committed: int = 0
    meta: bytes = b""
    tail: list[Entry] = field(factory=list)
    cells: SortedDict = field(factory=SortedDict)
    provider: Callable[[], bytes] | None = None


@define
class MemoryEngine:
    """Each append waits in `waiting` until `sync()`, unless `instant` is set.

    Each commit creates a checkpoint, with which `restarted()` returns the engine after a crash.
    """

    instant: bool = False
    waiting: list[tuple[list[Entry], Deferred[Sequence[Entry]]]] = field(factory=list)
    # Entries of each append so far.
    appends: list[int] = field(factory=list)
    # Raised by reads.
    unreadable: Exception | None = None
    # Answers appends instead of the engine.
    on_append: Callable[[Sequence[Entry]], Deferred[Sequence[Entry]]] | None = None
    closed: bool = False
    cached_reads: Any = field(factory=nullcontext)
    purged_at: float = 0.0
    tablets: dict[int, _Store] = field(factory=dict)

    async def open(self) -> list[TabletRecovery]:
        return [
            TabletRecovery(n, s.lo, s.hi, 0, s.committed, 0, s.meta, list(s.tail), "")
            for n, s in self.tablets.items()
        ]

    async def close(self) -> None:
        self.closed = True

    def has(self, tablet: int) -> bool:
        return tablet in self.tablets

    full = False

    def damage(self, tablet: int) -> str:
        return "" if tablet in self.tablets else "gone"

    def on_checkpoint(self, callback: Callable[[int, TabletState], None]) -> None:
        """Tests need no notifications."""

    def on_damage(self, callback: Callable[[int, str], None]) -> None:
        """Tests need no notifications."""

    def estimate(self, tablet: int) -> Estimate:
        return Estimate(0, 0, len(self.tablets[tablet].cells))

    async def drop_tablet(self, tablet: int) -> None:
        del self.tablets[tablet]

    def read_values(self, entries: Sequence[Entry]) -> tuple[Entry, ...]:
        return tuple(entries)

    async def void(self, tablet: int, version: int) -> None:
        tail = self.tablets[tablet].tail
        while tail and tail[-1].version > version:
            tail.pop()

    async def create_tablet(self, tablet: int, lo: int, hi: int) -> None:
        if tablet in self.tablets:
            raise ValueError(f"there is a tablet {tablet} already")
        self.tablets[tablet] = _Store(lo, hi)

    def set_meta(self, tablet: int, provider: Callable[[], bytes]) -> None:
        self.tablets[tablet].provider = provider

    def append(self, entries: Sequence[Entry]) -> Deferred[Sequence[Entry]]:
        if self.on_append is not None:
            return self.on_append(entries)
        self.appends.append(len(entries))
        if self.instant:
            self.keep(entries)
            return succeed(entries)
        done: Deferred[Sequence[Entry]] = Deferred()
        self.waiting.append((list(entries), done))
        return done

    async def split_tablet(
        self,
        tablet: int,
        at: int,
        left: int,
        right: int,
        place: tuple[int, int] | None = None,
    ) -> tuple[TabletRecovery, TabletRecovery]:
        raise NotImplementedError("the tests of splits have the real engine")

    def split_point(self, tablet: int) -> int | None:
        return None

    def checkpoint(self, tablet: int) -> Deferred[None]:
        return succeed(None)

    def has_foreign_rows(self, tablet: int) -> bool:
        return False

    def reclaim(self) -> None:
        """There is nothing to free."""

    def compact(self, tablet: int) -> Deferred[None]:
        return succeed(None)

    def keep(self, entries: Sequence[Entry]) -> None:
        """Make entries durable."""
        for entry in entries:
            store = self.tablets[entry.tablet]
            last = store.tail[-1].version if store.tail else store.committed
            if entry.version != last + 1:
                raise ValueError(f"version {entry.version} after {last}")
            store.tail.append(entry)

    def sync(self) -> None:
        """Finish the oldest append."""
        entries, done = self.waiting.pop(0)
        self.keep(entries)
        done.callback(entries)

    def fail(self, error: Exception) -> None:
        """Fail the oldest append."""
        _, done = self.waiting.pop(0)
        done.errback(error)

    def free_idle_memory(self) -> None:
        """It has no cache, and nowhere to flush to."""

    def commit(self, tablet: int, version: int) -> None:
        store = self.tablets[tablet]
        while store.tail and store.tail[0].version <= version:
            entry = store.tail.pop(0)
            for effect in entry.effects:
                key = (effect.row, effect.col)
                if isinstance(effect, PutEffect):
                    store.cells[key] = StoredCell(entry.version, effect.value)
                else:
                    store.cells.pop(key, None)
            store.committed = entry.version
        if store.committed != version:
            raise ValueError(f"version {version} is not durable")
        if store.provider is not None:
            store.meta = store.provider()

    def get(self, tablet: int, row: bytes, col: bytes) -> StoredCell | None:
        self._check()
        found: StoredCell | None = self.tablets[tablet].cells.get((row, col))
        return found

    find = get

    def get_many(self, tablet, row, cols, max_value=None) -> Iterator[ScannedCell]:
        self._check()
        cells = self.tablets[tablet].cells
        return (_scanned((row, col), cells[row, col]) for col in cols if (row, col) in cells)

    def scan(
        self,
        tablet: int,
        row: bytes,
        start: bytes = b"",
        stop: bytes = b"",
        reverse: bool = False,
        *,
        max_value: int | None = None,
    ) -> Iterator[ScannedCell]:
        self._check()
        end = (row, stop) if stop else (row + b"\x00", b"")
        cells = self.tablets[tablet].cells
        for key in cells.irange((row, start), end, (True, False), reverse):
            yield _scanned(key, cells[key])

    def scan_tablet(
        self, tablet: int, row: bytes = b"", col: bytes = b"", max_value: int | None = None
    ) -> Iterator[ScannedCell]:
        self._check()
        cells = self.tablets[tablet].cells
        for key in cells.irange((row, col)):
            yield _scanned(key, cells[key])

    def _check(self) -> None:
        if self.unreadable is not None:
            raise self.unreadable

    def restarted(self) -> MemoryEngine:
        """Return the engine after a crash, with durable entries only."""
        after = MemoryEngine(self.instant)
        for number, store in self.tablets.items():
            after.tablets[number] = _Store(
                store.lo,
                store.hi,
                store.committed,
                store.meta,
                list(store.tail),
                store.cells.copy(),
            )
        return after


def _scanned(key: tuple[bytes, bytes], cell: StoredCell) -> ScannedCell:
    return ScannedCell(key[0], key[1], cell.version, cell.value, len(cell.value))
