"""The users who have chosen to follow a thread, or to leave it. Following grants no access.

Without a choice, the participants of a thread are notified of its replies. The choices are in the channel's
row, so a reply finds them with one read.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from penncloud.platform.i18n import tr
from penncloud.services.base.records import TEXT, Row, json_of
from penncloud.services.base.rights import NotAllowed, Read
from penncloud.services.chat.access import Access
from penncloud.services.chat.channels.lists import Lists
from penncloud.services.chat.channels.threads import Position
from penncloud.services.chat.model import CHANNEL_ROWS, Message, NoSuchMessage, channel_row
from penncloud.store.table import Table

CHOICES: Final = CHANNEL_ROWS.columns(
    "thread-choice/ROOT/USER",
    json_of(bool),
    "whether a user follows a thread, or has left it",
    key=(TEXT, TEXT),
)


class ThreadChoices:
    """Lets users follow and leave threads. The methods raise Unavailable."""

    def __init__(self, table: Table, lists: Lists) -> None:
        self._table = table
        self._lists = lists

    async def of(self, channel_id: str, root_id: str) -> dict[str, bool]:
        """Return for each user who has made a choice whether they follow the thread."""
        row = channel_row(self._table, channel_id)
        return {each.key: each.value async for each in row.scan(CHOICES.under(root_id))}

    async def is_following(
        self, access: Access[Read], user: str, root_id: str, loaded: Iterable[Message] = ()
    ) -> bool:
        """Return whether a user is notified of a thread's replies. A root among `loaded` is not read."""
        choice = await channel_row(self._table, access.channel.id).get(CHOICES[root_id, user])
        if choice is not None:
            return choice
        if user in access.channel.people:
            return True
        roots = [each for each in loaded if each.id == root_id]
        roots = roots or await access.history.get_many([root_id])
        return any(user in participants(each) for each in roots)

    async def choose(self, access: Access[Read], user: str, root_id: str, *, follows: bool) -> None:
        """Follow or leave a thread. Its present replies count as read.

        Raises NoSuchMessage, and NotAllowed if a user who is not a member wants to follow.
        """
        if follows and not access.is_member:
            raise NotAllowed(tr("join the channel to follow its threads"))
        if "-" in root_id:
            raise NoSuchMessage
        channel_id, root = access.channel.id, await access.history.get(root_id)
        if not access.is_member:
            await self._lists.note_author(user, channel_id)  # The user's deletion looks there.
        await channel_row(self._table, channel_id).put(CHOICES[root.id, user], follows)
        latest = (await access.history.latest(thread=root.id, limit=1)).messages
        if follows:
            position = Position(latest[-1].id if latest else root.id, root.last_reply)
            await self._lists.threads.follow(user, channel_id, position)
            return
        await self._lists.threads.remove(user, channel_id, root.id)
        if latest:
            await self._lists.mark_read(access, latest[-1].id)

    async def rejoin(self, channel_id: str, root_id: str, user: str) -> None:
        """Make a user who has left a thread follow it again."""
        await channel_row(self._table, channel_id).put(CHOICES[root_id, user], True)


def participants(root: Message) -> tuple[str, ...]:
    return root.author, *root.repliers


async def forget_choices(row: Row, user: str, successor: str) -> None:
    """Delete a user's choices in a channel, or pass them to the `successor`."""
    async for each in row.scan(CHOICES):
        root_id, name = each.key
        if name == user:
            passed = [CHOICES[root_id, successor].put(each.value)] if successor else []
            await row.mutate([each.delete(), *passed])
