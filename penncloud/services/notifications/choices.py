"""Reads and changes users' notification settings, and computes when their quiet hours end."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from datetime import datetime, time, timedelta, tzinfo
from typing import Any, Final

from attrs import frozen
from msgspec.structs import replace

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import tr
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.edits import NO_BASE, Base
from penncloud.services.base.fields import Fields
from penncloud.services.base.notifications import FOLLOW_UP, NOTIFICATIONS, SETTINGS, Settings
from penncloud.services.common import Common
from penncloud.services.identity.profiles import find_zone


class BadSettings(PennCloudError):
    """A notification setting is invalid. The message says why."""


NOTIFICATION_FIELDS: Final = Fields(Settings, BadSettings)


@frozen
class NotificationPreferences:
    """Reads and changes users' notification settings. The methods raise Unavailable."""

    _common: Common

    async def get(self, user: str) -> Settings:
        """Return a user's notification settings, with the level for every kind."""
        return self._complete(await self._common.notifications.settings(user))

    @retry_on_conflict
    async def change(
        self, user: str, changes: Mapping[str, Any], browser_zone: str = "", base: Base = NO_BASE
    ) -> Settings:
        """Change some of `NOTIFICATION_FIELDS`, and return the settings. Raises BadSettings, EditConflict.

        Kinds that are not in `levels` keep their level.
        """
        row = NOTIFICATIONS.open(self._common.table, user)
        stored = await row.read(SETTINGS)
        old = stored.value_or(Settings())
        levels = changes.get("levels", {})
        kinds = [each.name for each in self._common.notifications.kinds]
        if unknown := sorted(levels.keys() - set(kinds)):
            raise BadSettings(
                tr(
                    "there is no type “{kind}”; choose from {kinds}",
                    kind=unknown[0],
                    kinds=", ".join(kinds),
                )
            )
        new = NOTIFICATION_FIELDS.merge({**changes, "levels": old.levels | levels}, old)
        new = replace(new, browser_zone=browser_zone or old.browser_zone)
        if bool(new.quiet_from) != bool(new.quiet_until):
            raise BadSettings(tr("“Do not disturb” needs both a start and an end time"))
        if new.quiet_from and new.quiet_from == new.quiet_until:
            raise BadSettings(tr("“Do not disturb” cannot start and end at the same time"))
        new = _merged(new, old, base)
        if new.missed_mail == "recovery" != old.missed_mail:
            account = await self._common.accounts.get(user)
            if account is None or not account.recovery_address:
                raise BadSettings(tr("the account has no recovery email"))
        await self._common.jobs.mutate(row, stored.replace(new), FOLLOW_UP, user)
        return self._complete(new)

    async def zone(self, user: str, settings: Settings) -> tzinfo:
        """Return the zone of a user's quiet hours."""
        person = await self._common.people.get(user)
        return find_zone(person.time_zone or settings.browser_zone) or person.zone

    def _complete(self, settings: Settings) -> Settings:
        levels = {each.name: settings.level(each.name) for each in self._common.notifications.kinds}
        return replace(settings, levels=levels)


def edited_values(settings: Settings, kinds: Iterable[str]) -> dict[str, object]:
    """Return the notification settings as a dict of fields, for detecting conflicting edits (`Base`)."""
    values = NOTIFICATION_FIELDS.read(settings)
    del values["levels"]
    values["quiet_hours"] = values.pop("quiet_from"), values.pop("quiet_until")
    return values | {kind: settings.level(kind) for kind in kinds}


def _merged(typed: Settings, stored: Settings, base: Base) -> Settings:
    merged = base.merge(edited_values(typed, typed.levels), edited_values(stored, typed.levels))
    levels = {kind: level for kind in typed.levels if (level := merged.pop(kind)) != "alert"}
    start, end = merged.pop("quiet_hours")
    return replace(typed, levels=levels, quiet_from=start, quiet_until=end, **merged)


def quiet_end(settings: Settings, zone: tzinfo, now: float) -> float | None:
    """Return the Unix time at which the quiet hours end, or None if it is not quiet now."""
    if not settings.quiet_from:
        return None
    start, end = time.fromisoformat(settings.quiet_from), time.fromisoformat(settings.quiet_until)
    local = datetime.fromtimestamp(now, zone)
    clock = local.time()
    if not (start <= clock < end if start < end else not end <= clock < start):
        return None
    day = local.date() + timedelta(days=clock >= end)
    # When the clocks are set back, a time occurs twice.
    ends = [datetime.combine(day, end.replace(fold=fold), zone).timestamp() for fold in (0, 1)]
    return next((each for each in ends if each > now), None)
