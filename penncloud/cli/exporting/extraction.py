"""Runs the exports of all features on saved data, and goes on after whatever damage causes in one of them."""

from __future__ import annotations

import sqlite3
from collections.abc import AsyncIterator, Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from itertools import groupby
from typing import Final

from attrs import define, evolve, field
from twisted.internet.defer import CancelledError

from penncloud.cli._progress import Progress
from penncloud.cli.exporting.writer import Writer
from penncloud.platform.config import Cluster
from penncloud.platform.environment import Environment
from penncloud.services.backups.storage.saved_table import SavedTable, describe_damage
from penncloud.services.base.blobs import BlobDamaged
from penncloud.services.base.declarations import (
    Bookmark,
    ExportedFile,
    LostContent,
    convert_old_data,
)
from penncloud.services.base.jobs.migrator import all_owners
from penncloud.services.base.migrations import DataTooNew
from penncloud.services.cloud import DECLARATIONS, Cloud
from penncloud.services.identity.accounts import NoSuchAccount
from penncloud.services.identity.groups import find_owner
from penncloud.services.identity.rows import find_guest, guest_names, next_owners
from penncloud.store.table import Unavailable

# These are not caused by the data.
_FATAL: Final = (CancelledError, Unavailable, DataTooNew, OSError, sqlite3.Error, MemoryError)


@define
class Extraction:
    _writer: Writer
    _progress: Progress
    _is_damaged: bool = field(init=False, default=False)
    _subject: str = field(init=False, default="all data")

    def report_damage(self, row: bytes, reason: str) -> None:
        """Record that cells are missing. This is the table's `OnDamage`."""
        self._is_damaged = True
        self._writer.add_loss(self._subject, describe_damage(row, reason))

    async def run(
        self, table: SavedTable, environment: Environment, domains: Sequence[str], typed: str | None
    ) -> None:
        """Write the data of the owner that was `typed`, or of all. Raises NoSuchAccount and `_FATAL`."""
        main, *others = domains or [Cluster().domain]
        cloud = Cloud(table, environment, Cluster(domain=main, other_domains=others))
        try:
            await cloud.migrations.check()
            with self._going_on("usernames"):
                await cloud.settings.read_renamed()
            owners = await (self._all(cloud, table) if typed is None else self._one(cloud, typed))
            for owner in owners:
                await self._add_size(cloud, owner)
            for owner in owners:
                await self._write_owner(cloud, owner)
        finally:
            await cloud.stop()

    async def _one(self, cloud: Cloud, typed: str) -> list[str]:
        owner = cloud.renamed.parse(typed)
        with self._going_on("data of an earlier release"):
            await convert_old_data(cloud.features, owner)
        if not await find_owner(cloud.table, owner) and not self._is_damaged:
            raise NoSuchAccount(f"the source has no user or group {typed}")
        return [owner]

    async def _all(self, cloud: Cloud, table: SavedTable) -> list[str]:
        with self._going_on("data of an earlier release"):
            await convert_old_data(cloud.features)
        owners: set[str] = set()
        with self._going_on("the list of users and groups"):
            owners.update([each async for each in all_owners(partial(next_owners, table))])
            owners.update([each async for each in guest_names(table)])
        if self._is_damaged:
            owners.update(_owners_of_rows(table))
        return sorted(owners)

    async def _add_size(self, cloud: Cloud, owner: str) -> None:
        for feature in cloud.features:
            with self._going_on(f"{cloud.renamed.username(owner)}/{feature.name}"):
                self._writer.total_bytes += await feature.usage(owner)

    async def _write_owner(self, cloud: Cloud, owner: str) -> None:
        name = cloud.renamed.username(owner)
        with self._going_on(name):
            if guest := await find_guest(cloud.table, owner):
                name = guest.address
        for feature in cloud.features:
            with self._going_on(f"{name}/{feature.name}"):
                async for file in feature.export(owner):
                    await self._writer.add(_forgiving(file, f"{name}/{feature.name}/{file.path}"))

    @contextmanager
    def _going_on(self, subject: str) -> Iterator[None]:
        """Name `subject` in the reports of damage, and record an error as a loss."""
        outer, self._subject = self._subject, subject
        try:
            yield
        except _FATAL:
            raise
        except Exception as error:  # noqa: BLE001 - missing cells break the assumptions of any reader
            self._is_damaged = True
            self._writer.add_loss(
                subject, f"missing or incomplete ({error or type(error).__name__})"
            )
        finally:
            self._subject = outer


def _forgiving(file: ExportedFile, path: str) -> ExportedFile:
    """Return a file at a path. Errors in its content count as damage, so that its beginning is kept."""

    async def read(position: int) -> AsyncIterator[bytes | LostContent | Bookmark]:
        content = file.read_from(position) if file.read_from else file.content
        assert content is not None
        try:
            async for piece in content:
                yield piece
        except _FATAL:
            raise
        except Exception as error:
            raise BlobDamaged(str(error)) from error

    return evolve(file, path=path, read_from=None if file.content is None else read)


def _owners_of_rows(table: SavedTable) -> Iterator[str]:
    """Yield the owners that have data, in case their list is damaged."""
    kinds = [kind for each in DECLARATIONS for kind in each.rows if kind.is_counted]
    for row, _ in groupby(table.rows()):
        for kind in kinds:
            yield from kind.values_of(row) or ()
