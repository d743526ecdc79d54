"""Opens a booking for its visitor. Its time, place, people and state are read from the event each time.

Three links lead to a booking, and none of them is stored:

- that of the mail which asks for the confirmation. The digest of its secret is the booking's id.
- `ID.SIGNATURE`, in mailed invitations and reminders.
- `ID.user`, in the invitations of users. It needs their login, because others may read their calendars.
"""

from __future__ import annotations

import hashlib
import hmac
import re
from typing import Final, Literal
from zoneinfo import ZoneInfo

from attrs import evolve, frozen
from msgspec.structs import replace

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import tr
from penncloud.services.base.records import UNKNOWN as NOBODY
from penncloud.services.base.records import Identity, Row, name_of
from penncloud.services.base.rights import Manage
from penncloud.services.base.signed_tokens import SignedTokens
from penncloud.services.calendars.booked import BookingVisitors, MailedVisitor
from penncloud.services.calendars.booking.pages import BookingPages, OpenPage
from penncloud.services.calendars.booking.rows import (
    BOOKINGS,
    LINK_PATH,
    MAINTENANCE,
    OWNER_ROWS,
    REQUESTS,
    UID_PREFIX,
    Booking,
    BookingPage,
    BookingRequest,
)
from penncloud.services.calendars.booking.slots import NEW_BOOKING, Wish, uid_prefix
from penncloud.services.calendars.booking.subjects import Subjects
from penncloud.services.calendars.cells import CALENDAR_ROWS
from penncloud.services.calendars.feature import CalendarsFeature
from penncloud.services.calendars.ical.components import Property
from penncloud.services.calendars.ical.fields import visitor_language
from penncloud.services.calendars.ical.locations import location_of
from penncloud.services.calendars.ical.objects import CalendarObject
from penncloud.services.calendars.scheduling.bindings import has_changed_hands
from penncloud.services.calendars.scheduling.participants import (
    FAILED,
    UNKNOWN,
    address_of,
    answer_of,
    attendees,
    is_optional,
    is_uninvited,
    label_of,
)
from penncloud.services.calendars.scheduling.versions import is_cancelled, organizer_of
from penncloud.services.calendars.view import CalendarView, Item
from penncloud.services.collections.collections import Collection
from penncloud.services.common import Common
from penncloud.services.formats.addresses import comparable
from penncloud.services.identity.accounts import find_identity, is_valid_name
from penncloud.services.identity.renamed_users import shown_name

_FOR_USER: Final = "user"
_FOR_SOMEBODY_ELSE: Final = tr(
    "Only the person who has booked can use this link. As the host, change the event in your calendar."
)
_DIGEST: Final = re.compile("[0-9a-f]{32}")


class NoSuchBooking(PennCloudError):
    def __init__(self, reason: str = "") -> None:
        super().__init__(reason or tr("This link has expired, or it is incomplete."))


class LoginNeeded(PennCloudError):
    """The link works only for the user who has booked."""


@frozen(kw_only=True)
class Visit:
    """A booking as its visitor sees it.

    host: the user who is told of the visitor's changes. It is unknown for a group without a manager.
    invitation: whether the latest one has gone out. A host who books their own page gets none.
    is_host_absent: the booking is with a person whose account is disabled.
    page: where the visitor can choose another time, or None. wish: what such a time must allow.
    event: that of a confirmed booking, with its calendar as the host sees it.
    request: that of an unconfirmed booking.
    """

    id: str
    owner: str
    state: Literal["unconfirmed", "confirmed", "over", "canceled"]
    title: str
    uid: str
    host: Identity
    time_zone: str
    start_s: int = 0
    end_s: int = 0
    name: str = ""
    address: str = ""
    language: str = ""
    location: str = ""
    invitation: Literal["none", "sent", "failed"] = "none"
    is_host_absent: bool = False
    page: OpenPage | None = None
    wish: Wish = NEW_BOOKING
    event: tuple[CalendarView[Manage], Item] | None = None
    request: BookingRequest | None = None


