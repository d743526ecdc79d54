"""Deletes old entries of a channel's change log, and the old marks that deduplicate sent messages.

These cells have versions, but no times. So the job writes a checkpoint with the time, and a week later
deletes the cells whose versions are lower than that of the checkpoint.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Final

from penncloud.platform.environment import Environment
from penncloud.services.base.jobs.queue import JobKind
from penncloud.services.base.records import Codec, Record, Row, Span
from penncloud.services.chat.model import CHANGE_LOG, CHANGES, CHANNEL_ROWS, SENT, channel_row
from penncloud.store.table import SubOperation, Table

EXPIRY: Final = JobKind(
    "chat-expiry", "Deletes old entries of a channel's change log.", delay_s=24 * 3600.0
)
KEPT_DAYS: Final = 7
_CHECKPOINT: Final = CHANNEL_ROWS.column(
    "checkpoint",
    Codec[float]("Unix time", lambda time: repr(time).encode(), float),
    "a week later, the cells `c/` and `sent/` before this one expire",
)
_BATCH: Final = 200


async def expire(table: Table, environment: Environment, channel_id: str) -> float | None:
    """Run the `EXPIRY` job: delete a channel's old change log entries and deduplication marks."""
    row, now, kept_s = channel_row(table, channel_id), environment.now(), KEPT_DAYS * 24 * 3600
    checkpoint = await row.read(_CHECKPOINT)
    if checkpoint.value is not None and now < checkpoint.value + kept_s:
        return checkpoint.value + kept_s
    has_changes = await _delete(row, CHANGES, checkpoint.version, CHANGE_LOG.forget)
    has_marks = await _delete(row, SENT, checkpoint.version, lambda old: [x.delete() for x in old])
    if not (has_changes or has_marks):
        await row.delete(_CHECKPOINT)
        return None
    await row.put(_CHECKPOINT, now)
    return now + kept_s


async def _delete(
    row: Row,
    span: Span[Any, str],
    version: int,
    deletion: Callable[[list[Record[Any, str]]], list[SubOperation]],
) -> bool:
    """Delete the cells of a span up to a version. Return whether there are newer ones."""
    if not version:  # Nothing expires before the first checkpoint.
        return await row.has_any(span)
    old, has_newer = [], False
    async for each in row.scan(span, max_value=0):
        if each.version > version:
            has_newer = True
        else:
            old.append(each)
        if len(old) == _BATCH:
            await row.mutate(deletion(old))
            old = []
    if old:
        await row.mutate(deletion(old))
    return has_newer
