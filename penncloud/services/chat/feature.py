"""The declaration of chat."""

from __future__ import annotations

from collections.abc import AsyncIterator

import msgspec

from penncloud.services.base.declarations import ExportedFile, Feature, Inheritance, RowKind
from penncloud.services.base.times import utc_time
from penncloud.services.chat.rooms import Chat
from penncloud.services.common import Common


class ChatFeature(Feature):
    """The board on which all users write."""

    name = "chat"
    rows = (
        RowKind(
            "chat/{room}",
            "A chat room. The board is the room `main`.",
            {
                "m/VERSION": "JSON: a message; VERSION is that of its mutation, in 16 hexadecimal digits",
                "sent/AUTHOR/ID": "empty; the client has chosen ID for a message",
            },
        ),
    )
    has_pages = True

    def __init__(self, common: Common) -> None:
        super().__init__(common.table)
        self.room = Chat(common.table, common.environment)

    async def export(self, owner: str) -> AsyncIterator[ExportedFile]:
        yield ExportedFile("messages.json", self._messages_as_json(owner))

    def inheritance(self) -> Inheritance:
        return Inheritance()  # The messages stay.

    async def delete(self, owner: str) -> None:
        await self.room.mark_former_member(owner)

    async def _messages_as_json(self, author: str) -> AsyncIterator[bytes]:
        yield b"["
        separator = b"\n"
        async for message in self.room.messages_of(author):
            fields = {"author": author, "sent": utc_time(message.sent), "text": message.text}
            yield separator + msgspec.json.encode(fields)
            separator = b",\n"
        yield b"\n]\n"
