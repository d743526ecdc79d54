"""The live update topic `call:ROOM`, for the room of a channel. Its data is {"people": [LABEL]}."""

from __future__ import annotations

import hashlib

import msgspec
from attrs import field, frozen

from penncloud.services.calls.feature import CallsFeature
from penncloud.services.calls.rooms import NoSuchRoom
from penncloud.services.calls.rows import CALL_ROWS
from penncloud.services.cloud import Cloud
from penncloud.services.cooperation import CallChannel, CallChannels
from penncloud.services.identity.logins.sessions import Session
from penncloud.web.core.topics import Batch, Event, Feed, FullyStampedFeed


@frozen
class CallTopic:
    _cloud: Cloud

    async def feed(self, session: Session, parameter: str) -> Feed | None:
        try:
            room = await self._cloud.feature(CallsFeature).rooms.open(session.name, parameter)
        except NoSuchRoom:
            return None
        return _CallFeed(self._cloud, room.name, room.channel) if room.channel else None


@frozen
class _CallFeed(FullyStampedFeed):
    _cloud: Cloud = field(eq=False)
    _room_name: str
    _channel: CallChannel

    @property
    def rows(self) -> tuple[bytes]:
        return (CALL_ROWS.row(self._room_name),)

    async def read(self, cursor: str, version: int) -> Batch:
        peers = await self._cloud.feature(CallsFeature).calls.people(self._room_name)
        people = await self._cloud.people.get_many(each.user for each in peers)
        stamp = await self._cloud.offered(CallChannels).stamp(self._channel)
        data = {"people": [people[user].label for user in dict.fromkeys(x.user for x in peers)]}
        state = msgspec.json.encode([data, [each.id for each in peers]])
        position = hashlib.sha256(state).hexdigest()[:12]
        return Batch([] if position == cursor else [Event(position, data)], stamp=stamp)
