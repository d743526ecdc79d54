"""Creates, changes and opens booking pages.

Whoever manages a calendar manages the pages of its owner. A link works while its host has that right.
"""

from __future__ import annotations

import hmac
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Any, Final, Literal

from attrs import frozen
from msgspec.structs import replace

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import tr
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.edits import NO_BASE, Base
from penncloud.services.base.records import UNKNOWN, Identity, Row, name_of
from penncloud.services.base.rights import Manage
from penncloud.services.calendars.booking.rows import (
    LINK_ROW,
    LINKS,
    OWNER_ROWS,
    PAGES,
    BookingPage,
)
from penncloud.services.calendars.booking.settings import (
    BOOKING_FIELDS,
    BadBookingPage,
    check_bookable,
)
from penncloud.services.calendars.calendars import FEATURE, Calendars
from penncloud.services.calendars.scheduling.rooms import Room, Rooms
from penncloud.services.calendars.view import SEPARATOR, BusyTimes, CalendarView
from penncloud.services.collections.collections import NoSuchCollection
from penncloud.services.common import Common
from penncloud.services.identity.accounts import find_account, find_identity, is_valid_name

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


@frozen
class BookingPages:
    """The booking pages of all owners. Every method raises Unavailable."""

    _common: Common
    _calendars: Calendars
    _rooms: Rooms

    async def owned_by(self, owner: str) -> list[BookingPage]:
        """Return the pages of a user or group. The caller checks the right."""
        return await self._row(owner).get(PAGES, []) if is_valid_name(owner) else []

    async def calendars_of(self, user: str) -> list[CalendarView[BusyTimes]]:
        """Return the calendars for which a user can make pages."""
        return [each for each in await self._calendars.of(user) if _takes_bookings(each)]

    async def of(self, user: str) -> list[BookingPage]:
        """Return the pages that a user manages."""
        return [page for owner in await self._owners(user) for page in await self.owned_by(owner)]

    async def get(self, user: str, key: str) -> BookingPage:
        """Return a page that a user manages. Raises NoSuchBookingPage."""
        owner = key.partition(SEPARATOR)[0]
        if owner in await self._owners(user):
            for page in await self.owned_by(owner):
                if page.key == key:
                    return page
        raise NoSuchBookingPage

    async def create(self, user: str, calendar: str, values: Mapping[str, Any]) -> BookingPage:
        """Create a page with a link, for the owner of the calendar with this key.

        Raises BadBookingPage, NoSuchCollection and NotAllowed.
        """
        view = await self._chosen(user, calendar)
        settings = BOOKING_FIELDS.create(values)
        check_bookable(settings)
        await self._check_room(settings.room)
        page = BookingPage(
            id=self._common.environment.entropy(8).hex(),
            owner=view.owner,
            calendar=view.collection.id,
            settings=settings,
        )
        page = await self._with_new_link(page, user)

        def add(pages: list[BookingPage] | None) -> list[BookingPage]:
            if len(pages or ()) >= MAX_PAGES:
                raise BadBookingPage(
                    tr("a user or group can have at most {limit} booking pages", limit=MAX_PAGES)
                )
            return [*(pages or ()), page]

        try:
            await self._row(page.owner).update(PAGES, add)
        except BadBookingPage:
            await self._unlist(page)
            raise
        await self._record(user, "create booking link", page)
        return page

    async def edit(
        self, user: str, key: str, calendar: str, values: Mapping[str, Any], base: Base = NO_BASE
    ) -> BookingPage:
        """Store the settings that a user has changed. Raises as `create` and `get`, and EditConflict."""
        page, view = await self.get(user, key), await self._chosen(user, calendar)
        if view.owner != page.owner:
            raise BadBookingPage(tr("choose a calendar of {owner}", owner=page.owner))
        await self._check_room(values.get("room", ""))

        def merge(old: BookingPage) -> BookingPage:
            settings = BOOKING_FIELDS.merge(values, old.settings, base)
            check_bookable(settings)
            chosen = base.merge({"calendar": view.collection.id}, {"calendar": old.calendar})
            return replace(old, settings=settings, **chosen)

        return await self._change(page, merge) or page

    async def start_link(self, user: str, key: str) -> BookingPage:
        """Give a page a new link that the user hosts, unless its link works.

        Raises BadBookingPage and NoSuchBookingPage.
        """
        page = await self.get(user, key)
        if await self.find_open(page):
            return page
        # Otherwise the new link would not work either, and the old one could not resume.
        host = await find_identity(self._common.table, user)
        if not await self.as_host(host, page.owner, page.calendar):
            raise BadBookingPage(tr("choose another calendar in the settings of the booking page"))
        await self._check_room(page.settings.room)
        new = await self._with_new_link(page, user)
        await self._record(user, "create booking link", page)
        return (
            await self._change(page, lambda x: replace(x, secret=new.secret, host=new.host)) or page
        )

    async def end_link(self, page: BookingPage) -> BookingPage:
        """Revoke the link of a page. The caller checks the right."""
        return await self._change(page, lambda old: replace(old, secret="", host=UNKNOWN)) or page

    async def delete(self, user: str, key: str) -> None:
        """Delete a page. Its bookings stay. Raises NoSuchBookingPage."""
        await self._change(await self.get(user, key), lambda _: None)

    async def find_linked(self, owner: str, secret: str) -> BookingPage | None:
        """Return the page with a link, even if that is suspended."""
        if not secret:
            return None
        for page in await self.owned_by(owner):
            if hmac.compare_digest(page.secret.encode(), secret.encode(errors="replace")):
                return page
        return None

    async def open_link(self, owner: str, secret: str) -> OpenPage:
        """Open a page for a visitor. Raises NoSuchBookingPage."""
        page = await self.find_linked(owner, secret)
        if page and (opened := await self.find_open(page)):
            return opened
        raise NoSuchBookingPage

    async def find_open(self, page: BookingPage) -> OpenPage | None:
        """Open a page, unless it has no link, or has lost its host, its calendar or its room."""
        view = await self.as_host(page.host, page.owner, page.calendar) if page.secret else None
        if view is None:
            return None
        if not page.settings.room:
            return OpenPage(page, view, None)
        room = await self._find_room(page.settings.room)
        return OpenPage(page, view, room) if room else None

    async def link_state(self, page: BookingPage) -> Literal["active", "suspended", "off"]:
        if not page.secret:
            return "off"
        return "active" if await self.find_open(page) else "suspended"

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
        copies = [
            replace(x, owner=new_owner, calendar=calendar, secret="", host=UNKNOWN) for x in given
        ]

        def add(pages: list[BookingPage] | None) -> list[BookingPage]:
            present = {each.id for each in pages or ()}
            return [*(pages or ()), *(each for each in copies if each.id not in present)]

        await self._row(new_owner).update(PAGES, add)

    @retry_on_conflict
    async def _change(
        self, page: BookingPage, change: Callable[[BookingPage], BookingPage | None]
    ) -> BookingPage | None:
        """Replace a page with the result of `change`, or delete it for None."""
        row = self._row(page.owner)
        stored = await row.read(PAGES)
        pages = stored.value or []
        old = next((each for each in pages if each.id == page.id), None)
        if old is None:
            raise NoSuchBookingPage
        new = change(old)
        changed = (new if each is old else each for each in pages)
        await row.mutate(stored.replace([each for each in changed if each] or None))
        if old.secret and (new is None or new.secret != old.secret):
            await self._unlist(old)
        return new

    async def _with_new_link(self, page: BookingPage, user: str) -> BookingPage:
        """Return the page with a new link, which is listed first so that administrators miss none."""
        common = self._common
        host = await find_identity(common.table, user)
        page = replace(page, secret=common.environment.entropy(16).hex(), host=host)
        await LINK_ROW.open(common.table).put(
            LINKS[page.link_position], int(common.environment.now())
        )
        return page

    async def _unlist(self, page: BookingPage) -> None:
        await LINK_ROW.open(self._common.table).delete(LINKS[page.link_position])

    async def _record(self, user: str, action: str, page: BookingPage) -> None:
        await self._common.audit.record(user, action, f"{page.owner}: {page.settings.title}")

    async def _owners(self, user: str) -> list[str]:
        return list(dict.fromkeys(each.owner for each in await self.calendars_of(user)))

    async def _chosen(self, user: str, calendar: str) -> CalendarView[Manage]:
        view = (await self._calendars.open(user, calendar)).require(Manage)
        if not _takes_bookings(view):
            raise BadBookingPage(tr("this calendar does not accept new events"))
        return view

    async def _find_room(self, name: str) -> Room | None:
        return next((each for each in await self._rooms.all() if each.name == name), None)

    async def _check_room(self, name: str) -> None:
        if name and not await self._find_room(name):
            raise BadBookingPage(tr("“{name}” does not exist", name=name[:100]))

    def _row(self, owner: str) -> Row:
        return OWNER_ROWS.open(self._common.table, owner)


def _takes_bookings(view: CalendarView[BusyTimes]) -> bool:
    return view.can_manage and view.can_write and "VEVENT" in view.kinds
