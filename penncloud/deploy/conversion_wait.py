"""Lets a start wait while the servers convert the data of an earlier release."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import Any, Final

from twisted.internet.task import deferLater

from penncloud.platform.errors import PennCloudError
from penncloud.services.migrations.old_data import is_converted
from penncloud.store.table import Table

_POLL_S: Final = 1.0


async def wait_for_conversion(
    clock: Any, table: Table, may_wait: Callable[[], Awaitable[bool]], report: Callable[[str], None]
) -> bool:
    """Wait as long as old data is left and `may_wait` agrees. Return whether there was any."""
    if not await _has_old_data(table):
        return False
    report("Converting the data of an earlier release")
    while await may_wait() and await _has_old_data(table):
        await deferLater(clock, _POLL_S)
    return True


async def _has_old_data(table: Table) -> bool:
    try:
        return not await is_converted(table)
    except PennCloudError:
        return False  # Without a working store, administrators still need the console.
