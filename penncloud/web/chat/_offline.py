"""Recent chat, for reading offline. A key is a channel's id, or "" for the list."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from penncloud.services.chat.channels.lists import Listed
from penncloud.services.chat.history import History
from penncloud.services.chat.model import Channel
from penncloud.web.chat._frame import Title
from penncloud.web.chat._rendering import people_of
from penncloud.web.core.context import Pages
from penncloud.web.core.offline import OfflineItem
from penncloud.web.core.request import WebRequest

MAX_CHANNELS: Final = 40
MAX_THREADS: Final = 10
MAX_REPLIES: Final = 20
# `/chat` is the URL of `general`, which must not stand in for other conversations.
_OF_LIST: Final = ("/chat/browse", "/chat/c", "/chat/with", "/chat/threads", "/chat/saved")


class ChatCopies(Pages):
    async def items(self, request: WebRequest) -> list[OfflineItem]:
        kept = await self._kept(request.login.name)
        positions = await self._cloud.reads.map(History.position, (x.access.history for x in kept))
        items = [OfflineItem("", [(each.channel, each.unread) for each in kept], _OF_LIST)]
        for each, position in zip(kept, positions, strict=True):
            channel = each.channel
            places = [channel.url(), f"/chat/c/{channel.id}"]
            items.append(OfflineItem(channel.id, (channel, position), places))
        return items

    async def render(self, request: WebRequest, key: str) -> str:
        user = request.login.name
        if not key:
            kept = await self._kept(user)
            titles = await self._titles(user, [each.channel for each in kept])
            return self._context.macro("chat/offline.html", "channels")(kept, titles)
        access = await self._cloud.chat.channels.open(user, key)
        page = await access.history.latest()
        roots = sorted((x for x in page.messages if x.replies), key=lambda x: x.last_reply)
        threads = {
            each.id: (await access.history.latest(thread=each.id, limit=MAX_REPLIES)).messages
            for each in roots[-MAX_THREADS:]
        }
        replies = [reply for each in threads.values() for reply in each]
        people = await people_of(self._context, [*page.messages, *replies])
        [title] = await self._titles(user, [access.channel])
        return self._context.macro("chat/offline.html", "channel")(
            access.channel, title, page, threads, people
        )

    async def _kept(self, user: str) -> list[Listed]:
        """Return the chat channels to store on the user's device for offline reading.

        Over the limit, keep those with the most recent messages. Muted ones come last.
        """
        listed = [each for each in await self._cloud.chat.lists.of(user) if each.is_shown]
        if len(listed) <= MAX_CHANNELS:
            return listed
        times = await self._cloud.reads.map(_last_activity, (x.access.history for x in listed))
        ranked = sorted(
            zip(listed, times, strict=True), key=lambda x: (x[0].level == "muted", -x[1])
        )
        return [each for each, _ in ranked[:MAX_CHANNELS]]

    async def _titles(self, user: str, channels: Sequence[Channel]) -> list[str]:
        people = await self._cloud.people.get_many(name for x in channels for name in x.people)
        titles = [Title.of(each, user, people) for each in channels]
        return [each.text if each.others else f"#{each.text}" for each in titles]


async def _last_activity(history: History) -> float:
    """Return the Unix time of a channel's newest message, or 0 if it has none."""
    page = await history.latest(limit=1)
    return max((each.sent for each in page.messages), default=0.0)
