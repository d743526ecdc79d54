"""Creates, changes and opens booking pages.

Whoever manages a calendar manages the pages of its owner. A link works while its host has that right.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Any, Final, Literal

from attrs import frozen
from msgspec.structs import replace

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import account_name, tr
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.edits import NO_BASE, Base
from penncloud.services.base.legacy import NEW_FORMATS
from penncloud.services.base.records import Identity, Row, name_of
from penncloud.services.base.rights import Manage
from penncloud.services.calendars.booking.rows import (
    BOOKING_LINK,
    MAINTENANCE,
    OWNER_ROWS,
    PAGES,
    BookingPage,
)
from penncloud.services.calendars.booking.settings import (
    BOOKING_FIELDS,
    BadBookingPage,
    BookingSettings,
    check_bookable,
    needs_finalization,
)
from penncloud.services.calendars.calendars import FEATURE, Calendars
from penncloud.services.calendars.scheduling.rooms import Room, Rooms
from penncloud.services.calendars.view import SEPARATOR, BusyTimes, CalendarView
from penncloud.services.collections.collections import NoSuchCollection
from penncloud.services.common import Common
from penncloud.services.identity.accounts import find_account, find_identity, is_valid_name
from penncloud.services.identity.groups import find_group
from penncloud.services.identity.links.kinds import LinkChange
from penncloud.services.identity.links.limits import Limits
from penncloud.services.identity.links.link import Linked, LinkState, PublicLink
from penncloud.store.table import Conflict

MAX_PAGES: Final = 50


class NoSuchBookingPage(PennCloudError):
    """The page does not exist, the user does not manage it, or its link does not work."""

    def __init__(self) -> None:
        super().__init__(tr("this link does not exist, or it has been revoked"))


@frozen
class OpenPage:
    """A page whose link works, with its calendar as the host sees it."""

    page: BookingPage
    view: CalendarView[Manage]
    room: Room | None
    link: PublicLink

    @property
    def location(self) -> str:
        return self.page.settings.location or (self.room.title if self.room else "")


@frozen
class BookingPages:
    """The booking pages of all owners. Every method raises Unavailable."""

    _common: Common
    _calendars: Calendars
    _rooms: Rooms

    async def owned_by(self, owner: str) -> list[BookingPage]:
        """Return the pages of a user or group. The caller checks the right."""
        return await self._row(owner).get(PAGES, []) if is_valid_name(owner) else []

    async def calendars_of(self, user: str, owner: str = "") -> list[CalendarView[BusyTimes]]:
        """Return the calendars for which a user can make pages, optionally only those of one owner."""
        calendars = self._calendars
        views = await calendars.of_owner(user, owner) if owner else await calendars.of(user)
        return list(filter(_takes_bookings, views))

    async def of(self, user: str) -> list[BookingPage]:
        """Return the pages that a user manages."""
        owners = dict.fromkeys(each.owner for each in await self.calendars_of(user))
        of_owners = await self._common.reads.map(self.owned_by, owners)
        return [page for pages in of_owners for page in pages]

    async def get(self, user: str, key: str) -> BookingPage:
        """Return a page that a user manages. Raises NoSuchBookingPage."""
        name, _, page_id = key.partition(SEPARATOR)
        owner = self._common.renamed.key(name)
        if owner and await self.calendars_of(user, owner):
            for page in await self.owned_by(owner):
                if page.id == page_id:
                    return page
        raise NoSuchBookingPage

    async def create(self, user: str, calendar: str, values: Mapping[str, Any]) -> BookingPage:
        """Create a page with a link, for the owner of the calendar with this key.

        Raises BadBookingPage, NoSuchCollection, NotAllowed and UpgradePending.
        """
        view = await self._chosen(user, calendar)
        settings = BOOKING_FIELDS.create(values)
        check_bookable(settings)
        await self._check_finalized(settings)
        await self._check_room(settings.room)
        page = BookingPage(
            id=self._common.environment.entropy(8).hex(),
            owner=view.owner,
            calendar=view.collection.id,
            settings=settings,
        )
        change = await self._new_link(user, page)
        page = page.with_link(change.link)

        def add(pages: list[BookingPage] | None) -> list[BookingPage]:
            if len(pages or ()) >= MAX_PAGES:
                raise BadBookingPage(
                    tr("a user or group can have at most {limit} booking pages", limit=MAX_PAGES)
                )
            return [*(pages or ()), page]

        try:
            await self._row(page.owner).update(PAGES, add)
        except BadBookingPage:
            await BOOKING_LINK.unlist(self._common.table, change.item)
            raise
        await change.record(user)
        return page

    @retry_on_conflict
    async def edit(
        self, user: str, key: str, calendar: str, values: Mapping[str, Any], base: Base = NO_BASE
    ) -> BookingPage:
        """Store the settings that a user has changed. Raises as `create` and `get`, and EditConflict."""
        page, view = await self.get(user, key), await self._chosen(user, calendar)
        if view.owner != page.owner:
            raise BadBookingPage(tr("choose a calendar of {owner}", owner=account_name(page.owner)))
        await self._check_room(values.get("room", ""))

        edited = BOOKING_FIELDS.merge(values, page.settings, base)
        await self._check_finalized(edited)

        def merge(old: BookingPage) -> BookingPage:
            settings = BOOKING_FIELDS.merge(values, old.settings, base)
            check_bookable(settings)
            chosen = base.merge({"calendar": view.collection.id}, {"calendar": old.calendar})
            return replace(old, settings=settings, **chosen)

        if edited.reminder_hours != page.settings.reminder_hours:
            await self._common.jobs.expect_change(MAINTENANCE, page.owner)
        return await self._change(page, merge) or page

    @retry_on_conflict
    async def start_link(self, user: str, key: str) -> BookingPage:
        """Give a page a new link that the user hosts, unless its link works. A password stays.

        Raises BadBookingPage and NoSuchBookingPage.
        """
        page = await self.get(user, key)
        if await self.find_open(page):
            return page
        await self._check_host(user, page)
        change = await self._new_link(user, page)
        new = await self.store_link(page, change.link)
        await self._revoked(user, page)
        await change.record(user)
        return new

    @retry_on_conflict
    async def change_link(self, user: str, key: str, limits: Limits) -> BookingPage:
        """Change the limits of a link. If it is orphaned, the user becomes its host.

        Raises as `start_link`, and EditConflict and UpgradePending.
        """
        page = await self.get(user, key)
        if (old := page.linked) is None:
            raise NoSuchBookingPage
        await self._check_host(user, page)
        link = await limits.apply(self._common, user, old.link, BadBookingPage)
        change = await BOOKING_LINK.change(self._common, user, old, link, takes_over=True)
        page = await self.store_link(page, change.link)
        await change.record(user)
        return page

    @retry_on_conflict
    async def end_link(self, user: str, key: str) -> None:
        """Revoke the link of a page. Raises NoSuchBookingPage."""
        page = await self.get(user, key)
        await self.store_link(page, None)
        await self._revoked(user, page)

    @retry_on_conflict
    async def delete(self, user: str, key: str) -> None:
        """Delete a page. Its bookings stay. Raises NoSuchBookingPage."""
        page = await self.get(user, key)
        await self._change(page, lambda _: None)
        await self._revoked(user, page)

    async def store_link(self, page: BookingPage, link: PublicLink | None) -> BookingPage:
        """Replace the link of a page, for `BookingLinks.store`. Raises Conflict if it has changed."""

        def change(old: BookingPage) -> BookingPage:
            if old.linked != page.linked:
                raise Conflict(0, None)
            return old.with_link(link)

        return await self._change(page, change) or page

    async def find_linked(self, owner: str, secret: str) -> BookingPage | None:
        """Return the page with a link, even if that is suspended."""
        pages = await self.owned_by(owner)
        return next((x for x in pages if x.linked and x.linked.link.has_token(secret)), None)

    async def open_link(self, owner: str, secret: str) -> OpenPage:
        """Open a page for a visitor. Raises NoSuchBookingPage."""
        page = await self.find_linked(self._common.renamed.key(owner), secret)
        if page and (opened := await self.find_open(page)):
            return opened
        raise NoSuchBookingPage

    async def find_open(self, page: BookingPage) -> OpenPage | None:
        """Open a page, unless its link does not work, or it has lost its calendar or its room."""
        link, now = page.linked and page.linked.link, self._common.environment.now()
        if not link or link.state(now) != "active":
            return None
        # `as_host` checks the creator, so most links need no further read.
        if link.opened_by and await self.is_orphaned(page):
            return None
        view = await self.as_host(page.host, page.owner, page.calendar)
        if view is None:
            return None
        if not page.settings.room:
            return OpenPage(page, view, None, link)
        room = await self._find_room(page.settings.room)
        return OpenPage(page, view, room, link) if room else None

    async def link_state(self, page: BookingPage) -> LinkState | Literal["off"]:
        if page.linked is None:
            return "off"
        is_suspended = not await self.find_open(page)
        return page.linked.link.state(self._common.environment.now(), is_suspended=is_suspended)

    async def is_orphaned(self, page: BookingPage) -> bool:
        """Return whether a page has a link that another manager can take over."""
        table, now = self._common.table, self._common.environment.now()
        group, item = await find_group(table, page.owner), page.linked
        return bool(group and item and await BOOKING_LINK.is_orphaned(table, group, item.link, now))

    async def as_host(
        self, host: Identity, owner: str, calendar_id: str
    ) -> CalendarView[Manage] | None:
        """Open a calendar for what visitors do in the host's name, if the host still has the right."""
        account = await find_account(self._common.table, name_of(host))
        now = self._common.environment.now()
        if account is None or account.is_suspended(now) or account.identity != host:
            return None
        if not self._common.parts.is_on(FEATURE):
            return None
        prefix = "" if owner == account.name else owner + SEPARATOR
        for each in await self._calendars.collections.all(owner):
            if each.id == calendar_id:
                with suppress(NoSuchCollection):
                    view = await self._calendars.open(account.name, prefix + each.name)
                    return view.require(Manage) if _takes_bookings(view) else None
        return None

    async def hand_over(self, owner: str, new_owner: str) -> None:
        """Copy an owner's pages without their links. The copies book into the default calendar."""
        if not (given := await self.owned_by(owner)):
            return
        calendar = (await self._calendars.as_owner(new_owner)).collection.id
        copies = [replace(x.with_link(None), owner=new_owner, calendar=calendar) for x in given]

        def add(pages: list[BookingPage] | None) -> list[BookingPage]:
            present = {each.id for each in pages or ()}
            return [*(pages or ()), *(each for each in copies if each.id not in present)]

        await self._row(new_owner).update(PAGES, add)

    async def _change(
        self, page: BookingPage, change: Callable[[BookingPage], BookingPage | None]
    ) -> BookingPage | None:
        """Replace a page with the result of `change`, or delete it for None. Raises Conflict."""
        row = self._row(page.owner)
        stored = await row.read(PAGES)
        pages = stored.value or []
        old = next((each for each in pages if each.id == page.id), None)
        if old is None:
            raise NoSuchBookingPage
        new = change(old)
        changed = (new if each is old else each for each in pages)
        await row.mutate(stored.replace([each for each in changed if each] or None))
        return new

    async def _new_link(self, user: str, page: BookingPage) -> LinkChange[PublicLink]:
        kept = page.linked.link.password_hash if page.linked else ""
        item = Linked(page.owner, page.id, PublicLink(created=0.0, password_hash=kept))
        return await BOOKING_LINK.create(self._common, user, item)

    async def _revoked(self, user: str, page: BookingPage) -> None:
        if page.linked:
            await BOOKING_LINK.revoked(self._common, user, page.linked)

    async def _check_host(self, user: str, page: BookingPage) -> None:
        """Raise BadBookingPage unless a link of the page would work with the user as its host."""
        host = await find_identity(self._common.table, user)
        if not await self.as_host(host, page.owner, page.calendar):
            raise BadBookingPage(tr("choose another calendar in the settings of the booking page"))
        await self._check_room(page.settings.room)

    async def _chosen(self, user: str, calendar: str) -> CalendarView[Manage]:
        view = (await self._calendars.open(user, calendar)).require(Manage)
        if not _takes_bookings(view):
            raise BadBookingPage(tr("this calendar does not accept new events"))
        return view

    async def _find_room(self, name: str) -> Room | None:
        return next((each for each in await self._rooms.all() if each.name == name), None)

    async def _check_finalized(self, settings: BookingSettings) -> None:
        if needs_finalization(settings):
            await self._common.migrations.require_finalized(NEW_FORMATS)

    async def _check_room(self, name: str) -> None:
        if name and not await self._find_room(name):
            raise BadBookingPage(tr("“{name}” does not exist", name=name[:100]))

    def _row(self, owner: str) -> Row:
        return OWNER_ROWS.open(self._common.table, owner)


def _takes_bookings(view: CalendarView[BusyTimes]) -> bool:
    return view.can_manage and view.can_write and "VEVENT" in view.kinds
