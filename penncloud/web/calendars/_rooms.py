"""Bookable rooms and equipment: their API endpoints, and the page for choosing whose bookings to show."""

from __future__ import annotations

from typing import Annotated, Final

from msgspec import Meta

from penncloud.services.base.concurrency import both
from penncloud.services.calendars.scheduling.rooms import Room, RoomHasBookings, RoomKind
from penncloud.services.collections.collections import BadCollection, NoSuchCollection
from penncloud.services.identity.logins.api_tokens import ADMIN_SCOPE
from penncloud.web.calendars._sidebar import read_sidebar
from penncloud.web.core.api import Call, Endpoints
from penncloud.web.core.application import Application, see_other
from penncloud.web.core.context import WebContext
from penncloud.web.core.endpoints import Body, Name, Page, Paging, Refusal
from penncloud.web.core.request import WebRequest

api = Endpoints("calendars")
admin_api = Endpoints(ADMIN_SCOPE)

_NO_ROOM: Final = Refusal(404, "no_such_room", NoSuchCollection)
_Line = Annotated[str, Meta(max_length=1000)]


class RoomChange(Body, frozen=True):
    """The settings of a room or instrument.

    On creation, `kind` defaults to a room, and `title` to the name.
    """

    title: _Line | None = None
    description: _Line | None = None
    kind: RoomKind | None = None


class RoomChoice(Body, frozen=True):
    shown: bool


@api.route("GET", "/rooms")
async def list_rooms(call: Call, paging: Paging) -> Page[Room]:
    """List the rooms and instruments. To book one, add its address to the attendees of an event."""
    return paging.cut(await call.cloud.scheduling.rooms.all(), lambda each: each.name)


@api.route("PUT", "/rooms/{name}/shown", _NO_ROOM)
async def show_room(call: Call, name: Name, body: RoomChoice) -> None:
    """Add the bookings of a room to your calendars, or remove them. Their key is `_rooms~NAME`."""
    await call.cloud.scheduling.rooms.show(call.user, name, is_shown=body.shown)


@admin_api.route("PUT", "/rooms/{name}", Refusal(409, "bad_room", BadCollection))
async def set_room(call: Call, name: Name, body: RoomChange) -> Room:
    """Create or change a room or instrument."""
    rooms = call.cloud.scheduling.rooms
    return await rooms.put(call.user, name, body.title, body.description, body.kind)


@admin_api.route(
    "DELETE", "/rooms/{name}", _NO_ROOM, Refusal(409, "room_has_bookings", RoomHasBookings)
)
async def delete_room(call: Call, name: Name, with_bookings: bool = False) -> None:
    """Delete a room or instrument permanently. If it has bookings, that needs `with_bookings`."""
    try:
        await call.cloud.scheduling.rooms.delete(call.user, name, with_bookings=with_bookings)
    except RoomHasBookings as error:
        raise RoomHasBookings(f"{error}; add ?with_bookings=true to confirm") from error


def mount_rooms(app: Application, context: WebContext) -> None:
    api.mount(app, context)
    admin_api.mount(app, context)
    rooms = context.cloud.scheduling.rooms

    @app.route("/calendar/rooms")
    async def show(request: WebRequest) -> bytes:
        found, shown = await both(rooms.all(), rooms.shown(request.login.name))
        return context.page(
            request,
            "calendars/rooms.html",
            sidebar=await read_sidebar(context, request),
            rooms=found,
            shown=shown,
        )

    @app.route("/calendar/rooms", methods=["POST"], errors={NoSuchCollection: 404})
    async def choose(request: WebRequest) -> bytes:
        form = request.form()
        await rooms.show(
            request.login.name, form.text("name"), is_shown=bool(form.text("show", ""))
        )
        return see_other(request, "/calendar/rooms")
