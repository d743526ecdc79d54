"""The `Feature` declaration of booking pages. Their events are ordinary data of the calendars."""

from __future__ import annotations

from collections.abc import AsyncIterator, Mapping, Sequence

from penncloud.platform.i18n import account_name, tr, trc, trn
from penncloud.services.base.consequences import Action, Consequence
from penncloud.services.base.declarations import ExportedFile, Feature, Inheritance, json_file
from penncloud.services.base.jobs.queue import Handler, JobKind
from penncloud.services.base.secrets import Secret
from penncloud.services.base.signed_tokens import SignedTokens
from penncloud.services.calendars.booking.access_rules import ACCESS_RULES
from penncloud.services.calendars.booking.bookings import Bookings
from penncloud.services.calendars.booking.links import BookingLinks
from penncloud.services.calendars.booking.mails import VisitorMails
from penncloud.services.calendars.booking.maintenance import BookingMaintenance
from penncloud.services.calendars.booking.pages import BookingPages
from penncloud.services.calendars.booking.rows import (
    BOOKINGS,
    CLAIM_ROW,
    LINK_ROW,
    MAINTENANCE,
    OWNER_ROWS,
)
from penncloud.services.calendars.booking.slots import Slots
from penncloud.services.calendars.booking.subjects import Subjects
from penncloud.services.calendars.booking.visits import Visits
from penncloud.services.calendars.cells import CALENDAR_ROWS
from penncloud.services.calendars.feature import CalendarsFeature
from penncloud.services.common import Common
from penncloud.services.identity.consequences import link_consequences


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
        self.subjects = Subjects(common, feature.calendars, feature.scheduling.rooms, self.pages)
        self.slots = Slots(common, feature.calendars, feature.scheduling, self.subjects)
        tokens, mails = SignedTokens(common.table, common.environment), VisitorMails(common)
        self.visits = Visits(common, feature, self.pages, self.subjects, tokens)
        self._maintenance = BookingMaintenance(common, feature, self.subjects, self.visits, mails)
        self.bookings = Bookings(
            common=common,
            feature=feature,
            visits=self.visits,
            mails=mails,
            slots=self.slots,
            maintenance=self._maintenance,
        )
        self.links = BookingLinks(common, self.pages)
        common.accounts.before_enabling.append(self._review_bookings)

    def offers(self) -> Sequence[object]:
        return self.links, self.bookings, self.subjects, self.visits

    def jobs(self) -> Mapping[JobKind, Handler | None]:
        return {MAINTENANCE: self._maintenance.run}

    def secrets(self) -> Sequence[Secret]:
        effect = (
            "The links of booking pages are deleted. Their owners have to share new ones. Bookings stay,"
            " but their visitors' links stop working."
        )
        return [self.links.secret(tr("links of booking pages"), effect)]

    async def account_disabled(self, user: str) -> None:
        await self._review_bookings(user)

    async def _review_bookings(self, user: str) -> None:
        """Schedule the job that tells visitors when their host is disabled or enabled again."""
        if await CALENDAR_ROWS.open(self._table, user).has_any(BOOKINGS):
            await self._common.jobs.expect_change(MAINTENANCE, user)

    async def has_data(self, owner: str) -> bool:
        return bool(await self.pages.owned_by(owner))

    async def export(self, owner: str) -> AsyncIterator[ExportedFile]:
        if pages := await self.pages.owned_by(owner):
            yield json_file("pages.json", [each.settings for each in pages])

    async def consequences(self, action: Action) -> AsyncIterator[Consequence]:
        links = link_consequences(self._common, self.links, action, are_transferred=False)
        async for each in links:
            yield each
        async for each in self._effects_on_visitors(action):
            yield each
        if action.verb != "delete":
            return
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
            yield Consequence(
                "change" if action.new_owner else "loss", "booking_page", page.key, text
            )

    async def _effects_on_visitors(self, action: Action) -> AsyncIterator[Consequence]:
        """Yield the bookings that stay, although their host is disabled or their calendar is transferred."""
        # A deletion without a transfer cancels the events, which the calendars report.
        if action.verb != "disable" and not action.new_owner:
            return
        visits = [each async for each in self.bookings.coming(action.name)]
        if not visits:
            return
        if action.new_owner:
            text = trn(
                "{count} booking with {owner} stays, but its visitor can no longer change it.",
                "{count} bookings with {owner} stay, but their visitors can no longer change them.",
                len(visits),
                owner=account_name(action.name),
            )
        else:
            text = trn(
                "{count} booking with {owner} stays. Its visitor can cancel it, but not reschedule it.",
                "{count} bookings with {owner} stay. Their visitors can cancel, but not reschedule.",
                len(visits),
                owner=account_name(action.name),
            )
        yield Consequence("loss", "booking", account_name(action.name), text)

    def inheritance(self) -> Inheritance:
        return Inheritance(given=(trc("data of a deleted account", "booking pages"),))

    async def hand_over(self, owner: str, new_owner: str) -> None:
        await self.pages.hand_over(owner, new_owner)

    async def delete(self, owner: str) -> None:
        await super().delete(owner)
        await self.links.kind.unlist_all(self._table, owner)
