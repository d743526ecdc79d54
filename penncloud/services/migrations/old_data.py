"""Converts what releases before the previous one wrote, before anything uses the data.

Servers, commands and restores call `OldData.convert` first, so features know only the formats of this release
and the previous one. Several processes can convert at once. They share one stored position, at which an
interrupted conversion continues. If a conversion fails, a job repeats it, and all other data is served.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Final

from attrs import define
from msgspec.structs import replace
from twisted.internet.defer import CancelledError
from twisted.logger import Logger

from penncloud.platform.stored import Stored
from penncloud.services.base.concurrency import gather_limited
from penncloud.services.base.jobs.finalization import MIGRATION
from penncloud.services.base.jobs.queue import JobKind
from penncloud.services.base.migrations import MIGRATIONS_ROW
from penncloud.services.base.records import json_of
from penncloud.services.common import Common
from penncloud.services.identity.rows import next_owners
from penncloud.services.migrations.converter import Converter
from penncloud.services.migrations.failures import convert_each
from penncloud.store.table import Table, Unavailable

OLD_DATA: Final = JobKind(
    "old-data", "Repeats a failed conversion of data from an earlier release.", delay_s=0.0
)
_CLOUD: Final = ""  # stands for the data that belongs to no owner
_OWNERS_PER_STEP: Final = 32
_CONCURRENT_OWNERS: Final = 8

_log = Logger()


class Position(Stored, frozen=True):
    """The progress of the conversion. The cloud's own data and the owners up to `last_owner` are done."""

    last_owner: str = ""
    is_done: bool = False


# A release that adds conversions of old data gives this column its own data version.
POSITION: Final = MIGRATIONS_ROW.column(
    "old-data/13", json_of(Position), "how far the data of earlier releases is converted"
)


async def is_converted(table: Table) -> bool:
    """Return whether the conversion of old data has ended. Raises Unavailable."""
    return (await MIGRATIONS_ROW.open(table).get(POSITION, Position())).is_done


@define
class OldData:
    """Runs the conversions of old data. Coroutines raise Unavailable and DataTooNew."""

    _common: Common
    _converters: Callable[[], Sequence[Converter]]

    async def convert(self) -> None:
        """Convert all old data, unless that is done."""
        table = self._common.table
        row = MIGRATIONS_ROW.open(table)
        position = await row.get(POSITION)
        if position is not None and position.is_done:
            return
        stored = await self._common.migrations.check()
        version = stored.complete
        if stored.is_from_old_release:
            # A deadline without its job would look like a rollback, and be postponed by a week.
            await self._common.jobs.schedule(MIGRATION)
            await self._common.migrations.exclude_old_releases(self._common.environment.now())
        if position is None:
            await self._convert_or_postpone(_CLOUD, version)
            position = Position()
        while not position.is_done:
            owners = await next_owners(table, position.last_owner, _OWNERS_PER_STEP)
            conversions = (self._convert_or_postpone(each, version) for each in owners)
            await gather_limited(_CONCURRENT_OWNERS, conversions)
            position = await self._advance(owners)

    async def convert_copy(self, owner: str) -> None:
        """Convert only what a restore of one owner reads, in a temporary copy of a backup.

        If some of the owner's data is damaged, this converts the rest, and then raises the error.
        """
        if await is_converted(self._common.table):
            return
        version = (await self._common.migrations.check()).complete
        try:
            await self._convert(_CLOUD, version)
        except CancelledError, Unavailable:
            raise
        except Exception as error:  # noqa: BLE001 - a damaged item of others must not stop the restore
            _log.warn("cannot convert all old data of the backup: {error}", error=str(error))
        await self._convert(owner, version)

    async def repeat(self, owner: str) -> None:
        """Run the `OLD_DATA` job. The stored version has meanwhile passed this owner's data."""
        await self._convert(owner, 0)

    async def _convert_or_postpone(self, owner: str, version: int) -> None:
        try:
            await self._convert(owner, version)
        except CancelledError, Unavailable:
            # After an outage, unconverted shares would be served without their limits until the job runs.
            raise
        except Exception:  # noqa: BLE001 - one owner must not keep the cloud from starting
            await self._common.jobs.schedule(OLD_DATA, owner)
            _log.failure("cannot convert the old data of {owner}", owner=owner or "the cloud")

    async def _convert(self, owner: str, version: int) -> None:
        converters = self._converters()
        if owner == _CLOUD:
            await convert_each(converters, lambda each: each.convert_old_cloud(version))
        else:
            await convert_each(converters, lambda each: each.convert_old_owner(owner, version))

    async def _advance(self, owners: Sequence[str]) -> Position:
        """Store that these owners are converted, and return the position, which another process may raise."""

        def advanced(stored: Position | None) -> Position:
            old = stored or Position()
            return replace(
                old,
                last_owner=max([old.last_owner, *owners]),
                is_done=old.is_done or len(owners) < _OWNERS_PER_STEP,
            )

        position = await MIGRATIONS_ROW.open(self._common.table).update(POSITION, advanced)
        return position or Position()
