"""People: `_profile` and `_api` change and show profiles, `_field` serves the field for choosing them.

`_presence` has the topics that tell who is online.
"""

from __future__ import annotations

from functools import partial
from typing import Final

from penncloud.services.identity.accounts import AccountLeaving, NoSuchAccount
from penncloud.services.previews.portraits import MAX_PICTURE_BYTES
from penncloud.web.core.application import Application
from penncloud.web.core.context import WebContext
from penncloud.web.core.settings import PROFILE
from penncloud.web.people import _api, _presence
from penncloud.web.people._field import FieldRoutes
from penncloud.web.people._profile import ProfilePages

# A picture that is somewhat too large gets a message in its form.
_MAX_FORM_BYTES: Final = 2 * MAX_PICTURE_BYTES


def mount(app: Application, context: WebContext) -> None:
    for kind, with_groups in (("users", False), ("owners", True)):
        field = FieldRoutes(context, with_groups=with_groups)
        app.route(f"/people/{kind}")(field.suggest)
        app.route(f"/people/{kind}/chips", methods=["POST"])(field.chips)

    pages = ProfilePages(context)
    context.settings_sections.add(PROFILE, "people/profile_form.html", pages.read_own, position=10)
    get = partial(app.route, errors={NoSuchAccount: 404, AccountLeaving: 409})
    post = partial(get, methods=["POST"], csrf_in_body=True, max_body_bytes=_MAX_FORM_BYTES)
    get("/people/<name>/photo", guests=True)(pages.photo)
    get("/people/<name>/card")(pages.card)
    get("/account/profile")(pages.show)
    post("/account/profile")(pages.change)
    get("/admin/users/<name>/profile", access="admin")(pages.show)
    post("/admin/users/<name>/profile", access="admin")(pages.change)
    _presence.mount(app, context)
    _api.own_api.mount(app, context)
    _api.api.mount(app, context)
