"""Asks the hosts of booking pages about hours that release 0.8 may have misread.

It stored "2-4" as "02:00-04:00". Only the host knows which was meant, so the hours stay as they are.
"""

from __future__ import annotations

from typing import Final
from urllib.parse import quote

from penncloud.platform.i18n import tr
from penncloud.services.base.notifications import Notification
from penncloud.services.base.records import name_of
from penncloud.services.calendars.booking.feature import BookingFeature
from penncloud.services.calendars.booking.settings import BookingSettings, parse_hours
from penncloud.services.calendars.notifications import INVITATION, problem_key
from penncloud.services.common import Common

# In minutes since midnight, the starts that people also write for the afternoon, and the latest such end.
_DOUBTFUL_STARTS: Final = range(1 * 60, 7 * 60)
_LAST_DOUBTFUL_END: Final = 11 * 60


async def ask_about_night_hours(common: Common, owner: str) -> None:
    if not common.has_feature(BookingFeature.name):
        return
    pages = common.feature(BookingFeature).pages
    for page in await pages.owned_by(owner):
        if not _has_night_hours(page.settings) or not (opened := await pages.find_open(page)):
            continue
        view = opened.view
        notification = Notification(
            problem_key(f"night-{page.id}", None if view.is_own else view.collection),
            INVITATION.name,
            tr("“{title}” offers times at night", title=page.settings.title),
            tr(
                "Hours typed like 2-4 were read as 02:00-04:00. Correct them if you meant the afternoon."
            ),
            f"/calendar/booking-page?key={quote(page.key)}",
        )
        await common.notifications.add(name_of(page.host), notification)


def _has_night_hours(settings: BookingSettings) -> bool:
    periods = (period for day in settings.hours for period in parse_hours(day))
    return any(start in _DOUBTFUL_STARTS and end <= _LAST_DOUBTFUL_END for start, end in periods)
