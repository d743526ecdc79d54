"""The `Feature` declaration of booking pages. Their events are ordinary data of the calendars."""

from __future__ import annotations

from collections.abc import AsyncIterator, Mapping, Sequence

from penncloud.platform.i18n import account_name, tr, trc, trn
from penncloud.services.base.consequences import Action, Consequence
from penncloud.services.base.declarations import ExportedFile, Feature, Inheritance, json_file
from penncloud.services.base.jobs.queue import Handler, JobKind
from penncloud.services.base.secrets import Secret
from penncloud.services.calendars.booking.access_rules import ACCESS_RULES
from penncloud.services.calendars.booking.bookings import Bookings
from penncloud.services.calendars.booking.links import BookingLinks
from penncloud.services.calendars.booking.maintenance import BookingMaintenance
from penncloud.services.calendars.booking.pages import BookingPages
from penncloud.services.calendars.booking.rows import (
    CLAIM_ROW,
    LINK_ROW,
    MAINTENANCE,
    OWNER_ROWS,
)
from penncloud.services.calendars.booking.slots import Slots
from penncloud.services.calendars.feature import CalendarsFeature
from penncloud.services.common import Common
from penncloud.services.identity.consequences import affected_groups, link_consequences


class BookingFeature(Feature):
    """Booking pages, at which visitors book free times in a calendar."""

    name = "booking"
    needs = ("calendars",)
    rows = (OWNER_ROWS, LINK_ROW, CLAIM_ROW)
    left_in_backup = (("pages", "booking pages"),)
    access_rules = ACCESS_RULES

    def __init__(self, common: Common) -> None:
        super().__init__(common.table)
        self._common = common
        feature = common.feature(CalendarsFeature)
        self.pages = BookingPages(common, feature.calendars, feature.scheduling.rooms)
        self.slots = Slots(common, feature.calendars, feature.scheduling)
        self._maintenance = BookingMaintenance(common, feature)
        self.bookings = Bookings(common, feature, self.pages, self.slots, self._maintenance)
        self.links = BookingLinks(common, self.pages)

    def offers(self) -> Sequence[object]:
        return self.links, self.bookings

    def jobs(self) -> Mapping[JobKind, Handler | None]:
        return {MAINTENANCE: self._maintenance.run}

    def secrets(self) -> Sequence[Secret]:
        effect = (
            "The links of booking pages are deleted. Their owners have to share new ones. Bookings stay,"
            " but their visitors' links stop working."
        )
        return [self.links.secret(tr("links of booking pages"), effect)]

    async def has_data(self, owner: str) -> bool:
        return bool(await self.pages.owned_by(owner))

    async def export(self, owner: str) -> AsyncIterator[ExportedFile]:
        if pages := await self.pages.owned_by(owner):
            yield json_file("pages.json", [each.settings for each in pages])

    async def consequences(self, action: Action) -> Sequence[Consequence]:
        links = link_consequences(self._common, self.links, action, are_transferred=False)
        found = [each async for each in links]
        found += [each async for each in self._ended_links_of_visitors(action)]
        if action.verb != "delete":
            return found
        for page in await self.pages.owned_by(action.name):
            title = page.settings.title
            if action.new_owner:
                text = tr(
                    "{new_owner} gets the booking page “{title}”, and can make a new link for it.",
                    new_owner=account_name(action.new_owner),
                    title=title,
                )
            else:
                text = tr("The booking page “{title}” is deleted.", title=title)
            found.append(
                Consequence(
                    "change" if action.new_owner else "loss", "booking_page", page.key, text
                )
            )
        return found

    async def _ended_links_of_visitors(self, action: Action) -> AsyncIterator[Consequence]:
        """Yield the bookings that stay, although their host leaves or their calendar is transferred."""
        hosts_by_owner: dict[str, Sequence[str] | None] = {
            group.name: action.leavers_of(group.name, group.members)
            for group in await affected_groups(self._common, action)
            if not action.deletes(group.name)
        }
        # A deletion without a transfer cancels the events, which the calendars report.
        if action.verb == "disable" or action.new_owner:
            hosts_by_owner[action.name] = None
        for owner, hosts in hosts_by_owner.items():
            if count := await self.bookings.count_changeable(owner, hosts):
                text = trn(
                    "{count} booking with {owner} stays, but its visitor can no longer change it.",
                    "{count} bookings with {owner} stay, but their visitors can no longer change them.",
                    count,
                    owner=account_name(owner),
                )
                yield Consequence("loss", "booking", account_name(owner), text)

    def inheritance(self) -> Inheritance:
        return Inheritance(given=(trc("data of a deleted account", "booking pages"),))

    async def hand_over(self, owner: str, new_owner: str) -> None:
        await self.pages.hand_over(owner, new_owner)

    async def delete(self, owner: str) -> None:
        await super().delete(owner)
        await self.links.kind.unlist_all(self._table, owner)
