"""Continues an interrupted copy of a tablet with another checkpoint, which may come from another server.

The finished tables of a transfer have all cells below some key, as of one version. The sender brings these up
to date with `changes`, and then sends the cells from that key on. Once it has passed the key, the tables are
again the beginning of one checkpoint, so the copy can be interrupted any number of times.
"""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import replace

from penncloud.store.lsm.manifest import IncomingTablet, TabletState
from penncloud.store.lsm.store import Store, meta_path
from penncloud.store.lsm.table import Table
from penncloud.store.lsm.transfer import ChangesImport, CheckpointImport, Header, check_space


class ResumedImport(ChangesImport):
    """Receives the rest of a tablet, of which the manifest has the beginning."""

    def __init__(self, store: Store, source: str, checkpoint_no: int, data: bytes) -> None:
        """Begin with the first piece. Raises StoreDamaged, TableDamaged, DiskFull."""
        header = Header.decode(data)
        begun = store.manifest.incoming[header.tablet]
        state = replace(header.incoming(source, checkpoint_no, len(data)), tables=begun.tables)
        super().__init__(store, header.tablet, state, header.tablet, begun.version)
        self._expect(header.size_bytes)
        self._saved = begun
        # Pieces below this key are changes to `_base_tablet`.
        self._until = self.end_key
        self._base_tablet = TabletState(
            lo=begun.lo,
            hi=begun.hi,
            checkpoint_no=0,
            version=begun.version,
            entry_epoch=begun.entry_epoch,
            log_position=0,
            tables=begun.tables,
        )
        try:
            check_space(store, header.size_bytes - self.finished_bytes)
        except BaseException:
            self.close()
            raise

    @property
    def saved(self) -> IncomingTablet:
        return self._saved

    def _base_state(self) -> TabletState:
        return self._base_tablet

    def _base_tables(self) -> Sequence[Table]:
        return self._tables

    async def _write_cells(self, data: bytes) -> None:
        is_update = self._next_key < self._until
        await super()._write_cells(data)
        if not (is_update or self._is_complete):
            await self._finish_table_if_due()

    async def _save(self, state: IncomingTablet) -> None:
        if state.tables != self.state.tables:
            # Without a source, because the pieces of this transfer have other offsets than the usual ones.
            saved = replace(state, source="")
            await self._store.edit(lambda manifest: manifest.with_incoming(self.tablet, saved))
            self._saved = saved
        await super()._save(state)

    def _complete(self, received: TabletState) -> TabletState:
        return replace(received, deleted_bytes=self._deleted_bytes)

    async def discard(self) -> None:
        await CheckpointImport.discard(self)

    def close(self) -> None:
        super().close()
        is_unused = self.state.meta not in self._store.manifest.metas()
        if self.state.meta and is_unused and not self._is_working:
            self._store.discard(meta_path(self.state.meta))
