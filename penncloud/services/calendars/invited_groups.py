"""Finds the coming meetings to which a group is invited as a whole, and tells organizers of its deletion.

Such a meeting lists the group's address, because its organizer may not see the members. Nothing indexes
meetings by attendee, so they are found through the copies of some members.
"""

from __future__ import annotations

from collections.abc import AsyncIterator
from math import inf
from typing import Final

from penncloud.platform.i18n import tr
from penncloud.services.base.notifications import Notification
from penncloud.services.calendars.calendars import Calendars
from penncloud.services.calendars.notifications import ANSWER, problem_key
from penncloud.services.calendars.scheduling.bindings import has_changed_hands
from penncloud.services.calendars.scheduling.outgoing import invited
from penncloud.services.calendars.scheduling.texts import title_of
from penncloud.services.calendars.scheduling.versions import organizer_of
from penncloud.services.calendars.view import INVITED, Item
from penncloud.services.collections.collections import etag_of
from penncloud.services.common import Common
from penncloud.services.identity.bindings import name_in
from penncloud.services.identity.groups import find_group

_MAX_MEMBERS: Final = 10


async def meetings_of_group(common: Common, calendars: Calendars, name: str) -> AsyncIterator[Item]:
    """Yield a member's copy of each meeting that a user of this cloud has invited a group to."""
    group = await find_group(common.table, name)
    if group is None:
        return
    uids: set[str] = set()
    for member in (group.before_lock or group).members[:_MAX_MEMBERS]:
        for view in await calendars.owned_by(member):
            async for item in view.between(common.environment.now(), inf, kind="VEVENT"):
                if item.notes.get(INVITED) != "cloud" or item.uid in uids:
                    continue
                if name in map(name_in, common.references.local(invited(item.content))):
                    uids.add(item.uid)
                    yield item


async def tell_organizers(common: Common, calendars: Calendars, group: str) -> None:
    """Notify the organizers whose meetings no longer reach a deleted group. This can be repeated."""
    async for item in meetings_of_group(common, calendars, group):
        address = organizer_of(item.content)
        organizer = common.renamed.parse(address)
        if await has_changed_hands(common.references, item, address):
            continue
        if await common.accounts.exists(organizer):
            title = tr("The group {name} was deleted", name=group)
            text = tr(
                "Its members get no more updates of “{title}”.", title=title_of(item.content.main)
            )
            key = problem_key(etag_of(f"{group} {item.uid}".encode()), None)
            await common.notifications.add(
                organizer, Notification(key, ANSWER.name, title, text, "/calendar#top")
            )
