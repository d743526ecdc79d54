"""The live topic `chat`, with which scripts follow the new messages of `general` as JSON."""

from __future__ import annotations

from penncloud.services.chat.history import History
from penncloud.services.chat.model import GENERAL, channel_row, is_message_id
from penncloud.services.identity.logins.sessions import Session
from penncloud.store.table import Table
from penncloud.web.core.topics import Batch, Event, Feed


class GeneralTopic:
    """Every user may read it. `after` in an event is the cursor of the message before its messages."""

    def __init__(self, table: Table) -> None:
        self._history = History(channel_row(table, GENERAL.id))
        self.rows = (GENERAL.row,)

    async def feed(self, session: Session, parameter: str) -> Feed | None:
        return None if parameter else self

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
