"""Purging: removing the traces of deleted data from indexes, logs of changes and notifications.

This rewrites much, so the deletions of some hours share one run. The job that follows a deletion anyway
calls `request`, before it removes what has told it of the deletion. Without deletions, nothing runs.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from functools import partial
from typing import Final

from attrs import frozen

from penncloud.platform.environment import Environment
from penncloud.platform.errors import PennCloudError
from penncloud.platform.scheduling.long_work import Pace
from penncloud.services.base.declarations import Feature
from penncloud.services.base.jobs.migrator import NextOwners, all_owners
from penncloud.services.base.jobs.queue import JobKind, Jobs
from penncloud.services.base.notifications import Notifications

# Its keys are `FEATURE/KEY` and `_NOTIFICATIONS`.
PURGE: Final = JobKind(
    "purge", "Removes the traces of deleted data from indexes, logs and notifications.", runs=1
)
# A deleted thing does not know who has a notification about it, so one job looks at all users.
_NOTIFICATIONS: Final = "notifications"

# A purge step: its name for administrators, and its function.
Step = tuple[str, Callable[[], Awaitable[object]]]


@frozen
class Purging:
    """Schedules and runs the jobs that remove the traces of deleted data.

    `delay_s` is the longest time from a request to its run. The methods raise Unavailable.
    """

    _environment: Environment
    _jobs: Jobs
    _notifications: Notifications
    _features: Sequence[Feature]
    _next_owners: NextOwners
    _guests: Callable[[], AsyncIterator[str]]
    delay_s: float

    async def request(self, feature: str, key: str) -> None:
        """Schedule jobs that erase the traces of deleted data from a feature and from notifications.

        The feature's job calls `Feature.purge` with `key`.
        """
        await self._jobs.schedule_within(PURGE, f"{feature}/{key}", self.delay_s)
        await self.request_notifications()

    async def request_notifications(self) -> None:
        """Schedule the purge of notifications that quote deleted data."""
        await self._jobs.schedule_within(PURGE, _NOTIFICATIONS, self.delay_s)

    async def forget(self, owner: str) -> None:
        """Cancel the purge jobs of a deleted owner, and schedule a purge of the notifications."""
        keys = [f"{each.name}/{owner}" for each in self._features if each.is_purged_by_owner]
        for key, job in zip(keys, await self._jobs.find_all(PURGE, keys), strict=True):
            if job is not None:
                await self._jobs.cancel(PURGE, key)
        await self.request_notifications()

    async def run(self, job_key: str) -> None:
        """Run the `PURGE` job, which erases traces of deleted data from notifications or one feature.

        `job_key` names either the notifications, or a feature and the key for its `Feature.purge`.
        """
        if job_key == _NOTIFICATIONS:
            await self._purge_notifications()
            return
        name, _, key = job_key.partition("/")
        for feature in self._features:
            if feature.name == name:
                await feature.purge(key, is_urgent=False)

    async def steps(self, *, empties_trash: bool) -> AsyncIterator[Step]:
        """Yield named functions that together erase all traces of deleted data immediately.

        This includes data that earlier releases have deleted. With `empties_trash`, everything in the
        features' trash bins is deleted first.
        """
        owners = [each async for each in all_owners(self._next_owners)]
        # A feature can delete data of an earlier one, as contacts do with birthdays.
        for feature in reversed(self._features):
            keys = owners if feature.is_purged_by_owner else []
            for key in (*keys, *await feature.further_purge_keys()):
                name = f"{feature.name} {key}".rstrip()
                if empties_trash:
                    yield name, partial(feature.empty_trash, key)
                yield name, partial(feature.purge, key, is_urgent=True)
        yield _NOTIFICATIONS, self._purge_notifications

    async def requested_keys(self, feature: str) -> list[str]:
        parts = [key.partition("/") async for key, _ in self._jobs.all(PURGE)]
        return [key for name, _, key in parts if name == feature]

    async def _purge_notifications(self) -> None:
        """Purge the notifications of all owners and guests.

        If that fails for some, continue with the others and then raise the first error.
        """
        first: PennCloudError | None = None
        pace = Pace(self._environment)
        for names in (all_owners(self._next_owners), self._guests()):
            async for name in names:
                await pace.step()
                try:
                    await self._notifications.purge(name)
                except PennCloudError as error:
                    first = first or error
        if first is not None:
            raise first
