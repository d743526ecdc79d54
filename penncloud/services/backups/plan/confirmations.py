"""Stores the backup plan that an administrator has confirmed on the command line.

The confirmed plan is kept in a record that no frontend can access, unlike the plan in the table (the
key-value store). The record holds the recovery key and the bucket's access key, so the table needs neither.
It also keeps replaced recovery keys, because their backups stay in the earlier targets.
The plan that a cloud has when the record is created counts as confirmed.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import Final, Literal

import msgspec
from attrs import frozen
from msgspec.structs import replace

from penncloud.platform.errors import ConfigurationError
from penncloud.platform.stored import decode_json
from penncloud.services.backups.plan.permission import Permission, endpoint_of
from penncloud.services.backups.plan.plan import Plan
from penncloud.services.backups.plan.plans import BackupPlans
from penncloud.services.backups.plan.recovery_key import RecoveryKey
from penncloud.services.backups.plan.state import StoredPlan
from penncloud.store.coordinator.cluster_records import ClusterRecords, read_record, update_record
from penncloud.store.table import Unavailable

RECORD: Final = "confirmed-backup-plan"
MAX_REPLACED_KEYS: Final = 20


@frozen
class KnownKey:
    """A recovery key that the cloud has. An unconfirmed one comes from the table."""

    key: RecoveryKey
    status: Literal["confirmed", "unconfirmed", "replaced"]


@frozen
class Confirmations:
    """Reads and writes the record of the confirmed backup plan.

    `can_hide` returns whether every agent can get a confirmed plan's secrets without the table.
    Methods raise the errors of `records`, and Unavailable.
    """

    plans: BackupPlans
    records: ClusterRecords
    can_hide: Callable[[StoredPlan], Awaitable[bool]]

    async def permission(self) -> Permission | None:
        """Return what the backup plan may do, even if the record of its confirmation cannot be created.

        Unlike `protect`, this still allows data backups in that case.
        """
        try:
            return await self.protect()
        except ConfigurationError:
            stored, _ = await self.plans.read()
            return Permission(stored) if stored else None

    async def protect(self) -> Permission | None:
        """Move the backup plan's secrets from the table to its confirmation record; return its permissions.

        The record is created if it does not exist.
        """
        stored, _ = await self.plans.read()
        value = await update_record(
            self.records, RECORD, lambda old: old or msgspec.json.encode(stored)
        )
        if stored is None:
            return None
        confirmed = _decode(value)
        hidden = await self._for_table(stored, confirmed)
        if hidden != stored:
            await self.plans.exchange(stored, hidden)
        return Permission(hidden, confirmed)

    async def confirm(self, stored: StoredPlan, is_key_shown: bool) -> StoredPlan:
        """Record an administrator's approval of a backup plan, and return the plan to store in the table.

        A key that only the table has may be that of an attacker. So it is confirmed only if it was shown.

        The administrator must have named the plan's target.
        """
        await self.protect()
        before = Permission(stored, _decode((await read_record(self.records, RECORD)).value))
        confirmed = before.with_secrets
        if not (is_key_shown or before.is_key_confirmed):
            confirmed = replace(confirmed, secret=confirmed.fingerprint)
        return await self._write(stored, confirmed)

    async def confirm_restored(self, saved: StoredPlan, target: str) -> StoredPlan:
        """Like `confirm`, for the plan in a backup that an administrator has read from `target`."""
        confirmed = replace(saved, plan=replace(saved.plan, target=target))
        if endpoint_of(target) != endpoint_of(saved.plan.target):
            confirmed = replace(confirmed, credentials=None)
        return await self._write(saved, confirmed)

    async def plan(self) -> Plan | None:
        """Return the confirmed plan, without changing anything."""
        confirmed = _decode((await read_record(self.records, RECORD)).value)
        return confirmed.plan if confirmed else None

    async def keys(self) -> list[KnownKey]:
        """Return all recovery keys, beginning with the confirmed one, which no frontend can change or hide.

        If the table is unavailable, the keys of the record are still returned.
        """
        confirmed = _decode((await read_record(self.records, RECORD)).value)
        found = []
        if confirmed and confirmed.has_key:
            found.append(KnownKey(confirmed.key, "confirmed"))
        try:
            stored, _ = await self.plans.read()
        except Unavailable:
            if not found:
                raise
            stored = None
        if stored and stored.has_key and not Permission(stored, confirmed).is_key_confirmed:
            found.append(KnownKey(stored.key, "unconfirmed"))
        replaced: tuple[bytes, ...] = ()
        if confirmed and isinstance(confirmed.replaced_secrets, tuple):
            replaced = confirmed.replaced_secrets
        current = {each.key.secret for each in found}
        return found + [KnownKey(RecoveryKey(x), "replaced") for x in replaced if x not in current]

    async def forget(self) -> None:
        """Erase the confirmed backup plan and its secrets, so that the next plan needs a new confirmation.

        The record itself stays, empty.
        """
        await update_record(self.records, RECORD, lambda _: b"null")

    async def _write(self, stored: StoredPlan, confirmed: StoredPlan) -> StoredPlan:
        hidden = await self._for_table(stored, confirmed)
        earlier = dict.fromkeys(
            each.key.secret for each in await self.keys() if each.key.secret != confirmed.secret
        )
        record = replace(confirmed, replaced_secrets=tuple(earlier)[:MAX_REPLACED_KEYS])
        await update_record(self.records, RECORD, lambda _: msgspec.json.encode(record))
        return hidden

    async def _for_table(self, stored: StoredPlan, confirmed: StoredPlan | None) -> StoredPlan:
        hidden = Permission(stored, confirmed).without_secrets
        return (
            hidden if confirmed and hidden != stored and await self.can_hide(confirmed) else stored
        )


def _decode(value: bytes) -> StoredPlan | None:
    decoded: StoredPlan | None = decode_json(value or b"null", StoredPlan | None)
    return decoded
