"""The shares and the public link of a calendar: their page, and their endpoints in the API."""

from __future__ import annotations

from datetime import date
from functools import partial
from typing import Final, get_args

from attrs import evolve
from msgspec import UNSET, UnsetType

from penncloud.platform.i18n import tr, translate
from penncloud.services.base.edits import Base
from penncloud.services.base.migrations import UpgradePending
from penncloud.services.base.rights import NotAllowed
from penncloud.services.calendars.feature import CalendarsFeature
from penncloud.services.calendars.links import LinkRight, link_of
from penncloud.services.calendars.sharing import CalendarLinkInfo, Share, ShareRight
from penncloud.services.calendars.view import calendar_path
from penncloud.services.collections.collections import NoSuchCollection
from penncloud.services.identity.grants import CannotGrant
from penncloud.services.identity.links.limits import Limits, limits_of
from penncloud.services.identity.user_names import AmbiguousNames
from penncloud.web.calendars._sidebar import read_sidebar
from penncloud.web.calendars._typed import read_choice
from penncloud.web.core.api import Call, Endpoints
from penncloud.web.core.application import Application, see_other
from penncloud.web.core.context import WebContext
from penncloud.web.core.edits import Shown, ask_on_conflict, read_base
from penncloud.web.core.endpoints import Body, Name, Page, Paging, Refusal
from penncloud.web.core.errors import sentence
from penncloud.web.core.links import LIMIT_LABELS, read_limits
from penncloud.web.core.request import WebRequest
from penncloud.web.core.time_zones import time_zone

_DONE: Final = {
    "shared": tr("Calendar shared."),
    "removed": tr("Sharing stopped."),
    "in-group": tr("The share was removed, but this person still has access through a group."),
    "maybe-in-group": tr("The share was removed. Members of the groups below still have access."),
    "linked": tr("Link saved."),
    "revoked": tr("The link no longer works."),
}
_AFTER_REMOVAL: Final = {"none": "removed", None: "maybe-in-group"}
_REFUSALS: Final = (
    Refusal(404, "no_such_calendar", NoSuchCollection),
    Refusal(403, "not_allowed", NotAllowed),
)
_CANNOT_SHARE: Final = Refusal(409, "cannot_share", CannotGrant)
_UNKNOWN_RIGHT: Final = tr("Invalid request: unknown permission.")
_RIGHTS: Final = {
    None: tr("No access"),
    "busy": tr("See only free/busy"),
    "read": tr("See events"),
    "write": tr("See and edit events"),
}
_EFFECTIVE: Final = {
    "none": tr("This share gives no access at present."),
    "busy": tr("Sees free/busy information through a group."),
    "read": tr("Sees events through a group."),
    "write": tr("Sees and edits events through a group."),
}
_LABELS: Final = {"right": Shown(tr("Access"), lambda right: _RIGHTS[right]), **LIMIT_LABELS}

api = Endpoints("calendars")


class CalendarShareChange(Body, frozen=True):
    right: ShareRight


class CalendarLinkChange(Body, frozen=True):
    """A calendar's public link. It works until the end of `last_day`, which stays if it is omitted."""

    right: LinkRight
    last_day: date | UnsetType | None = UNSET


class NoSuchLink(NoSuchCollection):
    """The calendar has no public link."""


@api.route("GET", "/calendars/{calendar}/shares", *_REFUSALS)
async def list_calendar_shares(call: Call, calendar: Name, paging: Paging) -> Page[Share]:
    """List the people and groups with whom a calendar is shared."""
    view = await call.cloud.calendars.open(call.user, calendar)
    shares = await call.cloud.feature(CalendarsFeature).sharing.shares(view)
    return paging.cut(shares, lambda each: each.name)


@api.route("PUT", "/calendars/{calendar}/shares/{name}", *_REFUSALS, _CANNOT_SHARE)
async def share_calendar(call: Call, calendar: Name, name: Name, body: CalendarShareChange) -> None:
    """Share a calendar with a user, a group or an outside address, or change their right."""
    view = await call.cloud.calendars.open(call.user, calendar)
    await call.cloud.feature(CalendarsFeature).sharing.share(view, [call.name(name)], body.right)


@api.route("DELETE", "/calendars/{calendar}/shares/{name}", *_REFUSALS)
async def unshare_calendar(call: Call, calendar: Name, name: Name) -> None:
    """End a share. With your own name, this removes a calendar that is shared with you."""
    view = await call.cloud.calendars.open(call.user, calendar)
    sharing = call.cloud.feature(CalendarsFeature).sharing
    if call.name(name) == call.user:
        await sharing.leave(view)
    else:
        await sharing.unshare(view, call.name(name))


