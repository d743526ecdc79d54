"""Shared code of a form's pages: opening the form for a visitor, and building template values."""

from __future__ import annotations

from datetime import UTC, tzinfo
from typing import Any, Final
from urllib.parse import quote

from penncloud.platform.i18n import tr
from penncloud.platform.i18n.formats import decimal_mark
from penncloud.services.base.records import name_of
from penncloud.services.base.rights import Read
from penncloud.services.forms.feature import FormsFeature
from penncloud.services.forms.forms import Access, NoSuchForm
from penncloud.services.forms.questions import AVAILABILITIES, SCALE
from penncloud.services.forms.rows import ID_CHARS, Form, SheetFlow
from penncloud.services.identity.profiles import city_zones, find_zone
from penncloud.services.identity.renamed_users import shown_name
from penncloud.web.core.context import WebContext
from penncloud.web.core.errors import WebError
from penncloud.web.core.links import is_unlocked
from penncloud.web.core.request import WebRequest
from penncloud.web.core.time_zones import assume_zone_of, browser_zone, reader_zone, time_zone

_ZONE_COOKIE: Final = "penncloud_poll_zone"
_ZONE_KEPT_S: Final = 86_400


class NeedsPassword(WebError):
    def __init__(self) -> None:
        super().__init__(403, tr("This link is protected."))


async def open_form(context: WebContext, request: WebRequest, address: str) -> Access[Read]:
    """Open the form that a public route names. Raises NeedsPassword, NoSuchForm.

    A members-only URL redirects anonymous visitors to the login page.
    """
    forms = context.cloud.feature(FormsFeature).forms
    user = request.session.name if request.session else None
    access = await forms.find(user, address)
    if access is None and (access := await forms.find(user, address, is_unlocked=True)):
        item = access.form.linked
        if not (item and await is_unlocked(context.cloud, request, item.link)):
            raise NeedsPassword
    if access:
        await assume_zone_of(forms.people, request, access.form.owner, name_of(access.form.creator))
        return access
    if request.session is None and request.method == b"GET" and len(address) == ID_CHARS:
        target = quote(request.uri, safe="")
        raise WebError(303, tr("Please log in."), {"location": f"/login?next={target}"})
    raise NoSuchForm


def path_of(access: Access[Read]) -> str:
    """Return a form's URL path: with its id for a user, or its public link for a visitor.

    A member who has only its id does not learn the public link.
    """
    return f"/forms/{access.form.id if access.user else access.form.address}"


def sheet_url(flow: SheetFlow) -> str:
    """Return the URL path of a flow's spreadsheet, with the current username of its owner."""
    owner, _, entry_id = flow.link.removeprefix("/f/").partition("/")
    return f"/f/{shown_name(owner)}/{entry_id}"


def zone_for(request: WebRequest, form: Form) -> tzinfo:
    """Return the time zone in which to show a form.

    In a date poll the reader can choose it, because only scripts can detect it.
    """
    if form.kind != "date":
        return reader_zone.get()
    if chosen := find_zone(request.query.text("zone", "") or request.cookie(_ZONE_COOKIE) or ""):
        return chosen
    person = request.session.person if request.session else None
    if browser_zone(request) or (person and (person.time_zone or person.browser_zone)):
        return time_zone(request)
    return find_zone(form.zone) or UTC


def form_page(
    context: WebContext,
    request: WebRequest,
    template: str,
    access: Access[Read],
    problem: str = "",
    *,
    status: int = 422,
    **values: Any,
) -> bytes:
    form = access.form
    request.setHeader(b"x-robots-tag", b"noindex")
    zone = zone_for(request, form)
    if form.kind == "date":
        values |= {"zones": sorted({*city_zones(), "UTC", str(zone)}), "kept": request.query}
        if request.query.text("zone", ""):
            request.set_cookie(_ZONE_COOKIE, str(zone), _ZONE_KEPT_S)
    shared: dict[str, Any] = {
        "access": access,
        "form": form,
        "design": form.design,
        "decimal_mark": decimal_mark(),
        "totals": access.totals,
        "url": path_of(access),
        "site": context.config.lb_url.rstrip("/"),
        "is_open": form.is_open(context.environment.now()),
        "nonce": context.environment.entropy(16).hex(),
        "zone": zone,
        "scale": SCALE,
        "availabilities": AVAILABILITIES,
    }
    return context.page(request, f"forms/{template}", problem, status, **shared, **values)
