"""Declares the feature for migrating from other systems."""

from __future__ import annotations

from collections.abc import AsyncIterator, Collection, Mapping, Sequence
from functools import partial

from penncloud.platform.i18n import tr
from penncloud.services.base.consequences import Action, Consequence
from penncloud.services.base.declarations import ExportedFile, Feature, Inheritance, json_file
from penncloud.services.base.findings import Finding
from penncloud.services.base.jobs.queue import Handler, JobKind
from penncloud.services.base.records import name_of
from penncloud.services.base.revocable import PENDING_WORK_KEY, Revocable, pending_work
from penncloud.services.base.secrets import Secret, StoredSecret
from penncloud.services.common import Common
from penncloud.services.identity.logins.requesters import Requester
from penncloud.services.moving.consequences import migration_consequences
from penncloud.services.moving.marks import MOVED_ROWS
from penncloud.services.moving.plans import advice, reports
from penncloud.services.moving.plans.lifetimes import EXPIRY, Lifetimes
from penncloud.services.moving.plans.origins import make_origin
from penncloud.services.moving.plans.results import ResultNotifications
from penncloud.services.moving.plans.rows import (
    ACCESS,
    CREDENTIALS_ROW,
    LIST_ROW,
    MIGRATIONS,
    PEOPLE,
    PROGRESS_ROWS,
)
from penncloud.services.moving.plans.service import MigrationService
from penncloud.services.moving.plans.systems import Export
from penncloud.services.moving.plans.workers import (
    COPY,
    COPY_OWN,
    FETCH,
    MigrationWorkers,
    OriginMaker,
)


class MovingFeature(Feature):
    """The feature for migrations from old systems, including the records of what has been imported."""

    name = "moving"
    needs = ("files", "mail", "calendars", "contacts", "cluster")
    left_in_backup = (("", "the record of what imports have copied"),)
    rows = (MOVED_ROWS, LIST_ROW, PROGRESS_ROWS)

    def __init__(self, common: Common, origins: OriginMaker | None = None) -> None:
        super().__init__(common.table)
        self._common = common
        self._list = LIST_ROW.open(common.table)
        self._lifetimes = Lifetimes(common)
        self._workers = MigrationWorkers(
            common, self._lifetimes, origins or partial(make_origin, common)
        )

    def administered(self, actor: str) -> MigrationService:
        """Return the organisation's migrations, for an administrator or the actor of a command."""
        return MigrationService(self._common, self._lifetimes, actor, None)

    def own(self, user: str, requester: Requester) -> MigrationService:
        """Return the migrations of a user's own data."""
        return MigrationService(self._common, self._lifetimes, user, requester)

    def jobs(self) -> Mapping[JobKind, Handler]:
        run = self._workers.run
        return {COPY: run, COPY_OWN: run, FETCH: run, EXPIRY: self._lifetimes.expire}

    def notification_source(self) -> ResultNotifications:
        return ResultNotifications(self._common)

    async def findings(self) -> list[Finding]:
        found: list[Finding] = []
        for migration in await self._list.values(MIGRATIONS):
            if not (migration.is_own or migration.has_ended or migration.stage == "survey"):
                people = await PROGRESS_ROWS.open(self._table, migration.id).values(PEOPLE)
                found += advice.findings(migration, people, self._common.environment.now())
        return found

    def secrets(self) -> Sequence[Secret]:
        remedy = tr("change them at the source, and update or cancel the migration")
        return [
            Secret("moves", tr("the credentials of migrations"), self._credentials, remedy=remedy)
        ]

    async def _credentials(self) -> AsyncIterator[StoredSecret]:
        async for each in CREDENTIALS_ROW.open(self._table).scan(ACCESS):
            migration = await self._list.get(MIGRATIONS[each.key])
            if migration is not None and not isinstance(each.value.system, Export):
                yield StoredSecret(f"{migration.id} {each.value.entered}", name_of(migration.maker))

    async def account_disabled(self, user: str) -> None:
        await self._lifetimes.end_those_of(user, is_own=True)
        await self._workers.delete_passwords(user)

    async def revocable(self, user: str) -> Sequence[Revocable]:
        running = [each for each in await self._list.values(MIGRATIONS) if not each.has_ended]
        has_own = any(each.is_own and name_of(each.maker) == user for each in running)
        return [pending_work(tr("Running migrations"))] if has_own else []

    async def revoke(self, user: str, kept: Collection[str]) -> Mapping[str, int]:
        if PENDING_WORK_KEY in kept:
            return {}
        ended = await self._lifetimes.end_those_of(user, is_own=True)
        return {"moves": ended} if ended else {}

    async def end_administration(self, user: str) -> Mapping[str, int]:
        ended = await self._lifetimes.end_those_of(user, is_own=False)
        return {"moves": ended} if ended else {}

    async def export(self, owner: str) -> AsyncIterator[ExportedFile]:
        migrations = await self._list.values(MIGRATIONS)
        if own := [
            reports.summary(x) for x in migrations if x.is_own and name_of(x.maker) == owner
        ]:
            yield json_file("moves.json", own)

    def consequences(self, action: Action) -> AsyncIterator[Consequence]:
        return migration_consequences(self._table, action)

    def inheritance(self) -> Inheritance:
        return Inheritance()

    async def delete(self, owner: str) -> None:
        await self._lifetimes.delete_owner(owner)
        await super().delete(owner)
