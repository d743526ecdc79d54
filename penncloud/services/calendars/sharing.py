"""Sharing a calendar with people and groups, and by a public link (see `links`)."""

from __future__ import annotations

from collections.abc import AsyncGenerator, AsyncIterator, Sequence
from datetime import date
from itertools import filterfalse
from typing import Final, Literal
from urllib.parse import quote

import msgspec
from attrs import frozen
from msgspec import UNSET, UnsetType

from penncloud.platform.i18n import account_name, tr, translate
from penncloud.services.base.concurrency import gather_limited, retry_on_conflict
from penncloud.services.base.edits import NO_BASE, Base
from penncloud.services.base.notifications import Notification
from penncloud.services.base.records import AccountKey
from penncloud.services.base.rights import SYSTEM, Manage, NotAllowed, Right
from penncloud.services.calendars.calendars import FEATURE, Calendars, busy_item
from penncloud.services.calendars.ical.calendar_files import join_objects
from penncloud.services.calendars.ical.objects import CalendarObject
from penncloud.services.calendars.links import (
    CALENDAR_LINK,
    CalendarLink,
    LinkRight,
    link_of,
    with_link,
)
from penncloud.services.calendars.notifications import SHARED, share_key
from penncloud.services.calendars.reader_reminders import resume_reminders
from penncloud.services.calendars.view import (
    REMINDED,
    SEPARATOR,
    BusyTimes,
    CalendarView,
)
from penncloud.services.collections.collections import NoSuchCollection, etag_of
from penncloud.services.common import Common
from penncloud.services.identity.accounts import is_valid_name
from penncloud.services.identity.grants import CannotGrant
from penncloud.services.identity.groups import find_group, find_owner, group_members
from penncloud.services.identity.guests.recipients import invite_addresses, is_outsider, stored_name
from penncloud.services.identity.links.limits import SAME_LIMITS, Limits
from penncloud.services.identity.links.link import Linked, LinkState
from penncloud.services.identity.renamed_users import shown_name
from penncloud.services.identity.rows import Group, is_guest
from penncloud.store.table import SubOperation

ShareRight = Literal["busy", "read", "write"]
EffectiveRight = Literal["none", "busy", "read", "write"]
_AT_ONCE: Final = 16
_TEXTS: Final = {
    "busy": tr("You can see its free/busy information."),
    "read": tr("You can see its events."),
    "write": tr("You can see and edit its events."),
}


class Share(msgspec.Struct, frozen=True):
    """A calendar share with a user, group or guest (who has an `address`). `busy` shows only free/busy.

    `effective_right` is present if the person has another right than `right`, such as through a group. It is
    left out while the calendar is shared with a group whose members you cannot see.
    """

    name: AccountKey
    right: ShareRight
    is_group: bool
    address: str | UnsetType = UNSET
    is_paused: bool = False
    effective_right: EffectiveRight | UnsetType = UNSET


class CalendarLinkInfo(msgspec.Struct, frozen=True):
    """A calendar's public link. `path` is its page; with `.ics` appended, it is the feed for apps."""

    path: str
    right: LinkRight
    state: LinkState
    last_day: date | None = None