@frozen
class Visits(BookingVisitors):
    """Finds bookings, and makes the links to them. Every method raises Unavailable."""

    _common: Common
    _feature: CalendarsFeature
    _pages: BookingPages
    _subjects: Subjects
    _tokens: SignedTokens

    async def open(self, owner: str, secret: str, user: str = "") -> Visit:
        """Return the booking at a link, for a visitor who may be logged in as `user`.

        Raises LoginNeeded, NoSuchBooking and NoSuchBookingPage.
        """
        if not is_valid_name(owner):
            raise NoSuchBooking
        owner = self._common.renamed.key(owner)
        booking_id, has_proof, proof = secret.partition(".")
        if has_proof:
            return await self._open_with_proof(owner, booking_id, proof, user)
        booking_id = digest(secret)
        # The request is read first, because it is deleted after the booking is written.
        request = await OWNER_ROWS.open(self._common.table, owner).get(REQUESTS[booking_id])
        if booking := await self._row(owner).get(BOOKINGS[booking_id]):
            if booking.is_link_ended:
                raise NoSuchBooking
            return await self.confirmed(owner, booking_id, booking)
        if request is None or request.expires_s <= self._common.environment.now():
            raise NoSuchBooking
        return unconfirmed(await self._pages.open_link(owner, request.secret), booking_id, request)

    async def find(self, owner: str, uid: str) -> tuple[str, Booking] | None:
        """Return the id and the record of the booking whose event has a UID."""
        booking_id = uid.rpartition("-")[2]
        if not (uid.startswith(UID_PREFIX) and _DIGEST.fullmatch(booking_id)):
            return None
        booking = await self._row(owner).get(BOOKINGS[booking_id])
        return (booking_id, booking) if booking and booking.uid == uid else None

    async def find_event(self, owner: str, booking: Booking) -> tuple[Collection, Item] | None:
        """Find a booking's event, which may have been moved to another calendar, even of another owner."""
        for view in await self._feature.calendars.owned_by(owner):
            if view.can_write and view.collection.count and (item := await view.find(booking.uid)):
                return view.collection, item
        host = name_of(booking.host)
        if await find_identity(self._common.table, host) != booking.host:
            return None
        copy = await self._feature.scheduling.reception.find(host, booking.uid, is_organized=True)
        return (copy.view.collection, copy.item) if copy else None

    async def confirmed(self, owner: str, booking_id: str, booking: Booking) -> Visit:
        """Return a stored booking as its event now is. Raises NoSuchBookingPage and NoSuchObject."""
        visit = Visit(
            id=booking_id,
            owner=owner,
            state="canceled",
            title=booking.title,
            uid=booking.uid,
            host=booking.host,
            time_zone=booking.time_zone,
        )
        found = await self.find_event(owner, booking)
        if found is None:
            return visit
        calendar, item = found
        view, event = await self._subjects.host_view(booking.host, calendar), item.content.main
        lines = attendees(event)
        # A host who books their own page does not become an attendee.
        known = [*lines, *self._feature.scheduling.addresses.personal(name_of(booking.host))]
        address = next((each for each in known if digest(each) == booking.visitor), "")
        occurrence = item.content.find("")
        if not address or occurrence is None or is_cancelled(event):
            return visit
        start_s, end_s = map(int, occurrence.span(ZoneInfo(booking.time_zone)))
        line = lines.get(address)
        is_over = start_s <= self._common.environment.now()
        if line and not is_over and await self._is_still_canceled_for(view, line):
            return visit
        visit = evolve(
            visit,
            state="over",
            start_s=start_s,
            end_s=end_s,
            address=address,
            name=label_of(line) or address,
            language=visitor_language(line),
            location=location_of(event),
            invitation=_invitation(line),
        )
        if is_over:
            return visit
        return await self._with_host_and_page(visit, view, item)

    async def url(self, owner: str, booking_id: str) -> str:
        """Return the secret URL of a confirmed booking."""
        return self.url_of(owner, f"{booking_id}.{await self._signature(owner, booking_id)}")

    def url_of(self, owner: str, secret: str) -> str:
        return self._common.http.lb_url.rstrip("/") + booking_path(owner, secret)

    async def is_reachable(self, visit: Visit) -> bool:
        """Return whether the address of a confirmed booking still belongs to its visitor."""
        references = self._common.references
        return bool(
            visit.event and not await has_changed_hands(references, visit.event[1], visit.address)
        )

    async def visitor(self, owner: str, uid: str, address: str) -> MailedVisitor | None:
        owner = await self._page_owner(owner, uid)
        booking_id, booking = await self.find(owner, uid) or ("", None)
        if booking is None or booking.visitor != digest(address):
            return None
        url = "" if booking.is_link_ended else await self.url(owner, booking_id)
        return MailedVisitor(ZoneInfo(booking.time_zone), url)

    async def expect_change(self, owner: str, event: CalendarObject) -> None:
        host = self._common.renamed.key(organizer_of(event).rpartition("@")[0])
        if is_valid_name(host) and not await self._has_page(owner, event.uid):
            owner = await self._page_owner(host, event.uid)  # An app has moved the event.
        await self._common.jobs.expect_change(MAINTENANCE, owner)

    async def _has_page(self, owner: str, uid: str) -> bool:
        return any(uid.startswith(uid_prefix(each)) for each in await self._pages.owned_by(owner))

    async def _page_owner(self, host: str, uid: str) -> str:
        """Return the group at whose page an event was booked, if `host` manages it, or else `host`."""
        if await self._has_page(host, uid) or not await self._common.accounts.exists(host):
            return host
        pages = await self._pages.of(host)
        return next((each.owner for each in pages if uid.startswith(uid_prefix(each))), host)

    async def _open_with_proof(self, owner: str, booking_id: str, proof: str, user: str) -> Visit:
        if not _DIGEST.fullmatch(booking_id):
            raise NoSuchBooking
        if proof == _FOR_USER and not user:
            raise LoginNeeded
        booking = await self._row(owner).get(BOOKINGS[booking_id])
        if booking is None:
            raise NoSuchBooking
        if proof == _FOR_USER:
            return await self._open_for_user(owner, booking_id, booking, user)
        signature = await self._signature(owner, booking_id)
        if booking.is_link_ended or not hmac.compare_digest(digest(proof), digest(signature)):
            raise NoSuchBooking
        return await self.confirmed(owner, booking_id, booking)

    async def _open_for_user(
        self, owner: str, booking_id: str, booking: Booking, user: str
    ) -> Visit:
        if not booking.user or await find_identity(self._common.table, user) != booking.user:
            raise NoSuchBooking(_FOR_SOMEBODY_ELSE)
        return await self.confirmed(owner, booking_id, booking)

    async def _signature(self, owner: str, booking_id: str) -> str:
        return digest(await self._tokens.sign(f"booking {owner} {booking_id}"))

    async def _with_host_and_page(
        self, visit: Visit, view: CalendarView[Manage], item: Item
    ) -> Visit:
        """Complete an upcoming booking with its current host, and the page at which it can be moved."""
        known = await self._subjects.pages_of(visit.owner)
        is_for_room, page = known.is_for_room(item), known.page_of(item.uid)
        account = await self._common.accounts.get(view.owner)
        is_unmanaged = view.is_own and account is None
        host = NOBODY if is_unmanaged else await find_identity(self._common.table, view.user)
        shown = await view.get(item.name)
        # One free slot is not enough to move a series, or an event in the calendar of another owner.
        is_single = view.owner == visit.owner and not item.content.main.get("RRULE")
        opened = None
        if page and is_single and not shown.is_masked:
            opened = await self._page_for_moves(page, item, is_for_room=is_for_room)
        # The slots of the page already follow its owner and its room.
        covered = {visit.address, organizer_of(item.content)}
        covered |= {comparable(opened.room.address)} if opened and opened.room else set()
        others = [
            address
            for address, line in attendees(item.content.main).items()
            if address not in covered and answer_of(line) != "DECLINED" and not is_optional(line)
        ]
        return evolve(
            visit,
            state="confirmed",
            host=host,
            is_host_absent=bool(account and account.disabled and not is_for_room),
            page=opened,
            wish=Wish(item.uid, visit.end_s - visit.start_s, tuple(others)),
            event=(view, shown),
        )

    async def _is_still_canceled_for(self, view: CalendarView[Manage], visitor: Property) -> bool:
        """Return whether a booking is restored, and its visitor has not been invited again."""
        if not is_uninvited(visitor):
            return False
        route = await self._feature.scheduling.addresses.route(address_of(visitor), view.user)
        return route.user != view.user  # An alias of the host gets no invitation.

    async def _page_for_moves(
        self, page: BookingPage, item: Item, *, is_for_room: bool
    ) -> OpenPage | None:
        """Open a booking's page with the room of its event. The page may have another room by now."""
        if (opened := await self._pages.find_open(page)) is None:
            return None
        invited = attendees(item.content.main)
        if opened.room and comparable(opened.room.address) in invited:
            return opened
        rooms = await self._feature.scheduling.rooms.all()
        room = next((each for each in rooms if comparable(each.address) in invited), None)
        subject = "room" if is_for_room else "owner"
        settings = replace(page.settings, room=room.name if room else "", subject=subject)
        return evolve(opened, page=replace(page, settings=settings), room=room)

    def _row(self, owner: str) -> Row:
        return CALENDAR_ROWS.open(self._common.table, owner)


