"""Lets the deletion of a user or group continue past an item that cannot be processed."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Final

from msgspec.structs import replace
from twisted.internet.defer import CancelledError
from twisted.logger import Logger

from penncloud.platform.errors import PennCloudError
from penncloud.services.identity.rows import DELETION_ROW, DELETIONS, Deletion
from penncloud.store.table import Conflict, StorageFailed, Table

_MAX_LISTED: Final = 20
_MAX_CHARS: Final = 300
_log: Final = Logger()


def stops_deletion(error: Exception) -> bool:
    """Return whether an error comes from the store or the server, so that the same step can succeed later."""
    if isinstance(error, CancelledError | Conflict | StorageFailed):
        return True
    return isinstance(error, PennCloudError) and error.retryable


@asynccontextmanager
async def skipping(table: Table, owner: str, item: str) -> AsyncIterator[None]:
    """Catch the failure of one item, and list it in `Deletion.skipped` of its owner.

    `item` outlives the owner's data, so it must not quote any content.
    """
    try:
        yield
    except Exception as error:
        if stops_deletion(error):
            raise
        _log.failure("the deletion of {owner} skips {item}", owner=owner, item=item)
        reason = str(error) if isinstance(error, PennCloudError) else type(error).__name__
        await list_as_skipped(table, owner, item, reason)


async def list_as_skipped(table: Table, owner: str, item: str, reason: str) -> None:
    """Add an item to `Deletion.skipped`, if the owner is being deleted. See `skipping` for `item`."""
    line = f"{item}: {reason}"[:_MAX_CHARS].encode(errors="replace").decode()
    await DELETION_ROW.open(table).update(DELETIONS[owner], lambda old: _with_line(old, line))


def _with_line(deletion: Deletion | None, line: str) -> Deletion | None:
    if deletion is None or line in deletion.skipped or len(deletion.skipped) >= _MAX_LISTED:
        return deletion
    return replace(deletion, skipped=(*deletion.skipped, line))
