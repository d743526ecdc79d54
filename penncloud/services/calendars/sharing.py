"""Sharing a calendar with people and groups, and by a public link.

The secret of a link is a property of its calendar, and its URL names the owner. So it ends with the
calendar, and only the list for administrators needs an index.

The link of a group works only while the manager who made it could make it again. A link without a maker
depends on all managers until one of them saves it.
"""

from __future__ import annotations

import hmac
from collections.abc import AsyncGenerator, AsyncIterator, Sequence
from itertools import filterfalse
from typing import Final, Literal
from urllib.parse import quote

import msgspec
from attrs import frozen
from msgspec import UNSET, UnsetType

from penncloud.platform.i18n import tr, translate
from penncloud.platform.stored import Stored, decode_json
from penncloud.services.base.concurrency import gather, gather_limited, retry_on_conflict
from penncloud.services.base.edits import NO_BASE, Base
from penncloud.services.base.notifications import Notification
from penncloud.services.base.records import Identity, name_of
from penncloud.services.base.rights import SYSTEM, Manage, NotAllowed, Right
from penncloud.services.calendars.calendars import FEATURE, Calendars, busy_item, link_position
from penncloud.services.calendars.cells import LINK_ROW, LINKS
from penncloud.services.calendars.ical.calendar_files import join_objects
from penncloud.services.calendars.ical.objects import CalendarObject
from penncloud.services.calendars.notifications import SHARED, share_key
from penncloud.services.calendars.reader_reminders import resume_reminders
from penncloud.services.calendars.view import (
    LINK,
    LINK_RIGHT,
    REMINDED,
    SEPARATOR,
    BusyTimes,
    CalendarView,
)
from penncloud.services.collections.collections import Collection, NoSuchCollection, etag_of
from penncloud.services.common import Common
from penncloud.services.identity.accounts import find_account, is_valid_name
from penncloud.services.identity.grants import CannotGrant, has_lost_right, link_maker
from penncloud.services.identity.groups import find_group, group_members
from penncloud.services.identity.guests.recipients import invite_addresses, is_outsider, stored_name
from penncloud.services.identity.rows import Group, is_guest
from penncloud.store.table import SubOperation, Table

ShareRight = Literal["busy", "read", "write"]
EffectiveRight = Literal["none", "busy", "read", "write"]
LinkRight = Literal["busy", "read"]
LINK_PATH: Final = "/public/calendars/"
LINK_MAKER: Final = "link-maker"  # a key of `Collection.properties`: `Maker` as JSON
LINK_PAUSED: Final = "link-paused"  # another: the secret of the link, while that is paused
# Another: the Unix time and the user of the link's last widening or resuming.
LINK_OPENED: Final = "link-opened"
_AT_ONCE: Final = 16
_TEXTS: Final = {
    "busy": tr("You can see its free/busy information."),
    "read": tr("You can see its events."),
    "write": tr("You can see and edit its events."),
}


class Maker(Stored, frozen=True):
    """Records which group manager created the public link of a group's calendar, and when.

    If a command created the link, `name` is that of the group.
    """

    name: Identity
    made: float  # Unix seconds
    secret: str  # The maker counts only for the link with this secret.
    # The user who allowed the link to show more than busy times, and the time of that change.
    opened_by: tuple[Identity, float] | None = None


class Share(msgspec.Struct, frozen=True):
    """A calendar share with a user, group or guest (who has an `address`). `busy` shows only free/busy.

    `effective_right` is present if the person has another right than `right`, such as through a group. It is
    left out while the calendar is shared with a group whose members you cannot see.
    """

    is_named_by_key = True

    name: str
    right: ShareRight
    is_group: bool
    address: str | UnsetType = UNSET
    is_paused: bool = False
    effective_right: EffectiveRight | UnsetType = UNSET


