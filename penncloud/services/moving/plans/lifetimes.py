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
    MOVE_ROWS,
    MOVERS,
    MOVES,
    MOVES_ROW,
    OMISSIONS,
    PASSWORDS,
    Consent,
    Move,
    Stage,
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
        self._moves = MOVES_ROW.open(common.table)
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

    async def running(self, move_id: str) -> Move | None:
        """Return a migration if it may continue. Cancel it if it has expired or its creator lost access."""
        move = await self._moves.get(MOVES[move_id])
        if move is None or move.has_ended:
            return None
        authority = await self.authority(name_of(move.maker), is_own=move.is_own)
        timeline = await self._common.jobs.retention.timeline()
        # A move that seems to begin in the future goes on, because this clock may be behind.
        is_in_time = timeline.age_s(move.ends - LIFETIME_S) < LIFETIME_S
        if authority == move.authority and is_in_time:
            return move
        await self.end(move, "cancelled", CLOUD)
        return None

    async def end(self, move: Move, stage: Stage, actor: str) -> None:
        ended = replace(move, stage=stage, ends=self._common.environment.now())
        await self._common.jobs.expect_change(EXPIRY, move.id)
        stored = await self._moves.update(
            MOVES[move.id],
            lambda old: (
                replace(old, stage=stage, ends=ended.ends) if old and not old.has_ended else old
            ),
        )
        await self.release(move.id)
        if stored is not None and stored.ends == ended.ends:
            await self.record(actor, f"end move ({stored.stage})", move)

    async def record(self, actor: str, action: str, move: Move, detail: str = "") -> None:
        """Write an audit log entry, without revealing to administrators where users keep their own data."""
        place = "own data" if move.is_own else move.place
        target = f"{move.id} ({move.kind}, {place}) {detail}"
        await self._common.audit.record(actor, action, target.rstrip())

    async def release(self, move_id: str) -> None:
        """Delete an ended migration's credentials, and stop routing its users' mail to the old server.

        Nothing fetches their mail from there any more.
        """
        await self._credentials.delete(ACCESS[move_id])
        await self._credentials.delete_all(PASSWORDS.under(move_id))
        move = await self._moves.get(MOVES[move_id])
        if move is not None and move.is_gradual:
            await self.switch_all(move)

    async def switch_all(self, move: Move) -> None:
        names = await MOVE_ROWS.open(self._common.table, move.id).keys(MOVERS)
        for name in sorted(set(await self._old_system.marked()).intersection(names)):
            await self._old_system.unmark(name)
        await self._moves.update(MOVES[move.id], lambda x: x and replace(x, is_gradual=False))

    async def delete(self, move_id: str) -> None:
        """Delete a migration that has ended."""
        await self.release(move_id)
        await MOVE_ROWS.open(self._common.table, move_id).delete_all()
        await self._moves.delete(MOVES[move_id])

    async def remove_person(self, move: Move, name: str) -> None:
        row = MOVE_ROWS.open(self._common.table, move.id)
        if await row.get(MOVERS[name]) is not None:
            if len(await row.take(MOVERS, 2)) > 1:
                await self._moves.update(
                    MOVES[move.id], lambda old: old and replace(old, was_for_several=True)
                )
            await self._credentials.delete(PASSWORDS[move.id, name])
            if move.is_gradual:
                await self._old_system.unmark(name)
            await row.delete(MOVERS[name])
        await row.delete_all(OMISSIONS.under(name))
        await row.delete_all(ABSENCES.under(name))

    async def end_those_of(self, maker: str, *, is_own: bool) -> int:
        """Cancel the migrations that a user has created, and return their number."""
        made = [
            move
            for move in await self._moves.values(MOVES)
            if name_of(move.maker) == maker and move.is_own == is_own and not move.has_ended
        ]
        for move in made:
            await self.end(move, "cancelled", CLOUD)
        return len(made)

    async def delete_owner(self, owner: str) -> None:
        await self._credentials.delete(CONSENTS[owner])
        for move in await self._moves.values(MOVES):
            if not move.is_own:
                await self.running(move.id)
                await self.remove_person(move, owner)
            elif name_of(move.maker) == owner:
                await self.delete(move.id)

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
        return await self._expire_move(key)

    @retry_on_conflict
    async def _expire_consent(self, user: str) -> float | None:
        stored = await self._credentials.read(CONSENTS[user])
        if stored.value is not None:
            ends = stored.value.requested + _CONSENT_KEPT_S
            if is_pending(ends, self._common.environment.now(), _CONSENT_KEPT_S):
                return ends
            await self._credentials.mutate(stored.replace(None))
        return None

    async def _expire_move(self, move_id: str) -> float | None:
        now = self._common.environment.now()
        if move := await self.running(move_id):
            timeline = await self._common.jobs.retention.timeline()
            return min(timeline.end(move.ends - LIFETIME_S, LIFETIME_S), now + _CHECK_S)
        move = await self._moves.get(MOVES[move_id])
        if move is not None and is_pending(move.ends + REPORT_KEPT_S, now, REPORT_KEPT_S):
            await self.release(move_id)
            return move.ends + REPORT_KEPT_S
        await self.delete(move_id)
        return None
