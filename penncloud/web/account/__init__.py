"""A user's account: sign-up, login, second factor and settings."""

from __future__ import annotations

from penncloud.web.account import _pages, _recovery, _tokens, _two_factor
from penncloud.web.core.application import Application
from penncloud.web.core.context import WebContext


def mount(app: Application, context: WebContext) -> None:
    for module in (_pages, _recovery, _tokens, _two_factor):
        module.mount(app, context)
