"""The rooms in which calls take place, and who may enter them.

The room `c-ID` belongs to a channel, and is open to whoever can write there. The room `m-TOKEN` is a link,
such as that of an event. Users who have the link join directly, and everybody else waits in the lobby. Its
token is signed, so nothing is stored for a room without a call.
"""

from __future__ import annotations

import hmac
from typing import Final

from attrs import frozen

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import tr
from penncloud.services.base.signed_tokens import SignedTokens
from penncloud.services.common import Common
from penncloud.services.cooperation import CallChannel, CallChannels
from penncloud.services.formats import base64url
from penncloud.services.identity.rows import is_guest

_CHANNEL: Final = "c-"
_LINK: Final = "m-"
_RANDOM_BYTES: Final = 9
_RANDOM_CHARS: Final = 12


class NoSuchRoom(PennCloudError):
    def __init__(self) -> None:
        super().__init__(tr("This call does not exist, or you have no access to it."))


@frozen
class Room:
    """A room that somebody may enter. `user` is "" for those who have to wait in the lobby."""

    name: str
    user: str
    channel: CallChannel | None = None

    @property
    def url(self) -> str:
        return f"/call/{self.name}"


class Rooms:
    """Opens and creates rooms. The methods raise Unavailable."""

    def __init__(self, common: Common) -> None:
        self._common = common
        self._tokens = SignedTokens(common.table, common.environment)

    async def open(self, user: str, name: str) -> Room:
        """Check the access of a user, or of a visitor for "". Raises NoSuchRoom."""
        if user and name.startswith(_CHANNEL) and self._common.parts.is_on("chat"):
            channels = self._common.offered(CallChannels)
            if channel := await channels.open(user, name.removeprefix(_CHANNEL)):
                return Room(name, user, channel)
        elif name.startswith(_LINK):
            expected = await self._link_name(name.removeprefix(_LINK)[:_RANDOM_CHARS])
            if hmac.compare_digest(name.encode(), expected.encode()):
                return Room(name, "" if is_guest(user) else user)
        raise NoSuchRoom

    async def create(self, user: str) -> Room:
        """Return a new room that is reached by its link."""
        random = base64url.encode(self._common.environment.entropy(_RANDOM_BYTES))
        return Room(await self._link_name(random), user)

    async def _link_name(self, random: str) -> str:
        return f"{_LINK}{random}{await self._tokens.sign(f'call {random}')}"
