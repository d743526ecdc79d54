"""The free space of the whole cloud, for pages and clients that show how much a user can still store."""

from __future__ import annotations

from typing import Final

from attrs import evolve

from penncloud.platform.environment import Environment
from penncloud.platform.scheduling.cached_call import CachedCall
from penncloud.services.base.records import valid_until
from penncloud.services.identity.quotas import Usage
from penncloud.store.client.directory import ServerDirectory

KEPT_S: Final = 10.0
# A request waits no longer for the coordinators.
_PATIENCE_S: Final = 0.5


class CloudSpace:
    """Asks the coordinators for the free space, at most once in KEPT_S seconds."""

    def __init__(self, environment: Environment, directory: ServerDirectory | None) -> None:
        self._now = environment.now
        self._directory = directory
        self._latest = CachedCall(environment.reactor, self._read)

    async def free_bytes(self) -> int | None:
        """Return how much more data the cloud can store, or None if that is unknown. Never fails."""
        await self._latest.refresh(KEPT_S, _PATIENCE_S)
        valid_until(self._now() + KEPT_S)
        outcome = self._latest.outcome
        return outcome if isinstance(outcome, int) else None

    async def added_to(self, usage: Usage) -> Usage:
        """Return an owner's usage with the free space of the cloud."""
        return evolve(usage, cloud_free=await self.free_bytes())

    async def _read(self) -> int | None:
        if self._directory is None:
            return None
        space = (await self._directory.view()).space
        return None if space is None else space.free_bytes
