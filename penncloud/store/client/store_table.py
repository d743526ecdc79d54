"""The administrative interface that all `Table` implementations have in addition to `Table`."""

from __future__ import annotations

from collections.abc import Awaitable, Sequence
from typing import Protocol

from penncloud.store.placement.tablets import TabletMap
from penncloud.store.table import Table
from penncloud.store.wire.messages import Cells


class StoreTable(Table, Protocol):
    """A `Table` with methods to manage its connections and to access whole tablets."""

    def start(self) -> None: ...

    def stop(self) -> Awaitable[None] | None:
        """Close the connections. Calls in progress raise Unavailable."""
        ...

    def use_coordinators(self, addresses: Sequence[str]) -> None:
        """Set the coordinators' addresses (host:port). An empty list selects the configured addresses."""
        ...

    async def tablet_map(self) -> TabletMap: ...

    async def scan_tablet(
        self,
        tablet: int,
        row: bytes,
        col: bytes,
        limit: int,
        max_value: int,
        *,
        deadline_s: float | None = None,
    ) -> Cells:
        """Return a tablet's cells from (row, col) on. See `services.cluster.cell_browser.RawCells`."""
        ...

    async def advance_version(self, tablet: int, minimum: int) -> bool:
        """Increase the version of a tablet to at least `minimum`.

        Return False if only mutations can do that.
        """
        ...
