"""People in the pages of all features: the field for choosing users and groups."""

from __future__ import annotations

from penncloud.web.core.application import Application
from penncloud.web.core.context import WebContext
from penncloud.web.people._field import FieldRoutes


def mount(app: Application, context: WebContext) -> None:
    for kind, with_groups in (("users", False), ("owners", True)):
        field = FieldRoutes(context, with_groups=with_groups)
        app.route(f"/people/{kind}")(field.suggest)
        app.route(f"/people/{kind}/chips", methods=["POST"])(field.chips)
