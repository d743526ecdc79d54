"""Tells organizers when an invited address ends without a reply: that of a group, or a released username.

A meeting lists a group's address if its organizer may not see the members. Nothing indexes meetings by
attendee, so they are found through the copies of some attendees.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Sequence
from math import inf
from typing import Final

from penncloud.platform.i18n import account_name, tr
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
    members = (group.before_lock or group).users[:_MAX_MEMBERS]
    async for item in _meetings_with(common, calendars, name, members):
        yield item


async def _meetings_with(
    common: Common, calendars: Calendars, name: str, users: Sequence[str]
) -> AsyncIterator[Item]:
    uids: set[str] = set()
    for user in users:
        for view in await calendars.owned_by(user):
            async for item in view.between(common.environment.now(), inf, kind="VEVENT"):
                if item.notes.get(INVITED) != "cloud" or item.uid in uids:
                    continue
                if name in map(name_in, common.references.local(invited(item.content))):
                    uids.add(item.uid)
                    yield item


async def tell_organizers(common: Common, calendars: Calendars, group: str) -> None:
    """Notify the organizers whose meetings no longer reach a deleted group. This can be repeated."""
    async for item in meetings_of_group(common, calendars, group):
        title = tr("The group {name} was deleted", name=group)
        text = tr(
            "Its members get no more updates of “{title}”.", title=title_of(item.content.main)
        )
        await _tell_organizer(common, item, group, title, text)


async def tell_of_release(common: Common, calendars: Calendars, user: str, name: str) -> None:
    """Notify the organizers who have invited a user under a released name. This can be repeated."""
    async for item in _meetings_with(common, calendars, name, [user]):
        title = tr("{user} no longer has the name {name}", user=account_name(user), name=name)
        text = tr(
            "{address} gets no more updates of “{title}”. Invite the right address.",
            address=f"{name}@{common.cluster.domain}",
            title=title_of(item.content.main),
        )
        await _tell_organizer(common, item, name, title, text)


async def _tell_organizer(common: Common, item: Item, name: str, title: str, text: str) -> None:
    address = organizer_of(item.content)
    organizer = common.renamed.parse(address)
    if await has_changed_hands(common.references, item, address):
        return
    if await common.accounts.exists(organizer):
        key = problem_key(etag_of(f"{name} {item.uid}".encode()), None)
        await common.notifications.add(
            organizer, Notification(key, ANSWER.name, title, text, "/calendar#top")
        )