@api.route(
    "GET", "/calendars/{calendar}/link", Refusal(404, "no_such_link", NoSuchLink), *_REFUSALS
)
async def get_calendar_link(call: Call, calendar: Name) -> CalendarLinkInfo:
    """Get the public link of a calendar."""
    view = await call.cloud.calendars.open(call.user, calendar)
    if (link := await call.cloud.feature(CalendarsFeature).sharing.link(view)) is None:
        raise NoSuchLink(f"“{view.title}” has no public link")
    return link


@api.route("PUT", "/calendars/{calendar}/link", *_REFUSALS, _CANNOT_SHARE)
async def set_calendar_link(
    call: Call, calendar: Name, body: CalendarLinkChange
) -> CalendarLinkInfo:
    """Create the public link of a calendar, or change what it shows."""
    view = await call.cloud.calendars.open(call.user, calendar)
    sharing = call.cloud.feature(CalendarsFeature).sharing
    link = await sharing.set_link(view, body.right, limits=Limits(last_day=body.last_day))
    assert link is not None
    return link


@api.route("DELETE", "/calendars/{calendar}/link", *_REFUSALS)
async def revoke_calendar_link(call: Call, calendar: Name) -> None:
    """Revoke the public link of a calendar. A new link gets a different URL."""
    view = await call.cloud.calendars.open(call.user, calendar)
    await call.cloud.feature(CalendarsFeature).sharing.set_link(view, None)


def mount_sharing(app: Application, context: WebContext) -> None:
    cloud, sharing = context.cloud, context.cloud.feature(CalendarsFeature).sharing
    api.mount(app, context)
    route = partial(app.route, errors={NoSuchCollection: 404, NotAllowed: 403})

    @route("/calendar/<key>/sharing")
    async def show(request: WebRequest, key: str, problem: str = "") -> bytes:
        view = await cloud.calendars.open(request.login.name, key)
        shares = await sharing.shares(view)
        stored = item.link if (item := link_of(view.collection)) else None
        return context.page(
            request,
            "calendars/sharing.html",
            problem,
            422,
            sidebar=await read_sidebar(context, request),
            done=_DONE.get(request.query.text("done", ""), ""),
            calendar=view,
            url=calendar_path(view),
            shares=shares,
            effective_texts=_EFFECTIVE,
            people=await cloud.people.get_many([view.owner, *(each.name for each in shares)]),
            link=await sharing.link(view),
            base_of=lambda given: Base.of({"right": given and given.right}),
            stored_link=stored,
            limits_base=Base.of(limits_of(stored)),
            now=cloud.environment.now(),
            entered=request.form(),
        )

    @route("/calendar/<key>/sharing", methods=["POST"])
    async def share(request: WebRequest, key: str) -> bytes:
        view, form = await cloud.calendars.open(request.login.name, key), request.form()
        if removed := form.text("remove", ""):
            await sharing.unshare(view, name := cloud.renamed.key(removed))
            outcome = _AFTER_REMOVAL.get(await sharing.right_of(view, name), "in-group")
            return see_other(request, f"{calendar_path(view)}/sharing?done={outcome}")
        try:
            names = context.cloud.renamed.parse_list(form.text("names"))
            right = read_choice(form.text("right"), get_args(ShareRight), _UNKNOWN_RIGHT)
            if (base := read_base(form)) and len(names) == 1:
                with ask_on_conflict(_LABELS, form):
                    exists = await sharing.change_share(view, names[0], right, base)
                if not exists:
                    return see_other(request, f"{calendar_path(view)}/sharing?done=removed")
            else:
                await sharing.share(view, names, right)
        except (CannotGrant, AmbiguousNames) as error:
            return await show(
                request,
                key,
                tr("The calendar was not shared: {reason}.", reason=translate(error).rstrip(".。")),
            )
        return see_other(request, f"{calendar_path(view)}/sharing?done=shared")

    @route("/calendar/<key>/link", methods=["POST"])
    async def set_link(request: WebRequest, key: str) -> bytes:
        view, form = await cloud.calendars.open(request.login.name, key), request.form()
        right = None
        if "revoke" not in form.fields:
            right = read_choice(form.text("right"), get_args(LinkRight), _UNKNOWN_RIGHT)
        limits = evolve(read_limits(form, time_zone(request)), password=UNSET)
        try:
            with ask_on_conflict(_LABELS, form):
                link = await sharing.set_link(view, right, read_base(form), limits=limits)
        except (CannotGrant, UpgradePending) as error:
            return await show(request, key, sentence(error))
        return see_other(
            request, f"{calendar_path(view)}/sharing?done={'linked' if link else 'revoked'}"
        )

    @route("/calendar/<key>/leave", methods=["POST"])
    async def leave(request: WebRequest, key: str) -> bytes:
        await sharing.leave(await cloud.calendars.open(request.login.name, key))
        return see_other(request, "/calendar")
