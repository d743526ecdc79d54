"""Notifications in the web interface: their list, settings, API endpoints and live badge counts."""

from __future__ import annotations

from typing import Annotated

from msgspec import UNSET, Meta, Struct, UnsetType

from penncloud.services.notifications.administration import NotificationList, public_list
from penncloud.services.notifications.choices import NOTIFICATION_FIELDS, BadSettings
from penncloud.services.notifications.feature import NotificationsFeature
from penncloud.web.core.api import Call, Endpoints
from penncloud.web.core.application import Application
from penncloud.web.core.context import WebContext
from penncloud.web.core.endpoints import Body, Name, Refusal
from penncloud.web.core.fields import with_fields
from penncloud.web.core.home_cards import HomeCard, Visit
from penncloud.web.core.settings import NOTIFICATIONS
from penncloud.web.notifications._live import NewsTopic
from penncloud.web.notifications._pages import NotificationPages, list_values

__all__ = ["mount"]

api = Endpoints("notifications")


class ReadNotifications(Body, frozen=True):
    """The notifications to clear. Without `keys`, all are cleared. Unknown keys are ignored."""

    keys: Annotated[list[Name], Meta(max_length=1000)] | UnsetType = UNSET


@with_fields(NOTIFICATION_FIELDS, "response")
class NotificationSettings(Struct, frozen=True):
    """A user's notification settings.

    `levels` has the level for every kind of notification. Quiet hours are in the profile's time zone.
    """


@with_fields(NOTIFICATION_FIELDS, "patch")
class SettingsChange(Body, frozen=True):
    """A change to a user's notification settings. Kinds that are not in `levels` keep their level."""


@api.route("GET", "/notifications")
async def list_notifications(call: Call) -> NotificationList:
    """List your notifications, newest first."""
    return public_list(await call.cloud.notifications.news(call.user))


@api.route("POST", "/notifications/read")
async def read_notifications(call: Call, body: ReadNotifications) -> None:
    """Clear notifications on all your devices. Their mails and messages stay unread."""
    await call.cloud.notifications.mark_read(call.user, None if body.keys is UNSET else body.keys)


@api.route("GET", "/notifications/settings")
async def get_notification_settings(call: Call) -> NotificationSettings:
    """Return your notification settings."""
    settings = await call.cloud.feature(NotificationsFeature).choices.get(call.user)
    return NotificationSettings(**NOTIFICATION_FIELDS.read(settings))


@api.route("PATCH", "/notifications/settings", Refusal(409, "bad_settings", BadSettings))
async def change_notification_settings(call: Call, body: SettingsChange) -> NotificationSettings:
    """Change your notification settings. Omitted fields stay unchanged."""
    choices = call.cloud.feature(NotificationsFeature).choices
    settings = await choices.change(call.user, NOTIFICATION_FIELDS.read(body))
    return NotificationSettings(**NOTIFICATION_FIELDS.read(settings))


def mount(app: Application, context: WebContext) -> None:
    context.events.add("notifications", NewsTopic(context.cloud), guests=True)
    context.home_cards.add(_home_card(context))
    api.mount(app, context)
    pages = NotificationPages(context)
    sections = context.settings_sections
    sections.add(NOTIFICATIONS, "notifications/alerts.html", position=20)
    sections.add(NOTIFICATIONS, "notifications/settings.html", pages.read_settings, position=30)
    app.route("/notifications", guests=True)(pages.show)
    app.route("/notifications/list", guests=True)(pages.fragment)
    app.route("/notifications/state", guests=True)(pages.state)
    app.route("/notifications/settings", guests=True)(pages.settings)
    app.route("/notifications/settings", methods=["POST"])(pages.change_settings)
    app.route("/notifications/read", methods=["POST"], guests=True)(pages.mark_read)


def _home_card(context: WebContext) -> HomeCard:
    async def render(visit: Visit) -> str:
        values = await list_values(context.cloud, visit.user, is_home=True)
        return context.part("notifications/list.html", csrf=visit.csrf, **values)

    return HomeCard(
        render,
        "news",
        varies_with=lambda visit: visit.csrf,
        styles=("css/notifications.css",),
        scripts=("js/notifications/notification-list.js",),
    )
