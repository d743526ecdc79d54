"""The API of calls. Only a browser can take part in one."""

from __future__ import annotations

import msgspec

from penncloud.services.calls.feature import CallsFeature
from penncloud.web.core.api import Call, Endpoints

api = Endpoints("calls")


class CallRoom(msgspec.Struct):
    """The link to a call. Users who open it join directly, and others wait until a user admits them."""

    url: str


@api.route("POST", "/call-rooms", status=201)
async def create_call_room(call: Call) -> CallRoom:
    """Create a link to a call, for example for an event."""
    room = await call.cloud.feature(CallsFeature).rooms.create(call.user)
    return CallRoom(call.context.config.lb_url.rstrip("/") + room.url)
