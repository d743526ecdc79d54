"""The mails to visitors other than invitations. They contain no text that a visitor has typed."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime
from typing import Final
from zoneinfo import ZoneInfo

from attrs import frozen

from penncloud.platform.i18n import Listed, Locale, reader_locale, tr
from penncloud.platform.i18n.locales import choose_locale
from penncloud.services.base.mail_causes import MailCause
from penncloud.services.base.records import name_of
from penncloud.services.calendars.booking.rows import BookingPage
from penncloud.services.calendars.booking.visits import Visit
from penncloud.services.calendars.scheduling import texts
from penncloud.services.common import Common
from penncloud.services.cooperation import NoticeSender

USE_ANOTHER_ADDRESS: Final = tr(
    "Nothing was booked, because invitations cannot be sent to this address. "
    "Book again with another email address."
)
_IF_UNASKED: Final = tr("If you did not ask for this booking, you can ignore this email.")


@frozen
class VisitorMails:
    """Sends notices about bookings. With a `token`, a repeated call has no effect. Raises Unavailable."""

    _common: Common

    async def refuse(self, page: BookingPage, address: str) -> None:
        subject = tr("Your booking of “{title}” was not possible", title=page.settings.title)
        paragraphs = USE_ANOTHER_ADDRESS, _IF_UNASKED
        await self._send(name_of(page.host), address, subject, paragraphs, reader_locale.get())

    async def ask_to_confirm(self, visit: Visit, url: str) -> None:
        subject = tr("Confirm your booking of “{title}”", title=visit.title)
        paragraphs = (
            subject,
            _when(visit),
            tr("Open this link within an hour. The time is not reserved until you confirm it."),
            url,
            tr("Keep this email. The same link lets you reschedule or cancel."),
            _IF_UNASKED,
        )
        host = name_of(visit.host)
        await self._send(host, visit.address, subject, paragraphs, reader_locale.get())

    async def remind(self, visit: Visit, url: str, token: str) -> None:
        subject = tr("Reminder of your booking “{title}”", title=visit.title)
        await self._follow_up(visit, subject, subject, url, token)

    async def tell_of_absence(self, visit: Visit, url: str, token: str) -> None:
        """Tell a visitor that the host is disabled, or is back."""
        if visit.is_host_absent:
            subject = tr("Your booking “{title}” may not take place", title=visit.title)
            text = tr("The host is not available at the moment. You get an email if that changes.")
        else:
            subject = tr("Your booking “{title}” takes place as planned", title=visit.title)
            text = tr("The host is available again.")
        await self._follow_up(visit, subject, text, url, token)

    async def _follow_up(self, visit: Visit, subject: str, text: str, url: str, token: str) -> None:
        paragraphs = [text, _when(visit)]
        if visit.location:
            paragraphs.append(tr("Where: {place}", place=visit.location))
        if url:
            paragraphs.append(texts.link_to_booking(url))
        host = "" if visit.is_host_absent else name_of(visit.host)
        locale = choose_locale(visit.language) if visit.language else None
        await self._send(host, visit.address, subject, paragraphs, locale, token=token)

    async def _send(
        self,
        host: str,
        address: str,
        subject: str,
        paragraphs: Sequence[str],
        locale: Locale | None,
        *,
        token: str = "",
    ) -> None:
        cause = MailCause((host,) if host else (), "/calendar/booking", host, locale)
        text = Listed.of(paragraphs, "\n\n")
        await self._common.offered(NoticeSender).send(address, subject, text, token, cause=cause)


def _when(visit: Visit) -> str:
    zone = ZoneInfo(visit.time_zone)
    start, end = (datetime.fromtimestamp(each, zone) for each in (visit.start_s, visit.end_s))
    return tr("When: {time}", time=texts.time_span(start, end))
