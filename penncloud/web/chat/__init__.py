"""The chat's web interface: its pages, its live updates and its API endpoints."""

from __future__ import annotations

from penncloud.platform.i18n import tr
from penncloud.web.chat import (
    _api_channels,
    _api_messages,
    _attachments,
    _channels,
    _composing,
    _live,
    _polls,
    _posting,
    _previews,
    _statuses,
    _timeline,
    _views,
    _webhooks,
)
from penncloud.web.chat._offline import ChatCopies
from penncloud.web.core.application import Application
from penncloud.web.core.context import WebContext


def mount(app: Application, context: WebContext) -> None:
    context.offline.add("chat", ChatCopies(context))
    context.navigation.add(tr("Chat"), "/chat", icon="chat", guests=True)
    _api_channels.api.mount(app, context)
    _api_channels.admin_api.mount(app, context)
    _api_messages.api.mount(app, context)
    _attachments.mount(app, context)
    _composing.mount(app, context)
    _channels.mount(app, context)
    with context.gates.of("forms"):
        _polls.mount(app, context)
    _posting.mount(app, context)
    _previews.mount(app, context)
    _statuses.mount(app, context)
    _views.mount(app, context)
    _timeline.mount(app, context)
    _live.mount(app, context)
    _webhooks.mount(app, context)
