"""The actions of administrators on the calendars of any user or group."""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import asynccontextmanager

from attrs import frozen

from penncloud.platform.i18n import account_name
from penncloud.services.base.rights import Manage
from penncloud.services.calendars.calendars import Calendars
from penncloud.services.calendars.importing import (
    BadImport,
    calendar_titled,
    import_file,
)
from penncloud.services.calendars.leaving import as_file
from penncloud.services.calendars.links import LinkRight
from penncloud.services.calendars.sharing import (
    CalendarLinkInfo,
    CalendarSharing,
    Share,
    ShareRight,
)
from penncloud.services.calendars.subscriptions import Subscription, Subscriptions
from penncloud.services.calendars.view import BusyTimes, CalendarView
from penncloud.services.collections.collections import NoSuchCollection
from penncloud.services.common import Common
from penncloud.services.formats.ledger import Ledger
from penncloud.services.identity.accounts import get_account
from penncloud.services.identity.groups import find_group
from penncloud.services.identity.guests.recipients import stored_name


@frozen
class CalendarAdministration:
    """Lets administrators manage the calendars of any user or group.

    `actor` is the name for the audit log, and `calendar` the key or the title of a calendar.
    The methods raise NoSuchAccount, NoSuchCollection, and the errors that the owner would get.
    """

    _common: Common
    _calendars: Calendars
    _sharing: CalendarSharing
    _subscriptions: Subscriptions

    async def calendars(self, owner: str) -> list[CalendarView[Manage]]:
        if await find_group(self._common.table, owner) is None:
            await get_account(self._common.table, owner)
        return await self._calendars.owned_by(owner)

    async def import_file(
        self, owner: str, data: bytes, title: str, ledger: Ledger, codec: str = ""
    ) -> list[str]:
        """Import an iCalendar file for an owner, see `importing.import_file`.

        With a `title`, all events go into that calendar.
        """
        if (group := await find_group(self._common.table, owner)) is None:
            await get_account(self._common.table, owner)
        elif not group.has_calendar:
            raise BadImport(f"the group “{group.name}” has no calendar")
        target = await calendar_titled(self._calendars, owner, title) if title else None
        return await import_file(self._calendars, owner, data, ledger, target, codec=codec)

    async def export(
        self, actor: str, owner: str, calendar: str, write: Callable[[bytes], object]
    ) -> None:
        async with self._audited(actor, "export calendar", owner, calendar) as view:
            async for piece in as_file(view):
                write(piece)

    async def delete(self, actor: str, owner: str, calendar: str) -> None:
        async with self._audited(actor, "delete calendar", owner, calendar) as view:
            await self._calendars.delete(view)

    async def shares(
        self, actor: str, owner: str, calendar: str
    ) -> tuple[list[Share], CalendarLinkInfo | None]:
        async with self._audited(actor, "list shares of calendar", owner, calendar) as view:
            return await self._sharing.shares(view), await self._sharing.link(view)

    async def share(
        self, actor: str, owner: str, calendar: str, names: Sequence[str], right: ShareRight
    ) -> None:
        action = f"share calendar with {', '.join(names)}"
        async with self._audited(actor, action, owner, calendar) as view:
            await self._sharing.share(view, names, right, is_command=True)

    async def unshare(self, actor: str, owner: str, calendar: str, name: str) -> None:
        action = f"end share of calendar with {name}"
        async with self._audited(actor, action, owner, calendar) as view:
            stored = await stored_name(self._common.guests, name)
            if stored not in {each.name for each in await self._sharing.shares(view)}:
                raise NoSuchCollection(f"“{view.title}” is not shared with {name}")
            await self._sharing.unshare(view, name)

    async def set_link(
        self, actor: str, owner: str, calendar: str, right: LinkRight | None
    ) -> CalendarLinkInfo | None:
        return await self._sharing.set_link(await self._named(owner, calendar), right, actor=actor)

    async def subscribe(
        self, actor: str, user: str, url: str, title: str
    ) -> CalendarView[BusyTimes]:
        await get_account(self._common.table, user)
        view = await self._subscriptions.subscribe_later(user, url, title)
        await self._common.audit.record(actor, "subscribe to calendar", f"{user}: {view.title}")
        return view

    async def subscriptions(self, actor: str, user: str) -> list[Subscription]:
        await get_account(self._common.table, user)
        found = await self._subscriptions.all(user)
        await self._common.audit.record(actor, "list calendar subscriptions", user)
        return found

    @asynccontextmanager
    async def _audited(
        self, actor: str, action: str, owner: str, calendar: str
    ) -> AsyncIterator[CalendarView[Manage]]:
        view = await self._named(owner, calendar)
        yield view
        await self._common.audit.record(actor, action, f"{owner}: {view.title}")

    async def _named(self, owner: str, calendar: str) -> CalendarView[Manage]:
        views = await self.calendars(owner)
        found = [each for each in views if calendar in (each.key, each.shown_key)]
        found = found or [each for each in views if each.title.casefold() == calendar.casefold()]
        if len(found) != 1:
            keys = ", ".join(f"{each.shown_key} ({each.title})" for each in views)
            raise NoSuchCollection(
                f"name one of the calendars of {account_name(owner)} by its key: {keys}"
            )
        return found[0]
