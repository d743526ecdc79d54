"""Migrations: numbered conversions of stored data, and the version of the data.

The version is the number of the last migration that is complete for all owners. Data without a version has
version 0. `jobs.migrator` raises it while the cloud serves.

Before anything is converted, `finalization` records the version that has begun. A release that does not know
this one refuses the data, because a part of it may have the new format already.

The conversions themselves are in `services.migrations`.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from functools import cached_property
from typing import Final

import msgspec
from attrs import evolve, frozen
from msgspec.structs import replace

from penncloud.platform.errors import ConfigurationError, PennCloudError
from penncloud.platform.i18n import tr, with_advice
from penncloud.platform.stored import Stored, decode_json
from penncloud.rpc.registration import COMPATIBILITY_FLOOR, DATA_ROLES, DATA_VERSION
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.records import RowKind, json_of
from penncloud.store.client.directory import NodeInfo
from penncloud.store.table import Subscription, Table

# Converts the data of an owner. It skips data that has this or a later version, and two calls can run at
# the same time.
Conversion = Callable[[str], Awaitable[None]]


class DataTooNew(ConfigurationError):
    """A later release has converted the data. The message tells what to do."""


class UpgradePending(PennCloudError):
    """An action has to wait for the end of an upgrade. The message tells what to do."""


@frozen
class Migration:
    """A change of the data format. `number` is unique across features; `purpose` is for administrators."""

    number: int
    purpose: str


class DataVersion(Stored, frozen=True):
    """The progress of the migrations. Always complete <= scheduled <= begun."""

    complete: int = 0
    scheduled: int = 0  # all owners have been given a job for it
    begun: int = 0

    @property
    def is_from_old_release(self) -> bool:
        """Whether a release before the previous one can still run on the data."""
        return 0 < self.begun < COMPATIBILITY_FLOOR


class Deadline(Stored, frozen=True):
    """The Unix time at which the upgrade to a version of the data is finalized."""

    version: int
    at: float
    is_extended: bool = False  # because the cloud was down at the first deadline


def decode_version(value: bytes) -> DataVersion:
    """Return the version in the value of its cell. Raises DataTooNew if it has an unknown format."""
    try:
        return decode_json(value, DataVersion)
    except msgspec.MsgspecError as error:
        raise DataTooNew(
            with_advice(
                tr(
                    "the version of the data cannot be read ({reason}): it is damaged, or from a later"
                    " release of PennCloud",
                    reason=error,
                ),
                tr("install that release, or restore a backup"),
            )
        ) from error


MIGRATIONS_ROW: Final = RowKind("migrations", "The version of the data.")
VERSION: Final = MIGRATIONS_ROW.column(
    "version",
    evolve(json_of(DataVersion), decode=decode_version),
    "the last migration that is complete, scheduled, and begun",
)
DEADLINE: Final = MIGRATIONS_ROW.column(
    "deadline", json_of(Deadline), "until when an upgrade can be rolled back"
)


class Migrations:
    """The migrations that this release knows, and the version of the data. Coroutines raise Unavailable.

    `declarations` is called at the first use, because the features are built later.
    """

    def __init__(
        self,
        table: Table,
        declarations: Callable[[], Iterable[Mapping[Migration, Conversion]]] = tuple,
    ) -> None:
        self._row = MIGRATIONS_ROW.open(table)
        self._declarations = declarations
        self._complete = (
            0  # It stays true while this process runs, because a restore stops the servers.
        )

    @cached_property
    def conversions(self) -> Mapping[Migration, Conversion]:
        declared: dict[Migration, Conversion] = {}
        for conversions in self._declarations():
            for migration, convert in conversions.items():
                if any(migration.number == known.number for known in declared):
                    raise ValueError(f"migration {migration.number} is declared twice")
                declared[migration] = convert
        return declared

    @property
    def latest(self) -> int:
        """The version to which this release migrates."""
        return max((migration.number for migration in self.conversions), default=0)

    def between(self, complete: int, target: int) -> list[Migration]:
        """Return the migrations that lead from one version to another, in their order."""
        found = [each for each in self.conversions if complete < each.number <= target]
        return sorted(found, key=lambda migration: migration.number)

    def older_servers(self, nodes: Sequence[NodeInfo]) -> list[NodeInfo]:
        """Return the servers whose older release blocks migrations. Dead ones count, as they can restart."""
        return [node for node in nodes if node.data_version < self._needed_version(node)]

    def _needed_version(self, node: NodeInfo) -> int:
        if node.state == "dead" and 0 < node.data_version < COMPATIBILITY_FLOOR:
            return 0  # It must not return, and the new version of the data keeps it out.
        if node.role in DATA_ROLES:
            return self.latest
        # With converted data, the upgrade of a storage server could not roll back, and an agent would
        # misjudge its backups. A dead agent does not count, because no command removes it alone.
        if node.role == "storage" or (node.role == "agent" and node.state != "dead"):
            return min(self.latest, DATA_VERSION)
        return 0

    async def is_finalized(self, migration: Migration) -> bool:
        """Return whether a migration's new format may be written. Reads the store until it is complete."""
        if self._complete >= migration.number:
            return True
        begun = (await self.version()).begun
        return begun >= migration.number or begun == 0  # A new cloud has no version at first.

    async def require_finalized(self, migration: Migration) -> None:
        """Raise UpgradePending unless `is_finalized`."""
        if not await self.is_finalized(migration):
            raise UpgradePending(
                tr(
                    "This becomes available when the upgrade is finalized. An administrator can do"
                    " that in the admin console, or with “penncloud upgrade --finalize”."
                )
            )

    async def deadline(self) -> float | None:
        """Return the Unix time at which the upgrade is finalized, if its rollback window has begun."""
        deadline = await self._row.get(DEADLINE)
        return deadline.at if deadline and deadline.version == self.latest else None

    async def version(self, deadline_s: float | None = None) -> DataVersion:
        version = await self._row.with_deadline(deadline_s).get(VERSION, DataVersion())
        self._complete = version.complete
        return version

    async def check(self, deadline_s: float | None = None) -> DataVersion:
        """Return the version of the data. Raises DataTooNew."""
        version = await self.version(deadline_s)
        if version.begun > self.latest:
            raise DataTooNew(
                with_advice(
                    tr(
                        "the data has version {version}, but this release of PennCloud knows only"
                        " versions up to {latest}",
                        version=version.begun,
                        latest=self.latest,
                    ),
                    tr(
                        "install the release that has converted it, or restore a backup"
                        " from before the upgrade"
                    ),
                )
            )
        return version

    def watch(self, callback: Callable[[int], None]) -> Subscription:
        """Call `callback` when the version may have changed, see `Table.watch`."""
        return self._row.watch(callback)

    async def advance(self, reached: DataVersion) -> None:
        """Store how far the data migrations have progressed. The stored numbers never decrease."""

        def raise_to_reached(stored: DataVersion | None) -> DataVersion:
            old = stored or DataVersion()
            return replace(
                old,
                complete=max(old.complete, reached.complete),
                scheduled=max(old.scheduled, reached.scheduled),
                begun=max(old.begun, reached.begun),
            )

        await self._row.update(VERSION, raise_to_reached)

    @retry_on_conflict
    async def exclude_old_releases(self, now: float) -> None:
        """Make releases before the previous one refuse the data, if one of them has used it last.

        Such an upgrade cannot be rolled back, so it is due for its finalization at the Unix time `now`.
        """
        stored = await self._row.read(VERSION)
        version = stored.value_or(DataVersion())
        if version.is_from_old_release:
            raised = replace(version, begun=COMPATIBILITY_FLOOR)
            due = Deadline(self.latest, now, is_extended=True)  # also if other machines start late
            await self._row.mutate([*stored.replace(raised), DEADLINE.put(due)])

    async def start_over(self, begun: int = 0) -> None:
        """Reset the progress, so that the frontends convert all owners and schedule their jobs again.

        `begun` is that of the data which a restore has replaced, so a finalized upgrade stays final.
        """
        version = await self.version()
        if begun := max(begun, version.begun):
            self._complete = 0
            reset = replace(version, complete=0, scheduled=0, begun=begun)
            await self._row.mutate([VERSION.put(reset), DEADLINE.delete()])
