"""Tells browsers through which relays they can connect."""

from __future__ import annotations

import msgspec

from penncloud.services.calls.rooms import Room
from penncloud.services.common import Common


class IceServer(msgspec.Struct, frozen=True):
    """An entry of `iceServers` in the browser's `RTCConfiguration`."""

    urls: list[str]
    username: str
    credential: str


class Relays:
    def __init__(self, common: Common) -> None:
        self._common = common

    async def for_peer(self, room: Room, peer_id: str, host: str) -> list[IceServer]:
        """Return the relays with new credentials. `host` is the browser's name for the cloud."""
        return []
