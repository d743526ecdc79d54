"""Finds the files, messages and other items to which unreadable cells belong.

A feature offers an `ItemFinder`, which claims its cells in an `ItemSearch`. A chunk does not know who
refers to it, so the finders scan the references of one owner after another, until all chunks are claimed.
A shared chunk can belong to any number of items, so for it they scan all owners.

    for item in await find_items(cloud, [(cell.row, cell.col) for cell in damage.cells]):
        print(item.label)

This only reads, so it also works on a table with the cells of a backup. The cells need not exist.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Iterator, Sequence
from typing import Any, Final, Protocol, TypeVar

from attrs import frozen

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import Listed, account_name, tr
from penncloud.services.base.blobs import (
    CHUNK_ROWS,
    INLINE_CONTENTS,
    BlobRef,
    Blobs,
    is_lost,
    skipping_lost,
)
from penncloud.services.base.records import ReadOnlyRow, Record, Records, RowKind, Slot, Span
from penncloud.services.formats.times import day_message, utc_time
from penncloud.store.table import PAGE_CELLS

CellName = tuple[bytes, bytes]  # row and column
CellVersion = tuple[bytes, bytes, int]
Remove = Callable[[], Awaitable[object]]

K = TypeVar("K")

_UNUSED: Final = tr("deleted content")
_DERIVED: Final = tr("a preview or search index")


@frozen(kw_only=True)
class DamagedItem:
    """Something that users know, such as a file, with its unreadable cells.

    name: a message, such as "the file “Photos/a.jpg”".
    owner: the key of the account or the name of the group to tell; empty for data of the cloud itself.
    url: the page at which the owner can replace or delete it.
    sources: the cells from which the other fields follow.
    is_needed: False for deleted content and for what can be computed again. Its cells can simply be deleted.
    retired_at: the Unix time at which it became an earlier version, or went into the trash.
    remove: deletes the item for good. If it is not needed, this requests that it is computed again.
    """

    name: str
    cells: Sequence[CellName]
    owner: str = ""
    url: str = ""
    sources: Sequence[CellVersion] = ()
    is_needed: bool = True
    retired_at: float | None = None
    remove: Remove | None = None

    @property
    def label(self) -> str:
        """The name for administrators, which begins with the owner."""
        return Listed.of((account_name(self.owner), self.name), ": ") if self.owner else self.name


class ItemFinder(Protocol):
    async def find_items(self, search: ItemSearch) -> None:
        """Add the feature's items that have some of the search's cells. Raises Unavailable."""


class ItemSearch:
    """The cells whose items are wanted, and the items found so far. `owners` yields all users and groups."""

    def __init__(
        self, cells: Iterable[CellName], blobs: Blobs, owners: Callable[[], AsyncIterator[str]]
    ) -> None:
        self.items: list[DamagedItem] = []
        self.unclaimed = set(cells)
        self._blobs = blobs
        self._owners = owners
        self._by_blob: dict[str, list[CellName]] = defaultdict(list)
        self._by_row: dict[bytes, list[CellName]] = defaultdict(list)
        self._chunks: set[CellName] = set()
        self._shared: set[CellName] = set()
        self._unused_by_some: set[CellName] = set()
        for row, column in self.unclaimed:
            if blob_id := _blob_of(row, column):
                self._by_blob[blob_id].append((row, column))
                self._chunks.add((row, column))
            else:
                self._by_row[row].append((row, column))

    @property
    def has_chunks(self) -> bool:
        """Whether some chunks of blobs are not claimed yet."""
        return bool(self._chunks)

    async def owners(self) -> AsyncIterator[str]:
        """Yield users and groups, as long as chunks are not claimed, or if some are shared."""
        if self.has_chunks:
            async for owner in self._owners():
                yield owner
                if not self._chunks and not self._shared:
                    return

    def all_owners(self) -> AsyncIterator[str]:
        return self._owners()

    def rows_of(self, kind: RowKind) -> Iterator[tuple[str, list[CellName]]]:
        """Yield the placeholder of each row of a kind, with its cells that are not claimed and no chunks."""
        for row, cells in sorted(self._by_row.items()):
            unclaimed = [each for each in cells if each in self.unclaimed]
            if unclaimed and _is_text(row) and (values := kind.values_of(row)) is not None:
                yield "".join(values[:1]), unclaimed

    def keys_in(self, kind: RowKind, span: Span[K, Any]) -> Iterator[tuple[str, K, CellName]]:
        """Like `rows_of`, but yield each cell of a span with its key."""
        for name, cells in self.rows_of(kind):
            for row, column in cells:
                if span.has(column):
                    yield name, span.key_of(column), (row, column)

    async def chunks_of(self, ref: BlobRef) -> list[CellName]:
        """Return the wanted cells that hold the content of a blob."""
        found = list(self._by_blob.get(ref.content_id, ()))
        if ref.parts_bytes and not found:
            with skipping_lost():
                for part in await self._blobs.parts(ref):
                    found += self._by_blob.get(part.id, ())
        if found and await self._blobs.is_shared(ref):
            self._shared.update(found)
        return found

    def add(self, item: DamagedItem) -> None:
        self.items.append(item)
        self.unclaimed.difference_update(item.cells)
        self._chunks.difference_update(item.cells)

    def add_derived(self, cells: Sequence[CellName], rebuild: Remove | None = None) -> None:
        """Claim cells that follow from other data."""
        self.add(DamagedItem(name=_DERIVED, cells=cells, is_needed=False, remove=rebuild))

    def add_unused(self, cells: Sequence[CellName]) -> None:
        """Claim cells that are about to be deleted."""
        if self._shared.isdisjoint(cells):
            self.add(DamagedItem(name=_UNUSED, cells=cells, is_needed=False))
        else:
            self._unused_by_some.update(cells)

    def finish(self) -> None:
        """Claim the shared chunks that no owner needs. Call this after all finders.

        They count as needed, because the scan can miss a file that moves between owners meanwhile.
        """
        if cells := sorted(self._unused_by_some & self.unclaimed):
            self.add(DamagedItem(name=_UNUSED, cells=cells))

    async def add_garbage(self, owner: ReadOnlyRow) -> None:
        """Claim the chunks of the blobs that a row has deleted, and that wait for the collector."""
        async for ref in self._blobs.garbage(owner):
            if cells := await self.chunks_of(ref):
                self.add_unused(cells)


def source(row: ReadOnlyRow, found: Record[Any, Any] | Slot[Any]) -> CellVersion:
    """Return a cell that was read, for `DamagedItem.sources`."""
    return row.name, found.column.name, found.version


async def scan_readable[K, V](row: ReadOnlyRow, span: Span[K, V]) -> AsyncIterator[Record[K, V]]:
    """Yield the cells of a span like `Row.scan`, except the damaged ones."""
    async for page in readable_pages(row, span):
        for each in page:
            yield each


async def readable_pages[K, V](row: ReadOnlyRow, span: Span[K, V]) -> AsyncIterator[Records[K, V]]:
    """Yield the pages of a span like `Row.pages`, without the damaged cells."""
    while True:
        try:
            page = await row.page(span, PAGE_CELLS)
        except PennCloudError as error:
            if not is_lost(error):
                raise
            # A page ends before a damaged cell, so it fails only if that is its first.
            page = await row.page(span, 1, max_value=0)
        else:
            yield page
        if not page.more:
            return
        span = span.after(page[-1])


def day_of(unix_s: float) -> str:
    """Return the date in UTC, for the name of an item."""
    return day_message(utc_time(unix_s).date())


def _is_text(name: bytes) -> bool:
    # Programs can store cells with any names.
    return name.decode(errors="replace").encode() == name


def _blob_of(row: bytes, column: bytes) -> str:
    """Return the id of the blob whose content a cell holds, or ""."""
    if not (_is_text(row) and _is_text(column)):
        return ""
    if chunk := CHUNK_ROWS.values_of(row):
        return chunk[0]
    return INLINE_CONTENTS.key_of(column) if INLINE_CONTENTS.has(column) else ""
