"""Notifications: the list, the settings, and the topic from which every page has its counts."""

from __future__ import annotations

from penncloud.web.core.application import Application
from penncloud.web.core.context import WebContext
from penncloud.web.notifications._api import api
from penncloud.web.notifications._live import NewsTopic
from penncloud.web.notifications._pages import NotificationPages, list_values

__all__ = ["list_values", "mount"]


def mount(app: Application, context: WebContext) -> None:
    context.events.add("notifications", NewsTopic(context.cloud))
    api.mount(app, context)
    pages = NotificationPages(context)
    app.route("/notifications")(pages.show)
    app.route("/notifications/list")(pages.fragment)
    app.route("/notifications/state")(pages.state)
    app.route("/notifications/settings")(pages.settings)
    app.route("/notifications/settings", methods=["POST"])(pages.change_settings)
    app.route("/notifications/read", methods=["POST"])(pages.mark_read)
