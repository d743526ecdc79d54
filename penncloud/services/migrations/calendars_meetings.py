"""Repairs the copies of meetings that release 0.8 leaves visible, or leaves with a new owner.

The jobs run whenever a frontend starts, which includes the last frontend of an upgrade.
"""

from __future__ import annotations

from contextlib import suppress
from functools import partial
from math import inf
from typing import Final, Literal

from attrs import frozen

from penncloud.services.base.jobs.migrator import all_owners
from penncloud.services.base.jobs.queue import JobKind
from penncloud.services.base.legacy import NEW_FORMATS
from penncloud.services.base.records import TEXT
from penncloud.services.calendars.calendars import Calendars
from penncloud.services.calendars.cells import PERSONAL_ROWS
from penncloud.services.calendars.ical.objects import CalendarObject
from penncloud.services.calendars.leaving import INHERITED, absorb_invitation, is_out_of_reach
from penncloud.services.calendars.scheduling.reception import Reception
from penncloud.services.calendars.view import AUTHOR, ORGANIZER, NoSuchObject
from penncloud.services.collections.collections import BadObject
from penncloud.services.collections.store import Collections
from penncloud.services.common import Common
from penncloud.services.identity.rows import DELETION_ROW, DELETIONS, next_owners
from penncloud.services.migrations.failures import convert_each

PRIVATE_MEETINGS: Final = JobKind(
    "private-meetings",
    "Hides the attendees' copies of the meetings that an earlier version has made private.",
    delay_s=0.0,
    is_standing=True,
)
STALE_INVITATIONS: Final = JobKind(
    "calendars-transferred",
    "Removes the invitations that earlier versions have transferred, but that get no updates.",
    is_standing=True,
)
# Of an upgrade: beside older servers, without them, and after the finalization.
Stage = Literal["mixed", "before", "after"]
_PRIVACY_CHECKED: Final = PERSONAL_ROWS.column(
    "privacy-checked",
    TEXT,
    "the stage of the upgrade in which the copies of the owner's private meetings were checked",
)
_SERVERS_CHECK_S: Final = 60.0


@frozen
class PrivateMeetings:
    """Passes on the privacy of meetings to the attendees, which 0.8 does only with another change.

    That release can run until the upgrade is finalized, so an owner is checked once in each `Stage`.
    """

    _common: Common
    _collections: Collections
    _reception: Reception

    async def run(self, key: str) -> float | None:
        """Run the `PRIVATE_MEETINGS` job. With a key, it waits until the older servers are gone."""
        common = self._common
        if await common.migrations.is_finalized(NEW_FORMATS):
            return None
        is_mixed = await self._has_older_servers()
        if is_mixed and key:
            return common.environment.now() + _SERVERS_CHECK_S
        if is_mixed:
            await common.jobs.schedule(PRIVATE_MEETINGS, "last-server", _SERVERS_CHECK_S)
        stage: Stage = "mixed" if is_mixed else "before"
        owners = [each async for each in all_owners(partial(next_owners, common.table))]
        await convert_each(owners, lambda owner: self.hide_copies(owner, stage))
        return None

    async def _has_older_servers(self) -> bool:
        directory = self._common.directory
        nodes = (await directory.view()).nodes if directory else ()
        return any(each.state != "dead" for each in self._common.migrations.older_servers(nodes))

    async def hide_copies(self, owner: str, stage: Stage) -> None:
        calendars = [each for each in await self._collections.all(owner) if each.count]
        row = PERSONAL_ROWS.open(self._common.table, owner)
        if not calendars or await row.get(_PRIVACY_CHECKED) == stage:
            return
        for calendar in calendars:
            async for stored in self._collections.contents(calendar).all_objects():
                if AUTHOR in stored.notes and ORGANIZER in stored.notes:
                    with suppress(BadObject):
                        meeting = CalendarObject(stored.data)
                        await self._reception.pass_on_privacy(stored.notes[AUTHOR], meeting)
        await row.put(_PRIVACY_CHECKED, stage)


async def remove_stale_invitations(common: Common, calendars: Calendars, _key: str) -> None:
    """Move the invitations that `hand_over` leaves out from transferred calendars to the trash.

    Also delete the new owners' own invitations to the meetings that they have inherited.
    """
    new_owners = {
        x.new_owner for x in await DELETION_ROW.open(common.table).values(DELETIONS) if x.new_owner
    }
    for new_owner in sorted(new_owners):
        for view in await calendars.owned_by(new_owner):
            if not view.collection.name.startswith(INHERITED):
                continue
            async for item in view.between(common.environment.now(), inf, kind="VEVENT"):
                if await is_out_of_reach(common, calendars, view, item):
                    with suppress(NoSuchObject):
                        await view.delete(item.name, schedules=False)
                elif ORGANIZER in item.notes:
                    await absorb_invitation(calendars, view, item.uid)
