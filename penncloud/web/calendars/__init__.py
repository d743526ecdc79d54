"""The calendar's web interface: its pages, its live updates and its API endpoints."""

from __future__ import annotations

from penncloud.platform.i18n import tr
from penncloud.services.calendars.subscriptions import subscription_of
from penncloud.services.calendars.view import calendar_path
from penncloud.web.calendars import _attendees, _results, _views
from penncloud.web.calendars._api import api
from penncloud.web.calendars._board_api import board_api
from penncloud.web.calendars._boards import BoardRoutes
from penncloud.web.calendars._dates import date_text, days_of_week
from penncloud.web.calendars._event import EventPages
from penncloud.web.calendars._form import EventForm
from penncloud.web.calendars._listing import EventLists, color_of
from penncloud.web.calendars._offline import CalendarCopies
from penncloud.web.calendars._public import mount_public
from penncloud.web.calendars._rooms import mount_rooms
from penncloud.web.calendars._settings import PreferencePages, SettingsPages
from penncloud.web.calendars._sharing import mount_sharing
from penncloud.web.calendars._subscriptions import mount_subscriptions
from penncloud.web.calendars._task_rows import PRIORITIES
from penncloud.web.calendars._tasks import TaskPages
from penncloud.web.calendars._transfer import TransferPages
from penncloud.web.calendars._typed import reminder_text
from penncloud.web.calendars._views import CalendarsTopic
from penncloud.web.calendars.booking import mount_booking
from penncloud.web.core.application import Application
from penncloud.web.core.context import WebContext
from penncloud.web.core.home_cards import HomeCard

__all__ = ["mount"]


def mount(app: Application, context: WebContext) -> None:
    context.offline.add("calendars", CalendarCopies(context))
    api.mount(app, context)
    board_api.mount(app, context)
    context.navigation.add(tr("Calendar"), "/calendar", icon="calendar", guests=True)
    context.navigation.add(tr("Tasks"), _results.TASKS_PATH, icon="tasks")
    context.home_cards.add(_today_card(EventLists(context)))
    context.events.add("calendars", CalendarsTopic(context.cloud), guests=True)
    context.templates.globals["days_of_week"] = days_of_week
    context.templates.globals["task_priorities"] = PRIORITIES
    context.templates.filters.update(
        calendar_color=color_of,
        calendar_path=calendar_path,
        date_text=date_text,
        reminder_text=reminder_text,
        subscription=subscription_of,
    )
    _views.mount(app, context)
    _results.mount(app, context)
    _attendees.mount(app, context)
    TaskPages(context).mount(app)
    BoardRoutes(context).mount(app)
    PreferencePages(context).mount(app)
    EventPages(context).mount(app)
    EventForm(context).mount(app)
    SettingsPages(context).mount(app)
    TransferPages(context).mount(app)
    mount_rooms(app, context)
    mount_sharing(app, context)
    mount_subscriptions(app, context)
    mount_public(app, context)
    if context.cloud.has_feature("booking"):
        mount_booking(app, context)


def _today_card(events: EventLists) -> HomeCard:
    return HomeCard(
        lambda visit: events.today(visit.user, visit.zone, visit.day, visit.csrf),
        "news",
        position=-1,
        varies_with=lambda visit: (visit.day, visit.csrf),
        styles=("css/calendar.css",),
    )
