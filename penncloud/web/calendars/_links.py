"""The address of an event that works for everybody who may see it, and the previews of links to events."""

from __future__ import annotations

from functools import partial
from urllib.parse import SplitResult, parse_qs, unquote

from penncloud.platform.i18n import translate, trc
from penncloud.services.calendars.ical.series import Occurrence
from penncloud.services.calendars.scheduling.texts import title_of, when
from penncloud.services.calendars.view import Item
from penncloud.web.calendars._listing import LASTING_PATH, event_path
from penncloud.web.calendars._results import ERRORS
from penncloud.web.core.application import Application, see_other
from penncloud.web.core.context import WebContext
from penncloud.web.core.link_previews import LinkPreview
from penncloud.web.core.request import WebRequest
from penncloud.web.core.time_zones import time_zone


def _occurrence(item: Item, key: str) -> Occurrence | None:
    """A link to an occurrence that has gone leads to its series. Raises BadObject."""
    return (item.content.series.repeats and item.content.find(key)) or item.content.find("")


async def _describe(
    context: WebContext, request: WebRequest, url: SplitResult
) -> LinkPreview | None:
    calendars, user = context.cloud.calendars, request.login.name
    query = {name: values[0] for name, values in parse_qs(url.query).items()}
    match url.path.split("/", 4)[2:]:
        case ["event"]:
            _, item = await calendars.find(user, query.get("uid", ""))
        case [key, "events", name]:
            item = await (await calendars.open(user, unquote(key))).get(unquote(name))
        case _:
            return None
    found = _occurrence(item, query.get("at", ""))
    if found is None or item.is_masked or item.content.kind != "VEVENT":
        return None
    is_cancelled = found.component.word("STATUS") == "CANCELLED"
    detail = trc("event", "Canceled") if is_cancelled else when(found, time_zone(request))
    return LinkPreview("calendar", translate(title_of(found.component)), translate(detail))


def mount(app: Application, context: WebContext) -> None:
    context.link_previews.add("/calendar/", partial(_describe, context))

    @app.route(LASTING_PATH, errors=ERRORS)
    async def open_link(request: WebRequest) -> bytes:
        view, item = await context.cloud.calendars.find(
            request.login.name, request.query.text("uid")
        )
        found = _occurrence(item, request.query.text("at", ""))
        return see_other(request, event_path(view, item.name, found.key if found else ""))
