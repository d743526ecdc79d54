"""The window of a call, the requests that it sends, and the live updates about who is in a call."""

from __future__ import annotations

from penncloud.web.calls._api import api
from penncloud.web.calls._live import CallTopic
from penncloud.web.calls._routes import CallRoutes
from penncloud.web.core.application import Application
from penncloud.web.core.context import WebContext


def mount(app: Application, context: WebContext) -> None:
    api.mount(app, context)
    CallRoutes(context).mount(app)
    context.events.add("call", CallTopic(context.cloud), guests=True)
