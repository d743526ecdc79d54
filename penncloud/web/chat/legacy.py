"""The chat routes and live topic of version 0.3, which had a single board. They use the channel `general`."""

from __future__ import annotations

from typing import Any

import msgspec

from penncloud.platform.i18n import tr
from penncloud.services.chat.access import general_history
from penncloud.services.chat.history import History
from penncloud.services.chat.model import GENERAL, is_message_id
from penncloud.services.identity.logins.sessions import Session
from penncloud.web.chat._pages import ERRORS
from penncloud.web.chat._posting import post_form
from penncloud.web.core.application import Application, json_response
from penncloud.web.core.context import Pages, WebContext
from penncloud.web.core.errors import WebError
from penncloud.web.core.forms import Form
from penncloud.web.core.request import WebRequest
from penncloud.web.core.topics import Batch, Event, Feed


class _NewMessage(msgspec.Struct, forbid_unknown_fields=True):
    id: str
    text: str


class _Topic:
    """The live update topic for new messages, in the format of version 0.3.

    `after` in the data is the cursor of the message before them, so that pages notice gaps.
    """

    def __init__(self, history: History) -> None:
        self._history = history
        self.rows = (GENERAL.row,)

    async def feed(self, session: Session, parameter: str) -> Feed | None:
        return None if parameter else self

    async def read(self, cursor: str, version: int) -> Batch:
        if _is_cursor(cursor):
            found = await self._history.following(cursor, limit=100)
        else:
            found, cursor = await self._history.latest(), ""
        if not found.messages:
            return Batch([])
        data: dict[str, Any] = {"after": cursor, "messages": found.messages}
        more = found.more and bool(cursor)
        return Batch([Event(found.messages[-1].id, data)], more)


class _ChatPages(Pages):
    async def messages(self, request: WebRequest) -> bytes:
        """Return messages before or after a cursor as JSON."""
        before, after = _cursor(request.query, "before"), _cursor(request.query, "after")
        history = general_history(self._context.table)
        if after:
            found = await history.following(after, limit=100)
        else:
            found = await history.latest(before)
        return json_response(request, {"messages": found.messages, "more": found.more})

    async def post(self, request: WebRequest) -> bytes:
        access = await self._cloud.chat.channels.open(request.login.name, GENERAL.id)
        if request.wants_page:
            return await post_form(self._context, request, access)
        new = request.json(_NewMessage)
        return json_response(
            request, await self._cloud.chat.messages.post(access, new.text, new.id, is_watched=True)
        )


def _is_cursor(text: str) -> bool:
    return is_message_id(text) and "-" not in text


def _cursor(query: Form, name: str) -> str:
    cursor = query.text(name, "")
    if cursor and not _is_cursor(cursor):
        raise WebError(400, tr("Invalid message position."))
    return cursor


def mount(app: Application, context: WebContext) -> None:
    pages = _ChatPages(context)
    context.events.add("chat", _Topic(general_history(context.table)))
    app.route("/chat", methods=["POST"], errors=ERRORS)(pages.post)
    app.route("/chat/messages")(pages.messages)
    app.route("/chat/messages", methods=["POST"], errors=ERRORS)(pages.post)
