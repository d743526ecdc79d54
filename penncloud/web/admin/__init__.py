"""The admin console."""

from __future__ import annotations

from penncloud.web.admin import _addresses, _cluster, _deletions, _jobs, _mail_queue, _users
from penncloud.web.core.application import Application
from penncloud.web.core.context import WebContext


def mount(app: Application, context: WebContext) -> None:
    for module in (_cluster, _users, _deletions, _addresses, _mail_queue, _jobs):
        module.mount(app, context)
