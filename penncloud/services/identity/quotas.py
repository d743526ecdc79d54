"""Storage quotas: how many bytes a user or group stores across all features, and how many are allowed.

A row whose kind `is_counted` has the counter `used`. Every mutation that adds or removes data updates it. A
mutation changes only one row, so a counter's maximum is the space that the other features left free when the
usage was read. Concurrent writes to different features can therefore exceed the quota, and so can mail, which
is checked before it is received. The quota itself is a field of the account or group.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import cached_property
from typing import TypeVar

from attrs import evolve, frozen

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import Listed, Size, tr
from penncloud.services.base.concurrency import both, gather
from penncloud.services.base.declarations import Feature
from penncloud.services.base.records import USED
from penncloud.services.identity.cloud_settings import CloudSettings
from penncloud.services.identity.groups import find_owner
from penncloud.store.table import SubOperation, Table
from penncloud.store.wire.limits import MAX_COUNTER

_V = TypeVar("_V")


class QuotaExceeded(PennCloudError):
    """The user doesn't have enough storage space. The message says what to do."""


@frozen
class Usage:
    """An owner's storage use and quota, in bytes. A quota of 0 means unlimited.

    parts: what each feature uses, by its name. labels: `Feature.usage_label`, by the same names.
    cloud_free: the free space of the whole cloud, where it is known and shown (see `CloudSpace`).
    """

    parts: Mapping[str, int]
    quota: int
    labels: Mapping[str, str]
    cloud_free: int | None = None

    @property
    def total(self) -> int:
        return sum(self.parts.values())

    @property
    def free(self) -> int:
        """Free space in bytes."""
        return max(0, self.quota - self.total) if self.quota else MAX_COUNTER

    @property
    def available(self) -> int | None:
        """The bytes that both the quota and the cloud's disks allow; None if no limit is known."""
        if self.cloud_free is None:
            return self.free if self.quota else None
        return min(self.free, self.cloud_free)

    def maximum(self, feature: str) -> int:
        """Return the most bytes that a feature may use within the quota: its current use plus free space.

        The result is for `add_to_used`.
        """
        return min(self.parts[feature] + self.free, MAX_COUNTER)

    def without(self, feature: str, size_bytes: int) -> Usage:
        """Return the usage as it would be after a feature deletes some bytes."""
        return evolve(self, parts={**self.parts, feature: self.parts[feature] - size_bytes})

    def labelled(self, but: str = "") -> dict[str, int]:
        """Return the bytes used per feature, keyed by display label, except for the feature `but`."""
        return {self.labels[name]: size for name, size in self.parts.items() if name != but}

    def can_store(self, size_bytes: int) -> bool:
        """Return whether this many bytes can be added. If the quota is used up, even an empty file can't.

        The size is negative if a file is replaced by a smaller one.
        """
        return size_bytes < 0 or (self.free > 0 and size_bytes <= self.free)

    def check(self, size_bytes: int) -> None:
        """Raise QuotaExceeded if this many bytes don't fit (see `can_store`)."""
        if not self.can_store(size_bytes):
            raise self.refusal(self.labelled())

    def refusal(self, parts: Mapping[str, int]) -> QuotaExceeded:
        """Return the QuotaExceeded error to show the owner. `parts` lists what uses the space."""
        taken = Listed.of(
            (Listed.of((name, Size(size)), " ") for name, size in parts.items() if size), ", "
        )
        if not taken:
            return QuotaExceeded(
                tr(
                    "there is not enough space: you have {quota}; ask the administrator for more",
                    quota=Size(self.quota),
                )
            )
        return QuotaExceeded(
            tr(
                "there is not enough space: {free} of {quota} are free (used: {taken}); delete what "
                "you do not need, or ask the administrator for more",
                free=Size(self.free),
                quota=Size(self.quota),
                taken=taken,
            )
        )


class Quotas:
    """Reads storage use and enforces the quotas of users and groups. `settings` has the default quota."""

    def __init__(self, table: Table, features: Sequence[Feature], settings: CloudSettings) -> None:
        self._table = table
        self._features = features
        self._settings = settings

    def through(self, table: Table) -> Quotas:
        """Return a `Quotas` that reads through another view of the table."""
        return Quotas(table, self._counted, self._settings)

    async def quota(self, owner: str) -> int:
        """Return the bytes that an owner may store; 0 is no limit."""
        found = await find_owner(self._table, owner)
        if found is None or found.quota is None:
            return await self._settings.default_quota_bytes()
        return found.quota

    def counted_rows(self, owner: str) -> list[bytes]:
        """Return the names of the store rows whose size counters add up to an owner's storage use."""
        return [kind.row(owner) for each in self._counted for kind in each.rows if kind.is_counted]

    async def usage(self, owner: str) -> Usage:
        parts, quota = await both(self._parts(owner), self.quota(owner))
        return self._usage(parts, quota)

    async def usage_within(self, owner: str, quota: int) -> Usage:
        """Return an owner's `Usage`, for a caller that already knows the `quota`."""
        return self._usage(await self._parts(owner), quota)

    async def default_quota(self) -> int:
        return await self._settings.default_quota_bytes()

    async def room(self, owner: str) -> Usage:
        """Return an owner's `Usage` for a space check. Without a quota, all sizes are 0 and not read."""
        quota = await self.quota(owner)
        parts = await self._parts(owner) if quota else {each.name: 0 for each in self._counted}
        return self._usage(parts, quota)

    async def check(self, owner: str, size_bytes: int = 0) -> None:
        """Raise QuotaExceeded if the owner cannot add this many bytes (see `Usage.can_store`)."""
        (await self.usage(owner)).check(size_bytes)

    async def can_store(self, owner: str, quota: int | None, size_bytes: int) -> bool:
        """Return whether an owner can add this many bytes, given the account's `quota`.

        See `Usage.can_store`.
        """
        quota = await self._settings.default_quota_bytes() if quota is None else quota
        return not quota or (await self.usage_within(owner, quota)).can_store(size_bytes)

    async def _parts(self, owner: str) -> dict[str, int]:
        rows = [
            (each.name, kind) for each in self._counted for kind in each.rows if kind.is_counted
        ]
        sizes = await gather(kind.open(self._table, owner).get(USED, 0) for _, kind in rows)
        parts = {name: 0 for name, _ in rows}
        for (name, _), size in zip(rows, sizes, strict=True):
            # A counter is negative if data was deleted before it was counted.
            parts[name] += max(0, size)
        return parts

    def _usage(self, parts: Mapping[str, int], quota: int) -> Usage:
        labels = {each.name: each.usage_label or each.name for each in self._counted}
        return Usage(parts, quota, labels)

    @cached_property
    def _counted(self) -> list[Feature]:
        """The features whose data counts toward quotas.

        Their list is not yet complete when this object is built.
        """
        return [each for each in self._features if any(kind.is_counted for kind in each.rows)]


def add_to_used(size_bytes: int, maximum: int = MAX_COUNTER) -> list[SubOperation]:
    """Return the operations that add a size to a row's `used` counter. A negative size subtracts.

    Pass 0 when data moves within its row. A migration that sums up the row then starts again.
    """
    return [USED.add(size_bytes, maximum)]
