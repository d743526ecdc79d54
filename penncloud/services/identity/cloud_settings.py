"""Settings that administrators change while the cloud runs. They replace keys of the configuration."""

from __future__ import annotations

import math
from typing import Final, Literal, TypedDict, Unpack, get_args

import msgspec

from penncloud.platform.environment import Environment
from penncloud.platform.sizes import quota_text, size_text
from penncloud.services.base.audit.log import AuditLog
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.migrations import Migrations
from penncloud.services.base.records import RowKind, current_reading, json_of, valid_until
from penncloud.store.table import Table, Unavailable

SETTINGS_ROW: Final = RowKind(
    "cloud-settings", "The settings that replace keys of the configuration."
)
# Every upload and delivery needs the default quota, so each process keeps the settings for so long.
KEPT_S: Final = 10
_DEADLINE_S: Final = 1.0


SignUp = Literal["open", "invitation", "closed"]
SIGN_UP_MODES: Final[tuple[SignUp, ...]] = get_args(SignUp)


class Settings(msgspec.Struct, frozen=True):
    """Where a setting is null, the configuration applies. A quota of 0 is no limit."""

    sign_up: SignUp | None = None
    default_quota_bytes: int | None = None


_SETTINGS: Final = SETTINGS_ROW.column(
    "settings", json_of(Settings), "who can sign up, and the default quota"
)


class SettingChanges(TypedDict, total=False):
    sign_up: SignUp | None
    default_quota_bytes: int | None


class CloudSettings:
    """`configured` has the values of this server's configuration. Methods raise Unavailable."""

    def __init__(
        self,
        table: Table,
        environment: Environment,
        migrations: Migrations,
        audit: AuditLog,
        configured: tuple[SignUp, int],
    ) -> None:
        self._row = SETTINGS_ROW.open(table)
        self._now = environment.now
        self._migrations = migrations
        self._audit = audit
        self.configured_sign_up, self.configured_quota_bytes = configured
        self._kept: Settings | None = None
        self._read_at = -math.inf
        self._is_available = True

    async def stored(self) -> Settings:
        return (await self._read())[0]

    async def sign_up(self) -> SignUp:
        """Return who can create an account at this moment."""
        return (await self.stored()).sign_up or self.configured_sign_up

    @property
    def seems_open(self) -> bool:
        """Whether to offer signing up, according to the last `refresh`."""
        return ((self._kept and self._kept.sign_up) or self.configured_sign_up) == "open"

    async def default_quota_bytes(self) -> int:
        await self.refresh()
        quota = (self._kept or await self.stored()).default_quota_bytes
        return self.configured_quota_bytes if quota is None else quota

    async def refresh(self) -> None:
        """Read the settings if the kept ones are old. These stay while their row is unavailable."""
        # The result in a `RowCache` can last much longer than `KEPT_S` if it depends on the row itself.
        needs_row = self._is_available and current_reading() is not None
        if not needs_row and abs(self._now() - self._read_at) < KEPT_S:
            valid_until(0)
            return
        self._read_at = self._now()
        try:
            await self._read(_DEADLINE_S)
        except Unavailable:
            self._is_available = False

    @retry_on_conflict
    async def change(self, actor: str, **changes: Unpack[SettingChanges]) -> Settings:
        """Change some settings. Raises UpgradePending."""
        old, version = await self._read()
        new = msgspec.structs.replace(old, **changes)
        if new != old:
            await self._migrations.require_upgrade("these settings")
            await self._row.put_if_version(_SETTINGS, version, new)
            self._kept = new
            await self._audit.record(actor, "change settings", _describe(new))
        return new

    async def _read(self, deadline_s: float | None = None) -> tuple[Settings, int]:
        slot = await self._row.with_deadline(deadline_s).read(_SETTINGS)
        self._kept = slot.value_or(Settings())
        self._read_at, self._is_available = self._now(), True
        return self._kept, slot.version


def _describe(settings: Settings) -> str:
    quota = settings.default_quota_bytes
    size = size_text(quota) if quota else quota_text(quota)
    return f"sign-up: {settings.sign_up or 'default'}, quota: {size}"
