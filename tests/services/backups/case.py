"""Snapshots in memory, sample keys and plans, and the base class of the tests of backups."""

from __future__ import annotations

import errno
import os
import random
from collections.abc import AsyncIterator, Sequence
from pathlib import Path
from types import SimpleNamespace
from typing import Any

from twisted.internet.defer import Deferred, succeed
from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.config import Cluster
from penncloud.platform.environment import Environment
from penncloud.services.backups.plan.plan import Plan
from penncloud.services.backups.plan.recovery_key import RecoveryKey
from penncloud.services.backups.storage import checkpoints, layers, pruning, repository
from penncloud.services.backups.storage.contents import find_gaps
from penncloud.services.backups.storage.create import create_backup
from penncloud.services.backups.storage.files import Directory, NewFile
from penncloud.services.backups.storage.repository import (
    MIN_PACKED_BYTES,
    Manifest,
    Repository,
    SavedCell,
)
from penncloud.services.backups.storage.restore import Target
from penncloud.services.base.blobs import CHUNK_BYTES
from penncloud.services.cloud import DECLARATIONS, Cloud
from penncloud.services.files.tree.entries import ROOT, Item
from penncloud.services.mail.storage.bodies import INLINE_BYTES
from penncloud.services.migrations.old_data import POSITION
from penncloud.store.client.snapshot import CellDamaged, SnapshotLost, TabletSnapshot
from penncloud.store.coordinator.messages import NodeInfo
from penncloud.store.placement.tablets import Tablet, TabletMap, even_ranges, row_hash
from penncloud.store.server.backup_messages import SnapshotCell
from penncloud.store.table import BACKUP_ROW
from tests.harness.clouds import cloud_on
from tests.harness.jobs import count_jumps_as_time
from tests.harness.memory_table import MemoryTable
from tests.services.mail.world import MailWorld
from tests.services.unreliable_table import UnreliableTable
from tests.web.frontend import environment_for

VALUES = [b"", b"small", b"x" * (MIN_PACKED_BYTES - 1), b"y" * MIN_PACKED_BYTES, b"z" * 100_000]

