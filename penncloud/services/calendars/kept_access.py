"""Keeps the shares and the public link of a calendar in the trash, and restores the selected ones.

The grants are revoked, and copies are in the calendar's trash entry. The link stays in the calendar's
properties, and can be restored as long as it is in the administrators' list of links.
"""

from __future__ import annotations

from collections.abc import Collection as Keys

from attrs import frozen

from penncloud.platform.i18n import tr
from penncloud.services.base.concurrency import gather_limited
from penncloud.services.base.trash import LINK_ACCESS, LINK_REVOKED, FormerAccess
from penncloud.services.calendars.calendars import FEATURE, busy_item
from penncloud.services.calendars.kept_shares import KeptShare, kept_shares
from penncloud.services.calendars.links import CALENDAR_LINK, CalendarLink, link_of
from penncloud.services.collections.collections import Collection
from penncloud.services.collections.trash import READS_AT_ONCE, Trashed
from penncloud.services.common import Common
from penncloud.services.identity.grants import CannotGrant
from penncloud.services.identity.groups import find_owner, group_members
from penncloud.services.identity.links.link import Linked
from penncloud.services.identity.restored_access import check_grantee, check_stamp
from penncloud.services.identity.rows import is_guest


@frozen
class KeptAccess:
    """The shares and links of deleted calendars. The caller checks that the user manages the calendar."""

    _common: Common

    async def of(self, trashed: Trashed, calendar: Collection) -> list[FormerAccess]:
        kept = kept_shares(trashed)
        if kept is None:
            return []
        problem = await check_stamp(self._common.table, kept.stamp)
        shares = (self._share(trashed, calendar, each, problem) for each in kept.shares)
        found = await gather_limited(READS_AT_ONCE, shares)
        if (linked := link_of(calendar)) is None:
            return list(found)
        label = tr("Public link (free/busy only)")
        if linked.link.right == "read":
            label = tr("Public link (all details)")
        return [
            *found,
            FormerAccess(LINK_ACCESS, label, problem or await self._check_link(linked)),
        ]

    async def restore_shares(self, trashed: Trashed, keys: Keys[str]) -> dict[str, str]:
        """Grant the shares with these checked keys again. Return why some have failed, by their keys."""
        problems: dict[str, str] = {}
        for share in _selected(trashed, keys):
            try:
                await self._common.grants.put_back(FEATURE, share.grant)
            except CannotGrant:
                problems[share.key] = tr("There are too many shares.")
        return problems

    async def readers(self, trashed: Trashed, keys: Keys[str]) -> set[str]:
        """Return the users who get access through the shares with these keys."""
        users: set[str] = set()
        for grant in (each.grant for each in _selected(trashed, keys)):
            members = await group_members(self._common.table, grant.grantee)
            users.update(members if grant.is_group else [grant.grantee])
        return users

    async def _share(
        self, trashed: Trashed, calendar: Collection, share: KeptShare, problem: str
    ) -> FormerAccess:
        common, grant = self._common, share.grant
        now = common.environment.now()
        ended = await check_grantee(common.table, share.grantee, trashed.existed_at, now)
        if grant.terms.has_expired(now):
            ended = tr("The share has expired.")
        elif await common.grants.is_made_by(grant, grant.grantee):
            ended = tr("The person who created it no longer manages the calendar.")
        name = grant.grantee
        if is_guest(name):
            name = (await common.guests.addresses([name])).get(name) or tr("Guest")
        elif not ended and not grant.is_group:
            name = (await common.people.get(name)).label
        else:
            name = common.renamed.username(name)
        if grant.item == busy_item(calendar):
            label = tr("{name} (free/busy only)", name=name)
        elif grant.can_edit:
            label = tr("{name} (can edit)", name=name)
        else:
            label = tr("{name} (can view)", name=name)
        return FormerAccess(share.key, label, problem or ended)

    async def _check_link(self, item: Linked[CalendarLink]) -> str:
        table, now = self._common.table, self._common.environment.now()
        if not await CALENDAR_LINK.is_listed(table, item):
            return LINK_REVOKED
        state = await CALENDAR_LINK.state(
            table, await find_owner(table, item.owner), item.link, now
        )
        if state == "suspended":
            return tr("The person who created it no longer manages the calendar.")
        return ""


def _selected(trashed: Trashed, keys: Keys[str]) -> list[KeptShare]:
    kept = kept_shares(trashed)
    return [each for each in kept.shares if each.key in keys] if kept else []
