"""Calendars: the pages and the endpoints of the API."""

from __future__ import annotations

from penncloud.web.calendars._api import api
from penncloud.web.calendars._public import mount_public
from penncloud.web.calendars._sharing import mount_sharing
from penncloud.web.calendars._subscriptions import mount_subscriptions
from penncloud.web.core.application import Application
from penncloud.web.core.context import WebContext


def mount(app: Application, context: WebContext) -> None:
    api.mount(app, context)
    mount_sharing(app, context)
    mount_subscriptions(app, context)
    mount_public(app, context)
