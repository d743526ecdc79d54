"""Routes for setting a user's chat status, and the live feed of all statuses for js/chat/statuses.js."""

from __future__ import annotations

import hashlib
from collections.abc import Mapping
from datetime import datetime, time, timedelta, tzinfo
from functools import partial
from typing import Any, Final

import msgspec

from penncloud.platform.cache import Cache
from penncloud.platform.i18n import tr
from penncloud.platform.stored import decode_input, without_unknown
from penncloud.services.base.edits import Base
from penncloud.services.chat.statuses import (
    DEFAULT_EMOJI,
    MAX_STATUS_CHARACTERS,
    STATUS_ROW,
    BadStatus,
    Status,
    Statuses,
    status_fields,
)
from penncloud.services.formats.times import local_message
from penncloud.web.chat._frame import frame_values
from penncloud.web.core.application import Application, json_response, see_other
from penncloud.web.core.context import Pages, WebContext
from penncloud.web.core.edits import ConflictQuestion, Shown, ask_on_conflict, read_base
from penncloud.web.core.errors import WebError, sentence
from penncloud.web.core.forms import Form
from penncloud.web.core.request import WebRequest
from penncloud.web.core.time_zones import later_time, time_zone
from penncloud.web.core.topics import Batch, Event, FullyStampedFeed

_DURATIONS_S: Final = {"30m": 1800, "1h": 3600, "4h": 4 * 3600}
_KEPT_BYTES: Final = 4_000_000
_BYTES_PER_STATUS: Final = 400


class StatusFeed(FullyStampedFeed):
    """The live feed of all users' chat statuses.

    The data is {"after", "cursor", "statuses"}: the changes since `after`, or all statuses if it is "".
    """

    rows = (STATUS_ROW.row(),)

    def __init__(self, statuses: Statuses) -> None:
        self._statuses = statuses
        self._sent: Cache[str, Mapping[str, Status]] = Cache("chat_status_cursors", _KEPT_BYTES)

    async def read(self, cursor: str, version: int) -> Batch:
        new, old = await self._statuses.all(), self._sent.get(cursor)
        data = _complete_data(new)
        self._sent.put(data["cursor"], new, size_bytes=(len(new) + 1) * _BYTES_PER_STATUS)
        if data["cursor"] == cursor:
            return Batch([])
        if old is not None:
            changed = {x: new.get(x) for x in {*old, *new} if old.get(x) != new.get(x)}
            data |= {"after": cursor, "statuses": changed}
        return Batch([Event(data["cursor"], data)])


def _complete_data(statuses: Mapping[str, Status]) -> dict[str, Any]:
    cursor = hashlib.sha256(msgspec.json.encode(statuses)).hexdigest()[:12]
    return {"after": "", "cursor": cursor, "statuses": statuses}


def _end_time(choice: str, typed: str, zone: tzinfo, now: float) -> float | None:
    """Return the Unix time at which a status expires, or None for never. Raises WebError.

    `choice` is the `ends` field, which can itself be a time, and `typed` is the `ends_at` field.
    """
    if not choice:
        return None
    if choice in _DURATIONS_S:
        return now + _DURATIONS_S[choice]
    today = datetime.fromtimestamp(now, zone).date()
    if days := {"today": 1, "week": 7 - today.weekday()}.get(choice):
        # A second before midnight, which would be shown with the date of the next day.
        return datetime.combine(today + timedelta(days), time(), zone).timestamp() - 1
    return later_time("", typed if choice == "typed" else choice, zone, now)


def _base_of(form: Form) -> Base:
    """Return the chat status that the user saw before editing it, to detect concurrent changes.

    The dialog is filled from the feed, so the field `seen` has the status itself, as JSON.
    """
    try:
        seen = decode_input(form.text("seen", ""), Status | None)
    except msgspec.DecodeError, RecursionError:
        return read_base(form)
    return read_base(form).with_defaults(status_fields(seen))


def _status_text(zone: tzinfo, status: Status | None) -> str:
    if status is None:
        return ""
    text = f"{status.emoji} {status.text}"
    if status.ends is None:
        return text
    return tr("{status} (until {time})", status=text, time=local_message(status.ends, zone))


class _StatusPages(Pages):
    async def show(self, request: WebRequest) -> bytes:
        statuses = self._cloud.chat.statuses
        if not request.wants_page:
            return json_response(request, _complete_data(await statuses.all()))
        own = await statuses.of(request.login.name)
        return await self._page(request, own, msgspec.json.encode(without_unknown(own)).decode())

    async def change(self, request: WebRequest) -> bytes:
        form, statuses, user = request.form(), self._cloud.chat.statuses, request.login.name
        emoji, text = form.text("emoji", ""), form.text("text", "")
        zone, now = time_zone(request), self._context.environment.now()
        try:
            if form.text("clear", ""):
                await statuses.clear(user)
            else:
                ends = _end_time(form.text("ends", ""), form.text("ends_at", ""), zone, now)
                shown = Shown(tr("Your status"), partial(_status_text, zone))
                with ask_on_conflict({"status": shown}, form):
                    await statuses.set(user, emoji, text, ends, _base_of(form))
        except (BadStatus, WebError) as error:
            if isinstance(error, ConflictQuestion) or not request.wants_page:
                raise
            return await self._page(
                request, Status(emoji, text), form.text("seen", ""), sentence(error)
            )
        if request.wants_page:
            return see_other(request, "/chat/status?done=1")
        return await self.show(request)

    async def _page(
        self, request: WebRequest, own: Status | None, seen: str, problem: str = ""
    ) -> bytes:
        values = await frame_values(self._context, request) | {"is_place": False}
        is_done = bool(request.query.text("done", ""))
        return self._context.page(
            request,
            "chat/status.html",
            **values,
            own=own,
            seen=seen,
            problem=problem,
            is_done=is_done,
        )


def mount(app: Application, context: WebContext) -> None:
    context.templates.globals["max_status_characters"] = MAX_STATUS_CHARACTERS
    context.templates.globals["default_status_emoji"] = DEFAULT_EMOJI
    pages = _StatusPages(context)
    app.route("/chat/status")(pages.show)
    app.route("/chat/status", methods=["POST"], errors={BadStatus: 422})(pages.change)
