"""The declaration of chat."""

from __future__ import annotations

from penncloud.services.base.declarations import Feature, RowKind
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
