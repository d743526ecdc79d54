"""The "Move in" migration pages: for an organisation in the admin console, and for a user's own data."""

from __future__ import annotations

from functools import partial
from typing import Final

from penncloud.services.base.rights import NotAllowed
from penncloud.services.moving.plans.people_lists import MAX_LIST_BYTES
from penncloud.services.moving.plans.service import NoSuchMigration
from penncloud.services.moving.plans.systems import BadMigration
from penncloud.web.core.application import Application
from penncloud.web.core.context import WebContext
from penncloud.web.core.settings import DATA
from penncloud.web.moving._forms import FormPages
from penncloud.web.moving._progress import ProgressPages

_ERRORS: Final = {NoSuchMigration: 404, NotAllowed: 403, BadMigration: 409}


def mount(app: Application, context: WebContext) -> None:
    _mount(app, context, is_own=False)
    _mount(app, context, is_own=True)


def _mount(app: Application, context: WebContext, *, is_own: bool) -> None:
    pages, forms = ProgressPages(context, is_own=is_own), FormPages(context, is_own=is_own)
    get = partial(app.route, access="user" if is_own else "admin", errors=_ERRORS)
    post = partial(get, methods=["POST"])
    root = pages.root
    if is_own:
        context.settings_sections.add(DATA, "moving/section.html", pages.read_list, position=20)

    get(root)(pages.index)
    for url in (f"{root}/new", f"{root}/<migration_id>/change"):
        get(url)(forms.show)
        post(url, csrf_in_body=True, max_body_bytes=2 * MAX_LIST_BYTES)(forms.submit)
    get(f"{root}/<migration_id>")(pages.show)
    post(f"{root}/<migration_id>")(pages.act)
    get(f"{root}/<migration_id>/result")(pages.result)
    get(f"{root}/<migration_id>/left-out")(pages.left_out)
    get(f"{root}/<migration_id>/left-out.csv")(pages.download)
