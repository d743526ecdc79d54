"""The shares of calendars, for pausing them at a revocation."""

from __future__ import annotations

from functools import partial

from attrs import frozen

from penncloud.platform.i18n import tr
from penncloud.services.base.records import name_of
from penncloud.services.base.rights import Manage
from penncloud.services.calendars.calendars import FEATURE, Calendars, busy_item
from penncloud.services.calendars.reader_reminders import resume_reminders
from penncloud.services.calendars.view import CalendarView
from penncloud.services.common import Common
from penncloud.services.identity.given_access import (
    Given,
    GivenSource,
    given_id,
    share_label,
)
from penncloud.services.identity.grants import Grant
from penncloud.services.identity.groups import group_members
from penncloud.services.identity.guests.recipients import recipient_names
from penncloud.services.identity.rows import Group


@frozen(eq=False)
class GivenCalendars(GivenSource):
    """The `GivenSource` of calendars. Those in the trash give no access, and are left out."""

    parts = ("calendars",)

    _common: Common
    _calendars: Calendars

    def may_share(self, group: Group, user: str) -> bool:
        return user in group.editing_managers

    async def given(self, owner: str) -> list[Given]:
        common = self._common
        grants = await common.grants.given(FEATURE, owner)
        if not grants:
            return []
        views = await self._calendars.owned_by(owner)
        names = await recipient_names(common.guests, common.renamed.username, grants)
        found: list[Given] = []
        for view in views:
            items = view.collection.id, busy_item(view.collection)
            found += [self._share(view, x, names[x.grantee]) for x in grants if x.item in items]
        return found

    def _share(self, view: CalendarView[Manage], grant: Grant, recipient: str) -> Given:
        return Given(
            id=given_id(grant.owner, f"{grant.item}:{grant.grantee}"),
            label=tr(
                "Calendar {share}",
                share=share_label(view.shown_title, recipient, can_edit=grant.can_edit),
            ),
            makers=set(map(name_of, grant.makers)),
            opened_s=grant.opened,
            is_paused=grant.is_paused,
            pause=partial(self._pause_share, grant),
            resume=partial(self._resume_share, grant),
        )

    async def _pause_share(self, grant: Grant) -> None:
        await self._common.grants.pause(FEATURE, grant)
        await self._calendars.report_ended_rights(grant.owner)

    async def _resume_share(self, grant: Grant, user: str) -> None:
        common = self._common
        if await common.grants.resume(FEATURE, grant, user):
            members = await group_members(common.table, grant.grantee)
            for reader in members if grant.is_group else [grant.grantee]:
                await resume_reminders(common, reader)