def unconfirmed(opened: OpenPage, booking_id: str, request: BookingRequest) -> Visit:
    page = opened.page
    uid, length_s = uid_prefix(page) + booking_id, page.settings.duration_minutes * 60
    return Visit(
        id=booking_id,
        owner=page.owner,
        state="unconfirmed",
        title=page.settings.title,
        uid=uid,
        host=page.host,
        time_zone=request.time_zone,
        start_s=request.start_s,
        end_s=request.start_s + length_s,
        name=request.name,
        address=request.address,
        location=opened.location,
        page=opened,
        wish=Wish(uid, length_s),
        request=request,
    )


def booking_path(owner: str, secret: str) -> str:
    return f"{LINK_PATH}{shown_name(owner)}/booking/{secret}"


def for_user(booking_id: str) -> str:
    """Return the last part of the link at which a logged-in user opens their booking."""
    return f"{booking_id}.{_FOR_USER}"


def digest(text: str) -> str:
    return hashlib.sha256(text.encode(errors="replace")).hexdigest()[:32]


def _invitation(visitor: Property | None) -> Literal["none", "sent", "failed"]:
    status = visitor.parameter("SCHEDULE-STATUS") if visitor else ""
    if status in (FAILED, UNKNOWN):
        return "failed"
    return "sent" if status else "none"
