"""The shares and public links of calendars, for pausing them at a revocation."""

from __future__ import annotations

from contextlib import suppress
from functools import partial

from attrs import frozen

from penncloud.platform.i18n import tr
from penncloud.services.base.concurrency import both, retry_on_conflict
from penncloud.services.base.records import name_of
from penncloud.services.base.rights import Manage
from penncloud.services.calendars.calendars import FEATURE, Calendars, busy_item, link_position
from penncloud.services.calendars.cells import LINK_ROW, LINKS
from penncloud.services.calendars.reader_reminders import resume_reminders
from penncloud.services.calendars.sharing import (
    LINK_OPENED,
    LINK_PAUSED,
    CalendarSharing,
    is_link_paused,
)
from penncloud.services.calendars.view import LINK, CalendarView
from penncloud.services.collections.collections import NoSuchCollection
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


@frozen
class GivenCalendars(GivenSource):
    """The `GivenSource` of calendars. Those in the trash give no access, and are left out."""

    parts = ("calendars",)

    _common: Common
    _calendars: Calendars
    _sharing: CalendarSharing

    def may_share(self, group: Group, user: str) -> bool:
        return user in group.editing_managers

    async def given(self, owner: str) -> list[Given]:
        common = self._common
        views, grants = await both(
            self._calendars.owned_by(owner), common.grants.given(FEATURE, owner)
        )
        names = await recipient_names(common.guests, common.renamed.username, grants)
        found: list[Given] = []
        for view in views:
            items = view.collection.id, busy_item(view.collection)
            found += [self._share(view, x, names[x.grantee]) for x in grants if x.item in items]
            if LINK in view.collection.properties:
                found.append(await self._link(view))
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

    async def _link(self, view: CalendarView[Manage]) -> Given:
        properties = view.collection.properties
        secret = properties[LINK]
        created_s = await LINK_ROW.open(self._common.table).get(
            LINKS[link_position(view.owner, secret)]
        )
        opened_s, _, opener = properties.get(LINK_OPENED, "0").partition(" ")
        return Given(
            id=given_id(view.owner, secret),
            label=tr("Public link to the calendar “{title}”", title=view.shown_title),
            makers={opener, *await self._sharing.link_makers(view)},
            opened_s=max(created_s or 0, float(opened_s)),
            is_paused=is_link_paused(view.collection),
            pause=partial(self._change_link, view, secret, {LINK_PAUSED: secret}),
            resume=partial(self._resume_link, view, secret),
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

    async def _resume_link(self, view: CalendarView[Manage], secret: str, user: str) -> None:
        opened = f"{self._common.environment.now()} {user}"
        await self._change_link(view, secret, {LINK_PAUSED: "", LINK_OPENED: opened})

    @retry_on_conflict
    async def _change_link(
        self, view: CalendarView[Manage], secret: str, changes: dict[str, str]
    ) -> None:
        with suppress(NoSuchCollection):
            properties = (await view.refresh()).properties
            if properties.get(LINK) == secret:
                await view.configure(properties=properties | changes)
