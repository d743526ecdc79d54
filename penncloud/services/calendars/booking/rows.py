"""The stored data of booking pages.

A confirmed booking is in the row of its owner's calendars, so that one mutation writes it with its event.
"""

from __future__ import annotations

from typing import Final, Literal

from penncloud.platform.stored import Stored
from penncloud.services.base.jobs.queue import JobKind
from penncloud.services.base.records import INTEGER, TEXT, UNKNOWN, Identity, RowKind, json_of
from penncloud.services.calendars.booking.settings import BookingSettings
from penncloud.services.calendars.cells import CALENDAR_ROWS
from penncloud.services.calendars.view import BOOKING_PREFIX, SEPARATOR

LINK_PATH: Final = "/book/"
UID_PREFIX: Final = BOOKING_PREFIX

MAINTENANCE: Final = JobKind(
    "booking-maintenance",
    "Notifies owners of bookings, and removes unconfirmed and past bookings.",
    delay_s=120.0,
    is_per_owner=True,
)


class BookingPage(Stored, frozen=True, kw_only=True):
    """A booking page of a user or group.

    calendar: the id of the owner's calendar that gets the events.
    secret: that of its link, or "" if it has none.
    host: the user who has made the link, and who organizes the events.
    """

    id: str
    owner: str
    calendar: str
    settings: BookingSettings
    secret: str = ""
    host: Identity = UNKNOWN

    @property
    def key(self) -> str:
        return f"{self.owner}{SEPARATOR}{self.id}"

    @property
    def path(self) -> str:
        return f"{LINK_PATH}{self.owner}/{self.secret}" if self.secret else ""

    @property
    def link_id(self) -> str:
        return f"{self.owner}{SEPARATOR}{self.secret}"

    @property
    def link_position(self) -> str:
        return f"{self.owner} {self.link_id}"


class BookingRequest(Stored, frozen=True, kw_only=True):
    """A booking that its visitor has not confirmed. `secret` is that of the link at which it was made."""

    secret: str
    start_s: int
    name: str
    address: str
    time_zone: str
    expires_s: int


class Booking(Stored, frozen=True, kw_only=True):
    """A confirmed booking. It is canceled if its event is gone, or no longer has the visitor.

    visitor: a digest of the address, so that no personal data outlives the event.
    review_s: when the job checks whether the event is over.
    is_link_ended: a thief may have the mail with the visitor's link.
    """

    page: str
    title: str
    uid: str
    host: Identity
    visitor: str
    time_zone: str
    review_s: int
    is_link_ended: bool = False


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

CLAIM_ROW: Final = RowKind("booking-claims", "The times for which visitors are booking rooms.")
CLAIMS: Final = CLAIM_ROW.columns("ROOM", json_of(list[RoomClaim]), "the claims on a room")
