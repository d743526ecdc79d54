"""Finalizes an upgrade, which ends the week during which it can be rolled back.

An upgrade is final when the version of the data has `begun` the latest migration. The previous release then
refuses the data. Until then, no migration of this release runs.

A rollback first takes the cluster-wide lock of upgrades (`upgrade_turn`), and then calls `postpone`.
Finalizing reads the deadline, checks that no machine has that lock, and writes only if the deadline is
unchanged. So only one of the two succeeds.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Final

from attrs import define
from msgspec.structs import replace

from penncloud.platform.errors import ConfigurationError
from penncloud.platform.i18n import tr
from penncloud.platform.scheduling.wall_clock import is_ahead
from penncloud.rpc.registration import COMPATIBILITY_FLOOR
from penncloud.services.base.audit.log import AuditLog
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.jobs.queue import JobKind, Jobs
from penncloud.services.base.migrations import (
    DEADLINE,
    MIGRATIONS_ROW,
    VERSION,
    DataVersion,
    Deadline,
    Migrations,
    UpgradePending,
)
from penncloud.services.base.records import Row, Slot
from penncloud.services.base.upgrade_turn import read_turn
from penncloud.store.client.directory import NodeInfo, ServerDirectory
from penncloud.store.table import Table

ROLLBACK_S: Final = 7 * 86400.0
SERVERS_CHECK_S: Final = 15.0
# How often the job looks for rolled-back servers during the week.
_WEEK_CHECK_S: Final = 3600.0
# A cloud that was down at its deadline can still be rolled back for this long after it starts.
EXTENSION_S: Final = 86400.0
MIGRATION: Final = JobKind(
    "migration",
    "Finalizes an upgrade after a week, and converts the data to the format of this release.",
    delay_s=0.0,
    is_standing=True,
)


@define
class Finalization:
    """Finalizes an upgrade, on request or when its rollback window of one week ends.

    Finalizing needs a `directory`. `now` returns Unix seconds. The methods raise Unavailable.
    """

    _table: Table
    _now: Callable[[], float]
    _jobs: Jobs
    _migrations: Migrations
    _audit: AuditLog
    _directory: ServerDirectory | None

    @retry_on_conflict
    async def finalize(self, actor: str) -> bool:
        """Finalize the upgrade now. Return False if it is final already. Raises UpgradePending."""
        version, deadline = await self._row.read_many((VERSION, DEADLINE))
        if _begun(version) >= self._migrations.latest:
            return False
        if older := await self._older_servers():
            raise UpgradePending(
                tr(
                    "These services run an older release: {servers}. Upgrade and start them, "
                    "or remove those that are gone with “penncloud node remove ID”.",
                    servers=", ".join(node.id for node in older),
                )
            )
        if machine := await self._machine_in_upgrade():
            raise UpgradePending(
                tr(
                    "{machine} is switching to another release. Wait until that is done.",
                    machine=machine,
                )
            )
        # This request covers a crash between the next two steps.
        await self._jobs.schedule(MIGRATION, delay_s=SERVERS_CHECK_S)
        await self._begin(version, deadline)
        await self._record(actor)
        await self._jobs.schedule(MIGRATION)
        return True

    @retry_on_conflict
    async def finalize_if_due(self) -> float | None:
        """Finalize the upgrade if the rollback window is over. Return when to call again; None if final."""
        version, deadline = await self._row.read_many((VERSION, DEADLINE))
        now, latest = self._now(), self._migrations.latest
        if _begun(version) >= latest:
            return None
        if older := await self._older_servers():
            # A server of a still older release has been stopped, and waits for its upgrade.
            is_rolled_back = any(node.data_version >= COMPATIBILITY_FLOOR for node in older)
            if deadline and is_rolled_back:
                await self._row.mutate(deadline.replace(None))
            return now + SERVERS_CHECK_S
        # A new cloud, or one that has skipped the previous release, has nothing to roll back to.
        can_roll_back = _begun(version) >= COMPATIBILITY_FLOOR
        if can_roll_back:
            due = self._corrected(deadline.value, now)
            if due != deadline.value:
                await self._row.mutate([version.if_unchanged(), *deadline.replace(due)])
            if now < due.at:
                return min(due.at, now + _WEEK_CHECK_S)
        if await self._machine_in_upgrade():
            return now + SERVERS_CHECK_S
        await self._begin(version, deadline)
        if can_roll_back:
            await self._record("(automatic)")
        return None

    @retry_on_conflict
    async def postpone(self) -> int:
        """Restart the rollback window before a rollback. Return the data version a release must support."""
        version = await self._row.read(VERSION)
        if _begun(version) < self._migrations.latest:
            await self._row.mutate([version.if_unchanged(), DEADLINE.put(self._new_deadline())])
        return _begun(version)

    async def notice_rollback(self) -> None:
        """Restart the rollback window if the previous release has run. Frontends call this before any job.

        That release has nothing to convert, so it deletes the job that waits for the deadline.
        """
        if await self._row.get(DEADLINE) and await self._jobs.find(MIGRATION) is None:
            await self.postpone()

    @property
    def _row(self) -> Row:
        return MIGRATIONS_ROW.open(self._table)

    @property
    def _servers(self) -> ServerDirectory:
        if self._directory is None:
            raise ConfigurationError("finalizing an upgrade needs the list of servers")
        return self._directory

    def _new_deadline(self) -> Deadline:
        return Deadline(self._migrations.latest, self._now() + ROLLBACK_S)

    def _corrected(self, due: Deadline | None, now: float) -> Deadline:
        """Return the end of the rollback window: the stored one, or a new one if it is stale or missed."""
        if due is None or due.version != self._migrations.latest:
            return self._new_deadline()
        if is_ahead(due.at, now + ROLLBACK_S):  # The clock was set back.
            return self._new_deadline()
        was_missed = now > due.at + _WEEK_CHECK_S
        if was_missed and not due.is_extended:
            return replace(due, at=now + EXTENSION_S, is_extended=True)
        return due

    async def _older_servers(self) -> Sequence[NodeInfo]:
        return self._migrations.older_servers((await self._servers.view()).nodes)

    async def _machine_in_upgrade(self) -> str:
        return (await read_turn(self._servers)).machine_at(self._now())

    async def _begin(self, version: Slot[DataVersion], deadline: Slot[Deadline]) -> None:
        begun = replace(version.value_or(DataVersion()), begun=self._migrations.latest)
        await self._row.mutate([*version.replace(begun), *deadline.replace(None)])

    async def _record(self, actor: str) -> None:
        await self._audit.record(
            actor, "finalize upgrade", f"data version {self._migrations.latest}"
        )


def _begun(version: Slot[DataVersion]) -> int:
    return version.value_or(DataVersion()).begun
