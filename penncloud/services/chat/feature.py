"""The declaration of chat."""

from __future__ import annotations

from penncloud.services.base.declarations import Feature
from penncloud.services.chat.rooms import Chat
from penncloud.services.common import Common


class ChatFeature(Feature):
    """The board on which all users write."""

    name = "chat"
    has_pages = True

    def __init__(self, common: Common) -> None:
        super().__init__(common.table)
        self.room = Chat(common.table, common.environment)