LARGE_TEXT = "A line of a long message.\n" * (INLINE_BYTES // 20)

KEY, OTHER_KEY = RecoveryKey(b"k" * 16), RecoveryKey(b"o" * 16)
BUCKET = Plan(target="s3://saved/cloud?endpoint=http://127.0.0.1:1")
OTHER_PREFIX = Plan(target="s3://saved/other?endpoint=http://127.0.0.1:1")

ACCESS = ("tester", "very-secret")

RECOVERY_KEY = RecoveryKey(bytes(range(16)))

DAY_S = 86_400


class MemorySnapshot:
    """A copy of a table, divided into `count` tablets. Reading the tablets in `lost` fails."""

    def __init__(self, table: MemoryTable, count: int) -> None:
        self._rows = {
            row: [(col, version, value) for col, (version, value) in cells.items()]
            for row, cells in table.rows().items()
        }
        self._damaged = {
            (row, col): cell
            for row, cells in self._rows.items()
            for col, _, _ in cells
            if (cell := table.damaged_cell(row, col))
        }
        versions = [v for cells in self._rows.values() for _, v, _ in cells]
        newest = max(versions, default=0)
        self.tablets = [
            TabletSnapshot(number, lo, hi, 1, newest, "server", 1)
            for number, (lo, hi) in enumerate(even_ranges(count), 1)
        ]
        self.lost: set[int] = set()
        self.values_read = 0
        self.closed = False

    async def cells(
        self, tablet: TabletSnapshot, max_value: int
    ) -> AsyncIterator[Sequence[SnapshotCell]]:
        if tablet.id in self.lost:
            raise SnapshotLost("restarted")
        mine = [row for row in self._rows if tablet.lo <= row_hash(row) < tablet.hi]
        page = [
            self._cell(row, col, version, value, max_value)
            for row in sorted(mine, key=row_hash)
            for col, version, value in self._rows[row]
        ]
        for start in range(0, len(page), 3):
            yield page[start : start + 3]

    def _cell(self, row: bytes, col: bytes, version: int, value: bytes, limit: int) -> SnapshotCell:
        damaged = self._damaged.get((row, col))
        if damaged and len(value) <= limit:
            return SnapshotCell(row, col, version, len(value), b"", damaged.crc32c)
        return SnapshotCell(row, col, version, len(value), value[:limit])

    async def value(self, tablet: TabletSnapshot, row: bytes, col: bytes) -> bytes:
        if damaged := self._damaged.get((row, col)):
            raise CellDamaged(damaged)
        self.values_read += 1
        return {at: bytes(value) for at, _, value in self._rows[row]}[col]

    async def close(self) -> None:
        self.closed = True


class BackupTestCase(SynchronousTestCase):
    key: RecoveryKey | None = None

    def setUp(self) -> None:
        self.now = 1_700_000_000.0
        chance = random.Random(3)
        self.environment = Environment(
            reactor=Clock(),
            now=lambda: self.now,
            random=chance,
            entropy=chance.randbytes,
            run_in_thread=lambda f, *a, **k: succeed(f(*a, **k)),
        )
        self.table = MemoryTable()
        self.directory = Path(self.mktemp())
        self.repository = Repository(self.directory, self.key)
        self.repository.open_to_write()
        self.addCleanup(self.repository.close)
        self.messages: list[str] = []

    def run_now(self, work: object) -> object:
        return self.successResultOf(Deferred.fromCoroutine(work))  # type: ignore[arg-type]

    def put(self, row: bytes, col: bytes, value: bytes, table: MemoryTable | None = None) -> None:
        self.run_now((table or self.table).put(row, col, value))

    def fill(self) -> None:
        for number in range(40):
            self.put(b"row%d" % (number % 13), b"col%d" % number, VALUES[number % len(VALUES)])

    def save(
        self, snapshot: MemorySnapshot | None = None, cluster: str = "c1", **options: Any
    ) -> Manifest:
        self.now += 60
        snapshot = snapshot or MemorySnapshot(self.table, 3)
        made = self.run_now(
            create_backup(
                snapshot,
                self.repository,
                self.environment,
                cluster,
                self.messages.append,
                features=DECLARATIONS,
                **options,
            )
        )
        assert isinstance(made, Manifest)
        return made

    def target(self, table: MemoryTable, count: int = 5) -> Target:
        tablets = TabletMap(
            1, [Tablet(n, lo, hi, 1, "s", ("s",)) for n, (lo, hi) in enumerate(even_ranges(count))]
        )

        async def take_snapshot() -> MemorySnapshot:
            return MemorySnapshot(table, count)

        async def tablet_map() -> TabletMap:
            return tablets

        async def advance_version(tablet: int, minimum: int) -> bool:
            return False

        return Target(
            table,
            tablet_map,
            take_snapshot,
            self.messages.append,
            advance_version,
            lambda: self.now,
            Cloud(table, environment_for(Clock(), lambda: self.now), Cluster()).features,
        )

    def contents(self, table: MemoryTable) -> dict[tuple[bytes, bytes], bytes]:
        return {
            (row, col): value
            for row, cells in table.rows().items()
            for col, (_, value) in cells.items()
            if (row, col) != (BACKUP_ROW, b"restored") and not is_mark_of_conversion(row, col)
        }


def is_mark_of_conversion(row, col):
    """A restore converts a backup that no server has converted, and records that."""
    return col == POSITION.name or (row.startswith(b"queue/") and col == b"indexed")


def incomplete(table: MemoryTable) -> set[str]:
    """Return the descriptions of the files and messages that a backup of the table would lack."""
    cells = [
        SavedCell(row, col, version, len(value), value)
        for row, columns in table.rows().items()
        for col, (version, value) in columns.items()
    ]
    return {
        gap.needed_by for gap in find_gaps(cells, lambda cell: cell.value, DECLARATIONS).values()
    }


class MailAndFiles(MailWorld):
    """Mail, and the files of alice."""

    def __init__(self, table: UnreliableTable | None = None, **options: Any) -> None:
        super().__init__(table=table, **options)
        cloud = cloud_on(self.table, self.environment)
        count_jumps_as_time(cloud.jobs, self.table, self.environment)
        self.files = cloud.files
        self.home = self.files.home("alice")
        self.uploads = self.files.partial_uploads("alice")

    async def upload(self, name: str, data: bytes, folder: str = ROOT, **options: Any) -> Any:
        upload = await self.home.upload(folder, name, **options)
        await upload.write(data)
        return await upload.finish()

    async def upload_parts(self, upload_id: str) -> None:
        await self.uploads.create(upload_id)
        for number in (1, 2):
            part = await self.uploads.write_part(upload_id, number)
            await part.write(b"part" * 2000)
            await part.finish()

    async def send(self, subject: str, text: str = LARGE_TEXT, to: str = "bob@penncloud") -> None:
        message = self.message(text, subject, message_id=f"<{subject}@penncloud>")
        await self.outbox.send(subject, self.submission(to, message=message))

    async def delete_message(self, uid: int) -> None:
        await self.local_delivery.mailbox("alice").editor.delete("sent", [uid])
        await self.local_delivery.mailbox("bob").editor.delete("inbox", [uid])

    async def fill(self) -> None:
        await self.upload("large", b"l" * (CHUNK_BYTES + 5))
        await self.upload("empty", b"")
        await self.home.create_file(ROOT, "inline", b"small")
        first = await self.upload("changed", b"1" * 5000)
        await self.upload("changed", b"2" * 5000, replace=first.version)
        folder = await self.home.create_folder(ROOT, "folder")
        await self.upload("below", b"b" * 5000, folder.id)
        await self.upload("deleted", b"d" * 5000)
        await self.home.delete([Item(ROOT, "deleted"), Item(ROOT, "folder")])
        await self.upload_parts("unfinished")
        await self.upload_parts("finished")
        await self.uploads.finish("finished", ROOT, "joined")
        await self.send("long")
        await self.send("short", "hello\n")
        await self.send("outgoing", to="carol@example.org")


def storage_on(number: int, state: str = "live") -> NodeInfo:
    host = f"127.0.0.{number}"
    return NodeInfo(
        "storage",
        f"storage-{number}",
        host,
        1,
        1,
        state,
        agent=f"{host}:2",
        machine=f"machine-{number}",
    )


class Killed(BaseException):
    """The process has died."""


class MeteredDirectory(Directory):
    """A target that counts the bytes that are read and written, and the files that are changed.

    From the time when `is_killed` returns True, all changes raise Killed and have no effect. Its files
    can have `capacity` bytes together.
    """

    read_bytes = written_bytes = changes = 0
    capacity: int | None = None

    def is_killed(self) -> bool:
        return False

    def read(self, name: str, offset: int, size: int) -> bytes:
        data = super().read(name, offset, size)
        self.read_bytes += len(data)
        return data

    def create(self, name: str) -> NewFile:
        self._check()
        file = super().create(name)

        def write(data: bytes) -> None:
            self._check()
            if self.capacity is not None and self._used_bytes() + len(data) > self.capacity:
                raise OSError(errno.ENOSPC, "No space left on device")
            self.written_bytes += len(data)
            file.write(data)

        def commit() -> None:
            self._check()
            file.commit()
            self.changes += 1

        def abort() -> None:
            self._check()
            file.abort()

        return SimpleNamespace(write=write, commit=commit, abort=abort)

    def delete(self, name: str) -> None:
        self._check()
        super().delete(name)
        self.changes += 1

    def _used_bytes(self) -> int:
        return sum(self.sizes("").values())

    def _check(self) -> None:
        if self.is_killed():
            raise Killed


class TargetTestCase(BackupTestCase):
    """Backups to a `MeteredDirectory`, with packs and checkpoints that are scaled down."""

    def setUp(self) -> None:
        super().setUp()
        self.patch(os, "fsync", lambda _: None)
        self.patch(repository, "PACK_BYTES", 100_000)
        self.patch(checkpoints, "MIN_INTERVAL_BYTES", 30_000)
        self.patch(layers, "_FRAME_BYTES", 2000)
        self.patch(pruning, "MIN_WASTE_BYTES", 20_000)
        self.restart()

    def restart(self) -> None:
        """Open the target as a new process does."""
        self.repository.close()
        self.files = MeteredDirectory(self.directory)
        self.repository = Repository(self.files, self.key)
        self.addCleanup(self.repository.close)
        self.repository.open_to_write()

    def saved(self, name: str) -> dict[tuple[bytes, bytes], bytes]:
        """Verify a backup, and return its cells."""
        manifest = self.repository.manifest(name)
        self.repository.verify(manifest)
        cells = list(self.repository.all_cells(name, manifest.tablets))
        self.assertEqual(len(cells), manifest.cells)
        return {(cell.row, cell.col): self.repository.value(cell) for cell in cells}

    def target_bytes(self) -> int:
        return sum(path.stat().st_size for path in self.directory.rglob("*") if path.is_file())
