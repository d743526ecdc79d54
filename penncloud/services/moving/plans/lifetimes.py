"""Ends migrations, and deletes their credentials and later their reports."""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from penncloud.platform.scheduling.wall_clock import is_pending
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.jobs.queue import JobKind
from penncloud.services.base.records import Identity, name_of
from penncloud.services.common import Common
from penncloud.services.identity.accounts import (
    Account,
    authority_of,
    find_unrevoked,
    revocation_id,
)
from penncloud.services.identity.groups import find_owner
from penncloud.services.mail.feature import MailFeature
from penncloud.services.mail.imports.logins import PendingConsent
from penncloud.services.moving.plans.rows import (
    ABSENCES,
    ACCESS,
    CONSENTS,
    CREDENTIALS_ROW,
    LIST_ROW,
    MIGRATIONS,
    OMISSIONS,
    PASSWORDS,
    PEOPLE,
    PROGRESS_ROWS,
    Consent,
    Stage,
    StoredMigration,
)

LIFETIME_S: Final = 90 * 86400.0
REPORT_KEPT_S: Final = 30 * 86400.0
_CHECK_S: Final = 3600.0
# Microsoft accepts a request for about 15 minutes.
_CONSENT_KEPT_S: Final = 3600.0
_CONSENT_KEY: Final = "consent/"
# The actor in the audit log if nobody has asked for the end.
CLOUD: Final = "PennCloud"

EXPIRY: Final = JobKind(
    "move-expiry", "Deletes the credentials of a migration that has ended, and later its report."
)


