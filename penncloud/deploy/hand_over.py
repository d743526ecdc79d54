"""Leads the users of a machine to the others, before it leaves the cloud or is upgraded."""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from typing import Final

from penncloud.deploy.cloud_access import CloudAccess
from penncloud.deploy.layout import Layout
from penncloud.deploy.serving import withdrawn
from penncloud.platform.environment import Environment
from penncloud.rpc.errors import CallFailed
from penncloud.store.table import Unavailable

Report = Callable[[str], None]
# Waits for a limited time until one kind of address no longer leads to the machine, and reports progress.
# It returns at once if the cloud has no such address, or no other machine can take over.
_Wait = Callable[[Environment, Layout, CloudAccess, Report], Awaitable[None]]

_WAITS: Final[tuple[_Wait, ...]] = ()


@asynccontextmanager
async def hand_over(
    environment: Environment, layout: Layout, cloud: CloudAccess, reason: str, report: Report
) -> AsyncIterator[None]:
    """Withdraw this machine for the time of the block, which begins when its users have moved.

    If they do not move, that is reported, and the block runs anyway. Raises ConfigurationError.
    """
    with withdrawn(layout, reason):
        for wait in _WAITS:
            try:
                await wait(environment, layout, cloud, report)
            except (CallFailed, Unavailable) as error:
                report(f"Users may still come to this machine: {error}")
        yield
