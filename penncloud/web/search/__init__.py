"""The search in all features: `_pages` has its page and the suggestions, and `_api` its endpoint."""

from __future__ import annotations

from penncloud.services.base.text_index.query import BadQuery
from penncloud.web.core.application import Application
from penncloud.web.core.context import WebContext
from penncloud.web.search import _api
from penncloud.web.search._pages import SearchPages


def mount(app: Application, context: WebContext) -> None:
    pages = SearchPages(context)
    app.route("/search", errors={BadQuery: 404})(pages.page)
    app.route("/search/suggestions")(pages.suggestions)
    _api.api.mount(app, context)
