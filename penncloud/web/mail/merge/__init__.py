"""Mail merge: the pages that preview and send one, letters in a Word file, and the API endpoints."""

from __future__ import annotations

from functools import partial
from typing import Final

from penncloud.services.mail.merge.feature import MailMergeFeature
from penncloud.services.mail.merge.records import BadMerge, NoSuchMerge
from penncloud.web.core.application import Application, ErrorStatuses
from penncloud.web.core.context import WebContext
from penncloud.web.mail.merge._api import api
from penncloud.web.mail.merge._pages import MergePages

_ERRORS: Final[ErrorStatuses] = {NoSuchMerge: 404, BadMerge: 409}


def mount(app: Application, context: WebContext) -> None:
    if not context.cloud.has_feature(MailMergeFeature.name):
        return
    pages = MergePages(context, context.cloud.feature(MailMergeFeature).merges)
    get = partial(app.route, errors=_ERRORS)
    post = partial(app.route, errors=_ERRORS, methods=["POST"])
    get("/mail/merges")(pages.show_start)
    post("/mail/merges")(pages.prepare)
    get("/mail/merges/letters")(pages.show_letters)
    post("/mail/merges/letters")(pages.download_letters)
    get("/mail/merges/<merge_id>")(pages.show)
    post("/mail/merges/<merge_id>")(pages.act)
    get("/mail/merges/<merge_id>/text")(pages.show_text)
    get("/mail/merges/<merge_id>/results.csv")(pages.download_results)
    api.mount(app, context)
