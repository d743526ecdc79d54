"""Builds the responses to event changes, and undoes such changes."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import date
from typing import Final

import msgspec

from penncloud.platform.i18n import tr
from penncloud.services.base.rights import NotAllowed
from penncloud.services.calendars.board_columns import NoSuchColumn
from penncloud.services.calendars.booking.feature import BookingFeature
from penncloud.services.calendars.feature import CalendarsFeature
from penncloud.services.calendars.subtasks import MAX_SUBTASKS
from penncloud.services.calendars.undo import Step, undo
from penncloud.services.calendars.view import NoSuchObject, ObjectChanged
from penncloud.services.collections.collections import (
    MAX_OBJECT_BYTES,
    BadCollection,
    BadObject,
    NoSuchCollection,
)
from penncloud.web.calendars._successors import Successor
from penncloud.web.core.application import Application, ErrorStatuses, json_response, see_other
from penncloud.web.core.context import WebContext
from penncloud.web.core.errors import WebError
from penncloud.web.core.request import WebRequest
from penncloud.web.core.security import local_path

TASKS_PATH: Final = "/tasks"
ERRORS: Final[ErrorStatuses] = {
    NoSuchCollection: 404,
    NoSuchObject: 404,
    NoSuchColumn: 404,
    NotAllowed: 403,
    ObjectChanged: 409,
    BadObject: 400,
    BadCollection: 400,
}


def day_path(day: date | None) -> str:
    return f"/calendar?date={day}" if day else "/calendar"


def undo_text(steps: Sequence[Step]) -> str:
    return msgspec.json.encode(steps).decode() if steps else ""


def done(
    request: WebRequest,
    message: str,
    day: date | None,
    steps: Sequence[Step] = (),
    etag: str = "",
    *,
    url: str = "",
    successors: Sequence[Successor] = (),
) -> bytes:
    """Respond to a successful event change: with JSON for a script, or else with a redirect.

    The redirect goes to `url`, or by default to the event's day.
    """
    url = url or day_path(day)
    if request.wants_page:
        return see_other(request, url)
    result = {"message": message, "url": url, "undo": undo_text(steps), "etag": etag}
    return json_response(request, result | {"successors": msgspec.to_builtins(successors)})


def mount(app: Application, context: WebContext) -> None:
    @app.route(
        "/calendar/undo",
        methods=["POST"],
        errors=ERRORS,
        max_body_bytes=2 * MAX_OBJECT_BYTES,
        guests=True,
    )
    async def take_back(request: WebRequest) -> bytes:
        try:
            steps = msgspec.json.decode(request.form().text("undo"), type=list[Step])
        except msgspec.DecodeError:
            steps = []
        if not 0 < len(steps) <= 2 * (MAX_SUBTASKS + 1):
            raise WebError(400, tr("There is nothing to undo."))
        cloud, alarms = context.cloud, context.cloud.feature(CalendarsFeature).alarms
        user, guarded = request.login.name, cloud.feature(BookingFeature).bookings.guarding_slots
        etag = await undo(cloud.calendars, cloud.scheduling, alarms, user, steps, guarded=guarded)
        url = request.form().text("next", "")
        return done(request, tr("Undone"), None, etag=etag, url=url and local_path(url))