class PublicLink(msgspec.Struct, frozen=True):
    """A calendar's public link. `path` is its page; with `.ics` appended, it is the feed for apps."""

    path: str
    right: LinkRight
    state: Literal["active", "paused", "suspended"]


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
                raise CannotGrant(tr("the calendar belongs to {name}", name=name))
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

    async def link(self, view: CalendarView[BusyTimes]) -> PublicLink | None:
        return await self._link(view.require(Manage))

    async def _link(self, view: CalendarView[Manage]) -> PublicLink | None:
        properties = view.collection.properties
        if LINK not in properties:
            return None
        right: LinkRight = "read" if properties.get(LINK_RIGHT) == "read" else "busy"
        path = f"{LINK_PATH}{view.owner}/{properties[LINK]}"
        if is_link_paused(view.collection):
            return PublicLink(path, right, "paused")
        return PublicLink(path, right, "suspended" if await self.is_suspended(view) else "active")

    @retry_on_conflict
    async def set_link(
        self, opened: CalendarView[BusyTimes], right: LinkRight | None, base: Base = NO_BASE
    ) -> PublicLink | None:
        """Create the public link, or change what it shows. None revokes it; a later link gets a new URL.

        An orphaned link becomes the user's, see `is_orphaned`. Raises EditConflict.
        """
        view = opened.require(Manage)
        old = await view.refresh()
        if right is not None and base:
            link = await self._link(view)
            if base.merge({"right": right}, {"right": link and link.right})["right"] != right:
                return link
        properties = without_link(old.properties)
        table, environment = self._common.table, self._common.environment
        secret = old.properties.get(LINK) or environment.entropy(16).hex()
        links, column = LINK_ROW.open(table), LINKS[link_position(view.owner, secret)]
        if right is not None:
            properties |= {LINK: secret, LINK_RIGHT: right}
            properties |= {
                k: x for k, x in old.properties.items() if k in (LINK_PAUSED, LINK_OPENED)
            }
            if right == "read" and old.properties.get(LINK_RIGHT) == "busy":
                properties[LINK_OPENED] = f"{environment.now()} {view.user}"
            if group := await find_group(table, view.owner):
                maker, own = maker_of(old), await link_maker(table, view.user, environment.now())
                if maker is None or await is_orphaned(table, group, maker, environment.now()):
                    maker = Maker(*own, secret)
                elif right != old.properties.get(LINK_RIGHT):
                    opened_by = own if right == "read" else None
                    maker = msgspec.structs.replace(maker, opened_by=opened_by)
                properties[LINK_MAKER] = msgspec.json.encode(maker).decode()
            if LINK not in old.properties:
                await links.put(column, int(environment.now()))
        await view.configure(properties=properties)
        if right is None:
            await links.delete(column)
        return await self._link(view)

    async def open_link(self, owner: str, secret: str) -> CalendarView[BusyTimes]:
        """Return a calendar as the visitors of its link see it. Raises NoSuchCollection."""
        collections = self._calendars.collections
        for each in await collections.all(owner) if is_valid_name(owner) and secret else ():
            is_linked = hmac.compare_digest(each.properties.get(LINK, "").encode(), secret.encode())
            if is_linked and await is_active(
                self._common.table, each, self._common.environment.now()
            ):
                shows_all = each.properties.get(LINK_RIGHT) == "read"
                is_of_group = not await self._common.accounts.exists(owner)
                return self._calendars.for_visitor(
                    each, shows_details=shows_all, is_of_group=is_of_group
                )
        raise NoSuchCollection(tr("this link does not exist, or it has been revoked"))

    async def is_suspended(self, view: CalendarView[BusyTimes]) -> bool:
        """Return whether the calendar has a public link that is inactive. The caller needs no right.

        A link is inactive while the owner is disabled or deleted, or the owning group has its calendar
        switched off. A group's link is also inactive if the user who created it, or made it show details,
        no longer manages the calendar. See `is_active` and `is_orphaned`.
        """
        calendar = view.collection
        now = self._common.environment.now()
        return LINK in calendar.properties and not await is_active(
            self._common.table, calendar, now
        )

    async def link_makers(self, view: CalendarView[BusyTimes]) -> list[str]:
        """Return the managers on whom the link of a group's calendar depends, see `is_orphaned`."""
        if maker := maker_of(view.collection):
            return [name_of(x[0]) for x in ((maker.name, maker.made), maker.opened_by) if x]
        group = await find_group(self._common.table, view.owner)
        return sorted(group.editing_managers) if group else []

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
        key = view.owner + SEPARATOR + view.collection.name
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


def without_link(properties: dict[str, str]) -> dict[str, str]:
    of_link = LINK, LINK_RIGHT, LINK_MAKER, LINK_PAUSED, LINK_OPENED
    return {k: x for k, x in properties.items() if k not in of_link}


def is_link_paused(calendar: Collection) -> bool:
    return (
        LINK in calendar.properties
        and calendar.properties.get(LINK_PAUSED) == calendar.properties[LINK]
    )


def maker_of(calendar: Collection) -> Maker | None:
    text = calendar.properties.get(LINK_MAKER)
    maker = decode_json(text, Maker) if text else None
    return maker if maker and maker.secret == calendar.properties.get(LINK) else None


async def is_active(table: Table, calendar: Collection, now: float) -> bool:
    """Return whether the link of a calendar works. Raises Unavailable."""
    if is_link_paused(calendar):
        return False
    if account := await find_account(table, calendar.owner):
        return not account.is_suspended(now)
    group = await find_group(table, calendar.owner)
    if group is None or not group.has_calendar:
        return False
    return not await is_orphaned(table, group, maker_of(calendar), now)


async def is_orphaned(table: Table, group: Group, maker: Maker | None, now: float) -> bool:
    """Return whether somebody who has made or opened a link no longer manages the calendar."""
    if maker is None:
        managers = await gather(find_account(table, each) for each in group.editing_managers)
        return bool(group.former_managers) or any(
            x is None or x.is_suspended(now) for x in managers
        )
    for identity, time_s in filter(None, [(maker.name, maker.made), maker.opened_by]):
        name = name_of(identity)
        if identity != group.identity and (
            name not in group.managers or await has_lost_right(table, group, identity, time_s, now)
        ):
            return True
    return False


def _grant_items(view: CalendarView[Manage]) -> tuple[str, str]:
    """Return the two item names under which a calendar's shares are stored: full, and free/busy only."""
    return view.collection.id, busy_item(view.collection)


def feed_etag(view: CalendarView[BusyTimes]) -> str:
    """Return the ETag of a public link's `feed`."""
    return etag_of(f"{view.collection.id}/{view.token}/{view.title}".encode())


def feed(view: CalendarView[BusyTimes]) -> AsyncGenerator[bytes, None]:
    """Yield the events of a public link as iCalendar, without the addresses of the people in them."""

    async def events() -> AsyncIterator[CalendarObject]:
        async for item in view.items():
            if item.content.kind == "VEVENT":
                for event in item.content.components:
                    event.remove("ATTENDEE", "ORGANIZER")
                    event.children = []
                yield item.content

    return join_objects(events(), view.title)
