"""A workload that restores backups with the production code, one at a time.

A restore may fail or be killed, and is then repeated. After one that has succeeded, the cluster must have
exactly the cells of the backup, whatever faults follow, and new cells must get higher versions.
"""

from __future__ import annotations

import random
from collections.abc import Iterator
from functools import partial
from typing import Any, Final, cast

from twisted.internet.task import deferLater

from penncloud.platform.config import Cluster
from penncloud.services.backups.storage.layers import SavedCell
from penncloud.services.backups.storage.repository import Digest, Manifest, SavedTablet
from penncloud.services.backups.storage.restore import Target, VerificationFailed, restore_backup
from penncloud.store.client.connect import started
from penncloud.store.client.loader import ClusterLoader
from penncloud.store.client.snapshot import ClusterSnapshot, SnapshotLost
from penncloud.store.placement.tablets import even_ranges
from penncloud.store.table import StorageFailed, Unavailable
from tests.harness.checkers.workload import SETTLE_S, User, Workload, must_succeed

_ROWS: Final = [b"row%d" % number for number in range(16)]
_BACKUPS: Final = 2
# More than a restore would reach with mutations.
_VERSIONS_APART: Final = 12_000
# A restore divides its tablets like saved ones of this size.
_LARGE_TABLET_BYTES: Final = 50_000_000


class _Backup:
    """Stands for a `Repository` with one backup of random cells, which need several batches."""

    def __init__(self, rng: random.Random, number: int) -> None:
        self.version = number * _VERSIONS_APART
        self.contents = {
            (row, b"c%d" % column): rng.randbytes(rng.choice((0, 50, 500, 500, 60_000)))
            for row in _ROWS
            for column in rng.sample(range(20), 10)
        }
        self._cells = [SavedCell(*name, 1, len(x), x) for name, x in self.contents.items()]
        digest = Digest()
        digest.add_values(self._cells, self.contents.values())
        cell_bytes = rng.choice((0, _LARGE_TABLET_BYTES))
        self.manifest = Manifest(
            name=f"backup{number}",
            at=0.0,
            cluster="",
            tablets=[
                SavedTablet(tablet, lo, hi, 1, self.version, cell_bytes=cell_bytes)
                for tablet, (lo, hi) in enumerate(even_ranges(3), 1)
            ],
            cells=digest.cells,
            bytes=digest.bytes,
            digest=digest.hex(),
            packs=[],
            new_bytes=0,
        )

    def cells(self, name: str, tablet: SavedTablet) -> Iterator[SavedCell]:
        return iter(self._cells)

    def all_cells(self, name: str, tablets: list[SavedTablet]) -> Iterator[SavedCell]:
        return iter(self._cells)

    def values(self, cells: list[SavedCell]) -> list[bytes]:
        return [cell.value for cell in cells]


class Restores(Workload):
    name = "restores"

    def __init__(self, rng: random.Random, prefix: str = "") -> None:
        super().__init__(rng, prefix)
        self._waiting = [_Backup(rng, number + 1) for number in range(_BACKUPS)]
        # The backup whose cells the cluster must have, unless a restore has begun since.
        self._restored: _Backup | None = None
        self._administrator: User | None = None
        self._attempts = self._successes = 0

    def start(self, user: User) -> None:
        self._administrator = user

    async def step(self, user: User) -> None:
        if user is not self._administrator:
            return
        try:
            if self._restored is not None:
                await self._compare(user, self._restored, user.deadline_s)
                await deferLater(user.access.environment.reactor, user.rng.uniform(0, 2))
            if self._waiting:
                await self._restore(user)
        except Unavailable, SnapshotLost:
            pass
        except StorageFailed as error:
            if error.code not in ("DISK", "DAMAGED", "FAILED"):
                self.report(f"a restore failed: {error}")

    async def settle(self, user: User) -> None:
        if self._restored is None:
            await must_succeed("restore", self._restore(user))
        if (backup := self._restored) is None:
            return
        await must_succeed("compare", self._compare(user, backup, SETTLE_S))
        for row in _ROWS:
            put = user.access.table.put(row, b"new", b"", deadline_s=SETTLE_S)
            version = await must_succeed("write", put)
            if version <= backup.version:
                self.report(f"{row!r} continues at version {version}, not after {backup.version}")

    async def _restore(self, user: User) -> None:
        environment, table = user.access.environment, user.access.table
        target = Target(
            table=table,
            tablet_map=table.tablet_map,
            take_snapshot=partial(ClusterSnapshot.take, environment, Cluster(), table),
            report=lambda _: None,
            advance_version=table.advance_version,
            now=environment.now,
            features=(),
            loader=ClusterLoader(environment, table),
        )
        backup, self._restored = self._waiting[0], None
        self._attempts += 1
        try:
            async with started(target.loader):
                await restore_backup(cast(Any, backup), backup.manifest, target, replace=True)
        except VerificationFailed as error:
            self.report(f"{backup.manifest.name}: {error}")
            return
        self._restored = self._waiting.pop(0)
        self._successes += 1

    async def _compare(self, user: User, backup: _Backup, deadline_s: float) -> None:
        found = {}
        for row in _ROWS:
            page = await user.access.table.scan(row, deadline_s=deadline_s)
            found.update({(row, cell.col): cell.value for cell in page.cells})
        if differences := found.items() ^ backup.contents.items():
            self.report(
                f"after the restore of {backup.manifest.name}, {min(differences)[0]} differs"
            )

    def counts(self) -> tuple[int, int]:
        return self._successes, self._attempts

    def check(self) -> list[str]:
        return self.violations