class Lifetimes:
    """Ends, expires and deletes migrations.

    The methods check no permission, are idempotent, and raise Unavailable.
    """

    def __init__(self, common: Common) -> None:
        self._common = common
        self._list = LIST_ROW.open(common.table)
        self._credentials = CREDENTIALS_ROW.open(common.table)
        self._old_system = common.feature(MailFeature).old_system

    async def authority(self, maker: str, *, is_own: bool) -> str | None:
        """Return a string that changes when a user's access is revoked, or None if they may not migrate."""
        table, now = self._common.table, self._common.environment.now()
        if not is_own:
            return await authority_of(table, maker, now)
        account = await find_unrevoked(table, maker)
        if account is None or account.disabled or account.has_lapsed(now):
            return None
        return f"{account.identity} {(await revocation_id(table, maker)).hex()}"

    async def exists(self, identity: Identity) -> bool:
        owner = await find_owner(self._common.table, name_of(identity))
        is_leaving = isinstance(owner, Account) and owner.is_leaving
        return owner is not None and owner.identity == identity and not is_leaving

    async def running(self, migration_id: str) -> StoredMigration | None:
        """Return a migration if it may continue. Cancel it if it has expired or its creator lost access."""
        migration = await self._list.get(MIGRATIONS[migration_id])
        if migration is None or migration.has_ended:
            return None
        authority = await self.authority(name_of(migration.maker), is_own=migration.is_own)
        timeline = await self._common.jobs.retention.timeline()
        # A migration that seems to begin in the future goes on, because this clock may be behind.
        is_in_time = timeline.age_s(migration.ends - LIFETIME_S) < LIFETIME_S
        if authority == migration.authority and is_in_time:
            return migration
        await self.end(migration, "cancelled", CLOUD)
        return None

    async def end(self, migration: StoredMigration, stage: Stage, actor: str) -> None:
        ended = replace(migration, stage=stage, ends=self._common.environment.now())
        await self._common.jobs.expect_change(EXPIRY, migration.id)
        stored = await self._list.update(
            MIGRATIONS[migration.id],
            lambda old: (
                replace(old, stage=stage, ends=ended.ends) if old and not old.has_ended else old
            ),
        )
        await self.release(migration.id)
        if stored is not None and stored.ends == ended.ends:
            await self.record(actor, f"end move ({stored.stage})", migration)

    async def record(
        self, actor: str, action: str, migration: StoredMigration, detail: str = ""
    ) -> None:
        """Write an audit log entry, without revealing to administrators where users keep their own data."""
        place = "own data" if migration.is_own else migration.place
        target = f"{migration.id} ({migration.kind}, {place}) {detail}"
        await self._common.audit.record(actor, action, target.rstrip())

    async def release(self, migration_id: str) -> None:
        """Delete an ended migration's credentials, and stop routing its users' mail to the old server.

        Nothing fetches their mail from there any more.
        """
        await self._credentials.delete(ACCESS[migration_id])
        await self._credentials.delete_all(PASSWORDS.under(migration_id))
        migration = await self._list.get(MIGRATIONS[migration_id])
        if migration is not None and migration.is_gradual:
            await self.switch_all(migration)

    async def switch_all(self, migration: StoredMigration) -> None:
        names = await PROGRESS_ROWS.open(self._common.table, migration.id).keys(PEOPLE)
        for name in sorted(set(await self._old_system.marked()).intersection(names)):
            await self._old_system.unmark(name)
        await self._list.update(
            MIGRATIONS[migration.id], lambda x: x and replace(x, is_gradual=False)
        )

    async def delete(self, migration_id: str) -> None:
        """Delete a migration that has ended."""
        await self.release(migration_id)
        await PROGRESS_ROWS.open(self._common.table, migration_id).delete_all()
        await self._list.delete(MIGRATIONS[migration_id])

    async def remove_person(self, migration: StoredMigration, name: str) -> None:
        row = PROGRESS_ROWS.open(self._common.table, migration.id)
        if await row.get(PEOPLE[name]) is not None:
            if len(await row.take(PEOPLE, 2)) > 1:
                await self._list.update(
                    MIGRATIONS[migration.id], lambda old: old and replace(old, was_for_several=True)
                )
            await self._credentials.delete(PASSWORDS[migration.id, name])
            if migration.is_gradual:
                await self._old_system.unmark(name)
            await row.delete(PEOPLE[name])
        await row.delete_all(OMISSIONS.under(name))
        await row.delete_all(ABSENCES.under(name))

    async def end_those_of(self, maker: str, *, is_own: bool) -> int:
        """Cancel the migrations that a user has created, and return their number."""
        running = [each for each in await self._list.values(MIGRATIONS) if not each.has_ended]
        made = [each for each in running if name_of(each.maker) == maker and each.is_own == is_own]
        for migration in made:
            await self.end(migration, "cancelled", CLOUD)
        return len(made)

    async def delete_owner(self, owner: str) -> None:
        await self._credentials.delete(CONSENTS[owner])
        for migration in await self._list.values(MIGRATIONS):
            if not migration.is_own:
                await self.running(migration.id)
                await self.remove_person(migration, owner)
            elif name_of(migration.maker) == owner:
                await self.delete(migration.id)

    async def keep_consent(self, user: str, pending: PendingConsent) -> None:
        """Store a pending OAuth consent request, and schedule its deletion in case it is never used."""
        await self._common.jobs.schedule(EXPIRY, _CONSENT_KEY + user, _CONSENT_KEPT_S)
        await self._credentials.put(
            CONSENTS[user], Consent(pending, self._common.environment.now())
        )

    async def expire(self, key: str) -> float | None:
        """Expire a migration or a consent request, and return the time of the next run (the `EXPIRY` job)."""
        if key.startswith(_CONSENT_KEY):
            return await self._expire_consent(key.removeprefix(_CONSENT_KEY))
        return await self._expire_migration(key)

    @retry_on_conflict
    async def _expire_consent(self, user: str) -> float | None:
        stored = await self._credentials.read(CONSENTS[user])
        if stored.value is not None:
            ends = stored.value.requested + _CONSENT_KEPT_S
            if is_pending(ends, self._common.environment.now(), _CONSENT_KEPT_S):
                return ends
            await self._credentials.mutate(stored.replace(None))
        return None

    async def _expire_migration(self, migration_id: str) -> float | None:
        now = self._common.environment.now()
        if migration := await self.running(migration_id):
            timeline = await self._common.jobs.retention.timeline()
            return min(timeline.end(migration.ends - LIFETIME_S, LIFETIME_S), now + _CHECK_S)
        migration = await self._list.get(MIGRATIONS[migration_id])
        if migration is not None and is_pending(migration.ends + REPORT_KEPT_S, now, REPORT_KEPT_S):
            await self.release(migration_id)
            return migration.ends + REPORT_KEPT_S
        await self.delete(migration_id)
        return None
