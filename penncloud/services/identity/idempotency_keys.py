"""Remembers which request a user has sent with each idempotency key, to refuse the key for another request.

A feature recognizes a repeated request by its key alone, and would silently drop a different one. So a key is
reserved before its request runs, for at least as long as the feature recognizes it.
"""

from __future__ import annotations

import hashlib
from typing import Final

import msgspec
from attrs import frozen

from penncloud.platform.environment import Environment
from penncloud.platform.errors import PennCloudError
from penncloud.platform.scheduling.wall_clock import TOLERANCE_S
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.idempotency import DAY_AND_ID, day_of
from penncloud.services.base.records import TEXT, Column, Row
from penncloud.services.identity.rows import USER_ROWS
from penncloud.store.table import Table

_LAST_DAY: Final = 999_999
_DELETED_AT_ONCE: Final = 20

_KEYS: Final = USER_ROWS.columns(
    "idempotency/DAY/HASH",
    TEXT,
    "the hash of the request that has used an `Idempotency-Key`, until that day",
    key=DAY_AND_ID,
)


class KeyReused(PennCloudError):
    def __init__(self) -> None:
        super().__init__(
            "this Idempotency-Key was already used for a different request, so nothing was done;"
            " send a new key with each new request"
        )


@frozen
class IdempotencyKeys:
    """The keys of one user. The methods raise Unavailable."""

    _table: Table
    _environment: Environment
    _user: str

    @retry_on_conflict
    async def reserve(self, key: object, request: object, days: int | None) -> Column[str] | None:
        """Tie a key to a request for `days`, or forever. Both can be any value that JSON can encode.

        Return what `release` needs, or None if this request has used the key before. Raises KeyReused.
        """
        now = self._environment.now()
        today, key_hash, request_hash = day_of(now), _hash(key), _hash((key, request))
        if days is None:
            last_day = _LAST_DAY
            possible_days = range(last_day, last_day + 1)
        else:
            last_day = day_of(now + TOLERANCE_S) + days  # The request may end after midnight.
            possible_days = range(today, today + days + 2)
        columns = [_KEYS[day, key_hash] for day in possible_days]
        expired = _KEYS.to_start_of(_KEYS.under(today))
        loaded = await self._row.load(columns, [expired.first(_DELETED_AT_ONCE)])
        slots = [loaded[each] for each in columns]
        earlier = {each.value for each in slots if each.value is not None}
        if earlier - {request_hash}:
            raise KeyReused
        column = _KEYS[last_day, key_hash]
        if loaded[column].value is None:
            conditions = [each.if_unchanged() for each in slots]
            deletions = [each.column.delete() for each in loaded.page(expired)]
            await self._row.mutate([*conditions, column.put(request_hash), *deletions])
        return None if earlier else column

    async def release(self, reserved: Column[str]) -> None:
        """Free the key of a request that was refused, so that a corrected one can use it."""
        await self._row.delete(reserved)

    @property
    def _row(self) -> Row:
        return USER_ROWS.open(self._table, self._user)


def _hash(value: object) -> str:
    return hashlib.sha256(msgspec.json.encode(value, order="deterministic")).hexdigest()[:32]
