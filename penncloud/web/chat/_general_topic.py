"""The live topic `chat`, with which scripts follow the new messages of `general` as JSON."""

from __future__ import annotations

from attrs import frozen

from penncloud.services.chat.access import find_access
from penncloud.services.chat.history import History
from penncloud.services.chat.model import GENERAL, is_message_id
from penncloud.services.identity.logins.sessions import Session
from penncloud.store.table import Table
from penncloud.web.core.topics import Batch, Event, Feed


@frozen
class GeneralTopic:
    _table: Table

    async def feed(self, session: Session, parameter: str) -> Feed | None:
        access = None if parameter else await find_access(self._table, session.name, GENERAL.id)
        return None if access is None else _Messages(access.history)


@frozen
class _Messages:
    """`after` in an event is the cursor of the message before its messages."""

    _history: History
    rows = (GENERAL.row,)

    async def read(self, cursor: str, version: int) -> Batch:
        if is_message_id(cursor) and "-" not in cursor:
            found = await self._history.following(cursor, limit=100)
        else:
            cursor = ""
            found = await self._history.latest()
        if not found.messages:
            return Batch([])
        data = {"after": cursor, "messages": found.messages}
        return Batch([Event(found.messages[-1].id, data)], found.more and bool(cursor))