@frozen
class CalendarSharing:
    """Manages the shares and public links of calendars.

    The methods that take a view raise NotAllowed unless its user manages the calendar.
    """

    _common: Common
    _calendars: Calendars

    async def shares(self, view: CalendarView[BusyTimes]) -> list[Share]:
        stored = await self._stored_shares(view)
        people = [each.name for each in stored if not each.is_group]
        rights = await self._effective_rights(view, stored, people)
        shares = []
        for each in stored:
            expected: EffectiveRight = "none" if each.is_paused else each.right
            right = rights.get(each.name, expected)
            is_other = right != expected
            shares.append(
                msgspec.structs.replace(each, effective_right=right) if is_other else each
            )
        return shares

    async def right_of(self, view: CalendarView[BusyTimes], user: str) -> EffectiveRight | None:
        """Return a person's right through all shares and groups, or None if the manager may not know it."""
        rights = await self._effective_rights(view, await self._stored_shares(view), [user])
        return rights.get(user)

    async def _effective_rights(
        self, view: CalendarView[BusyTimes], shares: Sequence[Share], users: Sequence[str]
    ) -> dict[str, EffectiveRight]:
        """Return the rights of people, unless they would tell the manager who is in a foreign group."""

        async def right_of(user: str) -> EffectiveRight:
            seen = await self._calendars.seen_by(user, view.collection)
            if seen is None:
                return "none"
            if seen.right >= Right.EDIT:
                return "write"
            return "read" if seen.can_read else "busy"

        names = [each.name for each in shares if each.is_group and not each.is_paused]
        if any(view.user not in each.members for each in await self._common.groups.find_all(names)):
            return {}
        return dict(zip(users, await gather_limited(_AT_ONCE, map(right_of, users)), strict=True))

    async def _stored_shares(self, view: CalendarView[BusyTimes]) -> list[Share]:
        details, busy = _grant_items(view.require(Manage))
        grants, found = await self._common.grants.given(FEATURE, view.owner), dict[str, Share]()
        for item in (busy, details):
            for grant in (each for each in grants if each.item == item):
                right: ShareRight = "write" if grant.can_edit else "read"
                right = right if item == details else "busy"
                found[grant.grantee] = Share(
                    grant.grantee, right, grant.is_group, is_paused=grant.is_paused
                )
        for name, address in (await self._common.guests.addresses(found)).items():
            found[name] = msgspec.structs.replace(found[name], address=address)
        return [found[name] for name in sorted(found)]

    async def share(
        self,
        view: CalendarView[BusyTimes],
        names: Sequence[str],
        right: ShareRight,
        *,
        is_command: bool = False,
        conditions: Sequence[SubOperation] = (),
    ) -> None:
        """Grant users and groups a right to a calendar, replacing their current one. Raises CannotGrant.

        An outside address becomes a guest. `is_command`: an administrator invites.
        For `conditions`, see `Grants.give`.
        """
        items = _grant_items(view.require(Manage))
        common, known = self._common, {each.name for each in await self._stored_shares(view)}
        if not names:
            raise CannotGrant(tr("enter a person or group"))
        for name in filterfalse(is_outsider, names):
            if name == view.owner:
                raise CannotGrant(tr("the calendar belongs to {name}", name=account_name(name)))
            if not await common.accounts.exists(name) and not await find_group(common.table, name):
                raise CannotGrant(tr("there is no user or group “{name}”", name=name[:100]))
        names = await invite_addresses(
            common.guests, SYSTEM if is_command else view.user, names, CannotGrant
        )
        given, ended = reversed(items) if right == "busy" else items
        for name in names:
            await common.grants.give(
                FEATURE,
                view.owner,
                given,
                name,
                can_edit=right == "write",
                maker=view.user,
                replaces=ended,
                conditions=conditions,
            )
            if REMINDED in view.collection.properties:
                for user in await self._users(name):
                    await resume_reminders(common, user)
            if name not in known and is_guest(name):
                await common.guests.tell(view.user, name, translate(view.shown_title), "/calendar")
            elif name not in known:
                await self._notify(view, name, right)
        if known.intersection(names):
            await self._calendars.report_ended_rights(view.owner)

    @retry_on_conflict
    async def change_share(
        self, view: CalendarView[BusyTimes], name: str, right: ShareRight, base: Base
    ) -> bool:
        """Change the right of a share, and return whether it exists. Raises CannotGrant and EditConflict."""
        items = _grant_items(view.require(Manage))
        conditions = await self._common.grants.if_unchanged(FEATURE, view.owner, items, name)
        shares = await self._stored_shares(view)
        stored = next((each.right for each in shares if each.name == name), None)
        merged = base.merge({"right": right}, {"right": stored})["right"]
        if merged == right:
            await self.share(view, [name], right, conditions=conditions)
        return merged is not None

    async def unshare(self, view: CalendarView[BusyTimes], name: str) -> None:
        """End the share with a user or group. Doing it again is no error."""
        name = await stored_name(self._common.guests, name)
        for item in _grant_items(view.require(Manage)):
            await self._common.grants.revoke(FEATURE, view.owner, item, name)
        await self._calendars.report_ended_rights(view.owner)

    async def can_leave(self, view: CalendarView[BusyTimes]) -> bool:
        """Return whether the calendar is shared with the user by name. This needs no right."""
        grants = [] if view.is_own else await self._common.grants.received(FEATURE, view.user)
        place = view.owner, view.collection.id
        return any((x.owner, x.item.partition(":")[0]) == place for x in grants if not x.is_group)

    async def leave(self, view: CalendarView[BusyTimes]) -> None:
        """Remove the user's own share of somebody else's calendar. This needs no right. Raises NotAllowed."""
        if not await self.can_leave(view):
            raise NotAllowed(
                tr(
                    "“{title}” is not shared with you directly; you can hide it",
                    title=view.shown_title,
                )
            )
        for item in (view.collection.id, busy_item(view.collection)):
            await self._common.grants.revoke(FEATURE, view.owner, item, view.user)
        await self._calendars.report_ended_rights(view.owner)

    async def end_own_shares(self, group_name: str, user: str) -> None:
        """Revoke the calendar shares that a group's former manager has granted to themselves.

        These shares no longer give any right.
        """
        grants, group = self._common.grants, await find_group(self._common.table, group_name)
        if group is not None and user in group.former_managers:
            for grant in await grants.given(FEATURE, group_name):
                if grant.grantee == user and await grants.is_made_by(grant, user):
                    await grants.revoke(FEATURE, group_name, grant.item, user)

    async def link(self, view: CalendarView[BusyTimes]) -> CalendarLinkInfo | None:
        if (item := link_of(view.require(Manage).collection)) is None:
            return None
        table, now = self._common.table, self._common.environment.now()
        state = await CALENDAR_LINK.state(
            table, await find_owner(table, view.owner), item.link, now
        )
        return CalendarLinkInfo(
            CALENDAR_LINK.url_of(item), item.link.right, state, item.link.last_day
        )

    @retry_on_conflict
    async def set_link(
        self,
        opened: CalendarView[BusyTimes],
        right: LinkRight | None,
        base: Base = NO_BASE,
        *,
        limits: Limits = SAME_LIMITS,
        actor: str = "",
    ) -> CalendarLinkInfo | None:
        """Create the public link, or change what it shows. None revokes it; a later link gets a new URL.

        An orphaned link becomes the user's. `actor` is the administrator who runs a command.
        `limits` must set no password. Raises CannotGrant, EditConflict and UpgradePending.
        """
        view = opened.require(Manage)
        common = self._common
        calendar = await view.refresh()
        old = link_of(calendar)
        if right is None:
            await view.configure(properties=with_link(calendar.properties, None))
            if old:
                await CALENDAR_LINK.revoked(common, actor or view.user, old)
            return None
        merged = base.merge({"right": right}, {"right": old and old.link.right})["right"]
        if merged is None:
            return None
        link = msgspec.structs.replace(old.link if old else CalendarLink(created=0.0), right=merged)
        link = await limits.apply(common, view.user, link, CannotGrant)
        if old:
            change = await CALENDAR_LINK.change(common, view.user, old, link, takes_over=True)
        else:
            item = Linked(view.owner, calendar.id, link)
            change = await CALENDAR_LINK.create(common, view.user, item)
        await view.configure(properties=with_link(calendar.properties, change.link))
        await change.record(actor or view.user)
        return await self.link(view)

    async def open_link(self, owner: str, secret: str) -> CalendarView[BusyTimes]:
        """Return a calendar as the visitors of its link see it. Raises NoSuchCollection."""
        table, now = self._common.table, self._common.environment.now()
        for each in await self._calendars.collections.all(owner) if is_valid_name(owner) else ():
            if (item := link_of(each)) is None or not item.link.has_token(secret):
                continue
            holder = await find_owner(table, owner)
            if await CALENDAR_LINK.state(table, holder, item.link, now) == "active":
                shows_details, is_of_group = item.link.right == "read", isinstance(holder, Group)
                return self._calendars.for_visitor(
                    each, shows_details=shows_details, is_of_group=is_of_group
                )
        raise NoSuchCollection(tr("this link does not exist, or it has been revoked"))

    async def _users(self, name: str) -> Sequence[str]:
        is_user = await self._common.accounts.exists(name)
        return [name] if is_user else await group_members(self._common.table, name)

    async def _notify(self, view: CalendarView[BusyTimes], name: str, right: ShareRight) -> None:
        common, users = self._common, await self._users(name)
        title = (
            view.shown_title
            if view.is_of_group or view.is_own
            else view.collection.title or view.collection.name
        )
        key = shown_name(view.owner) + SEPARATOR + view.collection.name
        notification = Notification(
            key=f"{share_key(view.owner, view.collection.id)}/{int(common.environment.now())}",
            kind=SHARED.name,
            title=tr(
                "{name} has shared the calendar “{title}”",
                name=(await common.people.get(view.user)).label,
                title=title,
            ),
            text=_TEXTS[right],
            url=f"/calendar/{quote(key, safe='')}/settings",
            actor=view.user,
        )
        for user in sorted(set(users) - {view.user, view.owner}):
            await common.notifications.withdraw(user, share_key(view.owner, view.collection.id))
            await common.notifications.add(user, notification)


def _grant_items(view: CalendarView[Manage]) -> tuple[str, str]:
    """Return the two item names under which a calendar's shares are stored: full, and free/busy only."""
    return view.collection.id, busy_item(view.collection)


def feed_etag(view: CalendarView[BusyTimes]) -> str:
    """Return the ETag of a public link's `feed`."""
    return etag_of(f"{view.collection.id}/{view.token}/{view.title}".encode())


def feed(view: CalendarView[BusyTimes]) -> AsyncGenerator[bytes]:
    """Yield the events of a public link as iCalendar, without the addresses of the people in them."""

    async def events() -> AsyncIterator[CalendarObject]:
        async for item in view.items():
            if item.content.kind == "VEVENT":
                for event in item.content.components:
                    event.remove("ATTENDEE", "ORGANIZER")
                    event.children = []
                yield item.content

    return join_objects(events(), view.title)
