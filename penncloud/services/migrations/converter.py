"""The base class of one feature's conversions."""

from __future__ import annotations

from collections.abc import Mapping
from typing import ClassVar

from penncloud.services.base.jobs.queue import Handler, JobKind
from penncloud.services.common import Common


class Converter:
    """Converts the stored data of a feature.

    Every method skips what is converted, and can run twice at the same time, and beside servers of the
    previous release.

    *Old data* is what only earlier releases wrote. It is converted to what the previous release writes,
    while requests wait. `version` is the last migration that was complete for all data, so the conversions
    of that migration and of earlier ones can be skipped. It is 0 if that is not known.
    """

    feature: ClassVar[str]  # without which the converter is not built

    def __init__(self, common: Common) -> None:
        self._common = common

    async def convert_old_cloud(self, version: int) -> None:
        """Convert the old data that belongs to no user or group. This runs before that of the owners."""

    async def convert_old_owner(self, owner: str, version: int) -> None:
        """Convert the old data of a user or group."""

    async def convert_finalized(self, owner: str) -> None:
        """Convert what the previous release wrote for an owner. A job does that after the finalization."""

    def jobs(self) -> Mapping[JobKind, Handler]:
        """Return the jobs that repair what the previous release did wrong, without a finalization."""
        return {}
