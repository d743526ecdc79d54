"""The stored data of booking pages.

A confirmed booking is in the row of its owner's calendars, so that one mutation writes it with its event.
"""

from __future__ import annotations

from typing import Final, Literal

from msgspec.structs import replace

from penncloud.platform.stored import Stored
from penncloud.services.base.jobs.queue import JobKind
from penncloud.services.base.records import (
    INTEGER,
    TEXT,
    UNKNOWN,
    AccountKey,
    Identity,
    RowKind,
    json_of,
)
from penncloud.services.calendars.booking.settings import BookingSettings
from penncloud.services.calendars.cells import CALENDAR_ROWS
from penncloud.services.calendars.view import BOOKING_PREFIX, SEPARATOR
from penncloud.services.identity.links.kinds import LinkKind, is_manager
from penncloud.services.identity.links.link import Linked, PublicLink
from penncloud.services.identity.renamed_users import shown_name

LINK_PATH: Final = "/book/"
UID_PREFIX: Final = BOOKING_PREFIX

MAINTENANCE: Final = JobKind(
    "booking-maintenance",
    "Notifies owners of bookings, reminds visitors, and removes unconfirmed and past bookings.",
    delay_s=120.0,
    is_per_owner=True,
)


class BookingPage(Stored, frozen=True, kw_only=True, omit_defaults=True):
    """A booking page of a user or group.

    calendar: the id of the owner's calendar that gets the events.
    secret: that of its link, or "" if it has none.
    host: the user who has made the link, and who organizes the events.
    link_details: the whole link. They count only while they have the token `secret`.
    """

    id: str
    owner: AccountKey
    calendar: str
    settings: BookingSettings
    secret: str = ""
    host: Identity = UNKNOWN
    link_details: PublicLink | None = None

    @property
    def key(self) -> str:
        return f"{shown_name(self.owner)}{SEPARATOR}{self.id}"

    @property
    def path(self) -> str:
        return BOOKING_LINK.url_of(self.linked) if self.linked else ""

    @property
    def linked(self) -> Linked[PublicLink] | None:
        """The page with its link, if it has one."""
        if not self.secret:
            return None
        link = self.link_details
        if link is None or link.token != self.secret:
            link = PublicLink(token=self.secret, creator=self.host, created=0.0)
        return Linked(self.owner, self.id, link, self.settings.title)

    def with_link(self, link: PublicLink | None) -> BookingPage:
        if self.linked and link == self.linked.link:
            return self
        if link is None:
            return replace(self, secret="", host=UNKNOWN, link_details=None)
        return replace(self, secret=link.token, host=link.creator, link_details=link)


class BookingRequest(Stored, frozen=True, kw_only=True):
    """A booking that its visitor has not confirmed. `secret` is that of the link at which it was made."""

    secret: str
    start_s: int
    name: str
    address: str
    time_zone: str
    expires_s: int
    answer: str = ""  # to the page's question
    client: str = ""  # the network address whose limit the confirmation gives back


class Booking(Stored, frozen=True, kw_only=True):
    """A confirmed booking. It is canceled if its event is gone, or no longer has the visitor.

    visitor: a digest of the address, so that no personal data outlives the event.
    review_s: when the job checks whether the event is over.
    is_link_ended: a thief may have the mail with the visitor's link.
    user: the visitor's account, if there is one.
    reminded_s: the start of which the visitor has been reminded.
    is_told_of_absence: the visitor has been told that the host is disabled.
    """

    page: str
    title: str
    uid: str
    host: Identity
    visitor: str
    time_zone: str
    review_s: int
    is_link_ended: bool = False
    user: Identity = UNKNOWN
    reminded_s: int = 0
    is_told_of_absence: bool = False


class BookingNews(Stored, frozen=True, kw_only=True):
    """A pending notification of the host about a booking. `calendar` is a `CalendarView.key`."""

    kind: Literal["booked", "moved", "canceled"]
    host: Identity
    calendar: str
    event: str
    visitor: str
    title: str
    start_s: int
    end_s: int


class RoomClaim(Stored, frozen=True, kw_only=True):
    """A time for which a room is about to get a booking."""

    attempt: str
    uid: str
    start_s: int
    end_s: int
    expires_s: int
    buffer_s: int = 0


OWNER_ROWS: Final = RowKind("booking/{owner}", "The booking pages of an owner.")
PAGES: Final = OWNER_ROWS.column("pages", json_of(list[BookingPage]), "the booking pages")
REQUESTS: Final = OWNER_ROWS.columns(
    "request/ID", json_of(BookingRequest), "an unconfirmed booking, by the digest of its secret"
)

BOOKINGS: Final = CALENDAR_ROWS.columns(
    "booking/ID", json_of(Booking), "a confirmed booking, by the digest of its secret"
)
LAST_BOOKING: Final = CALENDAR_ROWS.column(
    "last-booking", TEXT, "a random value that each booking replaces, so that two at once conflict"
)
NEWS: Final = CALENDAR_ROWS.columns(
    "booking-news/ID",
    json_of(BookingNews),
    "a change of a booking of which the host is not told yet",
)

LINK_ROW: Final = RowKind("booking-links", "The links of the booking pages of all owners.")
LINKS: Final = LINK_ROW.columns("POSITION", INTEGER, "when a link was made, by its owner and id")
BOOKING_LINK: Final = LinkKind(
    name="booking",
    url=LINK_PATH + "{owner}/{token}",
    index=LINK_ROW,
    entries=LINKS,
    is_dated=True,
    may_share=is_manager,
    is_offered=lambda group: group.has_calendar,
)

CLAIM_ROW: Final = RowKind("booking-claims", "The times for which visitors are booking rooms.")
CLAIMS: Final = CLAIM_ROW.columns("ROOM", json_of(list[RoomClaim]), "the claims on a room")
